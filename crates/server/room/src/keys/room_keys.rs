//! Builds the RocksDB keys under which room keys are stored. A room key is a credential for one room.

use std::ops::Range;

use conclave_types::{RoomKeyNumber, RoomUid};

use super::{Keys, Tag, smallest_greater_key};
use crate::TableError;
use crate::codec::damaged;

impl Keys {
    pub fn key_of_room_key_counts(&self, room: RoomUid) -> Vec<u8> {
        self.room(room, Tag::RoomKeyCounts, 0)
    }

    pub fn room_key(&self, room: RoomUid, number: RoomKeyNumber) -> Vec<u8> {
        [&self.room(room, Tag::RoomKey, 0)[..], &number.0.to_be_bytes()].concat()
    }

    /// Returns the range of storage keys that holds the room's credentials (room keys) with numbers above `after`.
    pub fn key_range_of_later_room_keys(&self, room: RoomUid, after: RoomKeyNumber) -> Range<Vec<u8>> {
        smallest_greater_key(self.room_key(room, after))..self.room_key_range_with_tag(room, Tag::RoomKey).end
    }

    pub fn room_key_scopes_storage_key(&self, room: RoomUid, number: RoomKeyNumber) -> Vec<u8> {
        [&self.room(room, Tag::RoomKeyScopes, 0)[..], &number.0.to_be_bytes()].concat()
    }

    pub fn parse_room_key_number(&self, key: &[u8]) -> Result<RoomKeyNumber, TableError> {
        let number = self.split_room_data_key(key)?.1.try_into().map_err(|_| damaged("room key", "key"))?;
        Ok(RoomKeyNumber(u32::from_be_bytes(number)))
    }
}
