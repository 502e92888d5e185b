use std::ops::Range;
use std::time::Duration;

use conclave_storage::{Damage, Engine, EngineView, KeyRange, WriteBatch};
use rocksdb::WaitForCompactOptions;
use tempfile::TempDir;

use super::*;
use crate::engine::tests::random_bytes;

/// Values for `RocksOptions::quiet_segment_age` with which a store always counts as busy, or as quiet.
const BUSY: Duration = Duration::MAX;
const QUIET: Duration = Duration::ZERO;

struct Store {
    engine: RocksEngine,
    _folder: TempDir,
}

impl Store {
    /// Creates a store that holds the keys `0..keys` in its last level.
    fn new(quiet_segment_age: Duration, keys: u64, value_bytes: usize) -> Store {
        let folder = tempfile::tempdir().unwrap();
        let options = RocksOptions { quiet_segment_age, ..RocksOptions::default() };
        let engine = RocksEngine::open(folder.path(), options, Damage::unattended()).unwrap();
        let (mut batch, mut random_bytes) = (WriteBatch::new(), random_bytes());
        for key in 0..keys {
            batch.put(Family::State, key.to_be_bytes(), random_bytes.by_ref().take(value_bytes).collect::<Vec<_>>());
        }
        engine.write(batch).unwrap();
        engine.db.compact_range_cf(engine.family(Family::State), None::<&[u8]>, None::<&[u8]>);
        Store { engine, _folder: folder }
    }

    fn write(&self, added: Range<u64>, deleted: Range<u64>) {
        let mut batch = WriteBatch::new();
        added.for_each(|key| batch.put(Family::State, key.to_be_bytes(), b"new"));
        deleted.for_each(|key| batch.delete(Family::State, key.to_be_bytes()));
        self.engine.write(batch).unwrap();
    }

    /// Makes the host's periodic check, and waits for the compactions that follow.
    fn check(&self) {
        self.engine.collect_garbage().unwrap();
        self.engine.db.wait_for_compact(&WaitForCompactOptions::default()).unwrap();
    }

    /// Flushes one file, and returns the number of L0 files after the next check.
    fn flush(&self, added: Range<u64>, deleted: Range<u64>) -> usize {
        self.write(added, deleted);
        self.engine.flush().unwrap();
        self.check();
        self.levels().into_iter().filter(|level| *level == 0).count()
    }

    /// Repeats the check until a full compaction has started and ended.
    fn compact_fully(&self) {
        let begun = Instant::now();
        for is_on in [true, false] {
            while self.engine.compaction.lock().full.is_on() != is_on {
                assert!(begun.elapsed() < Duration::from_secs(120), "files are in the levels {:?}", self.levels());
                self.check();
            }
        }
    }

    fn levels(&self) -> Vec<i32> {
        self.engine.state_files().unwrap().0.iter().map(|file| file.level).collect()
    }

    fn bytes(&self) -> u64 {
        self.engine.stats().families[Family::State as usize].table_bytes
    }
}

/// Simulates a consumed queue beside a state that has 16 times as many keys as a flushed file.
#[test]
fn busy_store_compacts_files_of_tombstones_in_groups() {
    let store = Store::new(BUSY, 16_500, 0);
    let l0_files: Vec<usize> = (0..8).map(|_| store.flush(0..100, 100_000..100_900)).collect();
    assert_eq!(l0_files, [1, 2, 3, 0, 1, 2, 3, 0]);
}

/// Simulates a host whose clients only send queue items. The host adds many new keys. The host also deletes a smaller
/// number of adjacent keys: the results that it had stored to answer retries.
#[test]
fn few_tombstones_among_many_new_keys_trigger_no_compaction() {
    let store = Store::new(QUIET, 0, 0);
    let l0_files: Vec<usize> = (1..=3).map(|n| store.flush(n * 4_000..(n + 1) * 4_000, 0..1_500)).collect();
    assert_eq!(l0_files, [1, 2, 3]);
    assert!(!store.engine.compaction.lock().full.is_on());
}

#[test]
fn quiet_store_frees_the_space_of_deleted_keys_and_keeps_the_rest() {
    let store = Store::new(QUIET, 4_000, 4 << 10);
    store.write(0..0, 0..3_600);
    store.engine.reclaim().unwrap();
    store.compact_fully();
    assert!(store.bytes() * 10 <= 400 * (4 << 10) * 13, "{} bytes", store.bytes());
    assert_eq!(store.engine.scan(Family::State, KeyRange { from: vec![0], to: vec![0xff] }).count(), 400);
}

/// In a large store, a compaction of L0 leaves the tombstones in a level above the deleted values.
#[test]
fn quiet_store_frees_deleted_values_that_lie_several_levels_below_their_tombstones() {
    let store = Store::new(QUIET, 4_000, 4 << 10);
    let small_levels = [("max_bytes_for_level_base", "8000000"), ("level0_file_num_compaction_trigger", "1")];
    store.engine.db.set_options_cf(store.engine.family(Family::State), &small_levels).unwrap();
    let bytes = store.bytes();
    store.write(0..0, 0..200);
    store.engine.flush().unwrap();
    store.engine.db.wait_for_compact(&WaitForCompactOptions::default()).unwrap();
    assert_eq!(store.levels(), [5, 6]);

    store.compact_fully();
    assert_eq!(store.levels(), [6]);
    assert!(store.bytes() <= bytes - 200 * (4 << 10), "{} of {bytes} bytes are left", store.bytes());
}
