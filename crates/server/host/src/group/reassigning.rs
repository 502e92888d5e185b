//! Carries out the reassignments of which a group is the source, while this replica leads it.

use std::time::Duration;

use conclave_cluster::membership::listed;
use conclave_cluster::{ClusterTable, GroupState, TableWatch};
use conclave_raft::{Group, Leadership, Reassignment};
use tracing::debug;

/// Pause before the next attempt. It is short, because released shards do not serve.
const RETRY_PAUSE: Duration = Duration::from_millis(50);

/// Runs until the replica stops.
pub async fn run(group: Group, mut tables: TableWatch) {
    let (mut leadership, mut records) = (group.leadership(), group.watch_record());
    loop {
        let leads = matches!(*leadership.borrow_and_update(), Leadership::Leader { .. });
        let table = tables.borrow_and_update().clone();
        // A release is finished from the group's own record, even while the metadata group is down.
        let released = records.borrow_and_update().released().cloned();
        if leads && let Some(due) = released.or_else(|| ordered(&group, table.as_deref()?)) {
            let target_members = table.map(|table| listed(&table, due.target)).unwrap_or_default();
            if let Err(reason) = group.reassign(&due, &target_members).await {
                debug!(group = group.id().0, %reason, "a reassignment is not closed yet");
                tokio::time::sleep(RETRY_PAUSE).await;
            }
            continue;
        }
        let changed = tokio::select! {
            changed = leadership.changed() => changed,
            changed = records.changed() => changed,
            changed = tables.changed(), if leads => changed,
        };
        if changed.is_err() {
            return;
        }
    }
}

/// A target that is still being created must not get shards, because it could be initialized a second time.
fn ordered(group: &Group, table: &ClusterTable) -> Option<Reassignment> {
    let running = table.grouping.reassignment_of(group.id()).filter(|running| running.source == group.id())?;
    let is_due =
        table.placement(running.target)?.state == GroupState::Active && !group.record().has_closed(running.number);
    is_due.then(|| running.clone())
}
