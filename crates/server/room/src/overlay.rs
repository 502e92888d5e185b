//! Buffers the writes of a batch of log entries in memory, on top of the stored state.
//!
//! Reads see the buffered writes. After a savepoint, the overlay records the previous value of each key that is
//! written. A rollback restores the previous values in reverse order, so a refused command leaves no changes. Writes
//! made without a savepoint cannot be undone. The store is unchanged until the caller applies the result of
//! [`Overlay::finish`].

use std::collections::{BTreeMap, btree_map};
use std::iter::Peekable;
use std::ops::{Bound, Range};

use bytes::Bytes;

use crate::codec::{Record, Writer};
use crate::keys::Key;
use crate::{Pairs, TableError, TableReads, Tables};

/// Size from which a value gets an allocation of its own, which is then shared instead of copied.
const LARGE_VALUE_BYTES: usize = 2 << 10;

/// The value that a batch writes under a key.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum NewValue<'a> {
    Deleted,
    Borrowed(&'a [u8]),
    Shared(Bytes),
}

impl NewValue<'_> {
    pub(crate) fn into_bytes(self) -> Option<Bytes> {
        match self {
            NewValue::Deleted => None,
            NewValue::Borrowed(value) => Some(Bytes::copy_from_slice(value)),
            NewValue::Shared(value) => Some(value),
        }
    }
}

/// A buffered write.
#[derive(Clone)]
enum Written {
    Deleted,
    /// The value's place in [`Buffers::values`].
    Small(Range<usize>),
    Shared(Bytes),
}

pub(crate) struct Overlay<'a> {
    reads: &'a dyn TableReads,
    written: BTreeMap<Key, Written>,
    buffers: Buffers,
    /// True while a savepoint is open, so that writes can be rolled back.
    is_journaled: bool,
}

/// One batch passes these on to the next, so that a small batch hardly allocates.
#[derive(Default)]
pub(crate) struct Buffers {
    /// The small values that were written, one after the other.
    values: Writer,
    /// The keys that were written since the savepoint, one after the other.
    journaled_keys: Vec<u8>,
    /// For each of them, its start in `journaled_keys`, and its previous buffered write, if any.
    journal: Vec<(usize, Option<Written>)>,
}

impl Buffers {
    /// Sizes to which the buffers shrink between batches, so that one large command pins no memory.
    const KEPT_VALUE_BYTES: usize = 4 << 10;
    const KEPT_KEY_BYTES: usize = 512;
    const KEPT_WRITES: usize = 16;

    fn clear_journal(&mut self) {
        self.journaled_keys.clear();
        self.journal.clear();
    }

    fn value(&self, written: Written) -> NewValue<'_> {
        match written {
            Written::Deleted => NewValue::Deleted,
            Written::Small(place) => NewValue::Borrowed(self.values.written(&place)),
            Written::Shared(value) => NewValue::Shared(value),
        }
    }
}

impl<'a> Overlay<'a> {
    pub fn new(reads: &'a dyn TableReads, buffers: Buffers) -> Self {
        Overlay { reads, written: BTreeMap::new(), buffers, is_journaled: false }
    }

    pub fn savepoint(&mut self) {
        self.buffers.clear_journal();
        self.is_journaled = true;
    }

    /// Releases the savepoint and keeps the writes made since. No write can be rolled back until the next savepoint.
    pub fn keep(&mut self) {
        self.buffers.clear_journal();
        self.is_journaled = false;
    }

    pub fn rollback(&mut self) {
        self.is_journaled = false;
        while let Some((start, before)) = self.buffers.journal.pop() {
            let key: Key = self.buffers.journaled_keys.drain(start..).collect();
            match before {
                Some(written) => self.written.insert(key, written),
                None => self.written.remove(&key),
            };
        }
    }

    /// Passes each written key to `store` once, in key order.
    pub fn finish(self, mut store: impl FnMut(&[u8], NewValue<'_>)) -> Buffers {
        let Overlay { written, mut buffers, .. } = self;
        for (key, written) in written {
            store(&key, buffers.value(written));
        }
        buffers.clear_journal();
        buffers.values.clear_and_shrink_to(Buffers::KEPT_VALUE_BYTES);
        buffers.journaled_keys.shrink_to(Buffers::KEPT_KEY_BYTES);
        buffers.journal.shrink_to(Buffers::KEPT_WRITES);
        buffers
    }

    pub fn put(&mut self, key: impl Into<Key>, value: Bytes) {
        self.write(key.into(), Written::Shared(value));
    }

    pub fn put_encoded(&mut self, key: impl Into<Key>, value: Writer) {
        match value.len() {
            length @ ..LARGE_VALUE_BYTES => self.put_with(key, |writer| writer.rest(value.written(&(0..length)))),
            _ => self.put(key, value.finish()),
        }
    }

    /// Stores a record, or deletes it if it is `None`.
    pub fn set_record<T: Record>(&mut self, key: impl Into<Key>, record: Option<&T>) {
        match record {
            Some(record) => self.put_with(key, |writer| record.write_with_version(writer)),
            None => self.write(key.into(), Written::Deleted),
        }
    }

    /// Stores what `encode` appends to a writer, which may hold other values already.
    pub fn put_with<R>(&mut self, key: impl Into<Key>, encode: impl FnOnce(&mut Writer) -> R) -> R {
        let values = &mut self.buffers.values;
        let start = values.len();
        let result = encode(values);
        let written = match values.len() - start {
            ..LARGE_VALUE_BYTES => Written::Small(start..values.len()),
            _ => Written::Shared(values.split_off(start)),
        };
        self.write(key.into(), written);
        result
    }

    fn write(&mut self, key: Key, written: Written) {
        if self.is_journaled {
            let start = self.buffers.journaled_keys.len();
            self.buffers.journaled_keys.extend_from_slice(&key);
            self.buffers.journal.push((start, self.written.insert(key, written)));
        } else {
            self.written.insert(key, written);
        }
    }
}

impl TableReads for Overlay<'_> {
    fn get(&self, key: &[u8]) -> Result<Option<Bytes>, TableError> {
        match self.written.get(key) {
            Some(written) => Ok(self.buffers.value(written.clone()).into_bytes()),
            None => self.reads.get(key),
        }
    }

    fn scan(&self, from: &[u8], to: &[u8]) -> Pairs<'_> {
        if from >= to {
            return Box::new(std::iter::empty());
        }
        let written = self.written.range::<[u8], _>((Bound::Included(from), Bound::Excluded(to))).peekable();
        Box::new(Merged { stored: self.reads.scan(from, to).peekable(), written, buffers: &self.buffers })
    }
}

impl Tables for Overlay<'_> {
    fn put(&mut self, key: Vec<u8>, value: Vec<u8>) {
        self.write(key.into(), Written::Shared(value.into()));
    }

    fn delete(&mut self, key: Vec<u8>) {
        self.write(key.into(), Written::Deleted);
    }
}

/// Merges stored and buffered pairs in key order. A buffered write hides the stored value of the same key.
struct Merged<'a> {
    stored: Peekable<Pairs<'a>>,
    written: Peekable<btree_map::Range<'a, Key, Written>>,
    buffers: &'a Buffers,
}

impl Iterator for Merged<'_> {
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
            let (key, written) = self.written.next()?;
            if let Some(value) = self.buffers.value(written.clone()).into_bytes() {
                return Some(Ok((Bytes::copy_from_slice(key), value)));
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
            let mut overlay = Overlay::new(&tables, Buffers::default());
            let (mut model, mut saved) = (stored, None);
            for step in steps {
                match step {
                    Step::Put(key, value) => {
                        let bytes = vec![value; if value % 4 == 0 { LARGE_VALUE_BYTES } else { 1 }];
                        overlay.put_with(vec![key], |writer| writer.rest(&bytes));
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
            let mut writes = Vec::new();
            overlay.finish(|key, value| writes.push((key.to_vec(), value.into_bytes())));
            tables.write(writes);
            let after: BTreeMap<u8, u8> = tables.dump().into_iter().map(|(k, v)| (k[0], v[0])).collect();
            prop_assert_eq!(after, model);
        }
    }
}
