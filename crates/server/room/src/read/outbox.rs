//! Reads the shard's outbox.

use conclave_types::{RoomUid, ShardId};

use crate::codec::{Record, damaged};
use crate::keys::Keys;
use crate::state::load;
use crate::{OutboxEvent, OutboxHeader, OutboxRoom, TableError, TableReads};

pub fn outbox_header(reads: &(impl TableReads + ?Sized), shard: ShardId) -> Result<OutboxHeader, TableError> {
    OutboxHeader::load(reads, &Keys::new(shard))
}

/// Returns the event with this number, unless it was removed or does not exist yet.
pub fn outbox_event(
    reads: &(impl TableReads + ?Sized),
    shard: ShardId,
    number: u64,
) -> Result<Option<OutboxEvent>, TableError> {
    load(reads, &Keys::new(shard).outbox_event(number))
}

/// Returns the names of the room of a stored event, even if the room was deleted.
pub fn outbox_room(
    reads: &(impl TableReads + ?Sized),
    shard: ShardId,
    room: RoomUid,
) -> Result<OutboxRoom, TableError> {
    load(reads, &Keys::new(shard).outbox_room(room))?.ok_or_else(|| damaged(OutboxRoom::NAME, "missing"))
}
