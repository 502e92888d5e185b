//! The leader's publish-subscribe hub, which passes a room's events to the room's listeners.
//!
//! The hub has one channel per event source, such as a document or a room's messages. A channel exists while it has
//! listeners. Each channel keeps its newest events, already encoded, in a ring buffer. A listener holds only a position
//! in the ring buffer, and reads when its stream has capacity. A slow listener therefore delays no other listener.
//! Events that every listener has read are released when the next event is published, and large ones sooner.
//!
//! If the ring buffer evicts events that a listener has not read, the hub tells the listener that it fell behind. The
//! listener reads the missed events from storage instead. Events that are never stored, such as ephemeral messages, are
//! lost. The hub counts exactly how many events each listener lost.
//!
//! An event is published only after its write batch is readable in the store. A listener misses nothing if it first
//! joins the channel and then reads storage: events from before the join are in storage, and later events are in the
//! ring buffer. An event may be in both places; the listener recognises the duplicate by its revision.
//!
//! A ring buffer has limits on the number of events and on their total size, and counts against its room's share of
//! memory. Publishing an event has the following costs:
//!
//! - one append to each channel's ring buffer, regardless of the number of listeners;
//! - one wake-up per idle listener;
//! - one comparison per listener, to find the events that all have read;
//! - one comparison per listener whenever the buffer evicts an event that is not in storage, to see whether the
//!   listener has lost that event.
//!
//! For key-value state, and for many listeners, [`pacer`] may delay the wake-up. Only the wake-up is delayed: the
//! events can be read at once. So a session that must send these events before a reply is not delayed.

mod pacer;
mod wake;

use std::collections::{HashMap, VecDeque};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

use conclave_admission::{Held, MIN_CHARGED_BATCHES};
use conclave_proto::events::EncodedEvent;
use conclave_types::{DocumentNumber, DocumentPath, EntryKey, JobId, Revision, RoomUid, SessionId, StreamPath};
use parking_lot::{Mutex, RwLock};
use tokio::sync::Notify;
use xxhash_rust::xxh3::xxh3_64_with_seed;

use super::files::FileSubject;
use crate::memory::MemoryShare;

use pacer::Pacer;
pub use pacer::Payer;

/// Limits on the number and the total size of the recent events that the hub keeps in memory for slow listeners. The
/// limits apply to each event source, such as a document.
pub const RING_EVENTS: usize = 8_192;
pub const RING_BYTES: usize = 4 << 20;
/// Memory that an event takes besides its encoding.
const EVENT_BYTES: usize = 128;
/// Size up to which a ring buffer counts against no share of memory, so that small events cost no counting.
const UNCOUNTED_BYTES: usize = 4 << 10;
/// Number of listeners up to which each of them checks whether it was the last to read a counted event.
const FEW_LISTENERS: usize = 16;

/// A category of a room's events that a listener can join.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum Channel {
    /// Events for listeners that watch the whole room.
    Room,
    Messages,
    Ephemeral,
    Participants,
    Document(DocumentNumber),
    /// Changes of all state entries of the room.
    State,
    /// One stream or job, by the hash of its name. It has no events: its listeners are only woken.
    Output(u64),
}

impl Channel {
    pub fn of_stream(path: &StreamPath) -> Channel {
        Channel::Output(xxh3_64_with_seed(path.as_bytes(), 0))
    }

    pub fn of_job(job: &JobId) -> Channel {
        Channel::Output(xxh3_64_with_seed(job.queue.as_bytes(), job.item))
    }
}

/// The part of a room that an event is about. Listeners that watch only some parts filter events by this value.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum EventSubject {
    Document(DocumentPath),
    /// A renamed document. The event is sent to listeners that may see either path.
    Renamed {
        from: DocumentPath,
        to: DocumentPath,
    },
    Messages,
    Queues,
    Participants,
    Ephemeral,
    Entry(EntryKey),
    File(Arc<FileSubject>),
    /// A marker that tells state watchers that all entry changes up to the marker's revision have been published.
    Progress,
}

/// An encoded event with its routing metadata.
#[derive(Debug)]
pub struct PublishedEvent {
    /// The event's revision; zero if it is not part of the room's history.
    pub revision: Revision,
    /// Last revision of the commit (an atomic group of writes) that caused the event, if the commit spans several
    /// revisions; otherwise zero.
    pub commit_revision: Revision,
    /// The session that caused the event; that session does not receive it.
    pub origin: Option<SessionId>,
    pub audience: Audience,
    pub about: EventSubject,
    /// True if the event is the deletion of a document. The event ends every subscription to the document, including
    /// the subscription of the session that deleted the document.
    pub ends_channel: bool,
    pub event: EncodedEvent,
}

/// The listeners that may see an event.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Audience {
    All,
    Only(Arc<[Holder]>),
}

/// A participant's uid.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct ParticipantUid(pub [u8; 16]);

/// Identifies an attached participant as the recipient of messages.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Holder {
    pub uid: ParticipantUid,
    /// The session that attached the participant; `None` if a unary call attached the participant.
    pub session: Option<SessionId>,
}

/// Identity of a listener, which decides whether the listener may see an event.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Listener {
    Session(SessionId),
    /// A server-streaming call that listens for a participant who joined the room without a session.
    Participant(ParticipantUid),
    /// A server stream that is not tied to any participant.
    Anonymous,
}

impl PublishedEvent {
    /// Returns the revision up to which a listener is up to date once it has received this event. If the event belongs
    /// to a commit, this is the commit's last revision, because a listener receives all events of a commit together.
    pub fn cursor(&self) -> Revision {
        self.revision.max(self.commit_revision)
    }

    /// True if the event exists only in memory. A listener that misses the event cannot read it from storage.
    fn is_memory_only(&self) -> bool {
        self.revision == Revision(0)
    }
}

impl Listener {
    fn may_receive_event(self, event: &PublishedEvent) -> bool {
        if let (Some(origin), Listener::Session(session)) = (event.origin, self)
            && origin == session
        {
            return false;
        }
        match (&event.audience, self) {
            (Audience::All, _) => true,
            (Audience::Only(holders), Listener::Session(session)) => {
                holders.iter().any(|holder| holder.session == Some(session))
            }
            (Audience::Only(holders), Listener::Participant(uid)) => holders.iter().any(|holder| holder.uid == uid),
            (Audience::Only(_), Listener::Anonymous) => false,
        }
    }
}

#[derive(Debug, Default)]
struct Ring {
    events: VecDeque<Arc<PublishedEvent>>,
    bytes: usize,
    /// Position of the oldest buffered event. Positions only increase.
    first: u64,
    pacer: Pacer,
    memory: Option<(MemoryShare, Held)>,
}

impl Ring {
    fn end(&self) -> u64 {
        self.first + self.events.len() as u64
    }

    /// Drops the events that all of `members` have read. Nobody needs them, because a new listener starts at the end.
    fn release_read_events(&mut self, members: &[Arc<Member>]) {
        let slowest = members.iter().map(|member| member.position.load(Ordering::Relaxed)).min();
        let read = slowest.map_or(0, |position| position.saturating_sub(self.first));
        self.bytes -= self.events.drain(..read as usize).map(|event| event.event.len()).sum::<usize>();
        self.first += read;
        self.count_memory();
    }

    fn counted_bytes(&self) -> usize {
        (self.bytes + self.events.len() * EVENT_BYTES).saturating_sub(UNCOUNTED_BYTES)
    }

    /// Counts the events against the room's share. Returns false if they exceed it.
    fn count_memory(&mut self) -> bool {
        let bytes = self.counted_bytes();
        let Some((share, held)) = &mut self.memory else { return true };
        held.set(bytes);
        bytes == 0 || share.has_room(0)
    }

    /// Appends an event to the ring buffer, and evicts the oldest events if the buffer is full. Passes each evicted
    /// event and its position to the callback `left`.
    fn push(&mut self, event: Arc<PublishedEvent>, left: impl Fn(u64, &PublishedEvent)) {
        self.bytes += event.event.len();
        self.events.push_back(event);
        while (!self.count_memory() || self.events.len() > RING_EVENTS || self.bytes > RING_BYTES)
            && self.events.len() > 1
        {
            if let Some(oldest) = self.events.pop_front() {
                left(self.first, &oldest);
                self.bytes -= oldest.event.len();
                self.first += 1;
            }
        }
    }
}

#[derive(Debug)]
struct Member {
    listener: Listener,
    wake: Arc<Notify>,
    /// True if an event was published since the listener last read the channel's ring buffer.
    pending: AtomicBool,
    /// Position in the ring buffer of the next event that the listener will read. This field and `dropped` change only
    /// under the buffer's lock.
    position: AtomicU64,
    /// Number of events that this listener lost: the ring buffer evicted them unread, and they are not in storage.
    dropped: AtomicU64,
}

impl Member {
    fn count_evicted_event_if_unread(&self, position: u64, event: &PublishedEvent) {
        if self.position.load(Ordering::Relaxed) <= position && self.listener.may_receive_event(event) {
            self.dropped.fetch_add(1, Ordering::Relaxed);
        }
    }
}

#[derive(Debug, Default)]
struct ChannelState {
    /// True once the room is deleted.
    ended: AtomicBool,
    /// Locked before `ring`.
    members: RwLock<Vec<Arc<Member>>>,
    ring: Mutex<Ring>,
}

impl ChannelState {
    fn new(channel: Channel) -> Arc<Self> {
        let pacer = if channel == Channel::State { Pacer::with_free_rounds() } else { Pacer::default() };
        Arc::new(ChannelState { ring: Mutex::new(Ring { pacer, ..Ring::default() }), ..ChannelState::default() })
    }
}

type Channels = RwLock<HashMap<(RoomUid, Channel), Arc<ChannelState>>>;

/// Passes the events of a shard's rooms to their listeners. Exists only on the shard's leader.
#[derive(Debug, Default)]
pub struct Hub {
    channels: Arc<Channels>,
}

impl Hub {
    /// Adds a listener, which receives all events published from now on. `wake` is notified of new events; one `Notify`
    /// may serve all listeners of a stream.
    pub fn join(&self, room: RoomUid, channel: Channel, listener: Listener, wake: Arc<Notify>) -> ListenerHandle {
        let mut channels = self.channels.write();
        let state = channels.entry((room, channel)).or_insert_with(|| ChannelState::new(channel));
        // The room has come back from the trash before its earlier listeners have left.
        if state.ended.load(Ordering::Acquire) {
            *state = ChannelState::new(channel);
        }
        let state = state.clone();
        let mut members = state.members.write();
        let position = state.ring.lock().end().into();
        let member = Member { listener, wake, pending: false.into(), position, dropped: 0.into() };
        let member = Arc::new(member);
        members.push(member.clone());
        drop(members);
        ListenerHandle { room, channel, channels: self.channels.clone(), state, member, over: false }
    }

    /// True if the channel has a listener. A publisher can skip encoding events for a channel without listeners.
    pub fn has_listeners(&self, room: RoomUid, channel: Channel) -> bool {
        self.channels.read().contains_key(&(room, channel))
    }

    /// True if no channel has a listener.
    pub fn has_no_listeners(&self) -> bool {
        self.channels.read().is_empty()
    }

    pub fn wake(&self, room: RoomUid, channel: Channel) {
        if let Some(state) = self.channels.read().get(&(room, channel)) {
            wake::idle(&state.members.read());
        }
    }

    /// Notifies all listeners of a room that it was deleted.
    pub fn end_room(&self, room: RoomUid) {
        let channels = self.channels.read();
        for (_, state) in channels.iter().filter(|((of, _), _)| *of == room) {
            state.ended.store(true, Ordering::Release);
            wake::all(&state.members.read());
        }
    }

    /// Publishes the events in order. Returns the number of listeners that are allowed to receive the last of these
    /// events.
    pub fn publish(
        &self,
        room: RoomUid,
        channel: Channel,
        events: impl IntoIterator<Item = Arc<PublishedEvent>>,
    ) -> usize {
        let Some(state) = self.channels.read().get(&(room, channel)).cloned() else { return 0 };
        let members = state.members.read();
        let left = |position, event: &PublishedEvent| {
            if event.is_memory_only() {
                members.iter().for_each(|member| member.count_evicted_event_if_unread(position, event));
            }
        };
        let (mut last, mut bytes) = (None, 0);
        {
            let mut ring = state.ring.lock();
            ring.release_read_events(&members);
            for event in events {
                bytes += event.event.len();
                last = Some(event.clone());
                ring.push(event, left);
            }
        }
        let Some(last) = last else { return 0 };
        if channel == Channel::State || members.len() >= MIN_CHARGED_BATCHES as usize {
            wake::wake_listeners_now_or_gradually(&state, &members, bytes);
        } else {
            state.ring.lock().pacer.forget_deliveries();
            wake::idle(&members);
        }
        members.iter().filter(|member| member.listener.may_receive_event(&last)).count()
    }
}

/// Result of [`ListenerHandle::take`].
#[derive(Debug, PartialEq, Eq)]
pub enum Taken {
    /// The call read new events, and returned those that are meant for this listener (possibly none). More events may
    /// be available.
    Some,
    /// No new events.
    Nothing,
    /// The listener fell behind: the ring buffer evicted events that the listener had not read. The listener also skips
    /// the events that are still buffered, and continues with the next new event. Of all these missed events, `dropped`
    /// counts those that cannot be read from storage.
    Behind { dropped: u64 },
    /// No more events will come: the room was deleted, or the listener has read up to the deletion of its document.
    Ended,
}

/// A listener's handle to a channel. Dropping the handle removes the listener from the channel.
#[derive(Debug)]
pub struct ListenerHandle {
    room: RoomUid,
    channel: Channel,
    channels: Arc<Channels>,
    state: Arc<ChannelState>,
    member: Arc<Member>,
    /// True once the listener has read the event that says that the document it listens to was deleted.
    over: bool,
}

impl ListenerHandle {
    /// Names the project that pays for the deliveries of this listener's channel.
    pub fn charge_to(&self, payer: Payer) {
        self.state.ring.lock().pacer.payer = Some(payer);
    }

    /// Names the share of memory for the unread events of this listener's channel, unless it has one.
    pub fn count_events_in(&self, share: impl FnOnce() -> MemoryShare) {
        self.state.ring.lock().memory.get_or_insert_with(|| {
            let share = share();
            (share.clone(), share.charge(0))
        });
    }

    /// True if new events may be available. Takes no lock.
    pub fn is_pending(&self) -> bool {
        self.member.pending.load(Ordering::Acquire)
    }

    /// Returns whether the listener was woken since the last call. For channels without events.
    pub fn take_wake_up(&self) -> bool {
        self.member.pending.swap(false, Ordering::SeqCst)
    }

    /// Returns the number of events in the channel's life, if the listener has read them all.
    pub fn position_at_end(&self) -> Option<u64> {
        let end = self.state.ring.lock().end();
        (!self.over && self.member.position.load(Ordering::Relaxed) == end).then_some(end)
    }

    /// Appends to `taken` the new events that this listener may see and that `wanted` accepts. Stops at `max_bytes`,
    /// but exceeds that limit in two cases: to take at least one event, and to keep the events of one revision or one
    /// commit together.
    pub fn take(
        &mut self,
        max_bytes: usize,
        mut wanted: impl FnMut(&PublishedEvent) -> bool,
        taken: &mut Vec<Arc<PublishedEvent>>,
    ) -> Taken {
        // Clear `pending` before reading the ring buffer. An event that is published during the read sets `pending`
        // again, and is not overlooked.
        self.member.pending.store(false, Ordering::SeqCst);
        if self.over || self.state.ended.load(Ordering::Acquire) {
            self.member.pending.store(true, Ordering::Release);
            return Taken::Ended;
        }
        let Member { listener, position, dropped, .. } = &*self.member;
        let mut ring = self.state.ring.lock();
        let mut at = position.load(Ordering::Relaxed);
        if at < ring.first {
            let passed =
                ring.events.iter().filter(|event| event.is_memory_only() && listener.may_receive_event(event)).count()
                    as u64;
            position.store(ring.end(), Ordering::Relaxed);
            return Taken::Behind { dropped: dropped.swap(0, Ordering::Relaxed) + passed };
        }
        if at == ring.end() {
            return Taken::Nothing;
        }
        let (mut bytes, mut last) = (0, Revision(0));
        for event in ring.events.iter().skip((at - ring.first) as usize) {
            let goes_on = !event.is_memory_only() && event.revision <= last;
            if bytes > 0 && bytes + event.event.len() > max_bytes && !goes_on {
                self.member.pending.store(true, Ordering::Release);
                break;
            }
            at += 1;
            last = event.cursor();
            if event.ends_channel && matches!(self.channel, Channel::Document(_)) {
                self.over = true;
                self.member.pending.store(true, Ordering::Release);
            }
            if listener.may_receive_event(event) && wanted(event) {
                bytes += event.event.len();
                taken.push(event.clone());
            }
        }
        position.store(at, Ordering::Relaxed);
        if bytes > 0 {
            ring.pacer.count_delivered_batch(bytes);
        }
        if at == ring.end() && ring.memory.is_some() && ring.counted_bytes() > 0 {
            drop(ring);
            let members = self.state.members.read();
            if members.len() <= FEW_LISTENERS {
                self.state.ring.lock().release_read_events(&members);
            }
        }
        Taken::Some
    }
}

impl Drop for ListenerHandle {
    fn drop(&mut self) {
        let mut channels = self.channels.write();
        let mut members = self.state.members.write();
        members.retain(|member| !Arc::ptr_eq(member, &self.member));
        let key = (self.room, self.channel);
        if members.is_empty() && channels.get(&key).is_some_and(|present| Arc::ptr_eq(present, &self.state)) {
            channels.remove(&key);
        }
    }
}

#[cfg(test)]
mod tests;
