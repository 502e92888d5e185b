//! Delivers all events of a room to one subscriber, in revision order.
//!
//! The feed first reads the events that the subscriber missed from storage ([`history`]). Next, the feed sends the
//! room's participants and the `Live` marker, which says that the subscriber has caught up. From there on, the feed
//! forwards new events that match the subscriber's topics and permissions.

mod history;
mod topics;

use std::sync::Arc;

use bytes::Bytes;
use conclave_types::Revision;
use tokio::sync::Notify;

use super::backlog::{Backlog, Next};
use super::element::{Cursor, ELEMENT_BYTES, Element, ElementBody};
use super::participants::PresenceEvents;
use super::place::SubscriptionContext;
use crate::events::hub::{Channel, EventSubject, ListenerHandle, PublishedEvent, Taken};
use crate::faults::Fault;

use history::History;
pub use topics::Topics;

pub struct RoomFeed {
    at: SubscriptionContext,
    topics: Topics,
    listening: ListenerHandle,
    /// Source of the events about participants. `None` if the subscriber did not select that topic.
    presence: Option<PresenceEvents>,
    cursor: Cursor,
    phase: Phase,
    said_live: bool,
}

enum Phase {
    /// Reading from storage the events that the subscriber has not been sent yet.
    CatchingUp {
        history: Option<Box<History>>,
        backlog: Backlog,
    },
    Following,
}

impl Phase {
    fn behind() -> Phase {
        Phase::CatchingUp { history: None, backlog: Backlog::default() }
    }
}

impl RoomFeed {
    /// Opens the stream of a room's events. Subscribes to live events before reading older ones from storage, so that
    /// no event published in between is missed.
    pub fn open(at: SubscriptionContext, topics: Topics, after: Revision, wake: Arc<Notify>) -> Self {
        let listening = at.join(Channel::Room, &wake);
        let presence = topics.participants.then(|| PresenceEvents::open(&at, &wake));
        let cursor = Cursor::at(after);
        RoomFeed { at, topics, listening, presence, cursor, phase: Phase::behind(), said_live: false }
    }

    pub fn is_pending(&self) -> bool {
        let presence = self.presence.as_ref().is_some_and(PresenceEvents::is_pending);
        matches!(self.phase, Phase::CatchingUp { .. }) || !self.said_live || presence || self.listening.is_pending()
    }

    /// Both channels were at their ends at one moment, so the sum orders these states.
    pub fn position_at_end(&self) -> Option<u64> {
        let presence = self.presence.as_ref().map_or(Some(0), PresenceEvents::position_at_end)?;
        Some(presence + self.listening.position_at_end().filter(|_| matches!(self.phase, Phase::Following))?)
    }

    pub fn next(&mut self) -> Result<Option<Element>, Fault> {
        loop {
            if let Phase::CatchingUp { .. } = &self.phase {
                if let Some(element) = self.catch_up()? {
                    return Ok(Some(element));
                }
                continue;
            }
            if let Some(presence) = &mut self.presence
                && let Some(batch) = presence.next(&self.at)?
            {
                return Ok(Some(Element::events(self.cursor.sent(), batch)));
            }
            if !self.said_live {
                self.said_live = true;
                return Ok(Some(Element::live(self.cursor.sent(), Bytes::new())));
            }
            let mut taken = Vec::new();
            match self.listening.take(
                ELEMENT_BYTES,
                |event| self.topics.want(&event.about, &self.at.claims),
                &mut taken,
            ) {
                Taken::Nothing => return Ok(None),
                Taken::Ended => return Err(self.at.room_not_found()),
                Taken::Behind { .. } => self.phase = Phase::behind(),
                Taken::Some => {
                    let batch = match self.find_half_hidden_rename(&taken) {
                        // The subscriber must not get the hidden path, and needs the content of a document that is new to
                        // it. So send only the events that precede the rename. The rest is then read from storage.
                        Some(at) => {
                            self.phase = Phase::behind();
                            self.cursor.batch(&taken[..at])
                        }
                        None => self.cursor.batch(&taken),
                    };
                    if !batch.is_empty() {
                        return Ok(Some(Element::events(self.cursor.sent(), batch)));
                    }
                }
            }
        }
    }

    /// Finds the first rename of which the subscriber may open only one path. Returns the index in `taken` of the first
    /// event that has the same revision as that rename.
    fn find_half_hidden_rename(&self, taken: &[Arc<PublishedEvent>]) -> Option<usize> {
        let may_open = |path| self.at.claims.may_open_document(path);
        let place = taken.iter().position(|event| match &event.about {
            EventSubject::Renamed { from, to } => event.revision > self.cursor.stored && may_open(from) != may_open(to),
            _ => false,
        })?;
        // The events of one revision are sent together or not at all.
        let revision = taken[place].revision;
        taken.iter().position(|event| event.revision == revision)
    }

    /// Reads from storage and returns the next batch of events, or a `Gap` notice for events that are no longer stored.
    /// Returns `None` if the subscriber has caught up, or if this call found no events to send.
    fn catch_up(&mut self) -> Result<Option<Element>, Fault> {
        let Phase::CatchingUp { history, backlog } = &mut self.phase else { return Ok(None) };
        let reading = match history {
            Some(reading) => reading,
            None => {
                let begun = History::begin(&self.at, &self.topics, self.cursor.sent())?;
                history.insert(Box::new(begun))
            }
        };
        if backlog.is_empty() && !reading.is_done() {
            reading.read(&self.at, &self.topics, backlog)?;
        }
        let before = self.cursor.sent();
        let body = backlog.next();
        let sent = backlog.revision_before_first_buffered_event().unwrap_or(reading.last_read_revision()).max(before);
        self.cursor = Cursor::at(sent);
        if backlog.is_empty() && reading.is_done() {
            self.phase = Phase::Following;
        }
        Ok(body.map(|body| match body {
            Next::Events(batch) => Element::events(sent, batch),
            Next::Gap(gap) => Element { revision: sent.0, body: ElementBody::Gap(gap) },
        }))
    }
}
