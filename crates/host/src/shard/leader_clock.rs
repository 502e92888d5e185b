//! The clock with which a leader timestamps log entries.
//!
//! Leases and expiries depend on these timestamps, so one bad wall clock must not affect them. A new leader starts at
//! its own wall clock, but within 1 s of the median of the voters' clocks, and never before the last applied timestamp.
//! It then follows the monotonic clock. It also drifts toward the median, by at most a tenth of the elapsed time. A
//! jump of the local wall clock alone never moves it.
//!
//! This module reads no clocks: the caller passes every reading.

use std::time::Duration;

use conclave_types::Timestamp;

/// Maximum distance between a new leader's first timestamp and the median of the voters' clocks. The API promises that
/// leases are accurate to two seconds. One second is this tolerance, and the other allows for differences between
/// correct clocks.
pub const MEDIAN_TOLERANCE: Duration = Duration::from_secs(1);

/// A clock that is more than this behind the last applied timestamp is considered wrong. That timestamp can be trusted,
/// because it was derived from the clocks of a majority. A leader's timestamps may run slightly ahead, but by far less
/// than this value, so no correct clock is excluded.
const SURELY_BEHIND: Duration = Duration::from_secs(60);

/// Limits how fast the clock is corrected toward the median: by at most the elapsed time divided by this.
const SLEW_DIVISOR: i64 = 10;

#[derive(Debug)]
pub struct LeaderClock {
    /// The current timestamp. It is kept in microseconds, so that corrections of less than a millisecond are not
    /// rounded away.
    now_us: i64,
    /// The monotonic reading that `now_us` belongs to.
    read_at: Duration,
}

impl LeaderClock {
    /// Starts the clock of a new leader. `median` is the [`lower_median`] of the voters' wall clocks, including its
    /// own.
    pub fn start(applied: Timestamp, wall: Timestamp, median: Timestamp, monotonic: Duration) -> Self {
        let tolerance = MEDIAN_TOLERANCE.as_millis() as u64;
        let bounded = wall.clamp(median.minus_ms(tolerance), median.plus_ms(tolerance));
        let base = applied.max(bounded);
        LeaderClock { now_us: base.0.saturating_mul(1_000).min(i64::MAX as u64) as i64, read_at: monotonic }
    }

    /// Returns the timestamp to use when no other voter's clock is known. It advances by the elapsed monotonic time,
    /// without correction toward a median.
    pub fn stamp_without_peer_clocks(&mut self, monotonic: Duration) -> Timestamp {
        self.advance(monotonic, |_| 0)
    }

    /// Returns the timestamp for an entry proposed now. Timestamps never decrease.
    pub fn stamp(&mut self, monotonic: Duration, median: Timestamp) -> Timestamp {
        let median_us = median.0.saturating_mul(1_000).min(i64::MAX as u64) as i64;
        self.advance(monotonic, |straight| median_us.saturating_sub(straight))
    }

    /// Advances the clock by the elapsed monotonic time, plus the correction that `error` returns. The correction is
    /// limited to a tenth of the elapsed time.
    fn advance(&mut self, monotonic: Duration, error: impl FnOnce(i64) -> i64) -> Timestamp {
        let passed_us = monotonic.saturating_sub(self.read_at).as_micros().min(i64::MAX as u128) as i64;
        let straight = self.now_us.saturating_add(passed_us);
        let most = passed_us / SLEW_DIVISOR;
        self.now_us = straight.saturating_add(error(straight).clamp(-most, most));
        self.read_at = self.read_at.max(monotonic);
        Timestamp(self.now_us as u64 / 1_000)
    }
}

/// Returns the lower median of the voters' clocks, so that a minority of fast clocks cannot pull it forward.
///
/// Clocks that are far behind `applied`, the last applied timestamp, are ignored unless all clocks are. Without this
/// rule, a clock that is hours behind would be the lower median of a group of two hosts.
pub fn lower_median(applied: Timestamp, own: Timestamp, others: impl IntoIterator<Item = Timestamp>) -> Timestamp {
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
    fn a_wall_clock_two_hours_ahead_starts_at_most_one_second_ahead() {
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
    fn time_follows_the_monotonic_clock() {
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
    fn outdated_monotonic_reading_does_not_move_the_clock() {
        let start = Timestamp(1_000_000);
        let mut clock = LeaderClock::start(Timestamp(0), start, start, secs(10));
        let first = clock.stamp(secs(20), start.plus_ms(10_000));
        assert_eq!(clock.stamp(secs(15), start.plus_ms(10_000)), first);
    }

    #[test]
    fn one_of_three_clocks_cannot_move_the_median() {
        let honest = Timestamp(1_000);
        let median = |own, others: &[Timestamp]| lower_median(Timestamp(0), own, others.iter().copied());
        assert_eq!(median(honest, &[Timestamp(1_001), Timestamp(u64::MAX)]), Timestamp(1_001));
        assert_eq!(median(Timestamp(u64::MAX), &[honest]), honest);
        assert_eq!(median(honest, &[]), honest);
    }

    #[test]
    fn median_ignores_a_clock_hours_behind_unless_all_are() {
        let (now, applied) = (Timestamp(10 * HOUR_MS), Timestamp(10 * HOUR_MS - 8_000));
        let behind = Timestamp(8 * HOUR_MS);
        assert_eq!(lower_median(applied, now, [behind]), now);
        assert_eq!(lower_median(applied, behind, [now]), now);
        assert_eq!(lower_median(applied, behind, [behind.plus_ms(1)]), behind, "there is no other");
        assert_eq!(lower_median(applied, now, [now.minus_ms(59_000)]), now.minus_ms(59_000), "it may be right");
    }

    #[test]
    fn a_wall_clock_two_hours_behind_starts_at_most_one_second_behind() {
        let median = Timestamp(10 * HOUR_MS);
        let applied = median.minus_ms(8_000);
        let mut clock = LeaderClock::start(applied, Timestamp(8 * HOUR_MS), median, secs(5));
        assert_eq!(clock.stamp(secs(5), median), median.minus_ms(1_000));
    }
}
