//! The planner: chooses the nodes that hold each group, and each group's leader.
//!
//! Goals, in order of importance:
//! 1. A group's replicas are on different nodes.
//! 2. No node holds more than 1.15 times its fair share.
//! 3. A group's replicas are in different zones, if zones are used.
//! 4. Replicas stay where they are.
//! 5. The hash ring's order breaks ties.
//!
//! The planner uses only integers and its input, so every node computes the same plan.

use std::collections::{BTreeMap, BTreeSet};

use conclave_types::NodeUuid;

use crate::GroupIndex;
use crate::ring::Ring;

mod assignment;
mod share;

use assignment::Assignment;

/// Maximum number of times that the planner is rerun on its own result. Usually the first rerun changes nothing. A
/// rerun helps when a replica should move to another zone, but the target node was full in the previous pass.
const MAX_IMPROVEMENTS: usize = 16;

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PlanInput {
    /// The cluster's nodes in any order, each listed once.
    pub nodes: Vec<PlanNode>,
    /// Number of groups: a power of two, at most 4,096.
    pub group_count: u16,
    /// Target number of replicas per group. With fewer nodes than this, each group gets one replica per node.
    pub replication: u16,
    /// The current placement of each group, indexed by [`GroupIndex`]; empty for a new cluster. A node that appears here but
    /// not in `nodes` is treated as having left the cluster.
    pub current: Vec<CurrentGroupPlacement>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PlanNode {
    pub node: NodeUuid,
    /// The node's zone. Empty if zones are not used.
    pub zone: String,
    /// The node's capacity relative to other nodes; at least 1.
    pub weight: u16,
    pub state: NodeState,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum NodeState {
    /// Can receive replicas and lead groups.
    Up,
    /// The node is about to restart. It keeps its replicas but gets no new ones, and other nodes are preferred as
    /// leaders.
    Draining,
    /// Being removed: all its replicas must move to other nodes.
    Leaving,
}

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct CurrentGroupPlacement {
    pub replicas: BTreeSet<NodeUuid>,
    pub preferred_leader: Option<NodeUuid>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Plan {
    /// The planned placement of each group, indexed by [`GroupIndex`].
    pub groups: Vec<PlannedGroup>,
}

impl Plan {
    /// Returns the placement that results from executing this plan.
    fn resulting_placement(&self) -> Vec<CurrentGroupPlacement> {
        let group = |group: &PlannedGroup| CurrentGroupPlacement {
            replicas: group.replicas.iter().copied().collect(),
            preferred_leader: Some(group.preferred_leader),
        };
        self.groups.iter().map(group).collect()
    }
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PlannedGroup {
    /// Distinct nodes, the most preferred first. Never empty.
    pub replicas: Vec<NodeUuid>,
    /// One of `replicas`.
    pub preferred_leader: NodeUuid,
}

#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum PlanError {
    #[error("no node is up to hold group {}", group.0)]
    NoNode { group: GroupIndex },
    #[error("group count {0} must be 1 to 4096")]
    GroupCount(u16),
    #[error("replication must be at least 1")]
    Replication,
    #[error("weight of node {0} must be at least 1")]
    Weight(NodeUuid),
}

/// Plans the placement of all groups. The plan is stable: once the cluster has executed the plan, a second call moves
/// nothing.
pub fn plan(input: &PlanInput) -> Result<Plan, PlanError> {
    let mut plan = compute_plan_in_one_pass(input)?;
    for _ in 0..MAX_IMPROVEMENTS {
        let next = compute_plan_in_one_pass(&PlanInput { current: plan.resulting_placement(), ..input.clone() })?;
        if next == plan {
            break;
        }
        plan = next;
    }
    Ok(plan)
}

fn compute_plan_in_one_pass(input: &PlanInput) -> Result<Plan, PlanError> {
    if !(1..=conclave_types::limits::MAX_SHARDS).contains(&input.group_count) {
        return Err(PlanError::GroupCount(input.group_count));
    }
    if input.replication == 0 {
        return Err(PlanError::Replication);
    }
    if let Some(node) = input.nodes.iter().find(|node| node.weight == 0) {
        return Err(PlanError::Weight(node.node));
    }
    let planner = Planner::new(input);
    let replicas = planner.replicas();
    let leaders = planner.leaders(&replicas);
    let group = |(number, (nodes, leader)): (usize, (&Vec<usize>, Option<usize>))| {
        let leader = leader.ok_or(PlanError::NoNode { group: GroupIndex(number as u16) })?;
        let replicas = nodes.iter().map(|node| planner.nodes[*node].node).collect();
        Ok(PlannedGroup { replicas, preferred_leader: planner.nodes[leader].node })
    };
    let groups = replicas.iter().zip(leaders).enumerate().map(group).collect::<Result<_, _>>()?;
    Ok(Plan { groups })
}

/// Working state of the planner. A node is identified by its index in `nodes`. `nodes` is sorted by uuid, so that the
/// plan does not depend on the order of the input.
struct Planner<'a> {
    nodes: Vec<&'a PlanNode>,
    replication: usize,
    /// For each group, all nodes that are up, the most preferred first.
    order: Vec<Vec<usize>>,
    /// For each group, the nodes that hold a replica now. Nodes that are up come first, sorted as in `order`; draining
    /// nodes come last.
    current: Vec<Vec<usize>>,
    current_leader: Vec<Option<usize>>,
    /// Maximum number of replicas of one group in one zone.
    zone_limit: usize,
}

/// Selects whether a new replica must respect the limit of replicas per zone (`Spread`) or may go to any zone (`Any`).
#[derive(Clone, Copy)]
enum Zones {
    Spread,
    Any,
}

impl<'a> Planner<'a> {
    fn new(input: &'a PlanInput) -> Self {
        let by_uuid: BTreeMap<NodeUuid, &PlanNode> = input.nodes.iter().map(|node| (node.node, node)).collect();
        let nodes: Vec<&PlanNode> = by_uuid.into_values().collect();
        let position = |uuid: &NodeUuid| nodes.binary_search_by_key(uuid, |node| node.node).ok();

        let ring =
            Ring::new(nodes.iter().filter(|node| node.state == NodeState::Up).map(|node| (node.node, node.weight)));
        let groups = (0..input.group_count).map(GroupIndex);
        let order: Vec<Vec<usize>> =
            groups.map(|group| ring.candidates(group).iter().filter_map(position).collect()).collect();

        let standing = |group: usize, order: &Vec<usize>| {
            let now: BTreeSet<usize> =
                input.current.get(group).into_iter().flat_map(|now| &now.replicas).filter_map(position).collect();
            let up = order.iter().copied().filter(|node| now.contains(node));
            let draining = now.iter().copied().filter(|node| nodes[*node].state == NodeState::Draining);
            up.chain(draining).collect()
        };
        let current = order.iter().enumerate().map(|(group, order)| standing(group, order)).collect();
        let leader = |group: usize| position(&input.current.get(group)?.preferred_leader?);
        let current_leader = (0..order.len()).map(leader).collect();

        let zones: BTreeSet<&str> =
            nodes.iter().filter(|node| node.state != NodeState::Leaving).map(|node| node.zone.as_str()).collect();
        let replication = usize::from(input.replication);
        let zone_limit = replication.div_ceil(zones.len().max(1));
        Planner { nodes, replication, order, current, current_leader, zone_limit }
    }

    fn is_up(&self, node: usize) -> bool {
        self.nodes[node].state == NodeState::Up
    }

    /// Chooses the nodes that hold each group's replicas. Returns one list per group, with the most preferred node
    /// first.
    fn replicas(&self) -> Vec<Vec<usize>> {
        let mut assignment = Assignment::new(self.order.len(), self.max_replicas_per_node());
        self.keep_current_replicas(&mut assignment);
        self.fill(&mut assignment, Zones::Spread);
        self.fill(&mut assignment, Zones::Any);
        self.add_missing_replicas_ignoring_load(&mut assignment);
        let mut replicas = assignment.into_nodes_per_group();
        for (nodes, order) in replicas.iter_mut().zip(&self.order) {
            // Sort the group's nodes by their position in `order`. Nodes that are being drained are not in `order`, so
            // they sort last.
            nodes.sort_by_key(|node| {
                (order.iter().position(|candidate| candidate == node).unwrap_or(usize::MAX), *node)
            });
        }
        replicas
    }

    /// Returns the maximum number of replicas for each node. Replicas on draining nodes stay where they are, so only
    /// the other replicas are divided among the nodes that are up.
    fn max_replicas_per_node(&self) -> Vec<usize> {
        let draining = |nodes: &Vec<usize>| nodes.iter().filter(|node| !self.is_up(**node)).count();
        let held_by_draining: usize = self.current.iter().map(draining).sum();
        let up = self.order.first().map_or(0, Vec::len);
        let wanted = (self.order.len() * self.replication.min(up)).saturating_sub(held_by_draining);
        share::bounds(&self.weights(), wanted, self.order.len())
    }

    /// Returns each node's weight, or zero for a node that is not up.
    fn weights(&self) -> Vec<usize> {
        let weight = |node: usize| if self.is_up(node) { self.nodes[node].weight.into() } else { 0 };
        (0..self.nodes.len()).map(weight).collect()
    }

    /// Keeps replicas on their current nodes where possible. Each group's current nodes are listed in order of
    /// preference. The first pass assigns every group to the first node in its list, the second pass to the second
    /// node, and so on. A node that reaches its load limit therefore gives up the groups in whose lists it comes last.
    fn keep_current_replicas(&self, assignment: &mut Assignment) {
        let most = self.current.iter().map(Vec::len).max().unwrap_or(0);
        for rank in 0..most {
            for (group, nodes) in self.current.iter().enumerate() {
                let Some(&node) = nodes.get(rank) else { continue };
                let wanted = assignment.nodes(group).len() < self.replication;
                let draining = !self.is_up(node);
                let fits = assignment.has_capacity(node)
                    && self.zone_has_room_for_replica(assignment.nodes(group), None, node);
                if wanted && (draining || fits) {
                    assignment.add(group, node);
                }
            }
        }
    }

    /// Adds the missing replicas of every group, as far as the nodes' load limits and the `zones` constraint allow.
    fn fill(&self, assignment: &mut Assignment, zones: Zones) {
        let options = |nodes: &[usize], group: usize, given_up: Option<usize>| -> Vec<usize> {
            let current = self.current[group].iter().filter(|node| self.is_up(**node));
            // Try the group's current nodes first. An earlier plan may have had to put an extra replica of the group
            // into one zone. Without this preference, every new plan could move that extra replica to a different node.
            let preferred = current.chain(&self.order[group]).copied();
            let allowed = |node: &usize| match zones {
                Zones::Spread => self.zone_has_room_for_replica(nodes, given_up, *node),
                Zones::Any => true,
            };
            preferred.filter(|node| !nodes.contains(node)).filter(allowed).collect()
        };
        for group in 0..self.order.len() {
            while assignment.nodes(group).len() < self.replication && assignment.place(group, &options) {}
        }
    }

    /// Adds the replicas that are still missing, even if a node exceeds its load limit. Draining nodes can make the
    /// limits impossible to meet, and an overloaded node is better than an under-replicated group.
    fn add_missing_replicas_ignoring_load(&self, assignment: &mut Assignment) {
        for (group, order) in self.order.iter().enumerate() {
            while assignment.nodes(group).len() < self.replication {
                let free = order.iter().copied().filter(|node| !assignment.nodes(group).contains(node));
                let Some(node) = free.min_by_key(|node| assignment.load(*node)) else { break };
                assignment.add(group, node);
            }
        }
    }

    fn zone_has_room_for_replica(&self, nodes: &[usize], given_up: Option<usize>, node: usize) -> bool {
        let zone = &self.nodes[node].zone;
        let there = nodes.iter().filter(|other| Some(**other) != given_up && self.nodes[**other].zone == *zone).count();
        there < self.zone_limit
    }

    /// Chooses each group's leader, preferring replicas on nodes that are up. Each node leads a number of groups in
    /// proportion to its weight. A group without replicas gets `None`.
    fn leaders(&self, replicas: &[Vec<usize>]) -> Vec<Option<usize>> {
        let groups = replicas.len();
        let mut assignment = Assignment::new(groups, share::bounds(&self.weights(), groups, groups));
        for (group, leader) in self.current_leader.iter().enumerate() {
            if let Some(leader) = leader.filter(|leader| replicas[group].contains(leader) && self.is_up(*leader))
                && assignment.has_capacity(leader)
            {
                assignment.add(group, leader);
            }
        }
        let options = |_: &[usize], group: usize, given_up: Option<usize>| -> Vec<usize> {
            let able = replicas[group].iter().copied().filter(|node| self.is_up(*node) && Some(*node) != given_up);
            able.collect()
        };
        for (group, nodes) in replicas.iter().enumerate() {
            if assignment.nodes(group).is_empty() && !assignment.place(group, &options) {
                // Every node that holds this group is draining or already leads its maximum number of groups. Prefer a
                // node that is up, and among those the node that leads the fewest groups.
                let able = nodes.iter().copied().min_by_key(|node| (!self.is_up(*node), assignment.load(*node)));
                able.into_iter().for_each(|node| assignment.add(group, node));
            }
        }
        (0..groups).map(|group| assignment.nodes(group).first().copied()).collect()
    }
}

#[cfg(test)]
mod tests;
