//! Builds the keys of a room's message log.

use std::ops::Range;

use conclave_types::{Revision, RoomUid};

use super::{Keys, Tag, smallest_greater_key};

impl Keys {
    pub fn message_log(&self, room: RoomUid) -> Vec<u8> {
        self.room(room, Tag::MessageLogSummary, 0)
    }

    pub fn message(&self, room: RoomUid, revision: Revision) -> Vec<u8> {
        self.key_with_revision(room, Tag::Message, revision)
    }

    /// Returns the key range of the messages with revisions above `after`.
    pub fn message_key_range_after_revision(&self, room: RoomUid, after: Revision) -> Range<Vec<u8>> {
        smallest_greater_key(self.message(room, after))..self.room_key_range_with_tag(room, Tag::Message).end
    }
}
