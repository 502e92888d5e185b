//! Tests the decisions about replica moves against a model of the hosts. A round is one step of the model. When a
//! decision changes a Raft group's members in the cluster table, the group adopts these members one round later.

mod disks;
mod metadata;

use std::collections::BTreeSet;

use conclave_proto::internal::v1::{GroupReport, ShardStatus};
use conclave_types::{GroupId, ShardId};

use super::decide::{MAX_MOVES, MAX_MOVES_PER_TARGET, TARGET_TIMEOUT};
use super::*;
use crate::apply::moves::tests::{node, running_cluster_table};
use crate::apply::tests::changed;
use crate::table::{NodeState, Replica};

const REPLACE_AFTER: Duration = Duration::from_secs(600);

struct Model {
    table: ClusterTable,
    voters: BTreeMap<GroupId, Vec<Replica>>,
    waits: Waits,
    rules: Rules,
}

impl Model {
    fn new(table: ClusterTable) -> Model {
        let voters = table.groups().map(|group| (group, table.replicas_that_must_run(group).collect())).collect();
        let rules = Rules { replace_after: Some(REPLACE_AFTER), replication: 3 };
        Model { table, voters, waits: Waits::default(), rules }
    }

    fn reports(&self) -> Reports {
        let host = GetHostStatusResponse { ready: true, table_revision: self.table.revision.0, ..Default::default() };
        let here = self.table.nodes_not_removed().filter(|node| !self.waits.away.contains_key(&node.node));
        let mut reports: Reports = here.map(|node| (node.node, host.clone())).collect();
        for (group, voters) in &self.voters {
            let alive: Vec<_> = voters.iter().filter(|voter| !self.waits.away.contains_key(&voter.node)).collect();
            for voter in &alive {
                let status = ShardStatus {
                    shard: group.single_shard().map_or(0, |id| id.0.into()),
                    replica_id: voter.replica.0,
                    leading: *voter == alive[0] && 2 * alive.len() > voters.len(),
                    applied_index: Some(10),
                    voters: voters.iter().map(|voter| voter.replica.0).collect(),
                    ..Default::default()
                };
                reports.get_mut(&voter.node).expect("a voter's host is in the cluster").shards.push(status);
            }
        }
        reports
    }

    fn decisions(&self) -> ChangePlacement {
        decide(&Health::new(&self.table, &self.reports()), &self.waits, &self.rules)
    }

    /// Lets the balancer decide once which moves to begin, end or reverse, and applies the decisions to the cluster
    /// table. Returns false if they change nothing.
    fn decide(&mut self) -> bool {
        let change = self.decisions();
        if change == ChangePlacement::keeping(&self.table) {
            return false;
        }
        self.table = changed(Some(&self.table), &MetaCommand::ChangePlacement(Box::new(change)));
        let running = &self.table.moves.running;
        assert!(running.len() <= MAX_MOVES);
        for node in self.table.nodes.keys() {
            assert!(running.values().filter(|running| running.to == Some(*node)).count() <= MAX_MOVES_PER_TARGET);
        }
        for (group, voters) in &self.voters {
            assert!(
                voters.iter().all(|voter| !self.table.has_replica_left_group(*group, voter.replica)),
                "a voter is erased"
            );
        }
        true
    }

    /// Simulates the membership changes of the Raft groups: makes each group's voters match its replicas in the cluster
    /// table. Skips a group that has a new replica on a host that does not answer.
    fn follow_table(&mut self) {
        for (group, voters) in &mut self.voters {
            let listed: Vec<Replica> = self.table.members(*group).map(|(replica, _)| replica).collect();
            if listed.iter().all(|replica| voters.contains(replica) || !self.waits.away.contains_key(&replica.node)) {
                *voters = listed;
            }
        }
    }

    fn settle(&mut self) {
        for _ in 0..100 {
            self.follow_table();
            if !self.decide() {
                return;
            }
        }
        panic!("the moves never end");
    }

    fn drain(&mut self, number: u8) {
        let drain = MetaCommand::SetNodeState { node: node(number), state: NodeState::Draining };
        self.table = changed(Some(&self.table), &drain);
    }

    fn shards_per_host(&self) -> Vec<usize> {
        self.table.nodes.keys().map(|node| self.table.groups_on_node(*node).count()).collect()
    }
}

#[test]
fn new_hosts_get_their_share_and_drained_hosts_keep_nothing() {
    let mut model = Model::new(running_cluster_table(6));
    model.settle();
    assert_eq!(model.shards_per_host(), [2; 6]);
    (1..=3).for_each(|number| model.drain(number));
    model.settle();
    assert_eq!(model.shards_per_host(), [0, 0, 0, 4, 4, 4]);
    assert!((1..=3).all(|number| model.table.replicas_held_by(node(number)) == 0), "the metadata group moves too");
    assert_eq!(progress(&model.table, &model.reports()), Progress { running: vec![], waiting: vec![], paused: None });
}

#[test]
fn silent_host_loses_its_replicas_after_the_timeout_and_gets_replicas_again_on_return() {
    let mut model = Model::new(running_cluster_table(4));
    model.settle();
    model.waits.away.insert(node(1), REPLACE_AFTER - Duration::from_secs(1));
    assert!(!model.decide());
    model.waits.away.insert(node(1), REPLACE_AFTER);
    model.rules.replace_after = None;
    assert!(!model.decide(), "switched off");
    model.rules.replace_after = Some(REPLACE_AFTER);
    assert!(model.decide());
    // Simulate a change of the metadata group's leader. The new leader does not know how long the host has been
    // unreachable, and starts counting at zero. The host must still count as lost.
    model.waits.away.insert(node(1), Duration::ZERO);
    model.settle();
    assert_eq!((model.table.replicas_held_by(node(1)), model.table.moves.lost.len()), (0, 1));
    model.waits.away.clear();
    model.settle();
    assert_eq!((model.shards_per_host(), model.table.moves.lost.len()), (vec![3; 4], 0));
}

#[test]
fn move_waits_for_a_restarting_target_and_is_reversed_if_the_target_stays_down() {
    let mut model = Model::new(running_cluster_table(4));
    assert!(model.decide());
    assert_eq!(progress(&model.table, &model.reports()).running[0].step, MoveStep::Starting);
    model.waits.away.insert(node(4), TARGET_TIMEOUT / 2);
    assert!(!model.decide());
    model.waits.away.insert(node(4), TARGET_TIMEOUT);
    model.settle();
    assert_eq!((model.shards_per_host(), model.table.moves.running.len()), (vec![4, 4, 4, 0], 0));
}

#[test]
fn move_ends_only_after_a_leader_with_the_current_table_has_committed_the_new_voters() {
    let mut model = Model::new(running_cluster_table(4));
    model.decide();
    model.follow_table();
    let ended = |change: fn(&mut GetHostStatusResponse)| {
        let mut reports = model.reports();
        reports.values_mut().for_each(change);
        decide(&Health::new(&model.table, &reports), &model.waits, &model.rules).end.len()
    };
    assert_eq!(ended(|_| ()), 2);
    assert_eq!(ended(|host| host.table_revision -= 1), 0);
    assert_eq!(ended(|host| host.shards.iter_mut().for_each(|shard| shard.changing_members = true)), 0);
}

#[test]
fn moves_pause_while_any_shard_has_too_few_healthy_voters() {
    let model = Model::new(running_cluster_table(4));
    let mut reports = model.reports();
    for number in [2, 3] {
        reports.get_mut(&node(number)).unwrap().shards[4].stopped_reason = Some("it broke".into());
    }
    assert!(decide(&Health::new(&model.table, &reports), &model.waits, &model.rules).begin.is_empty());
    assert_eq!(progress(&model.table, &reports).paused.as_deref(), Some("shard 3 has fewer than two healthy voters"));
}

#[test]
fn cluster_of_one_host_gets_three_replicas_once_it_has_three_hosts() {
    let mut table = running_cluster_table(3);
    table.replication = 1;
    table.meta_replicas.truncate(1);
    for shard in table.grouping.placements.values_mut() {
        shard.replicas.truncate(1);
        shard.preferred_leader = shard.replicas[0].replica;
    }
    let mut model = Model::new(table);
    model.waits.away.insert(node(3), Duration::ZERO);
    model.settle();
    assert_eq!((model.shards_per_host(), model.table.meta_replicas.len()), (vec![2, 2, 0], 1));
    model.waits.away.clear();
    model.settle();
    assert_eq!((model.shards_per_host(), model.table.meta_replicas.len()), (vec![4; 3], 3));
}

#[test]
fn leaders_move_only_to_hosts_that_have_been_ready_long_enough() {
    let model = Model::new(running_cluster_table(3));
    let reports = model.reports();
    let health = Health::new(&model.table, &reports);
    let choose = |settled: &[u8]| {
        let settled: BTreeSet<_> = settled.iter().copied().map(node).collect();
        leaders::choose_leadership_transfers(&health, &settled, &LoadMeter::default())
    };
    assert_eq!(choose(&[1]), []);
    let transfers = choose(&[1, 3]);
    assert!(!transfers.is_empty());
    for transfer in transfers {
        let on_third = |shard: ShardId| model.table.shard(shard).unwrap().replica_on(node(3)).unwrap().replica;
        assert_eq!((transfer.leader.as_str(), transfer.to), ("host-1:7000", on_third(transfer.shard)));
    }
}

#[test]
fn leader_of_a_busy_shard_moves_only_after_high_load_for_a_whole_measuring_period() {
    // Host that leads each shard. The hosts lead nearly the same number of shards, so only a difference in load can
    // cause a leadership transfer.
    const LEADER_OF_SHARD: [u8; 4] = [1, 1, 2, 3];
    let model = Model::new(running_cluster_table(3));
    let settled = BTreeSet::from([1, 2, 3].map(node));
    let (mut meter, start) = (LoadMeter::default(), Instant::now());
    // Passes status reports to the load meter. In these reports, the two shards that the first host leads have each
    // applied `entries` writes since the start. The other shards have applied none.
    let mut transfers_after = |seconds: u64, entries: u64| {
        let mut reports = model.reports();
        for (host, report) in &mut reports {
            for mut status in std::mem::take(&mut report.shards) {
                let leader = LEADER_OF_SHARD[status.shard as usize];
                status.leading = *host == node(leader);
                let writes = 1_000_000 + if leader == 1 { entries } else { 0 };
                report.groups.push(GroupReport { replica: Some(status), writes, ..Default::default() });
            }
        }
        let health = Health::new(&model.table, &reports);
        assert_eq!(
            leaders::choose_leadership_transfers(&health, &settled, &LoadMeter::default()),
            [],
            "an empty meter"
        );
        meter.observe(&health, start + Duration::from_secs(seconds));
        let transfers = leaders::choose_leadership_transfers(&health, &settled, &meter);
        transfers.into_iter().map(|transfer| (transfer.shard, transfer.leader)).collect::<Vec<_>>()
    };
    let busy_shard = [(ShardId(0), "host-1:7000".to_owned())];
    assert_eq!(transfers_after(0, 0), [], "a long log is no load");
    assert_eq!(transfers_after(10, 5_000), [], "the window of 20 seconds has not ended");
    assert_eq!(transfers_after(20, 10_000), busy_shard, "500 entries per second");
    assert_eq!(transfers_after(30, 10_300), busy_shard, "the load counts until the next window ends");
    assert_eq!(transfers_after(40, 10_600), [], "30 entries per second are too few");
}

#[test]
fn move_is_reversed_if_its_target_host_responds_but_never_starts_the_replica() {
    let mut model = Model::new(running_cluster_table(4));
    model.decide();
    let failing: BTreeSet<_> =
        Health::new(&model.table, &model.reports()).nodes_not_running_incoming_replica().collect();
    assert_eq!(failing, BTreeSet::from([node(4)]));
    model.waits.failing.insert(node(4), TARGET_TIMEOUT);
    assert_eq!(model.decisions().reverse.len(), 2);
}

#[test]
fn moves_off_a_lost_host_begin_although_no_host_is_ready() {
    let mut model = Model::new(running_cluster_table(4));
    let begun = |model: &Model| {
        let mut reports = model.reports();
        reports.values_mut().for_each(|host| host.ready = false);
        decide(&Health::new(&model.table, &reports), &model.waits, &model.rules).begin.len()
    };
    assert_eq!(begun(&model), 0, "moves that only balance wait for a ready host");
    model.waits.away.insert(node(1), REPLACE_AFTER);
    model.decide();
    assert_eq!(begun(&model), MAX_MOVES_PER_TARGET);
}

#[test]
fn group_is_reported_if_it_has_no_majority_without_the_node_to_be_replaced() {
    let mut model = Model::new(running_cluster_table(3));
    model.waits.away.insert(node(1), Duration::ZERO);
    let mut reports = model.reports();
    assert_eq!(group_lacking_majority_without_node(&model.table, &reports, node(1)), None);
    reports.get_mut(&node(3)).unwrap().shards.pop();
    assert_eq!(group_lacking_majority_without_node(&model.table, &reports, node(1)), Some(ShardId(3).single_group()));
}

#[test]
fn lost_replicas_are_not_rebuilt_on_a_host_that_recently_failed_to_run_a_new_replica() {
    let mut model = Model::new(running_cluster_table(5));
    model.waits.away.insert(node(3), REPLACE_AFTER);
    model.decide();
    let reports = model.reports();
    let mut health = Health::new(&model.table, &reports);
    health.avoided.insert(node(4));
    let targets: BTreeSet<_> = decide(&health, &model.waits, &model.rules).begin.iter().map(|begun| begun.to).collect();
    assert_eq!(targets, BTreeSet::from([Some(node(5))]));
}
