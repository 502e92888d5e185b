//! Restores, purges or resizes one entry.

use conclave_types::{FilePath, ParticipantName, Revision, RoomUid};

use super::index::TrashTotal;
use super::{TrashContent, TrashEntry, erase, find, index, take};
use crate::codec::Record;
use crate::room::RoomNameAndLabels;
use crate::state::{State, load};
use crate::transaction::{Apply, ApplyError, Target};
use crate::{FileCondition, FileWrite, Outcome, Refusal, document, file, room};

/// Needs feature level 5.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ChangeTrash {
    pub room: RoomUid,
    /// The revision of the deletion.
    pub revision: Revision,
    pub change: TrashChange,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum TrashChange {
    /// Without `new_path`, a document or file returns to its own path.
    Restore {
        participant: ParticipantName,
        new_path: Option<FilePath>,
    },
    Purge,
    /// Sets the size of a deleted room's tables.
    TableBytes(u64),
}

impl Apply for ChangeTrash {
    fn target(&self) -> Target<'_> {
        Target::Room(self.room)
    }

    fn apply(self, state: &mut State<'_>) -> Result<Outcome, ApplyError> {
        let ChangeTrash { room, revision, change } = self;
        let entry = find(state, room, revision)?.ok_or(Refusal::TrashEntryNotFound)?;
        match change {
            TrashChange::Restore { participant, new_path } => restore(state, room, revision, participant, new_path)?,
            TrashChange::Purge => erase(state, room, revision, entry)?,
            TrashChange::TableBytes(table_bytes) => resize(state, room, revision, entry, table_bytes)?,
        }
        Ok(Outcome::RoomUpdated { revision: state.revision(room)? })
    }
}

fn restore(
    state: &mut State<'_>,
    room: RoomUid,
    revision: Revision,
    participant: ParticipantName,
    new_path: Option<FilePath>,
) -> Result<(), ApplyError> {
    state.attribute_command_to(&participant);
    match take(state, room, revision)?.content {
        TrashContent::Room { .. } => room::delete::restore(state, room, revision),
        TrashContent::Document(trashed) => {
            // The leader has checked the path.
            let path = new_path.map(|path| path.as_str().parse()).transpose().map_err(|_| Refusal::DocumentNotFound)?;
            document::trash::restore(state, room, trashed, path)
        }
        TrashContent::File(path, file) => {
            let path = new_path.unwrap_or(path);
            let write = FileWrite { room, path, writer: participant, condition: FileCondition::Always };
            file::trash::restore(state, &write, *file)
        }
        // Only the room's table server can give it a name.
        TrashContent::Held(_) => Err(Refusal::TrashEntryNotFound.into()),
    }
}

fn resize(
    state: &mut State<'_>,
    room: RoomUid,
    revision: Revision,
    mut entry: TrashEntry,
    table_bytes: u64,
) -> Result<(), ApplyError> {
    let labels: Option<RoomNameAndLabels> = load(&state.overlay, &state.keys.room_labels_key(room))?;
    let (Some(labels), TrashContent::Room { .. }) = (labels, &entry.content) else {
        return Err(Refusal::TrashEntryNotFound.into());
    };
    let total: Option<TrashTotal> = load(&state.overlay, &state.keys.trash_total(&labels.project))?;
    index::remove(state, room, revision, &entry)?;
    entry.content = TrashContent::Room { table_bytes };
    state.overlay.put(state.keys.trash_entry(room, revision), entry.encode());
    Ok(index::add(state, room, revision, &entry, total.map(|total| total.max_bytes))?)
}
