//! An engine wrapper for tests, which simulates a disk that fills up or fails to sync.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};

use bytes::Bytes;
use conclave_storage::{
    Damage, DiskSpace, Engine, EngineError, EngineStats, EngineView, Family, FileChecks, KeyRange, Pairs, Staging,
    WriteBatch,
};

/// Injected faults of one simulated disk. They persist across simulated process restarts.
#[derive(Debug)]
pub struct DiskFaults {
    /// Number of batches that still fit on the disk; `usize::MAX` for unlimited.
    batches: AtomicUsize,
    /// True once a write has failed because the disk was full. All later writes fail too, until `simulate_restart` is
    /// called.
    refused: AtomicBool,
    syncs_fail: AtomicBool,
}

impl Default for DiskFaults {
    fn default() -> DiskFaults {
        DiskFaults {
            batches: AtomicUsize::new(usize::MAX),
            refused: AtomicBool::new(false),
            syncs_fail: AtomicBool::new(false),
        }
    }
}

impl DiskFaults {
    /// Leaves disk space for `batches` more batches; `usize::MAX` means unlimited.
    pub fn fill_disk_after_batches(&self, batches: usize) {
        self.batches.store(batches, Ordering::Relaxed);
    }

    /// Returns true once a write of the current process has failed for lack of space.
    pub fn has_failed_a_write(&self) -> bool {
        self.refused.load(Ordering::Relaxed)
    }

    /// Simulates a process restart: writes succeed again if there is space.
    pub fn simulate_restart(&self) {
        self.refused.store(false, Ordering::Relaxed);
    }

    /// Makes all syncs fail until [`DiskFaults::stop_failing_syncs`].
    pub fn fail_syncs(&self) {
        self.syncs_fail.store(true, Ordering::Relaxed);
    }

    pub fn stop_failing_syncs(&self) {
        self.syncs_fail.store(false, Ordering::Relaxed);
    }

    fn consume_disk_space(&self) -> Result<(), EngineError> {
        let take = |batches: usize| if batches == usize::MAX { Some(batches) } else { batches.checked_sub(1) };
        // After one failed write, all later writes of this process fail, even if the simulated disk has space again.
        if !self.has_failed_a_write() && self.batches.try_update(Ordering::Relaxed, Ordering::Relaxed, take).is_ok() {
            return Ok(());
        }
        self.refused.store(true, Ordering::Relaxed);
        Err(EngineError::Io("no space left on the simulated disk".to_owned()))
    }
}

/// Wraps another engine, and fails writes and syncs according to the injected disk faults.
pub struct FaultyEngine {
    pub engine: Arc<dyn Engine>,
    pub faults: Arc<DiskFaults>,
}

impl EngineView for FaultyEngine {
    fn get(&self, family: Family, key: &[u8]) -> Result<Option<Bytes>, EngineError> {
        self.engine.get(family, key)
    }

    fn scan(&self, family: Family, range: KeyRange) -> Pairs<'_> {
        self.engine.scan(family, range)
    }

    fn scan_back(&self, family: Family, range: KeyRange) -> Pairs<'_> {
        self.engine.scan_back(family, range)
    }

    fn scan_once(&self, family: Family, range: KeyRange) -> Pairs<'_> {
        self.engine.scan_once(family, range)
    }
}

impl Engine for FaultyEngine {
    fn write(&self, batch: WriteBatch) -> Result<(), EngineError> {
        self.faults.consume_disk_space()?;
        self.engine.write(batch)
    }

    fn pressure(&self) -> f64 {
        self.engine.pressure()
    }

    fn sync(&self) -> Result<(), EngineError> {
        match self.faults.syncs_fail.load(Ordering::Relaxed) {
            true => Err(EngineError::Io("the simulated disk does not sync".to_owned())),
            false => self.engine.sync(),
        }
    }

    fn reclaim(&self) -> Result<(), EngineError> {
        self.engine.reclaim()
    }

    fn collect_garbage(&self) -> Result<bool, EngineError> {
        self.engine.collect_garbage()
    }

    fn disk_space(&self) -> Option<DiskSpace> {
        self.engine.disk_space()
    }

    fn set_disk_reserve(&self, bytes: u64) {
        self.engine.set_disk_reserve(bytes);
    }

    fn check_disk_space(&self) -> Result<bool, EngineError> {
        self.engine.check_disk_space()
    }

    fn make_space(&self) -> bool {
        self.engine.make_space()
    }

    fn gain_from_freeing(&self, bytes: u64) -> u64 {
        self.engine.gain_from_freeing(bytes)
    }

    fn verify_files(self: Arc<Self>) -> Result<FileChecks, EngineError> {
        self.engine.clone().verify_files()
    }

    fn stage(self: Arc<Self>, family: Family, range: KeyRange) -> Result<Box<dyn Staging>, EngineError> {
        self.faults.consume_disk_space()?;
        self.engine.clone().stage(family, range)
    }

    fn snapshot(self: Arc<Self>) -> Arc<dyn EngineView> {
        self.engine.clone().snapshot()
    }

    fn damage(&self) -> &Damage {
        self.engine.damage()
    }

    fn estimate_bytes(&self, family: Family, ranges: &[KeyRange]) -> Vec<u64> {
        self.engine.estimate_bytes(family, ranges)
    }

    fn cache_bytes(&self) -> u64 {
        self.engine.cache_bytes()
    }

    fn stats(&self) -> EngineStats {
        self.engine.stats()
    }
}
