//! Scrubs this host's store: reads all of the store slowly and repeatedly. The scrub finds corruption of rarely read
//! data while the other replicas are still intact.
//!
//! This module only reads, and does not react to corruption itself. When a read finds corruption, the store records it
//! and the host process ends.

use std::sync::Arc;
use std::time::Duration;

use conclave_storage::{Engine, EngineError, FileChecks, Scrub};
use tokio::time::{Instant, sleep};
use tokio_util::sync::CancellationToken;
use tracing::{info, warn};

use crate::serving::Serving;
use crate::workers::Blocking;

/// Bytes that the scrub reads per step, and the minimum pause after a step. Together they limit the scrub to 4 MiB per
/// second.
const STEP_BYTES: u64 = 1 << 20;
const PAUSE: Duration = Duration::from_millis(250);
/// Minimum pause after a scrub step, as a multiple of the step's duration. Steps take longer on a busy host, so a busy
/// host is scrubbed more slowly. When its only limit was 4 MiB per second, the scrub used 6% of a core.
const PAUSE_FACTOR: u32 = 99;
/// Pause between two full scrubs of the store.
const SCRUB_INTERVAL: Duration = Duration::from_secs(6 * 60 * 60);

/// Reads the whole store repeatedly to find corruption, until the host stops. Stopping the host does not interrupt a
/// read that is in progress.
pub async fn run(engine: Arc<dyn Engine>, serving: Arc<Serving>, blocking: Blocking, keep: CancellationToken) {
    keep.run_until_cancelled(async {
        loop {
            match scrub_whole_store(engine.clone(), &serving, blocking).await {
                Ok(bytes) => info!(bytes, "the store was read through"),
                Err(reason) => warn!(%reason, "store scrub failed"),
            }
            sleep(SCRUB_INTERVAL).await;
        }
    })
    .await;
}

/// Reads all keys and values, and then verifies the files. Returns the number of bytes read.
async fn scrub_whole_store(engine: Arc<dyn Engine>, serving: &Serving, blocking: Blocking) -> Result<u64, EngineError> {
    let (mut scrub, scanned) = (Scrub::new(), engine.clone());
    let scan = move || {
        let before = scrub.bytes();
        let is_last = !scrub.step(&*scanned, STEP_BYTES as usize)?;
        Ok(Step { bytes: scrub.bytes() - before, is_last })
    };
    let bytes = run_steps(scan, blocking).await?;
    // The files also hold deleted values. Damage to those must not condemn the only copy of a shard.
    if serving.groups.read().values().any(|group| group.raft.status().voters.len() == 1) {
        return Ok(bytes);
    }
    let mut checks = blocking.run(move || engine.verify_files()).await.map_err(interrupted)??;
    Ok(bytes + run_steps(move || verify_some(&mut checks), blocking).await?)
}

/// Result of one step of a scrub.
struct Step {
    bytes: u64,
    is_last: bool,
}

fn verify_some(checks: &mut FileChecks) -> Result<Step, EngineError> {
    let mut bytes = 0;
    while bytes < STEP_BYTES {
        let Some(checked) = checks.next() else { return Ok(Step { bytes, is_last: true }) };
        bytes += checked?;
    }
    Ok(Step { bytes, is_last: false })
}

/// Repeats `step` at the scrub's pace, and returns the number of bytes read.
async fn run_steps(
    mut step: impl FnMut() -> Result<Step, EngineError> + Send + 'static,
    blocking: Blocking,
) -> Result<u64, EngineError> {
    let mut total = 0;
    loop {
        let timed = blocking.run(move || {
            let begun = Instant::now();
            (step(), begun.elapsed(), step)
        });
        let (stepped, took, returned) = timed.await.map_err(interrupted)?;
        let Step { bytes, is_last } = stepped?;
        (step, total) = (returned, total + bytes);
        if is_last {
            return Ok(total);
        }
        // A single large value can exceed the size of a step.
        sleep(pause_after_scrub_step(took).max(PAUSE.mul_f64(bytes as f64 / STEP_BYTES as f64))).await;
    }
}

fn interrupted(reason: impl std::fmt::Display) -> EngineError {
    EngineError::Io(format!("a read was interrupted: {reason}"))
}

/// Returns the pause after a step: at least [`PAUSE`], and long enough that reading takes at most 1% of the time.
fn pause_after_scrub_step(step: Duration) -> Duration {
    PAUSE.max(step.saturating_mul(PAUSE_FACTOR))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn files_are_verified_at_four_mebibytes_a_second_whatever_the_size_of_their_values() {
        for value_bytes in [16 << 10, 8 << 20] {
            let mut checks: FileChecks = Box::new((0..(40 << 20) / value_bytes).map(move |_| Ok(value_bytes)));
            let begun = Instant::now();
            let bytes = run_steps(move || verify_some(&mut checks), Blocking::Inline).await.unwrap();
            assert_eq!((bytes, begun.elapsed().as_secs()), (40 << 20, 10));
        }
    }

    #[test]
    fn slow_scrub_step_is_followed_by_a_longer_pause() {
        assert_eq!(pause_after_scrub_step(Duration::from_millis(1)), PAUSE);
        assert_eq!(pause_after_scrub_step(Duration::from_millis(10)), Duration::from_millis(990));
    }
}
