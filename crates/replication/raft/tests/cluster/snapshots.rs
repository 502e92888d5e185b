//! Tests log purging, and snapshots for followers that lack purged entries.

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};
use std::time::Duration;

use conclave_proto::internal::v1::RaftSnapshotPart;
use conclave_raft::limits::{MAX_SNAPSHOT_SENDS, SNAPSHOT_PARTS_IN_FLIGHT};
use conclave_raft::{PeerCall, RaftOptions};
use conclave_storage::{DiskSpace, MemoryEngine};
use conclave_types::{GroupId, ReplicaId};
use parking_lot::Mutex;
use prost::Message;

use crate::harness::{Cluster, GROUP, options_for_stable_leader, propose};

pub const SNAPSHOT_PART: u32 = 5;

async fn propose_entries(cluster: &Cluster, count: usize) -> u64 {
    let (leader, _) = cluster.leader().await;
    let group = cluster.group(leader);
    let mut last = 0;
    for _ in 0..count / 10 {
        let batch = (0..10).map(|_| propose(&group, "one of many"));
        for proposed in futures::future::join_all(batch).await {
            last = last.max(proposed.expect("the leader stays"));
        }
    }
    last
}

#[tokio::test(flavor = "multi_thread")]
async fn log_is_purged_when_it_exceeds_the_maximum_number_of_entries() {
    let cluster = Cluster::start(3, options_for_stable_leader()).await;
    let last = propose_entries(&cluster, 1_000).await;
    for replica in cluster.running() {
        cluster.applied(replica, last).await;
        let options = &cluster.options;
        let most = options.compact_after_entries + options.keep_log_entries;
        cluster
            .until("a purge", || cluster.group(replica).status().purged.is_some_and(|purged| last - purged <= most))
            .await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn log_is_purged_at_the_byte_limit() {
    let options = RaftOptions {
        compact_after_entries: u64::MAX,
        keep_log_entries: 1_000_000,
        compact_after_bytes: 4 << 20,
        keep_log_bytes: 2 << 20,
        ..options_for_stable_leader()
    };
    let mut cluster = Cluster::start(3, options).await;
    let large = "x".repeat(256 << 10);
    let (leader, _) = cluster.leader().await;
    // Kill a follower before writing. When the other replicas purge their logs, they then keep some of the entries that
    // this follower lacks. If every replica had the entries, the purge would keep none of them.
    let away = cluster.running().into_iter().find(|replica| *replica != leader).expect("two followers");
    cluster.kill(away).await;
    let mut last = 0;
    for _ in 0..40 {
        last = propose(&cluster.group(leader), &large).await.expect("the leader stays");
    }
    // Between 8 and 28 entries must remain in the log. An entry has 256 KiB. A purge keeps at least 2 MiB (8 entries).
    // It may keep 1 MiB more (4 entries), because log sizes are rounded. The log then grows by less than 4 MiB (16
    // entries) before the next purge.
    for replica in cluster.running() {
        let purged = || cluster.group(replica).status().purged.map_or(0, |purged| last.saturating_sub(purged));
        cluster.until("a purge", || (8..=28).contains(&purged())).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn purge_keeps_the_entries_that_a_stopped_follower_lacks() {
    let options = RaftOptions {
        compact_after_entries: 20,
        keep_log_entries: 1_000_000,
        keep_log_bytes: 1 << 30,
        ..options_for_stable_leader()
    };
    let mut cluster = Cluster::start(3, options).await;
    let last = propose_entries(&cluster, 300).await;
    // A purge keeps the entries that a slow follower still lacks, and the next purge happens only after new entries. So
    // keep proposing entries until every replica has purged up to `last`.
    let has_purged = |replica| cluster.group(replica).status().purged.is_some_and(|purged| purged >= last);
    let mut newest = last;
    while !cluster.running().into_iter().all(has_purged) {
        assert!(newest < last + 1_000, "entries that all replicas have are not purged: {:?}", cluster.statuses());
        newest = propose_entries(&cluster, 20).await;
        for replica in cluster.running() {
            cluster.applied(replica, newest).await;
        }
    }

    let (leader, _) = cluster.leader().await;
    let away = cluster.running().into_iter().find(|replica| *replica != leader).expect("two followers");
    let engine = cluster.kill(away).await;
    let last = propose_entries(&cluster, 300).await;
    for replica in cluster.running() {
        cluster.applied(replica, last).await;
        assert!(cluster.group(replica).status().purged.is_some_and(|purged| purged + 300 <= last));
    }
    cluster.open(away, engine).await;
    cluster.applied(away, last).await;
    assert_eq!(cluster.ledger(away), cluster.ledger(leader));
    assert_eq!(cluster.network.calls(SNAPSHOT_PART), 0, "the log is enough");
}

/// The test restarts the replica often, and appends less than the log size limit between two restarts. The log exceeds
/// the limit only if the replica also counts the entries from before a restart.
#[tokio::test(flavor = "multi_thread")]
async fn entries_from_before_a_restart_count_towards_the_byte_limit_that_triggers_a_purge() {
    let options = RaftOptions {
        compact_after_entries: u64::MAX,
        keep_log_entries: 1_000_000,
        compact_after_bytes: 4 << 20,
        keep_log_bytes: 2 << 20,
        ..RaftOptions::for_tests()
    };
    let mut cluster = Cluster::start(1, options).await;
    let large = "x".repeat(256 << 10);
    for _ in 0..3 {
        let (leader, _) = cluster.leader().await;
        for _ in 0..12 {
            propose(&cluster.group(leader), &large).await.expect("the leader stays");
        }
        let engine = cluster.kill(1).await;
        cluster.open(1, engine).await;
    }
    // The 36 entries total 9 MiB, which is over the log size limit. After the last restart, the replica must count the
    // entries from before its restarts too, and so purge its log.
    cluster.until("a purge", || cluster.group(1).status().purged.is_some_and(|purged| purged > 20)).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn follower_that_lacks_purged_entries_gets_a_snapshot() {
    let mut cluster = Cluster::start(3, options_for_stable_leader()).await;
    cluster.propose("first").await;
    let (leader, _) = cluster.leader().await;
    let away = cluster.running().into_iter().find(|replica| *replica != leader).expect("two followers");
    let engine = cluster.kill(away).await;
    propose_entries(&cluster, 600).await;
    cluster.until("a purge", || cluster.group(leader).status().purged.is_some_and(|purged| purged > 300)).await;
    cluster.open(away, engine).await;
    let last = cluster.propose("last").await;
    cluster.applied(away, last).await;
    assert_eq!(cluster.ledger(away), cluster.ledger(leader));
    assert!(cluster.network.calls(SNAPSHOT_PART) > 0, "the log alone could not do it");

    // Cut the follower's power to check that the installed snapshot is durable. After the restart, the follower must
    // apply later entries on top of the snapshot.
    let engine = cluster.cut_power(away).await;
    cluster.open(away, engine).await;
    let last = cluster.propose("after the cut").await;
    cluster.applied(away, last).await;
    assert_eq!(cluster.ledger(away), cluster.ledger(leader));
}

#[tokio::test(flavor = "multi_thread")]
async fn snapshot_of_many_parts_is_transferred_completely() {
    let options = RaftOptions { compact_after_entries: 20, keep_log_entries: 1, ..options_for_stable_leader() };
    let mut cluster = Cluster::start(3, options).await;
    let (leader, _) = cluster.leader().await;
    let away = cluster.running().into_iter().find(|replica| *replica != leader).expect("two followers");
    let engine = cluster.kill(away).await;
    let large = "x".repeat(100 << 10);
    for _ in 0..40 {
        cluster.propose(&large).await;
    }
    cluster.until("a purge", || cluster.group(leader).status().purged.is_some_and(|purged| purged > 10)).await;
    cluster.open(away, engine).await;
    let last = cluster.propose("last").await;
    cluster.applied(away, last).await;
    assert_eq!(cluster.ledger(away), cluster.ledger(leader));
    assert!(cluster.network.calls(SNAPSHOT_PART) >= 10, "4 MiB in parts of 256 KiB");
}

#[tokio::test(flavor = "multi_thread")]
async fn follower_catches_up_although_the_log_outgrows_its_limit_during_each_snapshot() {
    let options = RaftOptions {
        compact_after_entries: 2,
        keep_log_entries: 1,
        snapshot_bytes_per_second: 2 << 20,
        ..options_for_stable_leader()
    };
    let mut cluster = Cluster::start(3, options).await;
    let (leader, _) = cluster.leader().await;
    let away = cluster.running().into_iter().find(|replica| *replica != leader).expect("two followers");
    let engine = cluster.kill(away).await;
    for _ in 0..10 {
        cluster.propose(&"x".repeat(100 << 10)).await;
    }
    cluster.until("a purge", || cluster.group(leader).status().purged > Some(4)).await;
    cluster.open(away, engine).await;
    let begun = tokio::time::Instant::now();
    let mut was_catching_up = false;
    loop {
        let last = cluster.propose("meanwhile").await;
        was_catching_up |= cluster.group(leader).has_follower_catching_up();
        if cluster.group(away).status().last >= Some(last - 2) {
            break;
        }
        assert!(begun.elapsed() < crate::harness::TIMEOUT, "still behind: {:?}", cluster.statuses());
    }
    assert!(was_catching_up);
    let is_short = || {
        let status = cluster.group(leader).status();
        status.purged.map(|purged| purged + 10) >= status.last
    };
    cluster.until("a purge without a further write", is_short).await;
}

/// Starts three hosts, kills host 3, and writes until that host needs a snapshot of every group. Returns the cluster
/// and the engine of host 3.
pub async fn cluster_whose_third_host_needs_snapshots(
    groups: &[GroupId],
    options: RaftOptions,
) -> (Cluster, Arc<MemoryEngine>) {
    let options = RaftOptions { compact_after_entries: 2, keep_log_entries: 0, ..options };
    let mut cluster = Cluster::start_with_groups(3, groups.to_vec(), options).await;
    let engine = cluster.kill(3).await;
    // Each payload fills most of a snapshot part, so each transfer has several parts and the transfers overlap.
    let large = "x".repeat(200 << 10);
    for group in groups {
        let replicas = [1, 2].map(|host| cluster.group_handle_on_host(host, *group));
        let has_purged = |replica: &conclave_raft::Group| replica.status().purged.is_some_and(|purged| purged > 4);
        let begun = tokio::time::Instant::now();
        while !replicas.iter().all(has_purged) {
            let leader = cluster.wait_for_leader_of(*group).await;
            // Ignore a failed proposal. If the leader has changed, the loop proposes again on the new leader.
            let _ = propose(&cluster.group_handle_on_host(leader, *group), &large).await;
            assert!(begun.elapsed() < crate::harness::TIMEOUT, "no purge: {:?}", cluster.statuses());
        }
    }
    (cluster, engine)
}

#[tokio::test(flavor = "multi_thread")]
async fn host_that_needs_snapshots_of_several_groups_receives_all_of_them() {
    let groups: Vec<_> = (1..=4).map(GroupId).collect();
    let (mut cluster, engine) = cluster_whose_third_host_needs_snapshots(&groups, options_for_stable_leader()).await;
    cluster.open(3, engine).await;
    let has_all = |group| cluster.applied_payloads_of(3, group) == cluster.applied_payloads_of(1, group);
    cluster.until("all snapshots are installed", || groups.iter().copied().all(has_all)).await;
    assert!(cluster.network.calls(SNAPSHOT_PART) >= 8, "each group sent several parts");
}

#[tokio::test(flavor = "multi_thread")]
async fn snapshot_is_refused_until_the_disk_has_space_for_it() {
    let options = RaftOptions { snapshot_part_timeout: Duration::from_secs(2), ..options_for_stable_leader() };
    let (mut cluster, engine) = cluster_whose_third_host_needs_snapshots(&[GROUP], options).await;
    let transfers = Arc::new(AtomicUsize::new(0));
    let counter = transfers.clone();
    cluster.network.intercept(Some(Box::new(move |call| {
        if call.kind != SNAPSHOT_PART {
            return Some(call);
        }
        let mut part = RaftSnapshotPart::decode(call.body.clone()).expect("a snapshot part");
        if part.sequence == 0 {
            counter.fetch_add(1, Ordering::SeqCst);
            // The memory engine estimates no sizes.
            part.expected_bytes = 8 << 30;
        }
        Some(PeerCall { body: part.encode_to_vec().into(), ..call })
    })));
    engine.set_disk_space(DiskSpace { total_bytes: 16 << 30, free_bytes: 7 << 30, reserve_bytes: 1 << 20 });
    cluster.open(3, engine.clone()).await;
    transfers.store(0, Ordering::SeqCst);
    cluster.until("repeated transfers", || transfers.load(Ordering::SeqCst) >= 3).await;
    assert!(cluster.ledger(3).is_empty());
    engine.set_disk_space(DiskSpace { total_bytes: 16 << 30, free_bytes: 9 << 30, reserve_bytes: 1 << 20 });
    cluster.until("the snapshot", || cluster.ledger(3) == cluster.ledger(1)).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn sender_leaves_several_parts_unanswered_but_no_more_than_its_limit_and_only_if_they_keep_their_order() {
    const _: () = assert!(SNAPSHOT_PARTS_IN_FLIGHT > 1, "one part for each round trip would be too slow");
    for (keeps_order, in_flight) in [(true, SNAPSHOT_PARTS_IN_FLIGHT as u64), (false, 1)] {
        let options = RaftOptions { snapshot_part_timeout: Duration::from_millis(700), ..options_for_stable_leader() };
        let (mut cluster, engine) = cluster_whose_third_host_needs_snapshots(&[GROUP], options).await;
        for _ in 0..SNAPSHOT_PARTS_IN_FLIGHT {
            cluster.propose(&"x".repeat(200 << 10)).await;
        }
        cluster.network.keeps_order.store(keeps_order, Ordering::SeqCst);
        let highest = Arc::new(AtomicU64::new(0));
        let recorder = highest.clone();
        cluster.network.intercept(Some(Box::new(move |call| {
            let part = (call.kind == SNAPSHOT_PART).then(|| RaftSnapshotPart::decode(call.body.clone()));
            let sequence = part.map_or(0, |part| part.expect("a snapshot part").sequence);
            recorder.fetch_max(sequence, Ordering::SeqCst);
            // Only the first part of each transfer is answered.
            (sequence == 0).then_some(call)
        })));
        cluster.open(3, engine).await;
        cluster.until("a full window", || highest.load(Ordering::SeqCst) >= in_flight).await;
        let calls = cluster.network.calls(SNAPSHOT_PART);
        cluster.until("a further part", || cluster.network.calls(SNAPSHOT_PART) > calls + 1).await;
        assert_eq!(highest.load(Ordering::SeqCst), in_flight);
    }
}

/// Record of the snapshot parts that hosts have sent, whether or not the receiver accepted them.
#[derive(Default)]
struct SentParts {
    count: usize,
    /// For each sender and transfer id, the range from the transfer's first part to its latest part. Parts are numbered
    /// in the order in which they were sent, across all transfers.
    spans: BTreeMap<(ReplicaId, u64), Range<usize>>,
    transfers_of_group: BTreeMap<GroupId, usize>,
}

impl SentParts {
    fn record(&mut self, call: &PeerCall, part: &RaftSnapshotPart) {
        self.spans.entry((call.from, part.transfer)).or_insert(self.count..self.count).end = self.count + 1;
        self.count += 1;
        *self.transfers_of_group.entry(call.group).or_default() += usize::from(part.sequence == 0);
    }

    /// Returns the highest number of snapshots that one host was sending at the same time. A transfer counts as running
    /// from its first to its last observed chunk. A refused or cancelled transfer thus does not count as running
    /// forever.
    fn peak_concurrent_transfers_per_host(&self) -> usize {
        let running_at = |sender: ReplicaId, position: usize| {
            self.spans.iter().filter(|((from, _), span)| *from == sender && span.contains(&position)).count()
        };
        self.spans.iter().map(|((sender, _), span)| running_at(*sender, span.start)).max().unwrap_or(0)
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn host_with_many_snapshots_to_send_sends_only_the_allowed_number_at_once() {
    let options = RaftOptions { snapshot_bytes_per_second: 8 << 20, ..options_for_stable_leader() };
    // Use so many groups that, even if hosts 1 and 2 each lead about half of them, one host has more snapshots to send
    // than it may send at once.
    let groups: Vec<_> = (1..).map(GroupId).take(2 * MAX_SNAPSHOT_SENDS + 1).collect();
    let (mut cluster, engine) = cluster_whose_third_host_needs_snapshots(&groups, options).await;
    let sent = Arc::new(Mutex::new(SentParts::default()));
    let recorder = sent.clone();
    cluster.network.intercept(Some(Box::new(move |call| {
        if call.kind != SNAPSHOT_PART {
            return Some(call);
        }
        let mut part = RaftSnapshotPart::decode(call.body.clone()).expect("a snapshot part");
        recorder.lock().record(&call, &part);
        // Corrupt the last part of every snapshot transfer, so that no transfer succeeds. All groups then keep
        // retrying, so their transfers compete with each other however the threads are scheduled.
        part.checksum ^= u32::from(part.end.is_some());
        Some(PeerCall { body: part.encode_to_vec().into(), ..call })
    })));
    cluster.open(3, engine).await;
    let all_have_competed = || {
        let sent = sent.lock();
        let has_repeated =
            |group: &GroupId| sent.transfers_of_group.get(group).is_some_and(|transfers| *transfers >= 2);
        groups.iter().all(has_repeated) && sent.peak_concurrent_transfers_per_host() >= MAX_SNAPSHOT_SENDS
    };
    cluster.until("overlapping transfers, and two transfers of each group", all_have_competed).await;
    assert_eq!(sent.lock().peak_concurrent_transfers_per_host(), MAX_SNAPSHOT_SENDS);
}
