//! Removes the data of a deleted room, in bounded steps.
//!
//! If data remains after a step, the next step is scheduled after all timers that are already due. Deleting a large
//! room therefore does not delay lease expiry in other rooms. The room's header record is deleted last, because that
//! record marks the room as being deleted. The shard keeps a note of each deleted document, to recognise clients that
//! still have a copy of it ([`crate::document::former`]). Each replica removes its unreplicated document data
//! separately, in [`crate::local::sweep`]. Invariant: once the header record is deleted, no replicated key and no timer
//! of the room is left.

use conclave_types::{DocumentPath, FeatureLevel, RoomUid, Timestamp, YjsClient};

use crate::advance::Budget;
use crate::codec::Record;
use crate::document::delete::DeletedDocumentMarker;
use crate::document::{DocumentMetadata, former};
use crate::entry::StateHeader;
use crate::file::purge::release_file_record;
use crate::keys::{Due, Keys, QueueNumber, QueueTimer, Tag, smallest_greater_key};
use crate::message::MessageLogSummary;
use crate::queue::{Backlog, QueueHeader};
use crate::session::SessionRecord;
use crate::state::State;
use crate::stream::deleted::DeletedStream;
use crate::{Job, Stream, TableError, TableReads, Tables};

/// Maximum number of keys that one `Advance` command (a run of due timers) deletes from one deleted room. This is three
/// quarters of the number of records that the command may usually change, which leaves a quarter for other timers.
const STEP_KEYS: usize = 384;
/// Maximum number of documents that one purge step processes.
const STEP_DOCUMENTS: usize = 32;
/// Limit on the Yjs client ids that one step of purging a deleted room reads. At the limit, the step finishes the
/// current document and stops.
const STEP_CLIENTS: usize = 4_096;
/// Maximum total size of the stored values that one step of purging a deleted room reads.
const STEP_BYTES: usize = 4 << 20;

pub(crate) fn purge(
    state: &mut State<'_>,
    deadline: Timestamp,
    room: RoomUid,
    budget: &mut Budget,
) -> Result<(), TableError> {
    state.unschedule(deadline, &Due::Purge(room));
    let Step { to_delete, documents, backlog, is_last } = next_purge_step(state, room, budget.left().min(STEP_KEYS))?;
    state.update_shard_item_counts(backlog, Backlog::NONE);
    budget.spend(to_delete.len());
    for PurgedDocument { path, clients } in documents {
        former::store_yjs_client_ids_of_removed_document(state, room, &path, clients)?;
    }
    for (key, due) in to_delete {
        release_file_record(state, room, &key)?;
        crate::trash::release_record(state, room, &key)?;
        state.overlay.delete(key);
        for (deadline, due) in due {
            state.unschedule(deadline, &due);
        }
    }
    if is_last {
        if let Some(timer) = state.room(room)?.and_then(|header| header.state_header?.timer) {
            state.unschedule(timer.deadline, &Due::Entries(room));
        }
        state.overlay.delete(state.keys.room_labels_key(room));
        state.set_room(room, None);
    } else {
        state.schedule(state.clock(), &Due::Purge(room));
    }
    Ok(())
}

/// The data that one purge step removes.
#[derive(Default)]
struct Step {
    to_delete: Vec<KeyToDelete>,
    /// Documents that this step removes. Their Yjs client ids stay stored, so that a client's old copy of a removed
    /// document can be recognised.
    documents: Vec<PurgedDocument>,
    /// Item counts of the removed queues.
    backlog: Backlog,
    /// True if this step removes all remaining data.
    is_last: bool,
}

/// A document that is deleted with its room.
struct PurgedDocument {
    path: DocumentPath,
    clients: Vec<YjsClient>,
}

/// A storage key to delete, and the timers that belong to the key's record and must be cancelled with it.
type KeyToDelete = (Vec<u8>, Vec<(Timestamp, Due)>);

fn next_purge_step(state: &State<'_>, room: RoomUid, most: usize) -> Result<Step, TableError> {
    let range = state.keys.room_data_key_range(room);
    // At feature level 1, some replicas may still run release 0.1.0, and all replicas must delete the same keys in each
    // purge step. So at that level, behave like 0.1.0: keep no record of the deleted documents, and do not limit the
    // number of documents per step.
    let remembers_documents = state.level >= FeatureLevel(2);
    // Keep the room's labels record until the last document is removed. The shard records each removed document as
    // deleted, under a key that contains the project and the room name. The labels record supplies those two values.
    let from = if remembers_documents { smallest_greater_key(state.keys.room_labels_key(room)) } else { range.start };
    let (mut step, mut bytes, mut clients_read) = (Step::default(), 0, 0);
    for pair in state.overlay.scan(&from, &range.end) {
        let has_read_enough = step.documents.len() >= STEP_DOCUMENTS || clients_read >= STEP_CLIENTS;
        if step.to_delete.len() >= most || bytes >= STEP_BYTES || has_read_enough {
            return Ok(step);
        }
        let (key, value) = pair?;
        bytes += value.len();
        let tag = state.keys.split_room_data_key(&key)?.0;
        if tag == Tag::QueueHeader as u8 {
            let header = QueueHeader::decode(value.clone())?;
            step.backlog = step.backlog.after(Backlog::NONE, Backlog::of(&header));
        }
        if remembers_documents && tag == Tag::DocumentMetadata as u8 {
            let (document, header) =
                (state.keys.parse_document_number(&key)?, DocumentMetadata::decode(value.clone())?);
            let clients = former::clients(state, room, document)?;
            clients_read += clients.len();
            step.documents.push(PurgedDocument { path: header.path, clients });
        }
        let due = timers_referenced_by_record(&state.keys, room, &key, value)?;
        step.to_delete.push((key.into(), due));
    }
    step.is_last = true;
    Ok(step)
}

fn timers_referenced_by_record(
    keys: &Keys,
    room: RoomUid,
    key: &[u8],
    value: bytes::Bytes,
) -> Result<Vec<(Timestamp, Due)>, TableError> {
    let (tag, rest) = keys.split_room_data_key(key)?;
    if tag == Tag::Session as u8 {
        let record = SessionRecord::decode(value)?;
        let id = rest.try_into().map_err(|_| crate::codec::damaged(SessionRecord::NAME, "key"))?;
        return Ok(vec![(record.due, Due::Session(room, conclave_types::SessionId(id)))]);
    }
    if tag == Tag::MessageLogSummary as u8 {
        return Ok(MessageLogSummary::decode(value)?.due.map(|due| (due, Due::Trim(room))).into_iter().collect());
    }
    if tag == Tag::StateHeader as u8 {
        let timer = StateHeader::decode(value)?.timer;
        return Ok(timer.map(|timer| (timer.deadline, Due::Entries(room))).into_iter().collect());
    }
    if tag == Tag::Job as u8 {
        let due = Due::Job(room, keys.parse_job(key)?.0);
        return Ok(Vec::from_iter(Job::decode(value)?.expire_time.map(|at| (at, due))));
    }
    if tag == Tag::JobWait as u8 {
        let (job, name) = keys.parse_job(key)?;
        return Ok(Vec::from_iter(crate::Step::decode(value)?.deadline().map(|at| (at, Due::Wait(room, job, name)))));
    }
    if tag == Tag::Stream as u8 {
        let due = Due::Stream(room, keys.parse_stream(key)?);
        return Ok(Vec::from_iter(Stream::decode(value)?.timer.map(|at| (at, due))));
    }
    if tag == Tag::DeletedStream as u8 {
        return Ok(vec![(DeletedStream::decode(value)?.expire_time, Due::Stream(room, keys.parse_stream(key)?))]);
    }
    if tag == Tag::DeletedDocumentMarker as u8 {
        let dropped = DeletedDocumentMarker::decode(value)?;
        return Ok(vec![(dropped.due, Due::Dropped(room, keys.parse_document_number(key)?))]);
    }
    if tag == Tag::QueueHeader as u8 {
        let header = QueueHeader::decode(value)?;
        let number = rest.try_into().map_err(|_| crate::codec::damaged(QueueHeader::NAME, "key"))?;
        let queue = QueueNumber(u32::from_be_bytes(number));
        let due = |(timer, at): (QueueTimer, Option<Timestamp>)| Some((at?, Due::Queue(timer, room, queue)));
        return Ok(QueueTimer::ALL.into_iter().zip(header.timers).filter_map(due).collect());
    }
    Ok(Vec::new())
}
