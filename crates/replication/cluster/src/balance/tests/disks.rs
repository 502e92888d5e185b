//! Tests the decisions that depend on the hosts' disks. Each of the four shards has 1 GiB.

use conclave_proto::v1::HostDisk;

use super::*;

const GIB: u64 = 1 << 30;
const RESERVE: u64 = 2 * GIB;

/// Returns the model's reports, in which host `short` has this much free space, and the others plenty.
fn reports(model: &Model, short: u8, free_bytes: u64) -> Reports {
    let mut reports = model.reports();
    for (host, report) in &mut reports {
        let free_bytes = if *host == node(short) { free_bytes } else { 90 * GIB };
        report.disk = Some(HostDisk { total_bytes: 100 * GIB, free_bytes, reserve_bytes: RESERVE });
        let sized =
            |status| GroupReport { replica: Some(status), shard_bytes: [(0, GIB)].into(), ..Default::default() };
        let metadata = model.table.metadata_replica_on_node(*host).map(|replica| replica.replica.0);
        report.groups =
            report.shards.iter().filter(|one| Some(one.replica_id) != metadata).cloned().map(sized).collect();
    }
    reports
}

fn decisions(model: &Model, reports: &Reports) -> ChangePlacement {
    decide(&Health::new(&model.table, reports), &model.waits, &model.rules)
}

fn commit(model: &mut Model, change: ChangePlacement) {
    if change != ChangePlacement::keeping(&model.table) {
        model.table = changed(Some(&model.table), &MetaCommand::ChangePlacement(Box::new(change)));
    }
}

fn shortage(model: &Model, reports: &Reports, host: u8) -> Option<Shortage> {
    shortages(&Health::new(&model.table, reports)).remove(&node(host))
}

/// Lets host 4 report that its first replica lacks 1 GiB, and returns that replica's group.
fn refuse(model: &Model, reports: &mut Reports) -> GroupId {
    let (group, _, replica) = model.table.groups_on_node(node(4)).next().unwrap();
    let replica = Some(ShardStatus { replica_id: replica.replica.0, ..Default::default() });
    reports.get_mut(&node(4)).unwrap().groups.push(GroupReport {
        replica,
        lacking_bytes: Some(GIB),
        ..Default::default()
    });
    group
}

#[test]
fn new_host_gets_only_what_fits_beside_the_moves_under_way() {
    let mut model = Model::new(running_cluster_table(4));
    let full = Shortage::Full { free_bytes: GIB, reserve_bytes: RESERVE };
    for (free_bytes, problem) in [(GIB, full), (4 * GIB, Shortage::TooSmall)] {
        let reports = reports(&model, 4, free_bytes);
        assert_eq!((decisions(&model, &reports).begin, shortage(&model, &reports, 4)), (vec![], Some(problem)));
    }
    for moves in [1, 0] {
        let change = decisions(&model, &reports(&model, 4, 6 * GIB));
        assert_eq!(change.begin.len(), moves);
        commit(&mut model, change);
    }
}

#[test]
fn filling_host_loses_one_replica_and_no_second_one_while_the_first_is_erased() {
    let mut model = Model::new(running_cluster_table(4));
    model.settle();
    let host = (1..=4).find(|host| model.table.metadata_replica_on_node(node(*host)).is_none()).unwrap();
    let (mut memory, start) = (SpaceMemory::default(), Instant::now());
    for (second, begun) in [(0, 1), (1, 0), (2, 0), (60, 0), (61, 1)] {
        let reports = reports(&model, host, RESERVE + GIB / 8);
        let mut health = Health::new(&model.table, &reports);
        memory.observe(&mut health, start + Duration::from_secs(second));
        let change = decide(&health, &model.waits, &model.rules);
        let leaving = change.begin.iter().filter(|begun| begun.from == Some(node(host)));
        assert_eq!((leaving.count(), change.begin.len()), (begun, begun), "in second {second}");
        commit(&mut model, change);
        model.follow_table();
    }
}

#[test]
fn move_that_does_not_fit_turns_back_and_is_retried_ever_more_rarely() {
    let mut model = Model::new(running_cluster_table(4));
    let calm = (model.table.clone(), reports(&model, 4, 90 * GIB));
    model.decide();
    let mut refusing = reports(&model, 4, 90 * GIB);
    let group = refuse(&model, &mut refusing);
    assert_eq!(decisions(&model, &refusing).reverse, [group]);

    let (mut memory, mut now) = (SpaceMemory::default(), Instant::now());
    for seconds in [30, 60, 120, 240, 480, 600, 600] {
        memory.observe(&mut Health::new(&model.table, &refusing), now);
        for (waited, is_retried) in [(seconds - 1, false), (1, true)] {
            now += Duration::from_secs(waited);
            let mut health = Health::new(&calm.0, &calm.1);
            memory.observe(&mut health, now);
            assert_eq!(decide(&health, &model.waits, &model.rules).begin.is_empty(), !is_retried, "{seconds} s");
            assert_eq!(SpaceFindings::of(&health).turned_back_bytes.get("host-4:7000"), (!is_retried).then_some(&GIB));
        }
    }
}

#[test]
fn voter_whose_snapshot_does_not_fit_makes_its_host_lose_a_replica() {
    let mut model = Model::new(running_cluster_table(4));
    model.settle();
    let mut reports = reports(&model, 4, 90 * GIB);
    let report = &mut reports.get_mut(&node(4)).unwrap().groups[0];
    report.lacking_bytes = Some(1);
    assert_eq!(shortage(&model, &reports, 4), Some(Shortage::Snapshot { lacking_bytes: 1 }));
    let begun = decisions(&model, &reports).begin;
    assert!(!begun.is_empty() && begun.iter().all(|begun| begun.from == Some(node(4))), "{begun:?}");
}

#[test]
fn drain_that_fits_nowhere_names_a_host_to_enlarge() {
    let mut model = Model::new(running_cluster_table(4));
    model.drain(1);
    let reports = reports(&model, 4, GIB);
    assert_eq!(decisions(&model, &reports).begin, []);
    let reason = progress(&model.table, &reports).paused.unwrap();
    assert!(reason.starts_with("no disk has space") && reason.contains("host-4:7000"), "{reason}");
    assert_eq!(SpaceFindings::of(&Health::new(&model.table, &reports)).hosts_lacking_space, 1);
}
