//! Limits how often a recurring failure is logged as a warning.

use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use tokio::time::Instant;

/// Minimum time between two warnings. Without this limit, a node whose connections are refused would flood the log,
/// because it retries several times a second.
const WARNING_INTERVAL: Duration = Duration::from_secs(5);

#[derive(Debug, Default)]
pub struct WarningRateLimiter {
    last_warning: Mutex<Option<Instant>>,
}

impl WarningRateLimiter {
    /// True if the caller may log a warning now. A true result starts a new interval in which further warnings are
    /// suppressed.
    pub fn allows_warning(&self) -> bool {
        let mut last_warning = self.last_warning.lock().unwrap_or_else(PoisonError::into_inner);
        let is_allowed = last_warning.is_none_or(|last| last.elapsed() >= WARNING_INTERVAL);
        if is_allowed {
            *last_warning = Some(Instant::now());
        }
        is_allowed
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn second_warning_is_allowed_only_after_the_interval() {
        let limit = WarningRateLimiter::default();
        assert_eq!([limit.allows_warning(), limit.allows_warning()], [true, false]);
        tokio::time::advance(WARNING_INTERVAL).await;
        assert_eq!([limit.allows_warning(), limit.allows_warning()], [true, false]);
    }
}
