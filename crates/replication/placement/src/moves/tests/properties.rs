//! Tests the move planner's guarantees on generated clusters.

use proptest::prelude::*;

use super::*;

/// Generates clusters with an arbitrary placement of replicas. Some nodes hold no replica, and some replicas are on
/// nodes that are missing from the cluster's list of nodes.
fn any_cluster() -> impl Strategy<Value = MovePlannerInput> {
    let state =
        prop_oneof![6 => Just(NodeState::Up), 1 => Just(NodeState::Draining), 1 => Just(NodeState::Leaving)].boxed();
    let nodes = prop::collection::vec((0..4_usize, 1..4_u16, state), 1..10);
    let groups = prop::collection::vec(prop::collection::vec(any::<u8>(), 1..6), 1..32);
    let zones = prop::sample::select(vec![&[""][..], &["a", "b"], &["a", "b", "c"], &["a", "b", "c", "d"], &["a", ""]]);
    (nodes, groups, zones, 1..6_usize, 1..11_u8, any::<bool>()).prop_map(
        |(nodes, groups, zones, replication, used_nodes, has_weights)| {
            let node = |(number, (zone, weight, state)): (u8, (usize, u16, NodeState))| PlanNode {
                weight: if has_weights { weight } else { 1 },
                state,
                ..up(number, zones[zone % zones.len()])
            };
            let holders = |numbers: Vec<u8>| {
                let distinct: BTreeSet<_> = numbers.iter().map(|number| uuid(number % used_nodes)).collect();
                distinct.into_iter().collect()
            };
            let groups = groups.into_iter().map(holders).collect();
            MovePlannerInput { nodes: (0..).zip(nodes).map(node).collect(), replication, groups, ..Default::default() }
        },
    )
}

fn up_nodes(input: &MovePlannerInput) -> impl Iterator<Item = &PlanNode> {
    input.nodes.iter().filter(|node| node.state == NodeState::Up)
}

fn staying<'a>(input: &'a MovePlannerInput, holders: &[NodeUuid]) -> Vec<&'a PlanNode> {
    input.nodes.iter().filter(|node| node.state != NodeState::Leaving && holders.contains(&node.node)).collect()
}

fn count_replica_pairs_sharing_zone(input: &MovePlannerInput, holders: &[NodeUuid]) -> usize {
    let nodes = staying(input, holders);
    (0..nodes.len()).map(|index| nodes[..index].iter().filter(|other| other.zone == nodes[index].zone).count()).sum()
}

/// Returns the four counts that the planner tries to lower: replicas on leaving nodes, missing or surplus replicas,
/// pairs of a group's replicas in one zone, and imbalance. The imbalance involves a division by each node's weight. It
/// is multiplied by 6 to avoid rounding, because every weight in these tests divides 6.
fn potential(input: &MovePlannerInput) -> [usize; 4] {
    let groups = || input.groups.iter();
    [
        groups().map(|holders| holders.len() - staying(input, holders).len()).sum(),
        groups().map(|holders| holders.len().abs_diff(input.replication)).sum(),
        groups().map(|holders| count_replica_pairs_sharing_zone(input, holders)).sum(),
        up_nodes(input).map(|node| replica_count_of_node(input, node.node).pow(2) * 6 / usize::from(node.weight)).sum(),
    ]
}

fn settle(input: &mut MovePlannerInput) {
    assert!((0..10).any(|_| execute_plan(input).is_empty()), "the moves do not end");
}

/// Returns two counts for each group that could move from `from` to `to`: the pairs of its replicas that share a zone
/// before the move, and after the move.
fn possible_moves(input: &MovePlannerInput, from: NodeUuid, to: NodeUuid) -> impl Iterator<Item = (usize, usize)> {
    let movable = input.groups.iter().filter(move |holders| holders.contains(&from) && !holders.contains(&to));
    movable.map(move |holders| {
        let after: Vec<_> = holders.iter().map(|node| if *node == from { to } else { *node }).collect();
        (count_replica_pairs_sharing_zone(input, holders), count_replica_pairs_sharing_zone(input, &after))
    })
}

proptest! {
    #[test]
    fn one_plan_vacates_leaving_nodes_and_restores_the_replication(mut input in any_cluster()) {
        execute_plan(&mut input);
        for holders in &input.groups {
            let staying = staying(&input, holders);
            if up_nodes(&input).any(|node| !holders.contains(&node.node)) {
                prop_assert!(staying.len() == holders.len() && holders.len() >= input.replication);
            }
            if holders.len() > input.replication {
                prop_assert!(staying.len() == holders.len());
                prop_assert!(staying.iter().all(|node| node.state == NodeState::Draining));
            }
        }
    }

    #[test]
    fn one_plan_spreads_every_group_over_the_zones(mut input in any_cluster()) {
        input.nodes.iter_mut().for_each(|node| node.zone.push('z'));
        execute_plan(&mut input);
        for from in up_nodes(&input) {
            for to in up_nodes(&input) {
                prop_assert!(possible_moves(&input, from.node, to.node).all(|(before, after)| after >= before));
            }
        }
    }

    #[test]
    fn planning_terminates_and_any_remaining_imbalance_is_due_to_zone_constraints(mut input in any_cluster()) {
        settle(&mut input);
        let size = |node: &PlanNode| (replica_count_of_node(&input, node.node), usize::from(node.weight));
        let replicas: usize = up_nodes(&input).map(|node| size(node).0).sum();
        let weight: usize = up_nodes(&input).map(|node| size(node).1).sum();
        for from in up_nodes(&input) {
            for to in up_nodes(&input) {
                let (full, full_weight) = size(from);
                let (empty, empty_weight) = size(to);
                let gap = (full * empty_weight).saturating_sub(empty * full_weight);
                let is_above_5_percent = gap * weight * 20 > replicas * full_weight * empty_weight;
                if is_above_5_percent && gap >= full_weight + empty_weight {
                    prop_assert!(possible_moves(&input, from.node, to.node).all(|(before, after)| after > before));
                }
            }
        }
    }

    #[test]
    fn first_planned_move_of_each_group_improves_the_placement_even_if_executed_alone(input in any_cluster()) {
        let before = potential(&input);
        // Check only the last six moves of the plan. Late moves are the most likely to depend on earlier moves, and so
        // to fail this test.
        for planned in first_move_of_each_group(&input).iter().rev().take(6) {
            let mut after = input.clone();
            execute(&mut after, planned);
            prop_assert!(potential(&after) < before, "{planned:?}");
        }
    }

    #[test]
    fn placement_improves_even_if_only_some_groups_carry_out_their_first_planned_move(
        mut input in any_cluster(),
        masks in prop::collection::vec(any::<u32>(), 8),
        stuck in any::<u32>(),
    ) {
        for mask in masks {
            let mut selection = first_move_of_each_group(&input);
            selection.retain(|planned| (mask & !stuck) >> planned.group.0 & 1 == 1);
            let before = potential(&input);
            selection.iter().for_each(|planned| execute(&mut input, planned));
            prop_assert!(selection.is_empty() || potential(&input) < before, "{selection:?}");
        }
    }

    #[test]
    fn moves_do_not_depend_on_the_order_of_the_nodes(input in any_cluster()) {
        let mut reversed = input.clone();
        reversed.nodes.reverse();
        prop_assert_eq!(plan_moves(&input), plan_moves(&reversed));
    }
}
