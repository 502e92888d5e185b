//! Keys of the shard's outbox.

use conclave_types::RoomUid;

use super::{CLASS_OUTBOX, Keys};

const EVENT: u8 = 1;
const ROOM: u8 = 2;

impl Keys {
    pub fn outbox_header(&self) -> Vec<u8> {
        self.class(CLASS_OUTBOX, 0)
    }

    pub fn outbox_event(&self, number: u64) -> Vec<u8> {
        let mut key = self.class(CLASS_OUTBOX, 9);
        key.push(EVENT);
        key.extend_from_slice(&number.to_be_bytes());
        key
    }

    pub fn outbox_room(&self, room: RoomUid) -> Vec<u8> {
        let mut key = self.class(CLASS_OUTBOX, 11);
        key.push(ROOM);
        key.extend_from_slice(&room.slot.0.to_be_bytes());
        key.extend_from_slice(&room.number.0.to_be_bytes());
        key
    }
}
