//! Implements the storage engine on RocksDB: one database per node, one column family per engine family, and our own
//! write-ahead log (WAL) for all of them.
//!
//! Only this crate uses RocksDB, and only crates that run or measure real processes depend on it. It must not know what
//! the keys mean. Start with [`engine`]. [`options`] sizes the database, `errors` decides which errors are damage,
//! `wal` is the log, `synced_sequence` and `manifest` detect lost synced writes, and `staging` replaces a key range.

pub mod engine;
mod errors;
mod manifest;
pub mod options;
mod staging;
mod synced_sequence;
mod wal;

pub use engine::RocksEngine;
pub use options::RocksOptions;
