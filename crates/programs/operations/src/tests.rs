//! Checks verdicts, "safe to stop?" and events for a cluster of three hosts and one shard.

use conclave_cluster::table::TableRevision;
use conclave_cluster::{ClusterTable, GroupState, Node, NodeState, Placement, Replica, Secret};
use conclave_proto::internal::v1::{ExchangeLoadResponse, GetHostStatusResponse, ShardStatus};
use conclave_proto::v1::cluster_host::Stop::{self, Safe, Unsafe, Wait};
use conclave_proto::v1::{ClusterSeverity as Severity, HostDisk};
use conclave_types::{ClusterUuid, Epoch, FeatureLevel, NodeUuid, ReplicaId};

use crate::observer::View;
use crate::survey::Survey;

const HOSTS: [u64; 3] = [1, 2, 3];

fn id(host: u64) -> NodeUuid {
    NodeUuid([host as u8; 16])
}

fn table() -> ClusterTable {
    let node = |host| {
        let address = format!("host-{host}.test:7100");
        (id(host), Node { node: id(host), address, zone: String::new(), state: NodeState::Up, store: 1 })
    };
    let replicas =
        |base: u64| HOSTS.map(|host| Replica { replica: ReplicaId(base + host), node: id(host), store: 1 }).to_vec();
    ClusterTable {
        cluster: ClusterUuid([9; 16]),
        revision: TableRevision(1),
        replication: 3,
        secret: Secret::new([0; 32]),
        feature_level: FeatureLevel::LATEST,
        next_replica: ReplicaId(20),
        nodes: HOSTS.map(node).into(),
        meta_replicas: replicas(0),
        grouping: conclave_cluster::Grouping::single(vec![Placement {
            epoch: Epoch(1),
            state: GroupState::Active,
            replicas: replicas(10),
            preferred_leader: ReplicaId(11),
        }]),
        projects: Default::default(),
        token_keys: Default::default(),
        access: Default::default(),
        token_history: Default::default(),
        moves: Default::default(),
    }
}

/// Returns the answers of the first `running` hosts. Host 1 claims to lead.
fn survey(second: u64, running: u64) -> Survey {
    let report = |host: u64| {
        let replica = |base: u64| ShardStatus {
            replica_id: base + host,
            leading: host == 1,
            voters: HOSTS.map(|voter| base + voter).into(),
            applied_index: Some(5_000),
            ..Default::default()
        };
        GetHostStatusResponse {
            shards: vec![replica(10)],
            metadata: Some(replica(0)),
            ready: true,
            ..Default::default()
        }
    };
    Survey {
        time_ms: second * 1_000,
        reports: (1..=running).map(|host| (id(host), report(host))).collect(),
        failures: (running + 1..=3).map(|host| (id(host), "refused".into())).collect(),
        ..Survey::default()
    }
}

#[track_caller]
fn check(view: &mut View, survey: Survey, severity: Severity, stops: [Stop; 3]) {
    view.update(&table(), survey, Default::default());
    let verdict = view.status.verdict.as_ref().unwrap();
    assert_eq!(verdict.severity(), severity, "{verdict:?}");
    assert_eq!(view.status.hosts.iter().map(|host| host.stop()).collect::<Vec<_>>(), stops);
}

#[test]
fn each_lost_host_worsens_the_verdict_although_the_survivor_still_claims_to_lead() {
    let view = &mut View::default();
    check(view, survey(1, 3), Severity::Ok, [Safe; 3]);
    check(view, survey(2, 2), Severity::Warning, [Unsafe, Unsafe, Safe]);
    check(view, survey(3, 1), Severity::Critical, [Unsafe; 3]);
    let events: Vec<_> = view.status.events.iter().map(|event| event.text.as_str()).collect();
    assert_eq!(events[..3], ["Shard 0 stopped serving", "host-2 stopped answering", "host-1 is not ready"]);
    assert_eq!(view.status.hosts[2].down_time, crate::time(2_000));
    check(view, survey(4, 0), Severity::Critical, [Unsafe; 3]);
}

#[test]
fn lagging_replica_makes_the_other_hosts_unsafe_to_stop() {
    let mut survey = survey(1, 3);
    survey.reports.get_mut(&id(3)).unwrap().shards[0].applied_index = Some(1);
    check(&mut View::default(), survey, Severity::Warning, [Unsafe, Unsafe, Wait]);
}

#[test]
fn host_that_is_not_ready_keeps_the_others_from_stopping_although_its_replicas_do_not_lag() {
    let (view, mut survey) = (&mut View::default(), survey(1, 3));
    survey.reports.get_mut(&id(3)).unwrap().ready = false;
    check(view, survey, Severity::Warning, [Wait, Wait, Safe]);
    assert_eq!(view.status.hosts[0].stop_reason, "another host is not ready");
}

#[test]
fn hung_disks_count_as_missing_replicas_and_the_verdict_names_their_hosts() {
    for (hung, severity, stops) in
        [(3..=3, Severity::Warning, [Unsafe, Unsafe, Safe]), (1..=3, Severity::Critical, [Unsafe; 3])]
    {
        let (view, mut survey) = (&mut View::default(), survey(1, 3));
        for host in hung {
            let report = survey.reports.get_mut(&id(host)).unwrap();
            report.disk_hangs = true;
            report.not_ready_reason = Some("the disk hangs".into());
        }
        check(view, survey, severity, stops);
        let cause = &view.status.verdict.as_ref().unwrap().cause;
        assert!(cause.contains("host-3 is not ready: the disk hangs."), "{cause}");
        assert_eq!(view.status.hosts[2].disk_problem, "hangs");
    }
}

#[test]
fn replicas_that_have_moved_since_the_table_was_read_are_no_outage_unless_that_lasts() {
    let moved = |second, table_revision| {
        let mut survey = survey(second, 3);
        for report in survey.reports.values_mut() {
            report.table_revision = table_revision;
            report.shards[0].replica_id += 10;
        }
        survey
    };
    check(&mut View::default(), moved(1, 1), Severity::Critical, [Unsafe; 3]);
    let view = &mut View::default();
    check(view, moved(1, 2), Severity::Warning, [Wait; 3]);
    check(view, moved(12, 2), Severity::Critical, [Unsafe; 3]);
}

#[test]
fn verdict_names_the_zone_that_has_a_majority() {
    let risk = "All rooms are served, but the cluster would not survive the loss of zone a.";
    for (zones, severity) in
        [(["a", "b", "a"], Severity::Notice), (["a", "b", "c"], Severity::Ok), (["a"; 3], Severity::Ok)]
    {
        let (mut view, mut table) = (View::default(), table());
        table.nodes.values_mut().zip(zones).for_each(|(node, zone)| node.zone = zone.into());
        view.update(&table, survey(1, 3), Default::default());
        let verdict = view.status.verdict.unwrap();
        assert_eq!((verdict.severity(), verdict.summary == risk), (severity, severity == Severity::Notice));
    }
}

#[test]
fn verdict_names_a_filling_disk_and_a_move_that_has_turned_back() {
    let (view, mut survey) = (&mut View::default(), survey(1, 3));
    let disk = HostDisk { total_bytes: 400 << 20, free_bytes: 70 << 20, reserve_bytes: 64 << 20 };
    survey.reports.get_mut(&id(2)).unwrap().disk = Some(disk);
    survey.reports.get_mut(&id(3)).unwrap().disk = Some(HostDisk { free_bytes: 300 << 20, ..disk });
    survey.reports.get_mut(&id(1)).unwrap().turned_back_bytes = [("host-3.test:7100".into(), 5 << 20)].into();
    check(view, survey, Severity::Warning, [Safe; 3]);
    let verdict = view.status.verdict.as_ref().unwrap();
    let cause = "The disk of host-2 is filling (70 MiB free, reserve 64 MiB). \
                 The disk of host-3 lacked 5 MiB for a move, which turned back.";
    assert_eq!(verdict.cause, cause);
    assert!(verdict.advice.starts_with("enlarge the disk"), "{verdict:?}");
    assert_eq!(view.status.hosts[1].disk_problem, "is filling (70 MiB free, reserve 64 MiB)");
}

#[test]
fn election_becomes_an_outage_after_ten_seconds() {
    let view = &mut View::default();
    for (second, severity, stop) in [(1, Severity::Warning, Wait), (11, Severity::Critical, Unsafe)] {
        let mut survey = survey(second, 3);
        survey.reports.get_mut(&id(1)).unwrap().shards[0].leading = false;
        check(view, survey, severity, [stop; 3]);
    }
}

#[test]
fn counters_become_rates_through_a_restart_and_a_full_disk_is_critical() {
    let view = &mut View::default();
    let disk = Some(HostDisk { total_bytes: 9, free_bytes: 1, reserve_bytes: 2 });
    for (second, writes, rate) in [(2, 100, 0.0), (4, 160, 30.0), (6, 5, 0.0)] {
        let load = ExchangeLoadResponse { shard_writes: [(0, writes)].into(), disk, ..Default::default() };
        check(view, Survey { loads: [(id(1), load)].into(), ..survey(second, 3) }, Severity::Critical, [Safe; 3]);
        assert_eq!(view.status.shards[0].writes_per_second, rate);
    }
}
