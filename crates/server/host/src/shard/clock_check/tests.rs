use std::sync::Arc;

use conclave_types::Clock;
use futures::FutureExt;
use parking_lot::Mutex;

use super::*;
use crate::shard::time::moved::ManualClock;
use crate::shard::time::{ShardTime, VoterClocks};

const HOUR: i64 = 3_600_000;

/// The clocks of a cluster, as its first host sees them.
struct Clocks {
    real: ManualClock,
    hosts: usize,
    /// Error of each running host's clock, in milliseconds.
    errors: Mutex<Vec<i64>>,
}

impl Clocks {
    fn all(&self) -> Vec<Timestamp> {
        self.errors.lock().iter().map(|error| Timestamp(self.real.wall().0.saturating_add_signed(*error))).collect()
    }
}

impl Clock for Clocks {
    fn wall(&self) -> Timestamp {
        self.all()[0]
    }

    fn monotonic(&self) -> Duration {
        self.real.monotonic()
    }
}

impl VoterClocks for Arc<Clocks> {
    fn others(&self) -> Vec<Timestamp> {
        self.all().split_off(1)
    }

    fn majority(&self) -> Option<MajorityTime> {
        MajorityTime::of(self.all(), self.hosts)
    }
}

struct Leader {
    clocks: Arc<Clocks>,
    time: ShardTime,
}

impl Leader {
    fn start(hosts: usize, errors: &[i64]) -> Leader {
        let clocks = Arc::new(Clocks { real: ManualClock::default(), hosts, errors: errors.to_vec().into() });
        Leader { time: ShardTime::start(Timestamp(0), clocks.clone(), Box::new(clocks.clone())), clocks }
    }

    /// Lets time pass with these clock errors, and returns the number of steps.
    fn run(&self, seconds: u32, errors: &[i64]) -> usize {
        *self.clocks.errors.lock() = errors.to_vec();
        let check = |_| {
            self.clocks.real.pass(1_000);
            self.time.check()
        };
        (0..seconds).filter_map(check).filter(|made| matches!(made, Correction::Step { .. })).count()
    }

    fn assert_converts_to_real_time(&self) {
        let converted = self.time.offset().to_wall(self.time.stamp());
        assert!(converted.0.abs_diff(self.clocks.real.wall().0) <= 1, "{converted:?}");
    }
}

#[test]
fn shard_follows_a_lasting_step_forward_of_a_majority() {
    let cases: [(usize, &[i64]); 6] = [
        (1, &[HOUR]),
        (3, &[HOUR; 3]),
        (3, &[HOUR; 2]),
        (3, &[0, HOUR, HOUR]),
        (3, &[9 * HOUR, HOUR, 0]),
        (5, &[0, 0, HOUR, HOUR, HOUR]),
    ];
    for (hosts, errors) in cases {
        let leader = Leader::start(hosts, &vec![0; hosts]);
        assert_eq!(leader.run(CHECKS_TO_CONFIRM, errors), 1, "{errors:?}");
        assert_eq!(leader.time.stamp(), leader.clocks.real.wall().plus_ms(HOUR as u64), "{errors:?}");
    }
}

#[test]
fn minority_of_wrong_clocks_causes_neither_a_step_nor_a_conversion() {
    let cases: [(usize, &[i64]); 7] = [
        (2, &[HOUR, 0]),
        (3, &[HOUR]),
        (3, &[HOUR, 0]),
        (3, &[HOUR, 0, 0]),
        (3, &[-HOUR, 0, 0]),
        (4, &[HOUR, HOUR, 0, 0]),
        (5, &[HOUR, HOUR, 0]),
    ];
    for (hosts, errors) in cases {
        let leader = Leader::start(hosts, &vec![0; hosts]);
        assert_eq!(leader.run(60, errors), 0, "{errors:?}");
        assert!(leader.time.offset().is_zero(), "{errors:?}");
    }
}

#[test]
fn brief_steps_of_all_clocks_are_not_followed() {
    let leader = Leader::start(3, &[0; 3]);
    for between in [&[0; 3][..], &[HOUR], &[-HOUR; 3], &[0; 3]] {
        assert_eq!(leader.run(CHECKS_TO_CONFIRM - 1, &[HOUR; 3]) + leader.run(1, between), 0);
    }
}

#[test]
fn shard_that_one_slow_clock_held_back_converts_times_instead_of_stepping() {
    let leader = Leader::start(3, &[0, -HOUR]);
    assert_eq!(leader.run(60, &[0, -HOUR, 0]), 0);
    leader.assert_converts_to_real_time();
}

#[test]
fn after_a_correction_backwards_deadlines_are_on_time_and_the_gap_closes() {
    for hosts in [1, 3] {
        let right = vec![0; hosts];
        let leader = Leader::start(hosts, &vec![HOUR / 10; hosts]);
        leader.run(CHECKS_TO_CONFIRM, &right);
        let due = leader.time.offset().to_shard(leader.clocks.real.wall().plus_ms(1_800_000));
        leader.run(1_800, &right);
        assert_eq!(leader.time.stamp(), due);
        leader.assert_converts_to_real_time();
        leader.run(1_801, &right);
        assert_eq!((leader.time.stamp(), leader.time.offset()), (leader.clocks.real.wall(), Offset::default()));
    }
}

#[tokio::test]
async fn step_wakes_sleeping_timers() {
    let leader = Leader::start(1, &[0]);
    let mut timer = Box::pin(leader.time.sleep_until(leader.time.stamp().plus_ms(600_000)));
    assert!(timer.as_mut().now_or_never().is_none());
    leader.run(CHECKS_TO_CONFIRM, &[HOUR]);
    assert!(timer.now_or_never().is_some());
}
