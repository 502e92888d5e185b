//! Tracks presence: the participants currently attached to a shard's rooms. Presence is kept in the leader's memory,
//! never on disk.
//!
//! [`room`] holds the presence rules for one room, and [`requests`] validates requests. Every frame of a session renews
//! the [`lease`] of the session's participant. This module holds the presence state of all rooms, and runs one
//! background task. The task removes expired participants and publishes changes to watchers. No other task publishes
//! presence changes, so watchers see them in order. The task sleeps until a lease expires or a change is due to be
//! published.
//!
//! A participant leaves when it detaches or its session ends cleanly. If a session's stream breaks, the participant
//! stays until its lease expires, so that the session has time to resume. A new leader starts without participants.
//! Gateways then re-attach the participants of their sessions. A participant that was attached outside a session
//! reappears when its client next renews the lease.
//!
//! The number of participants per room is limited. A room's presence state is dropped shortly after its last
//! participant leaves.

mod lease;
mod requests;
mod room;

use std::collections::{BTreeSet, HashMap};
use std::sync::Arc;

use conclave_auth::Claims;
use conclave_proto::events::EncodedEvent;
use conclave_proto::resource::ParticipantPath;
use conclave_proto::time::{duration_of_ms, timestamp};
use conclave_proto::v1;
use conclave_proto::v1::event::Kind;
use conclave_types::{ParticipantName, Revision, RoomName, RoomUid, SessionId, Timestamp};
use parking_lot::{Mutex, RwLock};
use prost::Message;
use tokio::sync::Notify;

use crate::calls::{self, Calls};
use crate::events::hub::{Audience, Channel, EventSubject, Holder, Hub, Listener, ParticipantUid, PublishedEvent};
use crate::faults::Fault;
use crate::fields;
use crate::memory::{ENTRY_BYTES, MemoryShare};
use crate::outbox::Outbox;
use crate::page::Page;
use crate::shard::time::ShardTime;

use lease::Lease;
use room::{AttachRequest, Attached, Change, PresenceChangeKind, RoomPresence};

pub use requests::uid;

/// The participants that are currently present in the rooms of one shard. The shard's leader keeps this list in memory.
pub struct Presence {
    time: Arc<ShardTime>,
    rooms: Mutex<Rooms>,
    /// The presence lease of each session's participant. This map has its own lock, so that the host can renew a lease
    /// for an incoming frame without locking `rooms`. Code that changes the map also holds the `rooms` lock.
    sessions: RwLock<HashMap<SessionId, SessionLease>>,
    /// Wakes the background task if a lease must be checked, or a presence change must be published, before the task's
    /// timer fires.
    due: Notify,
    /// Learns of each participant that leaves, because a toolkit lasts only as long as its participant.
    calls: Option<Arc<Calls>>,
    /// Learns of each participant that joins or leaves, and tells the workers.
    pub outbox: Outbox,
}

struct SessionLease {
    room: RoomUid,
    lease: Arc<Lease>,
}

#[derive(Default)]
struct Rooms {
    rooms: HashMap<RoomUid, RoomPresenceEntry>,
    /// The time at which the background task must next visit each room, for example to expire a lease or to publish
    /// changes.
    deadlines: BTreeSet<(Timestamp, RoomUid)>,
}

struct RoomPresenceEntry {
    name: RoomName,
    presence: RoomPresence,
    /// Time at which the background task must next visit this room. The room is listed under the same time in
    /// `deadlines`.
    next: Option<Timestamp>,
}

impl Presence {
    pub fn new(time: Arc<ShardTime>) -> Self {
        Presence {
            time,
            rooms: Mutex::default(),
            sessions: RwLock::default(),
            due: Notify::new(),
            calls: None,
            outbox: Outbox::default(),
        }
    }

    pub fn reporting_to(self, calls: Arc<Calls>) -> Self {
        Presence { calls: Some(calls), ..self }
    }

    /// Returns the name of a session's participant.
    pub fn name_of_session(&self, room: RoomUid, session: SessionId) -> Option<ParticipantName> {
        self.rooms.lock().rooms.get(&room)?.presence.name_of_session(session).cloned()
    }

    /// Attaches the caller as a participant. If the caller is already attached, updates the participant's role and
    /// attributes, and renews its lease.
    pub fn attach(
        &self,
        claims: &Claims,
        room: RoomUid,
        room_name: &RoomName,
        session: Option<SessionId>,
        request: v1::AttachParticipantRequest,
        memory: &MemoryShare,
    ) -> Result<v1::AttachParticipantResponse, Fault> {
        let held = Arc::new(memory.charge(ENTRY_BYTES + request.encoded_len()));
        let attaching = AttachRequest { memory: Some(held), ..requests::attaching(claims, session, request)? };
        let (name, lease_ms) = (attaching.name.clone(), attaching.lease_ms);
        let fresh = random_uid()?;
        let now = self.time.stamp();
        let attached = self.change(room, room_name, |presence| presence.attach(now, attaching, fresh));
        let attached = attached.map_err(|error| requests::fault(error, &name, memory))?;
        Ok(v1::AttachParticipantResponse {
            participant: Some(participant(room_name, &attached)),
            lease: Some(duration_of_ms(lease_ms)),
        })
    }

    /// Removes the participant that the request names.
    pub fn detach(
        &self,
        claims: &Claims,
        room: RoomUid,
        room_name: &RoomName,
        session: Option<SessionId>,
        request: v1::DetachParticipantRequest,
    ) -> Result<v1::DetachParticipantResponse, Fault> {
        let name = requests::named(&request.name.parse::<ParticipantPath>()?, room_name)?;
        let uid = requests::uid("uid", &request.uid)?;
        let now = self.time.stamp();
        let detach = |presence: &mut RoomPresence| presence.detach(now, &name, &claims.participant, uid, session);
        self.update_room_if_present(room, detach)
            .unwrap_or(Err(room::ParticipantNotAttached))
            .map_err(|_| Fault::participant_not_found(name.as_str()))?;
        Ok(v1::DetachParticipantResponse {})
    }

    /// Returns one page of the attached participants, ordered by name.
    pub fn list(
        &self,
        room: RoomUid,
        room_name: &RoomName,
        request: &v1::ListParticipantsRequest,
    ) -> Result<v1::ListParticipantsResponse, Fault> {
        let size = fields::page_size(request.page_size)?;
        let after = match request.page_token.as_str() {
            "" => None,
            token => Some(
                token
                    .parse::<ParticipantName>()
                    .map_err(|_| Fault::field_invalid("page_token", "is not one that a list returned"))?,
            ),
        };
        let now = self.time.stamp();
        let present = self.look(room, now, |room| {
            let present = room.presence.present(now, after.as_ref());
            present.take(size + 1).cloned().collect::<Vec<_>>()
        });
        let mut page = Page::new(size);
        let listed = present.iter().take_while(|attached| page.add(participant(room_name, attached))).count();
        let next_page_token = match present[..listed].last() {
            Some(last) if listed < present.len() => last.name.to_string(),
            _ => String::new(),
        };
        Ok(v1::ListParticipantsResponse { participants: page.resources, next_page_token })
    }

    /// Returns the number of participants that are present in a room.
    pub fn count(&self, room: RoomUid) -> usize {
        let now = self.time.stamp();
        self.look(room, now, |room| room.presence.present(now, None).count())
    }

    /// Returns a snapshot for a new watcher: the participants as last published, ordered by name. Applying later events
    /// to the snapshot gives the current state. The watcher may also receive events for changes that the snapshot
    /// already includes.
    pub fn snapshot(&self, room: RoomUid, listener: Listener) -> Vec<v1::Participant> {
        let session = match listener {
            Listener::Session(session) => Some(session),
            Listener::Participant(_) | Listener::Anonymous => None,
        };
        let now = self.time.stamp();
        let (name, last_published) = self.look(room, now, |room| {
            (Some(room.name.clone()), room.presence.last_published(session).cloned().collect::<Vec<_>>())
        });
        let Some(name) = name else { return Vec::new() };
        last_published.iter().map(|attached| participant(&name, attached)).collect()
    }

    /// Looks up participants by name. Returns the participants found, and the names under which no participant is
    /// attached. A repeated name counts once.
    pub fn resolve(&self, room: RoomUid, names: &[String]) -> (Vec<Holder>, Vec<String>) {
        let now = self.time.stamp();
        let asked: BTreeSet<&String> = names.iter().collect();
        let holders: HashMap<&String, Holder> = self.look(room, now, |room| {
            let found = asked.iter().filter_map(|name| {
                let attached = room.presence.participant_by_name(now, &name.parse().ok()?)?;
                Some((*name, attached.holder()))
            });
            found.collect()
        });
        let missing = asked.into_iter().filter(|name| !holders.contains_key(name)).cloned().collect();
        (holders.into_values().collect(), missing)
    }

    /// Keeps a participant's lease from expiring until the returned guard is dropped. Returns `None` if no participant
    /// has this uid and identity.
    pub fn hold(&self, room: RoomUid, uid: ParticipantUid, identity: &ParticipantName) -> Option<LeaseKeepAliveGuard> {
        let now = self.time.stamp();
        let held = self.look(room, now, |room| {
            let attached =
                room.presence.participant_by_uid(now, uid).filter(|attached| attached.identity == *identity)?;
            attached.lease.hold();
            Some(attached.lease.clone())
        });
        held.map(|lease| LeaseKeepAliveGuard { lease, time: self.time.clone() })
    }

    /// Renews the lease of a session's participant. This function runs for every frame and must be cheap: it normally
    /// costs one map lookup and one read of the monotonic clock. It reads the shard's clock, which costs more, only if
    /// the last renewal is not very recent.
    pub fn renew(&self, session: SessionId) {
        if let Some(held) = self.sessions.read().get(&session) {
            held.lease.renew_unless_recently_renewed(self.time.steady(), || self.time.stamp());
        }
    }

    /// Removes the participant of a session that ended cleanly.
    pub fn session_left(&self, session: SessionId) {
        let Some(room) = self.sessions.read().get(&session).map(|held| held.room) else { return };
        let now = self.time.stamp();
        self.update_room_if_present(room, |presence| presence.session_left(now, session));
    }

    /// Drops the participants of a deleted room without notifying watchers.
    pub fn forget_room(&self, room: RoomUid) {
        let mut rooms = self.rooms.lock();
        if let Some(RoomPresenceEntry { next: Some(next), .. }) = rooms.rooms.remove(&room) {
            rooms.deadlines.remove(&(next, room));
        }
        self.sessions.write().retain(|_, held| held.room != room);
    }

    /// Expires leases and publishes changes that are due. Returns the next deadline.
    fn expire_leases_and_publish_changes(&self, hub: &Hub) -> Option<Timestamp> {
        let now = self.time.stamp();
        loop {
            let (room, name, changes) = {
                let mut rooms = self.rooms.lock();
                let &(at, room) = rooms.deadlines.first()?;
                if at > now {
                    return Some(at);
                }
                let Some(named) = rooms.rooms.get_mut(&room) else {
                    rooms.deadlines.pop_first();
                    continue;
                };
                named.presence.expire(now);
                let (name, changes) = (named.name.clone(), named.presence.changes(now));
                self.reschedule(&mut rooms, room, now);
                (room, name, changes)
            };
            publish(hub, room, &name, now, &changes);
            changes.iter().filter_map(|change| reported(room, change)).for_each(|change| self.outbox.note(change));
        }
    }

    /// Runs `work` on a room's presence state, creating the state if needed.
    fn change<T>(&self, room: RoomUid, name: &RoomName, work: impl FnOnce(&mut RoomPresence) -> T) -> T {
        let mut rooms = self.rooms.lock();
        let named = || RoomPresenceEntry { name: name.clone(), presence: RoomPresence::default(), next: None };
        let done = work(&mut rooms.rooms.entry(room).or_insert_with(named).presence);
        self.reschedule_room_and_wake_task(&mut rooms, room);
        done
    }

    /// Runs `work` on a room's presence state, if the room has one.
    fn update_room_if_present<T>(&self, room: RoomUid, work: impl FnOnce(&mut RoomPresence) -> T) -> Option<T> {
        let mut rooms = self.rooms.lock();
        let done = work(&mut rooms.rooms.get_mut(&room)?.presence);
        self.reschedule_room_and_wake_task(&mut rooms, room);
        Some(done)
    }

    /// Calls `read` with a room's presence state. Returns `T::default()` if the room has no presence state. Does not
    /// remove expired participants; the background task does that.
    fn look<T: Default>(&self, room: RoomUid, now: Timestamp, read: impl FnOnce(&RoomPresenceEntry) -> T) -> T {
        let rooms = self.rooms.lock();
        if rooms.deadlines.first().is_some_and(|(at, _)| *at <= now) {
            self.due.notify_one();
        }
        rooms.rooms.get(&room).map(read).unwrap_or_default()
    }

    /// Calls [`Presence::reschedule`], then wakes the background task if this room has the earliest deadline of all
    /// rooms.
    fn reschedule_room_and_wake_task(&self, rooms: &mut Rooms, room: RoomUid) {
        self.reschedule(rooms, room, self.time.stamp());
        if rooms.deadlines.first().is_some_and(|(_, first)| *first == room) {
            self.due.notify_one();
        }
    }

    /// Updates the map of each session's presence lease (`sessions`) and the room's next wake-up time (in `deadlines`).
    /// Called after the room's participants changed.
    fn reschedule(&self, rooms: &mut Rooms, room: RoomUid, now: Timestamp) {
        let Some(named) = rooms.rooms.get_mut(&room) else { return };
        let (departed, arrived) = named.presence.take_session_lease_changes();
        if !departed.is_empty() || !arrived.is_empty() {
            let mut sessions = self.sessions.write();
            for session in departed {
                sessions.remove(&session);
                // A session that replaces an expired one takes over the participant, and keeps the calls.
                let succeeds = |new: SessionId| new != session && calls::address(new) == calls::address(session);
                if let Some(calls) = self.calls.as_ref().filter(|_| !arrived.iter().any(|(new, _)| succeeds(*new))) {
                    calls.participant_left(room, session);
                }
            }
            for (session, lease) in arrived {
                sessions.insert(session, SessionLease { room, lease });
            }
        }
        if let Some(next) = named.next.take() {
            rooms.deadlines.remove(&(next, room));
        }
        if named.presence.can_be_dropped(now) {
            rooms.rooms.remove(&room);
            return;
        }
        named.next = named.presence.next();
        rooms.deadlines.extend(named.next.map(|next| (next, room)));
    }

    /// Removes expired participants and publishes changes until this future is dropped.
    pub async fn run(&self, hub: &Hub) {
        loop {
            let next = self.expire_leases_and_publish_changes(hub);
            let reached = async {
                match next {
                    Some(at) => self.time.sleep_until(at).await,
                    None => std::future::pending().await,
                }
            };
            tokio::select! {
                () = self.due.notified() => {}
                // The deadline is measured on the shard's clock, which may run slower than this Tokio timer. If the
                // timer fires before the deadline, the loop simply waits again.
                () = reached => {}
            }
        }
    }
}

/// Keeps a participant's lease from expiring until this guard is dropped.
pub struct LeaseKeepAliveGuard {
    lease: Arc<Lease>,
    time: Arc<ShardTime>,
}

impl Drop for LeaseKeepAliveGuard {
    fn drop(&mut self) {
        self.lease.release(self.time.stamp());
    }
}

/// Publishes presence changes if the room has watchers. A watcher that subscribes later finds the changes in its
/// initial snapshot.
fn publish(hub: &Hub, room: RoomUid, name: &RoomName, now: Timestamp, changes: &[Change]) {
    if !changes.is_empty() && hub.has_listeners(room, Channel::Participants) {
        let events = changes.iter().map(|change| Arc::new(published(name, now, change)));
        hub.publish(room, Channel::Participants, events);
    }
}

/// Returns an arrival or a departure in the form that workers get.
fn reported(room: RoomUid, change: &Change) -> Option<conclave_room::PresenceChange> {
    (!matches!(change.kind, PresenceChangeKind::Updated)).then(|| conclave_room::PresenceChange {
        room,
        participant: change.participant.name.clone(),
        identity: change.participant.identity.clone(),
        role: change.participant.role.clone(),
        joined: matches!(change.kind, PresenceChangeKind::Attached),
    })
}

fn published(room: &RoomName, now: Timestamp, change: &Change) -> PublishedEvent {
    let (kind, doer) = match change.kind {
        PresenceChangeKind::Attached => (v1::participant_change::Kind::Attached, Some(&change.participant.identity)),
        PresenceChangeKind::Updated => (v1::participant_change::Kind::Updated, Some(&change.participant.identity)),
        PresenceChangeKind::Detached => (v1::participant_change::Kind::Detached, Some(&change.participant.identity)),
        PresenceChangeKind::LeaseEnded => (v1::participant_change::Kind::LeaseEnded, None),
    };
    let last_published =
        v1::ParticipantChange { kind: kind.into(), participant: Some(participant(room, &change.participant)) };
    let event = v1::Event {
        commit_revision: 0,
        revision: 0,
        time: Some(timestamp(now)),
        participant: doer.map(ParticipantName::to_string).unwrap_or_default(),
        kind: Some(Kind::ParticipantChange(last_published)),
    };
    PublishedEvent {
        revision: Revision(0),
        commit_revision: Revision(0),
        origin: change.by,
        audience: Audience::All,
        about: EventSubject::Participants,
        ends_channel: false,
        event: EncodedEvent::of(&event),
    }
}

fn participant(room: &RoomName, attached: &Attached) -> v1::Participant {
    let path = ParticipantPath { room: room.clone(), participant: attached.name.clone() };
    v1::Participant {
        name: path.to_string(),
        uid: requests::format_uid_as_hex(attached.uid),
        create_time: Some(timestamp(attached.created)),
        update_time: Some(timestamp(attached.updated)),
        identity: attached.identity.to_string(),
        role: attached.role.clone(),
        attributes: attached.attributes.clone(),
    }
}

/// Generates a 128-bit random uid, which is unique and cannot be guessed.
fn random_uid() -> Result<ParticipantUid, Fault> {
    let mut bytes = [0; 16];
    getrandom::fill(&mut bytes).map_err(|_| Fault::internal("randomness"))?;
    Ok(ParticipantUid(bytes))
}

#[cfg(test)]
mod tests;
