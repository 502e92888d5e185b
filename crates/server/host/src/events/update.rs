//! Encodes a document update as one event, or as several parts if it is large.

use conclave_proto::events::EncodedEvent;
use conclave_proto::v1::event::Kind;
use conclave_proto::{time, v1};
use conclave_types::{DocumentPath, ParticipantName, Revision, Timestamp};

/// Maximum update bytes per event; a larger update is split into parts of this size.
pub const PART_BYTES: usize = 256 << 10;
/// Upper bound on an event's size, not counting the Yjs update and the document's path.
const AROUND_UPDATE_BYTES: usize = 256;

/// An update of a document.
#[derive(Debug, Clone)]
pub struct Update {
    pub revision: Revision,
    pub time: Timestamp,
    pub participant: Option<ParticipantName>,
    pub path: DocumentPath,
    pub bytes: bytes::Bytes,
    /// True if `bytes` holds the whole document up to `revision`; false if `bytes` holds one update from a client.
    pub state: bool,
}

impl Update {
    /// Encodes the update as one event, or as one event per part if the update exceeds [`PART_BYTES`].
    pub fn events(&self) -> Vec<EncodedEvent> {
        match self.bytes.len() {
            0..=PART_BYTES => vec![self.event()],
            bytes => (0..bytes.div_ceil(PART_BYTES) as u32).map(|part| self.part(part)).collect(),
        }
    }

    pub fn event(&self) -> EncodedEvent {
        let participant = self.participant.as_ref().map_or("", |name| name.as_str());
        let (revision, path) = (self.revision.0, self.path.as_str());
        EncodedEvent::document_update(revision, self.time, participant, path, &self.bytes, self.state)
    }

    pub fn part(&self, part: u32) -> EncodedEvent {
        let from = part as usize * PART_BYTES;
        let to = self.bytes.len().min(from + PART_BYTES);
        let update = v1::DocumentUpdate {
            document: self.path.to_string(),
            update: self.bytes.slice(from..to),
            state: self.state,
            part,
            more: to < self.bytes.len(),
        };
        EncodedEvent::of(&v1::Event {
            commit_revision: 0,
            revision: self.revision.0,
            time: Some(time::timestamp(self.time)),
            participant: self.participant.as_ref().map(ParticipantName::to_string).unwrap_or_default(),
            kind: Some(Kind::DocumentUpdate(update)),
        })
    }

    /// Returns the approximate size of this update's event in a batch.
    pub fn estimated_event_bytes(&self) -> usize {
        self.bytes.len() + self.path.as_str().len() + AROUND_UPDATE_BYTES
    }
}
