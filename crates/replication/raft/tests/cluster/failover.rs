//! Tests that followers elect a new leader without waiting for the old leader's lease to expire, once the transport
//! reports that its process has ended.

use conclave_raft::RaftOptions;
use conclave_types::{GroupId, ReplicaId};
use tokio::time::Instant;

use crate::harness::{Cluster, GROUP, LEASE, PULSE, propose};

const APPEND: u32 = 1;
const PRE_VOTE: u32 = 3;

fn long_lease_options() -> RaftOptions {
    RaftOptions { election_timeout_min: LEASE / 2, election_timeout_max: LEASE, ..RaftOptions::default() }
}

/// Returns the leader of `GROUP` and its followers. First waits until each follower has applied an entry and has
/// started to monitor the leader, so that it will notice when the leader's process ends.
async fn wait_for_leader_and_followers(cluster: &Cluster) -> (u64, Vec<u64>) {
    let index = cluster.propose("first").await;
    let (leader, _) = cluster.leader().await;
    let followers: Vec<u64> = cluster.running().into_iter().filter(|replica| *replica != leader).collect();
    for follower in &followers {
        cluster.applied(*follower, index).await;
        cluster.until("the follower watches", || cluster.network.watchers(*follower, leader) > 0).await;
    }
    (leader, followers)
}

/// Makes the network drop all further Raft append requests and pulses to `replica`.
fn drop_appends_to(cluster: &Cluster, replica: u64) {
    cluster.network.intercept(Some(Box::new(move |call| {
        (![APPEND, PULSE].contains(&call.kind) || call.to != ReplicaId(replica)).then_some(call)
    })));
}

#[tokio::test(flavor = "multi_thread")]
async fn groups_led_by_a_killed_host_elect_new_leaders_before_the_leader_lease_ends() {
    let groups: Vec<_> = (1..=8).map(GroupId).collect();
    // A follower's turn is a tenth of the heartbeat interval. On a busy machine, short turns overlap and split the vote.
    let lease = LEASE * 5;
    let options = RaftOptions {
        heartbeat_interval: lease / 3,
        election_timeout_min: lease / 2,
        election_timeout_max: lease,
        ..RaftOptions::default()
    };
    let mut cluster = Cluster::start_with_groups(3, groups.clone(), options).await;
    for group in &groups {
        let leader = cluster.wait_for_leader_of(*group).await;
        if leader != 1 {
            let led = cluster.group_handle_on_host(leader, *group);
            cluster.until("host 1 has the log", || led.status().matched.get(&ReplicaId(1)) > Some(&None)).await;
            led.transfer_leader_to(&[ReplicaId(1)].into()).await.expect("host 1 is ready");
        }
    }
    let all_watch = || [2, 3].iter().all(|host| cluster.network.watchers(*host, 1) == groups.len());
    cluster.until("all followers watch host 1", all_watch).await;

    cluster.kill(1).await;
    let killed = Instant::now();
    cluster.network.report_host_process_ended(2, 1);
    cluster.network.report_host_process_ended(3, 1);
    for group in &groups {
        cluster.wait_for_leader_of(*group).await;
    }
    assert!(killed.elapsed() < lease * 3 / 4, "took {:?}", killed.elapsed());
}

#[tokio::test(flavor = "multi_thread")]
async fn follower_with_the_longer_log_wins_fast_failover_even_if_the_other_campaigns_first() {
    let mut cluster = Cluster::start(3, long_lease_options()).await;
    let (leader, followers) = wait_for_leader_and_followers(&cluster).await;
    let first_turn = usize::from(GROUP.0) % 2;
    let (behind, ahead) = (followers[first_turn], followers[1 - first_turn]);
    drop_appends_to(&cluster, behind);
    let index = propose(&cluster.group(leader), "on two replicas").await.expect("a majority");
    cluster.kill(leader).await;
    cluster.network.intercept(None);
    let killed = Instant::now();
    followers.iter().for_each(|follower| cluster.network.report_host_process_ended(*follower, leader));
    assert_eq!(cluster.leader().await.0, ahead);
    assert!(killed.elapsed() < LEASE * 3 / 4, "took {:?}", killed.elapsed());
    cluster.applied(behind, index).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn killed_leader_is_replaced_after_its_lease_expires_if_only_one_follower_detects_the_kill() {
    let mut cluster = Cluster::start(3, RaftOptions::default()).await;
    let (leader, followers) = wait_for_leader_and_followers(&cluster).await;
    cluster.kill(leader).await;
    // Tell only one follower that the leader's process has ended. The other follower waits for the leader's lease to
    // expire.
    cluster.network.report_host_process_ended(followers[0], leader);
    cluster.propose("afterwards").await;
    assert!(followers.contains(&cluster.leader().await.0));
}

#[tokio::test(flavor = "multi_thread")]
async fn follower_that_wrongly_thinks_the_leader_died_never_deposes_it() {
    let cluster = Cluster::start(3, long_lease_options()).await;
    let (leader, followers) = wait_for_leader_and_followers(&cluster).await;
    let before = cluster.leader().await;
    let asked = cluster.network.calls(PRE_VOTE);
    cluster.network.report_host_process_ended(followers[0], leader);
    cluster.until("the misled follower asks both peers", || cluster.network.calls(PRE_VOTE) >= asked + 2).await;
    cluster.until("it gives up and watches again", || cluster.network.watchers(followers[0], leader) > 0).await;

    // Now the second follower stops hearing from the leader, and asks for pre-votes. The first follower was wrongly
    // told that the leader is gone, and so stopped honouring the leader's lease. But the first follower still hears
    // from the leader, so it must refuse the pre-votes.
    let asked = cluster.network.calls(PRE_VOTE);
    drop_appends_to(&cluster, followers[1]);
    cluster.until("the other follower asks twice", || cluster.network.calls(PRE_VOTE) >= asked + 4).await;
    assert_eq!(cluster.leader().await, before);
    assert_eq!(cluster.group(followers[1]).status().term, before.1.term);
}

#[tokio::test(flavor = "multi_thread")]
async fn leader_that_is_wrongly_reported_gone_and_replaced_can_neither_read_nor_commit() {
    let cluster = Cluster::start(3, long_lease_options()).await;
    let (deposed, followers) = wait_for_leader_and_followers(&cluster).await;
    cluster.network.silence(deposed);
    followers.iter().for_each(|follower| cluster.network.report_host_process_ended(*follower, deposed));
    let (successor, _) = cluster.wait_for_leader_among(&followers).await;
    let index = propose(&cluster.group(successor), "new").await.expect("a majority");

    let old = cluster.group(deposed);
    let (read, written) = tokio::join!(old.read_barrier(), propose(&old, "stale"));
    assert!(read.is_err() && written.is_err(), "{read:?}, {written:?}");
    cluster.network.restore(deposed);
    cluster.applied(deposed, index).await;
    assert_eq!(cluster.ledger(deposed), cluster.ledger(successor));
}
