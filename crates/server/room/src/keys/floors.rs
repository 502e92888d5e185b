//! Keys of the records that keep revisions from repeating.

use std::ops::Range;

use conclave_types::{RoomUid, Slot};

use super::{CLASS_FLOOR, Keys, Tag};

impl Keys {
    pub fn shard_floor(&self) -> Vec<u8> {
        self.class(CLASS_FLOOR, 0)
    }

    pub fn slot_floor(&self, slot: Slot) -> Vec<u8> {
        let mut key = self.class(CLASS_FLOOR, 2);
        key.extend_from_slice(&slot.0.to_be_bytes());
        key
    }

    /// Returns the key range of the floors of the shard and of all its slots.
    pub fn floors(&self) -> Range<Vec<u8>> {
        self.shard_floor()..self.class(CLASS_FLOOR + 1, 0)
    }

    pub fn skipped_revisions(&self, room: RoomUid) -> Vec<u8> {
        self.room(room, Tag::SkippedRevisions, 0)
    }
}
