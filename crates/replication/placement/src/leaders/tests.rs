//! Tests that leaders become balanced and then stay where they are.

use proptest::prelude::*;

use super::*;

fn uuid(number: u8) -> NodeUuid {
    NodeUuid([number; 16])
}

/// Builds a cluster in which every node may lead every group. Node n leads `counts[n]` groups.
fn cluster(counts: &[usize], load: u64) -> LeaderInput {
    let nodes = || (0..counts.len() as u8).map(uuid);
    let leaders = nodes().zip(counts).flat_map(|(node, count)| std::iter::repeat_n(node, *count));
    let led = |(group, leader)| {
        let candidates = nodes().filter(|node| *node != leader).collect();
        GroupWithLeader { group: GroupIndex(group), leader, candidates, shards: 1, load }
    };
    LeaderInput { groups: (0..).zip(leaders).map(led).collect(), leaving: BTreeSet::new() }
}

/// Plans up to `limit` leadership transfers, checks that each is allowed, and applies them to `input`.
fn transfer(input: &mut LeaderInput, limit: usize) -> Vec<LeaderTransfer> {
    let transfers = plan_leader_transfers(input, limit);
    assert!(transfers.len() <= limit);
    execute(input, &transfers);
    transfers
}

fn execute(input: &mut LeaderInput, transfers: &[LeaderTransfer]) {
    assert_eq!(transfers.iter().map(|transfer| transfer.group).collect::<BTreeSet<_>>().len(), transfers.len());
    for transfer in transfers {
        assert!(!input.leaving.contains(&transfer.to));
        let led = &mut input.groups[usize::from(transfer.group.0)];
        let candidate = led.candidates.iter_mut().find(|node| **node == transfer.to).expect("target is a candidate");
        std::mem::swap(candidate, &mut led.leader);
    }
}

fn settle(input: &mut LeaderInput, limit: usize) -> Vec<LeaderTransfer> {
    let mut all = Vec::new();
    loop {
        let transfers = transfer(input, limit);
        if transfers.is_empty() {
            return all;
        }
        all.extend(transfers);
        assert!(all.len() <= 3 * input.groups.len(), "the transfers do not end");
    }
}

fn count(input: &LeaderInput, node: u8) -> usize {
    input.groups.iter().filter(|led| led.leader == uuid(node)).count()
}

#[test]
fn small_differences_in_leader_counts_cause_no_transfer() {
    for counts in [&[45, 40, 43][..], &[2, 1, 1], &[1, 0, 0], &[5], &[]] {
        for load in [0, 19, 100, 10_000, u64::MAX] {
            // Even under high load, no transfer is planned. If one node leads two equally busy groups and the other
            // nodes lead one each, a transfer would only move the imbalance to another node.
            assert_eq!(plan_leader_transfers(&cluster(counts, load), 8), [], "{counts:?} at load {load}");
        }
    }
}

#[test]
fn load_below_the_noise_limit_causes_no_transfer() {
    let mut input = cluster(&[43, 43, 42], 0);
    input.groups[..43].iter_mut().for_each(|led| led.load = 20);
    assert_eq!(plan_leader_transfers(&input, 8), []);
}

#[test]
fn restarted_node_regains_about_its_share_of_the_leaderships() {
    for load in [0, 25, 1_000] {
        let mut input = cluster(&[64, 64, 0], load);
        let transfers = settle(&mut input, 4);
        assert!((38..=43).contains(&count(&input, 2)), "{} at load {load}", count(&input, 2));
        assert_eq!(transfers.len(), count(&input, 2));

        let mut small = cluster(&[2, 2, 0], load);
        settle(&mut small, 4);
        assert_eq!(count(&small, 2), 1);
    }
}

#[test]
fn leader_counts_are_balanced_by_transferring_only_idle_groups() {
    let mut input = cluster(&[12, 0], 0);
    input.groups[..3].iter_mut().for_each(|led| led.load = 28);
    let transfers = settle(&mut input, 8);
    assert_eq!(transfers.len(), 6);
    assert!(transfers.iter().all(|transfer| transfer.group.0 >= 3));
}

#[test]
fn leaders_of_busy_groups_move_from_one_node_to_different_nodes() {
    let mut input = cluster(&[43, 43, 42], 1);
    input.groups[..3].iter_mut().for_each(|led| led.load = 100);
    assert_eq!(settle(&mut input, 8).len(), 2);
    assert_eq!(input.groups[..3].iter().map(|led| led.leader).collect::<BTreeSet<_>>().len(), 3);
}

#[test]
fn leaderships_are_transferred_first_from_a_node_that_is_leaving() {
    let mut input = cluster(&[20, 0, 3], 50);
    input.leaving.insert(uuid(2));
    transfer(&mut input, 3);
    assert_eq!([0, 1, 2].map(|node| count(&input, node)), [20, 3, 0]);
}

/// Builds idle groups from their numbers of shards and their nodes, of which the first leads.
fn sized(groups: &[(u16, &[u8])]) -> LeaderInput {
    let led = |(group, (shards, nodes)): (u16, &(u16, &[u8]))| {
        let candidates = nodes[1..].iter().copied().map(uuid).collect();
        GroupWithLeader { group: GroupIndex(group), leader: uuid(nodes[0]), candidates, shards: *shards, load: 0 }
    };
    LeaderInput { groups: (0..).zip(groups).map(led).collect(), leaving: BTreeSet::new() }
}

#[test]
fn nodes_that_lead_equally_many_groups_are_balanced_by_their_shards() {
    let mut input = sized(&[(20, &[0, 1]), (20, &[0, 1]), (1, &[1, 0]), (1, &[1, 0])]);
    assert_eq!(settle(&mut input, 4), [LeaderTransfer { group: GroupIndex(0), to: uuid(1) }]);
}

#[test]
fn idle_node_gets_a_group_through_a_chain_unless_that_concentrates_load() {
    let mut input = sized(&[(8, &[0, 1]), (8, &[0, 1]), (8, &[1, 2]), (8, &[2, 3])]);
    let chain = [(3, 3), (2, 2), (0, 1)].map(|(group, to)| LeaderTransfer { group: GroupIndex(group), to: uuid(to) });
    for load in [0, 1_000] {
        input.groups.iter_mut().for_each(|led| led.load = load);
        assert_eq!(plan_leader_transfers(&input, 4), []);
        assert_eq!(plan_leader_chain(&input), chain);
    }
    let mut input = sized(&[(8, &[0, 1]), (8, &[0]), (8, &[1, 2]), (1, &[2])]);
    assert_eq!(plan_leader_chain(&input).len(), 2);
    input.groups[2..].iter_mut().for_each(|led| led.load = 1_000);
    assert_eq!(plan_leader_chain(&input), []);
}

/// Generates clusters whose groups have up to three replicas, and are idle, busy or very busy.
fn any_cluster() -> impl Strategy<Value = LeaderInput> {
    let load = prop_oneof![4 => 0..30_u64, 2 => 30..300_u64, 1 => 300..20_000_u64];
    let groups = prop::collection::vec((any::<[u8; 3]>(), load), 1..48);
    (2..7_u8, groups, prop::collection::btree_set(0..12_u8, 0..3)).prop_map(|(nodes, groups, leaving)| {
        let led = |(group, (numbers, load)): (u16, ([u8; 3], u64))| {
            let leader = uuid(numbers[0] % nodes);
            let replicas: BTreeSet<_> = numbers.iter().map(|number| uuid(number % nodes)).collect();
            let candidates = replicas.into_iter().filter(|node| *node != leader).collect();
            GroupWithLeader { group: GroupIndex(group), leader, candidates, shards: 1, load }
        };
        LeaderInput { groups: (0..).zip(groups).map(led).collect(), leaving: leaving.into_iter().map(uuid).collect() }
    })
}

proptest! {
    #[test]
    fn leader_balancing_terminates_and_a_leaving_node_leads_only_if_all_candidates_are_leaving(mut input in any_cluster(), limit in 1..20_usize) {
        settle(&mut input, limit);
        for led in input.groups.iter().filter(|led| input.leaving.contains(&led.leader)) {
            prop_assert!(led.candidates.iter().all(|node| input.leaving.contains(node)));
        }
    }

    #[test]
    fn transfers_and_chains_of_unequal_groups_end(mut input in any_cluster(), sizes in prop::array::uniform32(1..20_u16)) {
        input.groups.iter_mut().zip(sizes).for_each(|(led, shards)| led.shards = shards);
        let has_ended = (0..100).any(|_| {
            settle(&mut input, 4);
            let chain = plan_leader_chain(&input);
            execute(&mut input, &chain);
            chain.is_empty()
        });
        prop_assert!(has_ended);
    }

    #[test]
    fn transfers_do_not_depend_on_the_input_order(input in any_cluster()) {
        let mut reversed = input.clone();
        reversed.groups.reverse();
        reversed.groups.iter_mut().for_each(|led| led.candidates.reverse());
        prop_assert_eq!(plan_leader_transfers(&input, 16), plan_leader_transfers(&reversed, 16));
    }

    #[test]
    fn single_hot_group_among_idle_groups_causes_no_transfer(
        rounds in prop::collection::vec((0..100_000_u64, prop::array::uniform12(0..=20_u64)), 10),
    ) {
        let mut input = cluster(&[4, 4, 4], 0);
        for (hot, noise) in rounds {
            input.groups.iter_mut().zip(noise).for_each(|(led, load)| led.load = load);
            input.groups[0].load = hot;
            prop_assert_eq!(transfer(&mut input, 8), []);
        }
    }

    /// The test allows a few leadership transfers per group. A fluctuation can push a load just over a threshold, and
    /// the resulting transfer can trigger a few more. If a group's leadership bounced between nodes, it would move in
    /// many of the test's 40 planning rounds.
    #[test]
    fn no_leadership_moves_back_and_forth_when_loads_fluctuate_by_ten_percent(mut input in any_cluster(), seed in any::<u64>()) {
        settle(&mut input, 8);
        let loads: Vec<u64> = input.groups.iter().map(|led| led.load).collect();
        let mut transfers_of_group = vec![0; loads.len()];
        for round in 0..40 {
            for (led, load) in input.groups.iter_mut().zip(&loads) {
                let random = xxhash_rust::xxh3::xxh3_64_with_seed(&[round, led.group.0 as u8], seed);
                led.load = load * (90 + random % 21) / 100;
            }
            transfer(&mut input, 8).iter().for_each(|transfer| transfers_of_group[usize::from(transfer.group.0)] += 1);
        }
        prop_assert!(transfers_of_group.iter().all(|transfers| *transfers <= 3), "{transfers_of_group:?}");
    }
}
