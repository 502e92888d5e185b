//! The controller, which moves replicas and leaders between hosts, and shards between groups.
//!
//! The controller runs on the leader of the metadata group. It repeats three steps: ask all hosts for their status,
//! decide what to move, and commit the decisions as one command. The controller only changes the cluster table; each
//! group's own leader then changes the Raft membership (see [`crate::membership`]). The table and the groups record all
//! progress, so after a crash the next metadata leader continues from the same point. Only the controller's timers
//! start again from zero.

mod avoided;
mod decide;
mod health;
mod leaders;
mod load;
mod metadata;
mod plan;
mod progress;
mod regroup;
mod renew;
mod shortage;
mod space;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;
use std::time::Duration;

use conclave_proto::internal::v1::GetHostStatusResponse;
use conclave_raft::{Group, Leadership};
use conclave_types::{GroupId, NodeUuid};
use futures::future::join_all;
use tokio::time::{Instant, sleep, timeout};

use crate::apply::MOVES_FEATURE_LEVEL;
use crate::client::MetaClient;
pub use crate::command::PendingReplicaMove;
use crate::command::{ChangePlacement, MetaCommand};
use crate::service::MetaEndpoint;
use crate::table::ClusterTable;
use avoided::AvoidedMoveTargets;
use decide::{Rules, Waits, decide};
pub use health::Health;
use load::LoadMeter;
pub use progress::{MoveProgress, MoveStep, Progress, progress};
use regroup::Regrouper;
pub use regroup::{is_regrouping, regrouping_advice};
pub use shortage::{Shortage, shortages};
use space::SpaceMemory;

/// Pause between two rounds of balancing decisions, while replicas or leaders are moving.
const BUSY_INTERVAL: Duration = Duration::from_millis(200);
/// Pause between two balancing rounds while no replica or leader is moving. A change of the cluster table ends this
/// pause early.
const IDLE_INTERVAL: Duration = Duration::from_secs(2);

/// Settings of the controller that moves replicas and leaders between hosts. Only the settings of the host that leads
/// the metadata group take effect.
#[derive(Debug, Clone)]
pub struct BalanceOptions {
    /// Time without an answer after which a host's replicas are rebuilt on other hosts. Default 30 minutes. `None`
    /// waits for the host for ever.
    pub replace_after: Option<Duration>,
    /// Time for which a host must have been ready before leaderships are transferred to it. Default 30 s. `None` leaves
    /// leaders where they are.
    pub balance_leaders_after: Option<Duration>,
}

impl Default for BalanceOptions {
    fn default() -> Self {
        BalanceOptions {
            replace_after: Some(Duration::from_secs(30 * 60)),
            balance_leaders_after: Some(Duration::from_secs(30)),
        }
    }
}

/// Findings of the controller that only its own host can report. Empty on all other hosts.
#[derive(Debug, Clone, Default)]
pub struct SpaceFindings {
    /// The hosts to which a move has lately turned back, by address, with the bytes that they lacked.
    pub turned_back_bytes: BTreeMap<String, u64>,
    /// Number of hosts on which a replica does not fit.
    pub hosts_lacking_space: usize,
}

impl SpaceFindings {
    fn of(health: &Health<'_>) -> SpaceFindings {
        let by_address = |(node, bytes): (&NodeUuid, &u64)| Some((health.table.node(*node)?.address.clone(), *bytes));
        SpaceFindings {
            turned_back_bytes: health.turned_back.iter().filter_map(by_address).collect(),
            hosts_lacking_space: shortage::unfit_replicas(health, &space::disks(health)).len(),
        }
    }
}

/// The status of each host that answered.
pub type Reports = BTreeMap<NodeUuid, GetHostStatusResponse>;

/// Asks all hosts for their status. Ignores an answer whose node id is not the id that the cluster table lists for that
/// address.
pub async fn ask_hosts(client: &MetaClient, table: &ClusterTable) -> Reports {
    let asked = table.nodes_not_removed().map(async |node| {
        let status = client.host_status(&node.address).await.ok()?;
        (status.node_uuid == node.node.0[..]).then_some((node.node, status))
    });
    join_all(asked).await.into_iter().flatten().collect()
}

/// Returns a group that has no healthy majority without `node`. Checks the metadata group and the node's own groups.
pub(crate) fn group_lacking_majority_without_node(
    table: &ClusterTable,
    reports: &Reports,
    node: NodeUuid,
) -> Option<GroupId> {
    let health = Health::new(table, reports);
    let is_concerned = |group: GroupId| {
        group == GroupId::META || table.replicas_that_must_run(group).any(|replica| replica.node == node)
    };
    let has_majority = |group: GroupId| {
        let others = health.healthy_voters(group).into_iter().filter(|replica| replica.node != node).count();
        health.leader(group).is_some_and(|(_, leader)| 2 * others > leader.voters.len())
    };
    table.groups().find(|group| is_concerned(*group) && !has_majority(*group))
}

pub(crate) struct Controller {
    rules: Rules,
    balance_leaders_after: Option<Duration>,
    client: MetaClient,
}

/// State that the balancing controller keeps from one check of the cluster to the next. The state is dropped when this
/// host stops leading the metadata group.
#[derive(Default)]
struct Memory {
    away: Since,
    failing: Since,
    avoided: AvoidedMoveTargets,
    ready: Since,
    load: LoadMeter,
    regrouper: Regrouper,
    space: SpaceMemory,
    renewals: renew::Renewals,
}

/// Records, for each node, the time since which a condition has been continuously true.
#[derive(Default)]
struct Since(BTreeMap<NodeUuid, Instant>);

impl Since {
    /// Records that the tracked condition now holds for `nodes` and for no other node. Returns, for each of these
    /// nodes, how long the condition has held without interruption.
    fn observe(&mut self, nodes: impl Iterator<Item = NodeUuid>, now: Instant) -> BTreeMap<NodeUuid, Duration> {
        self.0 = nodes.map(|node| (node, self.0.get(&node).copied().unwrap_or(now))).collect();
        self.0.iter().map(|(node, since)| (*node, now - *since)).collect()
    }
}

impl Controller {
    /// Creates a controller. Once there are enough hosts, the controller raises the number of replicas per shard to
    /// `replication`.
    pub fn new(options: BalanceOptions, replication: usize, client: MetaClient) -> Self {
        let BalanceOptions { replace_after, balance_leaders_after } = options;
        Controller { rules: Rules { replace_after, replication }, balance_leaders_after, client }
    }

    /// Periodically checks and rebalances the cluster whenever `group`, this host's metadata replica, is the leader.
    /// Returns when the replica stops.
    pub async fn run(&self, endpoint: &MetaEndpoint, group: &Group) {
        let leads = |leadership: &Leadership| matches!(leadership, Leadership::Leader { .. });
        let mut leadership = group.leadership();
        while leadership.wait_for(leads).await.is_ok() {
            tokio::select! {
                biased;
                _ = leadership.wait_for(|leadership| !leads(leadership)) => {}
                () = self.run_rounds(endpoint) => {}
            }
        }
    }

    async fn run_rounds(&self, endpoint: &MetaEndpoint) {
        let mut memory = Memory::default();
        *endpoint.space_findings.write() = SpaceFindings::default();
        let mut tables = endpoint.table.clone();
        loop {
            let table = tables.borrow_and_update().clone();
            let is_busy = match table.filter(|table| table.feature_level >= MOVES_FEATURE_LEVEL) {
                Some(table) => self.round(endpoint, &table, &mut memory).await,
                None => false,
            };
            sleep(BUSY_INTERVAL).await;
            if !is_busy {
                // Ignore the result. The loop continues in either case: when the cluster table changes, or when the
                // timeout ends.
                let _ = timeout(IDLE_INTERVAL - BUSY_INTERVAL, tables.changed()).await;
            }
        }
    }

    /// Runs one round of the controller: asks each host for its status, and decides which replicas and leaders to move.
    /// Returns true if work is under way.
    async fn round(&self, endpoint: &MetaEndpoint, table: &ClusterTable, memory: &mut Memory) -> bool {
        let reports = ask_hosts(&self.client, table).await;
        // This host also asked itself for its status. If even that request got no answer, the fault may be local, and
        // missing answers do not show that other hosts are down. So decide nothing this time.
        if !reports.contains_key(&endpoint.node) {
            return false;
        }
        let now = Instant::now();
        let silent = table.nodes_not_removed().map(|node| node.node).filter(|node| !reports.contains_key(node));
        let away = memory.away.observe(silent, now);
        let ready = memory.ready.observe(reports.iter().filter(|(_, host)| host.ready).map(|(node, _)| *node), now);
        let mut health = Health::new(table, &reports);
        memory.load.observe(&health, now);
        let failing = memory.failing.observe(health.nodes_not_running_incoming_replica(), now);
        health.avoided = memory.avoided.observe(&failing, &away, now);
        memory.space.observe(&mut health, now);
        *endpoint.space_findings.write() = SpaceFindings::of(&health);

        if let Some(change) = memory.renewals.decide(&health, now) {
            let replicas = change.renew.clone();
            match endpoint.commit(&MetaCommand::ChangePlacement(Box::new(change))).await {
                Ok(_) => tracing::warn!(?replicas, "a replica is erased to make space for its snapshot"),
                Err(reason) => tracing::info!(%reason, "the renewal of a replica was not recorded"),
            }
            return true;
        }
        // Groups are halved before their replicas move, so that less is copied.
        if let Some(command) = memory.regrouper.decide(&health, &memory.load, now) {
            match endpoint.commit(&command).await {
                Ok(_) => {
                    tracing::info!(?command, "changed the groups");
                    return true;
                }
                Err(reason) => tracing::info!(%reason, "the decisions about groups were not recorded"),
            }
        }
        let change = decide(&health, &Waits { away, failing }, &self.rules);
        if change != ChangePlacement::keeping(table) {
            log_placement_change(table, &change);
            if let Err(reason) = endpoint.commit(&MetaCommand::ChangePlacement(Box::new(change))).await {
                tracing::info!(%reason, "the decisions about moves were not recorded; they are made again");
            }
            return true;
        }
        if !table.moves.running.is_empty() || !table.grouping.running.is_empty() {
            return true;
        }
        let Some(after) = self.balance_leaders_after else { return false };
        let settled = ready.into_iter().filter(|(_, ready)| *ready >= after).map(|(node, _)| node).collect();
        leaders::balance(&self.client, &health, &settled, &memory.load).await
    }
}

fn log_placement_change(table: &ClusterTable, change: &ChangePlacement) {
    let address = |node: Option<NodeUuid>| node.and_then(|node| table.node(node)).map(|node| node.address.as_str());
    for node in change.lost.difference(&table.moves.lost) {
        tracing::warn!(host = address(Some(*node)), "a host counts as lost; its replicas move to other hosts");
    }
    for node in table.moves.lost.difference(&change.lost) {
        tracing::info!(host = address(Some(*node)), "a lost host has returned");
    }
    for group in &change.reverse {
        tracing::info!(group = group.0, "a move turns back, because its new host is away, draining or short of space");
    }
    for begun in &change.begin {
        tracing::info!(group = begun.group.0, from = address(begun.from), to = address(begun.to), "a move begins");
    }
}
