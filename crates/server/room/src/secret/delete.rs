//! Deletes a secret.

use conclave_types::{EntryKey, Revision, RoomUid};

use super::{SecretCount, load_secret_and_check_version};
use crate::state::State;
use crate::transaction::{Apply, ApplyError, Target};
use crate::{Outcome, Tables};

/// Deletes a secret, or does nothing if the secret is absent.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DeleteSecret {
    pub room: RoomUid,
    pub name: EntryKey,
    /// The version that the secret must have; 0 if the secret must be absent.
    pub if_version: Option<Revision>,
}

impl Apply for DeleteSecret {
    fn target(&self) -> Target<'_> {
        Target::Child(self.room, self.name.as_bytes())
    }

    fn payload_bytes(&self) -> usize {
        self.name.as_bytes().len()
    }

    fn apply(self, state: &mut State<'_>) -> Result<Outcome, ApplyError> {
        let DeleteSecret { room, name, if_version } = self;
        if load_secret_and_check_version(state, room, &name, if_version)?.is_none() {
            return Ok(Outcome::SecretDeleted { revision: state.revision(room)?, existed: false });
        }
        SecretCount(SecretCount::load(state, room)?.0.saturating_sub(1)).store(state, room);
        state.overlay.delete(state.keys.secret_description_key(room, &name));
        state.overlay.delete(state.keys.secret_value_key(room, &name));
        Ok(Outcome::SecretDeleted { revision: state.next_revision(room)?, existed: true })
    }
}
