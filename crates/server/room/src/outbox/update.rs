//! Removes the events that a worker has handled, and adds the changes of presence, which only the leader knows.

use conclave_types::system::MAX_OUTBOX_BATCH;
use conclave_types::{ParticipantName, RoomUid};

use super::records::{OutboxEvent, OutboxHeader, OutboxRoom};
use super::{OutboxChange, record};
use crate::codec::{Record, damaged};
use crate::state::{State, load};
use crate::transaction::{Apply, ApplyError, Target};
use crate::{Effect, Outcome, TableError, Tables};

/// Upper bound for the encoded size of a [`PresenceChange`].
const PRESENCE_CHANGE_BYTES: usize = 360;

/// Updates the outbox for a worker. The first such command switches notifications on.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct UpdateOutbox {
    /// Number of the last event to remove. One command removes at most one batch.
    pub handled: u64,
    pub presence: Vec<PresenceChange>,
}

/// A participant has joined or left a room.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PresenceChange {
    pub room: RoomUid,
    pub participant: ParticipantName,
    /// The name in the participant's token.
    pub identity: ParticipantName,
    pub role: String,
    pub joined: bool,
}

impl Apply for UpdateOutbox {
    fn target(&self) -> Target<'_> {
        Target::Shard
    }

    fn payload_bytes(&self) -> usize {
        self.presence.len() * PRESENCE_CHANGE_BYTES
    }

    fn apply(self, state: &mut State<'_>) -> Result<Outcome, ApplyError> {
        let mut header = OutboxHeader::load(&state.overlay, &state.keys)?;
        let handled = self.handled.min(header.last).min(header.handled + MAX_OUTBOX_BATCH as u64);
        while header.handled < handled {
            header.handled += 1;
            remove(state, header.handled)?;
        }
        header.is_followed = true;
        state.overlay.put(state.keys.outbox_header(), header.encode());
        if header.pending() > 0 {
            state.emit(Effect::OutboxReady);
        }
        for change in self.presence {
            if state.active_room(change.room)?.is_some() {
                state.attribute_command_to(&change.identity);
                record(state, change.room, OutboxChange::Presence(change))?;
            }
        }
        Ok(Outcome::Advanced { more: false })
    }
}

fn remove(state: &mut State<'_>, number: u64) -> Result<(), TableError> {
    let key = state.keys.outbox_event(number);
    let event: OutboxEvent = load(&state.overlay, &key)?.ok_or_else(|| damaged(OutboxEvent::NAME, "missing"))?;
    state.overlay.delete(key);
    let Some(room) = event.room else { return Ok(()) };
    let key = state.keys.outbox_room(room);
    let indexed: OutboxRoom = load(&state.overlay, &key)?.ok_or_else(|| damaged(OutboxRoom::NAME, "missing"))?;
    match indexed.events.saturating_sub(1) {
        0 => state.overlay.delete(key),
        events => state.overlay.put(key, OutboxRoom { events, ..indexed }.encode()),
    }
    Ok(())
}
