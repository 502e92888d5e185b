//! Asks the placement planner which moves the cluster still needs.

use conclave_placement::{MoveInput, NodeState as PlanState, PlanNode, plan_moves};
use conclave_types::{GroupId, NodeUuid};

use super::health::Health;
use crate::command::WaitingMove;
use crate::table::{ClusterTable, Node, NodeState};

/// Returns the moves that are needed after the running ones, most urgent first. A group may occur more than once.
pub(super) fn waiting_moves(health: &Health<'_>) -> Vec<WaitingMove> {
    let table = health.table;
    let nodes: Vec<PlanNode> =
        table.present_nodes().filter_map(|node| describe_node_for_planner(health, node)).collect();
    let holders = |group| -> Vec<NodeUuid> { table.members(group).map(|(replica, _)| replica.node).collect() };
    let metadata = MoveInput {
        nodes: nodes.clone(),
        replication: target_metadata_replica_count(table),
        shards: vec![holders(GroupId::META)],
    };
    let shards = table.shards().map(|(id, _)| holders(id.group())).collect();
    let shards = MoveInput { nodes, replication: table.replication, shards };
    let of_metadata = plan_moves(&metadata).into_iter().map(|planned| (GroupId::META, planned));
    let of_shards = plan_moves(&shards).into_iter().map(|planned| (planned.shard.group(), planned));
    let waiting = of_metadata.chain(of_shards).map(|(group, planned)| {
        // A repair is a move away from a node that does not answer. A group cannot change its voters while one of its
        // learners does not answer either, so the repair replaces that learner first.
        let is_repair = planned.from.is_some_and(|node| !health.answers(node));
        let learner = is_repair.then(|| health.silent_learner(group)).flatten();
        WaitingMove { group, from: learner.or(planned.from), to: planned.to }
    });
    waiting.collect()
}

/// Describes a node for the planner. Returns `None` for a draining or lost node that does not answer. The planner gives
/// priority to moving replicas off nodes that are missing from its input. This repair must come first, because it
/// blocks the shard's other moves.
fn describe_node_for_planner(health: &Health<'_>, node: &Node) -> Option<PlanNode> {
    let state = match (node.state, health.answers(node.node)) {
        (NodeState::Draining, true) => PlanState::Leaving,
        (NodeState::Draining, false) => return None,
        (_, true) if health.avoided.contains(&node.node) => PlanState::Draining,
        (_, true) => PlanState::Up,
        (_, false) if health.table.moves.lost.contains(&node.node) => return None,
        // Treat a host that does not answer, but is not lost yet, as draining. It then keeps its replicas and gets no
        // new ones.
        (_, false) => PlanState::Draining,
    };
    Some(PlanNode { node: node.node, zone: node.zone.clone(), weight: 1, state })
}

/// Returns the target size of the metadata group. A group of five stays at five for as long as five hosts remain.
fn target_metadata_replica_count(table: &ClusterTable) -> usize {
    let remaining = table.nodes.values().filter(|node| node.state == NodeState::Up).count();
    match table.meta_replicas.len() {
        5.. if remaining >= 5 => 5,
        present => present.max(table.replication).min(3),
    }
}
