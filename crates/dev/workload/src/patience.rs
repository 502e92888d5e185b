//! Helpers that retry until a condition holds, for example until a cluster is ready.

use std::time::Duration;

use anyhow::Result;
use tokio::time::{Instant, sleep};

/// Interval between two polls.
pub const POLL: Duration = Duration::from_millis(50);
/// Time limit for a cluster to become ready.
pub const READY_WITHIN: Duration = Duration::from_secs(60);

/// Retries `attempt` until it succeeds or [`READY_WITHIN`] has passed.
pub async fn eventually<T, F: Future<Output = Result<T>>>(what: &str, mut attempt: impl FnMut() -> F) -> Result<T> {
    let until = Instant::now() + READY_WITHIN;
    loop {
        match attempt().await {
            Ok(value) => return Ok(value),
            Err(error) if Instant::now() > until => {
                return Err(error.context(format!("{what}, within {READY_WITHIN:?}")));
            }
            Err(_) => sleep(POLL).await,
        }
    }
}
