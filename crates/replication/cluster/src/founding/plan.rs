//! Chooses the hosts for each group of a new cluster, using `conclave_placement`. The cluster table only stores the
//! result.

use std::collections::BTreeMap;

use conclave_placement::{MovePlannerInput, NodeState, PlanInput, PlanNode, plan, plan_moves};

use super::FoundingError;
use crate::command::PlannedGroup;
use crate::table::Node;

pub(super) fn plan_groups(
    nodes: &[Node],
    group_count: u16,
    replication: usize,
) -> Result<Vec<PlannedGroup>, FoundingError> {
    let input = PlanInput {
        nodes: nodes
            .iter()
            .map(|node| PlanNode { node: node.node, zone: node.zone.clone(), weight: 1, state: NodeState::Up })
            .collect(),
        group_count,
        replication: u16::try_from(replication).unwrap_or(u16::MAX),
        current: Vec::new(),
    };
    let planned = plan(&input).map_err(|error| FoundingError::Plan(error.to_string()))?;
    let preferred_position = |group: &conclave_placement::PlannedGroup| {
        let preferred = group.replicas.iter().position(|node| *node == group.preferred_leader);
        preferred.expect("the planner names a leader among the replicas")
    };
    let groups = planned.groups.iter();
    let mut groups: Vec<PlannedGroup> = groups
        .map(|group| PlannedGroup { nodes: group.replicas.clone(), preferred_leader: preferred_position(group) })
        .collect();
    // A running cluster balances replicas more strictly than `plan` does, and would soon move some of them. Apply those
    // moves to the initial placement now, while the replicas have no data to copy.
    let holders = groups.iter().map(|group| group.nodes.clone()).collect();
    let input = MovePlannerInput { nodes: input.nodes, replication, groups: holders, ..Default::default() };
    for planned in plan_moves(&input) {
        let nodes = &mut groups[usize::from(planned.group.0)].nodes;
        if let Some((node, to)) = nodes.iter_mut().find(|node| Some(**node) == planned.from).zip(planned.to) {
            *node = to;
        }
    }
    spread_leaders(&mut groups);
    Ok(groups)
}

/// The tolerance of `plan` would let one of three hosts lead two of three groups.
fn spread_leaders(groups: &mut [PlannedGroup]) {
    let mut led = BTreeMap::<_, usize>::new();
    for PlannedGroup { nodes, preferred_leader } in groups {
        let least_used = (0..nodes.len()).min_by_key(|at| (led.get(&nodes[*at]).copied(), at != preferred_leader));
        *preferred_leader = least_used.unwrap_or(*preferred_leader);
        *led.entry(nodes[*preferred_leader]).or_default() += 1;
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use conclave_types::NodeUuid;

    use super::*;
    use crate::table::NodeState as TableNodeState;

    #[test]
    fn each_of_three_hosts_leads_one_of_three_groups() {
        let group = || PlannedGroup { nodes: (1..=3).map(|n| NodeUuid([n; 16])).collect(), preferred_leader: 1 };
        let mut groups = [group(), group(), group()];
        spread_leaders(&mut groups);
        assert_eq!(groups.map(|group| group.preferred_leader), [1, 0, 2]);
    }

    #[test]
    fn planned_group_has_replicas_on_distinct_nodes_and_its_leader_among_them() {
        let nodes: Vec<Node> = (1..=4)
            .map(|n| Node {
                node: NodeUuid([n; 16]),
                address: format!("host-{n}:7000"),
                zone: String::new(),
                state: TableNodeState::Up,
                store: 1,
            })
            .collect();
        let groups = plan_groups(&nodes, 16, 3).unwrap();
        assert_eq!(groups.len(), 16);
        for group in groups {
            assert_eq!(group.nodes.iter().collect::<BTreeSet<_>>().len(), 3);
            assert!(group.preferred_leader < 3);
        }
        assert!(matches!(plan_groups(&nodes, 0, 3), Err(FoundingError::Plan(reason)) if reason.contains('0')));
    }
}
