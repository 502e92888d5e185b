//! Removes the data that a replica keeps locally (outside the replicated state) for deleted documents, deleted versions
//! and rooms that are being deleted.
//!
//! The sweep scans all local document data and checks whether its document or version still exists. The sweep needs no
//! list of pending deletions. So the sweep also works on a replica that was offline during a deletion, or that crashed
//! partway through a sweep.

use conclave_types::{DocumentNumber, RoomUid, ShardId};

use super::past;
use crate::keys::Keys;
use crate::room::RoomHeader;
use crate::state::load;
use crate::{RoomState, TableError, TableReads, Writes};

/// Position at which the scan for unneeded document data (the sweep) continues in its next step.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct LocalDataCleanupCursor {
    room: RoomUid,
    document: DocumentNumber,
}

/// Checks some of the shard's documents for data that is no longer needed. Starts at the cursor `after`, or at the
/// first document if `after` is `None`. Returns the deletions and the cursor for the next call. The returned cursor is
/// `None` once all documents were checked. One call checks at most `limit` documents and deletes at most `limit` keys.
pub fn sweep(
    reads: &dyn TableReads,
    shard: ShardId,
    after: Option<LocalDataCleanupCursor>,
    limit: usize,
) -> Result<(Writes, Option<LocalDataCleanupCursor>), TableError> {
    let keys = Keys::new(shard);
    let (all, limit) = (keys.all_replica_local_keys(), limit.max(1));
    let mut from = after.map_or(all.start, |cursor| keys.local_document_key_prefix(cursor.room, cursor.document));
    let (mut writes, mut looked_at) = (Writes::new(), 0);
    loop {
        let Some((key, _)) = reads.scan(&from, &all.end).next().transpose()? else { return Ok((writes, None)) };
        let (room, document) = keys.parse_replica_local_key(&key)?;
        if looked_at >= limit || writes.len() >= limit {
            return Ok((writes, Some(LocalDataCleanupCursor { room, document })));
        }
        looked_at += 1;
        let end = keys.end_of_local_document_keys(room, document);
        if is_document_or_room_deleted(reads, shard, room, document)? {
            for pair in reads.scan(&key, &end) {
                let (key, _) = pair?;
                if writes.len() >= limit {
                    return Ok((writes, Some(LocalDataCleanupCursor { room, document })));
                }
                writes.push((key.into(), None));
            }
        } else if !past::sweep(reads, &keys, room, document, limit, &mut writes)? {
            return Ok((writes, Some(LocalDataCleanupCursor { room, document })));
        }
        from = end;
    }
}

fn is_document_or_room_deleted(
    reads: &dyn TableReads,
    shard: ShardId,
    room: RoomUid,
    document: DocumentNumber,
) -> Result<bool, TableError> {
    let keys = Keys::new(shard);
    let is_kept = reads.get(&keys.document_header_key(room, document))?.is_some()
        || reads.get(&keys.trashed_document(room, document))?.is_some();
    let header: Option<RoomHeader> = load(reads, &keys.room_header_key(room))?;
    Ok(!is_kept || header.is_none_or(|header| header.state == RoomState::Deleting))
}
