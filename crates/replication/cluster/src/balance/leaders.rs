//! Measures the load of each shard, and chooses which shards should transfer their leadership to another host.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use conclave_placement::{LeaderInput, ShardWithLeader, plan_leader_transfers};
use conclave_types::{NodeUuid, ReplicaId, ShardId};
use tokio::time::Instant;

use super::health::Health;
use crate::client::MetaClient;
use crate::table::NodeState;

/// Maximum number of leadership transfers that the balancer starts at once. Each transfer pauses its shard, and more
/// concurrent transfers would make each pause longer.
const MAX_TRANSFERS: usize = 4;
/// Time over which a shard's load is averaged, so that a short burst of load does not cause a leadership transfer.
const LOAD_WINDOW: Duration = Duration::from_secs(20);

/// Measures each shard's load as the number of log entries that its leader applies per second.
#[derive(Default)]
pub(super) struct LoadMeter {
    window_began: Option<Instant>,
    applied_at_begin: BTreeMap<ShardId, u64>,
    entries_per_second: BTreeMap<ShardId, u64>,
}

impl LoadMeter {
    pub fn observe(&mut self, health: &Health<'_>, now: Instant) {
        let elapsed = self.window_began.map(|began| now - began);
        if elapsed.is_some_and(|elapsed| elapsed < LOAD_WINDOW) {
            return;
        }
        let applied = |id: ShardId| Some((id, health.leader(id.group())?.1.applied_index?));
        let applied: BTreeMap<ShardId, u64> = health.table.shards().filter_map(|(id, _)| applied(id)).collect();
        for (id, now) in &applied {
            if let Some((before, elapsed)) = self.applied_at_begin.get(id).zip(elapsed) {
                self.entries_per_second.insert(*id, now.saturating_sub(*before) / elapsed.as_secs());
            }
        }
        (self.window_began, self.applied_at_begin) = (Some(now), applied);
    }
}

/// A request to the host at `leader` to give up its leadership of a shard.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Transfer {
    pub shard: ShardId,
    pub leader: String,
    pub to: ReplicaId,
}

impl Transfer {
    /// Asks the shard's leader to transfer its leadership. Returns true if the transfer succeeded.
    pub async fn run(&self, client: &MetaClient) -> bool {
        let done = client.transfer_leadership(&self.leader, self.shard, self.to).await;
        match &done {
            Ok(()) => tracing::info!(shard = self.shard.0, from = self.leader, "moved a leader to balance the hosts"),
            Err(reason) => tracing::debug!(shard = self.shard.0, %reason, "a leader could not be moved"),
        }
        done.is_ok()
    }
}

/// Chooses the next leadership transfers. Only the hosts in `settled`, which have been ready for long enough, can
/// become leaders.
pub(super) fn choose_leadership_transfers(
    health: &Health<'_>,
    settled: &BTreeSet<NodeUuid>,
    load: &LoadMeter,
) -> Vec<Transfer> {
    let table = health.table;
    let led = |shard: ShardId| {
        let leader = health.leader(shard.group())?.0.node;
        let voters = health.healthy_voters(shard.group()).into_iter().map(|replica| replica.node);
        let candidates = voters.filter(|node| *node != leader && settled.contains(node)).collect();
        Some(ShardWithLeader {
            shard,
            leader,
            candidates,
            load: load.entries_per_second.get(&shard).copied().unwrap_or(0),
        })
    };
    let input = LeaderInput {
        shards: table.shards().filter_map(|(id, _)| led(id)).collect(),
        leaving: table.nodes.values().filter(|node| node.state != NodeState::Up).map(|node| node.node).collect(),
    };
    let transfers = plan_leader_transfers(&input, MAX_TRANSFERS).into_iter().filter_map(|planned| {
        let leader = table.node(health.leader(planned.shard.group())?.0.node)?.address.clone();
        Some(Transfer { shard: planned.shard, leader, to: table.shard(planned.shard)?.replica_on(planned.to)?.replica })
    });
    transfers.collect()
}
