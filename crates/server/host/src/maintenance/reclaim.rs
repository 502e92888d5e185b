//! Periodically asks the store to reclaim the disk space of deleted data.
//!
//! A store that receives writes reclaims the space through its normal compactions. This task is for an idle store, for
//! example after a long queue was emptied.

use std::sync::Arc;
use std::time::Duration;

use conclave_storage::Engine;
use tokio::time::sleep;
use tokio_util::sync::CancellationToken;
use tracing::warn;

use crate::workers::Blocking;

/// Time between two requests to the store to reclaim disk space.
const PAUSE: Duration = Duration::from_secs(60);

/// Periodically reclaims the disk space of deleted data, until the host stops.
pub async fn run(engine: Arc<dyn Engine>, blocking: Blocking, keep: CancellationToken) {
    keep.run_until_cancelled(async {
        loop {
            sleep(PAUSE).await;
            let engine = engine.clone();
            let Ok(reclaimed) = blocking.run(move || engine.reclaim()).await else { return };
            if let Err(reason) = reclaimed {
                warn!(%reason, "cannot reclaim the disk space of deleted data");
            }
        }
    })
    .await;
}
