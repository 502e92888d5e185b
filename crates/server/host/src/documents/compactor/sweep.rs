//! Removes this replica's leftover data of deleted documents.

use std::sync::Arc;

use conclave_raft::LocalWriteError;
use conclave_room::local::{self, LocalDataCleanupCursor};
use conclave_storage::{EngineError, Family};

use crate::shard::Shard;
use crate::shard::tables::EngineTables;

/// Limit for one step of the cleanup: the step scans at most this many documents, and removes at most this many keys. A
/// step blocks the applying of log entries, but takes less than a millisecond.
const STEP: usize = 64;

/// Scans all documents of the shard once, and removes the data that this replica still stores for deleted documents,
/// and past content that is no longer needed. If the scan is cancelled, the next scan does the remaining work.
pub async fn sweep(shard: &Arc<Shard>) -> Result<(), LocalWriteError> {
    let mut after: Option<LocalDataCleanupCursor> = None;
    loop {
        after = match step(shard, after).await {
            Ok(Some(next)) => Some(next),
            Ok(None) | Err(LocalWriteError::Stopped) => return Ok(()),
            Err(reason) => return Err(reason),
        };
        tokio::task::yield_now().await;
    }
}

async fn step(
    shard: &Arc<Shard>,
    after: Option<LocalDataCleanupCursor>,
) -> Result<Option<LocalDataCleanupCursor>, LocalWriteError> {
    let shard_id = shard.id();
    let written = shard.group().write_local(shard.holding(), |view, writes| {
        let (gone, next) = local::sweep(&EngineTables(view), shard_id, after, STEP)
            .map_err(|reason| EngineError::Foreign(reason.0))?;
        for (key, _) in gone {
            writes.delete(Family::State, key);
        }
        Ok(next)
    });
    written.await
}
