//! Shares a shard's limit on embedded content, so that a project that fills the shard stops no other.
//!
//! Every project may fill the shard to the limit. An eighth beyond that is for those that hold little: each gets half of
//! what the others leave.

use conclave_room::read::{self, FilesView};
use conclave_types::ProjectId;

use crate::faults::Fault;
use crate::shard::{Shard, broken};

/// Number of rooms that are read before other tasks get a turn.
const SCAN_STEP: usize = 64;

/// Returns the size up to which a write of `project` may fill the shard. Reads its rooms only if the shard is nearly full.
pub async fn max_shard_bytes(shard: &Shard, project: &ProjectId) -> Result<u64, Fault> {
    let limit = shard.max_file_bytes();
    let allowed = |others: u64| limit.max(others + (limit + limit / 8).saturating_sub(others) / 2);
    let mut others = read::shard_file_bytes(&shard.tables(), shard.id()).map_err(broken)?;
    let mut after = None;
    while allowed(others) > limit {
        let slots = shard.slots_of(project).await?;
        {
            let tables = shard.snapshot_tables();
            let rooms = read::list_rooms(&tables, shard.id(), project, &slots, after, SCAN_STEP).map_err(broken)?;
            for room in &rooms {
                let Some(files) = FilesView::open(&tables, shard.id(), room.uid).map_err(broken)? else { continue };
                let header = files.header().map_err(broken)?;
                others = others.saturating_sub(header.embedded_bytes + header.retired_bytes);
            }
            after = rooms.get(SCAN_STEP - 1).map(|last| (last.uid.slot, last.name.clone()));
        }
        if after.is_none() {
            break;
        }
        tokio::task::yield_now().await;
    }
    Ok(allowed(others))
}
