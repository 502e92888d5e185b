//! Rate-limits bulk transfers, to leave bandwidth for latency-sensitive traffic.

use std::time::Duration;

use parking_lot::Mutex;
use tokio::time::{Instant, sleep_until};

/// A limit on bytes per second, shared by several transfers.
#[derive(Debug)]
pub(crate) struct RateLimiter {
    bytes_per_second: u64,
    /// Earliest time at which the next bytes may be sent.
    free_at: Mutex<Instant>,
}

impl RateLimiter {
    pub(crate) fn new(bytes_per_second: u64) -> Self {
        RateLimiter { bytes_per_second, free_at: Mutex::new(Instant::now()) }
    }

    /// Waits until the rate limit allows sending `bytes`.
    pub(crate) async fn take(&self, bytes: usize) {
        let turn = {
            let mut free_at = self.free_at.lock();
            let turn = (*free_at).max(Instant::now());
            *free_at = turn + transfer_duration(bytes, self.bytes_per_second);
            turn
        };
        sleep_until(turn).await;
    }
}

/// Returns the time that `bytes` take at the given rate.
pub(crate) fn transfer_duration(bytes: usize, bytes_per_second: u64) -> Duration {
    Duration::from_secs_f64(bytes as f64 / bytes_per_second.max(1) as f64)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn concurrent_transfers_share_one_rate_limit() {
        let pace = RateLimiter::new(1_000);
        let begun = Instant::now();
        let transfer = || async {
            for _ in 0..10 {
                pace.take(100).await;
            }
        };
        tokio::join!(transfer(), transfer());
        // The two transfers send 20 chunks in total, and the rate limit allows one chunk per 100 ms. So the last chunk
        // starts after 1,900 ms.
        assert!(begun.elapsed().abs_diff(Duration::from_millis(1_900)) < Duration::from_millis(20));
    }
}
