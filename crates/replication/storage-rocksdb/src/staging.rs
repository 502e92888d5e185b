//! Replaces key ranges atomically by building SST files outside the database and ingesting them.
//!
//! Each file covers one part of a range and holds a range tombstone for exactly that part. The parts do not overlap
//! and together cover the range. A range tombstone hides older keys, but not the keys in its own file. RocksDB ingests
//! all files with one manifest record, so readers and crash recovery see either the old range or the new one.
//!
//! If the new contents are small, they are written as one write batch instead of being ingested. That is faster
//! and creates no file.
//!
//! Before an ingestion, the engine flushes all earlier writes, for two reasons:
//! - An ingestion is durable at once. Without the flush, a crash could keep the ingestion but lose earlier writes, such
//!   as Raft votes.
//! - Recovery replays unflushed WAL records. Without the flush, old writes to the range would overwrite the ingested
//!   keys.
//!
//! Files that a crash leaves in the staging folder are deleted when the store opens.

use std::fs;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use conclave_storage::{Engine, EngineError, Family, KeyRange, StagedKeyValidator, StagedSpace, Staging, WriteBatch};
use rocksdb::{ErrorKind, IngestExternalFileOptions, Options, SstFileWriter};
use self_cell::self_cell;

use crate::RocksEngine;
use crate::engine::Piece;
use crate::options::BLOCK_BYTES;

const FOLDER_NAME: &str = "staging";

/// Makes SST files grow with the amount of staged data. The size limit of a new file is at least the total size of the
/// finished files divided by this number. A large key range thus needs few files, which matters because ingesting each
/// file takes about half a millisecond.
const FILES: u64 = 16;

/// Number of attempts to flush the memtables and then ingest the SST files without blocking writers. An attempt fails
/// if keys near the ingested range were written since the flush. After this many failures, RocksDB is allowed to flush
/// during the ingestion, which blocks writers. In practice, two attempts have always been enough.
const FLUSH_ATTEMPTS: usize = 3;

/// Amount of staged data after which the engine measures its disk again.
const MEASURE_AFTER_BYTES: usize = 256 << 10;

/// Folder in which SST files are built. It is inside the store's folder, so that ingestion links the files instead of
/// copying them.
pub struct StagingFolder {
    path: PathBuf,
    next: AtomicU64,
}

impl StagingFolder {
    /// Returns the store's staging folder, after deleting any files that a crash left in it.
    pub fn emptied(store: &Path) -> Result<StagingFolder, EngineError> {
        let path = store.join(FOLDER_NAME);
        match fs::remove_dir_all(&path) {
            Err(error) if error.kind() != io::ErrorKind::NotFound => Err(failed("empty", &path, &error)),
            _ => Ok(StagingFolder { path, next: AtomicU64::new(0) }),
        }
    }

    fn create_numbered_subfolder(&self) -> Result<PathBuf, EngineError> {
        let path = self.path.join(self.next.fetch_add(1, Ordering::Relaxed).to_string());
        fs::create_dir_all(&path).map_err(|error| failed("create", &path, &error))?;
        Ok(path)
    }
}

fn failed(action: &str, path: &Path, error: &io::Error) -> EngineError {
    EngineError::Io(format!("cannot {action} {}: {error}", path.display()))
}

pub struct RocksStaging {
    engine: Arc<RocksEngine>,
    family: Family,
    /// Checks the keys of the last range.
    order: StagedKeyValidator,
    gathered: StagedData,
    unmeasured_bytes: usize,
}

/// The new contents of each range.
enum StagedData {
    /// Each batch deletes its whole range, and then puts the key-value pairs added so far.
    Batches { ranges: Vec<(KeyRange, WriteBatch)>, bytes: usize },
    /// Only the last range has an open file.
    Files(Vec<Files>),
}

impl RocksStaging {
    pub fn new(engine: Arc<RocksEngine>, family: Family, range: KeyRange) -> Self {
        let gathered = StagedData::Batches { ranges: vec![emptying(family, range.clone())], bytes: 0 };
        RocksStaging { engine, family, order: StagedKeyValidator::new(range), gathered, unmeasured_bytes: 0 }
    }

    fn continue_in_files(&mut self, batches: Vec<(KeyRange, WriteBatch)>) -> Result<(), EngineError> {
        self.gathered = StagedData::Files(Vec::new());
        for (range, batch) in batches {
            self.begin_range(range)?;
            for (key, value) in batch.operations().filter_map(|operation| operation.as_put()) {
                self.put(key, value)?;
            }
        }
        Ok(())
    }
}

fn emptying(family: Family, range: KeyRange) -> (KeyRange, WriteBatch) {
    let mut batch = WriteBatch::new();
    batch.delete_range(family, range.clone());
    (range, batch)
}

impl Staging for RocksStaging {
    fn put(&mut self, key: &[u8], value: &[u8]) -> Result<(), EngineError> {
        self.order.take(key)?;
        match &mut self.gathered {
            StagedData::Batches { ranges, bytes } => {
                ranges.last_mut().expect("a staging begins with a range").1.put(self.family, key, value);
                *bytes += key.len() + value.len();
                if *bytes > self.engine.options.staged_write_bytes {
                    let batches = std::mem::take(ranges);
                    self.continue_in_files(batches)?;
                }
                Ok(())
            }
            StagedData::Files(ranges) => {
                let lost = || EngineError::Io("an earlier write to the staging folder has failed".into());
                ranges.last_mut().ok_or_else(lost)?.put(&self.engine, key, value)?;
                self.unmeasured_bytes += key.len() + value.len();
                if self.unmeasured_bytes >= MEASURE_AFTER_BYTES {
                    self.unmeasured_bytes = 0;
                    self.engine.measure_space();
                }
                Ok(())
            }
        }
    }

    fn space(&self) -> StagedSpace {
        let StagedData::Files(ranges) = &self.gathered else { return StagedSpace::default() };
        let written_bytes = ranges.iter().map(Files::bytes).sum();
        let sst_bytes = ranges.iter().map(|files| files.bytes() - files.large_value_bytes(files.bytes())).sum();
        StagedSpace { written_bytes, reserve_bytes: self.engine.reserve().rise_with_sst_bytes(sst_bytes) }
    }

    fn finish(&mut self) -> Result<(), EngineError> {
        let StagedData::Files(ranges) = &mut self.gathered else { return Ok(()) };
        ranges.last_mut().map_or(Ok(()), |files| files.finish(&self.engine))
    }

    fn begin_range(&mut self, range: KeyRange) -> Result<(), EngineError> {
        self.order = StagedKeyValidator::new(range.clone());
        match &mut self.gathered {
            StagedData::Batches { ranges, .. } => ranges.push(emptying(self.family, range)),
            StagedData::Files(ranges) => {
                ranges.last_mut().map_or(Ok(()), |files| files.finish(&self.engine))?;
                ranges.push(Files::begin(&self.engine, self.family, range)?);
            }
        }
        Ok(())
    }

    fn install_except(self: Box<Self>, skipped: &[KeyRange]) -> Result<(), EngineError> {
        let RocksStaging { engine, family, gathered, .. } = *self;
        match gathered {
            StagedData::Batches { ranges, .. } => {
                let mut whole = WriteBatch::new();
                let kept = ranges.into_iter().filter(|(range, _)| !skipped.contains(range));
                kept.for_each(|(_, batch)| whole.append(batch));
                engine.write(whole)?;
                engine.sync()
            }
            StagedData::Files(mut ranges) => {
                ranges.last_mut().map_or(Ok(()), |files| files.finish(&engine))?;
                ranges.retain(|files| !skipped.contains(&files.range));
                let bytes = ranges.iter().map(Files::bytes).sum();
                let pieces = ranges.iter().flat_map(Files::pieces).collect();
                engine.ingest_within_space(family, bytes, pieces, || engine.ingest(family, &ranges))
            }
        }
    }
}

impl RocksEngine {
    fn ingest(&self, family: Family, ranges: &[Files]) -> Result<(), EngineError> {
        let paths: Vec<&Path> = ranges.iter().flat_map(|files| &files.closed).map(|closed| &*closed.path).collect();
        let mut options = IngestExternalFileOptions::default();
        options.set_move_files(true);
        let mut ingested = Ok(());
        for attempt in 0..=FLUSH_ATTEMPTS {
            // Flush before ingesting. If a memtable held keys in the range, RocksDB would have to flush it during the
            // ingestion, which blocks all writers.
            self.flush()?;
            options.set_allow_blocking_flush(attempt == FLUSH_ATTEMPTS);
            ingested = self.db.ingest_external_file_cf_opts(self.family(family), &options, paths.clone());
            if !ingested.as_ref().is_err_and(is_flush_required_error) {
                break;
            }
        }
        ingested.map_err(|error| self.failed(&error))?;
        // The ingestion added a record to RocksDB's manifest. Write the manifest's new length to the `SYNCED` file, so
        // that the next start can detect the loss of that record.
        self.record_synced_positions(0)
    }
}

fn is_flush_required_error(error: &rocksdb::Error) -> bool {
    error.kind() == ErrorKind::InvalidArgument && error.as_ref().contains("requires flush")
}

self_cell!(
    /// An SST file writer together with its options, which must outlive it.
    struct SstWriterWithOptions {
        owner: Options,
        #[covariant]
        dependent: SstFileWriter,
    }
);

/// The SST files that are being built to replace one key range. Dropping this value deletes the files, except those
/// that RocksDB has already ingested.
struct Files {
    folder: PathBuf,
    family: Family,
    range: KeyRange,
    closed: Vec<FinishedSstFile>,
    closed_bytes: u64,
    /// Size of all pairs before compression, and of those among them with large values.
    pair_bytes: u64,
    large_pair_bytes: u64,
    open: Option<UnfinishedSstFile>,
}

struct UnfinishedSstFile {
    from: Vec<u8>,
    path: PathBuf,
    writer: SstWriterWithOptions,
}

/// A finished SST file and the part of the key range that it covers.
struct FinishedSstFile {
    part: KeyRange,
    bytes: u64,
    path: PathBuf,
}

impl Files {
    fn begin(engine: &RocksEngine, family: Family, range: KeyRange) -> Result<Files, EngineError> {
        let folder = engine.staging.create_numbered_subfolder()?;
        let mut files = Files {
            folder,
            family,
            range: range.clone(),
            closed: Vec::new(),
            closed_bytes: 0,
            pair_bytes: 0,
            large_pair_bytes: 0,
            open: None,
        };
        files.open(engine, &range.from)?;
        Ok(files)
    }

    fn bytes(&self) -> u64 {
        let open = self.open.as_ref().map(|open| open.writer.with_dependent(|_, writer| writer.file_size()));
        self.closed_bytes + open.unwrap_or(0)
    }

    /// Estimates the part of `file_bytes` that a compaction moves to blob files.
    fn large_value_bytes(&self, file_bytes: u64) -> u64 {
        (u128::from(file_bytes) * u128::from(self.large_pair_bytes) / u128::from(self.pair_bytes.max(1))) as u64
    }

    fn pieces(&self) -> impl Iterator<Item = Piece> {
        self.closed
            .iter()
            .map(|file| Piece { range: file.part.clone(), large_value_bytes: self.large_value_bytes(file.bytes) })
    }

    fn put(&mut self, engine: &RocksEngine, key: &[u8], value: &[u8]) -> Result<(), EngineError> {
        let bytes = (key.len() + value.len()) as u64;
        self.pair_bytes += bytes;
        self.large_pair_bytes += if value.len() >= BLOCK_BYTES { bytes } else { 0 };
        let full = self.open.as_ref().is_none_or(|open| {
            let limit = engine.options.staged_file_bytes.max(self.closed_bytes / FILES);
            open.writer.with_dependent(|_, writer| writer.file_size()) >= limit
        });
        if full {
            self.close(engine, key)?;
            self.open(engine, key)?;
        }
        let open = self.open.as_mut().expect("opened above");
        let put = open.writer.with_dependent_mut(|_, writer| writer.put(key, value));
        put.map_err(|error| engine.failed(&error))
    }

    fn open(&mut self, engine: &RocksEngine, from: &[u8]) -> Result<(), EngineError> {
        let path = self.folder.join(format!("{:06}.sst", self.closed.len()));
        let mut options = engine.options.column_family_options(self.family, &engine.caches);
        // Sync incrementally, so that the file's final sync is short.
        options.set_bytes_per_sync(engine.options.bytes_per_sync);
        let writer = SstWriterWithOptions::new(options, |options| SstFileWriter::create(options));
        let opened = writer.with_dependent(|_, writer| writer.open(&path));
        opened.map_err(|error| engine.failed(&error))?;
        self.open = Some(UnfinishedSstFile { from: from.to_vec(), path, writer });
        Ok(())
    }

    /// Finishes and syncs the open file, which covers the keys up to `to`.
    fn close(&mut self, engine: &RocksEngine, to: &[u8]) -> Result<(), EngineError> {
        let Some(mut open) = self.open.take() else { return Ok(()) };
        let finished = open.writer.with_dependent_mut(|_, writer| {
            writer.delete_range(&open.from[..], to)?;
            writer.finish()?;
            Ok(writer.file_size())
        });
        let bytes = finished.map_err(|error: rocksdb::Error| engine.failed(&error))?;
        self.closed_bytes += bytes;
        let part = KeyRange { from: open.from, to: to.to_vec() };
        self.closed.push(FinishedSstFile { part, bytes, path: open.path });
        Ok(())
    }

    fn finish(&mut self, engine: &RocksEngine) -> Result<(), EngineError> {
        let range = self.range.clone();
        self.close(engine, &range.to)?;
        self.assert_files_cover_range_without_overlap(&range);
        Ok(())
    }

    /// Asserts that the files cover the range without overlap. Overlapping files would silently hide each other's keys.
    fn assert_files_cover_range_without_overlap(&self, range: &KeyRange) {
        let mut next = &range.from;
        for FinishedSstFile { part, .. } in &self.closed {
            assert!(*next == part.from && part.from < part.to, "staged files follow each other");
            next = &part.to;
        }
        assert!(*next == range.to, "staged files stand for the whole range");
    }
}

impl Drop for Files {
    fn drop(&mut self) {
        self.open = None;
        // Ignore errors: any files left behind are removed the next time the store opens.
        let _ = fs::remove_dir_all(&self.folder);
    }
}
