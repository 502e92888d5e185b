//! Tests that idle groups share pulses instead of sending heartbeats, and still write, read and fail over.

use std::collections::BTreeSet;

use conclave_raft::Leadership;
use conclave_types::{GroupId, ReplicaId};
use tokio::time::Instant;

use crate::harness::{APPEND, Cluster, LEASE, PULSE, TIMEOUT, options_for_stable_leader, propose};

const PRE_VOTE: u32 = 3;
/// Number of pulses to two followers that take longer than the lease and election timeout together.
const BEYOND_THE_LEASE: u64 = 36;

async fn wait_for_calls(cluster: &Cluster, kind: u32, more: u64) {
    let before = cluster.network.calls(kind);
    cluster.until("more calls", || cluster.network.calls(kind) >= before + more).await;
}

/// Waits until `pulses` pulses in a row were sent without any heartbeat.
async fn rest(cluster: &Cluster, pulses: u64) {
    let begun = Instant::now();
    loop {
        let appends = cluster.network.calls(APPEND);
        let enough = cluster.network.calls(PULSE) + pulses;
        let is_awake = || cluster.network.calls(APPEND) != appends;
        cluster.until("a call", || is_awake() || cluster.network.calls(PULSE) >= enough).await;
        if !is_awake() {
            return;
        }
        assert!(begun.elapsed() < 3 * TIMEOUT, "the heartbeats never stopped");
    }
}

/// Returns a resting group of three, its leader and its followers.
async fn resting_cluster(pulses: u64) -> (Cluster, u64, Vec<u64>) {
    let mut options = options_for_stable_leader();
    // A pulse has one interval to be answered, which must suffice on a busy machine.
    options.heartbeat_interval *= 5;
    let cluster = Cluster::start(3, options).await;
    cluster.propose("first").await;
    rest(&cluster, pulses).await;
    let (leader, _) = cluster.leader().await;
    let followers = cluster.running().into_iter().filter(|host| *host != leader).collect();
    (cluster, leader, followers)
}

#[tokio::test(flavor = "multi_thread")]
async fn idle_groups_send_no_heartbeats() {
    let cluster = Cluster::start_with_groups(3, (1..=12).map(GroupId).collect(), options_for_stable_leader()).await;
    for group in 1..=12 {
        cluster.wait_for_leader_of(GroupId(group)).await;
    }
    rest(&cluster, 18).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn leader_that_rested_beyond_its_lease_writes_at_the_first_attempt_although_a_follower_campaigned() {
    let (cluster, leader, followers) = resting_cluster(BEYOND_THE_LEASE).await;
    let before = cluster.leader().await;
    cluster.network.report_host_process_ended(followers[0], leader);
    rest(&cluster, 4).await;
    propose(&cluster.group(leader), "second").await.expect("the pulses have renewed the lease");
    assert_eq!(cluster.leader().await, before);
}

#[tokio::test(flavor = "multi_thread")]
async fn leader_that_rested_beyond_its_lease_hands_over_to_the_chosen_follower() {
    let (cluster, leader, followers) = resting_cluster(BEYOND_THE_LEASE).await;
    let target = ReplicaId(followers[1]);
    assert_eq!(cluster.group(leader).transfer_leader_to(&BTreeSet::from([target])).await.ok(), Some(target));
}

#[tokio::test(flavor = "multi_thread")]
async fn silent_resting_leader_serves_no_read_and_is_replaced() {
    let (cluster, leader, followers) = resting_cluster(4).await;
    cluster.group(leader).read_barrier().await.expect("a resting leader reads");
    rest(&cluster, 4).await;
    cluster.network.silence(leader);
    assert!(cluster.group(leader).read_barrier().await.is_err());
    let (next, _) = cluster.wait_for_leader_among(&followers).await;
    propose(&cluster.group(next), "second").await.expect("a quorum");
    let follows = || matches!(*cluster.group(leader).leadership().borrow(), Leadership::Follower { .. });
    cluster.until("the old leader gives up", follows).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn killed_resting_leader_is_replaced_without_waiting_for_the_election_timeout() {
    let (mut cluster, leader, followers) = resting_cluster(4).await;
    cluster.kill(leader).await;
    let killed = Instant::now();
    cluster.report_leader_exit_to_followers(leader).await;
    cluster.wait_for_leader_among(&followers).await;
    assert!(killed.elapsed() < LEASE);
}

#[tokio::test(flavor = "multi_thread")]
async fn follower_that_does_not_know_pulses_gets_heartbeats_and_starts_no_election() {
    let (cluster, _, followers) = resting_cluster(4).await;
    let (old, pre_votes) = (ReplicaId(followers[0]), cluster.network.calls(PRE_VOTE));
    cluster.network.intercept(Some(Box::new(move |mut call| {
        if call.kind == PULSE && call.to == old {
            call.kind = u32::MAX;
        }
        Some(call)
    })));
    wait_for_calls(&cluster, APPEND, BEYOND_THE_LEASE).await;
    assert_eq!(cluster.network.calls(PRE_VOTE), pre_votes);
}

#[tokio::test(flavor = "multi_thread")]
async fn leader_without_a_quorum_falls_mute_so_that_the_follower_it_still_reaches_can_vote() {
    let mut cluster = Cluster::start(5, options_for_stable_leader()).await;
    cluster.propose("first").await;
    let (leader, _) = cluster.leader().await;
    let mut others: Vec<u64> = cluster.running().into_iter().filter(|host| *host != leader).collect();
    cluster.kill(others.remove(0)).await;
    let reached = others[0];
    cluster.network.intercept(Some(Box::new(move |call| {
        let ends = [call.from.0, call.to.0];
        (!ends.contains(&leader) || ends.contains(&reached)).then_some(call)
    })));
    cluster.wait_for_leader_among(&others).await;
}
