//! Tests that only one writer at a time changes a replica's state, and that a stopped or failed replica rejects local
//! (unreplicated) writes.

use std::pin::pin;

use bytes::Bytes;
use conclave_storage::{KeyRange, MemoryEngine};
use conclave_testkit::faulty_engine::{DiskFaults, FaultyEngine};
use futures::{FutureExt, stream};
use openraft::entry::RaftEntry as _;
use openraft::storage::RaftStateMachine;

use conclave_types::GroupId;

use super::*;
use crate::apply::Applier;
use crate::group_log::GroupLog;
use crate::log_cache::LogCacheBudget;
use crate::log_writer::{LogSyncer, LogWriter, Step, log_writer};
use crate::machines::Machines;
use crate::snapshot::SnapshotState;
use crate::types::{Entry, EntryPayload, LeaderId, LogId, SnapshotMeta};
use crate::{Committed, LOCAL_CLASS, RaftOptions, Reply, StateMachine, StateMachineError};

const GROUP: GroupId = GroupId(5);
const SHARD: ShardId = ShardId(4);

/// A state machine that counts entries in one key, by reading the key and writing it back. Local (unreplicated) writes
/// increment the same key, which no real state machine should allow. If apply and a local write ever overlap, an
/// increment is lost.
struct Tally(Arc<dyn Engine>);

impl StateMachine for Tally {
    fn apply(&mut self, entries: &[Committed], writes: &mut WriteBatch) -> Result<Vec<Reply>, StateMachineError> {
        count(&*self.0, writes, entries.len() as u64)?;
        Ok(entries.iter().map(|_| Box::new(()) as Reply).collect())
    }

    fn written(&mut self) {}

    fn replaced(&mut self) -> Result<(), StateMachineError> {
        Ok(())
    }
}

fn counter_key() -> Vec<u8> {
    vec![0, 5, LOCAL_CLASS, b't']
}

fn tally(view: &dyn EngineView) -> Result<u64, EngineError> {
    let value = view.get(Family::State, &counter_key())?;
    Ok(value.map_or(0, |value| u64::from_be_bytes(value[..].try_into().expect("eight bytes"))))
}

/// Adds to the counter, yielding between the read and the write to provoke races.
fn count(view: &dyn EngineView, writes: &mut WriteBatch, more: u64) -> Result<u64, EngineError> {
    let tally = tally(view)? + more;
    std::thread::yield_now();
    writes.put(Family::State, counter_key(), tally.to_be_bytes());
    Ok(tally)
}

struct Replica {
    engine: Arc<dyn Engine>,
    lane: Arc<StateWriteLock>,
    applier: Applier,
    writer: LogWriter,
    syncer: LogSyncer,
}

fn open_replica_on_engine(engine: Arc<dyn Engine>) -> Replica {
    let (queue, writer, syncer) = log_writer(engine.clone());
    let budget = Arc::new(LogCacheBudget::new(0));
    let log = GroupLog::open(GROUP, engine.clone(), queue.clone(), &budget).expect("an empty engine");
    log.treat_all_entries_as_written();
    let lane = StateWriteLock::new(engine.clone(), queue);
    let machine = Box::new(Tally(engine.clone()));
    let opened = Applier::open(
        GROUP,
        &RaftOptions::for_tests(),
        engine.clone(),
        log,
        lane.clone(),
        Default::default(),
        Machines::Whole(machine),
    );
    Replica { engine, lane, applier: opened.expect("an empty engine").applier, writer, syncer }
}

fn replica() -> Replica {
    open_replica_on_engine(Arc::new(MemoryEngine::new()))
}

fn entry(index: u64) -> Entry {
    let payload = EntryPayload::Normal(Bytes::from_static(b"one").into());
    Entry::new(LogId::new(LeaderId { term: 1, node_id: 1 }, index), payload)
}

async fn apply_entry_with_index(applier: &mut Applier, index: u64) {
    applier.apply(stream::iter([Ok((entry(index), None))])).await.expect("it applies");
}

/// Returns a snapshot of a second replica, which has applied two log entries and made one write that is not replicated.
async fn snapshot_of_two_entries_and_one_local_write() -> (SnapshotMeta, SnapshotState) {
    let mut other = replica();
    for index in 0..2 {
        apply_entry_with_index(&mut other.applier, index).await;
    }
    other.lane.write_local(SHARD, |view, writes| count(view, writes, 1)).await.expect("it is open");
    let snapshot = other.applier.get_current_snapshot().await.expect("it is readable").expect("entries were applied");
    (snapshot.meta, snapshot.snapshot)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 3)]
async fn applying_log_entries_never_interleaves_with_a_local_write() {
    const EACH: u64 = 2_000;
    let Replica { engine, lane, mut applier, .. } = replica();
    let local = |lane: Arc<StateWriteLock>| async move {
        for _ in 0..EACH {
            lane.write_local(SHARD, |view, writes| count(view, writes, 1)).await.expect("it is open");
        }
    };
    let writers = [tokio::spawn(local(lane.clone())), tokio::spawn(local(lane))];
    let applying = tokio::spawn(async move {
        for index in 0..EACH {
            apply_entry_with_index(&mut applier, index).await;
        }
        applier
    });
    for writer in writers {
        writer.await.expect("no panic");
    }
    applying.await.expect("no panic");
    assert_eq!(tally(&*engine).expect("memory"), 3 * EACH);
}

#[tokio::test]
async fn unreplicated_write_waits_for_a_snapshot_installation_and_reads_the_new_state() {
    let Replica { engine, lane, mut applier, mut writer, mut syncer } = replica();
    lane.write_local(SHARD, |view, writes| count(view, writes, 100)).await.expect("it is open");
    let (meta, state) = snapshot_of_two_entries_and_one_local_write().await;
    let mut install = pin!(applier.install_snapshot(&meta, state));
    assert!((&mut install).now_or_never().is_none(), "it waits for the disk");
    let mut local = pin!(lane.write_local(SHARD, |view, writes| count(view, writes, 1)));
    assert!((&mut local).now_or_never().is_none());
    assert!(matches!(writer.step().await, Step::Done));
    assert!((&mut local).now_or_never().is_none(), "what was queued before may still be lost");
    assert!(matches!(syncer.step().await, Step::Done));
    install.await.expect("it installs");
    assert_eq!(local.await.expect("it is open again"), 4);
    assert_eq!(tally(&*engine).expect("memory"), 4);
}

#[tokio::test]
async fn snapshot_includes_writes_that_its_sender_made_outside_the_raft_log() {
    let (meta, state) = snapshot_of_two_entries_and_one_local_write().await;
    let engine: Arc<dyn Engine> = Arc::new(MemoryEngine::new());
    state.staged(&engine, GROUP, &meta).and_then(|staging| staging.install_except(&[])).expect("memory");
    assert_eq!(tally(&*engine).expect("memory"), 3);
}

#[tokio::test]
async fn unreplicated_write_fails_after_an_aborted_snapshot_installation() {
    let Replica { lane, mut applier, writer: _writer, syncer: _syncer, .. } = replica();
    let (meta, state) = snapshot_of_two_entries_and_one_local_write().await;
    let mut local = pin!(lane.write_local(SHARD, |view, writes| count(view, writes, 1)));
    {
        let mut install = pin!(applier.install_snapshot(&meta, state));
        assert!((&mut install).now_or_never().is_none());
        assert!((&mut local).now_or_never().is_none());
    }
    assert!(matches!(local.await, Err(LocalWriteError::Stopped)));
}

#[tokio::test]
async fn a_stopped_replica_refuses_local_writes() {
    let Replica { engine, lane, applier, .. } = replica();
    drop(applier);
    let refused = lane.write_local(SHARD, |view, writes| count(view, writes, 1)).await;
    assert!(matches!(refused, Err(LocalWriteError::Stopped)));
    assert_eq!(tally(&*engine).expect("memory"), 0);
}

#[tokio::test]
async fn local_write_whose_closure_fails_writes_nothing() {
    let Replica { engine, lane, applier: _applier, .. } = replica();
    let failed = lane.write_local(SHARD, |view, writes| {
        count(view, writes, 1)?;
        Err::<(), _>(EngineError::Damaged("something else".into()))
    });
    assert!(matches!(failed.await, Err(LocalWriteError::Build(_))));
    assert_eq!(tally(&*engine).expect("memory"), 0);
    lane.write_local(SHARD, |view, writes| count(view, writes, 1)).await.expect("the lane stays open");
}

#[tokio::test]
async fn unreplicated_write_outside_its_reserved_key_range_is_refused() {
    let range = |from: &[u8], to: &[u8]| KeyRange { from: from.to_vec(), to: to.to_vec() };
    let foreign: [fn(&mut WriteBatch); 4] = [
        |writes| writes.put(Family::State, [0, 5, 5, 1], b""),
        |writes| writes.put(Family::State, [0, 4, LOCAL_CLASS, 1], b""),
        |writes| writes.delete(Family::Log, [0, 5, LOCAL_CLASS, 1]),
        |writes| writes.delete(Family::State, [0, 5]),
    ];
    for fill in foreign {
        let mut writes = WriteBatch::new();
        fill(&mut writes);
        assert!(
            writes.operations().all(|write| !StateWriteLock::changes_only_unreplicated_keys(ShardId(4), &write)),
            "{writes:?}"
        );
    }
    let mut writes = WriteBatch::new();
    writes.delete_range(Family::State, range(&[0, 5, LOCAL_CLASS], &[0, 5, LOCAL_CLASS + 1, 0]));
    assert!(writes.operations().all(|write| !StateWriteLock::changes_only_unreplicated_keys(ShardId(4), &write)));
    let mut writes = WriteBatch::new();
    writes.delete_range(Family::State, range(&[0, 5, LOCAL_CLASS], &[0, 5, LOCAL_CLASS + 1]));
    writes.put(Family::State, [0, 5, LOCAL_CLASS, 255, 255], b"");
    assert!(writes.operations().all(|write| StateWriteLock::changes_only_unreplicated_keys(ShardId(4), &write)));
}

#[tokio::test]
async fn engine_error_in_an_unreplicated_write_stops_the_log_writer() {
    let faults = Arc::<DiskFaults>::default();
    let engine = FaultyEngine { engine: Arc::new(MemoryEngine::new()), faults: faults.clone() };
    let Replica { lane, applier: _applier, mut writer, syncer: _syncer, .. } = open_replica_on_engine(Arc::new(engine));
    faults.fill_disk_after_batches(0);
    let failed = lane.write_local(SHARD, |view, writes| count(view, writes, 1)).await;
    assert!(matches!(failed, Err(LocalWriteError::Write(_))));
    assert!(matches!(writer.step().await, Step::Fatal(EngineError::Io(_))));
}
