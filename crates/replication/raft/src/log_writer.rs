//! Makes the Raft logs durable: one write queue for all groups, with group commit.
//!
//! A writer and a syncer share the work. The writer writes the queued requests to the engine as one batch, without a
//! sync. Entries may be applied as soon as they are written. The syncer syncs the engine whenever there are unsynced
//! writes, and acknowledges the writes after the sync. All writes made during one sync wait for the next sync together,
//! so batching needs no timer.
//!
//! Invariants:
//! - Requests are written in queue order.
//! - A write is acknowledged only after a later sync has succeeded.
//! - After an engine error, no write is acknowledged.

use std::sync::Arc;

use conclave_faults::{Bug, Point, planted, reached};
use conclave_storage::{Engine, EngineError, WriteBatch};
use openraft::storage::IOFlushed;
use tokio::sync::{mpsc, oneshot, watch};

use crate::DiskHealth;
use crate::limits::{MAX_QUEUED_LOG_WRITES, MAX_UNSYNCED_BATCHES, MAX_WRITE_BATCH_BYTES, MAX_WRITE_BATCH_REQUESTS};
use crate::types::Raft;

/// Result of one step of the log writer or syncer.
#[derive(Debug)]
pub enum Step {
    /// The step completed some work. Call `step` again.
    Done,
    /// The queue is closed: stop calling `step`.
    Closed,
    /// The engine failed, so the contents of the disk are unknown and the process must abort. No write of this step was
    /// acknowledged.
    Fatal(EngineError),
}

/// Writes the log requests that the groups have queued. The writer has no thread of its own. Its owner calls `step` in
/// a loop: on a thread in production, or in a task in simulation.
pub struct LogWriter {
    engine: Arc<dyn Engine>,
    requests: mpsc::Receiver<Request>,
    written: mpsc::Sender<Vec<Acknowledge>>,
    health: Arc<DiskHealth>,
    /// The engine's error, if it failed. Every later step returns it.
    failed: Option<EngineError>,
}

/// Syncs the log writer's writes to disk, and then acknowledges them. The syncer has no thread of its own: its owner
/// calls `step` in a loop.
pub struct LogSyncer {
    engine: Arc<dyn Engine>,
    written: mpsc::Receiver<Vec<Acknowledge>>,
    /// Acknowledgements of writes that are not yet synced. They are sent after the next sync.
    gathered: Vec<Acknowledge>,
    health: Arc<DiskHealth>,
    failed: Option<EngineError>,
}

/// The sending side of the log writer's queue, used by the groups.
#[derive(Clone)]
pub(crate) struct LogQueue {
    requests: mpsc::Sender<Request>,
}

enum Request {
    Write(LogWrite),
    /// Tells the log writer that a write to the store failed elsewhere, outside this queue. After that error, the store
    /// must not be trusted any more.
    Failed(EngineError),
}

/// One request to the log writer: an atomic batch of one group's writes.
pub(crate) struct LogWrite {
    pub(crate) batch: WriteBatch,
    /// A channel on which the log writer reports the new end of the group's log, and the value to report: the index
    /// after the last entry. The log writer sends the value once the batch is written.
    pub(crate) log_end: Option<(Arc<watch::Sender<u64>>, u64)>,
    /// Acknowledgement to send after the sync. If `None`, this write does not trigger a sync.
    pub(crate) acknowledge: Option<Acknowledge>,
    /// True if the batch contains a vote. Only used by fault injection, which can stop the process after a vote is
    /// written.
    pub(crate) is_vote: bool,
}

pub(crate) enum Acknowledge {
    Append(IOFlushed<Raft>),
    Waiting(oneshot::Sender<()>),
}

/// Error: the log writer has stopped, which happens only when the process is about to exit.
#[derive(Debug, Clone, Copy, thiserror::Error)]
#[error("the log writer has stopped")]
pub(crate) struct LogWriterStopped;

pub(crate) fn log_writer(engine: Arc<dyn Engine>) -> (LogQueue, LogWriter, LogSyncer) {
    let (queue, requests) = mpsc::channel(MAX_QUEUED_LOG_WRITES);
    let (written, unsynced) = mpsc::channel(MAX_UNSYNCED_BATCHES);
    let health = Arc::<DiskHealth>::default();
    let writer = LogWriter { engine: engine.clone(), requests, written, health: health.clone(), failed: None };
    let syncer = LogSyncer { engine, written: unsynced, gathered: Vec::new(), health, failed: None };
    (LogQueue { requests: queue }, writer, syncer)
}

impl LogWriter {
    /// Returns the progress of this writer and its syncer, for an observer on another thread.
    pub fn disk_health(&self) -> Arc<DiskHealth> {
        self.health.clone()
    }

    /// Waits for queued write requests and writes them to the engine as one batch. A batch holds at most 1 MiB or 1,024
    /// requests, unless one request alone is larger. Blocks the thread while the engine writes. Cancel-safe: dropping
    /// the future loses no request.
    pub async fn step(&mut self) -> Step {
        if let Some(error) = &self.failed {
            return Step::Fatal(error.clone());
        }
        let Ok(permit) = self.written.reserve().await else { return Step::Closed };
        let Some(first) = self.requests.recv().await else { return Step::Closed };
        // Nothing below is awaited, so cancelling this future cannot lose the request just received.
        match self.health.time_write(|| write(&*self.engine, &mut self.requests, first)) {
            Ok(acknowledges) => {
                if !acknowledges.is_empty() {
                    permit.send(acknowledges);
                }
                Step::Done
            }
            Err(error) => {
                self.failed = Some(error.clone());
                Step::Fatal(error)
            }
        }
    }
}

fn write(
    engine: &dyn Engine,
    requests: &mut mpsc::Receiver<Request>,
    first: Request,
) -> Result<Vec<Acknowledge>, EngineError> {
    let mut batch = WriteBatch::new();
    let mut log_ends = Vec::new();
    let mut acknowledges = Vec::new();
    let mut holds_vote = false;
    let mut taken = 0;
    let mut next = Some(first);
    while let Some(request) = next.take() {
        let write = match request {
            Request::Write(write) => write,
            Request::Failed(error) => return Err(error),
        };
        batch.append(write.batch);
        log_ends.extend(write.log_end);
        acknowledges.extend(write.acknowledge);
        holds_vote |= write.is_vote;
        taken += 1;
        if taken < MAX_WRITE_BATCH_REQUESTS && batch.bytes() < MAX_WRITE_BATCH_BYTES {
            next = requests.try_recv().ok();
        }
    }
    if !batch.is_empty() {
        engine.write(batch)?;
        reached(if holds_vote { Point::VoteWritten } else { Point::LogWritten });
    }
    for (group, end) in log_ends {
        group.send_replace(end);
    }
    Ok(acknowledges)
}

impl LogSyncer {
    /// Waits for unsynced writes and syncs the engine. Then acknowledges, in order, the writes that were made before
    /// the sync. Blocks the thread during the sync. Cancel-safe: dropping the future loses no acknowledgement.
    pub async fn step(&mut self) -> Step {
        if self.gather().await { self.sync() } else { Step::Closed }
    }

    /// Waits until there are unsynced writes. Returns false if the writer has stopped. Cancel-safe.
    ///
    /// The time from here to the end of [`Self::sync`] counts as the duration of the sync.
    pub async fn gather(&mut self) -> bool {
        if self.gathered.is_empty() && self.failed.is_none() {
            let Some(batch) = self.written.recv().await else { return false };
            self.gathered = batch;
            self.health.begin_sync();
        }
        true
    }

    /// Syncs all writes so far, blocking the thread. `step` does this as its second half. The method is separate so
    /// that a simulation can add disk latency before the sync.
    pub fn sync(&mut self) -> Step {
        if let Some(error) = &self.failed {
            return Step::Fatal(error.clone());
        }
        while let Ok(more) = self.written.try_recv() {
            self.gathered.extend(more);
        }
        if !planted(Bug::SkipSync)
            && let Err(error) = self.engine.sync()
        {
            self.failed = Some(error.clone());
            return Step::Fatal(error);
        }
        reached(Point::LogSynced);
        self.health.end_sync();
        self.gathered.drain(..).for_each(Acknowledge::durable);
        Step::Done
    }
}

impl Acknowledge {
    fn durable(self) {
        match self {
            Acknowledge::Append(callback) => callback.io_completed(Ok(())),
            Acknowledge::Waiting(waiting) => {
                // Sending fails if the task that queued the write has stopped waiting. The write is durable anyway.
                let _ = waiting.send(());
            }
        }
    }
}

impl LogQueue {
    /// Queues a write; returns before it is written. Waits only while the queue is full.
    pub(crate) async fn write(&self, write: LogWrite) -> Result<(), LogWriterStopped> {
        self.requests.send(Request::Write(write)).await.map_err(|_| LogWriterStopped)
    }

    /// Queues a write and waits until it is durable.
    pub(crate) async fn write_durably(
        &self,
        batch: WriteBatch,
        log_end: Option<(Arc<watch::Sender<u64>>, u64)>,
    ) -> Result<(), LogWriterStopped> {
        self.write_and_wait_for_sync(LogWrite { batch, log_end, acknowledge: None, is_vote: false }).await
    }

    /// Queues a vote and waits until it is durable.
    pub(crate) async fn write_vote(&self, batch: WriteBatch) -> Result<(), LogWriterStopped> {
        self.write_and_wait_for_sync(LogWrite { batch, log_end: None, acknowledge: None, is_vote: true }).await
    }

    async fn write_and_wait_for_sync(&self, write: LogWrite) -> Result<(), LogWriterStopped> {
        let (acknowledge, durable) = oneshot::channel();
        self.write(LogWrite { acknowledge: Some(Acknowledge::Waiting(acknowledge)), ..write }).await?;
        durable.await.map_err(|_| LogWriterStopped)
    }

    /// Passes a store failure to the log writer, whose next step then returns `Step::Fatal`.
    pub(crate) async fn fail(&self, error: EngineError) {
        // Sending fails only if the log writer has stopped, which means that the process is already exiting.
        let _ = self.requests.send(Request::Failed(error)).await;
    }

    /// Returns once the log writer has stopped.
    pub(crate) async fn closed(&self) {
        self.requests.closed().await;
    }
}
