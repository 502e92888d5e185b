//! Publishes the changes of applied log entries to subscribers.
//!
//! This code runs on the thread that applies log entries, so it does as little as possible. Only changes that have
//! subscribers are encoded. Each change is encoded once, even if several kinds of subscription receive it. Each
//! subscriber is woken once per batch of changes.
//!
//! A change in a room without subscribers costs only two lookups, which find that the room has no subscriber. Any other
//! change costs one encoding and one copy of the payload. It also costs one pointer for each event channel through
//! which subscribers receive it.

use std::collections::HashMap;
use std::sync::Arc;

use conclave_proto::events::EncodedEvent;
use conclave_proto::time::timestamp;
use conclave_proto::v1;
use conclave_proto::v1::document_change::Kind as Happened;
use conclave_proto::v1::event::Kind;
use conclave_room::{Change, ChangeKind, FileChange};
use conclave_room_wire::{entries, files};
use conclave_types::{DocumentPath, ParticipantName, Revision, RoomUid, Timestamp};

use crate::events::files::{FileSubject, forms};
use crate::events::hub::{Audience, Channel, EventSubject, Hub, PublishedEvent};
use crate::events::update::Update;

/// Events to publish, by channel; `None` for a channel without listeners.
type Grouped = HashMap<(RoomUid, Channel), Option<Vec<Arc<PublishedEvent>>>>;

/// Publishes changes. Each room's changes must be in revision order.
pub fn publish(hub: &Hub, changes: Vec<Change>) {
    if changes.is_empty() || hub.has_no_listeners() {
        return;
    }
    let mut grouped = Grouped::new();
    for change in &changes {
        let mut heard = [Channel::Room, channel_for_change(&change.kind)].map(|channel| {
            let key = (change.room, channel);
            let group = grouped.entry(key).or_insert_with(|| hub.has_listeners(key.0, key.1).then(Vec::new));
            group.is_some().then_some(key)
        });
        // A change is published to the event channel of the whole room and to the channel for its kind of change. For
        // some kinds, the two channels are the same, and the change must be published only once.
        if heard[0] == heard[1] {
            heard[1] = None;
        }
        if heard == [None, None] {
            continue;
        }
        for event in published(change) {
            for key in heard.into_iter().flatten() {
                if let Some(Some(group)) = grouped.get_mut(&key) {
                    group.push(event.clone());
                }
            }
        }
    }
    for ((room, channel), group) in grouped {
        if let Some(events) = group {
            hub.publish(room, channel, events);
        }
    }
}

fn channel_for_change(kind: &ChangeKind) -> Channel {
    match kind {
        ChangeKind::DocumentCreated { document, .. }
        | ChangeKind::DocumentUpdated { document, .. }
        | ChangeKind::DocumentRenamed { document, .. }
        | ChangeKind::DocumentDeleted { document, .. } => Channel::Document(*document),
        ChangeKind::MessagePosted { .. } => Channel::Messages,
        ChangeKind::EntryChanged { .. } => Channel::State,
        ChangeKind::QueueChanged { .. } | ChangeKind::QueueDeleted { .. } | ChangeKind::FileChanged(_) => Channel::Room,
    }
}

/// Converts a change to the event to publish. A large document update becomes several events, one for each part.
fn published(change: &Change) -> impl Iterator<Item = Arc<PublishedEvent>> {
    let (events, file_events) = match &change.kind {
        ChangeKind::FileChanged(file) => (Vec::new(), file_events(change, file)),
        _ => (encoded(change), Vec::new()),
    };
    let events = events.into_iter().map(move |event| (about(&change.kind), event));
    events.chain(file_events).map(move |(about, event)| {
        Arc::new(PublishedEvent {
            revision: change.revision,
            commit_revision: change.commit_revision,
            origin: change.session,
            audience: Audience::All,
            about,
            ends_channel: matches!(change.kind, ChangeKind::DocumentDeleted { .. }),
            event: event.with_commit_revision(change.commit_revision.0),
        })
    })
}

/// Encodes each form in which watchers may see the change of a file.
fn file_events(change: &Change, file: &FileChange) -> Vec<(EventSubject, EncodedEvent)> {
    let encode = |(subject, form)| {
        let kind = ChangeKind::FileChanged(form);
        let event = small(change.revision, Some(change.time), change.participant.as_ref(), &kind)?;
        Some((EventSubject::File(Arc::new(subject)), event))
    };
    forms(file).into_iter().filter_map(encode).collect()
}

/// Returns what a change affects, such as a document path or an entry key. Subscribers filter events by this value.
pub fn about(kind: &ChangeKind) -> EventSubject {
    match kind {
        ChangeKind::DocumentCreated { path, .. }
        | ChangeKind::DocumentUpdated { path, .. }
        | ChangeKind::DocumentDeleted { path, .. } => EventSubject::Document(path.clone()),
        ChangeKind::DocumentRenamed { from, to, .. } => EventSubject::Renamed { from: from.clone(), to: to.clone() },
        ChangeKind::MessagePosted { .. } => EventSubject::Messages,
        ChangeKind::EntryChanged { key, .. } => EventSubject::Entry(key.clone()),
        ChangeKind::FileChanged(change) => EventSubject::File(Arc::new(FileSubject::of(change))),
        ChangeKind::QueueChanged { .. } | ChangeKind::QueueDeleted { .. } => EventSubject::Queues,
    }
}

/// Encodes the events that subscribers receive for one change in a room, such as a posted message or a document update.
fn encoded(change: &Change) -> Vec<EncodedEvent> {
    let Change { revision, time, participant, kind, .. } = change;
    match kind {
        ChangeKind::MessagePosted { message } => {
            let participant = participant.as_ref().map_or("", |participant| participant.as_str());
            vec![EncodedEvent::message(revision.0, *time, participant, message, v1::Lane::Durable, &[])]
        }
        ChangeKind::DocumentUpdated { path, update, .. } => Update {
            revision: *revision,
            time: *time,
            participant: participant.clone(),
            path: path.clone(),
            bytes: update.clone(),
            state: false,
        }
        .events(),
        ChangeKind::DocumentCreated { .. }
        | ChangeKind::DocumentRenamed { .. }
        | ChangeKind::DocumentDeleted { .. }
        | ChangeKind::EntryChanged { .. }
        | ChangeKind::FileChanged(_)
        | ChangeKind::QueueChanged { .. }
        | ChangeKind::QueueDeleted { .. } => {
            small(*revision, Some(*time), participant.as_ref(), kind).into_iter().collect()
        }
    }
}

/// Encodes a room change as the event that subscribers receive. Returns `None` for messages and document updates, which
/// have their own encoders.
pub fn small(
    revision: Revision,
    time: Option<Timestamp>,
    participant: Option<&ParticipantName>,
    kind: &ChangeKind,
) -> Option<EncodedEvent> {
    let kind = match kind {
        ChangeKind::DocumentCreated { path, .. } => document_change(Happened::Created, path, None),
        ChangeKind::DocumentRenamed { from, to, .. } => document_change(Happened::Renamed, from, Some(to)),
        ChangeKind::DocumentDeleted { path, .. } => document_change(Happened::Deleted, path, None),
        ChangeKind::QueueChanged { queue, ready, leased } => Kind::QueueChange(v1::QueueChange {
            queue: queue.to_string(),
            ready_count: *ready,
            leased_count: *leased,
            deleted: false,
        }),
        ChangeKind::QueueDeleted { queue } => {
            Kind::QueueChange(v1::QueueChange { queue: queue.to_string(), deleted: true, ..Default::default() })
        }
        ChangeKind::EntryChanged { key, change } => entries::change(key, change.clone()),
        ChangeKind::FileChanged(change) => files::change(change),
        ChangeKind::MessagePosted { .. } | ChangeKind::DocumentUpdated { .. } => return None,
    };
    Some(EncodedEvent::of(&v1::Event {
        commit_revision: 0,
        revision: revision.0,
        time: time.map(timestamp),
        participant: participant.map(ParticipantName::to_string).unwrap_or_default(),
        kind: Some(kind),
    }))
}

fn document_change(kind: Happened, path: &DocumentPath, new: Option<&DocumentPath>) -> Kind {
    Kind::DocumentChange(v1::DocumentChange {
        kind: kind.into(),
        document: path.to_string(),
        new_document: new.map(DocumentPath::to_string).unwrap_or_default(),
    })
}

#[cfg(test)]
pub mod tests {
    use bytes::Bytes;
    use conclave_room::Effect;
    use conclave_types::DocumentNumber;

    use super::*;

    #[test]
    fn queue_deletion_event_has_the_deleted_flag() {
        let deleted = ChangeKind::QueueDeleted { queue: "jobs".parse().expect("a name") };
        let event = small(Revision(3), None, None, &deleted).expect("an event");
        let mut batch = conclave_proto::events::EventBatch::default();
        batch.push(&event);
        let told = v1::QueueChange { queue: "jobs".into(), deleted: true, ..Default::default() };
        assert_eq!(batch.events().expect("events")[0].kind, Some(Kind::QueueChange(told)));
    }

    /// Builds the effect that the state machine emits when it applies a document update.
    pub fn document_updated_effect(room: RoomUid, document: u32, time: Timestamp, bytes: usize) -> Effect {
        Effect::Changed(Change {
            room,
            revision: Revision(1),
            commit_revision: Revision(0),
            time,
            participant: None,
            session: None,
            kind: ChangeKind::DocumentUpdated {
                document: DocumentNumber(document),
                path: "notes".parse().expect("a path"),
                update: Bytes::from(vec![0; bytes]),
            },
        })
    }
}
