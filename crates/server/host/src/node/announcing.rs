//! Tells gateways which shards this host leads, and the metadata group which new groups have started.

use std::error::Error;
use std::sync::Arc;
use std::time::Duration;

use conclave_cluster::{Cluster, ClusterTable, GroupState, LeaderHint, LeaderHints, MetaCommand};
use conclave_raft::Group;
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;
use tracing::warn;

use crate::serving::Serving;

/// Delay before this host retries a failed request to the metadata group to mark a new group as active.
const ACTIVATE_AGAIN: Duration = Duration::from_secs(1);

/// Publishes the list of shards that this host leads, after each leadership change.
pub async fn publish_shards_led_here(
    serving: Arc<Serving>,
    advertise: String,
    led: watch::Sender<LeaderHints>,
    keep: CancellationToken,
) {
    let mut leadership = serving.leadership_changed.subscribe();
    loop {
        leadership.borrow_and_update();
        let shards: Vec<_> = serving.shards.read().values().cloned().collect();
        let hints = shards.iter().filter_map(|shard| {
            let term = shard.leading().ok()?.term;
            let address = advertise.clone();
            Some(LeaderHint { shard: shard.id(), term: term.term, replica: term.leader, address })
        });
        led.send_replace(hints.collect());
        tokio::select! {
            () = keep.cancelled() => return,
            changed = leadership.changed() => if changed.is_err() { return },
        }
    }
}

/// Asks the metadata group to activate each new or repaired group that this host leads. A group serves only after activation.
pub async fn activate_groups(serving: Arc<Serving>, cluster: Arc<Cluster>, keep: CancellationToken) {
    let mut leadership = serving.leadership_changed.subscribe();
    let mut table = serving.table.clone();
    loop {
        leadership.borrow_and_update();
        let present = table.borrow_and_update().clone();
        let mut failed = false;
        let led: Vec<_> = serving.groups.read().values().filter(|group| group.is_led_here()).cloned().collect();
        for group in led {
            let id = group.raft.id();
            let is_inactive =
                |table: &&ClusterTable| table.placement(id).is_some_and(|it| it.state != GroupState::Active);
            let Some(present) = present.as_deref().filter(is_inactive) else { continue };
            match keep.run_until_cancelled(activate(&group.raft, present, &cluster)).await {
                Some(Ok(())) => {}
                Some(Err(reason)) => {
                    warn!(group = id.0, %reason, "a new group is not active yet");
                    failed = true;
                }
                None => return,
            }
        }
        tokio::select! {
            () = keep.cancelled() => return,
            changed = leadership.changed() => if changed.is_err() { return },
            changed = table.changed() => if changed.is_err() { return },
            // Retry on a timer, because the leadership and the cluster table may never change again to wake this loop.
            () = tokio::time::sleep(ACTIVATE_AGAIN), if failed => {}
        }
    }
}

async fn activate(group: &Group, table: &ClusterTable, cluster: &Cluster) -> Result<(), Box<dyn Error + Send + Sync>> {
    if let Some(heir) = table.placement(group.id()).and_then(|placement| placement.heir()) {
        // A former leader that has not been stopped yet must not end the repair.
        if heir.replica == group.replica() {
            cluster.propose(MetaCommand::FinishRepair { group: group.id(), replica: heir.replica }).await?;
        }
        return Ok(());
    }
    let shards = table.shards_of(group.id());
    if group.id().is_shared() && !shards.is_empty() {
        group.found(shards).await?;
    }
    cluster.propose(MetaCommand::ActivateGroup { group: group.id() }).await?;
    Ok(())
}
