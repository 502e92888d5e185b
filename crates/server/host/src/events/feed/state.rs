//! Reads the changes to a key or a prefix of a room's key-value state, for one watcher.
//!
//! ```text
//! no cursor ──────────────► snapshot ──► stored changes ──► live changes
//! cursor ──────────────────────▲──────────► │   ▲                │ the watcher fell behind
//!                              └─── `Gap` ◄─┘   └────────────────┘
//!                                   if the changes after the cursor are no longer kept
//! ```
//!
//! The watcher's cursor advances to a snapshot's revision only when the last part of the snapshot is sent. A watcher
//! that resumes in the middle of a snapshot therefore gets a new snapshot.
//!
//! While this reader sends a snapshot, it buffers the new changes of the watched keys. A room stores only its most
//! recent changes, so a busy room could discard those changes before a long snapshot ends. Without the buffer, the
//! watcher would then need one snapshot after another, and never catch up.

mod snapshot;

use std::collections::VecDeque;
use std::sync::Arc;

use bytes::Bytes;
use conclave_admission::Held;
use conclave_proto::events::{EncodedEvent, EventBatch};
use conclave_proto::v1;
use conclave_room::read::ReadLimits;
use conclave_types::{KeySelector, Revision};
use tokio::sync::Notify;

use super::element::{ELEMENT_BYTES, ELEMENT_EVENTS, Element};
use super::place::SubscriptionContext;
use crate::events::commits::CommitLookup;
use crate::events::hub::{Audience, Channel, EventSubject, ListenerHandle, PublishedEvent, Taken};
use crate::faults::Fault;
use crate::shard::broken;
use crate::state::reads;

use snapshot::Snapshot;

/// Maximum number of revisions by which the watcher's cursor may lag behind the room. The cursor lags while only
/// unwatched keys change. At this limit, the watcher gets an empty batch that advances its cursor. A watcher with a
/// much older cursor might need a whole snapshot to resume after a failover.
const MAX_CURSOR_LAG: u64 = 1_024;
/// Maximum total size of the changes that are buffered while a snapshot is sent to the watcher. If the changes exceed
/// this size, they are read from storage after the snapshot instead.
const MAX_BUFFERED_BYTES: usize = 16 << 20;

pub struct StateFeed {
    at: SubscriptionContext,
    selector: KeySelector,
    listening: ListenerHandle,
    phase: Phase,
    /// Revision up to which all changes of the watched keys have been returned.
    cursor: Revision,
    /// Value of `cursor` that the watcher was last sent.
    reported_cursor: Revision,
    has_sent_live: bool,
    wants_progress: bool,
    /// True if the watcher must be sent a `Progress` event. Either a client requested one, or this watch fell behind
    /// and may have missed such a request.
    owes_progress: bool,
}

enum Phase {
    NeedsSnapshot,
    /// A snapshot is being sent to the watcher, and the changes made after the snapshot are buffered meanwhile. The
    /// buffer is replaced by `None` as soon as a change is missing from it.
    Snapshot(Snapshot, Option<Buffer>),
    BufferedChanges(Buffer),
    StoredChanges,
    LiveChanges,
}

/// The changes of the watched keys that were published after a snapshot's revision.
struct Buffer {
    events: VecDeque<Arc<PublishedEvent>>,
    /// The size of all events that were buffered.
    bytes: Held,
    /// The buffer has all changes of the watched keys up to this revision.
    read_to: Revision,
}

impl Buffer {
    fn has_room(&self) -> bool {
        self.bytes.amount() < MAX_BUFFERED_BYTES && self.bytes.share().check(0).is_ok()
    }
}

/// The result of one read from the hub, the leader's in-memory buffer of recent events.
enum Published {
    Nothing,
    /// The changes that pass the watcher's filter, and the highest revision that was read, whether or not it passed.
    Changes(Vec<Arc<PublishedEvent>>, Revision),
    /// The in-memory buffer of recent events dropped some events before this feed read them.
    Missed,
}

impl StateFeed {
    /// Opens the feed. The feed subscribes to live changes before it reads stored changes, so that it misses no change
    /// in between.
    pub fn open(
        at: SubscriptionContext,
        selector: KeySelector,
        wants_progress: bool,
        after: Revision,
        wake: Arc<Notify>,
    ) -> Self {
        StateFeed {
            listening: at.join(Channel::State, &wake),
            at,
            selector,
            phase: if after == Revision(0) { Phase::NeedsSnapshot } else { Phase::StoredChanges },
            cursor: after,
            reported_cursor: after,
            has_sent_live: false,
            wants_progress,
            owes_progress: false,
        }
    }

    pub fn is_pending(&self) -> bool {
        !matches!(self.phase, Phase::LiveChanges)
            || !self.has_sent_live
            || self.owes_progress
            || self.listening.is_pending()
    }

    pub fn next(&mut self) -> Result<Option<Element>, Fault> {
        loop {
            self.buffer_changes_during_snapshot()?;
            let element = match &mut self.phase {
                Phase::NeedsSnapshot => self.begin_snapshot()?,
                Phase::Snapshot(snapshot, buffer) => match snapshot.next_part(&self.at, &self.selector)? {
                    Some(part) => {
                        if snapshot.is_complete() {
                            self.cursor = snapshot.revision();
                            self.phase = buffer.take().map_or(Phase::StoredChanges, Phase::BufferedChanges);
                        }
                        Some(Element::events(self.cursor, part))
                    }
                    None => self.begin_snapshot()?,
                },
                Phase::BufferedChanges(buffer) => {
                    let mut batch = EventBatch::default();
                    // Never split a commit across batches, even if the batch is full. Taking a commit's first event
                    // moves the cursor to the commit's last revision. An event at or below the cursor therefore belongs
                    // to a commit that this batch has begun.
                    while let Some(event) =
                        buffer.events.pop_front_if(|next| batch.len() < ELEMENT_BYTES || next.revision <= self.cursor)
                    {
                        batch.push(&event.event);
                        self.cursor = event.cursor();
                    }
                    if buffer.events.is_empty() {
                        self.cursor = self.cursor.max(buffer.read_to);
                        self.phase = Phase::LiveChanges;
                    }
                    self.wrap_batch_if_worth_sending(batch)
                }
                Phase::StoredChanges => self.read_next_stored_changes()?,
                Phase::LiveChanges if !self.has_sent_live => {
                    self.has_sent_live = true;
                    Some(Element::live(self.cursor, Bytes::new()))
                }
                Phase::LiveChanges if self.owes_progress => {
                    self.owes_progress = false;
                    Some(Element::events(self.cursor, EventBatch::of(&[progress(self.cursor)])))
                }
                Phase::LiveChanges => match self.read_buffered_changes(self.cursor)? {
                    Published::Nothing => return Ok(None),
                    Published::Changes(events, read_to) => {
                        self.cursor = read_to;
                        let mut batch = EventBatch::default();
                        events.iter().for_each(|event| batch.push(&event.event));
                        self.wrap_batch_if_worth_sending(batch)
                    }
                    Published::Missed => {
                        self.phase = Phase::StoredChanges;
                        None
                    }
                },
            };
            if element.is_some() {
                self.reported_cursor = self.cursor;
                return Ok(element);
            }
        }
    }

    /// Starts sending a snapshot of the watched entries. If the watcher has already reached some revision (its cursor),
    /// returns a `Gap`. The `Gap` tells the watcher that it will not get the changes between that revision and the
    /// snapshot.
    fn begin_snapshot(&mut self) -> Result<Option<Element>, Fault> {
        // Skip the events published so far, because the snapshot will include their changes. The buffer of later
        // changes then starts without a hole.
        self.read_buffered_changes(Revision(u64::MAX))?;
        let snapshot = Snapshot::begin(&self.at)?;
        let gap = Element::gap(self.cursor, self.cursor, snapshot.revision());
        let buffer = Buffer { events: VecDeque::new(), bytes: self.at.read_ahead().charge(0), read_to: Revision(0) };
        self.phase = Phase::Snapshot(snapshot, Some(buffer));
        Ok((self.cursor != Revision(0)).then_some(gap))
    }

    fn read_next_stored_changes(&mut self) -> Result<Option<Element>, Fault> {
        let tables = self.at.shard.snapshot_tables();
        let view = reads::view(self.at.room_on_leader(), &tables)?;
        if !view.has_all_changes_after(self.cursor).map_err(broken)? {
            self.phase = Phase::NeedsSnapshot;
            return Ok(None);
        }
        let limits = ReadLimits { count: ELEMENT_EVENTS, bytes: ELEMENT_BYTES };
        let mut commits = CommitLookup::new(&self.at.shard, &tables, self.at.room);
        let (events, read_to) = commits.read_entry_change_events(&view, &self.selector, self.cursor, limits)?;
        self.cursor = read_to;
        if read_to >= view.revision {
            self.phase = Phase::LiveChanges;
        }
        Ok(self.wrap_batch_if_worth_sending(EventBatch::of(&events)))
    }

    fn buffer_changes_during_snapshot(&mut self) -> Result<(), Fault> {
        while let Phase::Snapshot(snapshot, Some(_)) = &self.phase {
            let published = self.read_buffered_changes(snapshot.revision())?;
            let Phase::Snapshot(_, kept) = &mut self.phase else { break };
            match (published, kept.as_mut()) {
                (Published::Nothing, _) => break,
                (Published::Changes(events, read_to), Some(buffer)) if buffer.has_room() => {
                    buffer.read_to = buffer.read_to.max(read_to);
                    let added: usize = events.iter().map(|event| event.event.len()).sum();
                    buffer.bytes.set(buffer.bytes.amount() + added);
                    buffer.events.extend(events);
                }
                _ => *kept = None,
            }
        }
        Ok(())
    }

    /// Reads the next changes of the watched keys from the in-memory event buffer. Skips changes up to revision
    /// `after`, because the watcher already has them.
    fn read_buffered_changes(&mut self, after: Revision) -> Result<Published, Fault> {
        let (mut read_to, mut events) = (after, Vec::new());
        let is_wanted = |event: &PublishedEvent| {
            read_to = read_to.max(event.cursor());
            match &event.about {
                EventSubject::Entry(key) => event.revision > after && self.selector.matches(key),
                _ => {
                    self.owes_progress = self.wants_progress;
                    false
                }
            }
        };
        match self.listening.take(ELEMENT_BYTES, is_wanted, &mut events) {
            Taken::Nothing => Ok(Published::Nothing),
            Taken::Some => Ok(Published::Changes(events, read_to)),
            Taken::Ended => Err(self.at.room_not_found()),
            Taken::Behind { .. } => {
                // The watcher fell behind and missed events, possibly including a `Progress` event. Send a new
                // `Progress` event if the watcher wants such events.
                self.owes_progress = self.wants_progress;
                Ok(Published::Missed)
            }
        }
    }

    /// Wraps the batch in a response for the watcher, or returns `None` if the batch is empty. An empty batch is still
    /// sent if the last revision reported to the watcher lags by `MAX_CURSOR_LAG` or more.
    fn wrap_batch_if_worth_sending(&self, batch: EventBatch) -> Option<Element> {
        let is_cursor_old = self.cursor.0 - self.reported_cursor.0 >= MAX_CURSOR_LAG;
        (is_cursor_old || !batch.is_empty()).then(|| Element::events(self.cursor, batch))
    }
}

/// Sends a `Progress` event to each of the room's state watchers that enabled progress events. Returns the room's
/// current revision. Each `Progress` event carries this revision or a later one.
pub async fn publish_progress_event(at: &SubscriptionContext) -> Result<Revision, Fault> {
    at.shard.read_barrier().await?;
    let revision = at.revision()?;
    // A change becomes readable in the store slightly before its event is published, so `revision` may include
    // unpublished changes. This second read barrier waits until they are published. Watchers then get those changes
    // before the `Progress` event.
    at.shard.read_barrier().await?;
    let marker = PublishedEvent {
        revision,
        commit_revision: Revision(0),
        origin: None,
        audience: Audience::All,
        about: EventSubject::Progress,
        ends_channel: false,
        event: EncodedEvent::of(&progress(revision)),
    };
    at.leading.hub.publish(at.room, Channel::State, [Arc::new(marker)]);
    Ok(revision)
}

fn progress(revision: Revision) -> v1::Event {
    v1::Event { revision: revision.0, kind: Some(v1::event::Kind::Progress(v1::Progress {})), ..Default::default() }
}
