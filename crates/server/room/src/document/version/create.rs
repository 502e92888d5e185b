//! Creates a version from the current content of a document.
//!
//! An automatic version is skipped if no update was pushed since the newest version, so an idle document gets no new
//! versions. Creating a version also deletes older automatic versions that are no longer needed or that exceed the
//! limits.

use conclave_types::limits::{MAX_SAVED_VERSIONS, MAX_VERSIONS_BYTES};
use conclave_types::{DocumentPath, RoomUid};

use super::{VersionRecord, thin, versions};
use crate::codec::Record;
use crate::document::Document;
use crate::state::State;
use crate::transaction::{Apply, ApplyError, Target};
use crate::{Outcome, Refusal, Tables};

/// Saves the present content of a document as a version.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct CreateVersion {
    pub room: RoomUid,
    pub path: DocumentPath,
    pub label: String,
    /// True if the host creates the version automatically. An automatic version is skipped if the document has not
    /// changed since its newest version. Old automatic versions are deleted over time.
    pub automatic: bool,
    /// Size of the document in bytes, as stored on the leader.
    pub bytes: u64,
}

impl Apply for CreateVersion {
    fn target(&self) -> Target<'_> {
        Target::Child(self.room, self.path.as_bytes())
    }

    fn payload_bytes(&self) -> usize {
        self.path.as_bytes().len() + self.label.len()
    }

    fn apply(self, state: &mut State<'_>) -> Result<Outcome, ApplyError> {
        let Document { room, number, header, .. } = Document::find(state, self.room, &self.path)?;
        let mut known = versions(&state.overlay, &state.keys, room, number)?;
        match known.last() {
            Some((revision, last)) if self.automatic && last.updates == header.updates => {
                return Ok(Outcome::VersionCreated { revision: *revision });
            }
            _ => {}
        }
        let version = VersionRecord {
            create_time: state.clock(),
            change_time: header.update_time,
            author: state.actor().participant.clone(),
            label: self.label,
            automatic: self.automatic,
            bytes: self.bytes,
            updates: header.updates,
        };
        let revision = state.next_revision(room)?;
        known.push((revision, version.clone()));
        let versions_to_delete = thin::versions_to_delete(&known, state.clock());
        known.retain(|(revision, _)| !versions_to_delete.contains(revision));
        let saved = known.iter().filter(|(_, version)| !version.automatic).count();
        let bytes: u64 = known.iter().map(|(_, version)| version.bytes).sum();
        // Refuse the new version if a limit is exceeded, because no more space can be freed. The totals already exclude
        // the automatic versions that will be deleted, and versions that users saved are never deleted to make space.
        if saved > MAX_SAVED_VERSIONS || bytes > MAX_VERSIONS_BYTES {
            return Err(Refusal::VersionLimit.into());
        }
        for revision in versions_to_delete {
            state.overlay.delete(state.keys.document_version(room, number, revision));
        }
        state.overlay.put(state.keys.document_version(room, number, revision), version.encode());
        Ok(Outcome::VersionCreated { revision })
    }
}
