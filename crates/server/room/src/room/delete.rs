//! Deletes a room. The room disappears for all clients immediately. Its data goes to the [trash], or is deleted
//! incrementally ([`super::purge`]).

use conclave_types::{Revision, RoomUid, Timestamp};

use super::RoomState;
use super::lives::{RoomIdentity, RoomLives};
use super::withdraw::{end_withdrawal, header, labels, put_back, withdraw};
use crate::codec::Record;
use crate::keys::Due;
use crate::outbox::{self, OutboxChange};
use crate::state::{State, load};
use crate::transaction::{Apply, ApplyError, Target};
use crate::{Effect, Outcome, Refusal, TableError, TrashContent, TrashTerms, trash};

/// Deletes a room.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DeleteRoom {
    pub room: RoomUid,
    pub expected_etag: Option<u64>,
    /// The wall clock time up to which the room's tokens [end](super::lives). `None` for a system room, which has no
    /// tokens, and before feature level 5.
    pub tokens_end: Option<Timestamp>,
    /// `None` erases the room.
    pub trash: Option<Box<TrashTerms>>,
    /// True when the room's project is erased.
    pub ignores_lock: bool,
}

impl DeleteRoom {
    /// Returns a deletion that erases the room unless it is locked, and ends no token.
    pub fn erasing(room: RoomUid) -> DeleteRoom {
        DeleteRoom { room, expected_etag: None, tokens_end: None, trash: None, ignores_lock: false }
    }
}

impl Apply for DeleteRoom {
    fn target(&self) -> Target<'_> {
        Target::Room(self.room)
    }

    fn apply(self, state: &mut State<'_>) -> Result<Outcome, ApplyError> {
        let DeleteRoom { room, expected_etag, tokens_end, trash, ignores_lock } = self;
        let header = state.active_room(room)?.ok_or(Refusal::RoomNotFound)?;
        if expected_etag.is_some_and(|etag| etag != header.etag) {
            return Err(Refusal::EtagMismatch.into());
        }
        if header.is_locked && !ignores_lock {
            return Err(Refusal::RoomLocked.into());
        }
        if let Some(time) = tokens_end {
            change_lives(state, room, |lives, identity| lives.end(identity, time))?;
        }
        let Some(terms) = trash else {
            state.schedule(state.clock(), &Due::Purge(room));
            let revision = withdraw(state, room, RoomState::Deleting)?;
            outbox::record(state, room, OutboxChange::RoomDeleted)?;
            return Ok(Outcome::RoomDeleted { revision });
        };
        outbox::record(state, room, OutboxChange::RoomTrashed)?;
        let revision = withdraw(state, room, RoomState::Withdrawn)?;
        trash::insert(state, room, revision, TrashContent::Room { table_bytes: 0 }, terms.size_bytes, &terms)?;
        Ok(Outcome::RoomDeleted { revision })
    }
}

/// Undoes the deletion at `revision`. The room continues its life, so its tokens work again.
pub(crate) fn restore(state: &mut State<'_>, room: RoomUid, revision: Revision) -> Result<(), ApplyError> {
    put_back(state, room, revision)?;
    change_lives(state, room, |lives, identity| lives.resume(identity, None))?;
    Ok(outbox::record(state, room, OutboxChange::RoomRestored)?)
}

/// Begins the removal of a withdrawn room's data.
pub(crate) fn erase_withdrawn(state: &mut State<'_>, room: RoomUid) -> Result<(), TableError> {
    end_withdrawal(state, room, RoomState::Deleting)?;
    state.schedule(state.clock(), &Due::Purge(room));
    state.emit(Effect::RoomDeleted { room });
    outbox::record(state, room, OutboxChange::RoomPurged)
}

fn change_lives(
    state: &mut State<'_>,
    room: RoomUid,
    change: impl FnOnce(&mut RoomLives, RoomIdentity),
) -> Result<(), TableError> {
    let labels = labels(state, room)?;
    let key = state.keys.room_lives(&labels.project, &labels.name);
    let mut lives: RoomLives = load(&state.overlay, &key)?.unwrap_or_default();
    change(&mut lives, RoomIdentity { number: room.number, create_time: header(state, room)?.create_time });
    if lives != RoomLives::default() {
        state.overlay.put(key, lives.encode());
    }
    Ok(())
}
