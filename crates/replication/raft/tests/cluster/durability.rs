//! Tests that acknowledged entries survive host failures.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use conclave_raft::{Group, LogSyncer, ProposeError, RaftNode, RaftOptions, Step};
use conclave_storage::{Engine, EngineError, MemoryEngine};
use conclave_testkit::faulty_engine::{DiskFaults, FaultyEngine};
use tokio::task::JoinHandle;

use crate::harness::{Cluster, GROUP, NoPeers, TIMEOUT, options_for_stable_leader, propose};

/// Proposes sequentially at one replica until a proposal fails. Returns the acknowledged entries.
fn propose_until_failure(group: Group, name: &'static str) -> JoinHandle<Vec<(u64, String)>> {
    tokio::spawn(async move {
        let mut acknowledged = Vec::new();
        for round in 0.. {
            let payload = format!("{name} {round}");
            match propose(&group, &payload).await {
                Ok(index) => acknowledged.push((index, payload)),
                Err(_) => break,
            }
        }
        acknowledged
    })
}

fn assert_has_acknowledged_entries(cluster: &Cluster, replica: u64, acknowledged: &[(u64, String)]) {
    let ledger = cluster.ledger(replica);
    for (index, payload) in acknowledged {
        let held = ledger.iter().find(|(at, _)| at == index).map(|(_, payload)| payload.clone());
        assert_eq!(held, Some(Bytes::from(payload.clone())), "replica {replica}, index {index}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn acknowledged_entries_survive_a_power_cut_of_the_leader() {
    let mut cluster = Cluster::start(3, options_for_stable_leader()).await;
    let mut acknowledged = Vec::new();
    for round in ["first", "second", "third"] {
        let (leader, _) = cluster.leader().await;
        let proposing = propose_until_failure(cluster.group(leader), round);
        let before = cluster.ledger(leader).len();
        cluster.until("proposals in work", || cluster.ledger(leader).len() > before + 100).await;
        let engine = cluster.cut_power(leader).await;
        cluster.report_leader_exit_to_followers(leader).await;
        acknowledged.extend(proposing.await.expect("no panic"));
        let (successor, _) = cluster.leader().await;
        cluster.group(successor).read_barrier().await.expect("a majority is left");
        assert_has_acknowledged_entries(&cluster, successor, &acknowledged);
        cluster.open(leader, engine).await;
    }
    let last = cluster.propose("last").await;
    for replica in cluster.running() {
        cluster.applied(replica, last).await;
        assert_has_acknowledged_entries(&cluster, replica, &acknowledged);
        assert_eq!(cluster.ledger(replica), cluster.ledger(1), "all replicas agree");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn acknowledged_entries_survive_a_power_cut_of_all_hosts() {
    let mut cluster = Cluster::start(3, options_for_stable_leader()).await;
    let (leader, _) = cluster.leader().await;
    let proposing = propose_until_failure(cluster.group(leader), "first");
    cluster.until("proposals in work", || cluster.ledger(leader).len() > 200).await;
    let mut engines = Vec::new();
    for replica in cluster.running() {
        engines.push((replica, cluster.cut_power(replica).await));
    }
    let acknowledged = proposing.await.expect("no panic");
    assert!(acknowledged.len() >= 200);
    for (replica, engine) in engines {
        cluster.open(replica, engine).await;
    }
    let last = cluster.propose("last").await;
    for replica in cluster.running() {
        cluster.applied(replica, last).await;
        assert_has_acknowledged_entries(&cluster, replica, &acknowledged);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn quickly_restarted_leader_serves_no_stale_reads() {
    let mut cluster = Cluster::start(1, RaftOptions::for_tests()).await;
    for round in 0..5 {
        let index = cluster.propose(&format!("round {round}")).await;
        let engine = cluster.cut_power(1).await;
        cluster.open(1, engine).await;
        cluster.leader().await;
        cluster.group(1).read_barrier().await.expect("its own majority");
        assert!(cluster.ledger(1).iter().any(|(at, _)| *at == index), "round {round}");
    }
}

/// Starts a single-replica group on `engine`. Also returns the task that syncs the log. When that task ends, it returns
/// two things: the result of its last step, and the `LogSyncer` itself.
async fn alone(engine: Arc<dyn Engine>) -> (Group, JoinHandle<(Step, LogSyncer)>) {
    let (node, mut writer, mut syncer) = RaftNode::new(RaftOptions::for_tests(), engine, Arc::new(NoPeers));
    tokio::spawn(async move { while let Step::Done = writer.step().await {} });
    let syncing = tokio::spawn(async move {
        loop {
            match syncer.step().await {
                Step::Done => {}
                end => return (end, syncer),
            }
        }
    });
    let machine = Box::new(crate::harness::Ledger::new(GROUP));
    let group = node.open(GROUP, conclave_types::ReplicaId(1), machine).await.expect("an empty engine");
    group.initialize([(conclave_types::ReplicaId(1), crate::harness::peer(1))].into()).await.expect("a new group");
    let mut leadership = group.leadership();
    let leads = leadership.wait_for(|now| matches!(now, conclave_raft::Leadership::Leader { .. }));
    tokio::time::timeout(TIMEOUT, leads).await.expect("alone").expect("running");
    (group, syncing)
}

#[tokio::test(flavor = "multi_thread")]
async fn failed_disk_sync_stops_the_log_syncer_and_no_proposal_is_acknowledged() {
    let faults = Arc::<DiskFaults>::default();
    let engine = FaultyEngine { engine: Arc::new(MemoryEngine::new()), faults: faults.clone() };
    let (group, syncing) = alone(Arc::new(engine)).await;
    propose(&group, "durable").await.expect("syncs work");

    faults.fail_syncs();
    let mut waiting = tokio::spawn(async move { propose(&group, "lost").await });
    let (end, mut syncer) = tokio::time::timeout(TIMEOUT, syncing).await.expect("it ends").expect("no panic");
    assert!(matches!(end, Step::Fatal(EngineError::Io(_))), "{end:?}");
    faults.stop_failing_syncs();
    assert!(matches!(syncer.step().await, Step::Fatal(_)), "no sync is tried again");
    let answered = tokio::time::timeout(Duration::from_millis(200), &mut waiting).await;
    assert!(
        matches!(answered, Err(_) | Ok(Ok(Err(ProposeError::Unknown | ProposeError::Stopped)))),
        "never acknowledged: {answered:?}"
    );
}
