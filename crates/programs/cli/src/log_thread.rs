//! Runs the Raft log writer and the log syncer on one dedicated thread, because both block in the storage engine.
//!
//! The thread alternates between writing batches and syncing them to disk. A separate thread for syncing would not
//! help:
//!
//! - Such a thread would let batches be written during a sync, but those batches would still have to wait for the next
//!   sync.
//! - On a lightly loaded host, every write would also wait for the sync thread to wake up.

use std::process;
use std::sync::Arc;
use std::thread::{self, JoinHandle};
use std::time::Instant;

use conclave_raft::{LogSyncer, LogWriter, Step};
use conclave_storage::EngineError;
use conclave_telemetry::instruments::HostInstruments;
use futures::FutureExt;
use futures::executor::block_on;
use tracing::error;

use crate::disk_watchdog::DiskWatchdog;

/// Maximum number of queued batches that are written before the next sync.
const MAX_BATCHES_PER_SYNC: usize = 8;

/// The thread that writes and syncs one host's Raft logs.
pub struct LogThread {
    thread: Option<JoinHandle<()>>,
    instruments: Arc<HostInstruments>,
}

impl LogThread {
    /// Creates the handle without starting the thread.
    pub fn new(instruments: Arc<HostInstruments>) -> Self {
        LogThread { thread: None, instruments }
    }

    /// Starts the thread that writes and syncs the Raft logs. The thread runs until the node closes the write queue.
    pub fn drive(&mut self, writer: LogWriter, syncer: LogSyncer) {
        let instruments = self.instruments.clone();
        self.thread = Some(spawn(move || {
            let _watchdog = DiskWatchdog::start(writer.disk_health()).inspect_err(
                |reason| error!(%reason, "cannot start a thread: a disk that hangs will not end the host"),
            );
            block_on(run(writer, syncer, &instruments))
        }));
    }

    /// Waits for the log thread, which exits once the host has stopped. Call this before the process exits. Exiting
    /// earlier would destroy the store while the log thread still uses it.
    pub fn join(self) {
        if let Some(thread) = self.thread
            && thread.join().is_err()
        {
            error!("the log writer ended with a panic");
        }
    }
}

async fn run(mut writer: LogWriter, mut syncer: LogSyncer, instruments: &HostInstruments) -> Result<(), EngineError> {
    while should_continue_after_step(writer.step().await)? {
        for _ in 1..MAX_BATCHES_PER_SYNC {
            let Some(step) = writer.step().now_or_never() else { break };
            if !should_continue_after_step(step)? {
                break;
            }
        }
        let began = Instant::now();
        if let Some(step) = syncer.step().now_or_never() {
            should_continue_after_step(step)?;
            instruments.sync_duration.record_duration(began.elapsed());
        }
    }
    drop(writer);
    while should_continue_after_step(syncer.step().await)? {}
    Ok(())
}

fn should_continue_after_step(step: Step) -> Result<bool, EngineError> {
    match step {
        Step::Done => Ok(true),
        Step::Closed => Ok(false),
        Step::Fatal(reason) => Err(reason),
    }
}

fn spawn(run: impl FnOnce() -> Result<(), EngineError> + Send + 'static) -> JoinHandle<()> {
    let run = move || {
        if let Err(reason) = run() {
            // Abort, because the state on disk is unknown after a storage error. Continuing could acknowledge writes
            // that were lost.
            error!(%reason, "the store failed: the process stops");
            process::abort();
        }
    };
    #[expect(clippy::disallowed_methods, reason = "this is the one place where threads are made")]
    let spawned = thread::Builder::new().name("log-writer".into()).spawn(run);
    match spawned {
        Ok(thread) => thread,
        Err(reason) => {
            error!(%reason, "the log writer's thread cannot be started: the process stops");
            process::abort();
        }
    }
}
