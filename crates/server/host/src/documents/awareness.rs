//! Distributes Yjs awareness, such as cursor positions in a document. The leader keeps the latest payload of each
//! sender, for clients that open the document later. The code calls a sender a source. Payloads are kept in memory,
//! never on disk.
//!
//! If awareness is sent in a session, the session counts as its sender. Two editor windows of one participant are
//! therefore separate senders. If awareness is sent in a unary call, the participant counts as its sender.
//!
//! A session's awareness is removed when the session ends cleanly. A broken stream removes no awareness, because the
//! session may resume. If the session never resumes, its awareness expires. Renaming a document does not update the
//! stored awareness, which still names the old path.
//!
//! The leader holds the lock on the awareness state while it publishes, so subscribers see the awareness updates of
//! each sender in order.

mod sources;

use std::hash::{DefaultHasher, Hash, Hasher};
use std::sync::Arc;

use bytes::Bytes;
use conclave_admission::Held;
use conclave_proto::events::EncodedEvent;
use conclave_proto::time::timestamp;
use conclave_proto::v1;
use conclave_proto::v1::event::Kind;
use conclave_types::{DocumentNumber, DocumentPath, ParticipantName, Revision, RoomUid, SessionId, Timestamp};
use parking_lot::Mutex;
use tokio::sync::Notify;

use crate::events::hub::{Audience, Channel, EventSubject, Hub, PublishedEvent};
use crate::memory::{ENTRY_BYTES, MemoryShare};
use crate::shard::time::ShardTime;

use sources::{Source, Sources};

/// Awareness state of all documents of a shard, held by its leader.
pub struct Awareness {
    time: Arc<ShardTime>,
    shown: Mutex<Showing>,
    /// Wakes the task that tells subscribers about removed and expired awareness states. Used when the task has
    /// something to report before its timer fires.
    due: Notify,
}

#[derive(Default)]
struct Showing {
    sources: Sources<Shown>,
    /// Removed awareness states whose removal has not been published to subscribers yet.
    gone: Vec<(Source, Shown)>,
}

/// The latest awareness of one sender, such as one editor window.
#[derive(Clone)]
struct Shown {
    path: DocumentPath,
    participant: ParticipantName,
    session: Option<SessionId>,
    event: Arc<PublishedEvent>,
    _memory: Arc<Held>,
}

impl Awareness {
    pub fn new(time: Arc<ShardTime>) -> Self {
        Awareness { time, shown: Mutex::default(), due: Notify::new() }
    }

    /// Returns the current Yjs awareness states of a document, as events. A subscriber that gets this snapshot may
    /// receive some of the same events again from its subscription.
    pub fn snapshot(&self, room: RoomUid, document: DocumentNumber) -> Vec<Arc<PublishedEvent>> {
        let now = self.time.stamp();
        let shown = self.shown.lock();
        if shown.sources.next().is_some_and(|next| next <= now) {
            self.due.notify_one();
        }
        shown.sources.shown(now, (room, document)).map(|shown| shown.event.clone()).collect()
    }

    /// Removes the awareness of a session that ended cleanly.
    pub fn session_left(&self, session: SessionId) {
        let mut shown = self.shown.lock();
        let gone = shown.sources.remove_session_awareness(session, awareness_source_id_of_session(session));
        if !gone.is_empty() {
            shown.gone.extend(gone);
            self.due.notify_one();
        }
    }

    /// Drops the Yjs awareness states of a deleted room's documents, without notifying their subscribers.
    pub fn forget_room(&self, room: RoomUid) {
        self.shown.lock().sources.forget_room(room);
    }

    /// Forwards an awareness payload to all streams that have the document open, and returns the number of those
    /// streams. An empty payload means that the sender has left the document. If the sender's share of memory has no
    /// room for the payload, later subscribers do not get it.
    pub fn send(
        &self,
        hub: &Hub,
        document: (RoomUid, DocumentNumber),
        path: DocumentPath,
        sender: (&ParticipantName, &MemoryShare),
        session: Option<SessionId>,
        payload: Bytes,
    ) -> usize {
        let source = Source { document, number: awareness_source_id(session, sender.0) };
        self.show(hub, source, path, sender, session, payload)
    }

    /// Publishes an awareness payload to the document's subscribers. Returns the number of subscribers that were given
    /// the payload.
    fn show(
        &self,
        hub: &Hub,
        source: Source,
        path: DocumentPath,
        (participant, memory): (&ParticipantName, &MemoryShare),
        session: Option<SessionId>,
        payload: Bytes,
    ) -> usize {
        let now = self.time.stamp();
        let (leaves, bytes) = (payload.is_empty(), payload.len());
        let event = Arc::new(published(now, source, &path, participant, session, payload));
        let mut showing = self.shown.lock();
        // Some awareness states may have been removed earlier without their subscribers being told yet. Publish those
        // removals before this payload, to keep the events in order.
        showing.publish_removed_awareness_states(hub, now);
        if leaves {
            showing.sources.hide(source);
        } else if let Ok(held) = memory.take(ENTRY_BYTES + bytes) {
            let is_first = showing.sources.next().is_none();
            let shown =
                Shown { path, participant: participant.clone(), session, event: event.clone(), _memory: held.into() };
            let driven_out = showing.sources.show(now, source, session, shown);
            showing.gone.extend(driven_out);
            showing.publish_removed_awareness_states(hub, now);
            if is_first {
                self.due.notify_one();
            }
        }
        let (room, document) = source.document;
        hub.publish(room, Channel::Document(document), [event])
    }

    /// Tells subscribers about awareness that was removed or has expired. Returns the time of the next expiry check.
    fn publish_removals_and_expiries(&self, hub: &Hub) -> Option<Timestamp> {
        let now = self.time.stamp();
        let mut showing = self.shown.lock();
        while let Some(expired) = showing.sources.remove_one_expired_source(now) {
            showing.gone.push(expired);
        }
        showing.publish_removed_awareness_states(hub, now);
        showing.sources.next()
    }

    /// Notifies a document's subscribers whenever a client's Yjs awareness state is removed or expires. Runs until the
    /// future is dropped.
    pub async fn run(&self, hub: &Hub) {
        loop {
            let next = self.publish_removals_and_expiries(hub);
            let reached = async {
                match next {
                    Some(at) => self.time.sleep_until(at).await,
                    None => std::future::pending().await,
                }
            };
            tokio::select! {
                () = self.due.notified() => {}
                () = reached => {}
            }
        }
    }
}

impl Showing {
    fn publish_removed_awareness_states(&mut self, hub: &Hub, now: Timestamp) {
        for (source, Shown { path, participant, session, .. }) in self.gone.drain(..) {
            let (room, document) = source.document;
            let channel = Channel::Document(document);
            if hub.has_listeners(room, channel) {
                let event = published(now, source, &path, &participant, session, Bytes::new());
                hub.publish(room, channel, [Arc::new(event)]);
            }
        }
    }
}

fn published(
    now: Timestamp,
    source: Source,
    path: &DocumentPath,
    participant: &ParticipantName,
    session: Option<SessionId>,
    payload: Bytes,
) -> PublishedEvent {
    let awareness = v1::DocumentAwareness { document: path.to_string(), source: source.number, payload };
    let event = v1::Event {
        commit_revision: 0,
        revision: 0,
        time: Some(timestamp(now)),
        participant: participant.to_string(),
        kind: Some(Kind::DocumentAwareness(awareness)),
    };
    PublishedEvent {
        revision: Revision(0),
        commit_revision: Revision(0),
        origin: session,
        audience: Audience::All,
        about: EventSubject::Document(path.clone()),
        ends_channel: false,
        event: EncodedEvent::of(&event),
    }
}

fn awareness_source_id(session: Option<SessionId>, participant: &ParticipantName) -> u64 {
    match session {
        Some(session) => awareness_source_id_of_session(session),
        None => {
            // This hash may differ between hosts and between releases. That is harmless, because the hash only
            // identifies awareness in this leader's memory.
            let mut hasher = DefaultHasher::new();
            participant.as_str().hash(&mut hasher);
            hasher.finish()
        }
    }
}

fn awareness_source_id_of_session(SessionId(bytes): SessionId) -> u64 {
    let [a, b, c, d, e, f, g, h, ..] = bytes;
    u64::from_be_bytes([a, b, c, d, e, f, g, h])
}

#[cfg(test)]
mod tests;
