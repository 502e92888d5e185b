//! Feeds. A feed delivers a room's events to one subscriber.
//!
//! A feed first registers with the leader's event hub, which buffers recent events in memory. Next, the feed reads from
//! storage the events that the subscriber has missed. The feed sends the `Live` marker to say that the subscriber has
//! caught up, and continues with events from the hub. If the hub evicts events before the feed has read them, the feed
//! reads from storage again. So the hub never waits for a slow subscriber, and keeps only a read position for each
//! subscriber.
//!
//! Whenever the subscriber's stream has capacity, it pulls one element from the feed: a batch of events, or a `Gap` or
//! `Live` marker. A pull never waits, and needs only a few reads per event. A batch holds about 64 KiB of events. It is
//! larger if a single event is larger, or if the events of one commit would otherwise be split. Slow work, such as
//! reading a large document, runs in a background task that wakes the stream when it is done.
//!
//! A new event is encoded once for all subscribers that have caught up. For each such subscriber, the event then costs
//! one shared pointer, and one copy of its bytes into the outgoing frame. A subscriber that is still catching up costs
//! one storage read and one encoding per event.
//!
//! ```text
//! CatchingUp -- storage has no more --> Live -- unread events evicted --> CatchingUp (no second `Live`)
//! any -- the document is deleted, the room is gone --> ended by a fault
//! ```

mod backlog;
mod document;
pub mod element;
mod ephemeral;
mod messages;
mod output;
mod participants;
pub mod place;
mod room;
mod state;
pub mod stream;
mod turns;

use std::sync::Arc;

use conclave_admission::Held;
use conclave_proto::v1::{self, ErrorReason};
use conclave_types::{Clocks, DocumentPath, JobId, KeyPrefix, KeySelector, Revision};
use tokio::sync::Notify;

use crate::faults::Fault;
use crate::memory::ENTRY_BYTES;
use crate::queues::consume::{Consume, Deliveries};
use crate::scope;
use crate::shard::time::ShardTime;
use crate::state::reads::commit_time_if_expiry_due;
use crate::wall_times::convert_events;

pub use element::{Element, ElementBody};
pub use output::{Follow, IfMissing};
pub use place::SubscriptionContext;
pub use room::Topics;
pub use state::publish_progress_event;
pub use turns::InMemoryDocumentPermits;

/// The kind of events that a feed delivers.
#[derive(Debug, Clone)]
pub enum Subject {
    /// Events of the whole room. If `topics` is empty, selects all kinds of event that the caller's token may read.
    Room {
        topics: Vec<v1::Topic>,
    },
    Messages,
    Ephemeral,
    Participants,
    Document {
        path: DocumentPath,
        /// The subscriber's state vector; used only if the subscriber gives no revision.
        vector: Clocks,
        create: bool,
    },
    /// Deliveries of a queue, for one of its consumers.
    Deliveries(Consume),
    Stream(Follow),
    Job(JobId),
    /// Changes of the files under a prefix.
    Files {
        prefix: KeyPrefix,
    },
    /// Entries of the key-value state.
    Entries {
        selector: KeySelector,
        wants_progress: bool,
    },
}

/// An open feed of events for one subscriber.
pub struct Feed {
    /// True once the subscriber was sent the `Live` marker, which says that it has received all past events.
    live: bool,
    kind: Kind,
    time: Arc<ShardTime>,
    _memory: Held,
}

enum Kind {
    Room(Box<room::RoomFeed>),
    Messages(messages::MessagesFeed),
    Ephemeral(ephemeral::EphemeralFeed),
    Participants(participants::ParticipantsFeed),
    Document(Box<document::DocumentFeed>),
    Deliveries(Deliveries),
    State(Box<state::StateFeed>),
    Output(Box<output::OutputFeed>),
}

/// Opens a feed, which reads one subscription's events after revision `after`. The feed notifies `wake` whenever
/// [`Feed::next`] may have something new to return.
pub async fn open(
    at: SubscriptionContext,
    subject: Subject,
    after: Revision,
    wake: Arc<Notify>,
) -> Result<Feed, Fault> {
    open_with_shared_document_permits(at, subject, after, wake, InMemoryDocumentPermits::default()).await
}

/// Opens a feed like [`open`]. All feeds of one stream share the permits in `turns`, which limit the memory that they
/// use to load documents.
pub async fn open_with_shared_document_permits(
    at: SubscriptionContext,
    subject: Subject,
    after: Revision,
    wake: Arc<Notify>,
    turns: InMemoryDocumentPermits,
) -> Result<Feed, Fault> {
    let time = at.leading.time.clone();
    let memory =
        at.shard.memory().connections.of(&at.claims).take_or_refuse(ENTRY_BYTES, ErrorReason::SubscriptionLimit)?;
    let kind = match subject {
        Subject::Room { topics } => {
            let topics = room::Topics::of(&at.claims, &topics)?;
            at.check_room_had_revision(after).await?;
            Kind::Room(Box::new(room::RoomFeed::open(at, topics, after, wake)))
        }
        Subject::Files { prefix } => {
            let topics = Topics { file_prefix: Some(prefix), ..Topics::of(&at.claims, &[v1::Topic::Files])? };
            at.check_room_had_revision(after).await?;
            Kind::Room(Box::new(room::RoomFeed::open(at, topics, after, wake)))
        }
        Subject::Messages => {
            scope::check_may_read_messages(&at.claims)?;
            at.check_room_had_revision(after).await?;
            Kind::Messages(messages::MessagesFeed::open(at, after, wake))
        }
        Subject::Ephemeral => {
            scope::check_may_read_messages(&at.claims)?;
            at.check_room_has_reached_revision(Revision(0)).await?;
            Kind::Ephemeral(ephemeral::EphemeralFeed::open(at, wake))
        }
        Subject::Participants => {
            scope::check_may_list_participants(&at.claims)?;
            at.check_room_has_reached_revision(Revision(0)).await?;
            Kind::Participants(participants::ParticipantsFeed::open(at, wake))
        }
        Subject::Document { path, vector, create } => {
            scope::check_may_open_document(&at.claims, &path)?;
            at.check_room_had_revision(after).await?;
            Kind::Document(Box::new(document::DocumentFeed::open(at, path, vector, create, after, wake, turns).await?))
        }
        Subject::Entries { selector, wants_progress } => {
            scope::check_may_read_key_or_prefix(&at.claims, &selector)?;
            // A revision that the room skipped is no error here, because the watcher gets a gap and a snapshot.
            at.check_room_has_reached_revision(after).await?;
            commit_time_if_expiry_due(at.room_on_leader()).await?;
            Kind::State(Box::new(state::StateFeed::open(at, selector, wants_progress, after, wake)))
        }
        Subject::Stream(follow) => {
            at.check_room_had_revision(after).await?;
            Kind::Output(Box::new(output::OutputFeed::of_stream(at, follow, after, &wake)?))
        }
        Subject::Job(id) => {
            at.check_room_has_reached_revision(Revision(0)).await?;
            Kind::Output(Box::new(output::OutputFeed::of_job(at, id, &wake)?))
        }
        Subject::Deliveries(asked) => {
            scope::check_may_receive_from_queue(&at.claims, &asked.queue)?;
            at.check_room_has_reached_revision(Revision(0)).await?;
            if !asked.create {
                at.check_queue_exists(&asked.queue)?;
            }
            Kind::Deliveries(Deliveries::begin(at, asked, wake))
        }
    };
    Ok(Feed { live: false, time, kind, _memory: memory })
}

impl Feed {
    /// Returns the position for a [mark](conclave_proto::envelope::MARKS_HEADER), if one is due.
    pub fn position_at_end(&self) -> Option<u64> {
        match &self.kind {
            _ if !self.live => None,
            Kind::Room(feed) => feed.position_at_end(),
            Kind::Participants(feed) => feed.position_at_end(),
            Kind::Document(feed) => feed.position_at_end(),
            Kind::Messages(_) | Kind::Ephemeral(_) | Kind::Deliveries(_) | Kind::State(_) | Kind::Output(_) => None,
        }
    }

    /// Returns the subscription's next message, if one is ready: a batch of events, a `Gap` (events were missed) or a
    /// `Live` (the subscriber has caught up). An error ends the subscription.
    pub fn next(&mut self) -> Result<Option<Element>, Fault> {
        let mut next = self.next_in_shard_time()?;
        if let Some(Element { body: ElementBody::Events(batch), .. }) = &mut next {
            convert_events(self.time.offset(), batch);
        }
        Ok(next)
    }

    fn next_in_shard_time(&mut self) -> Result<Option<Element>, Fault> {
        let next = match &mut self.kind {
            Kind::Room(feed) => feed.next(),
            Kind::Messages(feed) => feed.next(),
            Kind::Ephemeral(feed) => feed.next(),
            Kind::Participants(feed) => feed.next(),
            Kind::Document(feed) => feed.next(),
            Kind::State(feed) => feed.next(),
            // Return early, so that a subscription to queue deliveries is never marked as live (caught up). A live
            // subscription would delay the session's replies until it has sent its events. Replies need not wait for
            // deliveries, because deliveries are not part of the room's history.
            Kind::Deliveries(feed) => return feed.next(),
            Kind::Output(feed) => return feed.next(),
        }?;
        self.live |= matches!(&next, Some(Element { body: ElementBody::Live(_), .. }));
        Ok(next)
    }

    /// True once the feed has sent the `Live` marker, which tells the subscriber that it has caught up. After `Live`, a
    /// subscriber that makes a change receives the change's event before the reply to its request.
    pub fn has_caught_up(&self) -> bool {
        self.live
    }

    /// True if [`Feed::next`] may have something to deliver, such as a batch of events. Cheap to call.
    pub fn is_pending(&self) -> bool {
        match &self.kind {
            Kind::Room(feed) => feed.is_pending(),
            Kind::Messages(feed) => feed.is_pending(),
            Kind::Ephemeral(feed) => feed.is_pending(),
            Kind::Participants(feed) => feed.is_pending(),
            Kind::Document(feed) => feed.is_pending(),
            Kind::State(feed) => feed.is_pending(),
            Kind::Output(feed) => feed.is_pending(),
            Kind::Deliveries(feed) => feed.is_pending(),
        }
    }

    /// True while the feed reads a document from storage, or waits for a permit to read one. During that time,
    /// [`Feed::next`] may return nothing although the subscriber is still missing events.
    pub fn is_behind(&self) -> bool {
        match &self.kind {
            Kind::Document(feed) => feed.is_behind(),
            Kind::Room(_)
            | Kind::Messages(_)
            | Kind::Ephemeral(_)
            | Kind::Participants(_)
            | Kind::Deliveries(_)
            | Kind::State(_)
            | Kind::Output(_) => false,
        }
    }

    /// True if the stream or job has ended, and the subscriber has been told.
    pub fn is_finished(&self) -> bool {
        matches!(&self.kind, Kind::Output(feed) if feed.is_finished())
    }

    pub fn into_deliveries(self) -> Option<Deliveries> {
        if let Kind::Deliveries(feed) = self.kind { Some(feed) } else { None }
    }

    /// Raises a queue consumer's limit on unacknowledged deliveries by `events`. Other kinds of subscription ignore the
    /// call, because they have no such limit: they send events as fast as the client reads them.
    pub fn credit(&self, events: u32) {
        if let Kind::Deliveries(feed) = &self.kind {
            feed.widen(events);
        }
    }
}
