//! An in-memory engine that can simulate crashes.
//!
//! Each key keeps the old values (versions) that may still be needed:
//! - the versions that an open snapshot reads
//! - the versions since the last `sync`, because a crash may roll back to any of them
//!
//! A change list records the keys that each batch changed, oldest batch first. A crash undoes the newest changes in the
//! list, and garbage collection processes the oldest. Neither operation has to scan all keys.
//!
//! The *floor* is the sequence number of the oldest batch at which a snapshot reads, or to which a crash can roll back.
//! Invariant: each key has at most one version at or below the floor, and a key's oldest version is never a deletion.
//!
//! If a store is never synced, a crash could roll back any change, so the store keeps all old versions.

use std::collections::{BTreeMap, VecDeque};
use std::ops::Bound;
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};

use bytes::Bytes;
use parking_lot::Mutex;

use crate::{
    Damage, Engine, EngineError, EngineStats, EngineView, Family, FamilyStats, KeyRange, Operation, Pairs,
    StagedKeyValidator, Staging, WriteBatch,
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
    live_scans: AtomicU32,
}

impl Default for MemoryEngine {
    fn default() -> Self {
        MemoryEngine {
            store: Mutex::default(),
            damage: Damage::unattended(),
            pressure: AtomicU32::new(0),
            live_scans: AtomicU32::new(0),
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

    /// Returns the number of scans that did not use a snapshot.
    pub fn scans_without_snapshot(&self) -> u32 {
        self.live_scans.load(Ordering::Relaxed)
    }

    /// Batches written since the last `sync`.
    pub fn unsynced_batches(&self) -> usize {
        let store = self.store.lock();
        (store.written - store.synced) as usize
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
        let mut batch = WriteBatch::new();
        batch.delete_range(family, range.clone());
        let crashes = self.store.lock().crashes;
        Ok(Box::new(StagedRangeReplacement {
            engine: self,
            crashes,
            family,
            order: StagedKeyValidator::new(range),
            batch,
        }))
    }

    fn snapshot(self: Arc<Self>) -> Arc<dyn EngineView> {
        let moment = self.store.lock().pin();
        Arc::new(MemoryView { engine: self, moment })
    }

    fn damage(&self) -> &Damage {
        &self.damage
    }

    fn pressure(&self) -> f64 {
        f64::from(self.pressure.load(Ordering::Relaxed)) / 100.0
    }

    /// Returns the statistics. `table_bytes` is 0, since there are no SST files.
    fn stats(&self) -> EngineStats {
        self.store.lock().stats.clone()
    }
}

/// Collects the new contents of a key range in one batch. `install` writes and syncs that batch.
struct StagedRangeReplacement {
    engine: Arc<MemoryEngine>,
    /// The store's number of simulated crashes when this value was created. `install` fails if the store has crashed
    /// since.
    crashes: u64,
    family: Family,
    order: StagedKeyValidator,
    batch: WriteBatch,
}

impl Staging for StagedRangeReplacement {
    fn put(&mut self, key: &[u8], value: &[u8]) -> Result<(), EngineError> {
        self.order.take(key)?;
        self.batch.put(self.family, key, value);
        Ok(())
    }

    fn install(self: Box<Self>) -> Result<(), EngineError> {
        let mut store = self.engine.store.lock();
        store.check_no_crash_since(self.crashes)?;
        store.write(&self.batch);
        store.sync();
        Ok(())
    }
}

/// Identifies a state of the store by the number of simulated crashes so far, and the sequence number of the last write
/// batch.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct StoreVersion {
    crashes: u64,
    sequence: u64,
}

struct MemoryView {
    engine: Arc<MemoryEngine>,
    moment: StoreVersion,
}

impl EngineView for MemoryView {
    fn get(&self, family: Family, key: &[u8]) -> Result<Option<Bytes>, EngineError> {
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

struct Store {
    /// One map for each column family.
    families: [BTreeMap<Bytes, Versions>; Family::ALL.len()],
    /// The key changes whose previous values are still needed, oldest first. A previous value is needed while a crash
    /// can undo the change, or while a snapshot from before the change is open.
    changes: VecDeque<Change>,
    /// Sequence number of the newest batch. Each batch increments it.
    written: u64,
    /// Sequence number of the last synced batch.
    synced: u64,
    /// For each batch sequence number, the number of open snapshots and scans that read the store as of that batch.
    pins: BTreeMap<u64, usize>,
    crashes: u64,
    stats: EngineStats,
}

/// Records that the write batch with number `sequence` changed one key.
struct Change {
    sequence: u64,
    family: Family,
    key: Bytes,
}

/// A key's successive values, oldest first, each with the sequence number of its write. `None` is a deletion.
#[derive(Default)]
struct Versions(Vec<(u64, Option<Bytes>)>);

impl Versions {
    fn at(&self, sequence: u64) -> Option<&Bytes> {
        let (_, value) = self.0.iter().rev().find(|(written, _)| *written <= sequence)?;
        value.as_ref()
    }

    fn set(&mut self, sequence: u64, value: Option<Bytes>) {
        match self.0.last_mut() {
            Some((newest, current)) if *newest == sequence => *current = value,
            _ => self.0.push((sequence, value)),
        }
    }

    /// Drops the key's old values that no reader at sequence number `floor` or later can see.
    fn drop_values_no_reader_sees(&mut self, floor: u64) {
        let visible = self.0.iter().rposition(|(written, _)| *written <= floor);
        self.0.drain(..visible.unwrap_or(0));
        if matches!(self.0.first(), Some((written, None)) if *written <= floor) {
            self.0.remove(0);
        }
    }

    fn drop_versions_newer_than_sequence(&mut self, sequence: u64) {
        while matches!(self.0.last(), Some((written, _)) if *written > sequence) {
            self.0.pop();
        }
    }
}

impl Default for Store {
    fn default() -> Self {
        let idle = |family| FamilyStats { family, operations: 0, written_bytes: 0, table_bytes: 0 };
        Store {
            families: Default::default(),
            changes: VecDeque::new(),
            written: 0,
            synced: 0,
            pins: BTreeMap::new(),
            crashes: 0,
            stats: EngineStats { families: Family::ALL.map(idle).to_vec(), ..EngineStats::default() },
        }
    }
}

impl Store {
    fn get(&self, family: Family, key: &[u8], sequence: u64) -> Option<Bytes> {
        self.families[family as usize].get(key)?.at(sequence).cloned()
    }

    fn write(&mut self, batch: &WriteBatch) {
        self.written += 1;
        for operation in batch {
            match operation {
                Operation::Put { family, key, value } => {
                    self.set(family, Bytes::copy_from_slice(key), Some(Bytes::copy_from_slice(value)));
                }
                Operation::Delete { family, key } => self.delete(family, key),
                Operation::DeleteRange { family, from, to } => self.delete_range(family, from, to),
            }
            let stats = &mut self.stats.families[operation.family() as usize];
            stats.operations += 1;
            stats.written_bytes += operation.bytes() as u64;
        }
        self.stats.wal_bytes += batch.bytes() as u64;
    }

    fn set(&mut self, family: Family, key: Bytes, value: Option<Bytes>) {
        self.families[family as usize].entry(key.clone()).or_default().set(self.written, value);
        self.changes.push_back(Change { sequence: self.written, family, key });
    }

    fn delete(&mut self, family: Family, key: &[u8]) {
        if self.get(family, key, self.written).is_some() {
            self.set(family, Bytes::copy_from_slice(key), None);
        }
    }

    fn delete_range(&mut self, family: Family, from: &[u8], to: &[u8]) {
        if from >= to {
            return;
        }
        let range = (Bound::Included(from), Bound::Excluded(to));
        let present = |(key, versions): (&Bytes, &Versions)| versions.at(self.written).map(|_| key.clone());
        let keys: Vec<Bytes> = self.families[family as usize].range::<[u8], _>(range).filter_map(present).collect();
        for key in keys {
            self.set(family, key, None);
        }
    }

    fn sync(&mut self) {
        self.synced = self.written;
        self.stats.syncs += 1;
        self.forget();
    }

    fn crash_keeping(&mut self, batches: u64) {
        let kept = self.synced + batches.min(self.written - self.synced);
        while let Some(change) = self.changes.pop_back_if(|change| change.sequence > kept) {
            self.amend(change, |versions| versions.drop_versions_newer_than_sequence(kept));
        }
        self.written = kept;
        self.synced = kept;
        self.crashes += 1;
        self.pins.clear();
        self.forget();
    }

    fn newest(&self) -> StoreVersion {
        StoreVersion { crashes: self.crashes, sequence: self.written }
    }

    fn check(&self, moment: StoreVersion) -> Result<(), EngineError> {
        self.check_no_crash_since(moment.crashes)
    }

    fn check_no_crash_since(&self, crashes: u64) -> Result<(), EngineError> {
        if crashes == self.crashes { Ok(()) } else { Err(EngineError::Io("the store crashed meanwhile".to_owned())) }
    }

    /// Protects the store's current values from garbage collection, until `unpin` is called with the returned version.
    fn pin(&mut self) -> StoreVersion {
        let moment = self.newest();
        *self.pins.entry(moment.sequence).or_default() += 1;
        moment
    }

    fn unpin(&mut self, moment: StoreVersion) {
        // A pin keeps the old versions that a snapshot needs. A crash removes all pins, so there is nothing to do if
        // the store has crashed since this pin was taken.
        if moment.crashes != self.crashes {
            return;
        }
        let pins = self.pins.get_mut(&moment.sequence).expect("a live moment is pinned");
        *pins -= 1;
        if *pins == 0 {
            self.pins.remove(&moment.sequence);
            self.forget();
        }
    }

    /// Drops the old values that no snapshot or scan reads, and that no simulated crash can restore.
    fn forget(&mut self) {
        let oldest_pin = self.pins.first_key_value().map_or(u64::MAX, |(sequence, _)| *sequence);
        let floor = self.synced.min(oldest_pin);
        while let Some(change) = self.changes.pop_front_if(|change| change.sequence <= floor) {
            self.amend(change, |versions| versions.drop_values_no_reader_sees(floor));
        }
    }

    /// Calls `amend` on the list of values of the key in `change`. Removes the key if the list ends up empty.
    fn amend(&mut self, change: Change, amend: impl FnOnce(&mut Versions)) {
        let family = &mut self.families[change.family as usize];
        // The key may already be removed. This method is called once per change, and an earlier call for the same key
        // may have emptied its list of values.
        if let Some(versions) = family.get_mut(&change.key) {
            amend(versions);
            if versions.0.is_empty() {
                family.remove(&change.key);
            }
        }
    }
}

#[cfg(test)]
mod tests;
