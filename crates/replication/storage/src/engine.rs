//! The storage engine interface.

use std::sync::Arc;

use bytes::Bytes;

use crate::{Damage, DiskSpace, StagedSpace, WriteBatch};

/// A column family: a separate key space with its own memtable and compaction. All families share one write-ahead log.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Family {
    /// Raft log entries, votes and log metadata.
    Log,
    /// The state machine data of all Raft groups.
    State,
    /// This node's identity and the list of replicas that it hosts.
    Node,
}

impl Family {
    pub const ALL: [Family; 3] = [Family::Log, Family::State, Family::Node];

    pub fn name(self) -> &'static str {
        match self {
            Family::Log => "log",
            Family::State => "state",
            Family::Node => "node",
        }
    }
}

/// Keys from `from` (inclusive) to `to` (exclusive).
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct KeyRange {
    pub from: Vec<u8>,
    pub to: Vec<u8>,
}

/// Error of a storage operation. If `sync` fails with `Io`, it is unknown which writes are on disk, and the process
/// must stop.
#[derive(Debug, Clone, thiserror::Error)]
pub enum EngineError {
    #[error("storage i/o failed: {0}")]
    Io(String),
    /// Physical corruption: the data read differs from the data written. The code that detects the corruption reports
    /// it to [`Engine::damage`].
    #[error("stored data is damaged: {0}")]
    Damaged(String),
    /// The data is intact but cannot be decoded: a newer version or a bug wrote it. The store does not count as
    /// damaged, because rebuilding it from other replicas would bring back the same data.
    #[error("stored data has a form that this version does not know: {0}")]
    Foreign(String),
    /// A key passed to [`Staging::put`] is not in ascending order, or is outside the range being replaced. The staged
    /// data is unchanged.
    #[error("a pair cannot be staged: {0}")]
    Misplaced(&'static str),
    #[error("the data folder cannot be opened: {0}")]
    Open(String),
}

pub type Pairs<'a> = Box<dyn Iterator<Item = Result<(Bytes, Bytes), EngineError>> + 'a>;

/// Verifies one small piece of a store's files in each step, and yields the size of the piece.
pub type FileChecks = Box<dyn Iterator<Item = Result<u64, EngineError>> + Send>;

/// Read access to a consistent state of the store.
pub trait EngineView: Send + Sync {
    fn get(&self, family: Family, key: &[u8]) -> Result<Option<Bytes>, EngineError>;

    /// Returns the key-value pairs in `range`, in ascending key order.
    fn scan(&self, family: Family, range: KeyRange) -> Pairs<'_>;

    /// Returns the key-value pairs in `range`, in descending key order.
    fn scan_back(&self, family: Family, range: KeyRange) -> Pairs<'_>;

    /// Same as [`scan`](EngineView::scan), but does not fill the cache. For large one-time reads.
    fn scan_once(&self, family: Family, range: KeyRange) -> Pairs<'_> {
        self.scan(family, range)
    }
}

/// The key-value store of one node. All methods may block, so the caller must run them on a thread that is allowed to
/// block.
pub trait Engine: EngineView + 'static {
    /// Writes a batch atomically, after all earlier batches. The batch is readable when the call returns, but durable
    /// only after `sync`. The call waits for concurrent writes, but never for the disk.
    fn write(&self, batch: WriteBatch) -> Result<(), EngineError>;

    /// Returns the write pressure, a measure of how far flushes and compactions are behind. At 0, writes need no
    /// throttling. At 1 or more, writes should stop. The engine accepts every write regardless, so callers must apply
    /// the backpressure.
    fn pressure(&self) -> f64 {
        0.0
    }

    /// Makes all writes before this call durable, so that they survive a power cut.
    fn sync(&self) -> Result<(), EngineError>;

    /// Writes the deletions that are only in memory to the store's files, where [`Engine::collect_garbage`] finds them.
    /// Does nothing if there are few. Works in the background, and does not block reads or writes.
    fn reclaim(&self) -> Result<(), EngineError> {
        Ok(())
    }

    /// Starts, continues or stops the background work that frees the disk space of deleted data. Must be called every
    /// few seconds. Returns true while the engine copies large values. It copies until a later call stops it, so the
    /// caller must then call again soon.
    fn collect_garbage(&self) -> Result<bool, EngineError> {
        Ok(false)
    }

    /// Returns the free space and the reserve of the store's disk, or `None` if they are unknown. Never blocks. The
    /// engine accepts every write regardless, so callers must keep the reserve.
    fn disk_space(&self) -> Option<DiskSpace> {
        None
    }

    /// Sets the fixed part of the reserve, which otherwise follows the size of the disk. With 0, there is no reserve.
    fn set_disk_reserve(&self, _bytes: u64) {}

    /// Measures the disk, and must be called about every second. If space is short, writes all deletions to the store's
    /// files and returns true. The caller should then call [`Engine::collect_garbage`] at once.
    fn check_disk_space(&self) -> Result<bool, EngineError> {
        Ok(false)
    }

    /// Measures the disk, and has the space of deleted data freed early, although the reserve is not near. Returns true
    /// while the engine is still freeing the ranges that a [`Staging`] has replaced.
    fn make_space(&self) -> bool {
        false
    }

    /// Returns the space beyond the reserve that freeing `bytes` would gain. That is more if it lowers the reserve.
    fn gain_from_freeing(&self, bytes: u64) -> u64 {
        bytes
    }

    /// Begins to verify the stored bytes that a scan of all keys may not read, such as cached or deleted large values.
    /// The engine reports the damage that it finds.
    fn verify_files(self: Arc<Self>) -> Result<FileChecks, EngineError> {
        Ok(Box::new(std::iter::empty()))
    }

    /// Starts collecting the key-value pairs that will atomically replace the contents of `range`. The exclusive end
    /// `range.to` must be a key that is never stored, because an engine may treat it as inclusive when it checks for
    /// overlapping data.
    fn stage(self: Arc<Self>, family: Family, range: KeyRange) -> Result<Box<dyn Staging>, EngineError>;

    /// Returns a snapshot, which later writes do not change. While the snapshot is held, the old data that it reads
    /// stays on disk.
    fn snapshot(self: Arc<Self>) -> Arc<dyn EngineView>;

    /// Returns the object that receives corruption reports for this store. The engine itself reports the corruption
    /// that it detects. A caller must report any corruption that it finds in a value that it has read.
    fn damage(&self) -> &Damage;

    /// Estimates the disk space of each range, without reading its data. May leave out the newest writes, and count
    /// deleted data whose space is not free yet. The ranges must differ within their first three bytes.
    fn estimate_bytes(&self, _family: Family, ranges: &[KeyRange]) -> Vec<u64> {
        vec![0; ranges.len()]
    }

    /// Returns the memory that cached reads and unflushed writes take.
    fn cache_bytes(&self) -> u64 {
        0
    }

    /// Returns the engine's statistics, counted since the engine was opened.
    fn stats(&self) -> EngineStats;
}

/// Collects the new contents of key ranges. Readers see the new contents only after `install`. A drop or a crash
/// before `install` discards them.
pub trait Staging: Send {
    /// Adds a key-value pair. Keys must be added in ascending order and lie within the range being replaced. A key that
    /// breaks either rule is rejected, and the pairs added earlier are kept.
    fn put(&mut self, key: &[u8], value: &[u8]) -> Result<(), EngineError>;

    /// Adds a range that does not touch the earlier ones. The following pairs belong to it.
    fn begin_range(&mut self, range: KeyRange) -> Result<(), EngineError>;

    /// Returns the disk space that the pairs so far take.
    fn space(&self) -> StagedSpace;

    /// Writes out what is still buffered, after which no pair may be added. Like those of `put` and `begin_range`, an
    /// error leaves the store as it is.
    fn finish(&mut self) -> Result<(), EngineError> {
        Ok(())
    }

    /// Atomically replaces the key ranges with the staged key-value pairs. When the call returns, those pairs and all
    /// earlier writes are durable. Readers and crash recovery see either all old ranges or all new ranges. Snapshots
    /// taken earlier keep seeing the old ranges.
    ///
    /// There must be no concurrent writes to the ranges. After an error it is unknown which writes are on disk, as
    /// after a failed `sync`.
    fn install(self: Box<Self>) -> Result<(), EngineError> {
        self.install_except(&[])
    }

    /// Like [`Staging::install`], but leaves the `skipped` ranges as they are. At least one range must remain.
    fn install_except(self: Box<Self>, skipped: &[KeyRange]) -> Result<(), EngineError>;
}

/// Statistics of an engine, counted since the engine was opened.
#[derive(Debug, Clone, Default)]
pub struct EngineStats {
    pub syncs: u64,
    /// Bytes appended to the write-ahead log.
    pub wal_bytes: u64,
    pub families: Vec<FamilyStats>,
}

#[derive(Debug, Clone)]
pub struct FamilyStats {
    pub family: Family,
    /// Number of puts and deletes in this column family. The next field, `written_bytes`, is the total size of their
    /// keys and values.
    pub operations: u64,
    pub written_bytes: u64,
    /// Size of the family's live SST files and blob files.
    pub table_bytes: u64,
}
