//! Stores the result of a document compaction: one merged update (the base), which replaces the previous base.

use std::collections::BTreeMap;

use bytes::Bytes;
use conclave_types::{DocumentNumber, GroupId, Revision, RoomUid};

use super::{CHUNK_BYTES, DocumentCompactionState, UpdateRecord, past};
use crate::codec::{Record, damaged};
use crate::document::DocumentMetadata;
use crate::keys::Keys;
use crate::state::load;
use crate::{TableError, TableReads, Writes};

/// Returns the writes that store `base` as the document's new compacted state. `base` is the merge of all updates up to
/// revision `upto`. The merged updates are not deleted until the next compaction, so these writes delete only the
/// updates of the previous one. Data that a saved version of the document needs stays stored as long as the version
/// exists.
///
/// `expected` is the [`DocumentCompactionState`] that the document had when the caller computed `base`. Returns `None`
/// in these cases:
///
/// - The document was deleted.
/// - Another compaction finished first.
/// - `upto` is lower than the revision of the previous compaction, or higher than the document's revision.
pub fn store_compacted_document(
    reads: &dyn TableReads,
    group: GroupId,
    room: RoomUid,
    number: DocumentNumber,
    expected: Option<&DocumentCompactionState>,
    base: &[u8],
    upto: Revision,
) -> Result<Option<Writes>, TableError> {
    let keys = Keys::new(group);
    let Some(document) = load::<DocumentMetadata>(reads, &keys.document_header_key(room, number))? else {
        return Ok(None);
    };
    let present: Option<DocumentCompactionState> = load(reads, &keys.local_header(room, number))?;
    let replaced = present.map_or(Revision(0), |header| header.base_revision);
    if present.as_ref() != expected || upto > document.revision || upto < replaced {
        return Ok(None);
    }

    let mut writes = BTreeMap::new();
    let old_chunks = present.map_or(0, |header| header.base_bytes.div_ceil(CHUNK_BYTES as u64));
    for index in
        0..u32::try_from(old_chunks).map_err(|_| damaged(DocumentCompactionState::NAME, "base is too large"))?
    {
        writes.insert(keys.compacted_document_chunk_key(room, number, index), None);
    }
    for (index, chunk) in (0..).zip(base.chunks(CHUNK_BYTES)) {
        writes.insert(keys.compacted_document_chunk_key(room, number, index), Some(Bytes::copy_from_slice(chunk)));
    }
    let stored = keys.key_range_of_later_updates(room, number, Revision(0));
    let end = keys.key_range_of_later_updates(room, number, replaced).start;
    for pair in reads.scan(&stored.start, &end) {
        writes.insert(pair?.0.into(), None);
    }
    let (updates, bytes) = measure_updates_after_revision(reads, &keys, room, number, upto, &document)?;
    let header = DocumentCompactionState {
        base_revision: upto,
        kept_from: replaced,
        base_bytes: base.len() as u64,
        updates: document.updates.saturating_sub(updates),
        bytes: document.bytes.saturating_sub(bytes),
    };
    writes.insert(keys.local_header(room, number), Some(header.encode()));
    let mut spare = Writes::new();
    past::sweep(reads, &keys, room, number, usize::MAX, &mut spare)?;
    writes.extend(spare);
    writes.extend(past::keep(reads, &keys, room, number, present.as_ref(), upto)?);
    Ok(Some(writes.into_iter().collect()))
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
