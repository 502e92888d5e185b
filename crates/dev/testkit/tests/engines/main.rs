//! Tests the engines that stand in for RocksDB.

mod faulty_engine;
mod memory_engine;
