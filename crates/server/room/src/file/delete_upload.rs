//! Ends an unfinished upload.

use conclave_types::{ContentId, FilePath, RoomUid};

use crate::state::State;
use crate::transaction::{Apply, ApplyError, Target};
use crate::{FilesHeader, Outcome, Upload};

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DeleteUpload {
    pub room: RoomUid,
    pub path: FilePath,
    pub id: ContentId,
}

impl Apply for DeleteUpload {
    fn target(&self) -> Target<'_> {
        Target::Child(self.room, self.path.as_bytes())
    }

    fn payload_bytes(&self) -> usize {
        self.path.as_bytes().len()
    }

    fn apply(self, state: &mut State<'_>) -> Result<Outcome, ApplyError> {
        FilesHeader::update(state, self.room, |state, header| {
            let upload = Upload::find(&state.overlay, &state.keys, self.room, &self.path, self.id)?;
            if let Some(upload) = &upload {
                upload.discard(state, header, self.room)?;
            }
            Ok(Outcome::FileDeleted { revision: state.revision(self.room)?, deleted: upload.is_some() })
        })
    }
}
