//! Performs the steps that the writes of files share: check the condition and the path, and store the manifest.

use conclave_types::{ContentId, DocumentPath, FilePath, ParticipantName, Revision, RoomUid};

use super::{changes, retired};
use crate::codec::{Reader, Record, Writer};
use crate::state::{State, load};
use crate::transaction::{ApplyError, Target};
use crate::{
    File, FileAttributes, FileChangeKind, FileContent, FileRefusal, FilesHeader, Outcome, PathHolder, TableError,
    TableReads,
};

/// The fields that all writes of a file have.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct FileWrite {
    pub room: RoomUid,
    pub path: FilePath,
    pub writer: ParticipantName,
    pub condition: FileCondition,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum FileCondition {
    Always,
    Present,
    /// Revision 0 requires that the file is absent.
    Revision(Revision),
    Etag(ContentId),
}

impl FileWrite {
    pub(super) fn target(&self) -> Target<'_> {
        Target::Child(self.room, self.path.as_bytes())
    }

    pub(super) fn payload_bytes(&self) -> usize {
        self.path.as_bytes().len()
    }

    /// Checks the condition, and returns the file at the path.
    pub(super) fn find(&self, state: &State<'_>) -> Result<Option<File>, ApplyError> {
        let file = find_file(state, self.room, self.path.as_str())?;
        self.condition.check(file.as_ref())?;
        Ok(file)
    }

    /// Checks that a file may be written at the path, and returns the file that it would replace.
    pub(super) fn find_replaced(&self, state: &mut State<'_>) -> Result<Option<File>, ApplyError> {
        let replaced = self.find(state)?;
        if replaced.is_none() {
            check_new_path(state, self.room, &self.path)?;
        }
        Ok(replaced)
    }

    /// Makes `content`, whose parts are stored and counted, the file at the path.
    pub(super) fn store(
        &self,
        state: &mut State<'_>,
        header: &mut FilesHeader,
        replaced: Option<File>,
        content: FileContent,
        attributes: FileAttributes,
        sha256: String,
    ) -> Result<Outcome, ApplyError> {
        let update_time = state.clock();
        let create_time = replaced.as_ref().map_or(update_time, |file| file.create_time);
        if let Some(replaced) = replaced {
            retired::retire_file(state, header, self.room, &self.path, replaced)?;
        }
        header.files += 1;
        let revision = changes::record(state, header, self, FileChangeKind::Written, &content)?;
        let file =
            File { content, attributes, sha256, revision, writer: self.writer.clone(), create_time, update_time };
        state.overlay.put(state.keys.file(self.room, self.path.as_str()), file.encode());
        Ok(Outcome::FileWritten { revision, file: Some(Box::new(file)) })
    }
}

pub(crate) fn find_file(state: &State<'_>, room: RoomUid, path: &str) -> Result<Option<File>, TableError> {
    load(&state.overlay, &state.keys.file(room, path))
}

/// Refuses a new file at the path of a document, and one that a file system could not hold beside the other files.
pub(super) fn check_new_path(state: &mut State<'_>, room: RoomUid, path: &FilePath) -> Result<(), ApplyError> {
    let path = path.as_str();
    if state.room(room)?.is_some_and(|header| header.live_documents > 0)
        && let Ok(document) = path.parse::<DocumentPath>()
        && state.document_number(room, &document)?.is_some()
    {
        return Err(FileRefusal::PathConflict(PathHolder::Document).into());
    }
    for (slash, _) in path.match_indices('/') {
        if find_file(state, room, &path[..slash])?.is_some() {
            return Err(FileRefusal::PathConflict(PathHolder::Parent).into());
        }
    }
    let inside = state.keys.files_under(room, &format!("{path}/"));
    if state.overlay.scan(&inside.start, &inside.end).next().transpose()?.is_some() {
        return Err(FileRefusal::PathConflict(PathHolder::Folder).into());
    }
    Ok(())
}

/// Refuses a new or renamed document at the path of a file.
pub(crate) fn check_no_file_at(state: &State<'_>, room: RoomUid, path: &DocumentPath) -> Result<(), ApplyError> {
    if find_file(state, room, path.as_str())?.is_some() {
        return Err(FileRefusal::PathConflict(PathHolder::File).into());
    }
    Ok(())
}

impl FileCondition {
    pub(crate) fn check(self, file: Option<&File>) -> Result<(), FileRefusal> {
        let revision = file.map(|file| file.revision).unwrap_or_default();
        let holds = match self {
            FileCondition::Always => true,
            FileCondition::Present => file.is_some(),
            FileCondition::Revision(required) => revision == required,
            FileCondition::Etag(id) => file.is_some_and(|file| file.content.id == id),
        };
        if holds { Ok(()) } else { Err(FileRefusal::Differs { revision }) }
    }

    pub(super) fn write(self, writer: &mut Writer) {
        let (kind, number) = match self {
            FileCondition::Always => (0, 0),
            FileCondition::Present => (1, 0),
            FileCondition::Revision(revision) => (2, revision.0),
            FileCondition::Etag(id) => (3, id.0),
        };
        writer.u8(kind);
        writer.varint(number);
    }

    pub(super) fn read(reader: &mut Reader) -> Result<Self, TableError> {
        match (reader.u8()?, reader.varint()?) {
            (0, 0) => Ok(FileCondition::Always),
            (1, 0) => Ok(FileCondition::Present),
            (2, revision) => Ok(FileCondition::Revision(Revision(revision))),
            (3, id) => Ok(FileCondition::Etag(ContentId(id))),
            _ => Err(reader.damaged("unknown condition")),
        }
    }
}
