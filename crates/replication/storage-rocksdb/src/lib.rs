//! Implements the storage engine on RocksDB. Each node has one database, with one column family for each `Family` of
//! the engine interface. All column families share our own write-ahead log (WAL).
//!
//! Only this crate uses RocksDB. Only crates that run or measure real processes depend on this crate. This crate must
//! not know what the keys mean. Start with [`engine`]. The other modules:
//! - [`options`] sizes the database.
//! - `caches` holds what was read.
//! - `errors` decides which errors mean corrupt or missing data.
//! - `wal` is the write-ahead log.
//! - `synced_sequence` and `manifest` detect the loss of synced writes.
//! - `blob_files` checks the files that hold large values, and limits the deleted data in them.
//! - `blob_records` verifies the checksums in those files.
//! - `blob_sizes` tells which keys those files belong to.
//! - `reserve` computes how much of the disk must stay free.
//! - `tombstones` decides when deleted keys are compacted.
//! - `staging` replaces a key range atomically.

mod blob_files;
mod blob_records;
mod blob_sizes;
mod caches;
pub mod engine;
mod errors;
mod manifest;
pub mod options;
mod reserve;
mod staging;
mod synced_sequence;
mod tombstones;
mod wal;

pub use engine::RocksEngine;
pub use options::RocksOptions;
