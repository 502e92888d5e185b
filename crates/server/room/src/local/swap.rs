//! Plans how a replica stores the result of a document compaction: one merged update (the base), which replaces the
//! previous base.
//!
//! A base can be as large as a document, and writing that much at once would block the host's other writes. So a large
//! base is written in steps, next to the previous base, where no reader looks. The last step changes the header to
//! point to the new base, and deletes the previous one. If the replica crashes before the last step, the document is
//! unchanged, and the next compaction deletes what the earlier steps wrote.

use std::collections::BTreeMap;
use std::ops::Range;

use bytes::Bytes;
use conclave_types::{DocumentNumber, Revision, RoomUid, ShardId};

use super::{BaseLocation, CHUNK_BYTES, DocumentCompactionState, UpdateRecord, past};
use crate::codec::Record;
use crate::document::DocumentMetadata;
use crate::keys::Keys;
use crate::state::load;
use crate::{TableError, TableReads, Writes};

/// The writes that replace a document's base.
#[derive(Debug)]
pub struct CompactionPlan {
    /// The caller writes the steps in order, each one atomically, and may apply log entries between them. Only the last
    /// step changes what readers see.
    pub steps: Vec<Writes>,
    /// The caller checks this before each step, and gives up if it no longer holds.
    pub precondition: CompactionPrecondition,
}

/// The state of the document for which a [`CompactionPlan`] was made.
#[derive(Debug)]
pub struct CompactionPrecondition {
    shard: ShardId,
    room: RoomUid,
    number: DocumentNumber,
    header: Option<DocumentCompactionState>,
}

impl CompactionPrecondition {
    /// Returns false if the document was deleted, or another compaction has finished first.
    pub fn holds(&self, reads: &dyn TableReads) -> Result<bool, TableError> {
        let keys = Keys::new(self.shard);
        let exists = reads.get(&keys.document_header_key(self.room, self.number))?.is_some();
        Ok(exists && load(reads, &keys.local_header(self.room, self.number))? == self.header)
    }
}

/// Plans the writes that store `base` as the document's new compacted state. `base` is the merge of all updates up to
/// revision `upto`. The merged updates are not deleted until the next compaction, so the plan deletes only the updates
/// of the previous one. Data that a saved version of the document needs stays stored as long as the version exists.
///
/// `reads` may be a snapshot: later updates and versions have higher revisions than `upto`, so they do not affect the
/// plan. No step stores more than `step_bytes` of content, or one chunk if that is more. A plan with a single step
/// stores the base in the way that Conclave 0.1.0 reads.
///
/// Returns `None` if the document was deleted, or if `upto` is lower than the revision of the previous compaction or
/// higher than the document's revision.
pub fn plan_compaction(
    reads: &dyn TableReads,
    shard: ShardId,
    (room, number): (RoomUid, DocumentNumber),
    base: &Bytes,
    upto: Revision,
    step_bytes: usize,
) -> Result<Option<CompactionPlan>, TableError> {
    let keys = Keys::new(shard);
    let Some(document) = load::<DocumentMetadata>(reads, &keys.document_header_key(room, number))? else {
        return Ok(None);
    };
    let present: Option<DocumentCompactionState> = load(reads, &keys.local_header(room, number))?;
    let replaced = present.map_or(Revision(0), |header| header.base_revision);
    if upto > document.revision || upto < replaced {
        return Ok(None);
    }

    let mut content = past::keep(reads, &keys, room, number, present.as_ref(), upto)?;
    let archive_bytes: usize = content.iter().filter_map(|(_, chunk)| chunk.as_ref()).map(Bytes::len).sum();
    let in_steps = base.len() + archive_bytes > step_bytes;
    let location = match present {
        Some(present) if in_steps => present.location.other(),
        _ => BaseLocation::First,
    };
    for (index, chunk) in (location.first_chunk()..).zip(base.chunks(CHUNK_BYTES)) {
        content.push((keys.compacted_document_chunk_key(room, number, index), Some(base.slice_ref(chunk))));
    }

    let mut last: BTreeMap<_, _> = obsolete_data(reads, &keys, room, number, replaced)?.into_iter().collect();
    content.iter().for_each(|(key, _)| drop(last.remove(key)));
    let (updates, bytes) = measure_updates_after_revision(reads, &keys, room, number, upto, &document)?;
    let header = DocumentCompactionState {
        base_revision: upto,
        kept_from: replaced,
        base_bytes: base.len() as u64,
        updates: document.updates.saturating_sub(updates),
        bytes: document.bytes.saturating_sub(bytes),
        location,
    };
    last.insert(keys.local_header(room, number), Some(header.encode()));

    let mut steps = Vec::new();
    if in_steps {
        steps.extend(content.chunks((step_bytes / CHUNK_BYTES).max(1)).map(<[_]>::to_vec));
    } else {
        last.extend(content);
    }
    steps.push(last.into_iter().collect());
    Ok(Some(CompactionPlan { steps, precondition: CompactionPrecondition { shard, room, number, header: present } }))
}

/// Returns the deletions of all data that a document no longer needs once its base at revision `replaced` is replaced.
fn obsolete_data(
    reads: &dyn TableReads,
    keys: &Keys,
    room: RoomUid,
    number: DocumentNumber,
    replaced: Revision,
) -> Result<Writes, TableError> {
    let updates_after = |revision| keys.key_range_of_later_updates(room, number, revision).start;
    let ranges: [Range<Vec<u8>>; 3] = [
        // The previous base, and any chunks that an interrupted compaction has left.
        keys.compacted_document_chunk_key_range(room, number, 0),
        updates_after(Revision(0))..updates_after(replaced),
        // Only an interrupted compaction leaves an archive that is newer than the base.
        keys.archive_key_range_after_revision(room, number, replaced),
    ];
    let mut deletions = Writes::new();
    for pair in ranges.iter().flat_map(|range| reads.scan(&range.start, &range.end)) {
        deletions.push((pair?.0.into(), None));
    }
    past::sweep(reads, keys, room, number, usize::MAX, &mut deletions)?;
    Ok(deletions)
}

/// Returns the number and total size of a document's stored updates after the revision `after`.
fn measure_updates_after_revision(
    reads: &dyn TableReads,
    keys: &Keys,
    room: RoomUid,
    number: DocumentNumber,
    after: Revision,
    document: &DocumentMetadata,
) -> Result<(u64, u64), TableError> {
    if after == document.revision {
        return Ok((0, 0));
    }
    let range = keys.key_range_of_later_updates(room, number, after);
    let (mut updates, mut bytes) = (0, 0);
    for pair in reads.scan(&range.start, &range.end) {
        updates += 1;
        bytes += UpdateRecord::decode(pair?.1)?.update.len() as u64;
    }
    Ok((updates, bytes))
}
