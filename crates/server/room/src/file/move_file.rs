//! Moves a file's manifest to another path. The parts stay where they are.

use conclave_types::FilePath;

use super::write::{check_new_path, find_file};
use super::{changes, retired};
use crate::codec::Record;
use crate::state::State;
use crate::transaction::{Apply, ApplyError, Target};
use crate::{FileChangeKind, FileRefusal, FileWrite, FilesHeader, Outcome, PathHolder, Tables};

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct MoveFile {
    pub write: FileWrite,
    pub to: FilePath,
    pub overwrite: bool,
}

impl Apply for MoveFile {
    fn target(&self) -> Target<'_> {
        self.write.target()
    }

    fn payload_bytes(&self) -> usize {
        self.write.payload_bytes() + self.to.as_bytes().len()
    }

    fn apply(self, state: &mut State<'_>) -> Result<Outcome, ApplyError> {
        let MoveFile { write, to, overwrite } = self;
        let room = write.room;
        FilesHeader::update(state, room, |state, header| {
            let mut file = write.find(state)?.ok_or(FileRefusal::NotFound)?;
            // Free the old path first, so that `a` can become `a/b`.
            state.overlay.delete(state.keys.file(room, write.path.as_str()));
            match find_file(state, room, to.as_str())? {
                None => check_new_path(state, room, &to)?,
                Some(replaced) if overwrite => retired::retire_file(state, header, room, &to, replaced)?,
                Some(_) => return Err(FileRefusal::PathConflict(PathHolder::File).into()),
            }
            retired::keep_readable(state, header, room, &write.path, file.clone(), None)?;
            file.revision = changes::record(state, header, &write, FileChangeKind::MovedTo(to.clone()), &file.content)?;
            state.overlay.put(state.keys.file(room, to.as_str()), file.encode());
            Ok(Outcome::FileWritten { revision: file.revision, file: Some(Box::new(file)) })
        })
    }
}
