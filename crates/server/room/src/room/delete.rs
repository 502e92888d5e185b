//! Deletes a room. The room disappears for all clients immediately, and its data is deleted incrementally
//! ([`super::purge`]).

use conclave_types::{RoomUid, Timestamp};

use super::floor::Floor;
use super::lives::{RoomIdentity, RoomLives};
use super::{RoomNameAndLabels, RoomState};
use crate::codec::{Record, damaged};
use crate::keys::Due;
use crate::outbox::{self, OutboxChange};
use crate::state::{State, load};
use crate::transaction::{Apply, ApplyError, Target};
use crate::{Effect, Outcome, Refusal, Tables};

/// Deletes a room.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DeleteRoom {
    pub room: RoomUid,
    pub expected_etag: Option<u64>,
    /// The wall clock time up to which the room's tokens [end](super::lives). `None` for a system room, which has no
    /// tokens, and before feature level 5.
    pub tokens_end: Option<Timestamp>,
}

impl Apply for DeleteRoom {
    fn target(&self) -> Target<'_> {
        Target::Room(self.room)
    }

    fn apply(self, state: &mut State<'_>) -> Result<Outcome, ApplyError> {
        let DeleteRoom { room, expected_etag, tokens_end } = self;
        let mut header = state.active_room(room)?.ok_or(Refusal::RoomNotFound)?;
        if expected_etag.is_some_and(|etag| etag != header.etag) {
            return Err(Refusal::EtagMismatch.into());
        }
        let labels: RoomNameAndLabels = load(&state.overlay, &state.keys.room_labels_key(room))?
            .ok_or_else(|| damaged(RoomNameAndLabels::NAME, "missing for a room that exists"))?;
        state.overlay.delete(state.keys.directory(room.slot, &labels.project, &labels.name));
        state.schedule(state.clock(), &Due::Purge(room));
        if let Some(time) = tokens_end {
            let key = state.keys.room_lives(&labels.project, &labels.name);
            let mut lives: RoomLives = load(&state.overlay, &key)?.unwrap_or_default();
            lives.end(RoomIdentity { number: room.number, create_time: header.create_time }, time);
            state.overlay.put(key, lives.encode());
        }

        header.state = RoomState::Deleting;
        header.revision = header.revision.next();
        header.update_time = state.clock();
        Floor::raise(state, room, &header)?;
        state.set_room(room, Some(header));
        state.emit(Effect::RoomDeleted { room });
        outbox::record(state, room, OutboxChange::RoomDeleted)?;
        Ok(Outcome::RoomDeleted { revision: header.revision })
    }
}
