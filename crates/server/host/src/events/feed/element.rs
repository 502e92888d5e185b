//! Defines the elements (batches of events, and markers) that a subscription delivers, and the cursor that tracks the
//! subscription's position.

use std::sync::Arc;

use conclave_proto::events::EventBatch;
use conclave_proto::v1;
use conclave_types::Revision;

use crate::events::hub::PublishedEvent;

/// Maximum bytes of events in one batch that a feed returns, unless a single event or one commit needs more.
pub const ELEMENT_BYTES: usize = 64 << 10;
/// Maximum number of events that a subscription reads from storage for one batch.
pub const ELEMENT_EVENTS: usize = 256;

/// One message of a subscription: a batch of events, a `Gap` (events were missed) or a `Live` (the subscriber has
/// caught up).
#[derive(Debug)]
pub struct Element {
    /// Revision from which the subscriber can resume after it has received this batch of events or this marker. The
    /// subscriber then has all events up to this revision. 0 if no such revision is known yet.
    pub revision: u64,
    pub body: ElementBody,
}

#[derive(Debug)]
pub enum ElementBody {
    Events(EventBatch),
    Gap(v1::Gap),
    Live(v1::Live),
}

impl Element {
    pub fn live(revision: Revision, state_vector: bytes::Bytes) -> Element {
        let live = v1::Live { revision: revision.0, state_vector };
        Element { revision: revision.0, body: ElementBody::Live(live) }
    }

    pub(super) fn gap(cursor: Revision, from: Revision, to: Revision) -> Element {
        let gap = v1::Gap { from_revision: from.0, to_revision: to.0, dropped_count: 0 };
        Element { revision: cursor.0, body: ElementBody::Gap(gap) }
    }

    pub(super) fn dropped(cursor: Revision, count: u64) -> Element {
        let gap = v1::Gap { from_revision: cursor.0, to_revision: cursor.0, dropped_count: count };
        Element { revision: cursor.0, body: ElementBody::Gap(gap) }
    }

    pub fn events(cursor: Revision, batch: EventBatch) -> Element {
        Element { revision: cursor.0, body: ElementBody::Events(batch) }
    }
}

/// The revisions up to which a subscriber's event stream (its feed) has sent and read the room's events.
#[derive(Debug, Clone, Copy)]
pub(super) struct Cursor {
    sent: Revision,
    /// Events up to this revision were read from storage. If one of these events arrives again as a live event, the
    /// feed skips it.
    pub stored: Revision,
}

impl Cursor {
    /// Creates a cursor for a subscriber that has been sent all stored events up to `revision`.
    pub(super) fn at(revision: Revision) -> Self {
        Cursor { sent: revision, stored: revision }
    }

    /// Returns the revision up to which all events were sent.
    pub(super) fn sent(&self) -> Revision {
        self.sent
    }

    /// Builds a batch from the live events `taken`, and advances the cursor. Skips events that were already read from
    /// storage. `taken` must contain either all or none of the events of any one revision or commit.
    pub(super) fn batch(&mut self, taken: &[Arc<PublishedEvent>]) -> EventBatch {
        let mut batch = EventBatch::default();
        let fresh = |event: &&Arc<PublishedEvent>| event.revision == Revision(0) || event.revision > self.stored;
        taken.iter().filter(fresh).for_each(|event| batch.push(&event.event));
        self.sent = taken.iter().map(|event| event.cursor()).fold(self.sent, Revision::max);
        batch
    }
}
