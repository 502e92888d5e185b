//! Limits how often something happens.

use std::time::Duration;

use parking_lot::Mutex;
use tokio::time::Instant;

const MINUTE: Duration = Duration::from_secs(60);

/// A token bucket that holds one minute's tokens.
pub struct Rate {
    interval: Duration,
    full_at: Mutex<Instant>,
}

impl Rate {
    pub fn per_minute(count: u32) -> Rate {
        Rate { interval: MINUTE.checked_div(count).unwrap_or(2 * MINUTE), full_at: Mutex::new(Instant::now()) }
    }

    /// Takes a token, or returns the time until there is one.
    pub fn take(&self) -> Result<(), Duration> {
        let now = Instant::now();
        let mut full_at = self.full_at.lock();
        let later = now.max(*full_at) + self.interval;
        if later > now + MINUTE {
            return Err(later - (now + MINUTE));
        }
        *full_at = later;
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn after_a_burst_tokens_return_one_by_one() {
        let rate = Rate::per_minute(2);
        assert_eq!([rate.take(), rate.take(), rate.take()], [Ok(()), Ok(()), Err(MINUTE / 2)]);
        tokio::time::advance(MINUTE / 2).await;
        assert_eq!([rate.take(), rate.take()], [Ok(()), Err(MINUTE / 2)]);
        assert!(Rate::per_minute(0).take().is_err());
    }
}
