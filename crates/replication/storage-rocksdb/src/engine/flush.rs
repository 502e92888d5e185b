//! Flushes memtables, and measures the store's backlog of flushes and compactions.
//!
//! One flush writes the memtables of all column families, together with the number of the last WAL record that the
//! memtables contain. The SST files therefore always hold all writes up to one WAL record, and no later write. The
//! engine starts a flush whenever it starts a new WAL segment. Writers never wait for a flush, because RocksDB's write
//! stalls are disabled. The host throttles clients based on `Engine::pressure` instead.

use std::ffi::CStr;
use std::time::{Duration, Instant};

use conclave_storage::{EngineError, Family};
use rocksdb::properties::{CUR_SIZE_ALL_MEM_TABLES, ESTIMATE_PENDING_COMPACTION_BYTES, NUM_IMMUTABLE_MEM_TABLE};
use rocksdb::{DB, FlushOptions};

use super::{RocksEngine, progress};

const LEVEL_0_FILES: &CStr = c"rocksdb.num-files-at-level0";
/// Minimum time between two measurements of write pressure, which tells how far RocksDB lags behind the writes. A
/// measurement takes RocksDB's internal lock and may block. So the thread that syncs the WAL normally measures, and
/// async tasks read the cached result. An async task measures only if that result is older than `ASKED_AFTER`.
const MEASURED_FOR: Duration = Duration::from_millis(20);
const ASKED_AFTER: Duration = Duration::from_millis(200);

/// The last measurement of write pressure, which says how far flushes and compactions lag behind writes.
#[derive(Clone, Copy, Default)]
pub(super) struct Measured {
    pressure: f64,
    at: Option<Instant>,
}

impl Measured {
    fn is_older_than(&self, age: Duration) -> bool {
        self.at.is_none_or(|at| at.elapsed() >= age)
    }
}

/// Flushes the memtables of all column families atomically.
pub(super) fn flush_all_column_families(db: &DB, options: &FlushOptions) -> Result<(), rocksdb::Error> {
    let [log, state, node] = Family::ALL.map(|family| db.cf_handle(family.name()).expect("every family was opened"));
    db.flush_cfs_opt(&[&progress::family(db), &log, &state, &node], options)
}

impl RocksEngine {
    /// Starts a new WAL segment and a flush, if the current segment is long enough and earlier flushes have finished.
    pub(super) fn rotate_wal_segment_if_full(&self) -> Result<(), EngineError> {
        let Some(mut begun) = self.segment_begun.try_lock() else { return Ok(()) };
        let is_complete = self.options.is_wal_segment_full(self.wal.segment_bytes(), begun.elapsed());
        if is_complete && self.has_no_pending_flush()? && self.wal.try_start_next_segment() {
            *begun = Instant::now();
            self.start_background_flush()?;
        }
        Ok(())
    }

    /// Starts flushing all earlier writes, without waiting.
    pub(super) fn start_background_flush(&self) -> Result<(), EngineError> {
        let mut options = FlushOptions::default();
        options.set_wait(false);
        self.flush_with_options(&options)
    }

    /// Flushes all writes made before the call to SST files, and waits until that is done.
    pub(crate) fn flush(&self) -> Result<(), EngineError> {
        self.flush_with_options(&FlushOptions::default())
    }

    fn flush_with_options(&self, options: &FlushOptions) -> Result<(), EngineError> {
        flush_all_column_families(&self.db, options).map_err(|error| self.failed(&error))
    }

    /// True when no immutable memtable is waiting to be flushed.
    pub(super) fn has_no_pending_flush(&self) -> Result<bool, EngineError> {
        Ok(self.sum(NUM_IMMUTABLE_MEM_TABLE)? == 0)
    }

    /// Returns the write pressure, from the cache if the last measurement is recent. The pressure is determined by the
    /// worst of three backlogs: memtable bytes, L0 files, and bytes pending compaction.
    pub(super) fn cached_or_fresh_write_pressure(&self) -> f64 {
        let measured = *self.measured.lock();
        if measured.is_older_than(ASKED_AFTER) { self.measure_and_cache_pressure() } else { measured.pressure }
    }

    /// Measures the write pressure (how far flushes and compactions lag behind writes) and the disk space, unless
    /// the cached values are still recent.
    pub(super) fn measure_pressure_if_stale(&self) {
        if self.measured.lock().is_older_than(MEASURED_FOR) {
            self.measure_and_cache_pressure();
            self.measure_space();
        }
    }

    fn measure_and_cache_pressure(&self) -> f64 {
        // If RocksDB fails to report its backlog, assume a pressure of 0. The failure will still be noticed, because
        // the store's next write will fail too.
        let pressure = self.compute_write_pressure().unwrap_or(0.0);
        *self.measured.lock() = Measured { pressure, at: Some(Instant::now()) };
        pressure
    }

    fn compute_write_pressure(&self) -> Result<f64, EngineError> {
        let options = &self.options;
        let unflushed = self.sum(CUR_SIZE_ALL_MEM_TABLES)? + self.wal.buffered_bytes() as u64;
        let level_0 = self.sum(LEVEL_0_FILES)?;
        let uncompacted = self.sum(ESTIMATE_PENDING_COMPACTION_BYTES)?;
        let part = |value: u64, slow: u64, stop: u64| value.saturating_sub(slow) as f64 / (stop - slow).max(1) as f64;
        Ok(part(unflushed, options.slowdown_bytes, options.stop_bytes)
            .max(part(level_0, options.slowdown_files as u64, options.stop_files as u64))
            .max(part(uncompacted, options.slowdown_compaction_bytes, options.stop_compaction_bytes)))
    }

    /// Returns the sum of an integer RocksDB property over the `Log`, `State` and `Node` column families.
    pub(super) fn sum(&self, property: &CStr) -> Result<u64, EngineError> {
        let value = |family| self.db.property_int_value_cf(self.family(family), property);
        let values = Family::ALL.into_iter().map(|family| Ok(value(family)?.unwrap_or_default()));
        values.sum::<Result<u64, rocksdb::Error>>().map_err(|error| self.failed(&error))
    }
}
