//! Implements [`Engine`] on RocksDB.
//!
//! A batch is written to RocksDB's memtables and to our own write-ahead log ([`wal`]) under one lock, so both get the
//! batches in the same order. With each batch, RocksDB also stores the number of the batch's WAL record ([`progress`]).
//! The memtables of all column families are flushed together ([`flush`]). The SST files therefore hold exactly the
//! writes up to one WAL record, and startup replays the records after it.
//!
//! Invariant: a write waits only for other writes, never for a flush, compaction or sync. When flushes or compactions
//! fall behind, the host throttles clients instead, based on [`Engine::pressure`].

mod blob_scrub;
mod compaction;
mod flush;
mod garbage;
mod progress;
mod reads;
mod settling;
mod sizes;
mod space;

use std::io::ErrorKind;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Instant;

use conclave_storage::{
    Damage, DiskSpace, Engine, EngineError, EngineStats, EngineView, Family, FamilyStats, FileChecks, KeyRange,
    Operation, Staging, WriteBatch,
};
use parking_lot::Mutex;
use rocksdb::properties::{CURRENT_SUPER_VERSION_NUMBER, NUM_DELETES_ACTIVE_MEM_TABLE};
use rocksdb::{ColumnFamily, DB, FlushOptions, ReadOptions, WriteOptions};

use self::blob_scrub::BlobScrub;
use self::compaction::CompactionSettings;
use self::flush::Measured;
use self::garbage::GarbageCollection;
use self::reads::RocksSnapshotView;
pub(crate) use self::settling::Piece;
use self::settling::Settling;
use self::sizes::Sizes;
use self::space::SpaceState;
use crate::RocksOptions;
use crate::blob_files;
use crate::caches::Caches;
use crate::errors::{convert_open_error, failed};
use crate::manifest::{self, Manifest};
use crate::staging::{RocksStaging, StagingFolder};
use crate::synced_sequence::{Synced, SyncedPositionFile};
use crate::wal::{self, Wal};

/// Minimum number of deletions in a memtable for which `reclaim` starts a flush.
const RECLAIMED_DELETIONS: u64 = 512;

/// Maximum overhead of one operation in a RocksDB batch: its kind, column family and two lengths of up to five bytes.
const RECORD_OVERHEAD_BYTES: usize = 12;
/// Size of a RocksDB batch header: sequence number and count.
const BATCH_OVERHEAD_BYTES: usize = 12;

/// One node's database.
pub struct RocksEngine {
    pub(crate) db: DB,
    pub(crate) options: RocksOptions,
    pub(crate) caches: Caches,
    pub(crate) staging: StagingFolder,
    wal: Wal,
    /// Write options that disable RocksDB's own WAL.
    write_options: WriteOptions,
    point_read_options: ReadOptions,
    /// Time at which the current WAL segment was started. The thread that starts the next segment holds this lock.
    segment_begun: Mutex<Instant>,
    measured: Mutex<Measured>,
    space: Mutex<SpaceState>,
    sizes: Sizes,
    settling: Settling,
    compaction: Mutex<CompactionSettings>,
    garbage_collection: Mutex<GarbageCollection>,
    /// True once RocksDB has rejected a write that this engine had already appended to the WAL.
    failed: AtomicBool,
    synced: Mutex<SyncedPositionRecorder>,
    damage: Arc<Damage>,
    syncs: AtomicU64,
    wal_bytes: AtomicU64,
    /// Write counters for each column family.
    written: [Written; Family::ALL.len()],
}

/// Records in the `SYNCED` file how much of the WAL and of RocksDB's manifest is durable.
struct SyncedPositionRecorder {
    record: SyncedPositionFile,
    manifest: Manifest,
    /// Result of `RocksEngine::version` when the manifest was last read. The manifest is read again only after that
    /// number has changed.
    version: Option<u64>,
}

#[derive(Default)]
struct Written {
    operations: AtomicU64,
    bytes: AtomicU64,
}

impl RocksEngine {
    /// True if `folder` contains a database. Unlike `open`, never creates one.
    pub fn exists(folder: &Path) -> Result<bool, EngineError> {
        match manifest::has_database(folder) {
            Err(error) if error.kind() == ErrorKind::NotFound => Ok(false),
            found => found.map_err(|error| EngineError::Open(format!("cannot read {}: {error}", folder.display()))),
        }
    }

    /// Opens the database in `folder`, or creates one there.
    ///
    /// Fails with [`EngineError::Damaged`] if its files lost synced data or fail their checksums. Such a folder must
    /// not be used again, and the node's replicas need new ids. Other errors do not imply that the folder's contents
    /// are damaged.
    pub fn open(folder: &Path, options: RocksOptions, damage: Arc<Damage>) -> Result<Self, EngineError> {
        check_cpu_features()?;
        std::fs::create_dir_all(folder)
            .map_err(|error| EngineError::Open(format!("cannot create {}: {error}", folder.display())))?;
        let options = options.fitted_to_disk(space::measure_disk(folder).map_or(u64::MAX, |disk| disk.disk_bytes));
        let record = SyncedPositionFile::open(folder)?;
        let caches = Caches::new(&options);
        let database = options.database(&caches.blocks);
        let families = Family::ALL.map(|family| options.family(family, &caches));
        let families = families.into_iter().chain([options.last_wal_record_column_family()]);
        let db =
            DB::open_cf_descriptors(&database, folder, families).map_err(|error| convert_open_error(folder, &error))?;
        blob_files::check(folder, || garbage::list_blob_files(&db).map_err(|error| failed(&error)))?;
        let mut write_options = WriteOptions::default();
        write_options.disable_wal(true);
        let found = wal::WalFiles::read(folder)?;
        let records = found.replay(progress::flushed(&db)?, |number, batch| {
            let mut writes = rocksdb::WriteBatch::from_data(batch);
            progress::add(&mut writes, number);
            db.write_opt(writes, &write_options).map_err(|error| failed(&error))
        })?;
        record.check(records)?;
        flush::flush_all_column_families(&db, &FlushOptions::default()).map_err(|error| failed(&error))?;
        // Empty the folder of half-built SST files only after opening the database. Opening takes RocksDB's file lock,
        // which proves that no other process is using those files.
        let staging = StagingFolder::emptied(folder)?;
        let manifest = Manifest::follow(folder)
            .map_err(|error| EngineError::Io(format!("the manifest in {}: {error}", folder.display())))?;
        let engine = RocksEngine {
            db,
            compaction: Mutex::new(CompactionSettings::new(&options)),
            options,
            caches,
            staging,
            wal: found.begin(records)?,
            write_options,
            point_read_options: ReadOptions::default(),
            segment_begun: Mutex::new(Instant::now()),
            measured: Mutex::default(),
            space: Mutex::default(),
            sizes: Sizes::default(),
            settling: Settling::default(),
            garbage_collection: Mutex::default(),
            failed: AtomicBool::new(false),
            synced: Mutex::new(SyncedPositionRecorder { record, manifest, version: None }),
            damage,
            syncs: AtomicU64::new(0),
            wal_bytes: AtomicU64::new(0),
            written: Default::default(),
        };
        // RocksDB wrote a new manifest while opening. Record that manifest in the `SYNCED` file.
        engine.record_synced_positions(records)?;
        engine.measure_space();
        engine.count_blobs()?;
        Ok(engine)
    }

    pub(crate) fn family(&self, family: Family) -> &ColumnFamily {
        self.db.cf_handle(family.name()).expect("every family was opened")
    }

    /// Converts a RocksDB error to an `EngineError`. If the error means corrupt or missing data, also reports the store
    /// as damaged.
    pub(crate) fn failed(&self, error: &rocksdb::Error) -> EngineError {
        let error = failed(error);
        if let EngineError::Damaged(reason) = &error {
            self.damage.report(reason);
        }
        error
    }

    /// Writes two positions to the `SYNCED` file: the number of synced WAL records (`sequence`), and the current length
    /// of RocksDB's manifest.
    pub(crate) fn record_synced_positions(&self, sequence: u64) -> Result<(), EngineError> {
        let failed = |error| EngineError::Io(format!("recording what is synced: {error}"));
        let mut synced = self.synced.lock();
        let version = Some(self.version()?);
        let manifest = match synced.version == version {
            true => synced.manifest.known(),
            false => synced.manifest.mark().map_err(failed)?,
        };
        synced.version = version;
        synced.record.record(Synced { sequence, manifest }).map_err(failed)
    }

    /// Returns a number that increases whenever the set of SST files changes. Each sync of the WAL records the length
    /// of RocksDB's manifest, and looks that length up again only if this number has changed. At a thousand syncs a
    /// second, a lookup for every sync would be costly.
    fn version(&self) -> Result<u64, EngineError> {
        let version = |family| self.db.property_int_value_cf(self.family(family), CURRENT_SUPER_VERSION_NUMBER);
        let versions = Family::ALL.into_iter().map(|family| Ok(version(family)?.unwrap_or_default()));
        versions.sum::<Result<u64, rocksdb::Error>>().map_err(|error| self.failed(&error))
    }

    fn translated(&self, batch: &WriteBatch) -> rocksdb::WriteBatch {
        let families = Family::ALL.map(|family| self.family(family));
        let mut writes = rocksdb::WriteBatch::with_capacity_bytes(max_rocksdb_batch_bytes(batch));
        for operation in batch {
            match operation {
                Operation::Put { family, key, value } => writes.put_cf(&families[family as usize], key, value),
                Operation::Delete { family, key } => writes.delete_cf(&families[family as usize], key),
                // `Engine` defines a range with `from >= to` as empty. Skip the deletion, because RocksDB would reject
                // an inverted range.
                Operation::DeleteRange { from, to, .. } if from >= to => {}
                Operation::DeleteRange { family, from, to } => {
                    writes.delete_range_cf(&families[family as usize], from, to);
                }
            }
        }
        writes
    }

    fn fail_if_earlier_write_failed(&self) -> Result<(), EngineError> {
        match self.failed.load(Ordering::SeqCst) {
            true => Err(EngineError::Io("the store refused a write before".to_owned())),
            false => Ok(()),
        }
    }

    fn count(&self, batch: &WriteBatch, wal_bytes: usize) {
        let mut counted = [(0, 0); Family::ALL.len()];
        for operation in batch {
            let (operations, bytes) = &mut counted[operation.family() as usize];
            *operations += 1;
            *bytes += operation.bytes() as u64;
        }
        for (written, (operations, bytes)) in self.written.iter().zip(counted) {
            written.operations.fetch_add(operations, Ordering::Relaxed);
            written.bytes.fetch_add(bytes, Ordering::Relaxed);
        }
        self.wal_bytes.fetch_add(wal_bytes as u64, Ordering::Relaxed);
    }
}

impl Engine for RocksEngine {
    fn write(&self, batch: WriteBatch) -> Result<(), EngineError> {
        if batch.is_empty() {
            return Ok(());
        }
        let mut writes = self.translated(&batch);
        let bytes = writes.size_in_bytes();
        let mut tail = self.wal.lock_end_of_wal();
        // Check for an earlier failure while holding the WAL lock. If RocksDB rejected an earlier write, accepting this
        // one would leave a gap in the sequence of writes.
        self.fail_if_earlier_write_failed()?;
        let number = self.wal.add(&mut tail, writes.data());
        progress::add(&mut writes, number);
        if let Err(error) = self.db.write_opt(writes, &self.write_options) {
            self.failed.store(true, Ordering::SeqCst);
            return Err(self.failed(&error));
        }
        self.wal.unlock_and_write_large_buffer(tail)?;
        self.count(&batch, bytes);
        Ok(())
    }

    fn sync(&self) -> Result<(), EngineError> {
        self.fail_if_earlier_write_failed()?;
        let records = self.wal.sync()?;
        self.record_synced_positions(records)?;
        self.syncs.fetch_add(1, Ordering::Relaxed);
        self.measure_pressure_if_stale();
        self.rotate_wal_segment_if_full()
    }

    fn pressure(&self) -> f64 {
        self.cached_or_fresh_write_pressure()
    }

    /// Flushes the memtables if the memtable of the `State` family holds many tombstones. Tombstones are too small to
    /// cause a flush by their size, so they could stay in the memtable indefinitely. Compaction sees tombstones only in
    /// SST files. Once they are flushed, `collect_garbage` starts a compaction that frees the deleted data.
    fn reclaim(&self) -> Result<(), EngineError> {
        let state = self.family(Family::State);
        let deletions = self.db.property_int_value_cf(state, NUM_DELETES_ACTIVE_MEM_TABLE);
        let deletions = deletions.map_err(|error| self.failed(&error))?.unwrap_or(0);
        if deletions < RECLAIMED_DELETIONS {
            return Ok(());
        }
        self.start_background_flush()
    }

    fn collect_garbage(&self) -> Result<bool, EngineError> {
        // The two steps are independent, so the second runs even if the first fails.
        let compaction = self.adjust_compaction_to_tombstones();
        compaction.and(self.adjust_garbage_collection())
    }

    fn disk_space(&self) -> Option<DiskSpace> {
        self.estimated_space()
    }

    fn set_disk_reserve(&self, bytes: u64) {
        *self.space.lock() = SpaceState::with_reserve(bytes);
        self.measure_space();
    }

    fn check_disk_space(&self) -> Result<bool, EngineError> {
        let has_settled = self.settle()?;
        self.count_blobs()?;
        Ok(self.free_space_if_short()? || has_settled)
    }

    fn make_space(&self) -> bool {
        self.measure_space();
        self.hurry();
        self.settling.is_busy()
    }

    fn gain_from_freeing(&self, bytes: u64) -> u64 {
        bytes + self.reserve().fall_with_free_bytes(bytes)
    }

    fn verify_files(self: Arc<Self>) -> Result<FileChecks, EngineError> {
        Ok(Box::new(BlobScrub::begin(self)?))
    }

    fn stage(self: Arc<Self>, family: Family, range: KeyRange) -> Result<Box<dyn Staging>, EngineError> {
        Ok(Box::new(RocksStaging::new(self, family, range)))
    }

    fn snapshot(self: Arc<Self>) -> Arc<dyn EngineView> {
        Arc::new(RocksSnapshotView::of(self))
    }

    fn damage(&self) -> &Damage {
        &self.damage
    }

    fn estimate_bytes(&self, family: Family, ranges: &[KeyRange]) -> Vec<u64> {
        self.estimate_ranges(family, ranges)
    }

    fn cache_bytes(&self) -> u64 {
        self.caches.used_bytes()
    }

    fn stats(&self) -> EngineStats {
        let file_bytes = |family: &ColumnFamily| self.store_size(family).unwrap_or_default().total_bytes();
        let families = Family::ALL.map(|family| {
            let written = &self.written[family as usize];
            // The engine keeps the number of the last WAL record in a column family of its own. Report that family's
            // size as part of `Family::Node`.
            let own_bytes = if family == Family::Node { file_bytes(progress::family(&self.db)) } else { 0 };
            FamilyStats {
                family,
                operations: written.operations.load(Ordering::Relaxed),
                written_bytes: written.bytes.load(Ordering::Relaxed),
                table_bytes: file_bytes(self.family(family)) + own_bytes,
            }
        });
        EngineStats {
            syncs: self.syncs.load(Ordering::Relaxed),
            wal_bytes: self.wal_bytes.load(Ordering::Relaxed),
            families: families.to_vec(),
        }
    }
}

impl Drop for RocksEngine {
    /// Flushes the memtables and leaves an empty WAL, so that the next start has nothing to replay.
    fn drop(&mut self) {
        // Errors are ignored, because the next start recovers from the WAL.
        let _ = self.sync().and_then(|()| self.flush()).and_then(|()| self.wal.close());
    }
}

/// Returns an upper bound for the size of the RocksDB batch that holds `batch` and the number of its WAL record. If the
/// buffer were too small, RocksDB would copy the whole batch to make room, while other writers wait for the WAL lock.
fn max_rocksdb_batch_bytes(batch: &WriteBatch) -> usize {
    BATCH_OVERHEAD_BYTES + batch.bytes() + progress::KEY_AND_VALUE_BYTES + (batch.len() + 1) * RECORD_OVERHEAD_BYTES
}

/// Rejects CPUs without SSE4.2 or PCLMULQDQ. `cargo xtask` compiles RocksDB's CRC-32C for these instructions, and
/// RocksDB does not check for them at run time.
fn check_cpu_features() -> Result<(), EngineError> {
    #[cfg(target_arch = "x86_64")]
    if !(is_x86_feature_detected!("sse4.2") && is_x86_feature_detected!("pclmulqdq")) {
        let why = "this processor lacks SSE4.2 or PCLMULQDQ, which the store's checksums need; \
                   any x86-64 server since 2010 has both (a virtual machine may hide them)";
        return Err(EngineError::Open(why.to_owned()));
    }
    Ok(())
}

#[cfg(test)]
mod tests;
