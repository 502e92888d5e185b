//! Stores the events that must lead to work outside their room, in the transaction that causes them.
//!
//! A shard has one outbox: a log of events, and an index of the rooms that have events in it. Both lie outside the
//! rooms' key ranges, so an event outlives its room. Workers remove events from the front ([`update`]).
//!
//! - A *notification* reports a change. It is stored only once a worker has asked this shard for events, and only
//!   within the limits. A cluster without workers therefore collects none.
//! - A released object and a submission are always stored, because losing one would leave work undone forever.

pub(crate) mod records;
pub(crate) mod update;

use conclave_types::system::{MAX_OUTBOX_EVENTS, MAX_ROOM_OUTBOX_EVENTS, SUBMISSION_KEY, SUBMITTED};
use conclave_types::{EntryKey, ProjectId, QueueName, RoomUid};

use crate::codec::Record;
use crate::room::RoomNameAndLabels;
use crate::state::{State, load};
use crate::{DeadLetterReason, Effect, RoomState, TableError};
use records::{OutboxEvent, OutboxHeader, OutboxRoom};
use update::PresenceChange;

type Data = Vec<(&'static str, String)>;

/// A change that a notification reports.
pub(crate) enum OutboxChange {
    RoomCreated,
    RoomUpdated,
    RoomDeleted,
    RoomTrashed,
    RoomRestored,
    RoomPurged,
    FileWritten { path: String, size: u64 },
    FileDeleted { path: String },
    DeadLettered { queue: QueueName, item: u64, reason: DeadLetterReason, to_queue: QueueName, to_item: u64 },
    Presence(PresenceChange),
}

/// Stores a notification. System rooms, withdrawn rooms and purged rooms have none.
pub(crate) fn record(state: &mut State<'_>, room: RoomUid, change: OutboxChange) -> Result<(), TableError> {
    let mut header = OutboxHeader::load(&state.overlay, &state.keys)?;
    if !header.is_followed || state.room(room)?.is_some_and(|room| room.state == RoomState::Withdrawn) {
        return Ok(());
    }
    let Some(mut indexed) = index_entry(state, room)?.filter(|indexed| !indexed.name.is_system()) else {
        return Ok(());
    };
    if header.pending() >= MAX_OUTBOX_EVENTS || indexed.events >= MAX_ROOM_OUTBOX_EVENTS {
        header.dropped += 1;
        state.overlay.put(state.keys.outbox_header(), header.encode());
        return Ok(());
    }
    indexed.events += 1;
    state.overlay.put(state.keys.outbox_room(room), indexed.encode());
    let (kind, data) = change.describe();
    append(state, Some(room), kind, data)
}

/// Asks the workers to delete content that no file refers to any more from the object store.
pub(crate) fn release_object(state: &mut State<'_>, key: String) -> Result<(), TableError> {
    append(state, None, "object.released", vec![("key", key)])
}

/// Asks the workers to compare a project's trash in all shards with its bound.
pub(crate) fn report_trash_growth(state: &mut State<'_>, project: &ProjectId) -> Result<(), TableError> {
    let header = OutboxHeader::load(&state.overlay, &state.keys)?;
    if header.is_followed && header.pending() < MAX_OUTBOX_EVENTS {
        append(state, None, "trash.grown", vec![("project", project.to_string())])?;
    }
    Ok(())
}

/// Passes a value on to the workers if it is put under [`SUBMISSION_KEY`] in a system room.
pub(crate) fn submit(state: &mut State<'_>, room: RoomUid, key: &EntryKey, value: &[u8]) -> Result<(), TableError> {
    if key.as_str() == SUBMISSION_KEY && index_entry(state, room)?.is_some_and(|indexed| indexed.name.is_system()) {
        append(state, None, SUBMITTED, vec![("value", String::from_utf8_lossy(value).into_owned())])?;
    }
    Ok(())
}

/// Returns the room's entry in the index, or a new one. `None` if the room is gone.
fn index_entry(state: &State<'_>, room: RoomUid) -> Result<Option<OutboxRoom>, TableError> {
    if let Some(indexed) = load(&state.overlay, &state.keys.outbox_room(room))? {
        return Ok(Some(indexed));
    }
    let labels: Option<RoomNameAndLabels> = load(&state.overlay, &state.keys.room_labels_key(room))?;
    Ok(labels.map(|labels| OutboxRoom { project: labels.project, name: labels.name, events: 0 }))
}

fn append(state: &mut State<'_>, room: Option<RoomUid>, kind: &str, data: Data) -> Result<(), TableError> {
    let mut header = OutboxHeader::load(&state.overlay, &state.keys)?;
    let event = OutboxEvent {
        kind: kind.to_owned(),
        time: state.clock(),
        room,
        participant: state.actor().participant.clone(),
        data: data.into_iter().map(|(name, value)| (name.to_owned(), value)).collect(),
    };
    if header.pending() == 0 {
        state.emit(Effect::OutboxReady);
    }
    header.last += 1;
    state.overlay.put(state.keys.outbox_event(header.last), event.encode());
    state.overlay.put(state.keys.outbox_header(), header.encode());
    Ok(())
}

impl OutboxChange {
    /// Returns the event's type and data. Replicas store them, so a change needs a new feature level.
    fn describe(self) -> (&'static str, Data) {
        match self {
            Self::RoomCreated => ("room.created", Vec::new()),
            Self::RoomUpdated => ("room.updated", Vec::new()),
            Self::RoomDeleted => ("room.deleted", Vec::new()),
            Self::RoomTrashed => ("room.deleted", vec![("trash", "true".to_owned())]),
            Self::RoomRestored => ("room.restored", Vec::new()),
            Self::RoomPurged => ("room.purged", Vec::new()),
            Self::FileWritten { path, size } => ("file.written", vec![("path", path), ("size", size.to_string())]),
            Self::FileDeleted { path } => ("file.deleted", vec![("path", path)]),
            Self::DeadLettered { queue, item, reason, to_queue, to_item } => {
                let reason = if reason == DeadLetterReason::Rejected { "rejected" } else { "too_many_attempts" };
                let data = vec![
                    ("queue", queue.to_string()),
                    ("item", item.to_string()),
                    ("reason", reason.to_owned()),
                    ("dead_letter_queue", to_queue.to_string()),
                    ("dead_letter_item", to_item.to_string()),
                ];
                ("item.dead_lettered", data)
            }
            Self::Presence(PresenceChange { participant, identity, role, joined, .. }) => (
                if joined { "participant.joined" } else { "participant.left" },
                vec![("participant", participant.to_string()), ("identity", identity.to_string()), ("role", role)],
            ),
        }
    }
}
