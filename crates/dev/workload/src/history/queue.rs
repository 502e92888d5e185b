//! History types for queues: queue settings, item options, stream deliveries and dead letters.

use serde::{Deserialize, Serialize};

use super::{Delivery, Value};

/// Settings of a queue that the workload creates in each room. The rest of the history refers to a queue by its index
/// in `History::queues`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct QueueRules {
    /// Queue name, without the room prefix.
    pub name: String,
    /// Number of deliveries after which an item is dead-lettered; 0 means unlimited.
    pub max_attempts: u32,
}

/// The options that a queue item was sent with. Also records the body length of a large item.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct ItemOptions {
    pub priority: u8,
    pub delay_ms: u64,
    pub group: Option<u16>,
    /// True if the item was sent with a message id for deduplication. The id is the item's test value, such as `w3-17`.
    pub named: bool,
    /// True if the item is a resend: an item with the same message id was sent shortly before, whether or not that send
    /// succeeded.
    pub again: bool,
    /// Length of the item's body if the body is large; `None` if it is small.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub large_bytes: Option<u32>,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Received {
    pub delivery: Delivery,
    /// The value that the item's body encodes. `None` if the body is corrupt or was not sent by the workload.
    pub value: Option<Value>,
    /// Revision at which the item was sent, according to the delivery.
    pub sent_revision: u64,
}

/// Deliveries that one named consumer received, across all its streams.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Consumption {
    pub consumer: u32,
    pub room: usize,
    pub queue: u16,
    pub lease_ms: u64,
    /// Times at which the consumer opened its streams. When a consumer opens a new stream, the server may end the
    /// leases of the deliveries from its earlier streams.
    #[serde(default)]
    pub streams: Vec<u64>,
    /// The deliveries, in the order they arrived.
    pub handed: Vec<StreamDelivery>,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct StreamDelivery {
    /// Time at which the consumer opened the stream that carried this delivery.
    pub asked: u64,
    pub at: u64,
    /// Revision that created the lease. `None` if a new stream repeated a delivery that the consumer already held.
    pub revision: Option<u64>,
    pub received: Received,
}

/// A dead letter found at the end of the run.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct DeadLetter {
    /// Index of the item's original queue. The item was found in the dead-letter queue of that queue.
    pub of: u16,
    /// Name of the queue that the dead letter came from, according to the dead letter itself. `item` is the item's
    /// number in that queue.
    pub queue: String,
    pub item: u64,
    /// The value that the item's body encodes. `None` if the body is corrupt or was not sent by the workload.
    pub value: Option<Value>,
    pub reason: DeadLetterReason,
    /// Number of times that the item was delivered.
    pub attempts: u32,
    /// Attempt number and cause of the item's most recent failed deliveries, oldest first.
    pub failures: Vec<(u32, Failure)>,
    /// Revision at which the item was dead-lettered.
    pub revision: u64,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum DeadLetterReason {
    TooManyAttempts,
    Rejected,
    Unspecified,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Failure {
    LeaseEnded,
    Nacked,
    Rejected,
    Unspecified,
}

/// Pairs each value of a send with the item number that the queue assigned to it. Skips the values that the queue
/// dropped as duplicates, because those get no number.
pub fn numbered<'a>(
    values: &'a [Value],
    first_item: u64,
    duplicates: &'a [u32],
) -> impl Iterator<Item = (Value, u64)> + 'a {
    let new = (0_u32..).zip(values).filter(|(index, _)| !duplicates.contains(index));
    new.map(|(_, value)| *value).zip(first_item..)
}
