//! Deduplicates unary calls by request id: for 10 minutes, a retry gets the outcome of the first call.
//!
//! With the outcome, the shard stores the request's target: the kind of operation, the hash slot, the room, and the
//! queue or document name. The shard refuses a request that reuses the id for another target. Returning the stored
//! outcome would mislead that caller, because the outcome belongs to a different request.

mod filter;

use bytes::Bytes;
use conclave_types::limits::REQUEST_ID_EXPIRY_MS;
use conclave_types::{DocumentPath, FeatureLevel, ParticipantName, ProjectId, Revision, RoomUid, Slot, Timestamp};
use smallvec::SmallVec;

use crate::advance::Budget;
use crate::codec::{Reader, Record, Writer};
use crate::keys::{Due, Keys};
use crate::operation::PUSH_KIND;
use crate::state::{State, load};
use crate::stored_outcome;
use crate::transaction::Target;
use crate::{Operation, Outcome, Refusal, TableError, TableReads, Tables};

pub use filter::RequestFilter;

/// Size from which a timer takes no further request id. The ids are part of its key.
const TIMER_BYTES: usize = 512;

#[derive(Debug, Clone, PartialEq, Eq)]
struct StoredRequest {
    target: StoredRequestTarget,
    outcome: Bytes,
}

/// Identifies what a request changed, such as a queue. Stored with the request's outcome, to detect a client that
/// reuses the request id for a different request.
#[derive(Debug, Clone, PartialEq, Eq)]
struct StoredRequestTarget {
    kind: u8,
    slot: u64,
    /// Number of the room, or 0 for a room that is being created.
    room: u64,
    /// Name of the queue or document that the request addresses, or of the room that it creates. Empty if the request
    /// addresses an existing room as a whole. The name is needed because different queues use the same item numbers.
    /// Without it, a stored result for one queue could be mistaken for a result for another queue.
    name: SmallVec<[u8; 32]>,
}

impl StoredRequestTarget {
    /// Returns the kind and target of `operation`, or `None` if the operation's outcome is never stored for retries.
    fn of(operation: &Operation) -> Option<StoredRequestTarget> {
        StoredRequestTarget::new(operation.kind()?, operation.target())
    }

    fn new(kind: u8, target: Target<'_>) -> Option<StoredRequestTarget> {
        let (slot, room, name) = match target {
            Target::Shard => return None,
            Target::NewRoom(slot, name) => (slot, 0, name.as_bytes().into()),
            Target::Room(room) => (room.slot, room.number.0, SmallVec::new()),
            Target::Child(room, name) => (room.slot, room.number.0, name.into()),
            Target::Job(room, job) => (room.slot, room.number.0, job.to_string().into_bytes().into()),
            Target::RoomKey(room, key) => (room.slot, room.number.0, key.0.to_be_bytes()[..].into()),
        };
        Some(StoredRequestTarget { kind, slot: slot.0.into(), room, name })
    }
}

impl Record for StoredRequest {
    const NAME: &'static str = "kept request";
    /// Format version 2 added the name of the queue, document or new room that the request changes.
    const VERSION: u8 = 2;

    fn write(&self, writer: &mut Writer) {
        writer.u8(self.target.kind);
        writer.varint(self.target.slot);
        writer.varint(self.target.room);
        writer.bytes(&self.target.name);
        writer.rest(&self.outcome);
    }

    fn read(reader: &mut Reader) -> Result<Self, TableError> {
        let (kind, slot, room, name) = (reader.u8()?, reader.varint()?, reader.varint()?, reader.bytes()?);
        let target = StoredRequestTarget { kind, slot, room, name: name[..].into() };
        Ok(StoredRequest { target, outcome: reader.rest() })
    }
}

pub(crate) fn run(
    state: &mut State<'_>,
    project: &ProjectId,
    participant: &ParticipantName,
    request_id: &[u8],
    operation: Operation,
) -> Result<Outcome, TableError> {
    let Some(target) = StoredRequestTarget::of(&operation) else { return operation.transact(state) };
    // An operation never runs a request, so the id stays the last one of the list.
    let start = state.unscheduled_requests.len();
    Keys::append_request_id(project, participant, request_id, &mut state.unscheduled_requests);
    let key = state.keys.request(&state.unscheduled_requests[start..]);
    let id = &key[key.len() - (state.unscheduled_requests.len() - start)..];
    if state.may_have_stored_request(id)?
        && let Some(kept) = load::<StoredRequest>(&state.overlay, &key)?
    {
        state.unscheduled_requests.truncate(start);
        return if kept.target == target {
            stored_outcome::decode(kept.outcome)
        } else {
            Ok(Outcome::Refused(Refusal::RequestIdReused))
        };
    }
    let outcome = operation.transact(state)?;
    let deadline = expiry(state);
    state.requests.insert(id, deadline);
    state.overlay.put_with(key, |writer| {
        // The outcome is the last field.
        StoredRequest { target, outcome: Bytes::new() }.write_with_version(writer);
        stored_outcome::write(&outcome, writer)
    })?;
    if state.level < FeatureLevel(4) || state.unscheduled_requests.len() >= TIMER_BYTES {
        schedule_expiry(state);
    }
    Ok(outcome)
}

/// Sets one timer for the requests that have none yet. They are from one log entry, and so expire together.
pub(crate) fn schedule_expiry(state: &mut State<'_>) {
    if state.unscheduled_requests.is_empty() {
        return;
    }
    let due = Due::Request(std::mem::take(&mut state.unscheduled_requests));
    state.schedule(expiry(state), &due);
    if let Due::Request(mut buffer) = due {
        buffer.clear();
        state.unscheduled_requests = buffer;
    }
}

/// Returns the deadline of the current log entry's request ids.
fn expiry(state: &State<'_>) -> Timestamp {
    state.clock().plus_ms(REQUEST_ID_EXPIRY_MS)
}

/// Returns the stored outcome of the document push that used this request id, if any.
pub(crate) fn load_outcome_of_document_push(
    reads: &(impl TableReads + ?Sized),
    keys: &Keys,
    id: &[u8],
    room: RoomUid,
    path: &DocumentPath,
) -> Result<Option<Outcome>, TableError> {
    let Some(kept) = load::<StoredRequest>(reads, &keys.request(id))? else { return Ok(None) };
    if Some(kept.target) != StoredRequestTarget::new(PUSH_KIND, Target::Child(room, path.as_bytes())) {
        return Ok(Some(Outcome::Refused(Refusal::RequestIdReused)));
    }
    stored_outcome::decode(kept.outcome).map(Some)
}

/// Returns the last revision of the room in `slot` that the request with this id has deleted, if any.
pub(crate) fn load_room_deletion(
    reads: &(impl TableReads + ?Sized),
    keys: &Keys,
    id: &[u8],
    slot: Slot,
) -> Result<Option<Revision>, TableError> {
    let kept = load::<StoredRequest>(reads, &keys.request(id))?.filter(|kept| kept.target.slot == u64::from(slot.0));
    Ok(match kept.map(|kept| stored_outcome::decode(kept.outcome)).transpose()? {
        Some(Outcome::RoomDeleted { revision }) => Some(revision),
        _ => None,
    })
}

/// True if an outcome is stored for this request id.
pub(crate) fn is_stored(reads: &(impl TableReads + ?Sized), keys: &Keys, id: &[u8]) -> Result<bool, TableError> {
    Ok(reads.get(&keys.request(id))?.is_some())
}

/// Deletes the stored outcomes of expired request ids.
pub(crate) fn forget(
    state: &mut State<'_>,
    deadline: Timestamp,
    ids: Vec<u8>,
    budget: &mut Budget,
) -> Result<(), TableError> {
    for id in Keys::split_request_ids(&ids)? {
        budget.spend(1);
        state.overlay.delete(state.keys.request(id));
    }
    state.unschedule(deadline, &Due::Request(ids));
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn encoding_of_a_stored_request_is_stable() {
        let kept = StoredRequest {
            target: StoredRequestTarget { kind: 4, slot: 5, room: 6, name: b"q"[..].into() },
            outcome: Bytes::from_static(&[3, 1]),
        };
        assert_eq!(&kept.encode()[..], [2, 4, 5, 6, 1, b'q', 3, 1]);
        assert_eq!(StoredRequest::decode(kept.encode()), Ok(kept));
    }
}
