//! The storage engine interface that hosts use, and an in-memory engine for simulation and fast tests.
//!
//! The interface gives the same guarantees as RocksDB with one write-ahead log. Batches are atomic and ordered. A crash
//! keeps a prefix of the batches, which includes every batch written before the last `sync`. This crate must not know
//! Raft, rooms or gRPC. Start with [`engine`].

pub mod batch;
pub mod damage;
pub mod disk_space;
pub mod engine;
pub mod memory;
pub mod scrub;
pub mod staged;

pub use batch::{Operation, Operations, WriteBatch};
pub use damage::Damage;
pub use disk_space::{DiskSpace, StagedSpace};
pub use engine::{
    Engine, EngineError, EngineStats, EngineView, Family, FamilyStats, FileChecks, KeyRange, Pairs, Staging,
};
pub use memory::MemoryEngine;
pub use scrub::Scrub;
pub use staged::StagedKeyValidator;
