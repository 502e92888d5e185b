//! Reads as much of a server stream's responses as sharing needs. The events themselves stay encoded.

use bytes::Bytes;
use conclave_proto::envelope::MARK_VECTOR;
use conclave_proto::v1::Live;
use prost::{DecodeError, Message};

use crate::frames::Run;

/// Size up to which batches are joined, as on a host.
const JOINED_BYTES: usize = 64 << 10;

/// A response of any streaming method, all of which use these field numbers.
#[derive(Clone, PartialEq, Message)]
pub struct Element {
    #[prost(uint64, tag = "2")]
    pub revision: u64,
    #[prost(bytes = "bytes", optional, tag = "12")]
    pub batch: Option<Bytes>,
    #[prost(bytes = "bytes", optional, tag = "14")]
    pub live: Option<Bytes>,
}

/// The state of a watcher that has all published events. Equal watchers at one mark get the same events from there on.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Mark {
    pub position: u64,
    /// Tells a watcher apart that has read from storage what is not published yet.
    pub revision: u64,
}

#[derive(Message)]
struct Batch {
    #[prost(bytes = "bytes", repeated, tag = "1")]
    events: Vec<Bytes>,
}

#[derive(Message)]
struct Event {
    #[prost(uint64, tag = "1")]
    revision: u64,
}

impl Element {
    /// A malformed response has neither `batch` nor `live`, like a gap.
    pub fn all_of(run: &Run) -> impl Iterator<Item = Element> {
        run.messages().map(|message| Element::decode(run.payload_bytes(message)).unwrap_or_default())
    }

    pub fn mark(&self) -> Option<Mark> {
        let live = Live::decode(self.live.clone()?).ok().filter(|live| live.state_vector == MARK_VECTOR)?;
        Some(Mark { position: live.revision, revision: self.revision })
    }

    /// Removes the events up to `cursor`. A cursor never lies inside a commit, so commits stay whole.
    pub fn after(self, cursor: u64) -> Result<Element, DecodeError> {
        let mut events = Vec::new();
        for event in Batch::decode(self.batch.unwrap_or_default())?.events {
            if Event::decode(event.clone())?.revision > cursor {
                events.push(event);
            }
        }
        Ok(Element { batch: Some(Batch { events }.encode_to_vec().into()), ..self })
    }

    /// Joins consecutive small batches, because a watcher's cost depends mostly on their number.
    pub fn join(elements: Vec<Element>) -> impl Iterator<Item = Element> {
        let mut joined: Vec<(u64, Vec<u8>)> = Vec::new();
        for element in elements {
            let batch = element.batch.unwrap_or_default();
            match joined.last_mut() {
                Some((revision, events)) if events.len() + batch.len() <= JOINED_BYTES => {
                    *revision = element.revision.max(*revision);
                    events.extend_from_slice(&batch);
                }
                _ => joined.push((element.revision, batch.to_vec())),
            }
        }
        joined.into_iter().map(|(revision, events)| Element { revision, batch: Some(events.into()), live: None })
    }
}
