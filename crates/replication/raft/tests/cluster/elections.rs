//! Tests that a group gets a leader after its election or transfer was interrupted.

use std::collections::BTreeMap;

use conclave_raft::{InitializeGroupError, RaftOptions};
use conclave_types::ReplicaId;

use crate::harness::{APPEND, Cluster, GROUP, TIMEOUT, options_for_stable_leader, peer};

const TRANSFER: u32 = 4;

#[tokio::test(flavor = "multi_thread")]
async fn new_group_starts_although_its_first_leader_was_lost_before_sending_the_members() {
    let mut cluster = Cluster::without_members(3, vec![GROUP], RaftOptions::for_tests()).await;
    let members: BTreeMap<_, _> = (1..=3).map(|replica| (ReplicaId(replica), peer(replica))).collect();
    cluster.network.intercept(Some(Box::new(|call| (call.kind != APPEND).then_some(call))));
    cluster.group(1).initialize(members.clone()).await.unwrap();
    cluster.until("all have voted", || cluster.statuses().iter().all(|status| status.term > 0)).await;
    cluster.kill(1).await;
    cluster.network.intercept(None);
    let refused = Err(InitializeGroupError::AlreadyInitialized);
    assert_eq!(cluster.group(2).initialize(members.clone()).await, refused);

    cluster.group(2).initialize_after_vote(members.clone()).await.unwrap();
    let index = cluster.propose("first").await;
    cluster.applied(3, index).await;
    assert_eq!(cluster.group(3).initialize_after_vote(members).await, refused);
}

#[tokio::test(flavor = "multi_thread")]
async fn leader_whose_successor_dies_during_the_transfer_votes_for_the_third_replica() {
    // The leader must not resign and campaign itself meanwhile.
    let options = RaftOptions { transfer_timeout: 2 * TIMEOUT, ..options_for_stable_leader() };
    let mut cluster = Cluster::start(3, options).await;
    let index = cluster.propose("first").await;
    let (leader, _) = cluster.leader().await;
    let others: Vec<u64> = cluster.running().into_iter().filter(|host| *host != leader).collect();
    cluster.applied(others[0], index).await;
    cluster.network.intercept(Some(Box::new(|call| (call.kind != TRANSFER).then_some(call))));
    let (group, target) = (cluster.group(leader), ReplicaId(others[0]));
    tokio::spawn(async move { group.transfer_leader_to(&[target].into()).await });
    cluster.until("the transfer has begun", || cluster.network.calls(TRANSFER) > 0).await;
    cluster.kill(target.0).await;
    cluster.wait_for_leader_among(&others[1..]).await;
}
