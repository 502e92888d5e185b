//! Estimates the current time from the clocks of all hosts. A host uses this time to check whether the signed claims
//! that a gateway forwards have expired.
//!
//! A host must keep serving when one wall clock jumps by hours. The estimate is therefore the median of the host's own
//! clock and the times that the other hosts recently reported. The host adds to each reported time the monotonic time
//! that has passed since the report. An even number of clocks has two middle values, and the host accepts both as the
//! current time.
//!
//! [`MajorityTime`] is a stricter estimate, against which the offsets of hosts, gateways and shards are measured.

use std::sync::Arc;
use std::time::Duration;

use conclave_types::{Clock, Timestamp};
use parking_lot::Mutex;

use crate::shard::time::VoterClocks;

/// Maximum age of a clock reading that counts toward a [`MajorityTime`]. Hosts report their clocks every second.
/// Two clocks that are wrong within this time of each other look as if they were wrong at once.
pub const RECENT: Duration = Duration::from_millis(1_500);

/// Largest offset from the [`MajorityTime`] that counts as normal: the two seconds to which leases are accurate, and one
/// second for a delayed reading.
pub const OFFSET_TOLERANCE_MS: i64 = 3_000;

/// Distance from the median within which a host trusts its own clock, which it reads more exactly than the others.
const PLAUSIBLE_MS: u64 = 1_000;

/// In a large cluster, a host hears only the hosts with which it shares a Raft group. Silent hosts therefore count only
/// up to this cluster size.
const MAX_EXPECTED_CLOCKS: usize = 5;

/// Minimum time between two log lines about gateways' clocks. Such a gateway causes an error with every call.
const GATEWAY_WARNING_INTERVAL: Duration = Duration::from_secs(60);

/// Bounds of the true time, which hold as long as only a minority of the hosts' clocks is wrong.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct MajorityTime {
    /// A majority of the clocks shows this time or a later one.
    pub earliest: Timestamp,
    /// A majority of the clocks shows this time or an earlier one.
    pub latest: Timestamp,
}

impl MajorityTime {
    /// Returns `None` if the readings are too few for a cluster of `hosts`.
    pub fn of(mut readings: Vec<Timestamp>, hosts: usize) -> Option<MajorityTime> {
        let majority = readings.len().max(hosts.min(MAX_EXPECTED_CLOCKS)) / 2 + 1;
        let spare = readings.len().checked_sub(majority)?;
        readings.sort_unstable();
        Some(MajorityTime { earliest: readings[spare], latest: readings[majority - 1] })
    }

    /// Returns the time within the bounds that is nearest to `time`.
    pub fn nearest(self, time: Timestamp) -> Timestamp {
        time.max(self.earliest).min(self.latest)
    }

    /// Returns how far `time` is after the bounds; negative if it is before them.
    pub fn ahead_ms(self, time: Timestamp) -> i64 {
        time.ahead_of_ms(self.nearest(time))
    }
}

pub struct ClusterTime {
    /// Monotonic time before which no further warning about a gateway's clock is logged.
    next_gateway_warning: Mutex<Duration>,
    own: Arc<dyn Clock>,
    hosts: Box<dyn VoterClocks>,
}

impl ClusterTime {
    /// `own` is this host's clock, and `hosts` provides the clocks of the cluster's other hosts.
    pub fn new(own: Arc<dyn Clock>, hosts: Box<dyn VoterClocks>) -> Self {
        ClusterTime { own, hosts, next_gateway_warning: Mutex::default() }
    }

    /// Reads this host's wall clock.
    pub fn own(&self) -> Timestamp {
        self.own.wall()
    }

    /// Returns the time according to a majority of the cluster's `hosts`, if enough of them have reported recently.
    pub fn majority(&self, hosts: usize) -> Option<MajorityTime> {
        let mut readings = self.hosts.recent();
        readings.push(self.own.wall());
        MajorityTime::of(readings, hosts)
    }

    /// Logs that a call was refused because of its gateway's clock, unless that was logged recently.
    pub fn warn_of_gateway_clock(&self, reason: &str) {
        let now = self.own.monotonic();
        let mut next = self.next_gateway_warning.lock();
        if now >= *next {
            *next = now + GATEWAY_WARNING_INTERVAL;
            tracing::warn!(reason, "refusing the calls of a gateway; synchronise its clock");
        }
    }

    /// True if this host knows the clock readings of a majority of the cluster's `hosts`, counting itself. Otherwise
    /// the host cannot tell whether its own clock is wrong. If the signed claims (caller permissions) that a gateway
    /// sends seem expired, the host then returns a retryable error instead of reporting the expiry.
    pub fn knows_clocks_of_majority_of_hosts(&self, hosts: usize) -> bool {
        (self.hosts.others().len() + 1) * 2 > hosts
    }

    /// Returns this host's clock, unless it is further from the median than the readings of healthy clocks are.
    pub fn wall(&self) -> Timestamp {
        let [earlier, later] = self.middle();
        let own = self.own.wall();
        let is_plausible = (earlier.minus_ms(PLAUSIBLE_MS)..=later.plus_ms(PLAUSIBLE_MS)).contains(&own);
        if is_plausible { own } else { own.clamp(earlier, later) }
    }

    /// Returns the two median clock readings, earlier first. They are equal if the number of readings is odd.
    pub fn middle(&self) -> [Timestamp; 2] {
        let mut readings = self.hosts.others();
        readings.push(self.own.wall());
        readings.sort_unstable();
        [readings[(readings.len() - 1) / 2], readings[readings.len() / 2]]
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const NOW: u64 = 1_700_000_000_000;
    const TWO_HOURS: u64 = 7_200_000;

    struct Wall(u64);

    impl Clock for Wall {
        fn wall(&self) -> Timestamp {
            Timestamp(self.0)
        }

        fn monotonic(&self) -> Duration {
            Duration::ZERO
        }
    }

    struct Heard(Vec<u64>);

    impl VoterClocks for Heard {
        fn others(&self) -> Vec<Timestamp> {
            self.0.iter().copied().map(Timestamp).collect()
        }
    }

    fn middle(own: u64, others: &[u64]) -> [u64; 2] {
        ClusterTime::new(Arc::new(Wall(own)), Box::new(Heard(others.to_vec()))).middle().map(|time| time.0)
    }

    #[test]
    fn local_clock_jump_does_not_move_cluster_time() {
        assert_eq!(middle(NOW + TWO_HOURS, &[NOW, NOW + 5]), [NOW + 5; 2]);
        assert_eq!(middle(NOW - TWO_HOURS, &[NOW, NOW + 5]), [NOW; 2]);
    }

    #[test]
    fn remote_clock_jump_does_not_move_cluster_time() {
        assert_eq!(middle(NOW, &[NOW + 5, NOW + TWO_HOURS]), [NOW + 5; 2]);
        assert_eq!(middle(NOW, &[NOW + 5, NOW - TWO_HOURS]), [NOW; 2]);
    }

    #[test]
    fn with_two_hosts_the_time_of_either_clock_is_accepted_as_the_cluster_time() {
        assert_eq!(middle(NOW + TWO_HOURS, &[NOW]), [NOW, NOW + TWO_HOURS]);
    }

    #[test]
    fn cluster_time_is_trusted_only_with_clocks_from_a_majority_of_hosts() {
        let time = |others: &[u64]| ClusterTime::new(Arc::new(Wall(NOW)), Box::new(Heard(others.to_vec())));
        assert!(time(&[]).knows_clocks_of_majority_of_hosts(1));
        assert!(!time(&[]).knows_clocks_of_majority_of_hosts(3));
        assert!(time(&[NOW]).knows_clocks_of_majority_of_hosts(3));
        assert!(!time(&[NOW]).knows_clocks_of_majority_of_hosts(4));
    }

    #[test]
    fn single_host_uses_its_own_clock() {
        assert_eq!(middle(NOW, &[]), [NOW; 2]);
    }
}
