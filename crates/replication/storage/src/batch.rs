//! An atomic batch of writes.
//!
//! All operations are copied into one buffer. A typical command writes about five small key-value pairs, and copying
//! those is cheaper than allocating each key and value separately. Large values can be referenced instead of copied
//! ([`WriteBatch::put_without_copying`]).

use bytes::Bytes;

use crate::{Family, KeyRange};

/// One operation of a [`WriteBatch`]. Its keys and value are borrowed from the batch.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Operation<'a> {
    Put {
        family: Family,
        key: &'a [u8],
        value: &'a [u8],
    },
    Delete {
        family: Family,
        key: &'a [u8],
    },
    /// Deletes the keys with `from <= key < to`.
    DeleteRange {
        family: Family,
        from: &'a [u8],
        to: &'a [u8],
    },
}

impl<'a> Operation<'a> {
    pub fn family(&self) -> Family {
        match *self {
            Operation::Put { family, .. }
            | Operation::Delete { family, .. }
            | Operation::DeleteRange { family, .. } => family,
        }
    }

    /// Returns the key and value if this operation is a put.
    pub fn as_put(&self) -> Option<(&'a [u8], &'a [u8])> {
        match *self {
            Operation::Put { key, value, .. } => Some((key, value)),
            Operation::Delete { .. } | Operation::DeleteRange { .. } => None,
        }
    }

    /// Returns the size of the operation's key and value in bytes. For a range deletion, returns the size of the start
    /// and end keys.
    pub fn bytes(&self) -> usize {
        match self {
            Operation::Put { key, value, .. } => key.len() + value.len(),
            Operation::Delete { key, .. } => key.len(),
            Operation::DeleteRange { from, to, .. } => from.len() + to.len(),
        }
    }
}

/// A list of operations that are applied in order. If two operations write the same key, the later one wins.
///
/// Adding a key, value or range bound of 4 GiB or more panics.
#[derive(Debug, Clone, Default)]
pub struct WriteBatch {
    /// The encoded operations. Each has a header of [`HEADER_BYTES`] and two byte strings: key and value, or the start
    /// and end of a range.
    records: Vec<u8>,
    operations: usize,
    /// The large values that are referenced instead of copied: one for each [`Kind::SharedPut`] operation, in the same
    /// order.
    shared: Vec<Bytes>,
    shared_bytes: usize,
}

impl PartialEq for WriteBatch {
    fn eq(&self, other: &Self) -> bool {
        self.operations().eq(other)
    }
}

impl Eq for WriteBatch {}

/// Minimum size at which the batch keeps a reference to a value instead of copying it. For smaller values, copying is
/// cheaper.
const SHARED_VALUE_BYTES: usize = 2 << 10;

/// Size of an encoded operation's header. The header holds the operation's kind, its column family, and the lengths of
/// its two byte strings as little-endian `u32`.
const HEADER_BYTES: usize = 10;

#[derive(Clone, Copy)]
enum Kind {
    Put,
    Delete,
    DeleteRange,
    /// A put whose large value is not copied into the batch's buffer, but kept by reference in `shared`.
    SharedPut,
}

impl WriteBatch {
    pub fn new() -> Self {
        WriteBatch::default()
    }

    /// An empty batch with room for about `bytes` of keys and values.
    pub fn with_capacity(bytes: usize) -> Self {
        WriteBatch { records: Vec::with_capacity(bytes), ..WriteBatch::default() }
    }

    /// Reserves buffer space for upcoming deletes and [`WriteBatch::put_without_copying`] calls. `lengths` yields the
    /// key length and value length of each operation.
    pub fn reserve(&mut self, lengths: impl Iterator<Item = (usize, usize)>) {
        let record_bytes = |(key, value)| HEADER_BYTES + key + if value < SHARED_VALUE_BYTES { value } else { 0 };
        self.records.reserve(lengths.map(record_bytes).sum());
    }

    pub fn put(&mut self, family: Family, key: impl AsRef<[u8]>, value: impl AsRef<[u8]>) {
        self.push(Kind::Put, family, key.as_ref(), value.as_ref());
    }

    /// Same as [`WriteBatch::put`], but does not copy a large value.
    pub fn put_without_copying(&mut self, family: Family, key: impl AsRef<[u8]>, value: Bytes) {
        if value.len() < SHARED_VALUE_BYTES {
            return self.put(family, key, value);
        }
        self.push(Kind::SharedPut, family, key.as_ref(), &[]);
        self.shared_bytes += length(&value) as usize;
        self.shared.push(value);
    }

    pub fn delete(&mut self, family: Family, key: impl AsRef<[u8]>) {
        self.push(Kind::Delete, family, key.as_ref(), &[]);
    }

    /// Deletes all keys in `range`. Use it only for rare, large deletions, because each call leaves a range tombstone,
    /// and many range tombstones slow down every read.
    pub fn delete_range(&mut self, family: Family, range: KeyRange) {
        self.push(Kind::DeleteRange, family, &range.from, &range.to);
    }

    pub fn append(&mut self, other: WriteBatch) {
        if self.is_empty() {
            *self = other;
            return;
        }
        self.records.extend_from_slice(&other.records);
        self.operations += other.operations;
        self.shared.extend(other.shared);
        self.shared_bytes += other.shared_bytes;
    }

    pub fn is_empty(&self) -> bool {
        self.operations == 0
    }

    pub fn len(&self) -> usize {
        self.operations
    }

    /// Bytes of all keys and values.
    pub fn bytes(&self) -> usize {
        self.records.len() - self.operations * HEADER_BYTES + self.shared_bytes
    }

    pub fn operations(&self) -> Operations<'_> {
        Operations { rest: &self.records, shared: self.shared.iter(), left: self.operations }
    }

    fn push(&mut self, kind: Kind, family: Family, first: &[u8], second: &[u8]) {
        let mut header = [0; HEADER_BYTES];
        header[0] = kind as u8;
        header[1] = family as u8;
        header[2..6].copy_from_slice(&length(first).to_le_bytes());
        header[6..].copy_from_slice(&length(second).to_le_bytes());
        self.records.reserve(HEADER_BYTES + first.len() + second.len());
        self.records.extend_from_slice(&header);
        self.records.extend_from_slice(first);
        self.records.extend_from_slice(second);
        self.operations += 1;
    }
}

fn length(bytes: &[u8]) -> u32 {
    u32::try_from(bytes.len()).expect("a key or value is shorter than 4 GiB")
}

/// The operations of a batch in order.
#[derive(Debug, Clone)]
pub struct Operations<'a> {
    rest: &'a [u8],
    shared: std::slice::Iter<'a, Bytes>,
    left: usize,
}

impl<'a> Iterator for Operations<'a> {
    type Item = Operation<'a>;

    fn next(&mut self) -> Option<Operation<'a>> {
        let (header, rest) = self.rest.split_first_chunk::<HEADER_BYTES>()?;
        let [kind, family, lengths @ ..] = header;
        let [a, b, c, d, e, f, g, h] = *lengths;
        let (first, rest) = rest.split_at(u32::from_le_bytes([a, b, c, d]) as usize);
        let (second, rest) = rest.split_at(u32::from_le_bytes([e, f, g, h]) as usize);
        self.rest = rest;
        self.left -= 1;
        let family = Family::ALL[*family as usize];
        Some(match *kind {
            kind if kind == Kind::Put as u8 => Operation::Put { family, key: first, value: second },
            kind if kind == Kind::SharedPut as u8 => {
                Operation::Put { family, key: first, value: self.shared.next().expect("each shared put has a value") }
            }
            kind if kind == Kind::Delete as u8 => Operation::Delete { family, key: first },
            _ => Operation::DeleteRange { family, from: first, to: second },
        })
    }

    fn size_hint(&self) -> (usize, Option<usize>) {
        (self.left, Some(self.left))
    }
}

impl ExactSizeIterator for Operations<'_> {}

impl<'a> IntoIterator for &'a WriteBatch {
    type Item = Operation<'a>;
    type IntoIter = Operations<'a>;

    fn into_iter(self) -> Operations<'a> {
        self.operations()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn batch_with_put_delete_and_delete_range() -> WriteBatch {
        let mut batch = WriteBatch::new();
        batch.put(Family::State, b"key", b"value");
        batch.delete(Family::Log, b"gone");
        batch.delete_range(Family::Node, KeyRange { from: b"a".to_vec(), to: b"bc".to_vec() });
        batch
    }

    #[test]
    fn batch_iterates_its_operations_in_insertion_order() {
        let batch = batch_with_put_delete_and_delete_range();
        let expected = [
            Operation::Put { family: Family::State, key: b"key", value: b"value" },
            Operation::Delete { family: Family::Log, key: b"gone" },
            Operation::DeleteRange { family: Family::Node, from: b"a", to: b"bc" },
        ];
        assert_eq!(batch.operations().collect::<Vec<_>>(), expected);
        assert_eq!(batch.operations().len(), 3);
        assert_eq!(batch.len(), 3);
        assert_eq!(batch.bytes(), 8 + 4 + 3);
    }

    #[test]
    fn batch_keeps_a_put_with_an_empty_key_and_value() {
        let mut batch = WriteBatch::new();
        batch.put(Family::Log, b"", b"");
        assert_eq!(
            batch.operations().collect::<Vec<_>>(),
            [Operation::Put { family: Family::Log, key: b"", value: b"" }]
        );
        assert_eq!(batch.bytes(), 0);
        assert!(!batch.is_empty());
    }

    #[test]
    fn put_shared_keeps_the_order_of_operations_and_does_not_copy_large_values() {
        let values = [SHARED_VALUE_BYTES, 1, SHARED_VALUE_BYTES + 1].map(|bytes| Bytes::from(vec![bytes as u8; bytes]));
        let (mut shared, mut copied) = (WriteBatch::new(), WriteBatch::new());
        for value in &values {
            let mut next = batch_with_put_delete_and_delete_range();
            next.put_without_copying(Family::Log, b"entry", value.clone());
            shared.append(next);
            copied.append(batch_with_put_delete_and_delete_range());
            copied.put(Family::Log, b"entry", value);
        }
        assert_eq!(shared, copied);
        assert_eq!((shared.len(), shared.bytes()), (copied.len(), copied.bytes()));
        let (_, last) = shared.operations().last().and_then(|operation| operation.as_put()).unwrap();
        assert_eq!(last.as_ptr(), values[2].as_ptr());
    }

    #[test]
    fn appending_a_batch_adds_its_operations_after_the_existing_ones() {
        let tail = batch_with_put_delete_and_delete_range();
        let mut both = WriteBatch::new();
        both.put(Family::Log, b"1", b"one");
        both.append(tail.clone());
        assert_eq!(both.len(), 4);
        assert_eq!(both.bytes(), 4 + tail.bytes());
        assert!(both.operations().skip(1).eq(tail.operations()));

        let mut empty = WriteBatch::new();
        empty.append(tail.clone());
        assert_eq!(empty, tail);
    }
}
