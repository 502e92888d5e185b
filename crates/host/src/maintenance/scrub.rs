//! Reads this host's store through, slowly and again and again, so that damage to what nobody asks for is found while the
//! peers are still well.
//!
//! Whoever finds damage reports it to the store, which ends the process; here is nothing to decide.

use std::sync::Arc;
use std::time::Duration;

use conclave_storage::{Engine, Scrub};
use tokio::time::{Instant, sleep};
use tokio_util::sync::CancellationToken;
use tracing::{info, warn};

use crate::workers::Blocking;

/// What one step reads, and the shortest pause after it: at most 4 MiB a second.
const STEP_BYTES: usize = 1 << 20;
const PAUSE: Duration = Duration::from_millis(250);
/// And so many times as long as the step took. A store whose host is busy is read more slowly: at 4 MiB a second it took
/// 6% of a core.
const PAUSES_A_STEP: u32 = 99;
/// Between two readings of the whole store.
const REST: Duration = Duration::from_secs(6 * 60 * 60);

/// Runs until the host stops. A step that is under way then ends by itself.
pub async fn run(engine: Arc<dyn Engine>, blocking: Blocking, keep: CancellationToken) {
    keep.run_until_cancelled(async {
        loop {
            read_through(&engine, blocking).await;
            sleep(REST).await;
        }
    })
    .await;
}

async fn read_through(engine: &Arc<dyn Engine>, blocking: Blocking) {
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
            Ok(true) => sleep(pause_after(took)).await,
            Ok(false) => {
                info!(bytes = scrub.bytes(), "the store was read through");
                return;
            }
            Err(reason) => {
                warn!(%reason, "the store cannot be read through");
                return;
            }
        }
    }
}

/// At least [`PAUSE`], and never more than a hundredth of the time is spent on reading.
fn pause_after(step: Duration) -> Duration {
    PAUSE.max(step.saturating_mul(PAUSES_A_STEP))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_slow_step_is_followed_by_a_longer_pause() {
        assert_eq!(pause_after(Duration::from_millis(1)), PAUSE);
        assert_eq!(pause_after(Duration::from_millis(10)), Duration::from_millis(990));
    }
}
