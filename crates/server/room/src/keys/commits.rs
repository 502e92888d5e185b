//! Builds the keys of the records that store the revisions of a room's commits.

use std::ops::Range;

use conclave_types::{Revision, RoomUid};

use super::{Keys, Tag, smallest_greater_key};

impl Keys {
    pub fn commit_summary_key(&self, room: RoomUid) -> Vec<u8> {
        self.room(room, Tag::CommitSummary, 0)
    }

    pub fn commit(&self, room: RoomUid, last: Revision) -> Vec<u8> {
        self.key_with_revision(room, Tag::Commit, last)
    }

    /// Returns the key range of the commits whose last revision is above `after`.
    pub fn key_range_of_later_commits(&self, room: RoomUid, after: Revision) -> Range<Vec<u8>> {
        smallest_greater_key(self.commit(room, after))..self.room_key_range_with_tag(room, Tag::Commit).end
    }
}
