//! Tests the move planner on typical changes of a cluster. [`properties`] tests it on clusters of many shapes.

use std::collections::BTreeSet;

use super::*;
use crate::plan::{PlanInput, plan};

mod disks;
mod properties;

fn uuid(number: u8) -> NodeUuid {
    NodeUuid([number; 16])
}

fn up(number: u8, zone: &str) -> PlanNode {
    PlanNode { node: uuid(number), zone: zone.into(), weight: 1, state: NodeState::Up }
}

/// Builds a cluster with one node for each entry of `zones`. Each entry of `groups` lists the nodes that hold a replica
/// of that group.
fn cluster(zones: &[&str], groups: &[&[u8]]) -> MovePlannerInput {
    let nodes = (0..).zip(zones).map(|(number, zone)| up(number, zone)).collect();
    let groups = groups.iter().map(|holders| holders.iter().copied().map(uuid).collect()).collect();
    MovePlannerInput { nodes, replication: 3, groups, ..Default::default() }
}

/// Builds a newly founded cluster: places the replicas with [`plan`], and then carries out the moves that the move
/// planner proposes.
fn founded(zones: &[&str], group_count: u16) -> MovePlannerInput {
    let mut input = cluster(zones, &[]);
    let plan = plan(&PlanInput { nodes: input.nodes.clone(), group_count, replication: 3, current: Vec::new() });
    input.groups = plan.expect("nodes are up").groups.into_iter().map(|group| group.replicas).collect();
    execute_plan(&mut input);
    input
}

/// Executes a move, and checks that it is allowed.
fn execute(input: &mut MovePlannerInput, planned: &PlannedMove) {
    let state = |uuid| input.nodes.iter().find(|node| node.node == uuid).map(|node| node.state);
    let holders = &mut input.groups[usize::from(planned.group.0)];
    if let Some(to) = planned.to {
        assert!(!holders.contains(&to) && state(to) == Some(NodeState::Up), "{planned:?}");
        holders.push(to);
    }
    if let Some(from) = planned.from {
        assert!(holders.contains(&from) && state(from) != Some(NodeState::Draining), "{planned:?}");
        holders.retain(|node| *node != from);
    }
}

fn execute_plan(input: &mut MovePlannerInput) -> Vec<PlannedMove> {
    let moves = plan_moves(input);
    moves.iter().for_each(|planned| execute(input, planned));
    moves
}

fn first_move_of_each_group(input: &MovePlannerInput) -> Vec<PlannedMove> {
    let mut seen = BTreeSet::new();
    plan_moves(input).into_iter().filter(|planned| seen.insert(planned.group)).collect()
}

fn replica_count_of_node(input: &MovePlannerInput, node: NodeUuid) -> usize {
    input.groups.iter().filter(|holders| holders.contains(&node)).count()
}

fn counts(input: &MovePlannerInput) -> Vec<usize> {
    input.nodes.iter().map(|node| replica_count_of_node(input, node.node)).collect()
}

/// Plans the moves, and returns each move as a pair of source node and destination node. A node is given by the first
/// byte of its UUID.
fn steps(input: &MovePlannerInput) -> Vec<(Option<u8>, Option<u8>)> {
    let number = |node: NodeUuid| node.0[0];
    plan_moves(input).iter().map(|planned| (planned.from.map(number), planned.to.map(number))).collect()
}

#[test]
fn growing_from_three_to_five_nodes_takes_150_moves_also_in_small_batches() {
    let mut input = founded(&[""; 3], 128);
    input.nodes.extend([up(3, ""), up(4, "")]);
    assert_eq!(plan_moves(&input).len(), 150);
    for _ in 0..150 / 3 {
        first_move_of_each_group(&input)[..3].iter().for_each(|planned| execute(&mut input, planned));
    }
    assert_eq!(counts(&input), [78, 78, 78, 75, 75]);
    assert_eq!(plan_moves(&input), []);
}

#[test]
fn node_added_to_ten_nodes_gets_an_equal_share_of_the_replicas() {
    let mut input = founded(&[""; 10], 128);
    input.nodes.push(up(10, ""));
    assert_eq!(execute_plan(&mut input).len(), 34);
    assert_eq!(replica_count_of_node(&input, uuid(10)), 34);
}

#[test]
fn newly_created_cluster_needs_no_replica_moves() {
    for zones in [&[""; 7][..], &["a", "b", "c", "a"], &["a", "b", "a", "b", "a"], &["a", "b", "c", "d", "a", "a"]] {
        assert_eq!(plan_moves(&founded(zones, 64)), [], "{zones:?}");
    }
}

#[test]
fn replicas_are_spread_over_zones_even_if_the_nodes_become_unbalanced() {
    assert_eq!(counts(&founded(&["a", "a", "a", "a", "b", "c"], 16)), [4, 4, 4, 4, 16, 16]);
}

#[test]
fn node_of_double_weight_gets_twice_the_replicas() {
    let mut input = founded(&[""; 7], 16);
    input.nodes[0].weight = 2;
    execute_plan(&mut input);
    assert!((10..=12).contains(&replica_count_of_node(&input, uuid(0))), "{:?}", counts(&input));
}

#[test]
fn replicas_are_not_moved_to_spread_zones_while_a_node_that_is_not_leaving_has_no_zone() {
    let mut input = cluster(&["a", "a", "b", "c", ""], &[&[0, 1, 2]]);
    assert_eq!(steps(&input), []);
    input.nodes[4].state = NodeState::Leaving;
    assert!(matches!(steps(&input)[..], [(Some(0 | 1), Some(3))]));
}

#[test]
fn replica_on_a_leaving_node_moves_if_possible_is_dropped_if_surplus_and_otherwise_stays() {
    let with_node_0_leaving = |zones: &[&str], holders: &[u8]| {
        let mut input = cluster(zones, &[holders]);
        input.nodes[0].state = NodeState::Leaving;
        steps(&input)
    };
    assert_eq!(with_node_0_leaving(&["a", "b", "c", "b", "a"], &[0, 1, 2]), [(Some(0), Some(4))]);
    assert_eq!(with_node_0_leaving(&[""; 5], &[0, 1, 2, 3]), [(Some(0), None)]);
    assert_eq!(with_node_0_leaving(&[""; 3], &[0, 1, 2]), []);
    assert_eq!(with_node_0_leaving(&[""; 3], &[0, 9, 1]), [(Some(9), Some(2))], "an unlisted node goes first");
}

#[test]
fn only_group_stays_on_its_nodes_and_higher_replication_adds_replicas_in_hash_ring_order() {
    let mut input = cluster(&[""; 6], &[&[0, 1, 2]]);
    assert_eq!(steps(&input), []);
    input.replication = 5;
    let ring = crate::ring::Ring::new((3..6).map(|number| (uuid(number), 1))).candidates(GroupIndex(0));
    assert_eq!(steps(&input), [(None, Some(ring[0].0[0])), (None, Some(ring[1].0[0]))]);
}

#[test]
fn moves_are_sorted_by_urgency() {
    let input = cluster(&["a", "a", "b", "c"], &[&[0, 2, 3], &[0, 2, 3], &[0, 1, 2], &[2, 3], &[9, 2, 3]]);
    let groups: Vec<u16> = plan_moves(&input).iter().map(|planned| planned.group.0).collect();
    assert_eq!(groups[..3], [4, 3, 2]);
}

#[test]
fn first_moves_alternate_between_two_new_nodes_even_if_one_is_much_emptier() {
    let mut input = founded(&[""; 3], 128);
    input.nodes.push(up(3, ""));
    plan_moves(&input)[..30].iter().for_each(|planned| execute(&mut input, planned));
    input.nodes.push(up(4, ""));
    let targets: Vec<_> = steps(&input)[..4].iter().map(|(_, to)| *to).collect();
    assert_eq!(targets, [Some(4), Some(3), Some(4), Some(3)]);
}

#[test]
fn zero_replication_and_zero_weight_count_as_one() {
    let mut input = cluster(&[""; 2], &[&[0, 0]]);
    input.replication = 0;
    input.nodes[0].weight = 0;
    assert_eq!(steps(&input), []);
    assert_eq!(steps(&cluster(&[], &[&[0], &[]])), []);
}
