//! Scrubs this host's store: reads all of the store slowly and repeatedly. The scrub finds corruption of rarely read
//! data while the other replicas are still intact.
//!
//! This module only reads, and does not react to corruption itself. When a read finds corruption, the store records it
//! and the host process ends.

use std::sync::Arc;
use std::time::Duration;

use conclave_storage::{Engine, Scrub};
use tokio::time::{Instant, sleep};
use tokio_util::sync::CancellationToken;
use tracing::{info, warn};

use crate::workers::Blocking;

/// Bytes that the scrub reads per step, and the minimum pause after a step. Together they limit the scrub to 4 MiB per
/// second.
const STEP_BYTES: usize = 1 << 20;
const PAUSE: Duration = Duration::from_millis(250);
/// Minimum pause after a scrub step, as a multiple of the step's duration. Steps take longer on a busy host, so a busy
/// host is scrubbed more slowly. When its only limit was 4 MiB per second, the scrub used 6% of a core.
const PAUSE_FACTOR: u32 = 99;
/// Pause between two full scrubs of the store.
const SCRUB_INTERVAL: Duration = Duration::from_secs(6 * 60 * 60);

/// Reads the whole store repeatedly to find corruption, until the host stops. Stopping the host does not interrupt a
/// read that is in progress.
pub async fn run(engine: Arc<dyn Engine>, blocking: Blocking, keep: CancellationToken) {
    keep.run_until_cancelled(async {
        loop {
            scrub_whole_store(&engine, blocking).await;
            sleep(SCRUB_INTERVAL).await;
        }
    })
    .await;
}

async fn scrub_whole_store(engine: &Arc<dyn Engine>, blocking: Blocking) {
    let mut scrub = Scrub::new();
    loop {
        let engine = engine.clone();
        let step = blocking.run(move || {
            let begun = Instant::now();
            let left = scrub.step(&*engine, STEP_BYTES);
            (scrub, left, begun.elapsed())
        });
        let Ok((stepped, left, took)) = step.await else { return };
        scrub = stepped;
        match left {
            Ok(true) => sleep(pause_after_scrub_step(took)).await,
            Ok(false) => {
                info!(bytes = scrub.bytes(), "the store was read through");
                return;
            }
            Err(reason) => {
                warn!(%reason, "store scrub failed");
                return;
            }
        }
    }
}

/// Returns the pause after a step: at least [`PAUSE`], and long enough that reading takes at most 1% of the time.
fn pause_after_scrub_step(step: Duration) -> Duration {
    PAUSE.max(step.saturating_mul(PAUSE_FACTOR))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn slow_scrub_step_is_followed_by_a_longer_pause() {
        assert_eq!(pause_after_scrub_step(Duration::from_millis(1)), PAUSE);
        assert_eq!(pause_after_scrub_step(Duration::from_millis(10)), Duration::from_millis(990));
    }
}
