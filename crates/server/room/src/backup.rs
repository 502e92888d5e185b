//! Tells a backup the little that it must know about the records of a shard.
//!
//! A backup copies a whole key range, so it covers a new kind of data without a change here.

pub mod files;
pub mod room_keys;
pub mod salvage;

use std::ops::Range;

use bytes::Bytes;
use conclave_types::{EntryKey, ProjectId, Revision, RoomName, RoomNumber, RoomUid, ShardId, Slot, Timestamp};

use crate::codec::{Record, damaged};
use crate::keys::{Keys, Tag};
use crate::room::{RoomHeader, RoomNameAndLabels};
use crate::{Entry, FilePart, PartBody, RoomState, TableError, TableReads, object_prefix};

/// The meaning of a record. A room's header is its first record, and its name the second.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Meaning {
    RoomHeader {
        state: RoomState,
        revision: Revision,
        has_documents: bool,
    },
    RoomName {
        project: ProjectId,
        name: RoomName,
    },
    /// A part of a file in the object store. The key lacks the cluster's prefix.
    Object {
        key: String,
        size_bytes: u32,
        crc32c: u32,
    },
    Other,
}

/// Returns the keys of a shard's whole state, without those of the Raft layer.
pub fn shard_range(shard: ShardId) -> Range<Vec<u8>> {
    let [high, low] = shard.key_prefix();
    vec![high, low, 1]..ShardId(shard.0 + 1).key_prefix().to_vec()
}

/// Returns the keys that are needed to read one room. They include no timers.
pub fn room_ranges(shard: ShardId, room: RoomUid, project: &ProjectId, name: &RoomName) -> [Range<Vec<u8>>; 5] {
    let keys = Keys::new(shard);
    let only = |key: Vec<u8>| key.clone()..[&key[..], &[0]].concat();
    let [data, documents] = own_ranges(shard, room);
    [
        only(keys.directory(room.slot, project, name)),
        data,
        only(keys.shard()),
        documents,
        only(keys.room_lives(project, name)),
    ]
}

/// Returns the keys of a room's data, and those of its documents' content.
pub fn own_ranges(shard: ShardId, room: RoomUid) -> [Range<Vec<u8>>; 2] {
    let keys = Keys::new(shard);
    let [first, last] = [u32::MIN, u32::MAX].map(conclave_types::DocumentNumber);
    [
        keys.room_header_key(room)..keys.room_data_key_range(room).end,
        keys.local_document_key_prefix(room, first)..keys.end_of_local_document_keys(room, last),
    ]
}

pub fn entry_key(shard: ShardId, room: RoomUid, key: &EntryKey) -> Vec<u8> {
    Keys::new(shard).entry(room, key)
}

/// Decodes the record at an [`entry_key`].
pub fn entry(value: Bytes) -> Result<Entry, TableError> {
    Entry::decode(value)
}

/// Returns the room whose data or documents a key belongs to.
pub fn room_of(shard: ShardId, key: &[u8]) -> Option<RoomUid> {
    let keys = Keys::new(shard);
    if keys.split_room_data_key(key).is_err() {
        return keys.parse_replica_local_key(key).ok().map(|(room, _)| room);
    }
    let (slot, rest) = key.get(3..)?.split_first_chunk()?;
    Some(RoomUid {
        slot: Slot(u16::from_be_bytes(*slot)),
        number: RoomNumber(u64::from_be_bytes(*rest.first_chunk()?)),
    })
}

/// Returns the rooms of a shard, including those that are being deleted.
pub fn rooms(reads: &dyn TableReads, shard: ShardId) -> Result<Vec<RoomUid>, TableError> {
    let keys = Keys::new(shard);
    let end = keys.lowest_timer_key_for_deadline(Timestamp(0));
    let mut from = keys.room_directory_end_key();
    let mut rooms = Vec::new();
    while let Some((key, _)) = reads.scan(&from, &end).next().transpose()? {
        let room = room_of(shard, &key).ok_or_else(|| damaged("room data", "key"))?;
        from = keys.room_data_key_range(room).end;
        rooms.push(room);
    }
    Ok(rooms)
}

/// Describes a record of `room`.
pub fn meaning(shard: ShardId, room: RoomUid, key: &[u8], value: Bytes) -> Result<Meaning, TableError> {
    let Ok((tag, rest)) = Keys::new(shard).split_room_data_key(key) else { return Ok(Meaning::Other) };
    if tag == Tag::Header as u8 {
        let RoomHeader { state, revision, live_documents, .. } = RoomHeader::decode(value)?;
        return Ok(Meaning::RoomHeader { state, revision, has_documents: live_documents > 0 });
    }
    if tag == Tag::Labels as u8 {
        let RoomNameAndLabels { project, name, .. } = RoomNameAndLabels::decode(value)?;
        return Ok(Meaning::RoomName { project, name });
    }
    if tag == Tag::FilePart as u8
        && let FilePart { crc32c, body: PartBody::Object { name, size_bytes } } = FilePart::decode(value)?
    {
        let content = Keys::parse_trailing_content_id(rest.get(..8).ok_or_else(|| damaged(FilePart::NAME, "key"))?)?;
        return Ok(Meaning::Object { key: format!("{}/{name}", object_prefix(room, content)), size_bytes, crc32c });
    }
    Ok(Meaning::Other)
}
