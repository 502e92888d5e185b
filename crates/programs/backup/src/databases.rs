//! Finds the database, table or memory to which a file of a table server's room belongs.

use bytes::Bytes;
use conclave_proto::internal::v1::DatabaseHead;
use conclave_room::backup::{entry, entry_key};
use conclave_types::system::ROOM_PREFIX;
use conclave_types::{EntryKey, RoomUid, ShardId};
use prost::Message;

/// Returns the uid of the room whose databases the room with this name stores.
pub fn owner(room: &str) -> Option<&str> {
    room.strip_prefix(ROOM_PREFIX)?.strip_prefix("tables-")
}

/// Returns the key of the record that describes the file's database.
pub fn head_key(shard: ShardId, room: RoomUid, path: &str) -> Option<Vec<u8>> {
    Some(entry_key(shard, room, &head_entry(path)?))
}

pub fn head_entry(path: &str) -> Option<EntryKey> {
    let (id, _) = path.strip_prefix("log/")?.split_once('/')?;
    format!("heads/{id}").parse().ok()
}

/// False if the file is left over from before the database's newest snapshot.
pub fn needs(record: Bytes, path: &str) -> bool {
    let head = entry(record).ok().and_then(|entry| DatabaseHead::decode(entry.value).ok());
    head.is_some_and(|head| path.starts_with(&format!("log/{:016x}/{:x}/", head.id, head.generation)))
}

/// Returns the name in such a record, such as `databases/shop`.
pub fn name(record: Bytes) -> Option<String> {
    Some(DatabaseHead::decode(entry(record).ok()?.value).ok()?.key)
}
