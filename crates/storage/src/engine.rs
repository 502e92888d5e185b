//! The storage engine interface.

use std::sync::Arc;

use bytes::Bytes;

use crate::{Damage, WriteBatch};

/// A column family: a separate key space with its own memtable and compaction. All families share one write-ahead log.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Family {
    /// Raft log entries, votes and log metadata.
    Log,
    /// State of all groups.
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

/// Error of a storage operation. After `Io` from `sync` the state of the files is unknown, and the process must stop.
#[derive(Debug, Clone, thiserror::Error)]
pub enum EngineError {
    #[error("storage i/o failed: {0}")]
    Io(String),
    /// Physical corruption: the data read differs from the data written. The finder reports it to [`Engine::damage`].
    #[error("stored data is damaged: {0}")]
    Damaged(String),
    /// The data is intact but cannot be decoded: a newer version or a bug wrote it. The store does not count as
    /// damaged, because rebuilding it from other replicas would bring back the same data.
    #[error("stored data has a form that this version does not know: {0}")]
    Foreign(String),
    /// A key put into a [`Staging`] is out of order or out of range. Nothing was changed.
    #[error("a pair cannot be staged: {0}")]
    Misplaced(&'static str),
    #[error("the data folder cannot be opened: {0}")]
    Open(String),
}

pub type Pairs<'a> = Box<dyn Iterator<Item = Result<(Bytes, Bytes), EngineError>> + 'a>;

/// Read access to a consistent state of the store.
pub trait EngineView: Send + Sync {
    fn get(&self, family: Family, key: &[u8]) -> Result<Option<Bytes>, EngineError>;

    /// The pairs of a range in ascending key order.
    fn scan(&self, family: Family, range: KeyRange) -> Pairs<'_>;

    /// The pairs of a range in descending key order.
    fn scan_back(&self, family: Family, range: KeyRange) -> Pairs<'_>;

    /// Same as [`scan`](EngineView::scan), but does not fill the cache. For large one-time reads.
    fn scan_once(&self, family: Family, range: KeyRange) -> Pairs<'_> {
        self.scan(family, range)
    }
}

/// One node's store. Calls block; callers choose the thread.
pub trait Engine: EngineView + 'static {
    /// Writes a batch atomically, after all earlier batches; readable on return, durable only after `sync`. Waits for other
    /// writes, but never for the disk.
    fn write(&self, batch: WriteBatch) -> Result<(), EngineError>;

    /// Returns the write pressure from the flush and compaction backlog: 0 means none, and at 1 or more writes should
    /// stop. The engine still accepts every write, so callers must apply the backpressure.
    fn pressure(&self) -> f64 {
        0.0
    }

    /// On return everything written before the call survives a power cut.
    fn sync(&self) -> Result<(), EngineError>;

    /// Starts freeing the disk space of deleted data in the background, if there is enough to free. Does not block
    /// reads or writes.
    fn reclaim(&self) -> Result<(), EngineError> {
        Ok(())
    }

    /// Starts collecting new contents that will atomically replace `range`. The range's end must not be a key that
    /// could ever be stored, because an engine may treat the end as inclusive when it checks for overlaps.
    fn stage(self: Arc<Self>, family: Family, range: KeyRange) -> Result<Box<dyn Staging>, EngineError>;

    /// A view that later writes do not change. Holding one for long keeps old data on disk.
    fn snapshot(self: Arc<Self>) -> Arc<dyn EngineView>;

    /// Returns the collector to which readers report corrupt data. The engine reports the corruption that it finds
    /// itself.
    fn damage(&self) -> &Damage;

    /// Counters since the engine was opened.
    fn stats(&self) -> EngineStats;
}

/// Staged new contents of a key range. Invisible until installed, and discarded on drop or after a crash.
pub trait Staging: Send {
    /// Adds a pair. Keys must ascend and be within the range. Any other key is rejected without affecting the staged
    /// data.
    fn put(&mut self, key: &[u8], value: &[u8]) -> Result<(), EngineError>;

    /// Atomically replaces the range with the staged pairs. On return they are durable, and so are all earlier writes.
    /// Readers and crash recovery see either the whole old range or the whole new one. Existing views keep the old one.
    ///
    /// There must be no concurrent writes to the range. After an error the state of the files is unknown, as after a
    /// failed `sync`.
    fn install(self: Box<Self>) -> Result<(), EngineError>;
}

/// Engine statistics since it was opened.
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
    /// Number of puts and deletes. `written_bytes` is the size of their keys and values.
    pub operations: u64,
    pub written_bytes: u64,
    /// Size of the family's live SST files.
    pub table_bytes: u64,
}
