//! Reads what ordered listings of rooms need: the names in a slot, and the time of a room's last activity.

use conclave_types::{ProjectId, RoomName, RoomUid, ShardId, Slot, Timestamp};

use crate::keys::Keys;
use crate::room::RoomHeader;
use crate::state::load;
use crate::{TableError, TableReads};

/// Returns the names of a project's rooms in one hash slot, with those of system rooms.
pub fn room_names(
    reads: &(impl TableReads + ?Sized),
    shard: ShardId,
    slot: Slot,
    project: &ProjectId,
) -> Result<Vec<RoomName>, TableError> {
    let keys = Keys::new(shard);
    let from = keys.project_rooms_prefix(slot, project);
    // No name starts with this byte.
    let end = [&from[..], &[0xff]].concat();
    reads.scan(&from, &end).map(|pair| Ok(keys.parse_room_directory_key(&pair?.0)?.2)).collect()
}

/// Returns the time of the last change by a participant, or `None` if there has been none at feature level 5.
pub fn activity_time(
    reads: &(impl TableReads + ?Sized),
    shard: ShardId,
    room: RoomUid,
) -> Result<Option<Timestamp>, TableError> {
    let header: Option<RoomHeader> = load(reads, &Keys::new(shard).room_header_key(room))?;
    Ok(header.and_then(|header| header.activity_time))
}

/// Returns the room whose header has this key, or `None` for any other key. Every change of a room writes its header.
pub fn parse_room_header_key(shard: ShardId, key: &[u8]) -> Option<RoomUid> {
    Keys::new(shard).parse_room_header_key(key)
}
