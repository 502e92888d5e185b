//! Builds the keys of a room's message log.

use std::ops::Range;

use conclave_types::{Revision, RoomUid};

use super::{Keys, Tag, key_after};

impl Keys {
    pub fn message_log(&self, room: RoomUid) -> Vec<u8> {
        self.room(room, Tag::MessageLogSummary, 0)
    }

    pub fn message(&self, room: RoomUid, revision: Revision) -> Vec<u8> {
        self.key_with_revision(room, Tag::Message, revision)
    }

    /// Returns the key range of the messages with revisions above `after`.
    pub fn messages_after(&self, room: RoomUid, after: Revision) -> Range<Vec<u8>> {
        key_after(self.message(room, after))..self.room_key_range_with_tag(room, Tag::Message).end
    }
}
