//! Periodically asks the store to reclaim the disk space of deleted data.
//!
//! A store that receives writes reclaims the space through its normal compactions. This task is for an idle store, for
//! example after a long queue was emptied.

use std::sync::Arc;
use std::time::Duration;

use conclave_storage::{Engine, Family};
use tokio::time::sleep;
use tokio_util::sync::CancellationToken;
use tracing::warn;

use crate::workers::Blocking;

/// Minimum time between two requests to the store to reclaim disk space.
const PAUSE: Duration = Duration::from_secs(60);
/// Limit on the average rate at which the store rewrites data to reclaim disk space. One `reclaim` call may rewrite the
/// whole store. To keep to this rate, the pause between two calls grows with the size of the store.
const REWRITTEN_BYTES_PER_SECOND: u64 = 4 << 20;

/// Periodically reclaims the disk space of deleted data, until the host stops.
pub async fn run(engine: Arc<dyn Engine>, blocking: Blocking, keep: CancellationToken) {
    keep.run_until_cancelled(async {
        let mut pause = PAUSE;
        loop {
            sleep(pause).await;
            let engine = engine.clone();
            let reclaimed = blocking.run(move || {
                let state = engine.stats().families.into_iter().find(|family| family.family == Family::State);
                (engine.reclaim(), state.map_or(0, |state| state.table_bytes))
            });
            let Ok((reclaimed, state_bytes)) = reclaimed.await else { return };
            if let Err(reason) = reclaimed {
                warn!(%reason, "cannot reclaim the disk space of deleted data");
            }
            pause = pause_after_reclaim(state_bytes);
        }
    })
    .await;
}

fn pause_after_reclaim(rewritten_bytes: u64) -> Duration {
    PAUSE.max(Duration::from_secs(rewritten_bytes / REWRITTEN_BYTES_PER_SECOND))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn disk_space_of_a_large_store_is_reclaimed_less_often() {
        assert_eq!(pause_after_reclaim(100 << 20), PAUSE);
        assert_eq!(pause_after_reclaim(10 << 30), Duration::from_secs(2_560));
    }
}
