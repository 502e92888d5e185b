//! Paces a loop whose calls fail, and warns once if they keep failing.

use std::time::Duration;

use conclave_client::ClientError;

const FIRST_PAUSE: Duration = Duration::from_millis(50);
const MAX_PAUSE: Duration = Duration::from_secs(2);
/// Number of failures in a row that no election explains.
const WARN_AT_FAILURE: u32 = 15;

pub(crate) struct Retry {
    work: &'static str,
    failures: u32,
}

impl Retry {
    pub fn new(work: &'static str) -> Retry {
        Retry { work, failures: 0 }
    }

    pub fn succeeded(&mut self) {
        self.failures = 0;
    }

    /// Logs the error, and waits before the next attempt.
    pub async fn failed(&mut self, error: &ClientError) {
        let pause = FIRST_PAUSE.saturating_mul(2_u32.saturating_pow(self.failures)).min(MAX_PAUSE);
        self.failures = self.failures.saturating_add(1);
        if self.failures == WARN_AT_FAILURE {
            tracing::warn!(work = self.work, %error, "work is held up; the worker keeps trying");
        } else {
            tracing::debug!(work = self.work, %error, "call failed");
        }
        tokio::time::sleep(pause).await;
    }
}
