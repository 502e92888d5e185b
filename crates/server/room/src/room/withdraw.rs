//! Takes a room out of service and puts it back, without touching its content.
//!
//! A withdrawn room has no name in the directory, and no command or read finds it. Only its timers run on. Its
//! items leave the shard's backlog, so that they cause no alert.

use conclave_types::{DocumentNumber, Revision, RoomUid, Timestamp};

use super::floor::Floor;
use super::{RoomHeader, RoomNameAndLabels, RoomState};
use crate::advance::Budget;
use crate::codec::{Record, damaged};
use crate::document::{DocumentMetadata, former};
use crate::keys::{Due, QueueNumber};
use crate::queue::{Backlog, QueueStatus};
use crate::state::{State, load};
use crate::transaction::ApplyError;
use crate::{Effect, Refusal, SkippedRevisions, TableError, TableReads, Tables};

/// Part of a timer's budget that noting one document takes.
const RECORDS_PER_DOCUMENT: usize = 16;

/// Frees the name of an active room, and gives the room the state `to`. Returns the revision of that change.
pub(crate) fn withdraw(state: &mut State<'_>, room: RoomUid, to: RoomState) -> Result<Revision, TableError> {
    let (mut header, labels) = (header(state, room)?, labels(state, room)?);
    state.overlay.delete(state.keys.directory(room.slot, &labels.project, &labels.name));
    header.state = to;
    header.revision = header.revision.next();
    header.update_time = state.clock();
    Floor::raise(state, room, &header)?;
    state.set_room(room, Some(header));
    if to == RoomState::Withdrawn {
        let backlog = backlog(state, room)?;
        state.update_shard_item_counts(backlog, Backlog::NONE);
        if header.live_documents > 0 {
            state.schedule(state.clock(), &Due::NoteDocuments(room, DocumentNumber(0)));
        }
    }
    state.emit(Effect::RoomDeleted { room });
    Ok(header.revision)
}

/// Gives a withdrawn room its name again. `withdrawn_at` is the revision that [`withdraw`] returned.
pub(crate) fn put_back(state: &mut State<'_>, room: RoomUid, withdrawn_at: Revision) -> Result<(), ApplyError> {
    let (mut header, labels) = (header(state, room)?, labels(state, room)?);
    let name = state.keys.directory(room.slot, &labels.project, &labels.name);
    if state.overlay.get(&name)?.is_some() {
        return Err(Refusal::RoomExists.into());
    }
    state.overlay.put(name, room.number.encode());
    let floor = Floor::of_slot(state, room.slot)?;
    header.revision = header.revision.max(floor.revision).next();
    if floor.revision > withdrawn_at {
        // Clients of another room with this name may hold these revisions.
        let skipped = SkippedRevisions::load(&state.overlay, &state.keys, room)?;
        let from = skipped.0.last().map(|last| last.end).unwrap_or_default().max(withdrawn_at.next());
        state.overlay.put(state.keys.skipped_revisions(room), skipped.with(from..header.revision).encode());
    }
    let has_lower_items = header.last_item.max(state.highest_item_number(room)?) < floor.item;
    for number in queue_numbers(state, room)? {
        let mut queue = state.queue(room, number)?;
        if queue.standing != QueueStatus::Deleted {
            state.emit(Effect::QueueReady { room, queue: queue.name.clone() });
        }
        if has_lower_items || floor.revision > withdrawn_at {
            queue.last_item = queue.last_item.max(floor.item);
            header.last_item = header.last_item.max(queue.last_item);
            state.set_queue(room, number, Some(queue));
        }
    }
    header.last_item = header.last_item.max(floor.item);
    header.etag = header.revision.0;
    header.update_time = state.clock();
    state.set_room(room, Some(header));
    Ok(end_withdrawal(state, room, RoomState::Active)?)
}

/// Gives a withdrawn room the state `to`, in which its items count again.
pub(super) fn end_withdrawal(state: &mut State<'_>, room: RoomUid, to: RoomState) -> Result<(), TableError> {
    let (header, backlog) = (header(state, room)?, backlog(state, room)?);
    state.set_room(room, Some(RoomHeader { state: to, ..header }));
    state.update_shard_item_counts(Backlog::NONE, backlog);
    Ok(())
}

/// Notes the documents of a withdrawn room as [former] ones, from the number `from` on, so that an editor's old copy
/// does not enter the next room with that name.
pub(crate) fn note_documents(
    state: &mut State<'_>,
    deadline: Timestamp,
    room: RoomUid,
    mut from: DocumentNumber,
    budget: &mut Budget,
) -> Result<(), TableError> {
    state.unschedule(deadline, &Due::NoteDocuments(room, from));
    let end = state.keys.document_header_key_range(room).end;
    while state.room(room)?.is_some_and(|header| header.state == RoomState::Withdrawn) {
        if budget.left() == 0 {
            state.schedule(state.clock(), &Due::NoteDocuments(room, from));
            break;
        }
        let next = state.overlay.scan(&state.keys.document_header_key(room, from), &end).next().transpose()?;
        let Some((key, value)) = next else { break };
        let number = state.keys.parse_document_number(&key)?;
        former::remember(state, room, number, &DocumentMetadata::decode(value)?.path)?;
        budget.spend(RECORDS_PER_DOCUMENT);
        from = DocumentNumber(number.0 + 1);
    }
    budget.spend(1);
    Ok(())
}

pub(super) fn labels(state: &State<'_>, room: RoomUid) -> Result<RoomNameAndLabels, TableError> {
    load(&state.overlay, &state.keys.room_labels_key(room))?
        .ok_or_else(|| damaged(RoomNameAndLabels::NAME, "missing for a room that exists"))
}

pub(super) fn header(state: &mut State<'_>, room: RoomUid) -> Result<RoomHeader, TableError> {
    state.room(room)?.ok_or_else(|| damaged(RoomHeader::NAME, "missing"))
}

fn backlog(state: &mut State<'_>, room: RoomUid) -> Result<Backlog, TableError> {
    let mut sum = Backlog::NONE;
    for number in queue_numbers(state, room)? {
        sum = sum.after(Backlog::NONE, Backlog::of(&state.queue(room, number)?));
    }
    Ok(sum)
}

/// Reads the cache too, which has the queues that this log entry has created.
fn queue_numbers(state: &mut State<'_>, room: RoomUid) -> Result<Vec<QueueNumber>, TableError> {
    let range = state.keys.queue_headers_key_range(room);
    let mut numbers = state.cached_queue_numbers(room);
    for pair in state.overlay.scan(&range.start, &range.end) {
        let number = pair?.0.last_chunk().copied().ok_or_else(|| damaged("queue header", "key"))?;
        numbers.insert(QueueNumber(u32::from_be_bytes(number)));
    }
    let mut existing = Vec::new();
    for number in numbers {
        existing.extend(state.find_queue(room, number)?.map(|_| number));
    }
    Ok(existing)
}
