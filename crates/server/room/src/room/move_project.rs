//! Hands all that a shard holds of one project to another project's id, or erases it, in bounded steps.
//!
//! This frees the name of a deleted project without copying its data. A room keeps its uid, and so its slot. Under the
//! id of a deletion, that slot does not fit its name, and no call finds it.

use conclave_types::{ProjectId, Revision, RoomUid, ShardId, Timestamp};

use super::delete::DeleteRoom;
use super::withdraw::{labels, put_back, withdraw};
use super::{RoomNameAndLabels, RoomState};
use crate::codec::{Record, damaged};
use crate::document::{DocumentMetadata, former};
use crate::keys::Keys;
use crate::outbox::records::OutboxRoom;
use crate::read::next_room_of_project;
use crate::state::{State, load};
use crate::transaction::{Apply, ApplyError, Target};
use crate::trash::index::{self, TrashTotal};
use crate::{Outcome, TableError, TableReads, Tables, TrashEntry, TrashPosition, trash};

/// Approximate number of records after which a command ends.
const STEP_RECORDS: usize = 384;
const RECORDS_PER_ROOM: usize = 8;
/// Maximum number of entries of the trash that move with one room, in one command. Its older ones are erased.
const MAX_MOVED_ENTRIES: usize = 20_000;

/// Needs feature level 5.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct MoveProject {
    pub from: ProjectId,
    /// `None` erases the rooms. This project must have none of their names.
    pub to: Option<ProjectId>,
}

impl MoveProject {
    /// True if the operation would change something.
    pub fn has_work(&self, reads: &dyn TableReads, shard: ShardId) -> Result<bool, TableError> {
        Ok(next_room_of_project(reads, shard, &self.from, None)?.is_some()
            || oldest_entry(reads, &Keys::new(shard), &self.from)?.is_some()
            || crate::read::has_room_lives(reads, shard, &self.from)?)
    }

    /// Returns the number of records that it has changed.
    fn move_room(&self, state: &mut State<'_>, room: RoomUid) -> Result<usize, ApplyError> {
        let Some(to) = &self.to else {
            return DeleteRoom { ignores_lock: true, ..DeleteRoom::erasing(room) }
                .apply(state)
                .map(|_| RECORDS_PER_ROOM);
        };
        if erase_excess(state, room)? {
            return Ok(STEP_RECORDS);
        }
        // To the clients of the name, this is a deletion or a restoration, with the same effects on cursors and fences.
        let documents = if to.is_deletion_id() { note_documents(state, room)? } else { 0 };
        let revision = withdraw(state, room, RoomState::Withdrawn)?;
        let entries = relabel(state, room, to)?;
        put_back(state, room, revision)?;
        Ok(RECORDS_PER_ROOM + documents + entries)
    }

    /// Handles an entry of the trash whose room has no name in the directory.
    fn move_entry(&self, state: &mut State<'_>, position: TrashPosition) -> Result<usize, TableError> {
        let TrashPosition { room, revision, .. } = position;
        let Some(to) = &self.to else {
            let entry = trash::find(state, room, revision)?;
            let entry = entry.ok_or_else(|| damaged(TrashEntry::NAME, "missing for its index"))?;
            return trash::erase(state, room, revision, entry).map(|()| RECORDS_PER_ROOM);
        };
        if erase_excess(state, room)? { Ok(STEP_RECORDS) } else { Ok(RECORDS_PER_ROOM + relabel(state, room, to)?) }
    }

    fn move_lives(&self, state: &mut State<'_>, limit: usize) -> Result<(), TableError> {
        let range = state.keys.room_lives_of_project(&self.from);
        let pairs = state.overlay.scan(&range.start, &range.end).take(limit).collect::<Result<Vec<_>, _>>()?;
        for (key, value) in pairs {
            if let Some((to, name)) = self.to.as_ref().zip(key.strip_prefix(&range.start[..])) {
                state.overlay.put([&state.keys.room_lives_of_project(to).start, name].concat(), value);
            }
            state.overlay.delete(key.to_vec());
        }
        Ok(())
    }
}

impl Apply for MoveProject {
    fn target(&self) -> Target<'_> {
        Target::Shard
    }

    fn apply(self, state: &mut State<'_>) -> Result<Outcome, ApplyError> {
        let (mut records, mut after) = (0, None);
        while records < STEP_RECORDS {
            let shard = state.keys.shard_id();
            if let Some((room, name)) = next_room_of_project(&state.overlay, shard, &self.from, after.as_ref())? {
                records += self.move_room(state, room)?;
                after = Some((room.slot, name));
            } else if let Some(position) = oldest_entry(&state.overlay, &state.keys, &self.from)? {
                records += self.move_entry(state, position)?;
            } else {
                self.move_lives(state, STEP_RECORDS - records)?;
                break;
            }
        }
        Ok(Outcome::Advanced { more: false })
    }
}

/// Gives a room to another project, together with its entries of the trash. Returns their number.
fn relabel(state: &mut State<'_>, room: RoomUid, to: &ProjectId) -> Result<usize, TableError> {
    let (labels, entries) = (labels(state, room)?, entries(state, room, usize::MAX)?);
    let total: Option<TrashTotal> = load(&state.overlay, &state.keys.trash_total(&labels.project))?;
    for (revision, entry) in &entries {
        index::remove(state, room, *revision, entry)?;
    }
    state.overlay.put(state.keys.room_labels_key(room), RoomNameAndLabels { project: to.clone(), ..labels }.encode());
    for (revision, entry) in &entries {
        index::add(state, room, *revision, entry, total.map(|total| total.max_bytes))?;
    }
    // The events that still wait must not reach the next project with the old name.
    if let Some(indexed) = load::<OutboxRoom>(&state.overlay, &state.keys.outbox_room(room))? {
        state.overlay.put(state.keys.outbox_room(room), OutboxRoom { project: to.clone(), ..indexed }.encode());
    }
    Ok(entries.len())
}

/// Erases some of the room's oldest entries if it has too many to move. Returns true if it had.
fn erase_excess(state: &mut State<'_>, room: RoomUid) -> Result<bool, TableError> {
    let oldest = entries(state, room, 2 * MAX_MOVED_ENTRIES)?;
    let excess = oldest.len().saturating_sub(MAX_MOVED_ENTRIES);
    for (revision, entry) in oldest.into_iter().take(excess) {
        trash::erase(state, room, revision, entry)?;
    }
    Ok(excess > 0)
}

/// Keeps an editor's old copy out of the next room with this name. Returns the number of documents.
fn note_documents(state: &mut State<'_>, room: RoomUid) -> Result<usize, TableError> {
    let range = state.keys.document_header_key_range(room);
    let headers = state.overlay.scan(&range.start, &range.end).collect::<Result<Vec<_>, _>>()?;
    for (key, value) in &headers {
        let number = state.keys.parse_document_number(key)?;
        former::remember(state, room, number, &DocumentMetadata::decode(value.clone())?.path)?;
    }
    Ok(headers.len())
}

fn entries(state: &State<'_>, room: RoomUid, limit: usize) -> Result<Vec<(Revision, TrashEntry)>, TableError> {
    let range = state.keys.trash_entries(room, &(Revision(0)..=Revision(u64::MAX)));
    let entries = state.overlay.scan(&range.start, &range.end).take(limit).map(|pair| {
        let (key, value) = pair?;
        Ok((Keys::parse_trailing_revision(&key)?, TrashEntry::decode(value)?))
    });
    entries.collect()
}

fn oldest_entry(reads: &dyn TableReads, keys: &Keys, project: &ProjectId) -> Result<Option<TrashPosition>, TableError> {
    let range = keys.trash_since(project, Timestamp(0));
    let first = reads.scan(&range.start, &range.end).next().transpose()?;
    first.map(|(key, _)| Keys::parse_trash_position(&key)).transpose()
}
