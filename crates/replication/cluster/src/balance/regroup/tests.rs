use conclave_proto::internal::v1::{GetHostStatusResponse, GroupReport, ShardStatus};

use super::*;
use crate::apply::groups::tests::commit;
use crate::apply::moves::tests::node;
use crate::apply::tests::{bootstrap, changed};
use crate::balance::Reports;
use crate::command::Bootstrap;
use crate::table::GroupState;

/// A controller of three healthy hosts, whose replicas all report `report`.
struct Model {
    table: ClusterTable,
    report: GroupReport,
    regrouper: Regrouper,
    load: LoadMeter,
    now: Instant,
}

impl Model {
    fn new(groups: usize, grouped_shards: Option<u16>) -> Model {
        let bootstrap =
            Bootstrap { groups: vec![bootstrap().groups[0].clone(); groups], grouped_shards, ..bootstrap() };
        let table = changed(None, &MetaCommand::Bootstrap(Box::new(bootstrap)));
        let (report, regrouper, load) = Default::default();
        Model { table, report, regrouper, load, now: Instant::now() }
    }

    fn reports(&self) -> Reports {
        let host = |node| {
            let groups = self.table.groups_on_node(node).map(|(_, placement, own)| {
                let voters = placement.replicas.iter().map(|replica| replica.replica.0).collect();
                let (replica_id, leading) = (own.replica.0, own.replica == placement.preferred_leader);
                let status = ShardStatus { replica_id, leading, voters, applied_index: Some(1), ..Default::default() };
                GroupReport { replica: Some(status), ..self.report.clone() }
            });
            (node, GetHostStatusResponse { groups: groups.collect(), groups_per_host: 1, ..Default::default() })
        };
        self.table.nodes.keys().copied().map(host).collect()
    }

    /// Returns true if the round after `seconds` changes the table.
    fn round(&mut self, seconds: u64) -> bool {
        self.now += Duration::from_secs(seconds);
        self.table.grouping.placements.values_mut().for_each(|placement| placement.state = GroupState::Active);
        let reports = self.reports();
        let health = Health::new(&self.table, &reports);
        self.load.observe(&health, self.now);
        self.regrouper.decide(&health, &self.load, self.now).map(|command| commit(&mut self.table, command)).is_some()
    }

    fn close(&mut self, verdict: Verdict) {
        self.report.closed = Some(Decision { number: self.table.grouping.running[0].number, verdict }.to_wire());
        assert!(self.round(0));
    }

    fn isolate(&mut self, shard: u16, isolation: Option<Isolation>) {
        commit(&mut self.table, MetaCommand::IsolateShard { shard: ShardId(shard), isolation });
    }

    /// Returns the number of windows with this load after which the controller acts.
    fn windows_until_change(&mut self, full_percent: u64, bytes: [u64; 3]) -> Option<u32> {
        (0..10).find(|_| {
            self.report.entries += 100;
            self.report.full_entries += full_percent;
            (0..).zip(bytes).for_each(|(shard, bytes)| *self.report.proposed_bytes.entry(shard).or_default() += bytes);
            self.round(20)
        })
    }
}

#[test]
fn existing_cluster_is_advised_once_it_is_upgraded_and_waits_for_the_operator() {
    let mut model = Model::new(8, None);
    let advice = |model: &Model| regrouping_advice(&Health::new(&model.table, &model.reports()));
    assert_eq!(advice(&model), None);
    model.table.feature_level = GROUPS_FEATURE_LEVEL;
    assert!(advice(&model).unwrap().contains("about 3 groups than with 8") && !model.round(0));
    commit(&mut model.table, MetaCommand::SetRegrouping { regroups: true });
    let mut reports = model.reports();
    reports.remove(&node(3));
    assert_eq!(planner_input(&Health::new(&model.table, &reports)), None, "a host is away");
    assert!(advice(&model).is_none() && model.round(0));
}

#[test]
fn reassignment_is_never_cancelled_and_still_ends_during_a_pause() {
    let mut model = Model::new(3, Some(16));
    model.isolate(0, Some(Isolation::Operator));
    assert!(model.round(0));
    commit(&mut model.table, MetaCommand::SetRegrouping { regroups: false });
    assert!(!model.round(1_000_000));
    model.close(Verdict::Adopted);
    assert_eq!(model.table.shards_of(GroupId(4_100)), [ShardId(0)].into());
}

#[test]
fn retries_back_off_and_reuse_their_target_which_is_deleted_once_nobody_needs_it() {
    let mut model = Model::new(3, Some(16));
    model.isolate(0, Some(Isolation::Operator));
    for pause in [0, 1, 2, 4, 8, 16, 32, 60, 60] {
        assert_eq!((0..100).find(|waited| model.round(u64::from(*waited > 0))), Some(pause));
        model.close(Verdict::Refused);
    }
    assert_eq!(model.table.grouping.created_groups, 4);
    model.isolate(0, None);
    assert!(model.round(60) && model.table.placements().count() == 3);
}

#[test]
fn shard_that_crowds_a_saturated_group_for_a_minute_is_kept_apart_for_a_day() {
    for (full_percent, bytes) in [(40, [90, 5, 5]), (90, [40, 30, 30]), (90, [100, 0, 0])] {
        assert_eq!(Model::new(3, Some(128)).windows_until_change(full_percent, bytes), None);
    }
    let mut model = Model::new(3, Some(128));
    assert_eq!(model.windows_until_change(90, [5, 90, 5]), Some(3));
    assert_eq!(model.table.grouping.isolated, [(ShardId(1), Isolation::Load)].into());
    assert!(model.round(0));
    model.close(Verdict::Adopted);
    assert!(!model.round(0) && !model.round(ISOLATED_FOR.as_secs() - 1));
    assert!(model.round(1) && model.table.grouping.isolated.is_empty());
}

#[test]
fn at_most_ten_shards_are_isolated_for_their_load() {
    let mut model = Model::new(3, Some(128));
    (10..20).for_each(|shard| model.isolate(shard, Some(Isolation::Load)));
    assert!(model.round(0));
    assert_eq!(model.windows_until_change(90, [5, 90, 5]), None);
}
