//! Creates a secret or replaces its value.

use conclave_types::limits::MAX_SECRETS;
use conclave_types::{EntryKey, ParticipantName, Revision, RoomUid};

use super::{EncryptedSecret, SecretCount, SecretDescription, load_secret_and_check_version};
use crate::codec::Record;
use crate::state::State;
use crate::transaction::{Apply, ApplyError, Target};
use crate::{Outcome, Refusal};

/// Stores an encrypted value under a name.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PutSecret {
    pub room: RoomUid,
    pub name: EntryKey,
    pub writer: ParticipantName,
    pub value: EncryptedSecret,
    /// The version that the secret must have; 0 if the secret must be absent.
    pub if_version: Option<Revision>,
}

impl Apply for PutSecret {
    /// Returns the room and the secret's name, which must be the same in a retry with the same request id. The secret's
    /// value is not compared, because the leader encrypts the same value to different bytes on each retry.
    fn target(&self) -> Target<'_> {
        Target::Child(self.room, self.name.as_bytes())
    }

    fn payload_bytes(&self) -> usize {
        self.name.as_bytes().len() + self.value.0.len()
    }

    fn apply(self, state: &mut State<'_>) -> Result<Outcome, ApplyError> {
        let PutSecret { room, name, writer, value, if_version } = self;
        if load_secret_and_check_version(state, room, &name, if_version)?.is_none() {
            let SecretCount(count) = SecretCount::load(state, room)?;
            if count as usize >= MAX_SECRETS {
                return Err(Refusal::SecretLimit.into());
            }
            SecretCount(count + 1).store(state, room);
        }
        let revision = state.next_revision(room)?;
        let description = SecretDescription { version: revision, update_time: state.clock(), updated_by: writer };
        state.overlay.put(state.keys.secret_description_key(room, &name), description.encode());
        state.overlay.put(state.keys.secret_value_key(room, &name), value.encode());
        Ok(Outcome::SecretPut { revision })
    }
}
