use std::time::{Duration, Instant};

use conclave_storage::{Damage, Engine, EngineView, KeyRange, WriteBatch};
use rocksdb::WaitForCompactOptions;
use tempfile::TempDir;

use super::*;
use crate::RocksOptions;
use crate::engine::tests::random_bytes;

const VALUE_BYTES: usize = 16 << 10;

struct Store {
    engine: RocksEngine,
    _folder: TempDir,
}

impl Store {
    /// Creates a store that holds `files` blob files with `values` values each. The keys are consecutive numbers.
    fn with_blob_files(files: u64, values: u64) -> Store {
        let folder = tempfile::tempdir().unwrap();
        let engine = RocksEngine::open(folder.path(), RocksOptions::default(), Damage::unattended()).unwrap();
        for file in 0..files {
            let mut batch = WriteBatch::new();
            // Rewrite one small key with each file, as a queue's header is. The SST files then overlap.
            batch.put(Family::State, b"\xfe", file.to_be_bytes());
            for key in file * values..(file + 1) * values {
                batch.put(Family::State, key.to_be_bytes(), value(key));
            }
            engine.write(batch).unwrap();
            engine.flush().unwrap();
        }
        let store = Store { engine, _folder: folder };
        store.wait_for_compactions();
        store
    }

    fn delete(&self, keys: impl Iterator<Item = u64>) {
        let mut batch = WriteBatch::new();
        keys.for_each(|key| batch.delete(Family::State, key.to_be_bytes()));
        self.engine.write(batch).unwrap();
        self.compact();
    }

    fn compact(&self) {
        self.engine.db.compact_range_cf(self.engine.family(Family::State), None::<&[u8]>, None::<&[u8]>);
    }

    /// Fails the test if the compactions do not end, as with a garbage collection that was left on.
    fn wait_for_compactions(&self) {
        let mut options = WaitForCompactOptions::default();
        options.set_timeout(Duration::from_secs(120).as_micros() as u64);
        self.engine.db.wait_for_compact(&options).unwrap();
    }

    fn collect_all_garbage(&self) {
        let begun = Instant::now();
        // The compaction that runs when the collection is switched off can leave garbage, so check again after it.
        while self.engine.collect_garbage().unwrap() {
            while self.engine.collect_garbage().unwrap() {
                assert!(begun.elapsed() < Duration::from_secs(120), "{:?}", self.size());
                std::thread::yield_now();
            }
            self.wait_for_compactions();
        }
    }

    fn size(&self) -> StoreSize {
        self.engine.store_size(self.engine.family(Family::State)).unwrap()
    }

    fn blob_files(&self) -> Vec<BlobFile> {
        list_blob_files(&self.engine.db).unwrap()
    }

    fn assert_holds(&self, keys: impl Iterator<Item = u64>) {
        let found = self.engine.scan(Family::State, KeyRange { from: vec![0], to: vec![1] }).map(Result::unwrap);
        assert!(found.eq(keys.map(|key| (key.to_be_bytes().to_vec().into(), value(key).into()))));
    }
}

fn value(key: u64) -> Vec<u8> {
    key.to_be_bytes().into_iter().chain(random_bytes()).take(VALUE_BYTES).collect()
}

#[test]
fn compactions_never_rewrite_large_values_in_a_store_without_garbage() {
    let store = Store::with_blob_files(10, 16);
    let files = store.blob_files();
    assert_eq!(files.len(), 10);
    assert!(!store.engine.collect_garbage().unwrap());
    store.compact();
    assert_eq!(store.blob_files(), files);
    store.assert_holds(0..160);
}

#[test]
fn deleting_the_oldest_values_frees_their_files_without_copying() {
    let store = Store::with_blob_files(10, 16);
    let files = store.blob_files();
    store.delete(0..144);
    assert!(!store.engine.collect_garbage().unwrap());
    assert_eq!(store.blob_files(), files[9..]);
    store.assert_holds(144..160);
}

/// RocksDB collects the oldest files first. Here the oldest files hold no garbage, and each newer file keeps one value.
#[test]
fn garbage_collection_frees_deleted_values_among_live_ones_and_then_stops() {
    let store = Store::with_blob_files(24, 16);
    let is_kept = |key: &u64| *key < 128 || key.is_multiple_of(16);
    store.delete((0..384).filter(|key| !is_kept(key)));
    let table_bytes = || store.engine.stats().families[Family::State as usize].table_bytes;
    assert!(table_bytes() > 384 * VALUE_BYTES as u64, "{:?}", store.size());

    store.collect_all_garbage();
    let live_bytes = (128 + 16) * VALUE_BYTES as u64;
    assert!((live_bytes..live_bytes + (1 << 20) + (64 << 10)).contains(&table_bytes()), "{:?}", store.size());
    store.assert_holds((0..384).filter(is_kept));
}

#[test]
fn garbage_collection_frees_the_values_of_a_deleted_range() {
    let store = Store::with_blob_files(1, 256);
    let mut batch = WriteBatch::new();
    batch.delete_range(Family::State, KeyRange { from: vec![0], to: 255u64.to_be_bytes().to_vec() });
    store.engine.write(batch).unwrap();
    store.compact();
    store.collect_all_garbage();
    assert!(store.size().blob_bytes < 2 * VALUE_BYTES as u64, "{:?}", store.size());
    store.assert_holds(255..256);
}

#[test]
fn garbage_collection_merges_many_small_files() {
    let store = Store::with_blob_files(530, 1);
    assert_eq!(store.size().blob_files, 530);
    store.collect_all_garbage();
    assert!(store.size().blob_files <= 514, "{:?}", store.size());
    store.assert_holds(0..530);
}
