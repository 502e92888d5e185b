//! Runs openraft's storage test suite against this crate's log store and state machine.

use std::sync::Arc;

use bytes::Bytes;
use conclave_storage::{MemoryEngine, WriteBatch};
use conclave_types::GroupId;
use openraft::StorageError;
use openraft::testing::log::{StoreBuilder, Suite};
use tokio::task::JoinHandle;

use crate::apply::Applier;
use crate::apply_lane::StateWriteLock;
use crate::group_log::GroupLog;
use crate::log_cache::LogCacheBudget;
use crate::log_store::LogStore;
use crate::log_writer::{Step, log_writer};
use crate::machines::Machines;
use crate::types::Raft;
use crate::{Committed, RaftOptions, Reply, StateMachine, StateMachineError};

const GROUP: GroupId = GroupId(5);

struct NoopStateMachine;

impl StateMachine for NoopStateMachine {
    fn apply(&mut self, entries: &[Committed], _writes: &mut WriteBatch) -> Result<Vec<Reply>, StateMachineError> {
        Ok(entries.iter().map(|_| Box::new(Bytes::new()) as Reply).collect())
    }

    fn written(&mut self) {}

    fn replaced(&mut self) -> Result<(), StateMachineError> {
        Ok(())
    }
}

/// Builds the stores for openraft's test suite. `log_cache_bytes` decides whether a store keeps its log entries cached
/// or reads them from the engine every time.
struct Builder {
    log_cache_bytes: usize,
}

/// Runs the background tasks that write and sync one store's Raft log. Dropping this value stops the tasks.
struct Stepping(Vec<JoinHandle<()>>);

impl Drop for Stepping {
    fn drop(&mut self) {
        self.0.iter().for_each(JoinHandle::abort);
    }
}

impl StoreBuilder<Raft, LogStore, Applier, Stepping> for Builder {
    async fn build(&self) -> Result<(Stepping, LogStore, Applier), StorageError<Raft>> {
        let engine = Arc::new(MemoryEngine::new());
        let (queue, mut writer, mut syncer) = log_writer(engine.clone());
        let stepping = Stepping(vec![
            tokio::spawn(async move { while let Step::Done = writer.step().await {} }),
            tokio::spawn(async move { while let Step::Done = syncer.step().await {} }),
        ]);
        let budget = Arc::new(LogCacheBudget::new(self.log_cache_bytes));
        let log = GroupLog::open(GROUP, engine.clone(), queue, &budget).expect("an empty engine");
        let unbound = GroupLog::open(GROUP, engine.clone(), log.queue.clone(), &budget).expect("an empty engine");
        unbound.treat_all_entries_as_written();
        let lane = StateWriteLock::new(engine.clone(), unbound.queue.clone());
        let opened = Applier::open(
            GROUP,
            &RaftOptions::for_tests(),
            engine,
            unbound,
            lane,
            Default::default(),
            Machines::Whole(Box::new(NoopStateMachine)),
        );
        Ok((stepping, LogStore(log), opened.expect("an empty engine").applier))
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn openraft_storage_suite_passes_with_the_log_cache() {
    Suite::test_all(Builder { log_cache_bytes: 1 << 20 }).await.expect("the contract");
}

#[tokio::test(flavor = "multi_thread")]
async fn openraft_storage_suite_passes_without_the_log_cache() {
    Suite::test_all(Builder { log_cache_bytes: 0 }).await.expect("the contract");
}
