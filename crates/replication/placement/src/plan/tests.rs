//! Tests the planner's guarantees on clusters of many shapes.

use proptest::prelude::*;

use super::*;

fn uuid(number: u8) -> NodeUuid {
    NodeUuid([number; 16])
}

fn up(number: u8, zone: &str) -> PlanNode {
    PlanNode { node: uuid(number), zone: zone.into(), weight: 1, state: NodeState::Up }
}

fn input(nodes: Vec<PlanNode>, group_count: u16) -> PlanInput {
    PlanInput { nodes, group_count, replication: 3, current: Vec::new() }
}

fn planned(input: &PlanInput) -> Plan {
    plan(input).expect("nodes are up")
}

fn moved(before: &Plan, after: &Plan) -> usize {
    let new = |(before, after): (&PlannedGroup, &PlannedGroup)| {
        after.replicas.iter().filter(|node| !before.replicas.contains(node)).count()
    };
    before.groups.iter().zip(&after.groups).map(new).sum()
}

fn loads(plan: &Plan) -> BTreeMap<NodeUuid, usize> {
    let mut loads = BTreeMap::new();
    for node in plan.groups.iter().flat_map(|group| &group.replicas) {
        *loads.entry(*node).or_default() += 1;
    }
    loads
}

fn leader_count_per_node(plan: &Plan) -> BTreeMap<NodeUuid, usize> {
    let mut loads = BTreeMap::new();
    for group in &plan.groups {
        *loads.entry(group.preferred_leader).or_default() += 1;
    }
    loads
}

fn cluster() -> impl Strategy<Value = PlanInput> {
    let node = (any::<u8>(), 0..4_u8, 1..4_u16);
    (prop::collection::vec(node, 1..14), 0..8_u32, 1..6_u16, any::<bool>()).prop_map(
        |(nodes, groups, replication, with_zones)| {
            let node = |(number, zone, weight): (u8, u8, u16)| PlanNode {
                node: uuid(number),
                zone: if with_zones { format!("zone-{zone}") } else { String::new() },
                weight,
                state: NodeState::Up,
            };
            // Remove generated nodes with duplicate ids, because the planner's input must list each node once.
            let nodes: BTreeMap<u8, _> = nodes.into_iter().map(|spec| (spec.0, node(spec))).collect();
            let nodes = nodes.into_values().collect();
            PlanInput { nodes, group_count: 1 << groups, replication, current: Vec::new() }
        },
    )
}

fn assert_plan_is_valid(input: &PlanInput, plan: &Plan) {
    let wanted = usize::from(input.replication).min(input.nodes.len());
    assert_eq!(plan.groups.len(), usize::from(input.group_count));
    for group in &plan.groups {
        let distinct: BTreeSet<_> = group.replicas.iter().collect();
        assert_eq!((group.replicas.len(), distinct.len()), (wanted, wanted));
        assert!(group.replicas.contains(&group.preferred_leader));
    }
    let groups = usize::from(input.group_count);
    let sorted: BTreeMap<_, _> = input.nodes.iter().map(|node| (node.node, usize::from(node.weight))).collect();
    let weights: Vec<usize> = sorted.values().copied().collect();
    let bounds = share::bounds(&weights, groups * wanted, groups);
    let loads = loads(plan);
    for (node, bound) in sorted.keys().zip(bounds) {
        let load = loads.get(node).copied().unwrap_or_default();
        assert!(load <= bound, "{node} holds {load}, its bound is {bound}");
    }
}

proptest! {
    #[test]
    fn every_group_is_fully_replicated_and_no_node_exceeds_its_load_bound(input in cluster()) {
        assert_plan_is_valid(&input, &planned(&input));
    }

    #[test]
    fn a_plan_does_not_depend_on_the_order_of_nodes(input in cluster()) {
        let mut reversed = input.clone();
        reversed.nodes.reverse();
        prop_assert_eq!(planned(&input), planned(&reversed));
    }

    #[test]
    fn planning_again_after_a_plan_is_executed_gives_the_same_plan(input in cluster()) {
        let first = planned(&input);
        let again = planned(&PlanInput { current: first.resulting_placement(), ..input });
        prop_assert_eq!(again, first);
    }

    /// The new plan must respect each node's load limit, even if the current placement was planned for an unrelated
    /// cluster.
    #[test]
    fn plan_is_valid_from_any_current_placement(before in cluster(), after in cluster()) {
        let current = planned(&before).resulting_placement();
        let input = PlanInput { current, ..after };
        assert_plan_is_valid(&input, &planned(&input));
    }

    #[test]
    fn nodes_of_equal_weight_lead_about_the_same_number_of_groups(count in 1..12_u8, groups in 0..9_u32) {
        let input = input((0..count).map(|number| up(number, "")).collect(), 1 << groups);
        let plan = planned(&input);
        let bound = (115_usize << groups).div_ceil(100 * usize::from(count));
        prop_assert!(leader_count_per_node(&plan).values().all(|load| *load <= bound));
    }

    /// When a node is added, the number of replicas that move is at most the new node's fair share.
    #[test]
    fn adding_a_node_moves_at_most_its_fair_share(count in 3..12_u8) {
        let nodes: Vec<_> = (0..=count).map(|number| up(number, "")).collect();
        let before = planned(&input(nodes[..usize::from(count)].to_vec(), 128));
        let after = planned(&PlanInput { current: before.resulting_placement(), ..input(nodes, 128) });
        let fair_share = 128 * 3 / (usize::from(count) + 1) + 1;
        prop_assert!(moved(&before, &after) <= fair_share, "{} of {fair_share}", moved(&before, &after));
    }

    /// When a node is lost, at most 25% more replicas move than that node held.
    #[test]
    fn number_of_replicas_moved_after_a_node_is_lost_is_at_most_125_percent_of_those_it_held(count in 4..12_u8) {
        let nodes: Vec<_> = (0..count).map(|number| up(number, "")).collect();
        let before = planned(&input(nodes.clone(), 128));
        let lost = loads(&before)[&uuid(0)];
        let after = planned(&PlanInput { current: before.resulting_placement(), ..input(nodes[1..].to_vec(), 128) });
        prop_assert!(moved(&before, &after) <= lost + lost / 4, "{} for {lost}", moved(&before, &after));
    }
}

#[test]
fn with_three_zones_each_group_has_one_replica_per_zone() {
    for per_zone in 1..5_u8 {
        let zones = ["a", "b", "c"];
        let nodes = (0..3 * per_zone).map(|number| up(number, zones[usize::from(number) % 3])).collect();
        for group in planned(&input(nodes, 128)).groups {
            let zones: BTreeSet<u8> = group.replicas.iter().map(|node| node.0[0] % 3).collect();
            assert_eq!(zones.len(), 3);
        }
    }
}

#[test]
fn plan_puts_replicas_in_the_same_zone_rather_than_exceed_a_nodes_load_limit() {
    // Node 0 is alone in its zone. To spread every group over both zones, node 0 would need a replica of every group.
    // That many replicas would exceed the load limit of node 0.
    let nodes = (0..10_u8).map(|number| up(number, if number == 0 { "small" } else { "large" })).collect();
    let input = PlanInput { replication: 2, ..input(nodes, 128) };
    let plan = planned(&input);
    assert_plan_is_valid(&input, &plan);
    assert_eq!(loads(&plan)[&uuid(0)], (115_usize * 256).div_ceil(1_000));
}

#[test]
fn replicas_spread_across_zones_once_nodes_are_given_zones() {
    let nodes = |zone: fn(u8) -> &'static str| (0..6_u8).map(|number| up(number, zone(number))).collect::<Vec<_>>();
    let before = planned(&input(nodes(|_| ""), 64));
    let zoned = nodes(|number| ["a", "b", "c"][usize::from(number) % 3]);
    let after = planned(&PlanInput { current: before.resulting_placement(), ..input(zoned, 64) });
    for group in &after.groups {
        assert_eq!(group.replicas.iter().map(|node| node.0[0] % 3).collect::<BTreeSet<_>>().len(), 3);
    }
}

fn nodes_all_up_except_one(count: u8, number: u8, state: NodeState) -> Vec<PlanNode> {
    let mut nodes: Vec<_> = (0..count).map(|number| up(number, "")).collect();
    nodes[usize::from(number)].state = state;
    nodes
}

#[test]
fn a_node_that_drains_keeps_its_replicas_and_leads_nothing() {
    for count in [3, 4, 5] {
        let before = planned(&input(nodes_all_up_except_one(count, 0, NodeState::Up), 64));
        let nodes = nodes_all_up_except_one(count, 0, NodeState::Draining);
        let after = planned(&PlanInput { current: before.resulting_placement(), ..input(nodes, 64) });
        assert_eq!(moved(&before, &after), 0, "{count} nodes");
        assert!(!leader_count_per_node(&after).contains_key(&uuid(0)));
    }
}

#[test]
fn leaving_node_is_assigned_no_replicas() {
    let before = planned(&input(nodes_all_up_except_one(5, 0, NodeState::Up), 64));
    let leaving = input(nodes_all_up_except_one(5, 0, NodeState::Leaving), 64);
    let after = planned(&PlanInput { current: before.resulting_placement(), ..leaving });
    assert!(!loads(&after).contains_key(&uuid(0)));
    assert!(after.groups.iter().all(|group| group.replicas.len() == 3));
}

#[test]
fn node_with_higher_weight_gets_more_replicas() {
    let mut nodes: Vec<_> = (0..6_u8).map(|number| up(number, "")).collect();
    nodes[0].weight = 3;
    let loads = loads(&planned(&input(nodes, 256)));
    let others = (1..6_u8).map(|number| loads[&uuid(number)]).max();
    assert!(Some(loads[&uuid(0)]) > others.map(|most| most * 3 / 2), "{loads:?}");
}

#[test]
fn planning_fails_for_invalid_nodes_group_count_or_replication() {
    let nobody = input(Vec::new(), 4);
    assert_eq!(plan(&nobody), Err(PlanError::NoNode { group: GroupIndex(0) }));
    let nodes = || vec![up(1, "")];
    assert_eq!(plan(&input(nodes(), 0)), Err(PlanError::GroupCount(0)));
    assert_eq!(plan(&PlanInput { replication: 0, ..input(nodes(), 4) }), Err(PlanError::Replication));
    let weightless = vec![PlanNode { weight: 0, ..up(1, "") }];
    assert_eq!(plan(&input(weightless, 4)), Err(PlanError::Weight(uuid(1))));
}
