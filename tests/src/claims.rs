//! Assertion helpers for tests of real processes: one applies a timeout, and one checks that a text contains given
//! substrings.

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use tokio::time::timeout;

/// Timeout of one test, far above the normal duration of a test that uses real processes.
const TEST_WITHIN: Duration = Duration::from_secs(120);

/// Runs a test with a timeout.
pub async fn within<T>(test: impl Future<Output = Result<T>>) -> Result<T> {
    timeout(TEST_WITHIN, test).await.context("the test took too long")?
}

/// Fails unless `message` contains all of `parts`.
pub fn says(message: &str, parts: &[&str]) -> Result<()> {
    for part in parts {
        ensure!(message.contains(part), "{part:?} is missing in: {message}");
    }
    Ok(())
}
