//! Defines the ordered key-value interface that the storage crates implement.

use bytes::Bytes;

/// Error from the store, or stored data that this build cannot decode. The replica must stop, because skipping the
/// failed command would make its state differ from the other replicas.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("table access failed: {0}")]
pub struct TableError(pub String);

pub type Pairs<'a> = Box<dyn Iterator<Item = Result<(Bytes, Bytes), TableError>> + 'a>;

/// Read access to one consistent view of the key-value data.
pub trait TableReads {
    fn get(&self, key: &[u8]) -> Result<Option<Bytes>, TableError>;

    /// Iterates over the key-value pairs with `from <= key < to`, in ascending key order.
    fn scan(&self, from: &[u8], to: &[u8]) -> Pairs<'_>;
}

/// A view that can also be read backwards. The state machine never needs this.
pub trait ReverseReads: TableReads {
    /// Iterates over the key-value pairs with `from <= key < to`, in descending key order.
    fn scan_back(&self, from: &[u8], to: &[u8]) -> Pairs<'_>;
}

/// Read and write access within a transaction. Reads see the transaction's own writes.
pub trait Tables: TableReads {
    fn put(&mut self, key: Vec<u8>, value: Vec<u8>);

    fn delete(&mut self, key: Vec<u8>);
}
