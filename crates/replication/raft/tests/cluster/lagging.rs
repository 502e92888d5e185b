//! Tests that lagging followers catch up by log or by snapshot during writes, even if the transfer is disrupted.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

use conclave_proto::internal::v1 as proto;
use conclave_raft::{Group, Leadership, PeerCall, RaftOptions};
use conclave_storage::MemoryEngine;
use conclave_types::GroupId;
use prost::Message;
use tokio::task::JoinHandle;

use crate::harness::{Cluster, GROUP, LEASE, options_for_stable_leader, propose};

const SNAPSHOT_PART: u32 = 5;

/// A background task that makes sequential proposals of one size until stopped.
struct Load {
    stop: Arc<AtomicBool>,
    task: JoinHandle<u64>,
}

impl Load {
    fn start(group: Group, bytes: usize) -> Load {
        let stop = Arc::new(AtomicBool::new(false));
        let told = stop.clone();
        let task = tokio::spawn(async move {
            let payload = "x".repeat(bytes);
            let mut last = 0;
            while !told.load(Ordering::Relaxed) {
                if let Ok(index) = propose(&group, &payload).await {
                    last = index;
                }
            }
            last
        });
        Load { stop, task }
    }

    /// Stops the load and returns the index of the last acknowledged entry.
    async fn stop(self) -> u64 {
        self.stop.store(true, Ordering::Relaxed);
        self.task.await.expect("no panic")
    }
}

/// Returns options that purge the log after a few entries, forcing snapshots.
fn fast_purging_options() -> RaftOptions {
    RaftOptions { compact_after_entries: 20, keep_log_entries: 1, ..options_for_stable_leader() }
}

/// Starts three hosts and kills one follower. Then writes until the other two hosts have purged log entries that the
/// killed follower lacks.
async fn cluster_with_lagging_follower(
    payload: usize,
    entries: u64,
    options: RaftOptions,
) -> (Cluster, u64, Arc<MemoryEngine>) {
    let mut cluster = Cluster::start(3, options).await;
    let (leader, _) = cluster.leader().await;
    let away = cluster.running().into_iter().find(|replica| *replica != leader).expect("two followers");
    let engine = cluster.kill(away).await;
    let payload = "x".repeat(payload);
    let mut last = 0;
    for _ in 0..entries {
        last = cluster.propose(&payload).await;
    }
    let most = cluster.options.compact_after_entries + cluster.options.keep_log_entries;
    let is_purged = |replica: u64| cluster.group(replica).status().purged.is_some_and(|purged| purged + most >= last);
    cluster.until("a purge", || cluster.running().into_iter().all(is_purged)).await;
    (cluster, away, engine)
}

async fn assert_follower_catches_up(cluster: &Cluster, away: u64) {
    let last = cluster.propose("last").await;
    for replica in cluster.running() {
        cluster.applied(replica, last).await;
    }
    for replica in cluster.running() {
        assert!(cluster.ledger(replica) == cluster.ledger(away), "replica {replica} differs");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_follower_catches_up_by_log_while_writes_go_on() {
    let options = RaftOptions { keep_log_entries: 1_000_000, keep_log_bytes: 1 << 30, ..options_for_stable_leader() };
    for bytes in [10, 20 << 10] {
        let mut cluster = Cluster::start(3, options.clone()).await;
        let (leader, _) = cluster.leader().await;
        let away = cluster.running().into_iter().find(|replica| *replica != leader).expect("two followers");
        let engine = cluster.kill(away).await;
        let load = Load::start(cluster.group(leader), bytes);
        cluster.until("it is behind", || cluster.group(leader).status().applied > Some(300)).await;
        cluster.open(away, engine).await;
        let behind = |least: u64| cluster.group(away).status().applied >= Some(least);
        cluster.until("it has caught up", || behind(300)).await;
        let last = load.stop().await;
        cluster.applied(away, last).await;
        assert_follower_catches_up(&cluster, away).await;
        assert_eq!(cluster.network.calls(SNAPSHOT_PART), 0, "the log is enough");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_follower_catches_up_by_snapshot_while_writes_go_on() {
    for (bytes, entries) in [(10, 400), (30 << 10, 60), (300 << 10, 30)] {
        let options = RaftOptions { keep_log_entries: 100, ..fast_purging_options() };
        let (mut cluster, away, engine) = cluster_with_lagging_follower(bytes, entries + 200, options).await;
        let (leader, _) = cluster.leader().await;
        let load = Load::start(cluster.group(leader), bytes.min(1_000));
        cluster.open(away, engine).await;
        cluster.applied(away, entries).await;
        let last = load.stop().await;
        cluster.applied(away, last).await;
        assert!(cluster.network.calls(SNAPSHOT_PART) > 0);
        assert_follower_catches_up(&cluster, away).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn restarted_host_catches_up_in_several_groups_by_snapshot() {
    let groups: Vec<GroupId> = (0..6).map(|number| GroupId(GROUP.0 + number)).collect();
    let mut cluster = Cluster::start_with_groups(3, groups.clone(), fast_purging_options()).await;
    let leader_of = |cluster: &Cluster, group: GroupId| {
        let leads = |replica: &u64| {
            matches!(*cluster.group_handle_on_host(*replica, group).leadership().borrow(), Leadership::Leader { .. })
        };
        cluster.running().into_iter().find(leads)
    };
    let engine = cluster.kill(3).await;
    for (number, group) in groups.iter().enumerate() {
        cluster.until("a leader", || leader_of(&cluster, *group).is_some()).await;
        let leader = cluster.group_handle_on_host(leader_of(&cluster, *group).expect("just seen"), *group);
        // Give the groups very different snapshot sizes. When host 3 restarts, it accepts only two snapshots at a time,
        // so the groups' transfers must wait for each other.
        let payload = "x".repeat(1 << (2 * number + 6));
        for _ in 0..60 {
            propose(&leader, &payload).await.expect("the leader stays");
        }
        cluster.until("a purge", || leader.status().purged > Some(30)).await;
    }
    cluster.open(3, engine).await;
    for group in groups {
        let ledgers_agree = || cluster.applied_payloads_of(3, group).len() == 60;
        cluster.until("a whole ledger", ledgers_agree).await;
        assert!(cluster.applied_payloads_of(3, group) == cluster.applied_payloads_of(1, group), "the ledgers differ");
    }
}

/// Delivers the first `passing` snapshot parts and drops the rest. Returns a counter of the parts sent.
fn deliver_only_first_snapshot_parts(cluster: &Cluster, passing: u64) -> Arc<AtomicU64> {
    let parts = Arc::new(AtomicU64::new(0));
    let seen = parts.clone();
    cluster.network.intercept(Some(Box::new(move |call| {
        let lost = call.kind == SNAPSHOT_PART && seen.fetch_add(1, Ordering::SeqCst) >= passing;
        (!lost).then_some(call)
    })));
    parts
}

#[tokio::test(flavor = "multi_thread")]
async fn follower_restarted_during_a_snapshot_transfer_catches_up() {
    let (mut cluster, away, engine) = cluster_with_lagging_follower(100 << 10, 40, fast_purging_options()).await;
    let parts = deliver_only_first_snapshot_parts(&cluster, 6);
    cluster.open(away, engine).await;
    cluster.until("half a snapshot", || parts.load(Ordering::SeqCst) > 6).await;
    let engine = cluster.cut_power(away).await;
    cluster.network.intercept(None);
    cluster.open(away, engine).await;
    assert_follower_catches_up(&cluster, away).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn follower_catches_up_after_the_leader_dies_during_a_snapshot() {
    let (mut cluster, away, engine) = cluster_with_lagging_follower(100 << 10, 40, fast_purging_options()).await;
    let parts = deliver_only_first_snapshot_parts(&cluster, 6);
    cluster.open(away, engine).await;
    cluster.until("half a snapshot", || parts.load(Ordering::SeqCst) > 6).await;
    let (leader, _) = cluster.leader().await;
    let engine = cluster.kill(leader).await;
    cluster.network.intercept(None);
    assert_follower_catches_up(&cluster, away).await;
    cluster.open(leader, engine).await;
    assert_follower_catches_up(&cluster, away).await;
}

/// Flips a bit in a snapshot part, and optionally recomputes the part's checksum to match.
fn damaged(call: PeerCall, fixes_checksum: bool) -> PeerCall {
    let mut part = proto::RaftSnapshotPart::decode(call.body).expect("a part");
    let mut pairs = part.pairs.to_vec();
    *pairs.last_mut().expect("a part with pairs") ^= 1;
    if fixes_checksum {
        part.checksum = crc32c::crc32c(&pairs);
    }
    part.pairs = pairs.into();
    PeerCall { body: part.encode_to_vec().into(), ..call }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_damaged_snapshot_is_refused_and_sent_anew() {
    for fixes_checksum in [false, true] {
        let (mut cluster, away, engine) = cluster_with_lagging_follower(100 << 10, 40, fast_purging_options()).await;
        let parts = Arc::new(AtomicU64::new(0));
        let seen = parts.clone();
        cluster.network.intercept(Some(Box::new(move |call| {
            if call.kind != SNAPSHOT_PART {
                return Some(call);
            }
            // Corrupt only the fourth part of the first snapshot transfer.
            let damages = seen.fetch_add(1, Ordering::SeqCst) == 3;
            Some(if damages { damaged(call, fixes_checksum) } else { call })
        })));
        cluster.open(away, engine).await;
        assert_follower_catches_up(&cluster, away).await;
        let parts_of_one = 16;
        assert!(parts.load(Ordering::SeqCst) > parts_of_one + 3, "it was sent twice");
        let wrong = cluster.ledger(away).into_iter().filter(|(_, payload)| payload.len() == 100 << 10);
        assert!(wrong.into_iter().all(|(_, payload)| payload.iter().all(|byte| *byte == b'x')), "damage was installed");
    }
}

/// A follower whose store is overloaded delays appending entries until the overload ends, because it cannot reject an
/// entry once it is appended. The follower still answers heartbeats at once.
#[tokio::test(flavor = "multi_thread")]
async fn follower_with_an_overloaded_store_delays_appends_and_starts_no_election() {
    // Disable log compaction, so that the slow follower catches up from the log and not from a snapshot.
    let (compact_after_entries, compact_after_bytes) = (1 << 40, 1 << 40);
    let options = RaftOptions { compact_after_entries, compact_after_bytes, ..options_for_stable_leader() };
    let cluster = Cluster::start(3, options).await;
    let first = cluster.propose("first").await;
    for replica in cluster.running() {
        cluster.applied(replica, first).await;
    }
    let (leader, term) = cluster.leader().await;
    let slow = cluster.running().into_iter().find(|replica| *replica != leader).expect("two followers");
    cluster.hosts[&slow].engine.set_pressure(100);
    let load = Load::start(cluster.group(leader), 1_000);
    // Wait long enough that a follower could have started an election.
    tokio::time::sleep(5 * LEASE / 2).await;
    assert_eq!(cluster.leader().await, (leader, term));
    assert_eq!(cluster.group(slow).status().last, Some(first));

    cluster.hosts[&slow].engine.set_pressure(0);
    let last = load.stop().await;
    assert!(last > first, "the two others go on");
    cluster.applied(slow, last).await;
    assert_eq!(cluster.leader().await, (leader, term));
}
