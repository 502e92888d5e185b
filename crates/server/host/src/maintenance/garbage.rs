//! Lets the store start and stop its garbage collection, which frees the disk space of deleted data.

use std::sync::Arc;
use std::time::Duration;

use conclave_storage::Engine;
use tokio::time::sleep;
use tokio_util::sync::CancellationToken;
use tracing::warn;

use crate::workers::Blocking;

/// Time between two checks while no garbage collection runs.
const IDLE_PAUSE: Duration = Duration::from_secs(10);
/// Time between two checks during a garbage collection. The store keeps copying files until a check stops it.
pub(super) const BUSY_PAUSE: Duration = Duration::from_millis(100);

/// Runs until the host stops.
pub async fn run(engine: Arc<dyn Engine>, blocking: Blocking, keep: CancellationToken) {
    keep.run_until_cancelled(async {
        let mut is_running = false;
        loop {
            sleep(if is_running { BUSY_PAUSE } else { IDLE_PAUSE }).await;
            let engine = engine.clone();
            let Ok(checked) = blocking.run(move || engine.collect_garbage()).await else { return };
            is_running = checked.unwrap_or_else(|reason| {
                warn!(%reason, "cannot start or stop the store's garbage collection");
                false
            });
        }
    })
    .await;
}
