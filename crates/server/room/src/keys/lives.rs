//! Keys of the records on the earlier lives of rooms' names.

use std::ops::Range;

use conclave_types::{ProjectId, RoomName};

use super::{CLASS_LIVES, Keys, escape};

impl Keys {
    pub fn room_lives(&self, project: &ProjectId, room: &RoomName) -> Vec<u8> {
        let mut key = self.room_lives_of_project(project).start;
        escape(room.as_bytes(), &mut key);
        key
    }

    pub fn room_lives_of_project(&self, project: &ProjectId) -> Range<Vec<u8>> {
        let mut prefix = self.class(CLASS_LIVES, 2 * 66);
        escape(project.as_bytes(), &mut prefix);
        // No name starts with this byte.
        let end = [&prefix[..], &[0xff]].concat();
        prefix..end
    }
}
