//! Runs the planners for groups, replicas and leaders together, and checks how evenly the hosts lead.

use xxhash_rust::xxh3::xxh3_64_with_seed;

use super::*;
use crate::{GroupIndex, GroupWithLeader, LeaderInput, plan_leader_chain, plan_leader_transfers};

const HOSTS: usize = 15;
/// Number of different placements that are tried for each history of a cluster.
const PLACEMENTS: u64 = 2;

/// Elects leaders by `seed`, and balances them. Returns the fewest and the most shards that a host then leads.
fn led_shards(cluster: &Cluster, seed: u64) -> (u16, u16) {
    let led = |(index, group): (u16, &GroupFacts)| {
        let mut candidates: Vec<NodeUuid> = group.hosts.iter().copied().collect();
        let elected = xxh3_64_with_seed(&index.to_be_bytes(), seed) as usize % candidates.len();
        let leader = candidates.remove(elected);
        GroupWithLeader { group: GroupIndex(index), leader, candidates, shards: group.shards.len() as u16, load: 0 }
    };
    let groups = (0..).zip(&cluster.input.groups).map(led).collect();
    let mut input = LeaderInput { groups, leaving: BTreeSet::new() };
    let has_ended = (0..100).any(|_| {
        let mut transfers = plan_leader_transfers(&input, 4);
        if transfers.is_empty() {
            transfers = plan_leader_chain(&input);
        }
        for transfer in &transfers {
            let led = &mut input.groups[usize::from(transfer.group.0)];
            std::mem::swap(led.candidates.iter_mut().find(|node| **node == transfer.to).unwrap(), &mut led.leader);
        }
        transfers.is_empty()
    });
    assert!(has_ended, "the transfers do not end");
    let of_host = |host: PlanNode| -> u16 {
        input.groups.iter().filter(|led| led.leader == host.node).map(|led| led.shards).sum()
    };
    let shards: Vec<u16> = nodes(HOSTS).into_iter().map(of_host).collect();
    (*shards.iter().min().unwrap(), *shards.iter().max().unwrap())
}

#[test]
fn busiest_of_15_hosts_leads_at_most_twice_the_shards_of_the_idlest() {
    let by_one: Vec<usize> = (4..=HOSTS).collect();
    let mut histories = vec![by_one.clone(), by_one[1..].to_vec(), vec![6, 9, 12], vec![20], vec![30]];
    histories.extend((3..HOSTS).map(|hosts| vec![hosts]));
    let mut uneven = Vec::new();
    for (history, placement) in histories.iter().flat_map(|history| (0..PLACEMENTS).map(move |n| (history, n))) {
        let mut cluster = Cluster::of_three_groups();
        for hosts in history.iter().chain(&[HOSTS]) {
            // A group's position in the list decides its place on the hash ring.
            cluster.input.groups.sort_by_key(|group| xxh3_64_with_seed(&group.id.0.to_be_bytes(), placement));
            cluster.settle(*hosts);
        }
        let figures: BTreeSet<(u16, u16)> = (0..3).map(|seed| led_shards(&cluster, seed)).collect();
        eprintln!("3 hosts, then {history:?}, then {HOSTS}: {figures:?} of {:?}", cluster.sizes());
        uneven.extend(figures.into_iter().filter(|(fewest, most)| *most > 2 * fewest));
    }
    assert_eq!(uneven, []);
}

#[test]
fn small_group_follows_a_much_larger_one_only_to_hosts_with_space() {
    let group = |id: u16, hosts: [u8; 3], shards: std::ops::Range<u16>| GroupFacts {
        id: GroupId(GroupId::FIRST_SHARED.0 + id),
        hosts: hosts.map(|host| NodeUuid([host; 16])).into(),
        shards: shards.map(|shard| (ShardId(shard), 0)).collect(),
        is_calm: true,
    };
    let groups = vec![group(0, [0, 1, 2], 0..5), group(1, [1, 2, 3], 5..16)];
    let input = RegroupInput { groups, aim: 2, isolated: BTreeSet::new() };
    let alignment = Alignment { group: input.groups[0].id, partner: input.groups[1].id };
    assert_eq!(plan_alignments(&input, |_, _| true), [alignment]);
    assert_eq!(plan_alignments(&input, |_, host| host != NodeUuid([3; 16])), []);
}
