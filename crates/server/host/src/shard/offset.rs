//! Converts between a shard's time and wall clock time while the two differ.
//!
//! A shard's time never goes back, so it stays ahead after clocks that were ahead are corrected. The leader closes the
//! gap at a fixed rate. The conversion allows for that rate, so a deadline converts to the same time at every read.

use conclave_types::Timestamp;

use crate::shard::leader_clock::SLEW_DIVISOR;

/// The shard's time and the wall clock time at one moment, from which on the shard's time approaches the wall clock.
/// The default converts nothing.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Offset {
    pub shard: Timestamp,
    pub wall: Timestamp,
}

/// Wall clock time in which the shard gains or loses one millisecond.
const PERIOD_MS: u64 = SLEW_DIVISOR as u64;

impl Offset {
    pub fn is_zero(self) -> bool {
        self.shard == self.wall
    }

    /// Converts a time of the shard, such as a stored deadline. A time other than 0 never becomes 0, which means
    /// "never" in some messages.
    pub fn to_wall(self, time: Timestamp) -> Timestamp {
        if self.is_zero() || time < self.wall.min(self.shard) {
            // The time is in the past on both clocks, and may have been recorded before they differed.
            return time;
        }
        if time < self.shard {
            return self.wall.minus_ms(self.shard.since_ms(time)).max(Timestamp(1));
        }
        let since = time.since_ms(self.shard);
        if self.shard > self.wall {
            self.wall.plus_ms(since).plus_ms(since / (PERIOD_MS - 1)).min(time)
        } else {
            self.wall.plus_ms(since - since / (PERIOD_MS + 1)).max(time)
        }
    }

    /// Returns the shard's time at the moment when the wall clock shows `time`. A past time stays in the past.
    pub fn to_shard(self, time: Timestamp) -> Timestamp {
        let since = time.since_ms(self.wall);
        if self.shard >= self.wall {
            self.shard.plus_ms(since - since / PERIOD_MS).max(time)
        } else {
            self.shard.plus_ms(since).plus_ms(since / PERIOD_MS).min(time)
        }
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    const NOW: Timestamp = Timestamp(1_700_000_000_000);
    const HOUR_MS: u64 = 3_600_000;

    #[test]
    fn recorded_time_is_converted_only_if_it_would_be_in_the_future() {
        let offset = Offset { shard: NOW.plus_ms(HOUR_MS), wall: NOW };
        assert_eq!(offset.to_wall(NOW.minus_ms(5)), NOW.minus_ms(5));
        assert_eq!(offset.to_wall(offset.shard.minus_ms(5)), NOW.minus_ms(5));
    }

    #[test]
    fn time_after_the_gap_has_closed_is_not_converted() {
        let later = NOW.plus_ms(11 * HOUR_MS);
        for shard in [NOW.plus_ms(HOUR_MS), NOW.minus_ms(HOUR_MS)] {
            let offset = Offset { shard, wall: NOW };
            assert_eq!((offset.to_wall(later), offset.to_shard(later)), (later, later));
        }
    }

    #[test]
    fn expiry_on_a_shard_that_is_a_century_ahead_does_not_become_never() {
        let offset = Offset { shard: Timestamp(3 * NOW.0), wall: NOW };
        assert_eq!(offset.to_wall(NOW.plus_ms(HOUR_MS)), Timestamp(1));
    }

    proptest! {
        #[test]
        fn future_time_round_trips_within_a_millisecond(shard in 0..6 * HOUR_MS, after in 0..40 * HOUR_MS) {
            let offset = Offset { shard: NOW.minus_ms(3 * HOUR_MS).plus_ms(shard), wall: NOW };
            let time = NOW.plus_ms(after);
            prop_assert!(offset.to_wall(offset.to_shard(time)).0.abs_diff(time.0) <= 1);
        }

        #[test]
        fn default_offset_converts_nothing(time in any::<u64>().prop_map(Timestamp)) {
            prop_assert_eq!((Offset::default().to_wall(time), Offset::default().to_shard(time)), (time, time));
        }
    }
}
