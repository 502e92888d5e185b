//! Watches the free space of the store's disk, and has deleted data removed early while the space is short.

use std::sync::Arc;
use std::time::Duration;

use conclave_storage::{DiskSpace, Engine, EngineError};
use tokio::time::sleep;
use tokio_util::sync::CancellationToken;
use tracing::{info, warn};

use super::garbage::BUSY_PAUSE;
use crate::workers::Blocking;

/// Time between two checks. A store that receives writes also measures its disk by itself, and more often.
const PAUSE: Duration = Duration::from_millis(500);

/// Runs until the host stops. Returns at once if the store has no disk.
pub async fn run(engine: Arc<dyn Engine>, blocking: Blocking, keep: CancellationToken) {
    keep.run_until_cancelled(async {
        let (mut was_short, mut last_check) = (false, Ok(false));
        while let Some(space) = engine.disk_space() {
            if std::mem::replace(&mut was_short, space.is_below_reserve()) != space.is_below_reserve() {
                log_change(space);
            }
            let is_copying = matches!(last_check, Ok(true));
            sleep(if is_copying { BUSY_PAUSE } else { PAUSE }).await;
            let engine = engine.clone();
            let check = move || -> Result<bool, EngineError> {
                Ok((engine.check_disk_space()? || is_copying) && engine.collect_garbage()?)
            };
            let Ok(checked) = blocking.run(check).await else { return };
            if let (Ok(_), Err(reason)) = (&last_check, &checked) {
                warn!(%reason, "cannot free the disk space of deleted data");
            }
            last_check = checked;
        }
    })
    .await;
}

fn log_change(space: DiskSpace) {
    let DiskSpace { free_bytes, reserve_bytes, .. } = space;
    if space.is_below_reserve() {
        warn!(
            free_bytes,
            reserve_bytes,
            "the disk is nearly full, so new data is refused: delete data, enlarge it or drain this host"
        );
    } else {
        info!(free_bytes, reserve_bytes, "the disk has space for new data again");
    }
}
