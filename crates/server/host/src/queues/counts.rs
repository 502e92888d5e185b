//! Counts queue activity on a shard's leader, for metrics.
//!
//! The counts are kept per shard, not per queue, because the number of rooms and queues is unbounded. The counts come
//! from the applied commands, their outcomes, and the expiries that occur while a log entry is applied. A retry of a
//! command is counted a second time, even if the retry only returns the first attempt's stored result.

use std::sync::atomic::{AtomicU64, Ordering};

use conclave_room::operation::{LeaseItems, NackDeliveries, SendItems};
use conclave_room::{Backlog, DeliveryResult, Endings, Operation, Outcome};

/// Item counts summed over all queues of a shard.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Tally {
    pub sent: u64,
    pub delivered: u64,
    /// Acknowledged items, including those received in at-most-once mode.
    pub acked: u64,
    pub nacked: u64,
    pub rejected: u64,
    pub ended: Endings,
}

/// The kind of queue operation that a command performs. The state machine needs the kind to count the command's
/// outcome. It records the kind before it applies the command, because applying takes ownership of the command.
#[derive(Debug, Clone)]
pub enum QueueOperationKind {
    Send {
        items: usize,
    },
    Lease,
    Take,
    Ack,
    Nack,
    Reject,
    /// The kind of each write of a commit.
    Commit(Vec<QueueOperationKind>),
    /// An operation that is not counted.
    Other,
}

impl QueueOperationKind {
    /// Returns the kind of a queue operation. Merged sends have one outcome per send, and the returned kind applies to
    /// each of these outcomes.
    pub fn of(operation: &Operation) -> Self {
        match operation {
            Operation::SendItems(SendItems { items, .. }) => QueueOperationKind::Send { items: items.len() },
            Operation::MergedSends(_) => QueueOperationKind::Send { items: 1 },
            Operation::LeaseItems(LeaseItems { take: false, .. }) => QueueOperationKind::Lease,
            Operation::LeaseItems(LeaseItems { take: true, .. }) => QueueOperationKind::Take,
            Operation::AckDeliveries(_) => QueueOperationKind::Ack,
            Operation::NackDeliveries(NackDeliveries { reject: false, .. }) => QueueOperationKind::Nack,
            Operation::NackDeliveries(NackDeliveries { reject: true, .. }) => QueueOperationKind::Reject,
            Operation::Commit(commit) => QueueOperationKind::Commit(commit.writes.iter().map(Self::of).collect()),
            _ => QueueOperationKind::Other,
        }
    }
}

impl Tally {
    /// Adds a command's outcome to the counts.
    pub fn count(&mut self, action: QueueOperationKind, outcome: &Outcome) {
        match (action, outcome) {
            (QueueOperationKind::Send { items }, Outcome::Sent { duplicates, .. }) => {
                self.sent += items.saturating_sub(duplicates.len()) as u64;
            }
            (QueueOperationKind::Lease, Outcome::Leased { deliveries, .. }) => {
                self.delivered += deliveries.len() as u64
            }
            (QueueOperationKind::Take, Outcome::Leased { deliveries, .. }) => {
                self.delivered += deliveries.len() as u64;
                self.acked += deliveries.len() as u64;
            }
            (QueueOperationKind::Ack, Outcome::Settled { results, .. }) => self.acked += done(results),
            (QueueOperationKind::Nack, Outcome::Settled { results, .. }) => self.nacked += done(results),
            (QueueOperationKind::Reject, Outcome::Settled { results, .. }) => self.rejected += done(results),
            (QueueOperationKind::Commit(writes), Outcome::Committed(committed)) => {
                writes.into_iter().zip(&committed.results).for_each(|(write, result)| self.count(write, result));
            }
            _ => {}
        }
    }

    /// Adds the counts from one applied log entry: expired leases, expired items and dead-lettered items.
    pub fn count_expiries_and_dead_letters(&mut self, ended: Endings) {
        let Endings { leases, expiries, dead_lettered } = &mut self.ended;
        *leases += ended.leases;
        *expiries += ended.expiries;
        *dead_lettered += ended.dead_lettered;
    }
}

fn done(results: &[DeliveryResult]) -> u64 {
    results.iter().filter(|result| **result == DeliveryResult::Done).count() as u64
}

/// Numbers of queue items that were sent, delivered, acknowledged, nacked and so on. Each number is summed over all
/// Raft terms in which this replica was leader.
#[derive(Debug, Default)]
pub struct CumulativeQueueCounts {
    sent: AtomicU64,
    delivered: AtomicU64,
    acked: AtomicU64,
    nacked: AtomicU64,
    rejected: AtomicU64,
    leases_ended: AtomicU64,
    expired: AtomicU64,
    dead_lettered: AtomicU64,
}

impl CumulativeQueueCounts {
    pub fn add(&self, tally: Tally) {
        let Tally { sent, delivered, acked, nacked, rejected, ended } = tally;
        let sums = [
            (&self.sent, sent),
            (&self.delivered, delivered),
            (&self.acked, acked),
            (&self.nacked, nacked),
            (&self.rejected, rejected),
            (&self.leases_ended, ended.leases),
            (&self.expired, ended.expiries),
            (&self.dead_lettered, ended.dead_lettered),
        ];
        for (sum, more) in sums.into_iter().filter(|(_, more)| *more > 0) {
            sum.fetch_add(more, Ordering::Relaxed);
        }
    }

    pub fn tally(&self) -> Tally {
        let of = |sum: &AtomicU64| sum.load(Ordering::Relaxed);
        Tally {
            sent: of(&self.sent),
            delivered: of(&self.delivered),
            acked: of(&self.acked),
            nacked: of(&self.nacked),
            rejected: of(&self.rejected),
            ended: Endings {
                leases: of(&self.leases_ended),
                expiries: of(&self.expired),
                dead_lettered: of(&self.dead_lettered),
            },
        }
    }
}

/// Current numbers of waiting consumers and open delivery streams of one shard. Only the shard's leader has any, so all
/// numbers are zero on a follower.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct ReceiverCounts {
    /// Receive calls and streams that wait for items in a queue's wait list.
    pub waiting: u64,
    /// Receive calls and streams that wait because their consumer holds its maximum number of deliveries. They are not
    /// counted in `waiting`.
    pub full: u64,
    /// Streams of deliveries that are open.
    pub streams: u64,
}

/// Queue metrics of one shard.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct ShardQueueMetrics {
    pub shard: u32,
    pub tally: Tally,
    pub takers: ReceiverCounts,
    /// Numbers of ready, leased, delayed and dead-lettered items; all zero unless this replica is the leader.
    pub backlog: Backlog,
}
