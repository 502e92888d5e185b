use std::fs;

use conclave_storage::{Damage, EngineView, Family, KeyRange, WriteBatch};

use super::*;
use crate::RocksOptions;
use crate::engine::tests::random_bytes;

/// Opens a store whose reserve is larger than any disk.
fn open(folder: &Path) -> RocksEngine {
    let engine = RocksEngine::open(folder, RocksOptions::default(), Damage::unattended()).unwrap();
    engine.set_disk_reserve(u64::MAX);
    engine
}

fn files(folder: &Path) -> impl Iterator<Item = fs::DirEntry> {
    fs::read_dir(folder).unwrap().map(Result::unwrap).filter(|file| file.path().is_file())
}

#[test]
fn store_below_its_reserve_frees_even_a_few_deleted_values_and_the_purged_log() {
    let folder = tempfile::tempdir().unwrap();
    let engine = open(folder.path());
    assert!(engine.disk_space().unwrap().is_below_reserve());
    let large: Vec<u8> = random_bytes().take(2 << 20).collect();
    let mut batch = WriteBatch::new();
    batch.put(Family::State, b"large", &large);
    batch.put(Family::Log, b"entry", &large);
    engine.write(batch).unwrap();
    engine.flush().unwrap();

    let mut batch = WriteBatch::new();
    batch.delete(Family::State, b"large");
    batch.delete_range(Family::Log, KeyRange { from: b"a".to_vec(), to: b"z".to_vec() });
    // The files overlap, as on a host. RocksDB would move files that only touch, without merging them.
    (0..9u8).for_each(|key| batch.put(Family::State, [key * 30], b"kept"));
    engine.write(batch).unwrap();
    let begun = Instant::now();
    while files(folder.path()).filter_map(|file| Some(file.metadata().ok()?.len())).sum::<u64>() > 1 << 20 {
        assert!(begun.elapsed() < Duration::from_secs(60), "{:?}", engine.stats());
        assert!(engine.check_disk_space().unwrap());
        engine.collect_garbage().unwrap();
    }
    assert_eq!(engine.get(Family::State, &[240]).unwrap().unwrap(), "kept");
}

#[test]
fn synced_writes_survive_a_crash_before_and_after_the_wal_shrinks() {
    let folder = tempfile::tempdir().unwrap();
    let engine = open(folder.path());
    let crash = |last: u8| {
        let copy = tempfile::tempdir().unwrap();
        for file in files(folder.path()) {
            fs::copy(file.path(), copy.path().join(file.file_name())).unwrap();
        }
        let recovered = open(copy.path());
        assert!((0..=last).all(|key| recovered.get(Family::State, &[key]).unwrap().is_some()), "up to {last}");
    };
    // Four rounds reuse a WAL file.
    for key in 0..4 {
        let mut batch = WriteBatch::new();
        batch.put(Family::State, [key], b"value");
        engine.write(batch).unwrap();
        engine.sync().unwrap();
        crash(key);
        engine.flush_and_shrink_wal().unwrap();
        crash(key);
    }
}
