//! Extracts the deliveries from a history, whether they came through receive calls or streams. Also extracts the calls
//! that ack, nack, reject or extend those deliveries. Several checks share this code.

use super::order::told;
use crate::history::{AckResult, Answer, Call, Delivery, History, Operation, Received, StreamDelivery};

/// A delivery as a consumer received it.
#[derive(Clone, Copy)]
pub struct ObservedDelivery<'a> {
    pub queue: u16,
    pub received: &'a Received,
    pub lease_us: u64,
    /// Time at which the consumer started the receive call, or opened the stream, that returned this delivery.
    pub asked: u64,
    /// Earliest time at which the lease can have started. For a delivery on a stream, this time can be later than
    /// `asked`, the time at which the stream was opened.
    pub since: u64,
    /// Time at which the consumer received the delivery.
    pub at: u64,
    /// Revision that created the lease, if known.
    pub revision: Option<u64>,
    /// The consumer whose stream carried the delivery, or `None` for a receive call. A consumer that reopens its stream
    /// may get the same delivery again.
    pub consumer: Option<u32>,
    /// Time at which the consumer first reopened its stream after this delivery. Reopening can end the consumer's
    /// leases early.
    pub next_asked: Option<u64>,
    source: Source<'a>,
}

#[derive(Clone, Copy)]
enum Source<'a> {
    Receive(&'a Operation),
    Stream(&'a StreamDelivery),
}

impl ObservedDelivery<'_> {
    /// Describes the delivery for a violation message.
    pub fn told(&self) -> String {
        match self.source {
            Source::Receive(operation) => told(operation),
            Source::Stream(handed) => {
                let consumer = self.consumer.unwrap_or_default();
                let (asked, at) = (handed.asked as f64 / 1e6, handed.at as f64 / 1e6);
                let revision = handed.revision.map_or_else(|| "as held".to_owned(), |at| format!("revision {at}"));
                format!("stream of consumer {consumer} (asked for at {asked:.3} s, at {at:.3} s) with {revision}")
            }
        }
    }

    pub fn attempt(&self) -> u32 {
        self.received.delivery.attempt
    }
}

/// Returns all deliveries in a room.
pub fn all(history: &History, room: usize) -> Vec<ObservedDelivery<'_>> {
    let mut all = Vec::new();
    for operation in history.of_room(room) {
        let (Call::Receive { queue, lease_ms }, Some(Answer::Received { deliveries })) =
            (&operation.call, operation.answer())
        else {
            continue;
        };
        all.extend(deliveries.iter().map(|received| ObservedDelivery {
            queue: *queue,
            received,
            lease_us: lease_ms * 1_000,
            asked: operation.invoked,
            since: operation.invoked,
            at: operation.answered.unwrap_or(u64::MAX),
            revision: operation.revision(),
            consumer: None,
            next_asked: None,
            source: Source::Receive(operation),
        }));
    }
    let times = Times::of(history, room);
    for consumption in history.consumptions.iter().filter(|consumption| consumption.room == room) {
        all.extend(consumption.handed.iter().map(|handed| ObservedDelivery {
            queue: consumption.queue,
            received: &handed.received,
            lease_us: consumption.lease_ms * 1_000,
            asked: handed.asked,
            since: match handed.revision {
                Some(revision) => times.since(revision).max(handed.asked),
                // The server repeated a delivery from the consumer's earlier stream, and did not report the revision
                // that created the lease. The checker then knows only that the lease began after the item was sent.
                None => times.since(handed.received.sent_revision + 1),
            },
            at: handed.at,
            revision: handed.revision,
            consumer: Some(consumption.consumer),
            next_asked: consumption.streams.iter().copied().find(|asked| *asked > handed.asked),
            source: Source::Stream(handed),
        }));
    }
    all
}

/// Pairs of a revision and the earliest time at which it can have been created, sorted by revision.
struct Times(Vec<(u64, u64)>);

impl Times {
    fn of(history: &History, room: usize) -> Times {
        let made = history.of_room(room).filter(|operation| operation.has_certainly_created_a_revision());
        let mut times: Vec<(u64, u64)> =
            made.map(|operation| (operation.revision().unwrap_or_default(), operation.invoked)).collect();
        times.sort_unstable();
        let mut latest = 0;
        for (_, since) in &mut times {
            latest = latest.max(*since);
            *since = latest;
        }
        Times(times)
    }

    /// Returns the earliest time at which `revision` can have been created. A room creates its revisions in order, so
    /// `revision` was created after every operation that created a lower revision had started. The result is the latest
    /// of those start times.
    fn since(&self, revision: u64) -> u64 {
        let lower = self.0.partition_point(|(made, _)| *made < revision);
        lower.checked_sub(1).map_or(0, |index| self.0[index].1)
    }
}

/// A consumer's call about one delivery: an acknowledgement, a nack, a rejection or an extension.
#[derive(Clone, Copy)]
pub struct Settlement<'a> {
    pub queue: u16,
    pub delivery: Delivery,
    /// The server's result for this delivery; `None` if the outcome of the call is unknown.
    pub result: Option<AckResult>,
    pub kind: Kind,
    pub operation: &'a Operation,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Kind {
    Ack,
    Nack { delay_us: Option<u64> },
    Reject,
    Extend { lease_us: u64 },
}

impl Settlement<'_> {
    /// True if the server reported that the ack, nack, rejection or lease extension took effect.
    pub fn counted(&self) -> bool {
        self.result == Some(AckResult::Acked)
    }

    /// True if the call took effect or its outcome is unknown.
    pub fn may_have_taken_effect(&self) -> bool {
        self.result.is_none() || self.counted()
    }

    pub fn is_nack_or_reject(&self) -> bool {
        matches!(self.kind, Kind::Nack { .. } | Kind::Reject)
    }
}

/// Returns all acks, nacks, rejections and extensions in a room, except for calls that were refused.
pub fn settlements(history: &History, room: usize) -> Vec<Settlement<'_>> {
    let mut all = Vec::new();
    for operation in history.of_room(room) {
        let (queue, deliveries, kind) = match &operation.call {
            Call::Ack { queue, deliveries } => (*queue, deliveries, Kind::Ack),
            Call::Nack { queue, deliveries, reject: true, .. } => (*queue, deliveries, Kind::Reject),
            Call::Nack { queue, deliveries, delay_ms, .. } => {
                (*queue, deliveries, Kind::Nack { delay_us: delay_ms.map(|ms| ms * 1_000) })
            }
            Call::Extend { queue, deliveries, lease_ms } => {
                (*queue, deliveries, Kind::Extend { lease_us: lease_ms * 1_000 })
            }
            _ => continue,
        };
        let results: Vec<Option<AckResult>> = match operation.answer() {
            Some(Answer::Acked { results }) => results.iter().copied().map(Some).collect(),
            _ if operation.is_unknown() => vec![None; deliveries.len()],
            _ => continue,
        };
        let each = deliveries.iter().zip(results);
        all.extend(each.map(|(delivery, result)| Settlement { queue, delivery: *delivery, result, kind, operation }));
    }
    all
}
