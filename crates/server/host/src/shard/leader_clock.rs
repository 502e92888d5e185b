//! The clock with which a leader timestamps log entries.
//!
//! Leases and expiries depend on these timestamps, so a single host with a wrong wall clock must not distort them. The
//! leader clock follows these rules:
//!
//! - A new leader starts from its own wall clock, clamped to within 1 s of the median of the voters' wall clocks.
//! - The start time is never earlier than the timestamp of the last applied entry.
//! - After the start, the leader clock advances with the monotonic clock.
//! - The leader clock is also corrected gradually toward the voters' median, by at most 1 s per 10 s.
//!
//! If only this host's wall clock jumps, the leader clock does not follow the jump. [`super::clock_check`] handles
//! a jump of a majority of the clocks.
//!
//! This module reads no clocks itself: the caller passes in all times.

use std::time::Duration;

use conclave_types::Timestamp;

/// Maximum difference between a new leader's first timestamp and the median of the voters' clocks. The API promises
/// that leases are accurate to two seconds. This tolerance takes up one second, and the other is left for normal
/// differences between hosts' clocks.
pub const MEDIAN_TOLERANCE: Duration = Duration::from_secs(1);

/// A wall clock that is more than this behind the last applied entry's timestamp counts as wrong. The entry's timestamp
/// is a safe reference, because it was derived from the clocks of a majority. Entry timestamps can run slightly ahead
/// of real time, but by far less than this value, so a correct clock never counts as wrong.
const SURELY_BEHIND: Duration = Duration::from_secs(60);

/// Limits the speed at which the leader's clock is corrected toward the median of the Raft voters' clocks. A value of
/// 10 allows a correction of 1 s per 10 s elapsed.
pub const SLEW_DIVISOR: i64 = 10;

#[derive(Debug)]
pub struct LeaderClock {
    /// The current timestamp. It is kept in microseconds, so that corrections of less than a millisecond are not
    /// rounded away.
    now_us: i64,
    /// Value of the monotonic clock when `now_us` was last updated.
    read_at: Duration,
}

impl LeaderClock {
    /// Starts the clock with which a new leader timestamps log entries. `median` is the [`lower_median_of_clocks`] of
    /// all voters' wall clocks, including the leader's.
    pub fn start(applied: Timestamp, wall: Timestamp, median: Timestamp, monotonic: Duration) -> Self {
        let tolerance = MEDIAN_TOLERANCE.as_millis() as u64;
        let bounded = wall.clamp(median.minus_ms(tolerance), median.plus_ms(tolerance));
        let base = applied.max(bounded);
        LeaderClock { now_us: base.0.saturating_mul(1_000).min(i64::MAX as u64) as i64, read_at: monotonic }
    }

    /// Returns the timestamp for an entry proposed now, when no other voter's clock is known. The timestamp advances by
    /// the elapsed monotonic time, with no correction.
    pub fn timestamp_without_peer_clocks(&mut self, monotonic: Duration) -> Timestamp {
        self.advance(monotonic, |_| 0)
    }

    /// Returns the timestamp for a log entry that is proposed now. `median` is the median of the voters' wall clocks.
    /// Timestamps never decrease.
    pub fn stamp(&mut self, monotonic: Duration, median: Timestamp) -> Timestamp {
        let median_us = median.0.saturating_mul(1_000).min(i64::MAX as u64) as i64;
        self.advance(monotonic, |straight| median_us.saturating_sub(straight))
    }

    /// Moves the clock forward at once.
    pub fn step(&mut self, by_ms: u64) {
        self.now_us = self.now_us.saturating_add_unsigned(by_ms.saturating_mul(1_000));
    }

    /// Advances the clock by the elapsed monotonic time, plus a correction. `error` receives the uncorrected time in
    /// microseconds and returns the wanted correction. The correction is limited to a tenth of the elapsed time.
    fn advance(&mut self, monotonic: Duration, error: impl FnOnce(i64) -> i64) -> Timestamp {
        let passed_us = monotonic.saturating_sub(self.read_at).as_micros().min(i64::MAX as u128) as i64;
        let straight = self.now_us.saturating_add(passed_us);
        let most = passed_us / SLEW_DIVISOR;
        self.now_us = straight.saturating_add(error(straight).clamp(-most, most));
        // Leave the fraction of a microsecond to the next call, or a busy shard's clock would run slow.
        self.read_at += Duration::from_micros(passed_us as u64);
        Timestamp(self.now_us as u64 / 1_000)
    }
}

/// Returns the median of the voters' clocks. With an even number of clocks, takes the earlier of the two middle values.
/// The result is therefore ahead of the true time only if a majority of the clocks is ahead.
///
/// Ignores a clock that is far behind `applied`, the timestamp of the last applied entry. Otherwise, with only two
/// clocks, a clock that is hours behind would be chosen as the earlier one. If all clocks are far behind, none is
/// ignored.
pub fn lower_median_of_clocks(
    applied: Timestamp,
    own: Timestamp,
    others: impl IntoIterator<Item = Timestamp>,
) -> Timestamp {
    let mut readings: Vec<Timestamp> = others.into_iter().chain([own]).collect();
    readings.sort_unstable();
    let earliest = applied.minus_ms(SURELY_BEHIND.as_millis() as u64);
    let behind = readings.partition_point(|reading| *reading < earliest);
    let counting = if behind < readings.len() { &readings[behind..] } else { &readings[..] };
    counting[(counting.len() - 1) / 2]
}

#[cfg(test)]
mod tests {
    use super::*;

    const HOUR_MS: u64 = 3_600_000;

    fn secs(seconds: u64) -> Duration {
        Duration::from_secs(seconds)
    }

    #[test]
    fn leader_whose_wall_clock_is_two_hours_fast_starts_only_one_second_ahead_of_the_median_clock() {
        let median = Timestamp(1_000_000);
        let mut clock = LeaderClock::start(Timestamp(0), Timestamp(1_000_000 + 2 * HOUR_MS), median, secs(5));
        assert_eq!(clock.stamp(secs(5), median), Timestamp(1_001_000));
    }

    #[test]
    fn leader_clock_never_starts_before_the_applied_timestamp() {
        let mut clock = LeaderClock::start(Timestamp(9_000_000), Timestamp(1_000_000), Timestamp(1_000_000), secs(0));
        assert_eq!(clock.stamp(secs(0), Timestamp(1_000_000)), Timestamp(9_000_000));
    }

    #[test]
    fn leader_clock_advances_by_the_elapsed_monotonic_time() {
        let start = Timestamp(1_000_000);
        let mut clock = LeaderClock::start(Timestamp(0), start, start, secs(100));
        assert_eq!(clock.stamp(secs(160), start.plus_ms(60_000)), start.plus_ms(60_000));
    }

    #[test]
    fn clock_correction_is_at_most_a_tenth_of_elapsed_time_and_time_never_decreases() {
        let start = Timestamp(10 * HOUR_MS);
        let mut ahead = LeaderClock::start(Timestamp(0), start, start, secs(0));
        assert_eq!(ahead.stamp(secs(10), start.plus_ms(HOUR_MS)), start.plus_ms(11_000));
        let mut behind = LeaderClock::start(Timestamp(0), start, start, secs(0));
        assert_eq!(behind.stamp(secs(10), Timestamp(0)), start.plus_ms(9_000));
    }

    #[test]
    fn monotonic_reading_older_than_the_previous_one_does_not_move_the_leader_clock() {
        let start = Timestamp(1_000_000);
        let mut clock = LeaderClock::start(Timestamp(0), start, start, secs(10));
        let first = clock.stamp(secs(20), start.plus_ms(10_000));
        assert_eq!(clock.stamp(secs(15), start.plus_ms(10_000)), first);
    }

    #[test]
    fn frequent_readings_do_not_slow_the_leader_clock() {
        let mut clock = LeaderClock::start(Timestamp(0), Timestamp(0), Timestamp(0), secs(0));
        for reading in 0..10_000 {
            clock.timestamp_without_peer_clocks(Duration::from_nanos(1_500 * reading));
        }
        assert_eq!(clock.timestamp_without_peer_clocks(secs(1)), Timestamp(1_000));
    }

    #[test]
    fn one_clock_far_ahead_does_not_move_the_median() {
        let honest = Timestamp(1_000);
        let median = |own, others: &[Timestamp]| lower_median_of_clocks(Timestamp(0), own, others.iter().copied());
        assert_eq!(median(honest, &[Timestamp(1_001), Timestamp(u64::MAX)]), Timestamp(1_001));
        assert_eq!(median(Timestamp(u64::MAX), &[honest]), honest);
        assert_eq!(median(honest, &[]), honest);
    }

    #[test]
    fn median_ignores_a_clock_that_is_hours_behind_unless_all_clocks_are_behind() {
        let (now, applied) = (Timestamp(10 * HOUR_MS), Timestamp(10 * HOUR_MS - 8_000));
        let behind = Timestamp(8 * HOUR_MS);
        assert_eq!(lower_median_of_clocks(applied, now, [behind]), now);
        assert_eq!(lower_median_of_clocks(applied, behind, [now]), now);
        assert_eq!(lower_median_of_clocks(applied, behind, [behind.plus_ms(1)]), behind, "there is no other");
        assert_eq!(
            lower_median_of_clocks(applied, now, [now.minus_ms(59_000)]),
            now.minus_ms(59_000),
            "it may be right"
        );
    }

    #[test]
    fn new_leader_whose_clock_is_two_hours_slow_starts_one_second_behind_the_median_clock() {
        let median = Timestamp(10 * HOUR_MS);
        let applied = median.minus_ms(8_000);
        let mut clock = LeaderClock::start(applied, Timestamp(8 * HOUR_MS), median, secs(5));
        assert_eq!(clock.stamp(secs(5), median), median.minus_ms(1_000));
    }
}
