//! Tests the results that proposals return.

use std::time::Duration;

use bytes::Bytes;
use conclave_raft::{LeaderTerm, ProposeError, RaftOptions};
use conclave_types::ReplicaId;

use crate::harness::{Cluster, options_for_stable_leader, propose};

#[tokio::test(flavor = "multi_thread")]
async fn a_proposal_reaches_every_replica() {
    let cluster = Cluster::start(3, options_for_stable_leader()).await;
    let index = cluster.propose("first").await;
    for replica in cluster.running() {
        cluster.applied(replica, index).await;
        assert_eq!(cluster.ledger(replica), [(index, Bytes::from("first"))]);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn single_replica_group_commits_without_peers() {
    let cluster = Cluster::start(1, RaftOptions::for_tests()).await;
    let index = cluster.propose("alone").await;
    assert_eq!(cluster.ledger(1), [(index, Bytes::from("alone"))]);
    cluster.group(1).read_barrier().await.expect("its own majority");
}

#[tokio::test(flavor = "multi_thread")]
async fn proposal_to_a_follower_fails_with_a_leader_hint() {
    let cluster = Cluster::start(3, options_for_stable_leader()).await;
    let index = cluster.propose("first").await;
    let (leader, term) = cluster.leader().await;
    let follower = cluster.running().into_iter().find(|replica| *replica != leader).expect("two followers");
    cluster.applied(follower, index).await;
    let refused = propose(&cluster.group(follower), "second").await.expect_err("it follows");
    let ProposeError::NotLeader { leader: Some((named, _)), term: named_term } = refused else {
        panic!("unexpected answer: {refused:?}")
    };
    assert_eq!((named, named_term), (ReplicaId(leader), term.term));
}

#[tokio::test(flavor = "multi_thread")]
async fn proposal_that_requires_an_earlier_leader_term_is_refused() {
    let cluster = Cluster::start(3, options_for_stable_leader()).await;
    let (first, earlier) = cluster.leader().await;
    let target = cluster.group(first).transfer_leader().await.expect("followers have the whole log");
    // Ask only the target, because the old leader reports its leadership for a moment longer.
    let (second, now) = cluster.wait_for_leader_among(&[target.0]).await;
    assert_ne!(earlier, now);
    let group = cluster.group(second);
    let refused = group.propose(Bytes::from("late"), Some(earlier)).await.map(|_| ()).expect_err("bound to another");
    assert!(matches!(refused, ProposeError::NotLeader { .. }), "{refused:?}");
    let never = LeaderTerm { term: now.term + 1, leader: now.leader };
    assert!(group.propose(Bytes::from("early"), Some(never)).await.is_err());
    group.propose(Bytes::from("right"), Some(now)).await.expect("bound to the present leadership");
    assert!(cluster.ledger(second).iter().all(|(_, payload)| payload == "right"));
}

#[tokio::test(flavor = "multi_thread")]
async fn proposals_beyond_the_queue_limit_are_refused_as_overloaded() {
    let options = RaftOptions { core_queue: 4, ..options_for_stable_leader() };
    let cluster = Cluster::start(3, options).await;
    let (leader, _) = cluster.leader().await;
    for follower in cluster.running().into_iter().filter(|replica| *replica != leader) {
        cluster.network.silence(follower);
    }
    let group = cluster.group(leader);
    let waiting = (0..5).map(|_| {
        let group = group.clone();
        async move { propose(&group, "waits").await }
    });
    let outcomes = futures::future::join_all(waiting).await;
    let overloaded = outcomes.iter().filter(|outcome| **outcome == Err(ProposeError::Overloaded)).count();
    assert_eq!(overloaded, 1, "{outcomes:?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn proposals_are_applied_in_submission_order_even_if_awaited_in_reverse() {
    let cluster = Cluster::start(3, options_for_stable_leader()).await;
    let (leader, term) = cluster.leader().await;
    let group = cluster.group(leader);
    let payloads: Vec<Bytes> = (0..50).map(|number| Bytes::from(format!("{number}"))).collect();
    let mut under_way = Vec::new();
    for payload in &payloads {
        under_way.push(group.begin(payload.clone(), Some(term)).await.expect("it leads"));
    }
    // Await the outcomes in reverse order, to show that only the order of the `begin` calls decides the order in which
    // the proposals are applied.
    for proposed in under_way.into_iter().rev() {
        proposed.outcome().await.expect("it goes on leading");
    }
    let applied: Vec<Bytes> = cluster.ledger(leader).into_iter().map(|(_, payload)| payload).collect();
    assert_eq!(applied, payloads);
}

/// A leader whose lease has expired rejects proposals. Once a follower answers, the leader accepts proposals again, in
/// the same term. A caller that had not yet learned of a rejection could then get its next proposal applied, although
/// the previous one was dropped. So `begin` must report the rejection before the caller begins another proposal.
#[tokio::test(flavor = "multi_thread")]
async fn proposal_is_not_rejected_after_its_begin_call_succeeded() {
    // The test keeps starting proposals until the leader's lease expires. `core_queue`, the limit on requests queued
    // for openraft, must be large enough to hold all of them.
    let cluster = Cluster::start(3, RaftOptions { core_queue: 4_096, ..options_for_stable_leader() }).await;
    let (leader, term) = cluster.leader().await;
    let followers: Vec<u64> = cluster.running().into_iter().filter(|replica| *replica != leader).collect();
    followers.iter().for_each(|follower| cluster.network.silence(*follower));
    let group = cluster.group(leader);
    let mut often = tokio::time::interval(Duration::from_millis(5));
    let mut under_way = Vec::new();
    let refused = loop {
        often.tick().await;
        match group.begin(Bytes::from("begun"), Some(term)).await {
            Ok(proposed) => under_way.push(proposed),
            Err(refused) => break refused,
        }
    };
    assert!(matches!(refused, ProposeError::NotLeader { .. }), "{refused:?}");
    for proposed in under_way {
        let outcome = proposed.outcome().await.map(|_| ());
        assert!(!matches!(outcome, Err(ProposeError::NotLeader { .. })), "it was begun, and refused later");
    }
}
