//! Deletes a room key together with its invite.

use conclave_types::{RoomKeyNumber, RoomUid};

use super::RoomKeyCounts;
use crate::state::State;
use crate::transaction::{Apply, ApplyError, Target};
use crate::{Outcome, Refusal, TableReads};

/// Deletes a room key, or does nothing if the key is absent.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RevokeRoomKey {
    pub room: RoomUid,
    pub number: RoomKeyNumber,
}

impl Apply for RevokeRoomKey {
    fn target(&self) -> Target<'_> {
        Target::RoomKey(self.room, self.number)
    }

    fn apply(self, state: &mut State<'_>) -> Result<Outcome, ApplyError> {
        let RevokeRoomKey { room, number } = self;
        state.active_room(room)?.ok_or(Refusal::RoomNotFound)?;
        if state.overlay.get(&state.keys.room_key(room, number))?.is_none() {
            return Ok(Outcome::RoomKeyRevoked { revision: state.revision(room)?, existed: false });
        }
        let mut counts = RoomKeyCounts::load(state, room)?;
        counts.delete_key(state, room, number);
        counts.store(state, room);
        Ok(Outcome::RoomKeyRevoked { revision: state.next_revision(room)?, existed: true })
    }
}
