//! Records the history during a run.
//!
//! The simulated clients (actors) record an operation before they send it, and its outcome when the reply arrives. If
//! no reply arrives, the outcome stays unknown. The mutex around the history is held only briefly, and never across an
//! await.

use std::sync::atomic::{AtomicU32, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use conclave_types::Clock;

use super::MAX_OPERATIONS;
use crate::checks::Tally;
use crate::history::{
    Call, CommitHistory, Consumption, Fault, FileHistory, History, InfrequentCall, InfrequentOperationRecord,
    JobRecord, Operation, Outcome, QueueRules, RareOutcome, StreamDelivery, WaitHistory, WaitingJob, Watch,
};

pub struct Recorder {
    clock: Arc<dyn Clock>,
    began: Duration,
    history: Mutex<History>,
    actors: AtomicU32,
    writers: AtomicU32,
    sessions: AtomicU32,
}

/// Handle to a recorded operation that has no outcome yet.
#[derive(Debug)]
pub struct Open(usize);

/// Handle to a streaming consumer's record in the history.
#[derive(Debug)]
pub struct Consuming(usize);

/// Handle to the record of a watcher of key-value state in the history.
#[derive(Debug)]
pub struct Watching(usize);

impl Recorder {
    /// Creates a recorder whose timestamps count from now.
    pub fn new(seed: u64, rooms: Vec<String>, queues: Vec<QueueRules>, clock: Arc<dyn Clock>) -> Recorder {
        Recorder {
            began: clock.monotonic(),
            clock,
            history: Mutex::new(History { queues, ..History::new(seed, rooms) }),
            actors: AtomicU32::new(0),
            writers: AtomicU32::new(0),
            sessions: AtomicU32::new(0),
        }
    }

    /// Microseconds since the run began.
    pub fn now(&self) -> u64 {
        u64::try_from(self.clock.monotonic().saturating_sub(self.began).as_micros()).unwrap_or(u64::MAX)
    }

    pub fn allocate_actor_number(&self) -> u32 {
        self.actors.fetch_add(1, Ordering::Relaxed)
    }

    pub fn allocate_writer_number(&self) -> u32 {
        self.writers.fetch_add(1, Ordering::Relaxed) + 1
    }

    pub fn allocate_session_number(&self) -> u32 {
        self.sessions.fetch_add(1, Ordering::Relaxed)
    }

    pub fn is_full(&self) -> bool {
        self.lock().operations.len() >= MAX_OPERATIONS
    }

    /// Records the invocation of an operation. Must be called before the request is sent.
    pub fn invoke(&self, actor: u32, session: Option<u32>, room: usize, call: Call) -> Open {
        let outcome = Outcome::Unknown { why: "no answer until the end".to_owned() };
        let mut history = self.lock();
        // Read the time under the lock, so that operations are stored in time order.
        let invoked = self.now();
        history.operations.push(Operation { actor, session, room, invoked, answered: None, call, outcome });
        Open(history.operations.len() - 1)
    }

    pub fn answer(&self, open: Open, outcome: Outcome) {
        let mut history = self.lock();
        let now = self.now();
        let operation = &mut history.operations[open.0];
        if !matches!(outcome, Outcome::Unknown { .. }) {
            operation.answered = Some(now);
        }
        operation.outcome = outcome;
    }

    /// Adds a record for a streaming queue consumer to the history. The consumer calls this method before it opens its
    /// first stream.
    pub fn consume(&self, consumer: u32, room: usize, queue: u16, lease: Duration) -> Consuming {
        let lease_ms = u64::try_from(lease.as_millis()).unwrap_or(u64::MAX);
        let mut history = self.lock();
        let consumption = Consumption { consumer, room, queue, lease_ms, streams: Vec::new(), handed: Vec::new() };
        history.consumptions.push(consumption);
        Consuming(history.consumptions.len() - 1)
    }

    /// Records that a consumer opens a stream. Returns the time.
    pub fn record_stream_opened(&self, consuming: &Consuming) -> u64 {
        let mut history = self.lock();
        let now = self.now();
        history.consumptions[consuming.0].streams.push(now);
        now
    }

    /// Records a delivery that a consumer received through its stream.
    pub fn hand(&self, consuming: &Consuming, handed: StreamDelivery) {
        self.lock().consumptions[consuming.0].handed.push(handed);
    }

    /// Registers a watcher of key-value state before it opens its first stream.
    pub fn begin_watch(&self, watcher: u32, room: usize) -> Watching {
        let mut history = self.lock();
        history.watches.push(Watch { watcher, room, ..Watch::default() });
        Watching(history.watches.len() - 1)
    }

    /// Changes a watcher's record. `update` runs while the history is locked, so it must not call the recorder.
    pub fn update_watcher_record(&self, watching: &Watching, update: impl FnOnce(&mut Watch)) {
        update(&mut self.lock().watches[watching.0]);
    }

    /// Reads or changes the record of commits. `update` runs while the history is locked, so it must not call the
    /// recorder.
    pub fn with_commit_history<T>(&self, update: impl FnOnce(&mut CommitHistory) -> T) -> T {
        update(&mut self.lock().commits)
    }

    /// Like [`Self::with_commit_history`], for the record of files.
    pub fn with_file_history<T>(&self, update: impl FnOnce(&mut FileHistory) -> T) -> T {
        update(&mut self.lock().files)
    }

    pub fn with_job<T>(&self, name: &str, update: impl FnOnce(&mut JobRecord) -> T) -> T {
        update(self.lock().jobs.entry(name.to_owned()).or_default())
    }

    pub fn job_names(&self) -> Vec<String> {
        self.lock().jobs.keys().cloned().collect()
    }

    pub fn with_waiting_job<T>(&self, name: &str, update: impl FnOnce(&mut WaitingJob) -> T) -> T {
        update(self.lock().waits.entry(name.to_owned()).or_default())
    }

    pub fn waiting_jobs(&self) -> WaitHistory {
        self.lock().waits.clone()
    }

    /// Records the invocation of one of the less frequent operations.
    pub fn record_rare_operation_start(&self, actor: u32, call: InfrequentCall) -> Open {
        let told = RareOutcome::Unknown("no answer until the end".to_owned());
        let mut history = self.lock();
        let invoked = self.now();
        history.rare_operations.push(InfrequentOperationRecord { actor, invoked, answered: None, call, told });
        Open(history.rare_operations.len() - 1)
    }

    /// Records the outcome of an operation that the workload runs only occasionally, such as creating or deleting a
    /// room.
    pub fn record_rare_operation_outcome(&self, open: Open, told: RareOutcome) {
        let mut history = self.lock();
        let now = self.now();
        let rare_call = &mut history.rare_operations[open.0];
        if !matches!(told, RareOutcome::Unknown(_)) {
            rare_call.answered = Some(now);
        }
        rare_call.told = told;
    }

    /// Returns the number of acknowledged writes to a room. Tests wait for this number to grow before and after they
    /// inject a fault.
    pub fn writes(&self, room: usize) -> usize {
        self.lock().of_room(room).filter(|operation| operation.is_write() && operation.revision().is_some()).count()
    }

    /// Returns the number of acknowledged writes to all rooms.
    pub fn acknowledged_writes_in_all_rooms(&self) -> usize {
        let history = self.lock();
        history.operations.iter().filter(|operation| operation.is_write() && operation.revision().is_some()).count()
    }

    /// Returns the counts of operations and faults so far.
    pub fn tally(&self) -> Tally {
        Tally::of(&self.lock())
    }

    pub fn rooms(&self) -> Vec<String> {
        self.lock().rooms.clone()
    }

    /// Returns the history so far and replaces it with an empty one.
    pub(super) fn take(&self) -> History {
        let mut history = self.lock();
        let empty = History { queues: history.queues.clone(), ..History::new(history.seed, history.rooms.clone()) };
        std::mem::replace(&mut history, empty)
    }

    fn lock(&self) -> MutexGuard<'_, History> {
        self.history.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Records faults in a workload's history.
#[derive(Clone)]
pub struct Faults {
    recorder: Arc<Recorder>,
}

/// Handle to a recorded fault that has not been healed yet.
#[derive(Debug)]
#[must_use = "a fault that is never noted as healed counts against all that follows"]
pub struct Begun(usize);

impl Faults {
    pub(super) fn new(recorder: Arc<Recorder>) -> Faults {
        Faults { recorder }
    }

    /// Records the start of a fault. `rooms` holds the indexes of the rooms whose leader it affects.
    pub fn begin(&self, kind: &str, detail: impl Into<String>, rooms: Vec<usize>) -> Begun {
        let mut history = self.recorder.lock();
        let began = self.recorder.now();
        history.faults.push(Fault { kind: kind.to_owned(), detail: detail.into(), began, ended: None, rooms });
        Begun(history.faults.len() - 1)
    }

    /// Records that a fault is healed: all hosts are running and connected, though their replicas may still lag behind
    /// the leaders.
    pub fn end(&self, begun: Begun) {
        let mut history = self.recorder.lock();
        let now = self.recorder.now();
        history.faults[begun.0].ended = Some(now);
    }

    /// Microseconds since the run began.
    pub fn now(&self) -> u64 {
        self.recorder.now()
    }

    /// Returns the number of faults so far.
    pub fn count(&self) -> usize {
        self.recorder.lock().faults.len()
    }
}
