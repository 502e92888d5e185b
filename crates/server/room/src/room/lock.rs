//! Locks a room against its deletion, or unlocks it.

use conclave_types::RoomUid;

use crate::outbox::{self, OutboxChange};
use crate::state::State;
use crate::transaction::{Apply, ApplyError, Target};
use crate::{Outcome, Refusal};

/// Needs feature level 5.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LockRoom {
    pub room: RoomUid,
    pub is_locked: bool,
}

impl Apply for LockRoom {
    fn target(&self) -> Target<'_> {
        Target::Room(self.room)
    }

    fn apply(self, state: &mut State<'_>) -> Result<Outcome, ApplyError> {
        let LockRoom { room, is_locked } = self;
        let mut header = state.active_room(room)?.ok_or(Refusal::RoomNotFound)?;
        if header.is_locked != is_locked {
            header.is_locked = is_locked;
            header.revision = header.revision.next();
            header.etag = header.revision.0;
            header.update_time = state.clock();
            state.set_room(room, Some(header));
            outbox::record(state, room, OutboxChange::RoomUpdated)?;
        }
        Ok(Outcome::RoomUpdated { revision: header.revision })
    }
}
