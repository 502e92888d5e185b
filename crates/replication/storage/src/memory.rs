//! An in-memory engine that can simulate crashes.

mod disk;
mod store;

use std::collections::VecDeque;
use std::ops::Bound;
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, AtomicU64, Ordering};

use bytes::Bytes;
use parking_lot::Mutex;

use self::disk::Disk;
use self::store::{Store, StoreVersion, Versions};
use crate::{
    Damage, DiskSpace, Engine, EngineError, EngineStats, EngineView, Family, KeyRange, Pairs, StagedKeyValidator,
    StagedSpace, Staging, WriteBatch,
};

/// Number of key-value pairs that a scan copies each time it takes the store's lock. A larger number means less
/// locking, but blocks writers for longer.
const SCAN_CHUNK: usize = 128;

/// An in-memory [`Engine`]. Data lasts as long as the engine, and [`crash`](MemoryEngine::crash) discards unsynced
/// writes.
pub struct MemoryEngine {
    store: Mutex<Store>,
    damage: Arc<Damage>,
    /// Simulated write pressure, in percent.
    pressure: AtomicU32,
    disk_space: Mutex<Option<DiskSpace>>,
    disk: Mutex<Disk>,
    live_scans: AtomicU32,
    state_reads: AtomicU64,
}

impl Default for MemoryEngine {
    fn default() -> Self {
        MemoryEngine {
            store: Mutex::default(),
            damage: Damage::unattended(),
            pressure: AtomicU32::new(0),
            disk_space: Mutex::default(),
            disk: Mutex::default(),
            live_scans: AtomicU32::new(0),
            state_reads: AtomicU64::new(0),
        }
    }
}

impl MemoryEngine {
    pub fn new() -> Self {
        MemoryEngine::default()
    }

    /// Discards every batch written since the last `sync`, as a power cut may.
    ///
    /// Views and scans created before the crash fail afterwards. The engine itself remains usable, in the state that a
    /// restarted process would find.
    pub fn crash(&self) {
        self.crash_keeping(0);
    }

    /// Simulates a crash that keeps the first `batches` unsynced batches and loses the rest. In a real power cut, any
    /// prefix of the unsynced batches may have reached the disk. `usize::MAX` keeps all batches, as when only the
    /// process is killed.
    pub fn crash_keeping(&self, batches: usize) {
        self.store.lock().crash_keeping(batches as u64);
    }

    /// Sets the write pressure that the engine reports, in percent.
    pub fn set_pressure(&self, percent: u32) {
        self.pressure.store(percent, Ordering::Relaxed);
    }

    /// Sets the disk space that the engine reports.
    pub fn set_disk_space(&self, space: DiskSpace) {
        *self.disk_space.lock() = Some(space);
    }

    /// Returns the number of scans that did not use a snapshot.
    pub fn scans_without_snapshot(&self) -> u32 {
        self.live_scans.load(Ordering::Relaxed)
    }

    /// Returns the number of point reads and of steps of scans in [`Family::State`].
    pub fn state_reads(&self) -> u64 {
        self.state_reads.load(Ordering::Relaxed)
    }

    /// Batches written since the last `sync`.
    pub fn unsynced_batches(&self) -> usize {
        let store = self.store.lock();
        (store.written - store.synced) as usize
    }

    /// Returns the size of the largest batch that was written.
    pub fn largest_batch_bytes(&self) -> usize {
        self.store.lock().largest_batch_bytes
    }

    fn count_read(&self, family: Family) {
        self.state_reads.fetch_add(u64::from(family == Family::State), Ordering::Relaxed);
    }

    fn scan_latest_version(&self, family: Family, range: KeyRange, direction: Direction) -> Pairs<'_> {
        self.live_scans.fetch_add(1, Ordering::Relaxed);
        let mut store = self.store.lock();
        let mut scan = Scan::new(self, store.newest(), family, range, direction);
        scan.copy_next_chunk(&store);
        if !scan.finished {
            scan.pin = Some(ScanVersionGuard { engine: self, moment: store.pin() });
        }
        Box::new(scan)
    }
}

impl EngineView for MemoryEngine {
    fn get(&self, family: Family, key: &[u8]) -> Result<Option<Bytes>, EngineError> {
        self.count_read(family);
        let store = self.store.lock();
        Ok(store.get(family, key, store.written))
    }

    fn scan(&self, family: Family, range: KeyRange) -> Pairs<'_> {
        self.scan_latest_version(family, range, Direction::Ascending)
    }

    fn scan_back(&self, family: Family, range: KeyRange) -> Pairs<'_> {
        self.scan_latest_version(family, range, Direction::Descending)
    }
}

impl Engine for MemoryEngine {
    fn write(&self, batch: WriteBatch) -> Result<(), EngineError> {
        if !batch.is_empty() {
            self.store.lock().write(&batch);
        }
        Ok(())
    }

    fn sync(&self) -> Result<(), EngineError> {
        self.store.lock().sync();
        Ok(())
    }

    fn stage(self: Arc<Self>, family: Family, range: KeyRange) -> Result<Box<dyn Staging>, EngineError> {
        let crashes = self.store.lock().crashes;
        let mut staging = StagedRangeReplacement { engine: self, crashes, family, ranges: Vec::new(), bytes: 0 };
        staging.begin_range(range)?;
        Ok(Box::new(staging))
    }

    fn snapshot(self: Arc<Self>) -> Arc<dyn EngineView> {
        let moment = self.store.lock().pin();
        Arc::new(MemoryView { engine: self, moment })
    }

    fn damage(&self) -> &Damage {
        &self.damage
    }

    fn disk_space(&self) -> Option<DiskSpace> {
        let chosen = *self.disk_space.lock();
        chosen.or_else(|| self.disk.lock().space())
    }

    fn check_disk_space(&self) -> Result<bool, EngineError> {
        self.measure_disk();
        Ok(false)
    }

    fn make_space(&self) -> bool {
        self.measure_disk();
        false
    }

    fn estimate_bytes(&self, family: Family, ranges: &[KeyRange]) -> Vec<u64> {
        ranges.iter().map(|range| self.estimate_range(family, range)).collect()
    }

    fn pressure(&self) -> f64 {
        f64::from(self.pressure.load(Ordering::Relaxed)) / 100.0
    }

    /// Returns the statistics. `table_bytes` is 0, since there are no SST files.
    fn stats(&self) -> EngineStats {
        self.store.lock().stats.clone()
    }
}

/// Collects the new contents of key ranges. `install` writes and syncs them as one batch.
struct StagedRangeReplacement {
    engine: Arc<MemoryEngine>,
    /// The store's number of simulated crashes when this value was created. `install` fails if the store has crashed
    /// since.
    crashes: u64,
    family: Family,
    ranges: Vec<(StagedKeyValidator, WriteBatch)>,
    bytes: u64,
}

impl Drop for StagedRangeReplacement {
    fn drop(&mut self) {
        self.engine.measure_disk();
        self.engine.disk.lock().unstage(self.bytes);
    }
}

impl Staging for StagedRangeReplacement {
    fn put(&mut self, key: &[u8], value: &[u8]) -> Result<(), EngineError> {
        let (order, batch) = self.ranges.last_mut().expect("a staging begins with a range");
        order.take(key)?;
        let bytes = (key.len() + value.len()) as u64;
        self.engine.disk.lock().stage(bytes)?;
        self.bytes += bytes;
        batch.put(self.family, key, value);
        Ok(())
    }

    fn space(&self) -> StagedSpace {
        StagedSpace { written_bytes: self.bytes, reserve_bytes: 0 }
    }

    fn begin_range(&mut self, range: KeyRange) -> Result<(), EngineError> {
        let mut batch = WriteBatch::new();
        batch.delete_range(self.family, range.clone());
        self.ranges.push((StagedKeyValidator::new(range), batch));
        Ok(())
    }

    fn install_except(mut self: Box<Self>, skipped: &[KeyRange]) -> Result<(), EngineError> {
        let mut whole = WriteBatch::new();
        let kept = std::mem::take(&mut self.ranges).into_iter().filter(|(order, _)| !skipped.contains(order.range()));
        kept.for_each(|(_, batch)| whole.append(batch));
        let mut store = self.engine.store.lock();
        store.check_no_crash_since(self.crashes)?;
        store.write(&whole);
        store.sync();
        Ok(())
    }
}

struct MemoryView {
    engine: Arc<MemoryEngine>,
    moment: StoreVersion,
}

impl EngineView for MemoryView {
    fn get(&self, family: Family, key: &[u8]) -> Result<Option<Bytes>, EngineError> {
        self.engine.count_read(family);
        let store = self.engine.store.lock();
        store.check(self.moment)?;
        Ok(store.get(family, key, self.moment.sequence))
    }

    fn scan(&self, family: Family, range: KeyRange) -> Pairs<'_> {
        Box::new(Scan::new(&self.engine, self.moment, family, range, Direction::Ascending))
    }

    fn scan_back(&self, family: Family, range: KeyRange) -> Pairs<'_> {
        Box::new(Scan::new(&self.engine, self.moment, family, range, Direction::Descending))
    }
}

impl Drop for MemoryView {
    fn drop(&mut self) {
        self.engine.store.lock().unpin(self.moment);
    }
}

#[derive(Clone, Copy)]
enum Direction {
    Ascending,
    Descending,
}

/// Iterates over the key-value pairs of a range as they were at one version of the store. Copies the pairs out of the
/// store in chunks.
struct Scan<'a> {
    engine: &'a MemoryEngine,
    moment: StoreVersion,
    family: Family,
    direction: Direction,
    /// Bounds of the part of the range that is not copied yet.
    from: Bound<Bytes>,
    to: Bytes,
    chunk: VecDeque<(Bytes, Bytes)>,
    finished: bool,
    /// Prevents the values that this scan reads from being garbage collected. A scan of a snapshot needs no pin of its
    /// own, because the snapshot holds one.
    pin: Option<ScanVersionGuard<'a>>,
}

impl<'a> Scan<'a> {
    fn new(
        engine: &'a MemoryEngine,
        moment: StoreVersion,
        family: Family,
        range: KeyRange,
        direction: Direction,
    ) -> Self {
        Scan {
            engine,
            moment,
            family,
            direction,
            // A scan of an empty or inverted range returns nothing. Mark it as finished now, because `BTreeMap::range`
            // would panic on an inverted range.
            finished: range.from >= range.to,
            from: Bound::Included(range.from.into()),
            to: range.to.into(),
            chunk: VecDeque::new(),
            pin: None,
        }
    }

    fn copy_next_chunk(&mut self, store: &Store) {
        if self.finished {
            return;
        }
        let from = self.from.as_ref().map(|key| &key[..]);
        let range = store.families[self.family as usize].range::<[u8], _>((from, Bound::Excluded(&self.to[..])));
        let sequence = self.moment.sequence;
        let present = |(key, versions): (&Bytes, &Versions)| Some((key.clone(), versions.at(sequence)?.clone()));
        match self.direction {
            Direction::Ascending => self.chunk.extend(range.filter_map(present).take(SCAN_CHUNK)),
            Direction::Descending => self.chunk.extend(range.rev().filter_map(present).take(SCAN_CHUNK)),
        }
        match (self.chunk.back(), self.direction) {
            (Some((last, _)), Direction::Ascending) => self.from = Bound::Excluded(last.clone()),
            (Some((last, _)), Direction::Descending) => self.to = last.clone(),
            (None, _) => {}
        }
        self.finished = self.chunk.len() < SCAN_CHUNK;
    }
}

impl Iterator for Scan<'_> {
    type Item = Result<(Bytes, Bytes), EngineError>;

    fn next(&mut self) -> Option<Self::Item> {
        self.engine.count_read(self.family);
        if self.chunk.is_empty() && !self.finished {
            let engine = self.engine;
            let store = engine.store.lock();
            if let Err(error) = store.check(self.moment) {
                self.finished = true;
                return Some(Err(error));
            }
            self.copy_next_chunk(&store);
        }
        self.chunk.pop_front().map(Ok)
    }
}

struct ScanVersionGuard<'a> {
    engine: &'a MemoryEngine,
    moment: StoreVersion,
}

impl Drop for ScanVersionGuard<'_> {
    fn drop(&mut self) {
        self.engine.store.lock().unpin(self.moment);
    }
}

#[cfg(test)]
mod tests;
