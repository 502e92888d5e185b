//! Measures the store's disk, and frees the space of deleted data early while the disk is nearly full.

use std::path::Path;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

use conclave_storage::{DiskSpace, Engine, EngineError};
use rocksdb::properties::{CUR_SIZE_ALL_MEM_TABLES, LIVE_SST_FILES_SIZE};

use super::RocksEngine;
use crate::reserve::{Reserve, Usage};

/// Time for which the store goes on freeing space after a shortage, so that it finishes a large deletion.
const HURRY_FOR: Duration = Duration::from_secs(10);
/// Limit on the average rate at which early flushes have SST files rewritten. Each may rewrite all of them.
const REWRITTEN_BYTES_PER_SECOND: f64 = (64 << 20) as f64;

/// The last measurement of the disk, and the state of the work that frees space.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct SpaceState {
    reserve: Reserve,
    /// Total bytes written to the WAL before the last measurement.
    measured_wal_bytes: u64,
    /// Last time at which free space was near the reserve, or too small for a snapshot.
    near_reserve_at: Option<Instant>,
    /// Time of the last early flush, and the total bytes written to the WAL before it.
    flushed: Option<(Instant, u64)>,
}

impl SpaceState {
    pub fn with_reserve(bytes: u64) -> SpaceState {
        SpaceState { reserve: Reserve::with_base(bytes), ..SpaceState::default() }
    }

    /// True if deleted data should be removed now. That takes space first, and a write that fails would end the host.
    pub fn should_hurry(&self) -> bool {
        let usage = self.reserve.usage();
        self.near_reserve_at.is_some_and(|at| at.elapsed() < HURRY_FOR)
            && usage.free_bytes > usage.working_bytes()
            && !self.reserve.space().is_reserve_used_up()
    }

    fn is_flush_due(&self) -> bool {
        let pause = Duration::from_secs_f64(self.reserve.usage().sst_bytes as f64 / REWRITTEN_BYTES_PER_SECOND);
        self.flushed.is_none_or(|(at, wal_bytes)| wal_bytes != self.measured_wal_bytes && at.elapsed() >= pause)
    }
}

/// Returns the size and the free space of the disk that holds `folder`, or `None` if the file system does not tell.
pub(super) fn measure_disk(folder: &Path) -> Option<Usage> {
    let found = rustix::fs::statvfs(folder).ok().filter(|found| found.f_blocks > 0)?;
    let [disk_bytes, free_bytes] = [found.f_blocks, found.f_bavail].map(|blocks| blocks.saturating_mul(found.f_frsize));
    Some(Usage { disk_bytes, free_bytes, ..Usage::default() })
}

impl RocksEngine {
    /// Keeps the last measurement after an error, because a failing disk also fails the next write.
    pub(crate) fn measure_space(&self) {
        let wal_bytes = self.wal_bytes.load(Ordering::Relaxed);
        // Read the memtables before the disk, so that a flush in between is counted twice rather than not at all.
        let Ok(unflushed_bytes) = self.sum(CUR_SIZE_ALL_MEM_TABLES) else { return };
        let Ok(sst_bytes) = self.sum(LIVE_SST_FILES_SIZE) else { return };
        let sst_bytes = sst_bytes.saturating_sub(self.settling.large_value_bytes());
        let Some(disk) = measure_disk(self.db.path()) else { return };
        let mut state = self.space.lock();
        state.measured_wal_bytes = wal_bytes;
        state.reserve.record(Usage { unflushed_bytes, sst_bytes, ..disk });
        if state.reserve.is_near() {
            state.near_reserve_at = Some(Instant::now());
        }
    }

    pub(super) fn hurry(&self) {
        self.space.lock().near_reserve_at = Some(Instant::now());
    }

    pub(crate) fn reserve(&self) -> Reserve {
        self.space.lock().reserve
    }

    /// Returns the last measurement, corrected for what has been written since.
    pub(super) fn estimated_space(&self) -> Option<DiskSpace> {
        let SpaceState { mut reserve, measured_wal_bytes, .. } = *self.space.lock();
        let mut usage = Some(reserve.usage()).filter(|usage| usage.disk_bytes > 0)?;
        let written = self.wal_bytes.load(Ordering::Relaxed).saturating_sub(measured_wal_bytes);
        usage.free_bytes = usage.free_bytes.saturating_sub(written);
        usage.unflushed_bytes += written;
        reserve.record(usage);
        Some(reserve.space())
    }

    pub(super) fn free_space_if_short(&self) -> Result<bool, EngineError> {
        self.measure_space();
        let state = *self.space.lock();
        if !state.should_hurry() {
            return Ok(false);
        }
        if state.is_flush_due() {
            self.flush_and_shrink_wal()?;
            self.space.lock().flushed = Some((Instant::now(), state.measured_wal_bytes));
        }
        Ok(true)
    }

    /// Writes the tombstones to SST files, where compactions find them, and gives back the space of the WAL files.
    fn flush_and_shrink_wal(&self) -> Result<(), EngineError> {
        // While this lock is held, no other thread starts a segment.
        let _segment = self.segment_begun.lock();
        self.flush()?;
        self.sync()?;
        if self.wal.try_start_next_segment() {
            self.flush()?;
        }
        self.wal.shrink()
    }
}

#[cfg(test)]
mod tests;
