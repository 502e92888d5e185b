//! Creates a document if it does not exist. An existing document is left unchanged and is not an error, so a client can
//! open a document without knowing whether it exists.

use conclave_types::{DocumentPath, RoomUid};

use super::Document;
use crate::Outcome;
use crate::state::State;
use crate::transaction::{Apply, ApplyError, Target};

/// Creates a document if it is missing.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct CreateDocument {
    pub room: RoomUid,
    pub path: DocumentPath,
}

impl Apply for CreateDocument {
    fn target(&self) -> Target<'_> {
        Target::Child(self.room, self.path.as_bytes())
    }

    fn payload_bytes(&self) -> usize {
        self.path.as_bytes().len()
    }

    fn apply(self, state: &mut State<'_>) -> Result<Outcome, ApplyError> {
        let CreateDocument { room, ref path } = self;
        let document = Document::find_or_prepare_new(state, room, path)?;
        let (number, created) = (document.number, document.is_new);
        let revision = if created { document.store(state)? } else { document.header.revision };
        Ok(Outcome::DocumentReady { document: number, created, revision })
    }
}
