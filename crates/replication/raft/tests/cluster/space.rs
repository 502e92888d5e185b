//! Tests replicas on disks with little free space.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use conclave_proto::internal::v1::RaftSnapshotPart;
use conclave_raft::{PeerCall, RaftOptions};
use conclave_storage::{DiskSpace, MemoryEngine};
use conclave_types::{GroupId, ReplicaId};
use prost::Message;

use crate::harness::{Cluster, GROUP, address, options_for_stable_leader, peer};
use crate::snapshots::{SNAPSHOT_PART, cluster_whose_third_host_needs_snapshots};

const RESERVE: u64 = 4 << 20;
/// The free space that a transfer leaves: the reserve and its headroom.
const KEPT: u64 = RESERVE + RESERVE / 16;
const SHORT: DiskSpace = DiskSpace { total_bytes: 8_000, free_bytes: 900, reserve_bytes: 1_000 };

fn options() -> RaftOptions {
    RaftOptions { snapshot_part_timeout: Duration::from_secs(1), ..options_for_stable_leader() }
}

/// Lets the hosts 1 and 2 announce the sizes of their snapshots.
fn announce_sizes(cluster: &Cluster) {
    [1, 2].iter().for_each(|host| cluster.hosts[host].engine.limit_disk(1 << 40, 0));
    // The leaders already try to reach host 3, so a transfer without a size can still be on its way.
    cluster.network.intercept(Some(Box::new(|call| {
        let part = (call.kind == SNAPSHOT_PART).then(|| RaftSnapshotPart::decode(call.body.clone()).expect("a part"));
        part.is_none_or(|part| part.sequence > 0 || part.expected_bytes > 0).then_some(call)
    })));
}

#[tokio::test(flavor = "multi_thread")]
async fn of_two_snapshots_that_each_fit_alone_one_is_installed_and_the_reserve_is_kept() {
    let groups = [GroupId(1), GroupId(2)];
    let options = RaftOptions { snapshot_bytes_per_second: 4 << 20, ..options() };
    let (mut cluster, engine) = cluster_whose_third_host_needs_snapshots(&groups, options).await;
    announce_sizes(&cluster);
    let all_bytes = cluster.hosts[&1].engine.state_bytes();
    engine.limit_disk(KEPT + all_bytes * 3 / 4, RESERVE);
    cluster.open(3, engine.clone()).await;
    let has_all = |group: &GroupId| cluster.applied_payloads_of(3, *group) == cluster.applied_payloads_of(1, *group);
    let lacks = |group: &GroupId| cluster.group_handle_on_host(3, *group).lacking_bytes().is_some();
    cluster.until("one fits and one does not", || groups.iter().any(has_all) && groups.iter().any(lacks)).await;
    assert!(engine.least_free_bytes() >= Some(KEPT), "{:?}", engine.least_free_bytes());

    engine.limit_disk(KEPT + all_bytes, RESERVE);
    cluster.until("both snapshots", || groups.iter().all(has_all)).await;
    assert!(!groups.iter().any(lacks));
}

#[tokio::test(flavor = "multi_thread")]
async fn snapshot_that_is_larger_than_announced_ends_only_its_transfer() {
    // The first disk has a reserve, and the second fails a write.
    for (free_bytes, reserve_bytes) in [(KEPT + (300 << 10), RESERVE), (300 << 10, 0)] {
        let (mut cluster, engine) = cluster_whose_third_host_needs_snapshots(&[GROUP], options()).await;
        engine.limit_disk(free_bytes, reserve_bytes);
        cluster.open(3, engine.clone()).await;
        cluster.until("a shortage", || cluster.group(3).lacking_bytes().is_some()).await;
        assert!(engine.least_free_bytes() >= Some(reserve_bytes));
        assert_eq!((cluster.group(3).status().fatal, cluster.ledger(3).len()), (None, 0));
        engine.limit_disk(1 << 30, reserve_bytes);
        cluster.until("the snapshot", || cluster.ledger(3) == cluster.ledger(1)).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn announced_size_is_claimed_while_a_transfer_runs() {
    let groups = [GroupId(1), GroupId(2)];
    let options = RaftOptions { snapshot_part_timeout: Duration::from_secs(60), ..options() };
    let (mut cluster, engine) = cluster_whose_third_host_needs_snapshots(&groups, options).await;
    let parts = Arc::new([AtomicUsize::new(0), AtomicUsize::new(0)]);
    let counters = parts.clone();
    cluster.network.intercept(Some(Box::new(move |call| {
        if call.kind != SNAPSHOT_PART {
            return Some(call);
        }
        let part = RaftSnapshotPart::decode(call.body.clone()).expect("a snapshot part");
        counters[usize::from(part.sequence > 0)].fetch_add(1, Ordering::SeqCst);
        let body = RaftSnapshotPart { expected_bytes: 1 << 30, ..part.clone() }.encode_to_vec().into();
        // Each transfer stands still after its first part.
        (part.sequence == 0).then_some(PeerCall { body, ..call })
    })));
    engine.limit_disk(3 << 29, RESERVE);
    cluster.open(3, engine).await;
    let [first_parts, second_parts] = &*parts;
    cluster.until("a transfer", || second_parts.load(Ordering::SeqCst) > 0).await;
    let before = first_parts.load(Ordering::SeqCst);
    cluster.until("refused transfers", || first_parts.load(Ordering::SeqCst) >= before + 2).await;
    assert_eq!(second_parts.load(Ordering::SeqCst), 1);
    assert_eq!(groups.map(|group| cluster.group_handle_on_host(3, group).lacking_bytes()), [None; 2]);
}

#[tokio::test(flavor = "multi_thread")]
async fn learner_below_its_reserve_refuses_no_write_and_gets_no_entries_until_it_has_space() {
    let mut cluster = Cluster::start(3, options()).await;
    cluster.propose("first").await;
    let engine = Arc::new(MemoryEngine::new());
    engine.set_disk_space(SHORT);
    cluster.open(4, engine.clone()).await;
    let leader = cluster.group(cluster.leader().await.0);
    let answers = cluster.network.calls(crate::harness::APPEND);
    leader.add_learner(ReplicaId(4), peer(4)).await.expect("it is added");
    cluster.until("heartbeats", || cluster.network.calls(crate::harness::APPEND) > answers + 30).await;
    let last = cluster.propose("second").await;
    assert!(leader.claim_disk_space(1).is_ok());
    assert_eq!((leader.fullest_disk(), leader.status().matched[&ReplicaId(4)]), (None, None));
    assert_eq!((cluster.group(4).lacking_bytes(), cluster.ledger(4).len()), (Some(100), 0));

    engine.set_disk_space(DiskSpace { free_bytes: 1_000, ..SHORT });
    cluster.applied(4, last).await;
    assert_eq!(cluster.group(4).lacking_bytes(), None);
}

#[tokio::test(flavor = "multi_thread")]
async fn full_voter_is_named_and_refuses_writes_unless_it_is_leaving() {
    let cluster = Cluster::start(3, options()).await;
    let (leader, _) = cluster.leader().await;
    let (group, full) = (cluster.group(leader), leader % 3 + 1);
    let refusing_host = || group.claim_disk_space(1).err().map(|disk| disk.host.to_string());
    cluster.hosts[&full].engine.set_disk_space(SHORT);
    cluster.until("a refusal", || refusing_host() == Some(address(full))).await;

    let mut hosts: BTreeMap<_, Arc<str>> = (1..=3).map(|id| (ReplicaId(id), format!("moved-{id}").into())).collect();
    group.set_listed_hosts(hosts.clone());
    let is_named =
        || group.fullest_disk().is_some_and(|disk| disk.host == hosts[&ReplicaId(full)] && disk.space == SHORT);
    cluster.until("the listed name", is_named).await;
    hosts.remove(&ReplicaId(full));
    group.set_listed_hosts(hosts);
    assert_eq!(refusing_host(), None);
}

#[tokio::test(flavor = "multi_thread")]
async fn only_voter_keeps_its_reserve_although_it_is_leaving() {
    let cluster = Cluster::start(1, options()).await;
    cluster.leader().await;
    cluster.hosts[&1].engine.set_disk_space(SHORT);
    cluster.group(1).set_listed_hosts(BTreeMap::from([(ReplicaId(2), "next".into())]));
    assert!(cluster.group(1).claim_disk_space(1).is_err());
}
