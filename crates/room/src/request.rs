//! Request ids: a unary call sent again gets the outcome of the first time, for 10 minutes.
//!
//! The outcome is kept with what the request did (kind of operation, slot, room, and the queue's or document's name). The
//! same id on another operation, or on another queue, is refused, instead of answering with an outcome that means something else.

use bytes::Bytes;
use conclave_types::limits::REQUEST_ID_EXPIRY_MS;
use conclave_types::{DocumentPath, ParticipantName, ProjectId, RoomUid, Timestamp};

use crate::advance::Budget;
use crate::codec::{Reader, Record, Writer};
use crate::kept_outcome;
use crate::keys::{Due, Keys};
use crate::operation::PUSH_KIND;
use crate::state::{State, load};
use crate::transaction::Target;
use crate::{Operation, Outcome, Refusal, TableError, TableReads, Tables};

#[derive(Debug, Clone, PartialEq, Eq)]
struct KeptRequest {
    target: StoredTarget,
    outcome: Bytes,
}

/// What an operation does and to what; a stored form.
#[derive(Debug, Clone, PartialEq, Eq)]
struct StoredTarget {
    kind: u8,
    slot: u64,
    /// 0 for a room that is being created.
    room: u64,
    /// Of the queue or document, or of the room that is being created: items are numbered by queue, so an answer of one
    /// queue would be believed of another. Empty for the room itself.
    name: Bytes,
}

impl StoredTarget {
    /// Returns none for operations whose outcome is never stored.
    fn of(operation: &Operation) -> Option<StoredTarget> {
        StoredTarget::new(operation.kind()?, operation.target())
    }

    fn new(kind: u8, target: Target<'_>) -> Option<StoredTarget> {
        let (slot, room, name) = match target {
            Target::Shard => return None,
            Target::NewRoom(slot, name) => (slot, 0, name.as_bytes()),
            Target::Room(room) => (room.slot, room.number.0, &[][..]),
            Target::Child(room, name) => (room.slot, room.number.0, name),
        };
        Some(StoredTarget { kind, slot: slot.0.into(), room, name: Bytes::copy_from_slice(name) })
    }
}

impl Record for KeptRequest {
    const NAME: &'static str = "kept request";
    /// 2: names what the request was about.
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
        let target = StoredTarget { kind, slot, room, name };
        Ok(KeptRequest { target, outcome: reader.rest() })
    }
}

pub(crate) fn run(
    state: &mut State<'_>,
    project: &ProjectId,
    participant: &ParticipantName,
    request_id: &[u8],
    operation: Operation,
) -> Result<Outcome, TableError> {
    let Some(target) = StoredTarget::of(&operation) else { return operation.transact(state) };
    let id = Keys::request_id(project, participant, request_id);
    let key = state.keys.request(&id);
    if let Some(kept) = load::<KeptRequest>(&state.overlay, &key)? {
        return if kept.target == target {
            kept_outcome::decode(kept.outcome)
        } else {
            Ok(Outcome::Refused(Refusal::RequestIdReused))
        };
    }
    let outcome = operation.transact(state)?;
    state.overlay.put(key, KeptRequest { target, outcome: kept_outcome::encode(&outcome)? }.encode());
    state.schedule(state.clock().plus_ms(REQUEST_ID_EXPIRY_MS), &Due::Request(id));
    Ok(outcome)
}

/// The outcome of an update that was pushed to a document under this request id, if that is remembered.
pub(crate) fn push_outcome(
    reads: &(impl TableReads + ?Sized),
    keys: &Keys,
    id: &[u8],
    room: RoomUid,
    path: &DocumentPath,
) -> Result<Option<Outcome>, TableError> {
    let Some(kept) = load::<KeptRequest>(reads, &keys.request(id))? else { return Ok(None) };
    if Some(kept.target) != StoredTarget::new(PUSH_KIND, Target::Child(room, path.as_bytes())) {
        return Ok(Some(Outcome::Refused(Refusal::RequestIdReused)));
    }
    kept_outcome::decode(kept.outcome).map(Some)
}

/// Forgets a request whose time is over.
pub(crate) fn forget(state: &mut State<'_>, deadline: Timestamp, id: Vec<u8>, budget: &mut Budget) {
    budget.spend(1);
    state.overlay.delete(state.keys.request(&id));
    state.unschedule(deadline, &Due::Request(id));
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn record_bytes_are_as_they_were_first_stored() {
        let kept = KeptRequest {
            target: StoredTarget { kind: 4, slot: 5, room: 6, name: "q".into() },
            outcome: Bytes::from_static(&[3, 1]),
        };
        assert_eq!(&kept.encode()[..], [2, 4, 5, 6, 1, b'q', 3, 1]);
        assert_eq!(KeptRequest::decode(kept.encode()), Ok(kept));
    }
}
