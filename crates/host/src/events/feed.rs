//! Feeds, each of which delivers a room's events to one subscriber.
//!
//! A feed first registers with the leader's event hub, which buffers recent events in memory. It then reads the events
//! after its cursor from storage, sends the `Live` marker, and continues from the hub. If events leave the hub's ring
//! buffer before the feed has read them, it goes back to storage. A slow subscriber therefore blocks no other: the hub
//! keeps only its position.
//!
//! The stream pulls one element (a batch of events or a marker) at a time when it has capacity, and a pull never waits.
//! A pull returns at most 64 KiB of events (or one larger event) and needs a few reads per event. Slow work, such as
//! reading a large document, runs in a shard task that wakes the stream.
//!
//! Cost of a delivered event: one encoding for all subscribers, plus one pointer and one copy into the outgoing frame
//! per subscriber. Catching up costs one read and one encoding per event.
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
mod participants;
pub mod place;
mod room;
mod state;
pub mod stream;
mod turns;

use std::sync::Arc;

use conclave_proto::v1;
use conclave_types::{Clocks, DocumentPath, KeySelector, Revision};
use tokio::sync::Notify;

use crate::faults::Fault;
use crate::queues::consume::{Consume, Deliveries};
use crate::scope;
use crate::state::reads::commit_time_if_entries_expired;

pub use element::{Element, ElementBody};
pub use place::FeedContext;
pub use room::Topics;
pub use state::publish_progress;
pub use turns::DocumentPermits;

/// The kind of events that a feed delivers.
#[derive(Debug, Clone)]
pub enum Subject {
    /// Events of the whole room. An empty `topics` selects all topics that the claims allow.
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
    /// Entries of the key-value state.
    Entries {
        selector: KeySelector,
        wants_progress: bool,
    },
}

/// An open feed of events for one subscriber.
pub struct Feed {
    /// True once the `Live` marker was sent.
    live: bool,
    kind: Kind,
}

enum Kind {
    Room(Box<room::RoomFeed>),
    Messages(messages::MessagesFeed),
    Ephemeral(ephemeral::EphemeralFeed),
    Participants(participants::ParticipantsFeed),
    Document(Box<document::DocumentFeed>),
    Deliveries(Deliveries),
    State(Box<state::StateFeed>),
}

/// Opens a feed of the events after revision `after`. `wake` is notified whenever [`Feed::next`] may have a new
/// element.
pub async fn open(at: FeedContext, subject: Subject, after: Revision, wake: Arc<Notify>) -> Result<Feed, Fault> {
    open_with_permits(at, subject, after, wake, DocumentPermits::default()).await
}

/// Opens a feed like [`open`], sharing `turns` with the stream's other feeds to limit their memory use.
pub async fn open_with_permits(
    at: FeedContext,
    subject: Subject,
    after: Revision,
    wake: Arc<Notify>,
    turns: DocumentPermits,
) -> Result<Feed, Fault> {
    let kind = match subject {
        Subject::Room { topics } => {
            let topics = room::Topics::of(&at.claims, &topics)?;
            at.check_cursor(after).await?;
            Kind::Room(Box::new(room::RoomFeed::open(at, topics, after, wake)))
        }
        Subject::Messages => {
            scope::check_may_read_messages(&at.claims)?;
            at.check_cursor(after).await?;
            Kind::Messages(messages::MessagesFeed::open(at, after, wake))
        }
        Subject::Ephemeral => {
            scope::check_may_read_messages(&at.claims)?;
            at.check_cursor(Revision(0)).await?;
            Kind::Ephemeral(ephemeral::EphemeralFeed::open(at, wake))
        }
        Subject::Participants => {
            scope::check_may_list_participants(&at.claims)?;
            at.check_cursor(Revision(0)).await?;
            Kind::Participants(participants::ParticipantsFeed::open(at, wake))
        }
        Subject::Document { path, vector, create } => {
            scope::check_may_open_document(&at.claims, &path)?;
            at.check_cursor(after).await?;
            Kind::Document(Box::new(document::DocumentFeed::open(at, path, vector, create, after, wake, turns).await?))
        }
        Subject::Entries { selector, wants_progress } => {
            scope::check_may_read_selected(&at.claims, &selector)?;
            at.check_cursor(after).await?;
            commit_time_if_entries_expired(at.on_leader()).await?;
            Kind::State(Box::new(state::StateFeed::open(at, selector, wants_progress, after, wake)))
        }
        Subject::Deliveries(asked) => {
            scope::check_may_receive_from_queue(&at.claims, &asked.queue)?;
            at.check_cursor(Revision(0)).await?;
            if !asked.create {
                at.check_queue_exists(&asked.queue)?;
            }
            Kind::Deliveries(Deliveries::begin(at, asked, wake))
        }
    };
    Ok(Feed { live: false, kind })
}

impl Feed {
    /// Returns the next element if one is ready. An error ends the feed.
    pub fn next(&mut self) -> Result<Option<Element>, Fault> {
        let next = match &mut self.kind {
            Kind::Room(feed) => feed.next(),
            Kind::Messages(feed) => feed.next(),
            Kind::Ephemeral(feed) => feed.next(),
            Kind::Participants(feed) => feed.next(),
            Kind::Document(feed) => feed.next(),
            Kind::State(feed) => feed.next(),
            // Return early, so that a feed of queue deliveries is never marked as live. Replies wait for the events of
            // live feeds, but need not wait for deliveries, which are not part of the room's history.
            Kind::Deliveries(feed) => return feed.next(),
        }?;
        self.live |= matches!(&next, Some(Element { body: ElementBody::Live(_), .. }));
        Ok(next)
    }

    /// True once the subscriber was sent the `Live` marker, which says that it has caught up. From then on, the event
    /// for a change is sent before the reply to the request that made the change.
    pub fn is_live(&self) -> bool {
        self.live
    }

    /// True if [`Feed::next`] may have an element. Cheap to call.
    pub fn is_pending(&self) -> bool {
        match &self.kind {
            Kind::Room(feed) => feed.is_pending(),
            Kind::Messages(feed) => feed.is_pending(),
            Kind::Ephemeral(feed) => feed.is_pending(),
            Kind::Participants(feed) => feed.is_pending(),
            Kind::Document(feed) => feed.is_pending(),
            Kind::State(feed) => feed.is_pending(),
            Kind::Deliveries(feed) => feed.is_pending(),
        }
    }

    /// True while the feed reads a document from storage, or waits to do so. [`Feed::next`] then returns nothing,
    /// although published events may still be undelivered.
    pub fn is_behind(&self) -> bool {
        match &self.kind {
            Kind::Document(feed) => feed.is_behind(),
            Kind::Room(_)
            | Kind::Messages(_)
            | Kind::Ephemeral(_)
            | Kind::Participants(_)
            | Kind::Deliveries(_)
            | Kind::State(_) => false,
        }
    }

    pub fn into_deliveries(self) -> Option<Deliveries> {
        if let Kind::Deliveries(feed) = self.kind { Some(feed) } else { None }
    }

    /// Lets a queue consumer hold `events` more deliveries at once. Other kinds of feed ignore this, because they are
    /// limited only by how fast the client reads the stream.
    pub fn credit(&self, events: u32) {
        if let Kind::Deliveries(feed) = &self.kind {
            feed.widen(events);
        }
    }
}
