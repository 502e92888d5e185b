//! Feeds: what happens in a room, brought to one who follows it.
//!
//! A feed joins its channel of the hub, then reads from storage what lies behind its cursor, says `Live`, and goes on
//! with the channel. One that falls behind the channel's ring reads from storage again from where it was. So a follower
//! that is slow, or does not read at all, holds up nobody: nothing is kept for it but a position.
//!
//! A feed is pulled, one element at a time, by whoever has room for one; it never waits. Work of a pull is bounded: at
//! most 64 KiB of events (or one larger event) and a few reads for each. Where waiting is needed, as for a large
//! document, a task of the shard does it and wakes the puller.
//!
//! Budget of a delivered event: encoded once for all followers; for each of them a pointer in a batch, and one copy of
//! its bytes into the frame that is written. Catching up costs one read and one encoding of each event.
//!
//! ```text
//! CatchingUp -- storage has no more --> Live -- the ring has moved past --> CatchingUp (no second `Live`)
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
pub mod stream;
mod turns;

use std::sync::Arc;

use conclave_proto::v1;
use conclave_types::{Clocks, DocumentPath, Revision};
use tokio::sync::Notify;

use crate::faults::Fault;
use crate::queues::consume::{Consume, Deliveries};
use crate::scope;

pub use element::{Element, ElementBody};
pub use place::FeedPlace;
pub use room::Topics;
pub use turns::Turns;

/// What a feed brings.
#[derive(Debug, Clone)]
pub enum Subject {
    /// Empty topics: all that the claims allow.
    Room {
        topics: Vec<v1::Topic>,
    },
    Messages,
    Ephemeral,
    Participants,
    Document {
        path: DocumentPath,
        /// What the follower has of it; counts when it names no revision.
        vector: Clocks,
        create: bool,
    },
    /// Deliveries of a queue, for one of its consumers.
    Deliveries(Consume),
}

/// A feed that was opened.
pub struct Feed {
    /// `Live` was sent.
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
}

/// Opens a feed for all after a revision. `wake` is notified whenever [`Feed::next`] may have something again.
pub async fn open(at: FeedPlace, subject: Subject, after: Revision, wake: Arc<Notify>) -> Result<Feed, Fault> {
    open_in_turn(at, subject, after, wake, Turns::default()).await
}

/// As [`open`], for one of many feeds of a stream, which take turns at what needs memory.
pub async fn open_in_turn(
    at: FeedPlace,
    subject: Subject,
    after: Revision,
    wake: Arc<Notify>,
    turns: Turns,
) -> Result<Feed, Fault> {
    let kind = match subject {
        Subject::Room { topics } => {
            let topics = room::Topics::of(&at.claims, &topics)?;
            at.cursor_is_known(after).await?;
            Kind::Room(Box::new(room::RoomFeed::open(at, topics, after, wake)))
        }
        Subject::Messages => {
            scope::messaging_read(&at.claims)?;
            at.cursor_is_known(after).await?;
            Kind::Messages(messages::MessagesFeed::open(at, after, wake))
        }
        Subject::Ephemeral => {
            scope::messaging_read(&at.claims)?;
            at.cursor_is_known(Revision(0)).await?;
            Kind::Ephemeral(ephemeral::EphemeralFeed::open(at, wake))
        }
        Subject::Participants => {
            scope::participants_list(&at.claims)?;
            at.cursor_is_known(Revision(0)).await?;
            Kind::Participants(participants::ParticipantsFeed::open(at, wake))
        }
        Subject::Document { path, vector, create } => {
            scope::document_open(&at.claims, &path)?;
            at.cursor_is_known(after).await?;
            Kind::Document(Box::new(document::DocumentFeed::open(at, path, vector, create, after, wake, turns).await?))
        }
        Subject::Deliveries(asked) => {
            scope::queue_receive(&at.claims, &asked.queue)?;
            at.cursor_is_known(Revision(0)).await?;
            if !asked.create {
                at.queue_is_there(&asked.queue)?;
            }
            Kind::Deliveries(Deliveries::begin(at, asked, wake))
        }
    };
    Ok(Feed { live: false, kind })
}

impl Feed {
    /// The next element, if there is one now. An error ends the feed.
    pub fn next(&mut self) -> Result<Option<Element>, Fault> {
        let next = match &mut self.kind {
            Kind::Room(feed) => feed.next(),
            Kind::Messages(feed) => feed.next(),
            Kind::Ephemeral(feed) => feed.next(),
            Kind::Participants(feed) => feed.next(),
            Kind::Document(feed) => feed.next(),
            // No history of the room: nothing waits for it.
            Kind::Deliveries(feed) => return feed.next(),
        }?;
        self.live |= matches!(&next, Some(Element { body: ElementBody::Live(_), .. }));
        Ok(next)
    }

    /// Whether the follower was told that it has all: from then on it is told of a change before it is told that the
    /// change happened.
    pub fn is_live(&self) -> bool {
        self.live
    }

    /// Whether [`Feed::next`] may have something. Cheap.
    pub fn is_pending(&self) -> bool {
        match &self.kind {
            Kind::Room(feed) => feed.is_pending(),
            Kind::Messages(feed) => feed.is_pending(),
            Kind::Ephemeral(feed) => feed.is_pending(),
            Kind::Participants(feed) => feed.is_pending(),
            Kind::Document(feed) => feed.is_pending(),
            Kind::Deliveries(feed) => feed.is_pending(),
        }
    }

    /// Whether what was already told to others may still be missing here although [`Feed::next`] has nothing: a document
    /// is read by a task, or waits for its turn.
    pub fn is_behind(&self) -> bool {
        match &self.kind {
            Kind::Document(feed) => feed.is_behind(),
            Kind::Room(_) | Kind::Messages(_) | Kind::Ephemeral(_) | Kind::Participants(_) | Kind::Deliveries(_) => {
                false
            }
        }
    }

    pub fn into_deliveries(self) -> Option<Deliveries> {
        if let Kind::Deliveries(feed) = self.kind { Some(feed) } else { None }
    }

    /// Widens the window of a consumer; means nothing to other feeds, whose pace is the stream's.
    pub fn credit(&self, events: u32) {
        if let Kind::Deliveries(feed) = &self.kind {
            feed.widen(events);
        }
    }
}
