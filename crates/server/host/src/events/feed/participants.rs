//! Tells a subscriber which participants are present in a room. The subscriber first gets the full list, and then each
//! change. A subscriber that missed changes gets the full list again.

use std::sync::Arc;

use conclave_proto::events::{EncodedEvent, EventBatch};
use conclave_proto::v1;
use conclave_proto::v1::event::Kind;
use conclave_types::Revision;
use prost::Message;
use tokio::sync::Notify;

use super::element::{Cursor, ELEMENT_BYTES, Element};
use super::place::SubscriptionContext;
use crate::events::hub::{Channel, ListenerHandle, Taken};
use crate::faults::Fault;

const NO_REVISION: Revision = Revision(0);
/// Maximum bytes in the initial list of participants. Participants that do not fit follow as `Attached` events, so that
/// no frame is too large.
const SNAPSHOT_BYTES: usize = 256 << 10;

pub struct ParticipantsFeed {
    at: SubscriptionContext,
    presence: PresenceEvents,
    said_live: bool,
}

impl ParticipantsFeed {
    pub fn open(at: SubscriptionContext, wake: Arc<Notify>) -> Self {
        let presence = PresenceEvents::open(&at, &wake);
        ParticipantsFeed { at, presence, said_live: false }
    }

    pub fn is_pending(&self) -> bool {
        !self.said_live || self.presence.is_pending()
    }

    pub fn position_at_end(&self) -> Option<u64> {
        self.presence.position_at_end()
    }

    pub fn next(&mut self) -> Result<Option<Element>, Fault> {
        match self.presence.next(&self.at)? {
            Some(batch) => Ok(Some(Element::events(NO_REVISION, batch))),
            None if !self.said_live => {
                self.said_live = true;
                Ok(Some(Element::live(NO_REVISION, bytes::Bytes::new())))
            }
            None => Ok(None),
        }
    }
}

/// Produces the events that say which participants are present in a room. Every subscription that includes participants
/// uses this type.
pub struct PresenceEvents {
    listening: ListenerHandle,
    missed: bool,
    /// `Attached` events still to be sent, for the participants that did not fit in the initial list of participants.
    rest: Vec<EncodedEvent>,
}

impl PresenceEvents {
    pub fn open(at: &SubscriptionContext, wake: &Arc<Notify>) -> Self {
        PresenceEvents { listening: at.join(Channel::Participants, wake), missed: true, rest: Vec::new() }
    }

    pub fn is_pending(&self) -> bool {
        self.missed || !self.rest.is_empty() || self.listening.is_pending()
    }

    pub fn position_at_end(&self) -> Option<u64> {
        self.listening.position_at_end().filter(|_| !self.missed && self.rest.is_empty())
    }

    pub fn next(&mut self, at: &SubscriptionContext) -> Result<Option<EventBatch>, Fault> {
        if self.missed {
            self.missed = false;
            return Ok(Some(self.snapshot(at)));
        }
        if !self.rest.is_empty() {
            return Ok(Some(self.next_batch_of_remaining_participants()));
        }
        loop {
            let mut taken = Vec::new();
            match self.listening.take(ELEMENT_BYTES, |_| true, &mut taken) {
                Taken::Nothing => return Ok(None),
                Taken::Ended => return Err(at.room_not_found()),
                Taken::Behind { .. } => return Ok(Some(self.snapshot(at))),
                Taken::Some if taken.is_empty() => {}
                Taken::Some => return Ok(Some(Cursor::at(NO_REVISION).batch(&taken))),
            }
        }
    }

    /// Returns the list of the participants that are present now. Later events may repeat a change that the list
    /// already includes, which is harmless.
    fn snapshot(&mut self, at: &SubscriptionContext) -> EventBatch {
        let mut participants = at.leading.presence.snapshot(at.room, at.listener);
        let mut bytes = 0;
        let fits = participants.iter().take_while(|participant| {
            bytes += participant.encoded_len();
            bytes <= SNAPSHOT_BYTES
        });
        let rest = participants.split_off(fits.count());
        let attached = |participant| {
            let kind = v1::participant_change::Kind::Attached.into();
            let change = v1::ParticipantChange { kind, participant: Some(participant) };
            EncodedEvent::of(&v1::Event { kind: Some(Kind::ParticipantChange(change)), ..Default::default() })
        };
        // Store the remaining participants in reverse order, because they are popped from the end of the vector.
        self.rest = rest.into_iter().rev().map(attached).collect();
        let snapshot = Kind::ParticipantSnapshot(v1::ParticipantSnapshot { participants });
        EventBatch::of(&[v1::Event { kind: Some(snapshot), ..Default::default() }])
    }

    fn next_batch_of_remaining_participants(&mut self) -> EventBatch {
        let mut batch = EventBatch::default();
        while let Some(event) = self.rest.pop_if(|event| batch.is_empty() || batch.len() + event.len() <= ELEMENT_BYTES)
        {
            batch.push(&event);
        }
        batch
    }
}
