//! Deletes the files of an item that was discarded without being processed.
//!
//! Invariant: an item holds only files that its sender wrote in the same command, and only in that version. The right
//! to send therefore deletes nothing that the sender could not delete anyway.

use conclave_types::{ContentId, FilePath, ParticipantName, RoomUid, Timestamp};

use super::write::find_file;
use super::{changes, retired};
use crate::advance::Budget;
use crate::codec::Record;
use crate::keys::Due;
use crate::state::State;
use crate::{FileChangeKind, FileCondition, FileWrite, FilesHeader, TableError, Tables};

/// One version of a file that belongs to an item.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Attached {
    pub path: FilePath,
    pub id: ContentId,
}

/// Leaves out the paths that `sender` has not just written.
pub(crate) fn attach(
    state: &State<'_>,
    room: RoomUid,
    sender: &ParticipantName,
    paths: Vec<FilePath>,
) -> Result<Vec<Attached>, TableError> {
    let mut attached = Vec::new();
    for path in paths {
        let file = find_file(state, room, path.as_str())?;
        let own = file.filter(|file| file.writer == *sender && file.update_time == state.clock());
        attached.extend(own.map(|file| Attached { path, id: file.content.id }));
    }
    Ok(attached)
}

/// A timer deletes the files, because each deletion needs a revision of its own.
pub(crate) fn abandon(state: &mut State<'_>, room: RoomUid, files: &[Attached]) {
    for Attached { path, id } in files {
        state.schedule(state.clock(), &Due::Abandoned(room, *id, path.clone()));
    }
}

pub(crate) fn delete_abandoned(
    state: &mut State<'_>,
    deadline: Timestamp,
    room: RoomUid,
    Attached { path, id }: Attached,
    budget: &mut Budget,
) -> Result<(), TableError> {
    state.unschedule(deadline, &Due::Abandoned(room, id, path.clone()));
    budget.spend(1);
    let Some(file) = find_file(state, room, path.as_str())?.filter(|file| file.content.id == id) else { return Ok(()) };
    let mut header = FilesHeader::load(&state.overlay, &state.keys, room)?;
    let write = FileWrite { room, path, writer: file.writer.clone(), condition: FileCondition::Always };
    state.overlay.delete(state.keys.file(room, write.path.as_str()));
    changes::record(state, &mut header, &write, FileChangeKind::Deleted, &file.content)?;
    retired::retire_file(state, &mut header, room, &write.path, file)?;
    state.overlay.put(state.keys.files_header(room), header.encode());
    Ok(())
}
