//! Asks the placement planner which replicas still have to move to other hosts.

use conclave_placement::regroup::{Alignment, GroupFacts, plan_alignments};
use conclave_placement::{MovePlannerInput, NodeState as PlanState, PlanNode, Urgency, plan_moves};
use conclave_types::{GroupId, NodeUuid};

use super::health::Health;
use super::metadata::wanted_voters;
use super::regroup::planner_input;
use super::space::{Disks, disks};
use crate::command::PendingReplicaMove;
use crate::table::{Node, NodeState};

/// Returns the replica moves that will still be needed once the running moves have ended, most urgent first. The list
/// may have several moves for one group.
pub(super) fn waiting_moves(health: &Health<'_>) -> Vec<PendingReplicaMove> {
    let table = health.table;
    let nodes: Vec<PlanNode> =
        table.nodes_not_removed().filter_map(|node| describe_node_for_planner(health, node)).collect();
    let holders = |group| -> Vec<NodeUuid> { table.members(group).map(|(replica, _)| replica.node).collect() };
    let mut disks = disks(health);
    let metadata = MovePlannerInput {
        nodes: nodes.clone(),
        replication: wanted_voters(health, &disks),
        groups: vec![holders(GroupId::META)],
        disks: disks.clone(),
        ..Default::default()
    };
    let ids: Vec<GroupId> = table.grouping.placements.keys().copied().collect();
    let (groups, sizes) = ids.iter().map(|group| (holders(*group), table.shards_of(*group).len() as u16)).unzip();
    let bytes = ids.iter().map(|group| health.bytes(*group)).collect();
    let shards = MovePlannerInput { nodes, replication: table.replication, groups, sizes, bytes, disks: disks.clone() };
    let of_metadata = plan_moves(&metadata).into_iter().map(|planned| (GroupId::META, planned));
    let of_shards = plan_moves(&shards).into_iter().map(|planned| (ids[usize::from(planned.group.0)], planned));
    let waiting = of_metadata.chain(of_shards).map(|(group, planned)| {
        // A repair is a move away from a node that does not answer. The group may also have a learner that does not
        // answer. Such a learner blocks every change of the voters, so the repair replaces the learner first.
        let is_repair = planned.from.is_some_and(|node| !health.answers(node));
        let learner = is_repair.then(|| health.node_of_unresponsive_learner(group)).flatten();
        PendingReplicaMove { group, from: learner.or(planned.from), to: planned.to }
    });
    let waiting: Vec<_> = waiting.collect();
    let fits = |group: &GroupFacts, node: NodeUuid| has_room(&disks, node, group.bytes());
    let alignments = planner_input(health).map(|input| plan_alignments(&input, fits)).unwrap_or_default();
    // Balancing would undo the alignments, so it waits until the groups have exchanged their shards.
    if alignments.is_empty() || !waiting.iter().all(|waiting| only_balances(health, &disks, waiting)) {
        return waiting;
    }
    let aligning = alignments.into_iter().filter_map(|alignment| next_aligning_move(health, alignment));
    aligning
        .filter(|aligning| aligning.to.is_some_and(|to| claim(&mut disks, to, health.bytes(aligning.group))))
        .collect()
}

fn only_balances(health: &Health<'_>, disks: &Disks, waiting: &PendingReplicaMove) -> bool {
    let stays = |node| health.answers(node) && health.table.node(node).is_some_and(|node| node.state == NodeState::Up);
    let is_filling = |node| disks.get(&node).is_some_and(|disk| disk.is_filling());
    waiting.group != GroupId::META
        && waiting.to.is_some()
        && waiting.from.is_some_and(|node| stays(node) && !is_filling(node))
}

fn has_room(disks: &Disks, node: NodeUuid, bytes: u64) -> bool {
    disks.get(&node).is_none_or(|disk| disk.has_room(bytes, Urgency::Optional))
}

/// Sets space aside for a replica. Returns false if the disk has too little.
fn claim(disks: &mut Disks, node: NodeUuid, bytes: u64) -> bool {
    let fits = has_room(disks, node, bytes);
    if fits && let Some(disk) = disks.get_mut(&node) {
        disk.receive(bytes);
    }
    fits
}

/// Prefers a move within one zone, which keeps the group's spread.
fn next_aligning_move(health: &Health<'_>, Alignment { group, partner }: Alignment) -> Option<PendingReplicaMove> {
    let table = health.table;
    let (own, wanted) = (table.placement(group)?.nodes(), table.placement(partner)?.nodes());
    let is_open = |node: &&NodeUuid| !health.avoided.contains(node) && table.nodes[node].state == NodeState::Up;
    let to = *wanted.difference(&own).find(is_open)?;
    let from = *own.difference(&wanted).min_by_key(|from| table.nodes[from].zone != table.nodes[&to].zone)?;
    Some(PendingReplicaMove { group, from: Some(from), to: Some(to) })
}

/// Describes a node for the planner. Returns `None` for a draining or lost node that does not answer, which leaves the
/// node out of the planner's input. The planner then moves that node's replicas first. They must move first, because a
/// group's other moves wait while one of its replicas is unreachable.
fn describe_node_for_planner(health: &Health<'_>, node: &Node) -> Option<PlanNode> {
    let state = match (node.state, health.answers(node.node)) {
        (NodeState::Draining, true) => PlanState::Leaving,
        (NodeState::Draining, false) => return None,
        (_, true) if health.avoided.contains(&node.node) => PlanState::Draining,
        (_, true) => PlanState::Up,
        (_, false) if health.table.moves.lost.contains(&node.node) => return None,
        // The host does not answer, but has not been declared lost yet. Plan it as `Draining`, which to the planner
        // means that the host keeps its replicas and gets no new ones.
        (_, false) => PlanState::Draining,
    };
    Some(PlanNode { node: node.node, zone: node.zone.clone(), weight: 1, state })
}
