//! Tests membership changes.

use std::collections::BTreeSet;
use std::sync::Arc;

use bytes::Bytes;
use conclave_raft::{MembershipError, RaftOptions};
use conclave_storage::MemoryEngine;
use conclave_types::ReplicaId;

use crate::harness::{Cluster, options_for_stable_leader, peer, propose};

#[tokio::test(flavor = "multi_thread")]
async fn learner_can_replace_a_voter() {
    let mut cluster = Cluster::start(3, options_for_stable_leader()).await;
    let first = cluster.propose("first").await;
    cluster.open(4, Arc::new(MemoryEngine::new())).await;
    let (leader, _) = cluster.leader().await;
    let group = cluster.group(leader);
    let stranger = group.change_members(BTreeSet::from([ReplicaId(leader), ReplicaId(9)])).await;
    assert!(matches!(stranger, Err(MembershipError::Members(_))), "{stranger:?}");

    group.add_learner(ReplicaId(4), peer(4)).await.expect("it is added");
    group.add_learner(ReplicaId(9), peer(9)).await.expect("nobody need answer");
    group.remove_learners(BTreeSet::from([ReplicaId(9)])).await.expect("it has no vote");
    assert_eq!(group.status().learners.into_keys().collect::<Vec<_>>(), [ReplicaId(4)]);
    let leaves = cluster.running().into_iter().find(|replica| *replica != leader && *replica != 4).expect("two");
    let voters: BTreeSet<_> =
        cluster.running().into_iter().filter(|replica| *replica != leaves).map(ReplicaId).collect();
    group.change_members(voters.clone()).await.expect("all are known");
    assert_eq!(group.status().voters.into_keys().collect::<BTreeSet<_>>(), voters);
    let last = cluster.propose("last").await;
    cluster.applied(4, last).await;
    assert_eq!(cluster.ledger(4), [(first, Bytes::from("first")), (last, Bytes::from("last"))]);
}

/// A replica can be elected while its removal is not committed yet, and then leads a group of which it is no member.
#[tokio::test(flavor = "multi_thread")]
async fn leader_that_is_no_member_can_hand_over() {
    let cluster = Cluster::start(3, options_for_stable_leader()).await;
    let (leader, _) = cluster.leader().await;
    let group = cluster.group(leader);
    let others: Vec<u64> = cluster.running().into_iter().filter(|replica| *replica != leader).collect();
    let voters: BTreeSet<_> = others.iter().copied().map(ReplicaId).collect();
    group.change_members(voters.clone()).await.expect("all are known");
    let first = propose(&group, "first").await.expect("it leads until it hands over");

    // The successor sends nothing to a stranger, so the call itself never learns of its success.
    let leaving = cluster.group(leader);
    tokio::spawn(async move { leaving.transfer_leader_to(&voters).await });
    let (successor, _) = cluster.wait_for_leader_among(&others).await;
    let last = propose(&cluster.group(successor), "last").await.expect("the successor leads");
    assert_eq!(cluster.ledger(successor), [(first, Bytes::from("first")), (last, Bytes::from("last"))]);
    assert!(propose(&group, "late").await.is_err());
}

#[tokio::test(flavor = "multi_thread")]
async fn call_addressed_to_an_unknown_replica_is_refused() {
    use conclave_raft::{PeerCall, PeerError};
    let cluster = Cluster::start(1, RaftOptions::for_tests()).await;
    let handler = cluster.network.handler(1);
    let call = |group, to| PeerCall { group, to: ReplicaId(to), from: ReplicaId(2), kind: 1, body: Bytes::new() };
    for call in [call(crate::harness::GROUP, 7), call(conclave_types::GroupId(8), 1), call(crate::harness::GROUP, 1)] {
        let answer = handler.handle(call).await;
        assert!(matches!(answer, Err(PeerError::Refused(_))), "{answer:?}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn membership_counts_as_committed_only_after_a_majority_has_synced_it() {
    let cluster = Cluster::start(3, options_for_stable_leader()).await;
    let (leader, _) = cluster.leader().await;
    let group = cluster.group(leader);
    cluster.until("the first membership is committed", || group.is_membership_committed()).await;
    cluster.disks_sync.send_replace(false);
    let adding = cluster.group(leader);
    let added = tokio::spawn(async move { adding.add_learner(ReplicaId(9), peer(9)).await });
    cluster.until("the change is in the log", || !group.status().learners.is_empty()).await;
    assert!(!group.is_membership_committed());
    cluster.disks_sync.send_replace(true);
    added.await.expect("no panic").expect("the learner is added");
    cluster.until("the change is committed", || group.is_membership_committed()).await;
}
