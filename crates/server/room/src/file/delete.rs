//! Deletes a file. Its content stays for the downloads that have begun.

use super::{changes, retired};
use crate::state::State;
use crate::transaction::{Apply, ApplyError, Target};
use crate::{FileChangeKind, FileWrite, FilesHeader, Outcome, Tables, TrashTerms};

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DeleteFile {
    pub write: FileWrite,
    /// `None` skips the trash.
    pub trash: Option<Box<TrashTerms>>,
}

impl Apply for DeleteFile {
    fn target(&self) -> Target<'_> {
        self.write.target()
    }

    fn payload_bytes(&self) -> usize {
        self.write.payload_bytes()
    }

    fn apply(self, state: &mut State<'_>) -> Result<Outcome, ApplyError> {
        let DeleteFile { write, trash } = self;
        FilesHeader::update(state, write.room, |state, header| {
            let Some(file) = write.find(state)? else {
                return Ok(Outcome::FileDeleted { revision: state.revision(write.room)?, deleted: false });
            };
            state.overlay.delete(state.keys.file(write.room, write.path.as_str()));
            let revision = changes::record(state, header, &write, FileChangeKind::Deleted, &file.content)?;
            match trash {
                Some(terms) => super::trash::insert(state, header, &write, revision, file, &terms)?,
                None => retired::retire_file(state, header, write.room, &write.path, file)?,
            }
            Ok(Outcome::FileDeleted { revision, deleted: true })
        })
    }
}
