//! Defines the items that subscriptions and event streams yield.

use conclave_proto::events::EventBatch;
use conclave_proto::v1::{Gap, Live};

/// One response from a subscription or from a stream of events.
#[derive(Debug, Clone, PartialEq)]
pub struct Update {
    /// Room revision to resume from. The stream has delivered all events up to this revision. 0 if the stream cannot
    /// name a revision to resume from yet.
    pub revision: u64,
    pub kind: UpdateKind,
}

#[derive(Debug, Clone, PartialEq)]
pub enum UpdateKind {
    /// A batch of encoded events; decode it with [`EventBatch::events`].
    Events(EventBatch),
    /// Reports events that are no longer available. Events are never skipped silently.
    Gap(Gap),
    /// The stream has delivered all earlier events; the events that follow arrive as they happen. The server sends this
    /// marker again after each reconnect.
    Live(Live),
}
