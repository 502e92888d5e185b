//! Sizes the window: the cost that may be in flight to one host.
//!
//! The window is the cost that the host finishes within a target delay. By Little's law, it grows while requests take
//! less than the target, and shrinks while they take longer.

use std::time::Duration;

use tokio::time::Instant;

/// Time constant of the moving average of finished cost.
const RATE_PERIOD: Duration = Duration::from_millis(250);
/// The fastest write counts as the round trip for one to two of these periods.
const ROUND_TRIP_PERIOD: Duration = Duration::from_secs(5);
/// Target delay in round trips, so that slow disks and distant replicas stay busy.
const ROUND_TRIPS: u32 = 3;
/// Below this target, log entries and syncs would be shared by too few writes.
const MIN_TARGET: Duration = Duration::from_millis(15);
/// While several projects are active, [`SMALL_PLACES`] keeps that sharing, so the target only paces bulk. At this one,
/// bulk leaves the cores and the disk idle for part of the time, and keeps about half of its rate.
const MIN_SHARED_TARGET: Duration = Duration::from_millis(6);
/// Bounds the feedback from a standing queue, which lengthens the measured round trip.
const MAX_TARGET: Duration = Duration::from_millis(250);
/// Smallest window of a project that is alone, and the most that distance adds to a shared one.
const WIDE_WINDOW_BYTES: usize = 1 << 20;
/// Smallest shared window. It is granted once more for each `DISTANCE_STEP` of the round trip, because the target alone
/// would leave distant hosts idle.
const MIN_WINDOW_BYTES: usize = 32 << 10;
const DISTANCE_STEP: Duration = Duration::from_millis(100);
/// Factor by which the window is larger while only one project is active.
const ALONE_FACTOR: usize = 16;
/// Length of a pause, as a multiple of the time by which a request missed the target.
const PAUSE_GAIN: u32 = 3;

/// Size above which a request with its answer, or a command, counts as bulk.
pub const LARGE_BYTES: usize = 16 << 10;
/// Number of small requests that a host gets however small its window is. With fewer, log entries would shrink, each
/// write would cost more, and the window would stay small.
pub const SMALL_PLACES: usize = 64;
/// A small request takes one place for each of these.
pub const PLACE_BYTES: usize = 2 << 10;

/// Number of projects that have made requests recently.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Tenancy {
    Alone,
    Shared,
}

pub struct Window {
    /// Exponentially decaying sum of the finished cost, as of `updated`.
    finished: f64,
    updated: Instant,
    /// The fastest write of the previous period and of the current one.
    fastest: [Option<Duration>; 2],
    period_start: Instant,
}

impl Window {
    pub fn new(now: Instant) -> Self {
        Window { finished: 0.0, updated: now, fastest: [None; 2], period_start: now }
    }

    pub fn bytes(&self, tenancy: Tenancy, now: Instant) -> usize {
        let within_target = self.finished_at(now) * self.target(tenancy).div_duration_f64(RATE_PERIOD);
        let for_distance = MIN_WINDOW_BYTES * self.round_trip().div_duration_f64(DISTANCE_STEP) as usize;
        match tenancy {
            Tenancy::Alone => (ALONE_FACTOR * within_target as usize).max(WIDE_WINDOW_BYTES),
            Tenancy::Shared => (within_target as usize).max(MIN_WINDOW_BYTES + for_distance.min(WIDE_WINDOW_BYTES)),
        }
    }

    /// Returns the pause after a request that filled the shared window by itself and still missed the target. The
    /// window cannot hold less than one request, so only a pause lowers the load further.
    pub fn pause_after(&self, cost: usize, took: Duration, now: Instant) -> Option<Duration> {
        let excess = took.checked_sub(self.target(Tenancy::Shared))?;
        (cost >= self.bytes(Tenancy::Shared, now)).then(|| (PAUSE_GAIN * excess).min(took).min(MAX_TARGET))
    }

    pub fn record_finished(&mut self, cost: usize, now: Instant) {
        self.finished = self.finished_at(now) + cost as f64;
        self.updated = now;
    }

    pub fn record_write(&mut self, took: Duration, now: Instant) {
        if now - self.period_start >= ROUND_TRIP_PERIOD {
            self.fastest = [self.fastest[1], None];
            self.period_start = now;
        }
        self.fastest[1] = Some(self.fastest[1].map_or(took, |fastest| fastest.min(took)));
    }

    fn target(&self, tenancy: Tenancy) -> Duration {
        let least = if tenancy == Tenancy::Shared { MIN_SHARED_TARGET } else { MIN_TARGET };
        (ROUND_TRIPS * self.round_trip()).clamp(least, MAX_TARGET)
    }

    fn round_trip(&self) -> Duration {
        self.fastest.into_iter().flatten().min().unwrap_or_default()
    }

    fn finished_at(&self, now: Instant) -> f64 {
        self.finished * (-(now - self.updated).div_duration_f64(RATE_PERIOD)).exp()
    }
}
