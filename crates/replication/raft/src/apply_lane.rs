//! Ensures that only one writer at a time changes a replica's state.
//!
//! The state has three writers: apply, snapshot installation and local (unreplicated) writes. Only one of them runs at
//! a time. Apply and local writes hold a lock from their first read until they have written. A snapshot installation
//! cannot hold that lock, because it spends too long waiting for the disk. Instead, the installation sets the phase to
//! `Replacing`, and local writes wait until that phase ends. So the state that a local write has read cannot change
//! before that write is done.
//!
//! ```text
//! Open -- an installation begins --> Replacing -- it is done --> Open
//! any -- the replica stops, or an installation is aborted --> Closed
//! ```

use std::sync::Arc;

use conclave_storage::{Engine, EngineError, EngineView, Family, Operation, WriteBatch};
use conclave_types::ShardId;
use parking_lot::{Mutex, MutexGuard};
use tokio::sync::Notify;

use crate::group::LocalWriteError;
use crate::keys;
use crate::log_writer::LogQueue;

pub(crate) struct StateWriteLock {
    engine: Arc<dyn Engine>,
    queue: LogQueue,
    phase: Mutex<Phase>,
    reopened: Notify,
}

/// The replica's current phase, which determines whether a local (unreplicated) write runs, waits or fails.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Phase {
    Open,
    Replacing,
    Closed,
}

/// Reason why a local write, which changes only this replica's state and bypasses the Raft log, did not run.
enum Blocked<F> {
    /// A snapshot is being installed. Holds the closure of the local write, so that the caller can retry the write
    /// later.
    Later(F),
    Never,
}

/// Guard that gives the task that applies log entries exclusive access to the state.
pub(crate) struct ApplyGuard<'a> {
    _phase: MutexGuard<'a, Phase>,
}

/// Guard held during a snapshot installation. Dropping the guard without calling `done` means that the installation was
/// aborted and the replica's state is unknown. After such a drop, all local (unreplicated) writes fail.
pub(crate) struct Replacing<'a> {
    lane: &'a StateWriteLock,
    done: bool,
}

impl StateWriteLock {
    pub(crate) fn new(engine: Arc<dyn Engine>, queue: LogQueue) -> Arc<Self> {
        Arc::new(StateWriteLock { engine, queue, phase: Mutex::new(Phase::Open), reopened: Notify::new() })
    }

    /// Locks the state so that the caller can apply log entries. Waits for any running local (unreplicated) write to
    /// finish. Does not check whether the replica has stopped, because a stopped replica applies no entries.
    pub(crate) fn apply(&self) -> ApplyGuard<'_> {
        ApplyGuard { _phase: self.phase.lock() }
    }

    pub(crate) fn replace(&self) -> Replacing<'_> {
        let mut phase = self.phase.lock();
        if *phase == Phase::Open {
            *phase = Phase::Replacing;
        }
        Replacing { lane: self, done: false }
    }

    /// From now on, rejects local writes (unreplicated writes to this replica's state). Waits for a running local write
    /// to finish.
    pub(crate) fn close(&self) {
        *self.phase.lock() = Phase::Closed;
        self.reopened.notify_waiters();
    }

    /// See [`Group::write_local`](crate::Group::write_local).
    pub(crate) async fn write_local<R>(
        &self,
        shard: ShardId,
        build: impl FnOnce(&dyn EngineView, &mut WriteBatch) -> Result<R, EngineError>,
    ) -> Result<R, LocalWriteError> {
        let mut build = build;
        let written = loop {
            // Register before checking the phase, so that no wakeup is missed.
            let reopened = self.reopened.notified();
            match self.try_write(shard, build) {
                Ok(written) => break written,
                Err(Blocked::Later(again)) => build = again,
                Err(Blocked::Never) => return Err(LocalWriteError::Stopped),
            }
            reopened.await;
        };
        if let Err(LocalWriteError::Write(error)) = &written {
            self.queue.fail(error.clone()).await;
        }
        written
    }

    fn try_write<R, F>(&self, shard: ShardId, build: F) -> Result<Result<R, LocalWriteError>, Blocked<F>>
    where
        F: FnOnce(&dyn EngineView, &mut WriteBatch) -> Result<R, EngineError>,
    {
        let phase = self.phase.lock();
        match *phase {
            Phase::Open => Ok(self.write(shard, build)),
            Phase::Replacing => Err(Blocked::Later(build)),
            Phase::Closed => Err(Blocked::Never),
        }
    }

    fn write<R, F>(&self, shard: ShardId, build: F) -> Result<R, LocalWriteError>
    where
        F: FnOnce(&dyn EngineView, &mut WriteBatch) -> Result<R, EngineError>,
    {
        let mut writes = WriteBatch::new();
        let built = build(&*self.engine, &mut writes).map_err(LocalWriteError::Build)?;
        assert!(
            writes.operations().all(|write| Self::changes_only_unreplicated_keys(shard, &write)),
            "a local write stays in the shard's local keys"
        );
        if !writes.is_empty() {
            self.engine.write(writes).map_err(LocalWriteError::Write)?;
        }
        Ok(built)
    }

    fn changes_only_unreplicated_keys(shard: ShardId, write: &Operation<'_>) -> bool {
        let local = keys::local_write_key_range(shard);
        let holds = |key: &[u8]| *local.from <= *key && *key < *local.to;
        write.family() == Family::State
            && match *write {
                Operation::Put { key, .. } | Operation::Delete { key, .. } => holds(key),
                Operation::DeleteRange { from, to, .. } => holds(from) && *to <= *local.to,
            }
    }
}

impl Replacing<'_> {
    pub(crate) fn done(mut self) {
        self.done = true;
    }
}

impl Drop for Replacing<'_> {
    fn drop(&mut self) {
        let mut phase = self.lane.phase.lock();
        match (*phase, self.done) {
            (Phase::Replacing, true) => *phase = Phase::Open,
            (_, false) => *phase = Phase::Closed,
            (_, true) => {}
        }
        drop(phase);
        self.lane.reopened.notify_waiters();
    }
}

#[cfg(test)]
mod tests;
