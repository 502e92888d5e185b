//! Combines the cluster table and the hosts' reports into the state of each Raft group.

use std::collections::{BTreeMap, BTreeSet};

use conclave_proto::internal::v1::{GroupReport, ShardStatus};
use conclave_types::{GroupId, NodeUuid, ReplicaId};

use super::Reports;
use crate::table::{ClusterTable, GroupState, Replica};

/// Number of log entries by which a healthy replica may lag. Hosts report their log positions at different moments, so
/// during writes even an up-to-date replica can seem to lag.
const MAX_LAG: u64 = 1_000;
/// Number of healthy voters that every Raft group must have before a replica move may begin. Moves that repair a group
/// are exempt.
const MIN_HEALTHY_VOTERS: usize = 2;

pub struct Health<'a> {
    pub table: &'a ClusterTable,
    pub reports: &'a Reports,
    /// The nodes that get no new replicas for now, because they recently could not run one.
    pub avoided: BTreeSet<NodeUuid>,
    /// The nodes that get no new replicas for now because one has not fitted, with the bytes that they lacked.
    pub turned_back: BTreeMap<NodeUuid, u64>,
    /// Size of the replicas that have just left each node, whose space may not be free yet.
    pub erasing_bytes: BTreeMap<NodeUuid, u64>,
    /// The reported status of every running replica. The key needs no group, because replica ids are unique in the
    /// whole cluster.
    replicas: BTreeMap<ReplicaId, &'a ShardStatus>,
    /// The counters and sizes of each replica of a group of shards.
    groups: BTreeMap<ReplicaId, &'a GroupReport>,
}

impl<'a> Health<'a> {
    pub fn new(table: &'a ClusterTable, reports: &'a Reports) -> Self {
        // Replicas on a disk that hangs can neither vote nor acknowledge, so they do not count as running.
        let working = reports.values().filter(|host| !host.disk_hangs);
        let reported = working.clone().flat_map(|host| host.shards.iter().chain(&host.metadata));
        let groups = working.flat_map(|host| &host.groups);
        let reported = reported.chain(groups.clone().flat_map(|report| &report.replica));
        let groups =
            groups.filter_map(|report| Some((ReplicaId(report.replica.as_ref()?.replica_id), report))).collect();
        let running = reported.filter(|status| status.stopped_reason.is_none());
        let replicas = running.map(|status| (ReplicaId(status.replica_id), status)).collect();
        let node_at = |address: &String| table.nodes_not_removed().find(|node| node.address == *address);
        let turned_back = reports.values().flat_map(|host| &host.turned_back_bytes);
        let turned_back = turned_back.filter_map(|(address, bytes)| Some((node_at(address)?.node, *bytes))).collect();
        let (avoided, erasing_bytes) = Default::default();
        Health { table, reports, avoided, turned_back, erasing_bytes, replicas, groups }
    }

    pub fn status(&self, replica: Replica) -> Option<&'a ShardStatus> {
        self.replicas.get(&replica.replica).copied()
    }

    pub fn report(&self, replica: Replica) -> Option<&'a GroupReport> {
        self.groups.get(&replica.replica).copied()
    }

    pub fn report_of_leader(&self, group: GroupId) -> Option<&'a GroupReport> {
        self.report(self.leader(group)?.0)
    }

    /// Returns the size of one replica of the group, or 0 while the group has no leader.
    pub fn bytes(&self, group: GroupId) -> u64 {
        self.report_of_leader(group).map_or(0, |report| report.shard_bytes.values().sum())
    }

    /// Returns the space that the replica's disk lacks for it, if any.
    pub fn lacking_bytes(&self, replica: Replica) -> Option<u64> {
        self.report(replica)?.lacking_bytes
    }

    pub fn answers(&self, node: NodeUuid) -> bool {
        self.reports.contains_key(&node)
    }

    /// Returns the group's leader. If two replicas claim to lead, the one with the higher term is right.
    pub fn leader(&self, group: GroupId) -> Option<(Replica, &'a ShardStatus)> {
        let reported =
            self.table.replicas_that_must_run(group).filter_map(|replica| Some((replica, self.status(replica)?)));
        reported.filter(|(_, status)| status.leading).max_by_key(|(_, status)| status.term)
    }

    /// Returns the group's voters that run and have caught up with the leader. Empty if the group has no leader.
    pub fn healthy_voters(&self, group: GroupId) -> Vec<Replica> {
        let Some((_, leader)) = self.leader(group) else { return Vec::new() };
        let is_healthy = |replica: &Replica| {
            leader.voters.contains(&replica.replica.0) && self.lag(*replica, leader).is_some_and(|lag| lag <= MAX_LAG)
        };
        self.table.replicas_that_must_run(group).filter(is_healthy).collect()
    }

    /// Returns the number of entries that the leader has applied and the replica has not. Returns `None` if the replica
    /// has reported no applied index.
    pub fn lag(&self, replica: Replica, leader: &ShardStatus) -> Option<u64> {
        Some(leader.applied_index.unwrap_or_default().saturating_sub(self.status(replica)?.applied_index?))
    }

    /// True if the group is active and has at least two healthy voters. For a group with a single voter, it is enough
    /// that this voter is healthy.
    pub fn has_enough_healthy_voters(&self, group: GroupId) -> bool {
        let is_active = self.table.placement(group).is_none_or(|placement| placement.state == GroupState::Active);
        let needed = self.leader(group).map(|(_, leader)| leader.voters.len().min(MIN_HEALTHY_VOTERS));
        is_active && needed.is_some_and(|needed| self.healthy_voters(group).len() >= needed)
    }

    /// Returns the nodes that should be running a new replica for an unfinished move, but are not. Counts only nodes
    /// whose copy of the cluster table already contains the move.
    pub fn nodes_not_running_incoming_replica(&self) -> impl Iterator<Item = NodeUuid> {
        self.table.moves.running.iter().filter_map(|(group, running)| {
            let (new, _) = self.table.members(*group).find(|(replica, _)| Some(replica.node) == running.to)?;
            let knows_move = self.reports.get(&new.node)?.table_revision >= running.began.0;
            (knows_move && self.status(new).is_none()).then_some(new.node)
        })
    }

    /// Returns a node that does not answer, and whose replica of the group is listed in the cluster table but is not a
    /// voter yet.
    pub fn node_of_unresponsive_learner(&self, group: GroupId) -> Option<NodeUuid> {
        let (_, leader) = self.leader(group)?;
        let mut listed = self.table.members(group).map(|(replica, _)| replica);
        let found = listed.find(|replica| !self.answers(replica.node) && !leader.voters.contains(&replica.replica.0));
        found.map(|replica| replica.node)
    }

    /// Returns a Raft group that has too few healthy voters, if there is one. While such a group exists, only replica
    /// moves that repair a group may begin.
    pub fn group_lacking_healthy_voters(&self) -> Option<GroupId> {
        self.table.groups().find(|group| !self.has_enough_healthy_voters(*group))
    }
}
