//! Exponential backoff and time limit for reconnecting to the cluster.

use std::hash::{BuildHasher, RandomState};
use std::time::Duration;

use tokio::time::Instant;

/// Initial and maximum backoff. The backoff doubles after each attempt and gets ±50% jitter.
const WAIT: (Duration, Duration) = (Duration::from_millis(20), Duration::from_secs(1));
/// Timeout of one reconnect attempt. It must exceed 10 s, because a gateway may look for a leader for that long before
/// it answers.
const ATTEMPT: Duration = Duration::from_secs(12);

/// Backoff state of the reconnect attempts since the last contact with the cluster.
#[derive(Debug, Clone)]
pub struct Attempts {
    /// Total time for which to keep trying.
    limit: Duration,
    give_up_at: Instant,
    wait: Duration,
}

impl Attempts {
    pub fn new(limit: Duration) -> Self {
        Attempts { limit, give_up_at: Instant::now() + limit, wait: WAIT.0 }
    }

    /// Resets the backoff and the time limit after a successful contact with the cluster.
    pub fn restart(&mut self) {
        *self = Attempts::new(self.limit);
    }

    pub fn is_past_time_limit(&self) -> bool {
        Instant::now() >= self.give_up_at
    }

    /// Returns the deadline of an attempt that starts now.
    pub fn deadline(&self) -> Instant {
        self.give_up_at.min(Instant::now() + ATTEMPT)
    }

    /// Returns the time of the next reconnect attempt. Waits for the backoff or for `asked`, the delay that the cluster
    /// requested, whichever is longer.
    pub fn next(&mut self, asked: Option<Duration>) -> Instant {
        let pause = asked.unwrap_or_default().max(with_jitter(self.wait));
        self.wait = (self.wait * 2).min(WAIT.1);
        self.give_up_at.min(Instant::now() + pause)
    }
}

/// Returns a random duration between 0.5 and 1.5 times `wait`. The randomness keeps clients that lost their connections
/// at the same moment from all reconnecting at the same moment.
fn with_jitter(wait: Duration) -> Duration {
    let random = RandomState::new().hash_one(0) % 1_000;
    wait / 2 + wait.mul_f64(random as f64 / 1_000.0)
}
