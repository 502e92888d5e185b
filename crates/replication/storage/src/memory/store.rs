//! Holds the keys and values of the in-memory engine.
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

use bytes::Bytes;

use crate::{EngineError, EngineStats, Family, FamilyStats, Operation, WriteBatch};

/// Identifies a state of the store by the number of simulated crashes so far, and the sequence number of the last write
/// batch.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct StoreVersion {
    pub(super) crashes: u64,
    pub(super) sequence: u64,
}

pub(super) struct Store {
    /// One map for each column family.
    pub(super) families: [BTreeMap<Bytes, Versions>; Family::ALL.len()],
    /// The key changes whose previous values are still needed, oldest first. A previous value is needed while a crash
    /// can undo the change, or while a snapshot from before the change is open.
    pub(super) changes: VecDeque<Change>,
    /// Sequence number of the newest batch. Each batch increments it.
    pub(super) written: u64,
    /// Sequence number of the last synced batch.
    pub(super) synced: u64,
    /// For each batch sequence number, the number of open snapshots and scans that read the store as of that batch.
    pub(super) pins: BTreeMap<u64, usize>,
    pub(super) crashes: u64,
    /// Size of the largest batch that was written.
    pub(super) largest_batch_bytes: usize,
    pub(super) stats: EngineStats,
}

/// Records that the write batch with number `sequence` changed one key.
pub(super) struct Change {
    sequence: u64,
    family: Family,
    key: Bytes,
}

/// A key's successive values, oldest first, each with the sequence number of its write. `None` is a deletion.
#[derive(Default)]
pub(super) struct Versions(pub(super) Vec<(u64, Option<Bytes>)>);

impl Versions {
    pub(super) fn at(&self, sequence: u64) -> Option<&Bytes> {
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
            largest_batch_bytes: 0,
            stats: EngineStats { families: Family::ALL.map(idle).to_vec(), ..EngineStats::default() },
        }
    }
}

impl Store {
    pub(super) fn get(&self, family: Family, key: &[u8], sequence: u64) -> Option<Bytes> {
        self.families[family as usize].get(key)?.at(sequence).cloned()
    }

    pub(super) fn write(&mut self, batch: &WriteBatch) {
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
        self.largest_batch_bytes = self.largest_batch_bytes.max(batch.bytes());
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

    pub(super) fn sync(&mut self) {
        self.synced = self.written;
        self.stats.syncs += 1;
        self.forget();
    }

    pub(super) fn crash_keeping(&mut self, batches: u64) {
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

    pub(super) fn newest(&self) -> StoreVersion {
        StoreVersion { crashes: self.crashes, sequence: self.written }
    }

    pub(super) fn check(&self, moment: StoreVersion) -> Result<(), EngineError> {
        self.check_no_crash_since(moment.crashes)
    }

    pub(super) fn check_no_crash_since(&self, crashes: u64) -> Result<(), EngineError> {
        if crashes == self.crashes { Ok(()) } else { Err(EngineError::Io("the store crashed meanwhile".to_owned())) }
    }

    /// Protects the store's current values from garbage collection, until `unpin` is called with the returned version.
    pub(super) fn pin(&mut self) -> StoreVersion {
        let moment = self.newest();
        *self.pins.entry(moment.sequence).or_default() += 1;
        moment
    }

    pub(super) fn unpin(&mut self, moment: StoreVersion) {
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
