//! Decides whether a lease expired because its consumer crashed.
//!
//! A worker that crashes loses all of its deliveries, and any of the delivered items may have caused the crash. The
//! worker's leases expire at different times, because the worker took or extended them at different times.
//!
//! Processing an item rarely takes more than half of the lease duration. So at the time of the crash, each lease
//! probably had more than half of its duration left, and the deadlines lie close together. This module attributes two
//! expired leases of a consumer to the same crash if their deadlines differ by at most half of the shorter lease
//! duration. For example, two 30-second leases belong to one crash if they expire within 15 seconds of each other.
//!
//! If several leases are lost in one crash (a shared loss), their deliveries do not count towards the items' attempt
//! limit. A lease that expires alone counts as a failed attempt.
//!
//! The duration is stored for each lease and not for each consumer, because workers that share one consumer name may
//! choose very different durations, from seconds to hours.
//!
//! When the host reports that the client of a delivery stream has disconnected, the queue stores a [`DisconnectMark`]
//! in each lease that the stream holds.

use std::collections::BTreeMap;

use conclave_types::{FeatureLevel, Timestamp};

use super::ack::Held;
use super::{DisconnectMark, FailureKind, Queue};
use crate::TableError;
use crate::codec::{Reader, Writer};
use crate::state::State;

/// Maximum length of a [`RecentLeaseDeadlines`] list. The list is part of a consumer's record, which is rewritten on
/// every lease and every ack, so the list must stay short.
const MAX_LEASE_ENDS: usize = 8;

/// A lease that expired.
pub(crate) struct ExpiredLease {
    pub item: u64,
    pub deadline: Timestamp,
    pub held: Held,
    /// True if the same consumer holds another lease that expires shortly after this one. Both leases were then
    /// probably lost in the same crash.
    pub is_close_to_later: bool,
}

/// The deadline of a lease, and its duration.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct LeaseDeadlineAndDuration {
    pub deadline: Timestamp,
    /// Duration of the lease. 0 if the lease was granted at feature level 1, where lease durations are not stored.
    pub lease_ms: u64,
}

impl LeaseDeadlineAndDuration {
    fn ms_between_deadlines(&self, other: &LeaseDeadlineAndDuration) -> u64 {
        other.deadline.since_ms(self.deadline).max(self.deadline.since_ms(other.deadline))
    }

    /// True if the two deadlines differ by at most half of the shorter lease duration. Always false if either lease was
    /// taken while the cluster was at feature level 1. That level does not group expired leases into crashes, but
    /// counts each one as a failed attempt.
    fn may_be_from_same_crash(&self, other: &LeaseDeadlineAndDuration) -> bool {
        let shorter_ms = self.lease_ms.min(other.lease_ms);
        shorter_ms > 0 && self.ms_between_deadlines(other) <= shorter_ms / 2
    }

    fn read(reader: &mut Reader) -> Result<Self, TableError> {
        Ok(LeaseDeadlineAndDuration { deadline: reader.time()?, lease_ms: reader.varint()? })
    }
}

/// Deadlines and durations of some of a consumer's leases. When a lease expires, the queue compares its deadline with
/// this list. If two deadlines lie close together, the queue assumes that both leases were lost in one crash of the
/// consumer. The list is sorted by strictly decreasing duration.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct RecentLeaseDeadlines(Vec<LeaseDeadlineAndDuration>);

impl RecentLeaseDeadlines {
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Adds a lease to the list. Returns true if its deadline is so close to that of a listed lease that one consumer
    /// crash probably ended both. The caller must add leases in the order of their deadlines, ascending or descending.
    pub fn add(&mut self, end: LeaseDeadlineAndDuration) -> bool {
        let is_close = self.0.iter().any(|other| other.may_be_from_same_crash(&end));
        // Remove the earlier leases that `end` makes redundant. Leases are added in deadline order, so every future
        // deadline is closer to `end` than to an earlier lease. An earlier lease stays useful only if its duration is
        // longer than that of `end`, because a longer lease attributes more distant deadlines to the same crash.
        self.0.retain(|other| other.lease_ms > end.lease_ms && other.ms_between_deadlines(&end) <= other.lease_ms / 2);
        self.0.truncate(MAX_LEASE_ENDS - 1);
        self.0.push(end);
        is_close
    }

    pub fn write(&self, writer: &mut Writer) {
        writer.u8(self.0.len() as u8);
        for end in &self.0 {
            writer.time(end.deadline);
            writer.varint(end.lease_ms);
        }
    }

    pub fn read(reader: &mut Reader) -> Result<Self, TableError> {
        let ends = (0..reader.u8()?).map(|_| LeaseDeadlineAndDuration::read(reader)).collect::<Result<_, _>>()?;
        Ok(RecentLeaseDeadlines(ends))
    }
}

/// Returns one flag for each lease. The flag is true if the lease's consumer also holds a later-expiring lease that was
/// probably lost in the same crash. `leases` must be sorted by deadline.
pub(crate) fn flag_leases_sharing_a_crash(leases: &[(u64, Timestamp, Held)]) -> Vec<bool> {
    let mut later: BTreeMap<&str, RecentLeaseDeadlines> = BTreeMap::new();
    let mut are_close = Vec::with_capacity(leases.len());
    for (_, deadline, held) in leases.iter().rev() {
        let end = LeaseDeadlineAndDuration { deadline: *deadline, lease_ms: held.lease_ms() };
        are_close.push(later.entry(held.consumer()).or_default().add(end));
    }
    are_close.reverse();
    are_close
}

/// Returns the duration to store with a lease: `lease_ms` at feature level 2 or higher, and 0 at feature level 1.
pub(crate) fn stored_lease_ms(level: FeatureLevel, lease_ms: u64) -> u64 {
    if level < FeatureLevel(2) { 0 } else { lease_ms }
}

impl Queue {
    /// Adds an expired lease to its consumer's record, and returns why the delivery failed. The caller must pass each
    /// consumer's leases in deadline order.
    pub fn record_expired_lease(&self, state: &mut State<'_>, lease: &ExpiredLease) -> Result<FailureKind, TableError> {
        if state.level < FeatureLevel(2) {
            return Ok(FailureKind::LeaseEnded);
        }
        let consumer = lease.held.consumer();
        let mut record = self.consumer(state, consumer)?.unwrap_or_default();
        let end = LeaseDeadlineAndDuration { deadline: lease.deadline, lease_ms: lease.held.lease_ms() };
        let is_close_to_earlier = record.losses.add(end);
        let is_shared = is_close_to_earlier || lease.is_close_to_later;
        let kind = match lease.held.disconnect_mark() {
            DisconnectMark::Lost => FailureKind::ConsumerLost,
            DisconnectMark::SharedLoss => FailureKind::SharedLoss,
            DisconnectMark::Unmarked if record.suspect == Some(lease.item) => FailureKind::ConsumerLost,
            DisconnectMark::Unmarked if is_shared => FailureKind::SharedLoss,
            DisconnectMark::Unmarked => FailureKind::LeaseEnded,
        };
        self.set_consumer(state, consumer, record);
        Ok(kind)
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn pruning_recent_lease_deadlines_does_not_change_which_expiries_are_attributed_to_one_crash(
            leases in prop::collection::vec((0..40u64, prop::sample::select(vec![0u64, 5, 30, 60, 200, 900])), 1..40),
            is_ascending in any::<bool>(),
        ) {
            let (mut ends, mut all, mut time) = (RecentLeaseDeadlines::default(), Vec::<LeaseDeadlineAndDuration>::new(), 10_000u64);
            for (step, lease_ms) in leases {
                time = if is_ascending { time + step } else { time - step };
                let end = LeaseDeadlineAndDuration { deadline: Timestamp(time), lease_ms };
                prop_assert_eq!(ends.add(end), all.iter().any(|other| other.may_be_from_same_crash(&end)));
                all.push(end);
            }
        }
    }

    #[test]
    fn list_of_lease_deadlines_stays_within_its_limit() {
        let mut ends = RecentLeaseDeadlines::default();
        for shorter in 0..100 {
            ends.add(LeaseDeadlineAndDuration { deadline: Timestamp(shorter), lease_ms: 1_000 - shorter });
        }
        assert_eq!(ends.0.len(), MAX_LEASE_ENDS);
        assert_eq!(ends.0.last(), Some(&LeaseDeadlineAndDuration { deadline: Timestamp(99), lease_ms: 901 }));
    }
}
