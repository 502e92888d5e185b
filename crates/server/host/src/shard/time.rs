//! Provides a shard's current time on its leader. Reads the local clock and the other voters' clocks, and passes the
//! readings to the [`LeaderClock`] and the [`ClockCheck`].

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use conclave_types::{Clock, Timestamp};
use parking_lot::Mutex;
use tokio::sync::Notify;

use crate::cluster_time::MajorityTime;
use crate::shard::clock_check::{ClockCheck, Correction};
use crate::shard::leader_clock::{LeaderClock, MEDIAN_TOLERANCE, lower_median_of_clocks};
use crate::shard::offset::Offset;

/// The wall clocks of a shard's other voters, extrapolated from their last reports.
pub trait VoterClocks: Send + Sync {
    fn others(&self) -> Vec<Timestamp>;

    /// Returns only the clocks whose last report is [recent](crate::cluster_time::RECENT).
    fn recent(&self) -> Vec<Timestamp> {
        self.others()
    }

    /// Returns the time according to a majority of the cluster's hosts, if it is known. The voters alone would not do,
    /// because a shard may have a single replica.
    fn majority(&self) -> Option<MajorityTime> {
        None
    }
}

pub struct ShardTime {
    clock: Arc<dyn Clock>,
    voters: Box<dyn VoterClocks>,
    /// Timestamp of the last entry that had been applied when this replica became leader.
    applied: Timestamp,
    state: Mutex<State>,
    /// True if the last check left no offset. Saves requests the lock.
    is_aligned: AtomicBool,
    stepped: Notify,
}

struct State {
    leader: LeaderClock,
    check: ClockCheck,
    /// The latest correction, until [`ShardTime::check`] returns it.
    unreported: Option<Correction>,
}

impl ShardTime {
    pub fn start(applied: Timestamp, clock: Arc<dyn Clock>, voters: Box<dyn VoterClocks>) -> Self {
        let wall = clock.wall();
        let median = median_for_new_leader(applied, wall, &*voters);
        let leader = LeaderClock::start(applied, wall, median, clock.monotonic());
        let state = Mutex::new(State { leader, check: ClockCheck::default(), unreported: None });
        let time = ShardTime { clock, voters, applied, state, is_aligned: false.into(), stepped: Notify::new() };
        time.run_check(&mut time.state.lock());
        time
    }

    /// Compares the shard's time with the hosts' clocks, and returns the correction made since the last call, if any.
    pub fn check(&self) -> Option<Correction> {
        let mut state = self.state.lock();
        self.run_check(&mut state);
        state.unreported.take()
    }

    /// Returns the conversion for absolute times that enter or leave the shard.
    pub fn offset(&self) -> Offset {
        if self.is_aligned.load(Ordering::Relaxed) {
            return Offset::default();
        }
        let mut state = self.state.lock();
        if !state.check.has_run() {
            self.run_check(&mut state);
        }
        state.check.offset()
    }

    /// Returns how far the shard's time advances in the next `ms` of real time; at least 1 and at most `ms`.
    pub fn shard_duration_ms(&self, ms: u64) -> u64 {
        let offset = self.offset();
        let now = self.stamp();
        offset.to_shard(offset.to_wall(now).plus_ms(ms)).since_ms(now).max(1).min(ms)
    }

    /// Sleeps until about `deadline`, or until the shard's time steps. The caller must check the time again.
    pub async fn sleep_until(&self, deadline: Timestamp) {
        let stepped = self.stepped.notified();
        let _ = tokio::time::timeout(Duration::from_millis(deadline.since_ms(self.stamp())), stepped).await;
    }

    /// Reads this node's monotonic clock. The read is cheaper than [`ShardTime::stamp`], but the result is only useful
    /// for measuring intervals.
    pub fn steady(&self) -> Duration {
        self.clock.monotonic()
    }

    /// Returns the shard's current time, which is also the timestamp for an entry proposed now.
    ///
    /// If no other voter has reported its wall clock, the time advances with the monotonic clock only. The local wall
    /// clock alone is not trusted, because it may jump. A correction by [`ShardTime::check`] applies in either case.
    pub fn stamp(&self) -> Timestamp {
        let others = self.voters.others();
        self.advance(&mut self.state.lock(), others)
    }

    fn run_check(&self, state: &mut State) {
        let now = self.advance(state, self.voters.others());
        let correction = state.check.run(now, self.voters.majority(), self.clock.monotonic());
        if let Some(Correction::Step { by_ms }) = correction {
            state.leader.step(by_ms);
            self.stepped.notify_waiters();
        }
        state.unreported = correction.or(state.unreported);
        self.is_aligned.store(state.check.has_run() && state.check.offset().is_zero(), Ordering::Relaxed);
    }

    fn advance(&self, State { leader, check, .. }: &mut State, others: Vec<Timestamp>) -> Timestamp {
        let monotonic = self.clock.monotonic();
        if let Some(target) = check.target(monotonic) {
            leader.stamp(monotonic, target)
        } else if others.is_empty() {
            leader.timestamp_without_peer_clocks(monotonic)
        } else {
            leader.stamp(monotonic, lower_median_of_clocks(self.applied, self.clock.wall(), others))
        }
    }
}

/// Leaves out silent voters if a majority remains. The last reading of a clock that has since been corrected could
/// otherwise confirm another wrong clock, and a start in the future ends all leases and cannot be undone.
fn median_for_new_leader(applied: Timestamp, wall: Timestamp, voters: &dyn VoterClocks) -> Timestamp {
    let (recent, all) = (voters.recent(), voters.others());
    let is_majority = 2 * (recent.len() + 1) > all.len() + 1;
    lower_median_of_clocks(applied, wall, if is_majority { recent } else { all })
}

/// Returns how far this node's wall clock is from the median of the voters' clocks, in milliseconds. Returns `None` if
/// the distance is within [`MEDIAN_TOLERANCE`].
pub fn clock_skew_beyond_tolerance_ms(applied: Timestamp, clock: &dyn Clock, voters: &dyn VoterClocks) -> Option<u64> {
    let wall = clock.wall();
    let median = median_for_new_leader(applied, wall, voters);
    let distance = wall.since_ms(median).max(median.since_ms(wall));
    (distance > MEDIAN_TOLERANCE.as_millis() as u64).then_some(distance)
}

/// A manually advanced clock for tests.
#[cfg(test)]
pub mod moved {
    use std::sync::atomic::AtomicU64;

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

    struct PartlySilent {
        recent: Vec<u64>,
        silent: Vec<u64>,
    }

    impl VoterClocks for PartlySilent {
        fn others(&self) -> Vec<Timestamp> {
            self.recent.iter().chain(&self.silent).copied().map(Timestamp).collect()
        }

        fn recent(&self) -> Vec<Timestamp> {
            self.recent.iter().copied().map(Timestamp).collect()
        }
    }

    #[test]
    fn new_leader_uses_the_clocks_of_silent_voters_only_if_it_has_no_majority_without_them() {
        let (right, wrong) = (1_000, 7_201_000);
        for (own, recent, silent, start) in [
            (wrong, vec![right], vec![wrong], right + 1_000),
            (right, vec![wrong], vec![wrong], right),
            (wrong, vec![], vec![right, right], right + 1_000),
        ] {
            let time = ShardTime::start(Timestamp(0), Arc::new(Fixed(own)), Box::new(PartlySilent { recent, silent }));
            assert_eq!(time.stamp(), Timestamp(start));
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
