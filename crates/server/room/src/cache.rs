//! Caches decoded records, so a record that many commands touch is decoded once and written once.
//!
//! Like the write buffer in `overlay.rs`, the cache supports savepoints: a rollback restores the previous value of each
//! record.

use std::collections::BTreeMap;
use std::ops::RangeBounds;

use crate::TableError;

pub(crate) struct Cache<K, V> {
    slots: BTreeMap<K, Slot<V>>,
    /// Undo log for rolling back to the savepoint. Holds the previous value of each record that was set since the
    /// savepoint.
    journal: Vec<(K, Option<Slot<V>>)>,
    /// True while a savepoint is open, so that changes can be rolled back.
    is_journaled: bool,
    /// Keys that were set or found missing since this list was last emptied, possibly with duplicates. At the end of a
    /// batch, the cleanup that evicts missing records visits only these keys, instead of the much larger cache.
    touched: Vec<K>,
}

#[derive(Clone)]
struct Slot<V> {
    /// `None` if the record does not exist.
    value: Option<V>,
    is_dirty: bool,
}

impl<K, V> Default for Cache<K, V> {
    fn default() -> Self {
        Cache { slots: BTreeMap::new(), journal: Vec::new(), is_journaled: false, touched: Vec::new() }
    }
}

/// Operations common to all caches, independent of key and value type.
pub(crate) trait Undo {
    fn savepoint(&mut self);

    /// Releases the savepoint and keeps the changes made since. No change can be rolled back until a new savepoint is
    /// set.
    fn keep(&mut self);

    fn rollback(&mut self);

    /// Drops all cached records. Must only be called after [`Cache::clean`] has written out the changed records.
    fn clear(&mut self);

    fn len(&self) -> usize;
}

impl<K: Ord + Clone, V: Clone> Undo for Cache<K, V> {
    fn savepoint(&mut self) {
        self.journal.clear();
        self.is_journaled = true;
    }

    fn keep(&mut self) {
        self.journal.clear();
        self.is_journaled = false;
    }

    fn rollback(&mut self) {
        self.is_journaled = false;
        while let Some((key, before)) = self.journal.pop() {
            match before {
                Some(slot) => self.slots.insert(key, slot),
                None => self.slots.remove(&key),
            };
        }
    }

    fn clear(&mut self) {
        debug_assert!(self.slots.values().all(|slot| !slot.is_dirty));
        self.journal.clear();
        self.touched.clear();
        self.slots.clear();
    }

    fn len(&self) -> usize {
        self.slots.len()
    }
}

impl<K: Ord + Clone, V: Clone> Cache<K, V> {
    /// Returns the record, loading it on first use.
    pub fn get(
        &mut self,
        key: &K,
        load: impl FnOnce() -> Result<Option<V>, TableError>,
    ) -> Result<Option<&V>, TableError> {
        if !self.slots.contains_key(key) {
            let value = load()?;
            if value.is_none() {
                self.touched.push(key.clone());
            }
            self.slots.insert(key.clone(), Slot { value, is_dirty: false });
        }
        Ok(self.peek(key))
    }

    /// Returns the record only if it is already cached.
    pub fn peek(&self, key: &K) -> Option<&V> {
        self.slots.get(key).and_then(|slot| slot.value.as_ref())
    }

    /// Returns the cached record with this key, or else the closest cached record with a lower key.
    pub fn last_cached_record_at_or_before(&self, key: &K) -> Option<(&K, &V)> {
        let (key, slot) = self.slots.range(..=key).next_back()?;
        Some((key, slot.value.as_ref()?))
    }

    /// Returns the keys of the cached records in a range.
    pub fn cached_keys_in_range(&self, range: impl RangeBounds<K>) -> impl Iterator<Item = &K> {
        self.slots.range(range).filter(|(_, slot)| slot.value.is_some()).map(|(key, _)| key)
    }

    /// Sets a record; `None` deletes it.
    pub fn set(&mut self, key: K, value: Option<V>) {
        self.set_slot(key, Slot { value, is_dirty: true });
    }

    /// Updates the cached copy of a record. The copy is not marked dirty, because the caller writes the record to
    /// storage itself.
    pub fn follow(&mut self, key: K, value: Option<V>) {
        self.set_slot(key, Slot { value, is_dirty: false });
    }

    fn set_slot(&mut self, key: K, slot: Slot<V>) {
        self.touched.push(key.clone());
        if self.is_journaled {
            let before = self.slots.insert(key.clone(), slot);
            self.journal.push((key, before));
        } else {
            self.slots.insert(key, slot);
        }
    }

    /// Passes every dirty record to `write`, in key order, and marks the record clean. All records stay cached.
    pub fn clean(&mut self, mut write: impl FnMut(&K, Option<&V>)) {
        self.journal.clear();
        self.touched.sort_unstable();
        self.touched.dedup();
        for key in self.touched.drain(..) {
            if let Some(slot) = self.slots.get_mut(&key)
                && std::mem::take(&mut slot.is_dirty)
            {
                write(&key, slot.value.as_ref());
            }
        }
    }

    /// Evicts the cache entries of missing or deleted records. Call only when the cache has no unwritten changes and no
    /// savepoint is open.
    pub fn evict_entries_for_absent_records(&mut self) {
        for key in self.touched.drain(..) {
            if self.slots.get(&key).is_some_and(|slot| slot.value.is_none()) {
                self.slots.remove(&key);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn get(cache: &mut Cache<u8, u8>, key: u8) -> Option<u8> {
        cache.get(&key, || Ok(None)).unwrap().copied()
    }

    #[test]
    fn rollback_after_several_changes_restores_the_value_at_the_savepoint() {
        let mut cache = Cache::default();
        assert_eq!(cache.get(&1, || Ok(Some(10))), Ok(Some(&10)));
        cache.savepoint();
        cache.set(1, Some(11));
        cache.set(1, None);
        cache.set(2, Some(20));
        cache.rollback();
        assert_eq!((get(&mut cache, 1), get(&mut cache, 2)), (Some(10), None));
        cache.clean(|key, _| panic!("record {key} was not changed"));
    }

    #[test]
    fn record_overwritten_before_it_was_cached_is_read_from_storage_after_a_rollback() {
        let mut cache = Cache::default();
        cache.savepoint();
        cache.follow(1, Some(11));
        cache.set(2, None);
        cache.rollback();
        assert_eq!(cache.get(&1, || Ok(Some(10))), Ok(Some(&10)));
        assert_eq!(cache.get(&2, || Ok(Some(20))), Ok(Some(&20)));
    }

    #[test]
    fn rollback_after_releasing_the_savepoint_undoes_nothing() {
        let mut cache = Cache::default();
        cache.savepoint();
        cache.set(1, Some(1));
        cache.keep();
        cache.set(1, Some(2));
        cache.rollback();
        assert_eq!(get(&mut cache, 1), Some(2));
    }

    #[test]
    fn record_changed_twice_is_written_once_with_its_last_value() {
        let mut cache = Cache::default();
        cache.set(1, Some(1));
        cache.set(1, Some(2));
        cache.set(2, None);
        let mut written = Vec::new();
        cache.clean(|key, value| written.push((*key, value.copied())));
        assert_eq!(written, [(1, Some(2)), (2, None)]);
        cache.clean(|key, _| panic!("record {key} was written already"));
    }

    #[test]
    fn eviction_drops_cached_lookups_of_records_that_do_not_exist() {
        let mut cache = Cache::default();
        assert_eq!(get(&mut cache, 1), None);
        cache.follow(2, None);
        cache.follow(3, Some(3));
        cache.evict_entries_for_absent_records();
        assert_eq!(cache.len(), 1);
        cache.follow(3, None);
        cache.evict_entries_for_absent_records();
        assert_eq!(cache.get(&3, || Ok(Some(30))), Ok(Some(&30)));
    }
}
