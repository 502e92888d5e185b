//! Keeps old document versions readable after a document compaction.
//!
//! ```text
//!       old base         version   version       new base
//!  ────────┼────────────────┼─────────┼──────────────┼──────
//!          └── an archive: the old base, and the updates up to the last version ──┘
//! ```
//!
//! A document compaction merges a document's updates into one update, the base. Reading a version needs the last base
//! before the version, and the updates from that base up to the version. The next compaction replaces that base and
//! deletes those updates. So it first copies them into an archive ([`VersionArchive`]).
//!
//! One archive serves all document versions whose revisions lie between two consecutive compactions. If there is no
//! such version, the compaction writes no archive. Storage therefore grows with the amount of editing, not with the
//! number of versions. Archiving only copies bytes and never parses a document.
//!
//! Each archive is keyed by the revision of the compaction that wrote it. Invariant: if a version is older than the
//! current base, its data is in the first archive whose revision is higher than the version's revision.

use bytes::{Bytes, BytesMut};
use conclave_types::{DocumentNumber, Revision, RoomUid};

use super::{CHUNK_BYTES, DocumentCompactionState, UpdateRecord};
use crate::codec::{Reader, Record, Writer, damaged};
use crate::document::version::versions;
use crate::keys::Keys;
use crate::read::compacted_document;
use crate::{TableError, TableReads, Writes};

/// Data from which older document versions are read: an earlier compacted state of the document (`base`), and the
/// updates that followed it.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct VersionArchive {
    pub base: Option<Bytes>,
    pub updates: Vec<(Revision, Bytes)>,
}

impl Record for VersionArchive {
    const NAME: &'static str = "past of a document";

    fn write(&self, writer: &mut Writer) {
        writer.u8(self.base.is_some().into());
        self.base.iter().for_each(|base| writer.bytes(base));
        for (revision, update) in &self.updates {
            writer.revision(*revision);
            writer.bytes(update);
        }
    }

    fn read(reader: &mut Reader) -> Result<Self, TableError> {
        let base = if reader.flag()? { Some(reader.bytes()?) } else { None };
        let mut updates = Vec::new();
        while !reader.is_at_end() {
            updates.push((reader.revision()?, reader.bytes()?));
        }
        Ok(VersionArchive { base, updates })
    }

    fn expected_bytes(&self) -> usize {
        const NUMBERS: usize = 16;
        let bytes = self.base.iter().chain(self.updates.iter().map(|(_, update)| update));
        bytes.map(|bytes| bytes.len() + NUMBERS).sum()
    }
}

/// Returns the writes that keep the document's saved versions readable after a compaction up to revision `upto`. For
/// the versions saved since the previous compaction, the writes copy the old compacted state and the needed updates
/// into an archive.
pub(super) fn keep(
    reads: &dyn TableReads,
    keys: &Keys,
    room: RoomUid,
    number: DocumentNumber,
    present: Option<&DocumentCompactionState>,
    upto: Revision,
) -> Result<Writes, TableError> {
    let from = present.map_or(Revision(0), |header| header.base_revision);
    let known = versions(reads, keys, room, number)?;
    let Some((last, _)) = known.iter().rev().find(|(version, _)| (from..upto).contains(version)) else {
        return Ok(Writes::new());
    };
    let mut past =
        VersionArchive { base: compacted_document(reads, keys.shard_id(), room, number)?, updates: Vec::new() };
    let range = keys.key_range_of_later_updates(room, number, from);
    for pair in reads.scan(&range.start, &range.end) {
        let (key, value) = pair?;
        let revision = Keys::parse_trailing_revision(&key)?;
        if revision > *last {
            break;
        }
        past.updates.push((revision, UpdateRecord::decode(value)?.update));
    }
    let bytes = past.encode();
    let chunks = (0..).zip(bytes.chunks(CHUNK_BYTES));
    Ok(chunks
        .map(|(index, chunk)| (keys.archive_chunk_key(room, number, upto, index), Some(bytes.slice_ref(chunk))))
        .collect())
}

/// Reads the archived data for a document version that is older than the last document compaction.
pub(crate) fn past(
    reads: &(impl TableReads + ?Sized),
    keys: &Keys,
    room: RoomUid,
    number: DocumentNumber,
    version: Revision,
) -> Result<VersionArchive, TableError> {
    let beyond = keys.archive_key_range_after_revision(room, number, version);
    let first = reads.scan(&beyond.start, &beyond.end).next().transpose()?;
    let (first, _) = first.ok_or_else(|| damaged(VersionArchive::NAME, "missing for a version"))?;
    let range = keys.past(room, number, Keys::parse_archive_revision(&first)?);
    let mut bytes = BytesMut::new();
    for pair in reads.scan(&range.start, &range.end) {
        bytes.extend_from_slice(&pair?.1);
    }
    VersionArchive::decode(bytes.freeze())
}

/// Appends deletions to `writes` for the archives (copies of pre-compaction data) that no saved document version needs
/// any more. Stops when `writes` has `limit` entries. Returns true if all archives of the document were checked.
pub(super) fn sweep(
    reads: &dyn TableReads,
    keys: &Keys,
    room: RoomUid,
    number: DocumentNumber,
    limit: usize,
    writes: &mut Writes,
) -> Result<bool, TableError> {
    let mut before = Revision(0);
    loop {
        let beyond = keys.archive_key_range_after_revision(room, number, before);
        let Some((first, _)) = reads.scan(&beyond.start, &beyond.end).next().transpose()? else { return Ok(true) };
        let upto = Keys::parse_archive_revision(&first)?;
        let (from, to) = (keys.document_version(room, number, before), keys.document_version(room, number, upto));
        if reads.scan(&from, &to).next().transpose()?.is_none() {
            let range = keys.past(room, number, upto);
            for pair in reads.scan(&range.start, &range.end) {
                if writes.len() >= limit {
                    return Ok(false);
                }
                writes.push((pair?.0.into(), None));
            }
        }
        before = upto;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn version_archive_encoding_is_stable() {
        let past = VersionArchive {
            base: Some("ab".into()),
            updates: vec![(Revision(300), "c".into()), (Revision(301), "".into())],
        };
        assert_eq!(&past.encode()[..], b"\x01\x01\x02ab\xac\x02\x01c\xad\x02\x00");
        assert_eq!(VersionArchive::decode(past.encode()), Ok(past));
        assert_eq!(&VersionArchive::default().encode()[..], [1, 0]);
        assert_eq!(VersionArchive::decode(VersionArchive::default().encode()), Ok(VersionArchive::default()));
    }
}
