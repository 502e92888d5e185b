//! Tests erasing the replica of a group.

use conclave_raft::{OpenReplicaError, RaftOptions};
use conclave_storage::{EngineView, Family, KeyRange, MemoryEngine};
use conclave_types::{GroupId, ReplicaId};

use crate::harness::{Cluster, GROUP, Ledger, peer, propose};

/// Returns the numbers of keys that a group has in the log and in the state.
fn count_log_and_state_keys(engine: &MemoryEngine, group: GroupId) -> [usize; 2] {
    let range = KeyRange { from: group.0.to_be_bytes().to_vec(), to: (group.0 + 1).to_be_bytes().to_vec() };
    [Family::Log, Family::State].map(|family| engine.scan(family, range.clone()).count())
}

#[tokio::test(flavor = "multi_thread")]
async fn erased_group_stays_empty_after_a_power_cut_and_its_neighbours_keep_their_data() {
    let groups = vec![GroupId(GROUP.0 - 1), GROUP, GroupId(GROUP.0 + 1)];
    let mut cluster = Cluster::start_with_groups(1, groups.clone(), RaftOptions::for_tests()).await;
    for group in &groups {
        cluster.wait_for_leader_of(*group).await;
        propose(&cluster.group_handle_on_host(1, *group), "old").await.expect("the only voter leads");
    }
    let node = cluster.hosts[&1].node.clone();
    assert!(matches!(node.erase(GROUP).await, Err(OpenReplicaError::AlreadyOpen)));
    cluster.group(1).shutdown().await;
    node.erase(GROUP).await.expect("the group is closed");

    let engine = cluster.cut_power(1).await;
    assert_eq!(count_log_and_state_keys(&engine, GROUP), [0, 0]);
    for neighbour in [groups[0], groups[2]] {
        assert!(count_log_and_state_keys(&engine, neighbour).iter().all(|keys| *keys > 0));
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn group_that_was_erased_twice_opens_empty_under_a_new_replica_id() {
    let cluster = Cluster::start(1, RaftOptions::for_tests()).await;
    cluster.propose("old").await;
    cluster.group(1).shutdown().await;
    let node = &cluster.hosts[&1].node;
    for _ in 0..2 {
        node.erase(GROUP).await.expect("the group is closed");
    }
    let group = node.open(GROUP, ReplicaId(7), Box::new(Ledger::new(GROUP))).await.expect("the group is free");
    assert!(!group.is_initialized().await);
    group.initialize([(ReplicaId(7), peer(1))].into()).await.expect("a new group");
    cluster.until("the new replica leads", || group.status().applied > Some(0)).await;
    assert!(cluster.ledger(1).is_empty());
    group.shutdown().await;
}
