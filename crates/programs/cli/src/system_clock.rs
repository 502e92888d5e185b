//! Implements `Clock` with the system's wall and monotonic clocks.

use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use conclave_types::{Clock, Timestamp};

pub struct SystemClock {
    started: Instant,
}

impl SystemClock {
    pub fn new() -> Self {
        SystemClock { started: Instant::now() }
    }
}

impl Clock for SystemClock {
    fn wall(&self) -> Timestamp {
        Timestamp(self.precise_wall().as_millis() as u64)
    }

    fn precise_wall(&self) -> Duration {
        SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default()
    }

    fn monotonic(&self) -> Duration {
        self.started.elapsed()
    }
}

/// Returns the current Unix time in seconds. When a host creates a new database (store) in place of a lost one, it
/// derives the new store's number from this time.
pub fn unix_time_in_seconds() -> u32 {
    u32::try_from(SystemClock::new().wall().0 / 1_000).unwrap_or(u32::MAX)
}
