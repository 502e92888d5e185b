//! Tests calls that overlap with the shutdown of their replica.

use std::collections::BTreeSet;
use std::sync::Arc;

use conclave_proto::internal::v1::{RaftAppendRequest, RaftLeaderId, RaftVote};
use conclave_raft::{
    Group, MembershipError, PeerCall, PeerError, PeerHandler, RaftNode, RaftOptions, ReadBarrierError, Step,
};
use conclave_storage::MemoryEngine;
use conclave_types::ReplicaId;
use futures::{FutureExt, poll};
use parking_lot::Mutex;
use prost::Message;
use tokio::time::timeout;
use tracing::{Event, Level, Subscriber};
use tracing_subscriber::layer::{Context, Layer, SubscriberExt};

use crate::harness::{APPEND, GROUP, Ledger, NoPeers, TIMEOUT};

/// Records the source location of each error in the log.
#[derive(Clone, Default)]
struct LoggedErrors(Arc<Mutex<Vec<&'static str>>>);

impl<S: Subscriber> Layer<S> for LoggedErrors {
    fn on_event(&self, event: &Event<'_>, _: Context<'_, S>) {
        if *event.metadata().level() == Level::ERROR {
            self.0.lock().push(event.metadata().name());
        }
    }
}

/// Opens a replica on the test's runtime, and waits until the replica answers calls.
async fn open_replica() -> (Group, Arc<dyn PeerHandler>) {
    let engine = Arc::new(MemoryEngine::new());
    let (node, mut writer, mut syncer) = RaftNode::new(RaftOptions::for_tests(), engine, Arc::new(NoPeers));
    tokio::spawn(async move { while let Step::Done = writer.step().await {} });
    tokio::spawn(async move { while syncer.gather().await && matches!(syncer.sync(), Step::Done) {} });
    let group = node.open(GROUP, ReplicaId(1), Box::new(Ledger::new(GROUP))).await.expect("an empty engine");
    assert!(!group.is_initialized().await);
    (group, node.handler())
}

fn heartbeat() -> PeerCall {
    let vote = RaftVote { leader: Some(RaftLeaderId { term: 1, replica: 2 }), committed: true };
    let body = RaftAppendRequest { vote: Some(vote), ..Default::default() }.encode_to_vec().into();
    PeerCall { group: GROUP, to: ReplicaId(1), from: ReplicaId(2), kind: APPEND, body }
}

/// The test and the replica share one thread, so the replica cannot run until the test yields. The test's calls are
/// therefore still unanswered when it begins the shutdown.
#[tokio::test]
async fn calls_that_overlap_with_a_shutdown_fail_and_log_no_error() {
    let errors = LoggedErrors::default();
    let _logging = tracing::subscriber::set_default(tracing_subscriber::registry().with(errors.clone()));
    let (group, handler) = open_replica().await;
    let mut early_heartbeat = handler.handle(heartbeat());
    let mut read = group.read_barrier().boxed();
    let mut change = group.remove_learners(BTreeSet::from([ReplicaId(2)])).boxed();
    let mut is_initialized = group.is_initialized().boxed();
    assert!(poll!(&mut is_initialized).is_pending() && poll!(&mut early_heartbeat).is_pending());
    assert!(poll!(&mut read).is_pending() && poll!(&mut change).is_pending());

    let mut shutdown = group.clone().shutdown().boxed();
    assert!(poll!(&mut shutdown).is_pending());
    let late_heartbeat = handler.handle(heartbeat()).now_or_never();
    assert!(matches!(late_heartbeat, Some(Err(PeerError::Refused(_)))), "{late_heartbeat:?}");
    timeout(TIMEOUT, shutdown).await.expect("the shutdown does not wait for the open calls");

    assert!(matches!(early_heartbeat.await, Err(PeerError::Refused(_))));
    assert_eq!(read.await, Err(ReadBarrierError::Stopped));
    assert!(matches!(change.await, Err(MembershipError::Stopped)));
    assert!(!is_initialized.await);
    assert_eq!(group.read_barrier().await, Err(ReadBarrierError::Stopped));
    assert_eq!(*errors.0.lock(), Vec::<&str>::new());
}
