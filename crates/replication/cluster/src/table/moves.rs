//! The part of the cluster table that tracks replicas on their way from one host to another.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use conclave_proto::internal::v1 as wire;
use conclave_types::{GroupId, NodeUuid, ReplicaId};

use super::wire::node_uuid;
use super::{ClusterTable, Node, NodeState, Replica, TableError, TableRevision};

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Moves {
    /// The unfinished move of each group that has one.
    pub running: BTreeMap<GroupId, Move>,
    /// Nodes that have been unreachable for so long that their replicas are rebuilt on other nodes.
    pub lost: BTreeSet<NodeUuid>,
    /// Number of moves that have ended since the cluster was created.
    pub ended: u64,
}

/// An unfinished change that moves, adds or removes one replica of a Raft group. The cluster table already lists the
/// replicas that the group will have after the move.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Move {
    /// The replica that leaves the group. It keeps running until the move ends.
    pub from: Option<Replica>,
    /// The node that gains a replica.
    pub to: Option<NodeUuid>,
    pub began: TableRevision,
}

impl ClusterTable {
    /// Returns the nodes that have not been removed.
    pub fn nodes_not_removed(&self) -> impl Iterator<Item = &Node> {
        self.nodes.values().filter(|node| node.state != NodeState::Gone)
    }

    /// Returns the metadata group, then all others.
    pub fn groups(&self) -> impl Iterator<Item = GroupId> {
        std::iter::once(GroupId::META).chain(self.grouping.placements.keys().copied())
    }

    /// Returns the replica that is leaving the group, if there is one.
    pub fn leaving_replica(&self, group: GroupId) -> Option<Replica> {
        self.moves.running.get(&group)?.from
    }

    /// Returns the replicas of a group that must keep running. The group's members in the table come first. If an
    /// unfinished move is removing a replica, that replica comes last.
    pub fn replicas_that_must_run(&self, group: GroupId) -> impl Iterator<Item = Replica> {
        self.members(group).map(|(replica, _)| replica).chain(self.leaving_replica(group))
    }

    /// Counts a node's replicas, including its metadata replica and the replicas that are leaving the node.
    pub fn replicas_held_by(&self, node: NodeUuid) -> usize {
        self.groups()
            .flat_map(|group| self.replicas_that_must_run(group))
            .filter(|replica| replica.node == node)
            .count()
    }

    /// True if the replica has left its group for ever. False if the replica's id was assigned after this version of
    /// the cluster table, and while the group is being repaired, because any survivor may still be needed.
    pub fn has_replica_left_group(&self, group: GroupId, replica: ReplicaId) -> bool {
        replica < self.next_replica
            && self.placement(group).is_none_or(|placement| placement.heir().is_none())
            && self.replicas_that_must_run(group).all(|running| running.replica != replica)
    }

    pub(super) fn check_moves(&self) -> Result<(), TableError> {
        for (group, running) in &self.moves.running {
            let replicas: Vec<Replica> = self.replicas_that_must_run(*group).collect();
            self.check_replicas("moves", &replicas)?;
            let is_listed = |node| self.members(*group).any(|(replica, _)| replica.node == node);
            if self.members(*group).next().is_none() || running.to.is_some_and(|node| !is_listed(node)) {
                return Err(TableError::new("moves", "must lead to a replica that the group lists"));
            }
        }
        match self.moves.lost.iter().all(|node| self.nodes.contains_key(node)) {
            true => Ok(()),
            false => Err(TableError::new("lost_nodes", "name a node that the table does not list")),
        }
    }
}

impl Move {
    pub(super) fn to_wire(self, group: GroupId) -> wire::Move {
        wire::Move {
            group: group.0.into(),
            from: self.from.map(Replica::to_wire),
            to_node_uuid: optional_node_to_wire(self.to),
            began_revision: self.began.0,
        }
    }

    pub(super) fn from_wire(running: &wire::Move) -> Result<(GroupId, Move), TableError> {
        let from = running.from.as_ref().map(Replica::from_wire).transpose()?;
        let to = optional_node_from_wire("moves.to_node_uuid", &running.to_node_uuid)?;
        Ok((group_from_wire(running.group)?, Move { from, to, began: TableRevision(running.began_revision) }))
    }
}

pub(crate) fn group_from_wire(number: u32) -> Result<GroupId, TableError> {
    u16::try_from(number).map(GroupId).map_err(|_| TableError::new("group", format!("{number} does not exist")))
}

pub(crate) fn optional_node_to_wire(node: Option<NodeUuid>) -> Bytes {
    node.map(|node| Bytes::copy_from_slice(&node.0)).unwrap_or_default()
}

pub(crate) fn optional_node_from_wire(field: &'static str, bytes: &[u8]) -> Result<Option<NodeUuid>, TableError> {
    (!bytes.is_empty()).then(|| node_uuid(field, bytes)).transpose()
}

pub(crate) fn lost_nodes_to_wire(nodes: &BTreeSet<NodeUuid>) -> Vec<Bytes> {
    nodes.iter().map(|node| Bytes::copy_from_slice(&node.0)).collect()
}

pub(crate) fn lost_nodes_from_wire(nodes: &[Bytes]) -> Result<BTreeSet<NodeUuid>, TableError> {
    nodes.iter().map(|bytes| node_uuid("lost_nodes", bytes)).collect()
}
