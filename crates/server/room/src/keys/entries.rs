//! Builds the storage keys of a room's key-value state.
//!
//! The user's key is the last part of the storage key and is not escaped. So all entries whose keys share a prefix form
//! one contiguous range.

use std::ops::Range;

use conclave_types::{EntryKey, KeySelector, Revision, RoomUid, Timestamp};

use super::{Keys, Tag, smallest_greater_key, take};
use crate::TableError;
use crate::codec::damaged;

impl Keys {
    pub fn state_header(&self, room: RoomUid) -> Vec<u8> {
        self.room(room, Tag::StateHeader, 0)
    }

    pub fn entry(&self, room: RoomUid, key: &EntryKey) -> Vec<u8> {
        self.entry_key_with_raw_suffix(room, key.as_bytes())
    }

    fn entry_key_with_raw_suffix(&self, room: RoomUid, text: &[u8]) -> Vec<u8> {
        let mut key = self.room(room, Tag::Entry, text.len() + 1);
        key.extend_from_slice(text);
        key
    }

    /// Returns the key range of the entries that match `selector`. If `after` is set, the range includes only keys
    /// greater than `after`.
    pub fn entries(&self, room: RoomUid, selector: &KeySelector, after: Option<&EntryKey>) -> Range<Vec<u8>> {
        let (first, end) = match selector {
            KeySelector::Key(key) => (self.entry(room, key), smallest_greater_key(self.entry(room, key))),
            KeySelector::Prefix(prefix) => {
                let first = self.entry_key_with_raw_suffix(room, prefix.as_bytes());
                // UTF-8 never contains the byte 0xff, so every key with the prefix sorts before the prefix followed by
                // 0xff.
                let end = [&first[..], &[0xff]].concat();
                (first, end)
            }
        };
        let resumed = after.map(|after| smallest_greater_key(self.entry(room, after))).unwrap_or_default();
        first.max(resumed).min(end.clone())..end
    }

    pub fn parse_entry_key_from_storage_key(&self, key: &[u8]) -> Result<EntryKey, TableError> {
        entry_key_from_utf8(self.split_room_data_key(key)?.1)
    }

    pub fn entry_expiry_index_key(&self, room: RoomUid, time: Timestamp, key: &EntryKey) -> Vec<u8> {
        let mut indexed = self.room(room, Tag::EntryExpiry, 8 + key.as_bytes().len());
        indexed.extend_from_slice(&time.0.to_be_bytes());
        indexed.extend_from_slice(key.as_bytes());
        indexed
    }

    /// Returns the range of the expiry index for the entries that expire at `time` or later.
    pub fn later_entry_expiries_key_range(&self, room: RoomUid, time: Timestamp) -> Range<Vec<u8>> {
        let mut range = self.room_key_range_with_tag(room, Tag::EntryExpiry);
        range.start.extend_from_slice(&time.0.to_be_bytes());
        range
    }

    pub fn parse_entry_expiry_key(&self, key: &[u8]) -> Result<(Timestamp, EntryKey), TableError> {
        let (_, mut rest) = self.split_room_data_key(key)?;
        let time = take(&mut rest).ok_or_else(|| damaged("expiry index of entries", "key"))?;
        Ok((Timestamp(u64::from_be_bytes(time)), entry_key_from_utf8(rest)?))
    }

    pub fn entry_change(&self, room: RoomUid, revision: Revision) -> Vec<u8> {
        self.key_with_revision(room, Tag::EntryChange, revision)
    }

    /// Returns the key range of the room's recorded entry changes with revisions above `after`.
    pub fn entry_changes_key_range(&self, room: RoomUid, after: Revision) -> Range<Vec<u8>> {
        smallest_greater_key(self.entry_change(room, after))..self.room_key_range_with_tag(room, Tag::EntryChange).end
    }

    /// Returns the storage key for the key-value entry that was written at `revision`. The change history uses this key
    /// if the entry is too large to fit inside the change record.
    pub fn large_entry_of_change_key(&self, room: RoomUid, revision: Revision) -> Vec<u8> {
        self.key_with_revision(room, Tag::ChangedEntry, revision)
    }
}

fn entry_key_from_utf8(bytes: &[u8]) -> Result<EntryKey, TableError> {
    let key = std::str::from_utf8(bytes).ok().and_then(|text| text.parse().ok());
    key.ok_or_else(|| damaged("state entry", "key"))
}
