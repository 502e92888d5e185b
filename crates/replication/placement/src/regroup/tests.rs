use super::*;
use crate::{MovePlannerInput, NodeState, PlanInput, PlanNode, plan, plan_moves};

mod leadership;

const SHARDS: u16 = 128;
const GIB: u64 = 1 << 30;

/// Executes the plans in the order in which the controller does.
struct Cluster {
    input: RegroupInput,
    created: u16,
    reassignments: usize,
    copied_shards: usize,
}

fn nodes(count: usize) -> Vec<PlanNode> {
    let node = |number| PlanNode { node: NodeUuid([number; 16]), zone: String::new(), weight: 1, state: NodeState::Up };
    (0..count as u8).map(node).collect()
}

impl Cluster {
    fn of_single_groups(hosts: usize) -> Cluster {
        let placed = plan(&PlanInput { nodes: nodes(hosts), group_count: SHARDS, replication: 3, current: Vec::new() });
        let groups = placed.unwrap().groups.into_iter().zip((0..).map(ShardId)).map(|(planned, shard)| GroupFacts {
            id: shard.single_group(),
            hosts: planned.replicas.into_iter().collect(),
            shards: [(shard, 0)].into(),
            is_calm: true,
        });
        let input = RegroupInput { groups: groups.collect(), aim: hosts, isolated: BTreeSet::new() };
        Cluster { input, created: 0, reassignments: 0, copied_shards: 0 }
    }

    fn of_three_groups() -> Cluster {
        let mut cluster = Cluster::of_single_groups(3);
        cluster.settle(3);
        cluster
    }

    fn settle(&mut self, hosts: usize) {
        self.input.aim = hosts;
        assert!((0..2_000).any(|_| !(self.reassign() || self.move_replicas())), "it oscillates on {hosts} hosts");
        assert_eq!(self.sizes().iter().sum::<usize>(), usize::from(SHARDS));
    }

    fn group(&mut self, id: GroupId) -> &mut GroupFacts {
        self.input.groups.iter_mut().find(|group| group.id == id).unwrap()
    }

    fn reassign(&mut self) -> bool {
        let planned = plan_reassignments(&self.input);
        for PlannedReassignment { source, target, shards } in &planned {
            let hosts = self.group(*source).hosts.clone();
            let target = target.unwrap_or_else(|| {
                let id = GroupId(GroupId::FIRST_SHARED.0 + self.created);
                self.created += 1;
                self.input.groups.push(GroupFacts { id, hosts: hosts.clone(), shards: BTreeMap::new(), is_calm: true });
                id
            });
            assert!(target.is_shared() && self.group(target).hosts == hosts && !shards.is_empty());
            for shard in shards {
                let bytes = self.group(*source).shards.remove(shard).unwrap();
                self.group(target).shards.insert(*shard, bytes);
            }
            self.input.groups.retain(|group| !group.shards.is_empty());
        }
        self.reassignments += planned.len();
        !planned.is_empty()
    }

    fn move_replicas(&mut self) -> bool {
        let groups = self.input.groups.iter().map(|group| group.hosts.iter().copied().collect()).collect();
        let sizes = self.input.groups.iter().map(|group| group.shards.len() as u16).collect();
        let nodes = nodes(self.input.aim);
        let planned = plan_moves(&MovePlannerInput { nodes, replication: 3, groups, sizes, ..Default::default() });
        let id = |index: crate::GroupIndex| self.input.groups[usize::from(index.0)].id;
        let mut moves: Vec<_> = planned.iter().map(|one| (id(one.group), one.from.unwrap(), one.to.unwrap())).collect();
        let alignments = plan_alignments(&self.input, |_, _| true);
        if !alignments.is_empty() && moves.iter().all(|(_, from, _)| usize::from(from.0[0]) < self.input.aim) {
            moves.clear();
            for Alignment { group, partner } in alignments {
                let (own, other) = (self.group(group).hosts.clone(), self.group(partner).hosts.clone());
                moves.extend(
                    own.difference(&other).zip(other.difference(&own)).map(|(from, to)| (group, *from, *to)).next(),
                );
            }
        }
        for (id, from, to) in &moves {
            assert!(self.group(*id).hosts.remove(from) && self.group(*id).hosts.insert(*to));
            self.copied_shards += self.group(*id).shards.len();
        }
        !moves.is_empty()
    }

    fn sizes(&self) -> Vec<usize> {
        let mut sizes: Vec<_> = self.input.groups.iter().map(|group| group.shards.len()).collect();
        sizes.sort_unstable();
        sizes
    }

    fn assert_balanced(&self) {
        let (hosts, sizes) = (self.input.aim, self.sizes());
        assert!((hosts..=2 * hosts).contains(&sizes.len()), "{hosts} hosts: {sizes:?}");
        let mean = (3 * usize::from(SHARDS)).div_ceil(hosts);
        for node in nodes(hosts) {
            let held = self.input.groups.iter().filter(|group| group.hosts.contains(&node.node));
            let held: usize = held.map(|group| group.shards.len()).sum();
            assert!(held.abs_diff(mean) <= mean.div_ceil(2), "{hosts} hosts: one has {held} shards of {sizes:?}");
        }
    }

    fn set_shard_bytes(&mut self, bytes: u64) {
        self.input.groups.iter_mut().flat_map(|group| group.shards.values_mut()).for_each(|size| *size = bytes);
    }
}

#[test]
fn three_hosts_pass_each_shard_once_and_copy_nothing() {
    let cluster = Cluster::of_three_groups();
    assert_eq!(cluster.sizes(), [42, 43, 43]);
    assert_eq!((cluster.reassignments, cluster.created, cluster.copied_shards), (128, 3, 0));
}

#[test]
fn larger_clusters_copy_less_than_all_their_replicas_to_regroup() {
    for hosts in [4, 5, 6, 10, 30, 100] {
        let mut cluster = Cluster::of_single_groups(hosts);
        cluster.settle(hosts);
        cluster.assert_balanced();
        assert!(cluster.copied_shards < 3 * usize::from(SHARDS), "{hosts} hosts: {}", cluster.copied_shards);
    }
}

#[test]
fn groups_follow_the_hosts_from_3_to_100_and_back_without_oscillation() {
    let mut cluster = Cluster::of_three_groups();
    for hosts in (4..=100).chain((3..100).rev()).chain([100, 3, 6, 3]) {
        cluster.settle(hosts);
        cluster.assert_balanced();
    }
    assert_eq!(cluster.sizes().len(), 3);
}

#[test]
fn groups_split_as_data_comes_and_merge_only_after_half_of_it_has_gone() {
    let mut cluster = Cluster::of_three_groups();
    for (shard_bytes, groups) in [(GIB / 4, 3), (GIB / 2, 6), (GIB / 4, 6), (GIB / 8, 3), (17 * GIB, 128), (0, 3)] {
        cluster.set_shard_bytes(shard_bytes);
        cluster.settle(3);
        assert_eq!(cluster.sizes().len(), groups, "{shard_bytes} bytes each");
    }
}

#[test]
fn isolated_shard_gets_an_additional_group_until_it_may_rejoin() {
    let mut cluster = Cluster::of_three_groups();
    cluster.input.isolated.insert(ShardId(0));
    cluster.settle(3);
    assert_eq!(cluster.sizes(), [1, 42, 42, 43]);
    cluster.input.isolated.clear();
    cluster.settle(3);
    assert_eq!(cluster.sizes(), [42, 43, 43]);
}

#[test]
fn retry_reuses_the_empty_group_and_waits_until_both_groups_are_calm() {
    let mut input = Cluster::of_three_groups().input;
    input.isolated.insert(ShardId(0));
    let spare = GroupFacts { id: GroupId(5_000), shards: BTreeMap::new(), ..input.groups[0].clone() };
    input.groups.push(spare);
    assert_eq!(plan_reassignments(&input)[0].target, Some(GroupId(5_000)));
    for disturbed in [0, 3] {
        let mut input = input.clone();
        input.groups[disturbed].is_calm = false;
        assert_eq!(plan_reassignments(&input), []);
    }
}
