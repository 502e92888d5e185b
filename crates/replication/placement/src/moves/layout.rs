//! Working state of the move planner: the placement that results from the moves planned so far.

use std::cell::OnceCell;
use std::collections::BTreeMap;

use conclave_types::NodeUuid;

use super::{MovePlannerInput, PlannedMove};
use crate::GroupIndex;
use crate::disk::{Disk, Urgency, mean_fill};
use crate::plan::{NodeState, PlanNode};
use crate::ring::RingPointsOfNode;

pub(super) struct Layout {
    /// The nodes of the planner's input, sorted by uuid. They are followed by the nodes that hold a replica but are
    /// missing from the input's node list. The planner identifies a node by its index in this field.
    pub(super) nodes: Vec<Node>,
    /// For each zone, the number of nodes that are up.
    up_nodes_in_zone: Vec<usize>,
    holders: Vec<Vec<usize>>,
    sizes: Vec<u64>,
    bytes: Vec<u64>,
    /// For each group, true if a move has been planned.
    has_moved: Vec<bool>,
    moves: Vec<PlannedMove>,
}

pub(super) struct Node {
    uuid: NodeUuid,
    state: NodeState,
    /// Index of the node's zone. Meaningless for a leaving node.
    pub(super) zone: usize,
    pub(super) weight: u16,
    /// Number of replicas after the moves planned so far. Each counts once for each shard of its group.
    pub(super) replicas: u64,
    /// Number of replicas before the first move.
    pub(super) initial_replicas: u64,
    /// The node's disk, with the moves planned so far.
    pub(super) disk: Option<Disk>,
    /// The node's points on the hash ring. Computed on first use, because planning for a balanced cluster does not need
    /// them.
    points: OnceCell<RingPointsOfNode>,
}

/// A move of one group, with nodes given by their indexes.
#[derive(Clone, Copy)]
pub(super) struct Step {
    pub(super) from: Option<usize>,
    pub(super) to: Option<usize>,
}

impl Node {
    fn new(uuid: NodeUuid, state: NodeState, zone: usize, weight: u16, disk: Option<Disk>) -> Node {
        let weight = weight.max(1);
        Node { uuid, state, zone, weight, replicas: 0, initial_replicas: 0, disk, points: OnceCell::new() }
    }

    pub(super) fn has_room(&self, bytes: u64, urgency: Urgency) -> bool {
        self.disk.is_none_or(|disk| disk.has_room(bytes, urgency))
    }

    pub(super) fn fullness(&self) -> u64 {
        self.fullness_with_replica_count(self.replicas)
    }

    pub(super) fn fullness_with_replica_count(&self, replicas: u64) -> u64 {
        fullness(replicas, self.weight.into())
    }

    pub(super) fn hash_ring_distance_to_group(&self, group: GroupIndex) -> u64 {
        self.points.get_or_init(|| RingPointsOfNode::new(self.uuid, self.weight)).distance(group)
    }
}

/// Returns replicas per unit of weight, as a fixed-point number with 32 fractional bits. That is enough to compare two
/// nodes exactly, because a node's weight has 16 bits.
pub(super) fn fullness(replicas: u64, weight: u64) -> u64 {
    (replicas << 32) / weight.max(1)
}

impl Layout {
    pub(super) fn new(input: &MovePlannerInput) -> Layout {
        // Key the node map by integers, which are much faster to compare than the uuids' byte arrays. Speed matters,
        // because the map is searched once for every replica.
        let key = |uuid: NodeUuid| u128::from_be_bytes(uuid.0);
        let by_uuid: BTreeMap<u128, &PlanNode> = input.nodes.iter().map(|node| (key(node.node), node)).collect();
        let mut zones = BTreeMap::<&str, usize>::new();
        let mut nodes = Vec::new();
        for node in by_uuid.values() {
            let unused_index = zones.len();
            let zone = *zones.entry(&node.zone).or_insert(unused_index);
            nodes.push(Node::new(node.node, node.state, zone, node.weight, input.disks.get(&node.node).copied()));
        }
        let mut up_nodes_in_zone = vec![0; zones.len()];
        nodes.iter().filter(|node| node.state == NodeState::Up).for_each(|node| up_nodes_in_zone[node.zone] += 1);

        let mut indexes: BTreeMap<u128, usize> = by_uuid.into_keys().zip(0..).collect();
        let mut holders = Vec::with_capacity(input.groups.len());
        let sizes = input.sizes.iter().map(|size| u64::from(*size).max(1)).chain(std::iter::repeat(1));
        let sizes: Vec<u64> = sizes.take(input.groups.len()).collect();
        for (uuids, size) in input.groups.iter().zip(&sizes) {
            let mut group = Vec::with_capacity(uuids.len());
            for uuid in uuids {
                let node = *indexes.entry(key(*uuid)).or_insert_with(|| {
                    nodes.push(Node::new(*uuid, NodeState::Leaving, 0, 1, None));
                    nodes.len() - 1
                });
                if !group.contains(&node) {
                    group.push(node);
                    nodes[node].replicas += size;
                    nodes[node].initial_replicas += size;
                }
            }
            holders.push(group);
        }
        let (has_moved, bytes) = (vec![false; holders.len()], input.bytes.clone());
        Layout { nodes, up_nodes_in_zone, has_moved, holders, sizes, bytes, moves: Vec::new() }
    }

    pub(super) fn group_ids(&self) -> impl Iterator<Item = GroupIndex> {
        (0..=u16::MAX).take(self.holders.len()).map(GroupIndex)
    }

    pub(super) fn size(&self, group: GroupIndex) -> u64 {
        self.sizes[usize::from(group.0)]
    }

    pub(super) fn bytes(&self, group: GroupIndex) -> u64 {
        self.bytes.get(usize::from(group.0)).copied().unwrap_or(0)
    }

    /// Returns the mean fill of the disks that stay.
    pub(super) fn mean_fill(&self) -> u64 {
        mean_fill(self.nodes.iter().filter(|node| node.state != NodeState::Leaving).flat_map(|node| &node.disk))
    }

    pub(super) fn zone_count(&self) -> usize {
        self.up_nodes_in_zone.len()
    }

    pub(super) fn up_nodes(&self) -> impl Iterator<Item = usize> {
        (0..self.nodes.len()).filter(|node| self.nodes[*node].state == NodeState::Up)
    }

    pub(super) fn up_nodes_without(&self, group: GroupIndex) -> impl Iterator<Item = usize> {
        self.up_nodes().filter(move |node| !self.holders(group).contains(node))
    }

    pub(super) fn groups_of(&self, node: usize) -> impl Iterator<Item = GroupIndex> {
        self.group_ids().filter(move |group| self.holders(*group).contains(&node))
    }

    /// Returns the nodes that hold a replica of the group.
    pub(super) fn holders(&self, group: GroupIndex) -> &[usize] {
        &self.holders[usize::from(group.0)]
    }

    pub(super) fn holders_in_state(&self, group: GroupIndex, state: NodeState) -> impl Iterator<Item = usize> {
        self.holders(group).iter().copied().filter(move |node| self.nodes[*node].state == state)
    }

    /// Counts the group's replicas in the zone, without those on leaving nodes.
    pub(super) fn replicas_in_zone(&self, group: GroupIndex, zone: usize) -> usize {
        let nodes = self.holders(group).iter().map(|node| &self.nodes[*node]);
        nodes.filter(|node| node.zone == zone && node.state != NodeState::Leaving).count()
    }

    /// True if the zone has a node that is up and does not hold the group.
    pub(super) fn zone_has_node_without_group(&self, group: GroupIndex, zone: usize) -> bool {
        let holders = self.holders_in_state(group, NodeState::Up).filter(|node| self.nodes[*node].zone == zone);
        holders.count() < self.up_nodes_in_zone[zone]
    }

    /// True if the group is spread no worse after its replica on `from` has moved to `to_zone`.
    pub(super) fn keeps_zone_spread(&self, group: GroupIndex, from: usize, to_zone: usize) -> bool {
        let from_zone = self.nodes[from].zone;
        from_zone == to_zone || self.replicas_in_zone(group, to_zone) < self.replicas_in_zone(group, from_zone)
    }

    pub(super) fn has_planned_move(&self, group: GroupIndex) -> bool {
        self.has_moved[usize::from(group.0)]
    }

    /// Records a move and updates the placement.
    pub(super) fn apply(&mut self, group: GroupIndex, step: Step) {
        let (size, bytes) = (self.size(group), self.bytes(group));
        let holders = &mut self.holders[usize::from(group.0)];
        if let Some(from) = step.from {
            holders.retain(|node| *node != from);
            self.nodes[from].replicas -= size;
            self.nodes[from].disk.iter_mut().for_each(|disk| disk.release(bytes));
        }
        if let Some(to) = step.to {
            holders.push(to);
            self.nodes[to].replicas += size;
            self.nodes[to].disk.iter_mut().for_each(|disk| disk.receive(bytes));
        }
        self.has_moved[usize::from(group.0)] = true;
        let uuid = |node: usize| self.nodes[node].uuid;
        self.moves.push(PlannedMove { group, from: step.from.map(uuid), to: step.to.map(uuid) });
    }

    /// Returns the moves that were recorded since the previous call.
    pub(super) fn take_moves(&mut self) -> Vec<PlannedMove> {
        std::mem::take(&mut self.moves)
    }
}
