//! Builds the storage keys of a room's secrets. The name is the last part of a key and is not escaped.

use std::ops::Range;

use conclave_types::{EntryKey, RoomUid};

use super::{Keys, Tag, name};
use crate::TableError;
use crate::codec::damaged;

impl Keys {
    pub fn secret_count_key(&self, room: RoomUid) -> Vec<u8> {
        self.room(room, Tag::SecretCount, 0)
    }

    pub fn secret_description_key(&self, room: RoomUid, name: &EntryKey) -> Vec<u8> {
        [&self.room(room, Tag::SecretDescription, 0), name.as_bytes()].concat()
    }

    pub fn secret_descriptions_key_range(&self, room: RoomUid) -> Range<Vec<u8>> {
        self.room_key_range_with_tag(room, Tag::SecretDescription)
    }

    pub fn secret_value_key(&self, room: RoomUid, name: &EntryKey) -> Vec<u8> {
        [&self.room(room, Tag::SecretValue, 0), name.as_bytes()].concat()
    }

    pub fn parse_secret_name(&self, key: &[u8]) -> Result<EntryKey, TableError> {
        name(self.split_room_data_key(key)?.1.to_vec()).ok_or_else(|| damaged("secret", "key"))
    }
}
