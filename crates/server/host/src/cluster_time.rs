//! Estimates the current time from the clocks of all hosts. A host uses this time to check whether the signed claims
//! that a gateway forwards have expired.
//!
//! A host must keep serving when one wall clock jumps by hours. The estimate is therefore the median of the host's own
//! clock and the times that the other hosts recently reported. The host adds to each reported time the monotonic time
//! that has passed since the report. An even number of clocks has two middle values, and the host accepts both as the
//! current time.

use std::sync::Arc;

use conclave_types::{Clock, Timestamp};

use crate::shard::time::VoterClocks;

pub struct ClusterTime {
    own: Arc<dyn Clock>,
    hosts: Box<dyn VoterClocks>,
}

impl ClusterTime {
    /// `own` is this host's clock, and `hosts` provides the clocks of the cluster's other hosts.
    pub fn new(own: Arc<dyn Clock>, hosts: Box<dyn VoterClocks>) -> Self {
        ClusterTime { own, hosts }
    }

    /// True if this host knows the clock readings of a majority of the cluster's `hosts`, counting itself. Otherwise
    /// the host cannot tell whether its own clock is wrong. If the signed claims (caller permissions) that a gateway
    /// sends seem expired, the host then returns a retryable error instead of reporting the expiry.
    pub fn knows_clocks_of_majority_of_hosts(&self, hosts: usize) -> bool {
        (self.hosts.others().len() + 1) * 2 > hosts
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
    use std::time::Duration;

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
