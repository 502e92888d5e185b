//! Renames a document. The document's data is keyed by its number, which does not change.

use conclave_types::{DocumentPath, RoomUid};

use super::changes::{self, PathChange};
use super::{Document, former};
use crate::file::write::check_no_file_at;
use crate::state::State;
use crate::transaction::{Apply, ApplyError, Target};
use crate::{Outcome, Refusal};

/// Changes the path of a document.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RenameDocument {
    pub room: RoomUid,
    pub from: DocumentPath,
    pub to: DocumentPath,
}

impl Apply for RenameDocument {
    fn target(&self) -> Target<'_> {
        Target::Child(self.room, self.from.as_bytes())
    }

    fn payload_bytes(&self) -> usize {
        self.from.as_bytes().len() + self.to.as_bytes().len()
    }

    fn apply(self, state: &mut State<'_>) -> Result<Outcome, ApplyError> {
        let RenameDocument { room, from, to } = self;
        let mut document = Document::find(state, room, &from)?;
        if from == to {
            return Ok(Outcome::DocumentRenamed { revision: document.header.revision });
        }
        if state.document_number(room, &to)?.is_some() {
            return Err(Refusal::DocumentExists.into());
        }
        check_no_file_at(state, room, &to)?;
        let number = document.number;
        former::remember(state, room, number, &from)?;
        document.header.path = to.clone();
        state.set_document_number(room, from.clone(), None);
        state.set_document_number(room, to.clone(), Some(number));
        let revision = document.store(state)?;
        changes::record(state, room, revision, number, PathChange::Renamed { from, to })?;
        Ok(Outcome::DocumentRenamed { revision })
    }
}
