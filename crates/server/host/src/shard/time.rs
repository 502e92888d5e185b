//! Provides a shard's current time on its leader. Reads the local clock and the other voters' clocks, and passes the
//! readings to the [`LeaderClock`].

use std::sync::Arc;
use std::time::Duration;

use conclave_types::{Clock, Timestamp};
use parking_lot::Mutex;

use crate::shard::leader_clock::{LeaderClock, MEDIAN_TOLERANCE, lower_median_of_clocks};

/// The wall clocks of a shard's other voters, extrapolated from their last reports.
pub trait VoterClocks: Send + Sync {
    fn others(&self) -> Vec<Timestamp>;
}

pub struct ShardTime {
    clock: Arc<dyn Clock>,
    voters: Box<dyn VoterClocks>,
    /// Timestamp of the last entry that had been applied when this replica became leader.
    applied: Timestamp,
    leader: Mutex<LeaderClock>,
}

impl ShardTime {
    pub fn start(applied: Timestamp, clock: Arc<dyn Clock>, voters: Box<dyn VoterClocks>) -> Self {
        let wall = clock.wall();
        let median = lower_median_of_clocks(applied, wall, voters.others());
        let leader = LeaderClock::start(applied, wall, median, clock.monotonic());
        ShardTime { clock, voters, applied, leader: Mutex::new(leader) }
    }

    /// Reads this node's monotonic clock. The read is cheaper than [`ShardTime::stamp`], but the result is only useful
    /// for measuring intervals.
    pub fn steady(&self) -> Duration {
        self.clock.monotonic()
    }

    /// Returns the shard's current time, which is also the timestamp for an entry proposed now.
    ///
    /// If no other voter has reported its wall clock, the time advances with the monotonic clock only. The local wall
    /// clock alone is not trusted, because it may jump.
    pub fn stamp(&self) -> Timestamp {
        let others = self.voters.others();
        let monotonic = self.clock.monotonic();
        let mut leader = self.leader.lock();
        if others.is_empty() {
            leader.timestamp_without_peer_clocks(monotonic)
        } else {
            leader.stamp(monotonic, lower_median_of_clocks(self.applied, self.clock.wall(), others))
        }
    }
}

/// Returns how far this node's wall clock is from the median of the voters' clocks, in milliseconds. Returns `None` if
/// the distance is within [`MEDIAN_TOLERANCE`].
pub fn clock_skew_beyond_tolerance_ms(applied: Timestamp, clock: &dyn Clock, voters: &dyn VoterClocks) -> Option<u64> {
    let wall = clock.wall();
    let median = lower_median_of_clocks(applied, wall, voters.others());
    let distance = wall.since_ms(median).max(median.since_ms(wall));
    (distance > MEDIAN_TOLERANCE.as_millis() as u64).then_some(distance)
}

/// A manually advanced clock for tests.
#[cfg(test)]
pub mod moved {
    use std::sync::atomic::{AtomicU64, Ordering};

    use super::*;

    /// A test clock that moves only when the test advances it. Holds the milliseconds since its creation.
    #[derive(Default)]
    pub struct ManualClock(AtomicU64);

    impl ManualClock {
        pub fn pass(&self, ms: u64) {
            self.0.fetch_add(ms, Ordering::SeqCst);
        }
    }

    impl Clock for ManualClock {
        fn wall(&self) -> Timestamp {
            Timestamp(1_700_000_000_000).plus_ms(self.0.load(Ordering::SeqCst))
        }

        fn monotonic(&self) -> Duration {
            Duration::from_millis(self.0.load(Ordering::SeqCst))
        }
    }

    struct Alone;

    impl VoterClocks for Alone {
        fn others(&self) -> Vec<Timestamp> {
            Vec::new()
        }
    }

    pub fn time() -> (Arc<ManualClock>, Arc<ShardTime>) {
        let clock = Arc::new(ManualClock::default());
        let time = ShardTime::start(Timestamp(0), clock.clone(), Box::new(Alone));
        (clock, Arc::new(time))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    struct Fixed(u64);

    impl Clock for Fixed {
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

    #[test]
    fn only_the_outlier_of_three_clocks_is_reported_as_skewed() {
        let skewed =
            |wall, others: &[u64]| clock_skew_beyond_tolerance_ms(Timestamp(0), &Fixed(wall), &Heard(others.to_vec()));
        assert_eq!(skewed(7_200_000, &[1_000, 1_100]), Some(7_198_900));
        assert_eq!(skewed(1_000, &[7_200_000, 1_100]), None);
        assert_eq!(skewed(1_000, &[]), None);
    }

    #[test]
    fn of_two_clocks_only_the_one_far_behind_the_last_applied_timestamp_counts_as_skewed() {
        let skewed =
            |wall, other| clock_skew_beyond_tolerance_ms(Timestamp(8_000_000), &Fixed(wall), &Heard(vec![other]));
        assert_eq!(skewed(8_010_000, 810_000), None);
        assert_eq!(skewed(810_000, 8_010_000), Some(7_200_000));
    }
}
