use std::ops::Range;
use std::path::Path;

use conclave_storage::{Damage, Engine, EngineView, Family, WriteBatch};

use crate::{RocksEngine, RocksOptions};

const MIB: u64 = 1 << 20;

fn open(folder: &Path) -> RocksEngine {
    RocksEngine::open(folder, RocksOptions::default(), Damage::unattended()).unwrap()
}

/// Closes the store afterwards, which moves the values into a file.
fn store(folder: &Path, keys: Range<u32>, value_bytes: u64) {
    let mut batch = WriteBatch::new();
    keys.for_each(|key| batch.put(Family::State, key.to_be_bytes(), vec![7; value_bytes as usize]));
    open(folder).write(batch).unwrap();
}

fn read(engine: &RocksEngine, keys: Range<u32>) {
    keys.for_each(|key| assert!(engine.get(Family::State, &key.to_be_bytes()).unwrap().is_some()));
}

#[test]
fn unflushed_writes_and_values_that_were_read_are_counted() {
    let folder = tempfile::tempdir().unwrap();
    store(folder.path(), 0..1, 2 * MIB);
    let engine = open(folder.path());
    let empty = engine.cache_bytes();
    read(&engine, 0..1);
    let after_read = engine.cache_bytes();
    assert!(after_read >= empty + 2 * MIB);

    let mut batch = WriteBatch::new();
    batch.put(Family::State, b"file", vec![7; 2 << 20]);
    engine.write(batch).unwrap();
    assert!(engine.cache_bytes() > after_read + MIB);
}

#[test]
fn large_values_take_only_their_share() {
    let folder = tempfile::tempdir().unwrap();
    store(folder.path(), 0..192, MIB / 4);
    let engine = open(folder.path());
    let empty = engine.cache_bytes();
    read(&engine, 0..192);
    let cached = (engine.cache_bytes() - empty) / MIB;
    assert!((24..=32).contains(&cached), "{cached} of 48 MiB");
}

#[test]
fn blocks_leave_with_the_file_that_a_compaction_replaces() {
    let folder = tempfile::tempdir().unwrap();
    store(folder.path(), 0..2048, 4096);
    store(folder.path(), 0..2048, 4096);
    let engine = open(folder.path());
    let (blocks, empty) = (engine.caches.blocks.clone(), engine.cache_bytes());
    read(&engine, 0..2048);
    assert!(engine.cache_bytes() >= empty + 8 * MIB);

    engine.db.compact_range_cf(engine.family(Family::State), None::<&[u8]>, None::<&[u8]>);
    // RocksDB drops replaced files in the background, and waits for that work when it closes.
    drop(engine);
    let left = blocks.get_usage() as u64;
    assert!(left < MIB, "{left} bytes");
}
