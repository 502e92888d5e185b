//! Decides what a leader does when its shard's time differs from the clocks of a majority of the hosts.
//!
//! - If those clocks have stepped forward past the shard's time, the shard steps with them.
//! - In every other case the shard's time is corrected gradually, and an [`Offset`] converts absolute times meanwhile.
//!
//! A step ends leases early. A shard that merely started behind does not step, because one wrong clock can cause that.
//!
//! This module reads no clocks itself: the caller passes in all times.

use std::time::Duration;

use conclave_types::Timestamp;

use crate::cluster_time::{MajorityTime, OFFSET_TOLERANCE_MS};
use crate::shard::offset::Offset;

/// Time between two checks. Hosts report their clocks this often.
pub const CHECK_INTERVAL: Duration = Duration::from_secs(1);

/// Number of consecutive checks that must find a difference. They take longer than a clock reading counts as recent, so
/// two clocks that are wrong one after the other never form a majority.
pub const CHECKS_TO_CONFIRM: u32 = 5;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Correction {
    /// The shard's time jumps forward by this many milliseconds.
    Step { by_ms: u64 },
    /// The shard's time is this far ahead (or behind, if negative), and is corrected gradually.
    Gradual { ahead_ms: i64 },
}

#[derive(Debug, Default)]
pub struct ClockCheck {
    offset: Offset,
    /// The majority's latest possible time at the first check or the last correction. `None` before the first check.
    reference: Option<Timestamp>,
    /// Monotonic time at which `offset` and `reference` were set.
    set_at: Duration,
    /// Number of consecutive checks that found the shard ahead (positive) or behind (negative).
    streak: i64,
}

impl ClockCheck {
    pub fn has_run(&self) -> bool {
        self.reference.is_some()
    }

    pub fn offset(&self) -> Offset {
        self.offset
    }

    /// Returns the time that the shard's time must approach, during a gradual correction.
    pub fn target(&self, monotonic: Duration) -> Option<Timestamp> {
        (!self.offset.is_zero()).then(|| self.extrapolate(self.offset.wall, monotonic))
    }

    /// Compares `shard`, the shard's current time, with the majority's time, if that is known.
    pub fn run(&mut self, shard: Timestamp, majority: Option<MajorityTime>, monotonic: Duration) -> Option<Correction> {
        let Some(majority) = majority else {
            self.streak = 0;
            return None;
        };
        let error_ms = majority.ahead_ms(self.offset.to_wall(shard));
        let differs = error_ms.abs() > OFFSET_TOLERANCE_MS;
        let Some(reference) = self.reference else {
            // A new leader converts times from its first request on. That needs no confirmation, as it ends no lease.
            self.restart(majority, monotonic);
            return differs.then(|| self.correct_gradually(shard, majority));
        };
        if !differs {
            self.streak = 0;
            if self.offset.to_wall(shard) == shard {
                self.offset = Offset::default();
            }
            return None;
        }
        self.streak = if error_ms > 0 { self.streak.max(0) + 1 } else { self.streak.min(0) - 1 };
        if self.streak.abs() < CHECKS_TO_CONFIRM.into() {
            return None;
        }
        let has_stepped = majority.ahead_ms(self.extrapolate(reference, monotonic)) < -OFFSET_TOLERANCE_MS;
        self.restart(majority, monotonic);
        Some(match majority.earliest.since_ms(shard) {
            by_ms @ 1.. if has_stepped => Correction::Step { by_ms },
            _ => self.correct_gradually(shard, majority),
        })
    }

    fn restart(&mut self, majority: MajorityTime, monotonic: Duration) {
        *self = ClockCheck { reference: Some(majority.latest), set_at: monotonic, ..ClockCheck::default() };
    }

    fn correct_gradually(&mut self, shard: Timestamp, majority: MajorityTime) -> Correction {
        let wall = majority.nearest(shard);
        if wall != shard {
            self.offset = Offset { shard, wall };
        }
        Correction::Gradual { ahead_ms: majority.ahead_ms(shard) }
    }

    fn extrapolate(&self, time: Timestamp, monotonic: Duration) -> Timestamp {
        time.plus_ms(monotonic.saturating_sub(self.set_at).as_millis() as u64)
    }
}

#[cfg(test)]
mod tests;
