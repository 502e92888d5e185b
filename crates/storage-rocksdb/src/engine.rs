//! The database as an [`Engine`].
//!
//! A batch goes to RocksDB, which keeps it in memtables, and to the write-ahead log ([`wal`]), both in one turn: so both
//! have one order. Beside each batch RocksDB gets the number of its record ([`progress`]). The memtables of all families are
//! flushed together ([`flush`]), so SST files hold everything up to one record, and a start applies the records behind it.
//!
//! Invariant: a write waits for other writes and for nothing else: no flush, no compaction, no sync. What clients send is
//! slowed before it gets here, by [`Engine::pressure`].

mod flush;
mod progress;
mod reads;

use std::io::ErrorKind;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Instant;

use conclave_storage::{
    Damage, Engine, EngineError, EngineStats, EngineView, Family, FamilyStats, KeyRange, Operation, Staging, WriteBatch,
};
use parking_lot::Mutex;
use rocksdb::properties::{CURRENT_SUPER_VERSION_NUMBER, LIVE_SST_FILES_SIZE, NUM_DELETES_ACTIVE_MEM_TABLE};
use rocksdb::{Cache, ColumnFamily, DB, FlushOptions, WriteOptions};

use self::flush::Measured;
use self::reads::RocksView;
use crate::RocksOptions;
use crate::errors::{failed, open_failed};
use crate::manifest::{self, Manifest};
use crate::staging::{RocksStaging, StagingFolder};
use crate::synced_sequence::{Synced, SyncedSequence};
use crate::wal::{self, Wal};

/// Deletions in a memtable that are worth a flush when space is given back.
const RECLAIMED_DELETIONS: u64 = 512;

/// Of a record in RocksDB's batch: its kind, its family and two lengths, where keys and values are small.
const RECORD_OVERHEAD_BYTES: usize = 5;
/// Of a batch: sequence number and count.
const BATCH_OVERHEAD_BYTES: usize = 12;

/// One node's database.
pub struct RocksEngine {
    pub(crate) db: DB,
    pub(crate) options: RocksOptions,
    pub(crate) cache: Cache,
    pub(crate) staging: StagingFolder,
    wal: Wal,
    /// Without a log of RocksDB's own.
    write_options: WriteOptions,
    /// Start of the log's present segment. Locked while a segment is ended.
    segment_begun: Mutex<Instant>,
    measured: Mutex<Measured>,
    /// RocksDB refused a write, whose record the log has all the same.
    failed: AtomicBool,
    synced: Mutex<SyncedMark>,
    damage: Arc<Damage>,
    syncs: AtomicU64,
    wal_bytes: AtomicU64,
    /// By family.
    written: [Written; Family::ALL.len()],
}

/// The record of what is synced, and where the next one is taken from.
struct SyncedMark {
    record: SyncedSequence,
    manifest: Manifest,
    /// The tables' version that the manifest was looked at for.
    version: Option<u64>,
}

#[derive(Default)]
struct Written {
    operations: AtomicU64,
    bytes: AtomicU64,
}

impl RocksEngine {
    /// Whether there is a database in `folder`; opening would make one where there is none.
    pub fn exists(folder: &Path) -> Result<bool, EngineError> {
        match manifest::has_database(folder) {
            Err(error) if error.kind() == ErrorKind::NotFound => Ok(false),
            found => found.map_err(|error| EngineError::Open(format!("cannot read {}: {error}", folder.display()))),
        }
    }

    /// Opens the database in `folder`, or makes one there.
    ///
    /// Fails with [`EngineError::Damaged`] when the database is not the one that was synced: its log, manifest or tables
    /// lost something or fail their checksums. Such a folder must not be used again, and the node's replicas need new
    /// ids. Any other error says nothing against the folder's contents.
    pub fn open(folder: &Path, options: RocksOptions, damage: Arc<Damage>) -> Result<Self, EngineError> {
        check_processor()?;
        std::fs::create_dir_all(folder)
            .map_err(|error| EngineError::Open(format!("cannot create {}: {error}", folder.display())))?;
        let record = SyncedSequence::open(folder)?;
        let cache = Cache::new_lru_cache(options.block_cache_bytes);
        let database = options.database(&cache);
        let families = Family::ALL.map(|family| options.family(family, &cache));
        let families = families.into_iter().chain([options.progress_family()]);
        let db = DB::open_cf_descriptors(&database, folder, families).map_err(|error| open_failed(folder, &error))?;
        let mut write_options = WriteOptions::default();
        write_options.disable_wal(true);
        let found = wal::Found::read(folder)?;
        let records = found.replay(progress::flushed(&db)?, |number, batch| {
            let mut writes = rocksdb::WriteBatch::from_data(batch);
            progress::add(&mut writes, number);
            db.write_opt(writes, &write_options).map_err(|error| failed(&error))
        })?;
        record.check(records)?;
        flush::flush_all(&db, &FlushOptions::default()).map_err(|error| failed(&error))?;
        // Only the process that holds the database may empty it.
        let staging = StagingFolder::emptied(folder)?;
        let manifest = Manifest::follow(folder)
            .map_err(|error| EngineError::Io(format!("the manifest in {}: {error}", folder.display())))?;
        let engine = RocksEngine {
            db,
            options,
            cache,
            staging,
            wal: found.begin(records)?,
            write_options,
            segment_begun: Mutex::new(Instant::now()),
            measured: Mutex::default(),
            failed: AtomicBool::new(false),
            synced: Mutex::new(SyncedMark { record, manifest, version: None }),
            damage,
            syncs: AtomicU64::new(0),
            wal_bytes: AtomicU64::new(0),
            written: Default::default(),
        };
        // From here on the manifest that opening has just written is known.
        engine.record_synced(records)?;
        Ok(engine)
    }

    pub(crate) fn family(&self, family: Family) -> &ColumnFamily {
        self.db.cf_handle(family.name()).expect("every family was opened")
    }

    /// Says what an error of RocksDB means, and reports it if that is damage.
    pub(crate) fn failed(&self, error: &rocksdb::Error) -> EngineError {
        let error = failed(error);
        if let EngineError::Damaged(reason) = &error {
            self.damage.report(reason);
        }
        error
    }

    /// Notes that the first `sequence` records of the log are synced, and how far the manifest reaches.
    pub(crate) fn record_synced(&self, sequence: u64) -> Result<(), EngineError> {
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

    /// A number that rises with each change of the tables: what the manifest lists. Looking at its file costs more, and
    /// there may be a thousand syncs a second.
    fn version(&self) -> Result<u64, EngineError> {
        let version = |family| self.db.property_int_value_cf(self.family(family), CURRENT_SUPER_VERSION_NUMBER);
        let versions = Family::ALL.into_iter().map(|family| Ok(version(family)?.unwrap_or_default()));
        versions.sum::<Result<u64, rocksdb::Error>>().map_err(|error| self.failed(&error))
    }

    fn translated(&self, batch: &WriteBatch) -> rocksdb::WriteBatch {
        let families = Family::ALL.map(|family| self.family(family));
        let capacity = BATCH_OVERHEAD_BYTES + batch.bytes() + batch.len() * RECORD_OVERHEAD_BYTES;
        let mut writes = rocksdb::WriteBatch::with_capacity_bytes(capacity);
        for operation in batch {
            match operation {
                Operation::Put { family, key, value } => writes.put_cf(&families[family as usize], key, value),
                Operation::Delete { family, key } => writes.delete_cf(&families[family as usize], key),
                // RocksDB takes an inverted range for an error; the port says that it holds nothing.
                Operation::DeleteRange { from, to, .. } if from >= to => {}
                Operation::DeleteRange { family, from, to } => {
                    writes.delete_range_cf(&families[family as usize], from, to);
                }
            }
        }
        writes
    }

    fn check_usable(&self) -> Result<(), EngineError> {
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
        let mut tail = self.wal.turn();
        // Within the turn: a write behind one that RocksDB refused would leave a hole.
        self.check_usable()?;
        let number = self.wal.add(&mut tail, writes.data());
        progress::add(&mut writes, number);
        if let Err(error) = self.db.write_opt(writes, &self.write_options) {
            self.failed.store(true, Ordering::SeqCst);
            return Err(self.failed(&error));
        }
        self.wal.end_turn(tail)?;
        self.count(&batch, bytes);
        Ok(())
    }

    fn sync(&self) -> Result<(), EngineError> {
        self.check_usable()?;
        let records = self.wal.sync()?;
        self.record_synced(records)?;
        self.syncs.fetch_add(1, Ordering::Relaxed);
        self.update_pressure();
        self.end_long_segment()
    }

    fn pressure(&self) -> f64 {
        self.measured_pressure()
    }

    /// Deletions are small, so those of much data can stay in a memtable for good, where no compaction sees them. In an SST
    /// file of their own they are compacted at once with what they delete ([`RocksOptions::state_deleted_part`]).
    fn reclaim(&self) -> Result<(), EngineError> {
        let state = self.family(Family::State);
        let deletions = self.db.property_int_value_cf(state, NUM_DELETES_ACTIVE_MEM_TABLE);
        let deletions = deletions.map_err(|error| self.failed(&error))?.unwrap_or(0);
        if deletions < RECLAIMED_DELETIONS {
            return Ok(());
        }
        self.begin_flush()
    }

    fn stage(self: Arc<Self>, family: Family, range: KeyRange) -> Result<Box<dyn Staging>, EngineError> {
        Ok(Box::new(RocksStaging::new(self, family, range)))
    }

    fn snapshot(self: Arc<Self>) -> Arc<dyn EngineView> {
        Arc::new(RocksView::of(self))
    }

    fn damage(&self) -> &Damage {
        &self.damage
    }

    fn stats(&self) -> EngineStats {
        let file_bytes = |family: &ColumnFamily| {
            self.db.property_int_value_cf(&family, LIVE_SST_FILES_SIZE).ok().flatten().unwrap_or(0)
        };
        let families = Family::ALL.map(|family| {
            let written = &self.written[family as usize];
            // What the store keeps about itself counts as the node's.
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
    /// Leaves a log that holds nothing: version 0.1.0 applies all of it again, also over a range that was replaced since.
    fn drop(&mut self) {
        // What cannot be done now the next start does.
        let _ = self.sync().and_then(|()| self.flush()).and_then(|()| self.wal.close());
    }
}

/// Refuses the processors that version 0.1.0 refuses, whose RocksDB was built for these instructions. Today only the checksums
/// of the log use one of them, and do without it where it is missing.
fn check_processor() -> Result<(), EngineError> {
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
