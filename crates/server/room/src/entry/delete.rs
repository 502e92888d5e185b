//! Deletes an entry.

use super::changes::EntryChange;
use super::write::{EntryWrite, remove};
use crate::Outcome;
use crate::state::State;
use crate::transaction::{Apply, ApplyError, Target};

/// Deletes an entry. Succeeds without a change if the entry is absent.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DeleteEntry {
    pub write: EntryWrite,
}

impl Apply for DeleteEntry {
    fn target(&self) -> Target<'_> {
        self.write.target()
    }

    fn payload_bytes(&self) -> usize {
        self.write.payload_bytes()
    }

    fn apply(self, state: &mut State<'_>) -> Result<Outcome, ApplyError> {
        let DeleteEntry { write } = self;
        let previous = write.begin(state)?;
        let revision = match &previous {
            Some(entry) => remove(state, write.room, &write.key, entry, EntryChange::Deleted)?,
            None => state.revision(write.room)?,
        };
        Ok(Outcome::EntryDeleted { revision, deleted: previous.is_some(), previous: write.previous_if_asked(previous) })
    }
}
