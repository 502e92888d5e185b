//! Buffers the writes of a batch of log entries in memory, on top of the stored state.
//!
//! Reads see the buffered writes. After a savepoint, the overlay records the previous value of each key that is
//! written. A rollback restores the previous values in reverse order, so a refused command leaves no changes. Writes
//! made without a savepoint cannot be undone. The store is unchanged until the caller applies the result of
//! [`Overlay::finish`].

use std::collections::BTreeMap;
use std::iter::Peekable;
use std::ops::Bound;

use bytes::Bytes;

use crate::{Pairs, TableError, TableReads, Tables, Writes};

/// A buffered write: the new value, or `None` for a deletion.
type Written = Option<Bytes>;

pub(crate) struct Overlay<'a> {
    reads: &'a dyn TableReads,
    written: BTreeMap<Vec<u8>, Written>,
    journal: Journal,
    /// True while a savepoint is open, so that writes can be rolled back.
    is_journaled: bool,
}

/// Undo log for rolling back to the savepoint. One batch passes it on to the next, so that it rarely allocates.
#[derive(Default)]
pub(crate) struct Journal {
    /// The keys that were written since the savepoint, joined.
    keys: Vec<u8>,
    /// For each of them, its start in `keys`, and its previous buffered write, if any.
    writes: Vec<(usize, Option<Written>)>,
}

impl Journal {
    /// Sizes to which the buffers shrink between batches, so that one large command pins no memory.
    const KEPT_BYTES: usize = 512;
    const KEPT_WRITES: usize = 16;

    fn clear(&mut self) {
        self.keys.clear();
        self.writes.clear();
    }
}

impl<'a> Overlay<'a> {
    pub fn new(reads: &'a dyn TableReads, journal: Journal) -> Self {
        Overlay { reads, written: BTreeMap::new(), journal, is_journaled: false }
    }

    pub fn savepoint(&mut self) {
        self.journal.clear();
        self.is_journaled = true;
    }

    /// Releases the savepoint and keeps the writes made since. No write can be rolled back until the next savepoint.
    pub fn keep(&mut self) {
        self.journal.clear();
        self.is_journaled = false;
    }

    pub fn rollback(&mut self) {
        self.is_journaled = false;
        while let Some((start, before)) = self.journal.writes.pop() {
            let key = self.journal.keys.split_off(start);
            match before {
                Some(written) => self.written.insert(key, written),
                None => self.written.remove(&key),
            };
        }
    }

    pub fn finish(mut self) -> (Writes, Journal) {
        self.journal.clear();
        self.journal.keys.shrink_to(Journal::KEPT_BYTES);
        self.journal.writes.shrink_to(Journal::KEPT_WRITES);
        (self.written.into_iter().collect(), self.journal)
    }

    pub fn put(&mut self, key: Vec<u8>, value: Bytes) {
        self.write(key, Some(value));
    }

    fn write(&mut self, key: Vec<u8>, written: Written) {
        if self.is_journaled {
            let start = self.journal.keys.len();
            self.journal.keys.extend_from_slice(&key);
            self.journal.writes.push((start, self.written.insert(key, written)));
        } else {
            self.written.insert(key, written);
        }
    }
}

impl TableReads for Overlay<'_> {
    fn get(&self, key: &[u8]) -> Result<Option<Bytes>, TableError> {
        match self.written.get(key) {
            Some(written) => Ok(written.clone()),
            None => self.reads.get(key),
        }
    }

    fn scan(&self, from: &[u8], to: &[u8]) -> Pairs<'_> {
        if from >= to {
            return Box::new(std::iter::empty());
        }
        let written = self.written.range::<[u8], _>((Bound::Included(from), Bound::Excluded(to)));
        Box::new(Merged { stored: self.reads.scan(from, to).peekable(), written: written.peekable() })
    }
}

impl Tables for Overlay<'_> {
    fn put(&mut self, key: Vec<u8>, value: Vec<u8>) {
        self.write(key, Some(value.into()));
    }

    fn delete(&mut self, key: Vec<u8>) {
        self.write(key, None);
    }
}

/// Merges stored and buffered pairs in key order. A buffered write hides the stored value of the same key.
struct Merged<'a, W: Iterator<Item = (&'a Vec<u8>, &'a Written)>> {
    stored: Peekable<Pairs<'a>>,
    written: Peekable<W>,
}

impl<'a, W: Iterator<Item = (&'a Vec<u8>, &'a Written)>> Iterator for Merged<'a, W> {
    type Item = Result<(Bytes, Bytes), TableError>;

    fn next(&mut self) -> Option<Self::Item> {
        loop {
            let Some((key, _)) = self.written.peek() else { return self.stored.next() };
            match self.stored.peek() {
                Some(Err(_)) => return self.stored.next(),
                Some(Ok((stored, _))) if stored[..] < key[..] => return self.stored.next(),
                Some(Ok((stored, _))) if stored[..] == key[..] => {
                    self.stored.next();
                }
                _ => {}
            }
            if let Some((key, Some(value))) = self.written.next() {
                return Some(Ok((Bytes::copy_from_slice(key), value.clone())));
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;
    use crate::memory::MemoryTables;

    #[derive(Debug, Clone)]
    enum Step {
        Put(u8, u8),
        Delete(u8),
        Savepoint,
        Keep,
        Rollback,
    }

    fn step() -> impl Strategy<Value = Step> {
        prop_oneof![
            4 => (0..16u8, any::<u8>()).prop_map(|(key, value)| Step::Put(key, value)),
            3 => (0..16u8).prop_map(Step::Delete),
            2 => Just(Step::Savepoint),
            1 => Just(Step::Keep),
            1 => Just(Step::Rollback),
        ]
    }

    proptest! {
        #[test]
        fn reads_merge_stored_pairs_with_buffered_writes(
            stored in prop::collection::btree_map(0..16u8, any::<u8>(), 0..16),
            steps in prop::collection::vec(step(), 0..40),
            from in 0..17u8,
            to in 0..17u8,
        ) {
            let mut tables = MemoryTables::default();
            stored.iter().for_each(|(key, value)| tables.put(vec![*key], vec![*value]));
            let mut overlay = Overlay::new(&tables, Journal::default());
            let (mut model, mut saved) = (stored, None);
            for step in steps {
                match step {
                    Step::Put(key, value) => {
                        Tables::put(&mut overlay, vec![key], vec![value]);
                        model.insert(key, value);
                    }
                    Step::Delete(key) => {
                        overlay.delete(vec![key]);
                        model.remove(&key);
                    }
                    Step::Savepoint => {
                        overlay.savepoint();
                        saved = Some(model.clone());
                    }
                    Step::Keep => {
                        overlay.keep();
                        saved = None;
                    }
                    Step::Rollback => {
                        overlay.rollback();
                        model = saved.take().unwrap_or(model);
                    }
                }
            }
            let scanned: Vec<_> = overlay.scan(&[from], &[to]).map(|pair| pair.map(|(k, v)| (k[0], v[0])).unwrap()).collect();
            let expected: Vec<_> = model.iter().filter(|(k, _)| (from..to.max(from)).contains(k)).map(|(k, v)| (*k, *v)).collect();
            prop_assert_eq!(scanned, expected);
            for key in 0..16u8 {
                prop_assert_eq!(overlay.get(&[key]).unwrap().map(|v| v[0]), model.get(&key).copied());
            }
            let (writes, _) = overlay.finish();
            tables.write(writes);
            let after: BTreeMap<u8, u8> = tables.dump().into_iter().map(|(k, v)| (k[0], v[0])).collect();
            prop_assert_eq!(after, model);
        }
    }
}
