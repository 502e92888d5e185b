//! Tests the RocksDB engine on real files.

mod crash;
mod damage;
mod suite;
