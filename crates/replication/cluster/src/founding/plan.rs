//! Chooses the hosts for each shard of a new cluster, using `conclave_placement`. The cluster table only stores the
//! result.

use conclave_placement::{MovePlannerInput, NodeState, PlanInput, PlanNode, plan, plan_moves};

use super::FoundingError;
use crate::command::PlannedShard;
use crate::table::Node;

pub(super) fn plan_shards(
    nodes: &[Node],
    shard_count: u16,
    replication: usize,
) -> Result<Vec<PlannedShard>, FoundingError> {
    let input = PlanInput {
        nodes: nodes
            .iter()
            .map(|node| PlanNode { node: node.node, zone: node.zone.clone(), weight: 1, state: NodeState::Up })
            .collect(),
        shard_count,
        replication: u16::try_from(replication).unwrap_or(u16::MAX),
        current: Vec::new(),
    };
    let planned = plan(&input).map_err(|error| FoundingError::Plan(error.to_string()))?;
    let preferred_position = |shard: &conclave_placement::PlannedShard| {
        let preferred = shard.replicas.iter().position(|node| *node == shard.preferred_leader);
        preferred.expect("the planner names a leader among the replicas")
    };
    let shards = planned.shards.iter();
    let mut shards: Vec<PlannedShard> = shards
        .map(|shard| PlannedShard { nodes: shard.replicas.clone(), preferred_leader: preferred_position(shard) })
        .collect();
    // A running cluster balances replicas more strictly than `plan` does, and would soon move some of them. Apply those
    // moves to the initial placement now, while the replicas have no data to copy.
    let holders = shards.iter().map(|shard| shard.nodes.clone()).collect();
    for planned in plan_moves(&MovePlannerInput { nodes: input.nodes, replication, shards: holders }) {
        let nodes = &mut shards[usize::from(planned.shard.0)].nodes;
        if let Some((node, to)) = nodes.iter_mut().find(|node| Some(**node) == planned.from).zip(planned.to) {
            *node = to;
        }
    }
    Ok(shards)
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use conclave_types::NodeUuid;

    use super::*;
    use crate::table::NodeState as TableNodeState;

    #[test]
    fn planned_shard_has_replicas_on_distinct_nodes_and_its_leader_among_them() {
        let nodes: Vec<Node> = (1..=4)
            .map(|n| Node {
                node: NodeUuid([n; 16]),
                address: format!("host-{n}:7000"),
                zone: String::new(),
                state: TableNodeState::Up,
                store: 1,
            })
            .collect();
        let shards = plan_shards(&nodes, 16, 3).unwrap();
        assert_eq!(shards.len(), 16);
        for shard in shards {
            assert_eq!(shard.nodes.iter().collect::<BTreeSet<_>>().len(), 3);
            assert!(shard.preferred_leader < 3);
        }
        assert!(matches!(plan_shards(&nodes, 12, 3), Err(FoundingError::Plan(reason)) if reason.contains("12")));
    }
}
