//! Lets a restored room continue the [life](super::lives) of its original, so that the original's tokens work again.

use conclave_types::{RoomUid, Timestamp};

use super::RoomNameAndLabels;
use super::lives::{RoomIdentity, RoomLives};
use crate::codec::{Record, damaged};
use crate::state::{State, load};
use crate::transaction::{Apply, ApplyError, Target};
use crate::{Outcome, Refusal};

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ResumeRoomLife {
    pub room: RoomUid,
    pub original: RoomIdentity,
    /// The time up to which the original refused tokens.
    pub earlier_end: Option<Timestamp>,
}

impl Apply for ResumeRoomLife {
    fn target(&self) -> Target<'_> {
        Target::Room(self.room)
    }

    fn apply(self, state: &mut State<'_>) -> Result<Outcome, ApplyError> {
        let ResumeRoomLife { room, original, earlier_end } = self;
        let header = state.active_room(room)?.ok_or(Refusal::RoomNotFound)?;
        let RoomNameAndLabels { project, name, .. } = load(&state.overlay, &state.keys.room_labels_key(room))?
            .ok_or_else(|| damaged(RoomNameAndLabels::NAME, "missing for a room that exists"))?;
        let key = state.keys.room_lives(&project, &name);
        let mut lives: RoomLives = load(&state.overlay, &key)?.unwrap_or_default();
        lives.resume(original, earlier_end);
        if lives != RoomLives::default() {
            state.overlay.put(key, lives.encode());
            // Hosts remember a name's lives until its entry in the directory is written.
            state.overlay.put(state.keys.directory(room.slot, &project, &name), room.number.encode());
        }
        Ok(Outcome::RoomUpdated { revision: header.revision })
    }
}
