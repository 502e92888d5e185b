//! Finds the database, table or memory to which a file of a table server's room belongs.

use bytes::Bytes;
use conclave_proto::internal::v1::DatabaseHead;
use conclave_room::backup::{entry, entry_key};
use conclave_types::system::ROOM_PREFIX;
use conclave_types::{RoomUid, ShardId};
use prost::Message;

/// Returns the uid of the room whose databases the room with this name stores.
pub fn owner(room: &str) -> Option<&str> {
    room.strip_prefix(ROOM_PREFIX)?.strip_prefix("tables-")
}

/// Returns the key of the record that describes the file's database.
pub fn head_key(shard: ShardId, room: RoomUid, path: &str) -> Option<Vec<u8>> {
    let (id, _) = path.strip_prefix("log/")?.split_once('/')?;
    Some(entry_key(shard, room, &format!("heads/{id}").parse().ok()?))
}

/// Returns the name in such a record, such as `databases/shop`.
pub fn name(record: Bytes) -> Option<String> {
    Some(DatabaseHead::decode(entry(record).ok()?.value).ok()?.key)
}
