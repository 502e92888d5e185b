//! Chooses which groups should transfer their leadership to another host.

use std::collections::BTreeSet;

use conclave_placement::{
    GroupIndex, GroupWithLeader, LeaderInput, LeaderTransfer, plan_leader_chain, plan_leader_transfers,
};
use conclave_types::{GroupId, NodeUuid, ReplicaId, ShardId};
use futures::future::join_all;

use super::health::Health;
use super::load::LoadMeter;
use crate::client::MetaClient;
use crate::table::NodeState;

/// Maximum number of leadership transfers that the balancer starts at once. Each transfer pauses its group, and more
/// concurrent transfers would make each pause longer.
const MAX_TRANSFERS: usize = 4;

/// A request to the host at `leader` to give up its leadership of a shard's group.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Transfer {
    pub shard: ShardId,
    pub leader: String,
    pub to: ReplicaId,
}

impl Transfer {
    /// Asks the shard's leader to transfer its leadership. Returns true if the transfer succeeded.
    async fn run(&self, client: &MetaClient) -> bool {
        let done = client.transfer_leadership(&self.leader, self.shard, self.to).await;
        match &done {
            Ok(()) => tracing::info!(shard = self.shard.0, from = self.leader, "moved a leader to balance the hosts"),
            Err(reason) => tracing::debug!(shard = self.shard.0, %reason, "a leader could not be moved"),
        }
        done.is_ok()
    }
}

/// Transfers some leaderships, and returns true if one has moved. Only the hosts in `settled`, which have been ready
/// for long enough, can become leaders.
pub(super) async fn balance(
    client: &MetaClient,
    health: &Health<'_>,
    settled: &BTreeSet<NodeUuid>,
    load: &LoadMeter,
) -> bool {
    let transfers = choose_leadership_transfers(health, settled, load);
    if !transfers.is_empty() {
        return join_all(transfers.iter().map(|transfer| transfer.run(client))).await.contains(&true);
    }
    let mut has_moved = false;
    for transfer in choose(health, settled, load, plan_leader_chain) {
        if !transfer.run(client).await {
            break;
        }
        has_moved = true;
    }
    has_moved
}

/// Chooses transfers that can run at the same time.
pub(super) fn choose_leadership_transfers(
    health: &Health<'_>,
    settled: &BTreeSet<NodeUuid>,
    load: &LoadMeter,
) -> Vec<Transfer> {
    choose(health, settled, load, |input| plan_leader_transfers(input, MAX_TRANSFERS))
}

fn choose(
    health: &Health<'_>,
    settled: &BTreeSet<NodeUuid>,
    load: &LoadMeter,
    plan: fn(&LeaderInput) -> Vec<LeaderTransfer>,
) -> Vec<Transfer> {
    let table = health.table;
    let ids: Vec<GroupId> = table.groups().filter(|group| !table.shards_of(*group).is_empty()).collect();
    let led = |(group, index): (&GroupId, u16)| {
        let leader = health.leader(*group)?.0.node;
        let voters = health.healthy_voters(*group).into_iter().map(|replica| replica.node);
        let candidates = voters.filter(|node| *node != leader && settled.contains(node)).collect();
        let (shards, load) = (table.shards_of(*group).len() as u16, load.writes_per_second(*group));
        Some(GroupWithLeader { group: GroupIndex(index), leader, candidates, shards, load })
    };
    let input = LeaderInput {
        groups: ids.iter().zip(0..).filter_map(led).collect(),
        leaving: table.nodes.values().filter(|node| node.state != NodeState::Up).map(|node| node.node).collect(),
    };
    let transfers = plan(&input).into_iter().filter_map(|planned| {
        let group = ids[usize::from(planned.group.0)];
        let leader = table.node(health.leader(group)?.0.node)?.address.clone();
        let to = table.placement(group)?.replica_on(planned.to)?.replica;
        Some(Transfer { shard: table.shards_of(group).pop_first()?, leader, to })
    });
    transfers.collect()
}
