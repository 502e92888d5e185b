//! Builds the keys that most commands write without allocating. The other keys begin with these.

use conclave_types::{RoomUid, SessionId};
use smallvec::SmallVec;

use super::{CLASS_ROOM, CLASS_SHARD, Keys, QueueNumber, Tag};

/// A key that needs no allocation unless it contains a name.
pub(crate) type Key = SmallVec<[u8; 40]>;

impl Keys {
    pub fn inline_shard(&self) -> Key {
        self.inline_class(CLASS_SHARD)
    }

    pub fn inline_room(&self, room: RoomUid, tag: Tag) -> Key {
        let key = followed(self.inline_class(CLASS_ROOM), &room.slot.0.to_be_bytes());
        followed(followed(key, &room.number.0.to_be_bytes()), &[tag as u8])
    }

    pub fn inline_session(&self, room: RoomUid, tag: Tag, session: SessionId) -> Key {
        followed(self.inline_room(room, tag), &session.0)
    }

    pub fn inline_queue(&self, room: RoomUid, tag: Tag, queue: QueueNumber) -> Key {
        followed(self.inline_room(room, tag), &queue.0.to_be_bytes())
    }

    pub fn inline_item(&self, room: RoomUid, tag: Tag, queue: QueueNumber, item: u64) -> Key {
        followed(self.inline_queue(room, tag, queue), &item.to_be_bytes())
    }

    pub(super) fn inline_class(&self, class: u8) -> Key {
        followed(Key::from_slice(&self.shard.key_prefix()), &[class])
    }
}

fn followed(mut key: Key, field: &[u8]) -> Key {
    key.extend_from_slice(field);
    key
}

/// Returns a copy of `start` with space for `capacity` further bytes.
pub(super) fn extensible(start: &[u8], capacity: usize) -> Vec<u8> {
    let mut key = Vec::with_capacity(start.len() + capacity);
    key.extend_from_slice(start);
    key
}
