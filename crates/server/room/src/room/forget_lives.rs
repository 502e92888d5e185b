//! Removes the [lives](super::lives) of the rooms of a project that is being deleted, in bounded steps.

use conclave_types::ProjectId;

use crate::state::State;
use crate::transaction::{Apply, ApplyError, Target};
use crate::{Outcome, TableReads, Tables};

/// Maximum number of records that one command removes.
pub(crate) const STEP_RECORDS: usize = 384;

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ForgetRoomLives {
    pub project: ProjectId,
}

impl Apply for ForgetRoomLives {
    fn target(&self) -> Target<'_> {
        Target::Shard
    }

    fn apply(self, state: &mut State<'_>) -> Result<Outcome, ApplyError> {
        let range = state.keys.room_lives_of_project(&self.project);
        let pairs = state.overlay.scan(&range.start, &range.end).take(STEP_RECORDS);
        for (key, _) in pairs.collect::<Result<Vec<_>, _>>()? {
            state.overlay.delete(key.to_vec());
        }
        Ok(Outcome::Advanced { more: false })
    }
}
