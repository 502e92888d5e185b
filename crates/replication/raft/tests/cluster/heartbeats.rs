//! Tests when a follower with a slow disk answers heartbeats. Leadership and reads depend on these answers.

use std::sync::Arc;
use std::time::Duration;

use conclave_proto::internal::v1::raft_append_response::Outcome;
use conclave_proto::internal::v1::{
    RaftAppendRequest, RaftAppendResponse, RaftEntry, RaftLeaderId, RaftLogId, RaftVote,
};
use conclave_raft::{PeerCall, PeerHandler, RaftNode, RaftOptions, Step};
use conclave_storage::MemoryEngine;
use conclave_types::ReplicaId;
use prost::Message;
use tokio::sync::watch;
use tokio::time::timeout;

use crate::harness::{APPEND, GROUP, Ledger, NoPeers};

/// The clock is paused, so this time passes only once the follower has nothing left to do.
const MOMENT: Duration = Duration::from_millis(50);

/// Sends the `entries` that follow `previous`. Returns false if the follower does not answer at once.
async fn is_accepted_at_once(follower: &dyn PeerHandler, previous: Option<u64>, entries: &[u64]) -> bool {
    let leader = Some(RaftLeaderId { term: 1, replica: 2 });
    let at = |index| RaftLogId { leader, index };
    let request = RaftAppendRequest {
        vote: Some(RaftVote { leader, committed: true }),
        previous: previous.map(at),
        entries: entries.iter().map(|index| RaftEntry { log_id: Some(at(*index)), payload: None }).collect(),
        ..Default::default()
    };
    let body = request.encode_to_vec().into();
    let call = PeerCall { group: GROUP, to: ReplicaId(1), from: ReplicaId(2), kind: APPEND, body };
    let Ok(answer) = timeout(MOMENT, follower.handle(call)).await else { return false };
    let outcome = RaftAppendResponse::decode(answer.expect("a running replica")).expect("an answer").outcome;
    assert!(matches!(outcome, Some(Outcome::Appended(_))), "{outcome:?}");
    true
}

#[tokio::test(start_paused = true)]
async fn heartbeat_waits_for_the_sync_of_its_own_position_and_not_for_later_entries() {
    let engine = Arc::new(MemoryEngine::new());
    let (node, mut writer, mut syncer) = RaftNode::new(RaftOptions::for_tests(), engine, Arc::new(NoPeers));
    let (disk_syncs, mut may_sync) = watch::channel(true);
    tokio::spawn(async move { while let Step::Done = writer.step().await {} });
    tokio::spawn(async move {
        while syncer.gather().await && may_sync.wait_for(|may| *may).await.is_ok() {
            syncer.sync();
        }
    });
    node.open(GROUP, ReplicaId(1), Box::new(Ledger::new(GROUP))).await.expect("an empty engine");
    let follower = &*node.handler();
    assert!(is_accepted_at_once(follower, None, &[0, 1]).await);

    disk_syncs.send_replace(false);
    assert!(!is_accepted_at_once(follower, Some(1), &[2]).await);
    assert!(!is_accepted_at_once(follower, Some(2), &[]).await, "entry 2 is not synced");
    assert!(is_accepted_at_once(follower, Some(1), &[]).await, "it overtakes both waiting answers");

    disk_syncs.send_replace(true);
    assert!(is_accepted_at_once(follower, Some(2), &[]).await);
}
