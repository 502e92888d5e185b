//! Changes the limits of a room's key-value state.

use conclave_types::RoomUid;

use super::changes;
use super::header::StateLimits;
use crate::state::State;
use crate::transaction::{Apply, ApplyError, Target};
use crate::{Outcome, Refusal};

/// Replaces the given limits; `None` leaves a limit as it is. Deletes no entry.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct UpdateStateLimits {
    pub room: RoomUid,
    pub max_entries: Option<u64>,
    pub max_bytes: Option<u64>,
    pub max_changes: Option<u64>,
    pub max_change_bytes: Option<u64>,
}

impl Apply for UpdateStateLimits {
    fn target(&self) -> Target<'_> {
        Target::Room(self.room)
    }

    fn apply(self, state: &mut State<'_>) -> Result<Outcome, ApplyError> {
        state.active_room(self.room)?.ok_or(Refusal::RoomNotFound)?;
        let mut header = state.state_header(self.room)?;
        header.limits = StateLimits {
            max_entries: self.max_entries.unwrap_or(header.limits.max_entries),
            max_bytes: self.max_bytes.unwrap_or(header.limits.max_bytes),
            max_changes: self.max_changes.unwrap_or(header.limits.max_changes),
            max_change_bytes: self.max_change_bytes.unwrap_or(header.limits.max_change_bytes),
        };
        changes::trim(state, &mut header, self.room)?;
        state.set_state_header(self.room, header)?;
        Ok(Outcome::RoomUpdated { revision: state.next_revision(self.room)? })
    }
}
