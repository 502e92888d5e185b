//! Deletes a document version. Afterwards each replica removes the document data that no remaining version needs
//! ([`crate::local::sweep`]).

use conclave_types::{DocumentPath, Revision, RoomUid};

use crate::document::Document;
use crate::state::State;
use crate::transaction::{Apply, ApplyError, Target};
use crate::{Effect, Outcome, Refusal, TableReads, Tables};

/// Deletes a version of a document.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DeleteVersion {
    pub room: RoomUid,
    pub path: DocumentPath,
    pub version: Revision,
}

impl Apply for DeleteVersion {
    fn target(&self) -> Target<'_> {
        Target::Child(self.room, self.path.as_bytes())
    }

    fn payload_bytes(&self) -> usize {
        self.path.as_bytes().len()
    }

    fn apply(self, state: &mut State<'_>) -> Result<Outcome, ApplyError> {
        let DeleteVersion { room, ref path, version } = self;
        let number = Document::find(state, room, path)?.number;
        let key = state.keys.document_version(room, number, version);
        if state.overlay.get(&key)?.is_none() {
            return Err(Refusal::VersionNotFound.into());
        }
        state.overlay.delete(key);
        state.emit(Effect::VersionDeleted { room, document: number });
        Ok(Outcome::VersionDeleted { revision: state.next_revision(room)? })
    }
}
