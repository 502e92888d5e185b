//! Changes the limits of a room's files. `None` leaves a limit as it is.

use conclave_types::RoomUid;

use crate::state::State;
use crate::transaction::{Apply, ApplyError, Target};
use crate::{FileLimits, FilesHeader, Outcome};

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct UpdateFileLimits {
    pub room: RoomUid,
    pub max_files: Option<u64>,
    pub max_embedded_bytes: Option<u64>,
    pub max_object_bytes: Option<u64>,
    pub download_grace_ms: Option<u64>,
}

impl Apply for UpdateFileLimits {
    fn target(&self) -> Target<'_> {
        Target::Room(self.room)
    }

    fn apply(self, state: &mut State<'_>) -> Result<Outcome, ApplyError> {
        FilesHeader::update(state, self.room, |state, header| {
            header.limits = FileLimits {
                max_files: self.max_files.unwrap_or(header.limits.max_files),
                max_embedded_bytes: self.max_embedded_bytes.unwrap_or(header.limits.max_embedded_bytes),
                max_object_bytes: self.max_object_bytes.unwrap_or(header.limits.max_object_bytes),
                download_grace_ms: self.download_grace_ms.unwrap_or(header.limits.download_grace_ms),
            };
            Ok(Outcome::RoomUpdated { revision: state.next_revision(self.room)? })
        })
    }
}
