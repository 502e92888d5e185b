//! Tests elections, leadership transfers, and the guarantees during a change of leader.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use conclave_proto::internal::v1::RaftAppendRequest;
use conclave_raft::{
    InitializeGroupError, Leadership, LeadershipTransferError, ProposeError, RaftOptions, ReadBarrierError,
};
use conclave_types::ReplicaId;
use futures::FutureExt;
use prost::Message;
use tokio::time::Instant;

use crate::harness::{APPEND, Cluster, LEASE, TIMEOUT, options_for_stable_leader, peer, propose};

#[tokio::test(flavor = "multi_thread")]
async fn initializing_a_group_a_second_time_is_refused() {
    let cluster = Cluster::start(3, options_for_stable_leader()).await;
    cluster.propose("first").await;
    assert!(cluster.group(1).is_initialized().await);
    let again = cluster.group(1).initialize([(ReplicaId(1), peer(1))].into()).await;
    assert_eq!(again, Err(InitializeGroupError::AlreadyInitialized));
    let foreign = cluster.group(1).initialize([(ReplicaId(2), peer(2))].into()).await;
    assert!(matches!(foreign, Err(InitializeGroupError::Members(_))));
}

#[tokio::test(flavor = "multi_thread")]
async fn leadership_transfer_is_faster_than_an_election() {
    let cluster = Cluster::start(3, options_for_stable_leader()).await;
    cluster.propose("first").await;
    let (before, _) = cluster.leader().await;
    let begun = Instant::now();
    let target = cluster.group(before).transfer_leader().await.expect("followers have the whole log");
    let took = begun.elapsed();
    assert_ne!(target, ReplicaId(before));
    // A normal election would start only after the leader's lease has ended. A transfer that takes less than the lease
    // therefore did not wait for such an election.
    assert!(took < LEASE, "took {took:?}");
    let (after, _) = cluster.wait_for_leader_among(&[target.0]).await;
    propose(&cluster.group(after), "second").await.expect("the new leader accepts");
}

#[tokio::test(flavor = "multi_thread")]
async fn new_leader_does_not_probe_old_log_indexes_of_an_up_to_date_follower() {
    let cluster = Cluster::start(3, RaftOptions::default()).await;
    let mut last = 0;
    for _ in 0..200 {
        last = cluster.propose("old").await;
    }
    for replica in 1..=3 {
        cluster.applied(replica, last).await;
    }
    let (before, _) = cluster.leader().await;
    let oldest_probed = Arc::new(AtomicU64::new(u64::MAX));
    let seen = oldest_probed.clone();
    cluster.network.intercept(Some(Box::new(move |call| {
        if call.kind == APPEND && call.from != ReplicaId(before) {
            let append = RaftAppendRequest::decode(call.body.clone()).expect("an append");
            if let Some(previous) = append.previous.filter(|_| !append.entries.is_empty()) {
                seen.fetch_min(previous.index, Ordering::SeqCst);
            }
        }
        Some(call)
    })));
    let target = cluster.group(before).transfer_leader().await.expect("followers have the whole log");
    let (after, _) = cluster.wait_for_leader_among(&[target.0]).await;
    let first = propose(&cluster.group(after), "new").await.expect("the new leader accepts");
    for replica in 1..=3 {
        cluster.applied(replica, first).await;
    }
    let oldest = oldest_probed.load(Ordering::SeqCst);
    assert!((last - 1..first).contains(&oldest), "the log ended at {last}, and an append followed entry {oldest}");
}

#[tokio::test(flavor = "multi_thread")]
async fn leadership_transfer_succeeds_during_concurrent_proposals() {
    let cluster = Cluster::start(3, options_for_stable_leader()).await;
    let (before, _) = cluster.leader().await;
    let group = cluster.group(before);
    let proposing = (0..8).map(|_| {
        let group = group.clone();
        tokio::spawn(async move {
            let mut acknowledged = 0;
            loop {
                match propose(&group, "busy").await {
                    Ok(_) => acknowledged += 1,
                    Err(error) => return (acknowledged, error),
                }
            }
        })
    });
    let proposing: Vec<_> = proposing.collect();
    cluster.until("some proposals", || cluster.ledger(before).len() > 50).await;
    group.transfer_leader().await.expect("proposals pause, so a follower catches up");
    for proposer in proposing {
        let (_, error) = proposer.await.expect("no panic");
        assert!(matches!(error, ProposeError::NotLeader { .. }), "none is left in doubt: {error:?}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn leadership_transfer_waits_a_bounded_time_for_a_pending_proposal() {
    let options = RaftOptions { transfer_timeout: TIMEOUT, ..options_for_stable_leader() };
    let bound = options.election_timeout_min;
    let cluster = Cluster::start(3, options).await;
    let group = cluster.group(cluster.leader().await.0);
    let _pending = group.begin("never awaited".into(), None).await.expect("the leader accepts");
    let began = Instant::now();
    group.transfer_leader().await.expect("the wait ends");
    assert!(began.elapsed() >= bound, "the transfer did not wait");
}

#[tokio::test(flavor = "multi_thread")]
async fn transfer_to_a_list_of_targets_picks_only_a_voter_that_is_nearly_caught_up() {
    let mut cluster = Cluster::start(3, RaftOptions { caught_up_entries: 2, ..RaftOptions::default() }).await;
    let (leader, _) = cluster.leader().await;
    let followers: Vec<u64> = cluster.running().into_iter().filter(|replica| *replica != leader).collect();
    let (lagging, ready) = (ReplicaId(followers[0]), ReplicaId(followers[1]));
    cluster.kill(lagging.0).await;
    for _ in 0..3 {
        cluster.propose("missed by one follower").await;
    }
    let group = cluster.group(leader);
    for unfit in [lagging, ReplicaId(leader), ReplicaId(9)] {
        let refused = group.transfer_leader_to(&[unfit].into()).now_or_never();
        assert_eq!(refused, Some(Err(LeadershipTransferError::NoTarget)), "{unfit:?} is refused without a wait");
    }
    assert_eq!(group.transfer_leader_to(&[lagging, ready].into()).await, Ok(ready));
}

#[tokio::test(flavor = "multi_thread")]
async fn partitioned_leader_fails_its_proposals_and_is_replaced() {
    let cluster = Cluster::start(3, options_for_stable_leader()).await;
    let (deposed, term) = cluster.leader().await;
    cluster.network.silence(deposed);
    let begun = Instant::now();
    let outcome = propose(&cluster.group(deposed), "in doubt").await;
    assert_eq!(outcome, Err(ProposeError::Unknown));
    assert!(begun.elapsed() < 2 * LEASE, "told after {:?}", begun.elapsed());
    assert_eq!(cluster.group(deposed).read_barrier().await, Err(ReadBarrierError::NoQuorum));
    let leadership = cluster.group(deposed).leadership().borrow().clone();
    assert!(matches!(leadership, Leadership::Follower { .. }), "{leadership:?}");

    let others: Vec<u64> = cluster.running().into_iter().filter(|replica| *replica != deposed).collect();
    let (successor, later) = cluster.wait_for_leader_among(&others).await;
    assert!(later > term);
    let index = propose(&cluster.group(successor), "afterwards").await.expect("a majority");
    cluster.network.restore(deposed);
    cluster.applied(deposed, index).await;
    assert_eq!(cluster.ledger(deposed), cluster.ledger(successor));
}

#[tokio::test(flavor = "multi_thread")]
async fn reconnecting_follower_does_not_depose_the_leader() {
    let cluster = Cluster::start(3, options_for_stable_leader()).await;
    let (leader, term) = cluster.leader().await;
    let away = cluster.running().into_iter().find(|replica| *replica != leader).expect("two followers");
    let asked = cluster.network.calls(3);
    cluster.network.silence(away);
    cluster.until("it asked in vain", || cluster.network.calls(3) > asked + 2).await;
    cluster.network.restore(away);
    let index = cluster.propose("still").await;
    cluster.applied(away, index).await;
    assert_eq!(cluster.leader().await, (leader, term), "pre-votes change no term");
}

#[tokio::test(flavor = "multi_thread")]
async fn read_barrier_makes_all_acknowledged_writes_visible() {
    let cluster = Cluster::start(3, options_for_stable_leader()).await;
    for round in 0..20 {
        let index = cluster.propose(&format!("{round}")).await;
        let (leader, _) = cluster.leader().await;
        cluster.group(leader).read_barrier().await.expect("a majority answers");
        assert!(cluster.ledger(leader).iter().any(|(at, _)| *at == index));
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_replica_that_is_shut_down_can_be_opened_again() {
    let mut cluster = Cluster::start(3, options_for_stable_leader()).await;
    let index = cluster.propose("first").await;
    let (leader, _) = cluster.leader().await;
    let group = cluster.group(leader);
    let mut leadership = group.leadership();
    group.shutdown().await;
    let stopped = leadership.wait_for(|leadership| *leadership == Leadership::Stopped);
    tokio::time::timeout(TIMEOUT, stopped).await.expect("it stops").expect("told before it ends");
    let refused = propose(&cluster.group(leader), "late").await;
    assert_eq!(refused, Err(ProposeError::Stopped));
    let engine = cluster.kill(leader).await;
    cluster.open(leader, engine).await;
    cluster.applied(leader, index).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn leader_stays_leader_while_disk_syncs_take_longer_than_the_election_timeout() {
    let cluster = Cluster::start(3, options_for_stable_leader()).await;
    let first = cluster.propose("first").await;
    for replica in cluster.running() {
        cluster.applied(replica, first).await;
    }
    let (leader, term) = cluster.leader().await;
    cluster.disks_sync.send_replace(false);
    let group = cluster.group(leader);
    let proposed = tokio::spawn(async move { propose(&group, "slow").await });
    // Wait long enough that a follower could have started an election.
    tokio::time::sleep(5 * LEASE / 2).await;
    assert!(!proposed.is_finished(), "nothing is acknowledged before it is synced");
    assert_eq!(cluster.leader().await, (leader, term));
    cluster.disks_sync.send_replace(true);
    proposed.await.expect("no panic").expect("the same leader acknowledges it");
    assert_eq!(cluster.leader().await, (leader, term));
}

#[tokio::test(flavor = "multi_thread")]
async fn leader_whose_successor_dies_during_the_transfer_is_elected_again() {
    const TRANSFER: u32 = 4;
    let options = RaftOptions { transfer_timeout: LEASE / 10, ..options_for_stable_leader() };
    let mut cluster = Cluster::start(3, options).await;
    let (leader, term) = cluster.leader().await;
    let followers: Vec<u64> = cluster.running().into_iter().filter(|replica| *replica != leader).collect();
    let (behind, target) = (ReplicaId(followers[0]), followers[1]);
    // One follower cannot catch up with this leader, and so cannot win an election.
    cluster.network.intercept(Some(Box::new(move |call| {
        let append = (call.kind == APPEND).then(|| RaftAppendRequest::decode(call.body.clone()).expect("an append"));
        let is_of_old_term = |append: &RaftAppendRequest| append.vote.unwrap().leader.unwrap().term == term.term;
        let is_missed = call.to == behind && append.is_some_and(|append| is_of_old_term(&append));
        (call.kind != TRANSFER && !is_missed).then_some(call)
    })));
    cluster.applied(target, cluster.propose("missed by one follower").await).await;
    assert_eq!(cluster.group(leader).transfer_leader().await, Err(LeadershipTransferError::TimedOut));
    cluster.kill(target).await;
    cluster.applied(behind.0, cluster.propose("afterwards").await).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn leadership_goes_only_to_a_node_that_stays() {
    let cluster = Cluster::start(3, options_for_stable_leader()).await;
    let (leader, _) = cluster.leader().await;
    let followers: Vec<u64> = cluster.running().into_iter().filter(|replica| *replica != leader).collect();
    let replicate = async || {
        let index = Some(cluster.propose("answered by both").await);
        let group = cluster.group(cluster.leader().await.0);
        cluster.until("all have answered", || group.status().matched.values().all(|matched| *matched == index)).await;
    };
    for stopping in [leader, followers[0]] {
        cluster.hosts[&stopping].node.announce_stop();
    }
    replicate().await;
    let refused = cluster.group(leader).transfer_leader_to(&[ReplicaId(followers[0])].into()).await;
    assert_eq!(refused, Err(LeadershipTransferError::NoTarget));
    assert_eq!(cluster.group(leader).transfer_leader().await, Ok(ReplicaId(followers[1])));
    cluster.wait_for_leader_among(&followers[1..]).await;
    replicate().await;
    assert_eq!(cluster.group(followers[1]).transfer_leader().await, Err(LeadershipTransferError::NoTarget));
}
