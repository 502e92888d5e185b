//! A simulated in-memory disk. Syncs take simulated time, and unsynced data can be lost.

use std::sync::Arc;
use std::time::Duration;

use conclave_raft::{LogSyncer, LogWriter, Step};
use conclave_storage::{Engine, EngineError, Family, KeyRange, MemoryEngine, WriteBatch};
use conclave_testkit::faulty_engine::{DiskFaults, FaultyEngine};
use conclave_workload::dice::Dice;
use parking_lot::Mutex;
use tokio::sync::watch;
use tokio::time::sleep;

/// Maximum number of write batches that still succeed after the disk becomes full.
const BATCHES_ON_A_FULL_DISK: usize = 100;

/// One machine's disk. It outlives the processes that use it.
pub struct Disk {
    engine: Mutex<Arc<MemoryEngine>>,
    faults: Arc<DiskFaults>,
    dice: Mutex<Dice>,
    pace: watch::Sender<Pace>,
}

/// Current speed of a disk.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Pace {
    /// Maximum duration of a sync.
    pub sync: Duration,
    /// While true, no sync completes.
    pub hangs: bool,
}

impl Disk {
    pub fn new(pace: Pace, dice: Dice) -> Disk {
        Disk { engine: Mutex::default(), faults: Arc::default(), dice: Mutex::new(dice), pace: watch::channel(pace).0 }
    }

    /// Returns the disk's contents, for invariant checks from outside the host.
    pub fn engine(&self) -> Arc<dyn Engine> {
        self.engine.lock().clone()
    }

    /// Returns the disk's contents, to limit its size.
    pub fn memory(&self) -> Arc<MemoryEngine> {
        self.engine.lock().clone()
    }

    /// Copies the data, including the unsynced writes.
    pub fn copy_contents(&self) -> Result<Arc<MemoryEngine>, EngineError> {
        let (original, store) = (self.engine(), Arc::new(MemoryEngine::new()));
        let mut batch = WriteBatch::new();
        for family in Family::ALL {
            for pair in original.scan(family, KeyRange { from: Vec::new(), to: vec![u8::MAX] }) {
                let (key, value) = pair?;
                batch.put(family, key, value);
            }
        }
        store.write(batch)?;
        store.sync()?;
        Ok(store)
    }

    /// Replaces all data on the disk. No host process may be running.
    pub fn replace_contents(&self, contents: Arc<MemoryEngine>) {
        *self.engine.lock() = contents;
    }

    /// Returns the reason for which a host has reported the store as damaged, if one has.
    pub fn damage(&self) -> Option<String> {
        self.engine.lock().damage().reported().map(str::to_owned)
    }

    /// Returns the storage engine for a newly started host process.
    pub fn engine_for_new_process(&self) -> Arc<dyn Engine> {
        self.faults.simulate_restart();
        Arc::new(FaultyEngine { engine: self.engine.lock().clone(), faults: self.faults.clone() })
    }

    /// Makes the disk full. A few more write batches still succeed, to simulate the space that the write-ahead log has
    /// preallocated.
    pub fn fill(&self) {
        self.faults.fill_disk_after_batches(self.dice.lock().roll(BATCHES_ON_A_FULL_DISK));
    }

    pub fn free(&self) {
        self.faults.fill_disk_after_batches(usize::MAX);
    }

    /// True once a write by the current process has failed because the disk is full.
    pub fn has_failed_a_write(&self) -> bool {
        self.faults.has_failed_a_write()
    }

    pub fn change_disk_speed(&self, change: impl FnOnce(&mut Pace)) {
        self.pace.send_modify(change);
    }

    /// Simulates a power cut: a random prefix of the unsynced writes survives, often none.
    pub fn lose_power(&self) {
        let unsynced = self.engine.lock().unsynced_batches();
        let mut dice = self.dice.lock();
        let kept = if dice.roll(2) == 0 { 0 } else { dice.roll(unsynced + 1) };
        self.engine.lock().crash_keeping(kept);
    }

    /// Simulates a process crash: the operating system still writes out all unsynced data.
    pub fn simulate_process_crash(&self) {
        self.engine.lock().crash_keeping(usize::MAX);
    }

    /// Spawns the log writer and the log syncer as tasks, which end with the simulated process.
    pub fn drive(self: Arc<Self>, mut writer: LogWriter, mut syncer: LogSyncer) {
        let disk = self.clone();
        tokio::spawn(async move { while disk.should_continue_after_step(writer.step().await) {} });
        tokio::spawn(async move {
            while syncer.gather().await {
                self.spin().await;
                if !self.should_continue_after_step(syncer.sync()) {
                    return;
                }
            }
        });
    }

    async fn spin(&self) {
        let mut pace = self.pace.subscribe();
        let longest = pace.borrow_and_update().sync;
        let takes = self.dice.lock().time(longest);
        sleep(takes).await;
        // This cannot fail, because `self` owns the channel's sender.
        let _ = pace.wait_for(|pace| !pace.hangs).await;
    }

    fn should_continue_after_step(&self, step: Step) -> bool {
        match step {
            Step::Done => true,
            Step::Closed => false,
            // Do not panic, because a failed write is expected when the simulated disk is full. The fault injector will
            // stop the process.
            Step::Fatal(_) if self.has_failed_a_write() => false,
            Step::Fatal(reason) => panic!("a memory engine failed: {reason}"),
        }
    }
}
