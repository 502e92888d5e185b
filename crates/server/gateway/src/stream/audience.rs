//! Keeps the watchers with one [`WatchKey`], their **audience**, and the batches that wait for each.
//!
//! ```text
//! alone: own stream to the host ──live, and not behind its inbox──► sharing: reads its inbox
//!   ▲                                                                  │
//!   └──────────── the inbox overflowed, or the shared stream ended ────┘
//! ```
//!
//! Every watcher opens its own stream first, so the host checks its rights. The inbox fills from the start, so that the
//! watcher can change over without missing an event.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use bytes::Bytes;
use conclave_types::NodeUuid;
use parking_lot::Mutex;
use tokio::sync::Notify;
use tonic::Status;

use super::element::Mark;
use super::watch_key::WatchKey;

/// Size of an inbox at which its watcher has to go on alone. The inboxes of an audience share their bytes.
pub const MAX_INBOX_BYTES: usize = 1 << 20;
/// The shared stream is read only while the inbox of its fastest watcher is smaller than this.
const HUNGRY_BELOW_BYTES: usize = 128 << 10;

/// All audiences of a gateway.
#[derive(Default)]
pub struct Audiences(Mutex<BTreeMap<WatchKey, Arc<Audience>>>);

#[derive(Default)]
pub struct Audience {
    state: Mutex<State>,
    /// Notified when a watcher has left, or is ready for more.
    pub demand_changed: Notify,
}

#[derive(Default)]
struct State {
    /// The host of the shared stream, and the revision up to which that stream was read.
    source: Option<(NodeUuid, u64)>,
    inboxes: BTreeMap<u64, Inbox>,
    last_id: u64,
    /// The last mark of the shared stream, and whether a batch has followed it.
    mark: Option<(Mark, bool)>,
    /// Number of watchers that depend on the present shared stream.
    sharing: usize,
}

#[derive(Default)]
struct Inbox {
    /// The inbox has every event after this revision that its watcher has not taken.
    complete_after: u64,
    batches: VecDeque<SharedBatch>,
    /// While the watcher is alone: each mark of the shared stream, with the number of batches before it.
    marks: Vec<(Mark, usize)>,
    bytes: usize,
    phase: Phase,
    filled: Arc<Notify>,
}

#[derive(Default)]
enum Phase {
    #[default]
    Alone,
    Sharing,
    /// The watcher has yet to take its remaining batches, and then this reason.
    Dismissed(Dismissal),
}

/// One response with its gRPC prefix, which has the events from after one revision up to another.
#[derive(Clone)]
pub struct SharedBatch {
    pub after: u64,
    pub revision: u64,
    pub framed: Bytes,
}

/// Reason why a watcher stops sharing.
#[derive(Clone)]
pub enum Dismissal {
    /// The watcher or the shared stream fell behind.
    Behind,
    /// The shared stream ended at `revision`; without a status if its connection broke.
    Ended { revision: u64, status: Option<Status> },
}

/// The fate of a watcher's own stream when the watcher begins to share.
pub enum OwnStream {
    Closes,
    BecomesShared,
}

/// A watcher's place in an audience, until it is dropped.
pub struct Member<'a> {
    audiences: &'a Audiences,
    key: WatchKey,
    pub audience: Arc<Audience>,
    id: u64,
    filled: Arc<Notify>,
}

impl Audiences {
    pub fn enter(&self, key: WatchKey) -> Member<'_> {
        let mut audiences = self.0.lock();
        let audience = audiences.entry(key.clone()).or_default();
        let mut state = audience.state.lock();
        state.last_id += 1;
        let inbox = Inbox { complete_after: state.revision(), ..Inbox::default() };
        let (id, filled) = (state.last_id, inbox.filled.clone());
        state.inboxes.insert(id, inbox);
        Member { audiences: self, key, audience: audience.clone(), id, filled }
    }

    pub fn count_sharing(&self) -> usize {
        self.0.lock().values().map(|audience| audience.count_sharing()).sum()
    }
}

impl Member<'_> {
    /// Begins to share, if possible. The watcher's own stream from `host` must be live, and forwarded up to `cursor`.
    pub fn share(&self, host: NodeUuid, cursor: u64) -> Option<OwnStream> {
        let mut state = self.audience.state.lock();
        let has_caught_up = state.inbox(self.id).complete_after <= cursor;
        self.begin_sharing(&mut state, host, cursor, has_caught_up)
    }

    /// Like [`Self::share`], for a watcher whose own stream is at `mark`. Waits while the shared stream is on its way there.
    pub async fn share_at(&self, host: NodeUuid, cursor: u64, mark: Mark) -> Option<OwnStream> {
        loop {
            {
                let mut state = self.audience.state.lock();
                let (last, is_from_host) = (state.mark, state.source.is_some_and(|(source, _)| source == host));
                let inbox = state.inbox(self.id);
                let earlier = inbox.marks.iter().find(|(other, _)| *other == mark).map(|(_, batches)| *batches);
                let seen = if last == Some((mark, false)) { Some(inbox.batches.len()) } else { earlier };
                if let Some(seen) = seen.filter(|_| is_from_host) {
                    inbox.bytes -= inbox.batches.drain(..seen).map(|batch| batch.framed.len()).sum::<usize>();
                }
                let own_stream = self.begin_sharing(&mut state, host, cursor, seen.is_some());
                if matches!(own_stream, Some(OwnStream::BecomesShared)) {
                    state.note_mark(mark);
                }
                let is_on_its_way =
                    is_from_host && state.is_hungry() && last.is_some_and(|(last, _)| last.position < mark.position);
                if own_stream.is_some() || !is_on_its_way {
                    return own_stream;
                }
            }
            self.filled.notified().await;
        }
    }

    fn begin_sharing(&self, state: &mut State, host: NodeUuid, cursor: u64, has_caught_up: bool) -> Option<OwnStream> {
        let own_stream = match state.source {
            Some((source, _)) if source == host && has_caught_up => OwnStream::Closes,
            None if state.inboxes.len() > 1 => {
                state.source = Some((host, cursor));
                let alone = state.inboxes.values_mut().filter(|inbox| matches!(inbox.phase, Phase::Alone));
                alone.for_each(|inbox| inbox.restart(cursor));
                OwnStream::BecomesShared
            }
            _ => return None,
        };
        state.inbox(self.id).phase = Phase::Sharing;
        state.sharing += 1;
        self.audience.demand_changed.notify_one();
        Some(own_stream)
    }

    /// Waits for the next batch. After an error, the watcher is alone again. Dropping the future loses nothing.
    pub async fn next(&self) -> Result<SharedBatch, Dismissal> {
        loop {
            if let Some(next) = self.take() {
                return next;
            }
            self.filled.notified().await;
        }
    }

    fn take(&self) -> Option<Result<SharedBatch, Dismissal>> {
        let mut state = self.audience.state.lock();
        let revision = state.revision();
        let inbox = state.inbox(self.id);
        if let Some(batch) = inbox.batches.pop_front() {
            if inbox.bytes >= HUNGRY_BELOW_BYTES {
                self.audience.demand_changed.notify_one();
            }
            inbox.bytes -= batch.framed.len();
            return Some(Ok(batch));
        }
        let Phase::Dismissed(dismissal) = &inbox.phase else { return None };
        let dismissal = dismissal.clone();
        inbox.phase = Phase::Alone;
        inbox.restart(revision);
        Some(Err(dismissal))
    }
}

impl Drop for Member<'_> {
    fn drop(&mut self) {
        let mut audiences = self.audiences.0.lock();
        let mut state = self.audience.state.lock();
        if let Some(Inbox { phase: Phase::Sharing, .. }) = state.inboxes.remove(&self.id) {
            state.sharing -= 1;
            self.audience.demand_changed.notify_one();
        }
        if state.inboxes.is_empty() {
            audiences.remove(&self.key);
        }
    }
}

impl Audience {
    pub fn count_sharing(&self) -> usize {
        self.state.lock().sharing
    }

    /// True if a sharing watcher is ready for more.
    pub fn is_hungry(&self) -> bool {
        self.state.lock().is_hungry()
    }

    /// True if a watcher has yet to find a mark at which it can join.
    pub fn has_watcher_alone(&self) -> bool {
        let state = self.state.lock();
        state.sharing < state.inboxes.len()
    }

    pub fn publish_mark(&self, mark: Mark) {
        self.state.lock().note_mark(mark);
    }

    /// Adds the next batch of the shared stream to all inboxes, and wakes only the watchers that it dismisses.
    pub fn publish(&self, revision: u64, framed: Bytes) {
        let State { source: Some((_, read_to)), inboxes, sharing, mark, .. } = &mut *self.state.lock() else { return };
        *mark = mark.map(|(mark, _)| (mark, true));
        // The pieces of a large update have no revision.
        let revision = revision.max(*read_to);
        let batch = SharedBatch { after: std::mem::replace(read_to, revision), revision, framed };
        for inbox in inboxes.values_mut() {
            match inbox.phase {
                Phase::Dismissed(_) => {}
                _ if inbox.bytes < MAX_INBOX_BYTES => {
                    inbox.bytes += batch.framed.len();
                    inbox.batches.push_back(batch.clone());
                }
                Phase::Alone => inbox.restart(revision),
                Phase::Sharing => {
                    inbox.restart(revision);
                    inbox.dismiss(Dismissal::Behind);
                    *sharing -= 1;
                }
            }
        }
    }

    /// Returns the means to wake each sharing watcher.
    pub fn wakers(&self) -> Vec<Arc<Notify>> {
        let state = self.state.lock();
        let sharing = state.inboxes.values().filter(|inbox| matches!(inbox.phase, Phase::Sharing));
        sharing.map(|inbox| inbox.filled.clone()).collect()
    }

    /// Returns the revision up to which the shared stream was read.
    pub fn revision(&self) -> u64 {
        self.state.lock().revision()
    }

    /// Ends the shared stream.
    pub fn dismiss_all(&self, dismissal: &Dismissal) {
        let mut state = self.state.lock();
        (state.source, state.mark, state.sharing) = (None, None, 0);
        for inbox in state.inboxes.values_mut() {
            match inbox.phase {
                Phase::Alone => inbox.restart(0),
                Phase::Sharing => inbox.dismiss(dismissal.clone()),
                Phase::Dismissed(_) => {}
            }
        }
    }
}

impl State {
    fn is_hungry(&self) -> bool {
        self.inboxes.values().any(|inbox| matches!(inbox.phase, Phase::Sharing) && inbox.bytes < HUNGRY_BELOW_BYTES)
    }

    fn note_mark(&mut self, mark: Mark) {
        self.mark = Some((mark, false));
        for inbox in self.inboxes.values_mut().filter(|inbox| matches!(inbox.phase, Phase::Alone)) {
            inbox.marks.push((mark, inbox.batches.len()));
            inbox.filled.notify_one();
        }
    }

    fn revision(&self) -> u64 {
        self.source.map_or(0, |(_, revision)| revision)
    }

    fn inbox(&mut self, id: u64) -> &mut Inbox {
        self.inboxes.get_mut(&id).expect("a member has an inbox")
    }
}

impl Inbox {
    fn restart(&mut self, revision: u64) {
        (self.complete_after, self.batches, self.bytes) = (revision, VecDeque::new(), 0);
        self.marks = Vec::new();
    }

    fn dismiss(&mut self, dismissal: Dismissal) {
        self.phase = Phase::Dismissed(dismissal);
        self.filled.notify_one();
    }
}
