//! The element type of subscriptions and event streams.

use conclave_proto::events::EventBatch;
use conclave_proto::v1::{Gap, Live};

/// One element of a subscription or a stream of events.
#[derive(Debug, Clone, PartialEq)]
pub struct Update {
    /// Revision to resume from: all events up to this room revision have been delivered. 0 if the stream has no such
    /// revision yet.
    pub revision: u64,
    pub kind: UpdateKind,
}

#[derive(Debug, Clone, PartialEq)]
pub enum UpdateKind {
    /// A batch of encoded events; decode it with [`EventBatch::events`].
    Events(EventBatch),
    /// Reports events that are no longer available. Events are never skipped silently.
    Gap(Gap),
    /// The stream has caught up, and later events are live. Repeated after each reconnect.
    Live(Live),
}
