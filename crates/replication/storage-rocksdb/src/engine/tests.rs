use std::time::Duration;

use super::*;

/// Copies the files of a running store. The copy is what the store would leave on disk if its process were killed now.
fn killed(folder: &Path) -> tempfile::TempDir {
    let left = tempfile::tempdir().unwrap();
    for entry in std::fs::read_dir(folder).unwrap() {
        let path = entry.unwrap().path();
        if path.is_file() {
            std::fs::copy(&path, left.path().join(path.file_name().unwrap())).unwrap();
        }
    }
    left
}

/// Simulates applying a log entry: writes a queue item and the applied index in one batch.
fn apply(engine: &RocksEngine, entry: u64) {
    let mut batch = WriteBatch::new();
    batch.put(Family::State, [b"item", &entry.to_be_bytes()[..]].concat(), b"");
    batch.put(Family::State, b"applied", entry.to_be_bytes());
    batch.put(Family::Log, b"purged", entry.to_be_bytes());
    engine.write(batch).unwrap();
}

/// After a disk-full error, RocksDB flushes by itself once there is space again. The SST files can then hold writes
/// that Conclave's own WAL, which replaces RocksDB's, has not synced.
#[test]
fn recovery_keeps_a_prefix_of_writes_when_sst_files_hold_writes_missing_from_the_wal() {
    let folder = tempfile::tempdir().unwrap();
    let engine = RocksEngine::open(folder.path(), RocksOptions::default(), Damage::unattended()).unwrap();
    (1..=10).for_each(|entry| apply(&engine, entry));
    engine.sync().unwrap();
    (11..=15).for_each(|entry| apply(&engine, entry));
    engine.flush().unwrap();
    (16..=20).for_each(|entry| apply(&engine, entry));

    let mut left = killed(folder.path());
    // Crash and reopen repeatedly, with more writes each time.
    for last in [15u64, 17, 19] {
        let engine = RocksEngine::open(left.path(), RocksOptions::default(), Damage::unattended()).unwrap();
        for (family, key) in [(Family::State, &b"applied"[..]), (Family::Log, b"purged")] {
            assert_eq!(engine.get(family, key).unwrap().unwrap()[..], last.to_be_bytes());
        }
        let items = KeyRange { from: b"item".to_vec(), to: b"iten".to_vec() };
        assert_eq!(engine.scan(Family::State, items).count() as u64, last);
        (last + 1..=last + 2).for_each(|entry| apply(&engine, entry));
        engine.sync().unwrap();
        left = killed(left.path());
    }
}

/// Replaces a key range, as installing a Raft snapshot does, and then crashes. The WAL still holds older writes to that
/// range, and recovery must not replay them.
#[test]
fn wal_replay_does_not_restore_old_keys_of_a_replaced_range() {
    let folder = tempfile::tempdir().unwrap();
    let options = RocksOptions { staged_write_bytes: 0, ..RocksOptions::default() };
    let engine = Arc::new(RocksEngine::open(folder.path(), options, Damage::unattended()).unwrap());
    apply(&engine, 1);
    engine.sync().unwrap();
    let range = KeyRange { from: b"item".to_vec(), to: b"iten".to_vec() };
    let mut staging = engine.clone().stage(Family::State, range.clone()).unwrap();
    staging.put(b"item of a snapshot", b"").unwrap();
    staging.install().unwrap();
    apply(&engine, 2);
    engine.sync().unwrap();

    let left = killed(folder.path());
    let engine = RocksEngine::open(left.path(), RocksOptions::default(), Damage::unattended()).unwrap();
    let items: Vec<_> = engine.scan(Family::State, range).map(|pair| pair.unwrap().0).collect();
    assert_eq!(items, [[b"item", &2u64.to_be_bytes()[..]].concat(), b"item of a snapshot".to_vec()]);
}

/// Slows flushes down to a thousandth of the incoming write rate, so that unflushed data piles up.
#[test]
fn slow_flush_raises_pressure_without_blocking_writes_or_syncs() {
    let folder = tempfile::tempdir().unwrap();
    let options = RocksOptions {
        segment_size_bytes: 64 << 10,
        min_segment_age: Duration::ZERO,
        background_bytes_per_second: Some(64 << 10),
        slowdown_bytes: 6 << 20,
        stop_bytes: 12 << 20,
        ..RocksOptions::default()
    };
    let engine = RocksEngine::open(folder.path(), options, Damage::unattended()).unwrap();
    assert_eq!(engine.pressure(), 0.0);
    let begun = std::time::Instant::now();
    let mut random_bytes = random_bytes();
    for key in 0..1_000u64 {
        let mut batch = WriteBatch::new();
        batch.put(Family::State, key.to_be_bytes(), random_bytes.by_ref().take(16 << 10).collect::<Vec<_>>());
        engine.write(batch).unwrap();
        if key % 10 == 0 {
            engine.sync().unwrap();
        }
    }
    assert!(begun.elapsed() < Duration::from_secs(60), "flushes take four minutes");
    while engine.pressure() < 1.0 {
        assert!(begun.elapsed() < Duration::from_secs(60), "16 MiB are not flushed");
        std::thread::yield_now();
    }
    // Leak the engine. Dropping it would wait for the rate-limited flush of all remaining data.
    std::mem::forget(engine);
}

/// Returns an endless sequence of incompressible bytes.
pub(super) fn random_bytes() -> impl Iterator<Item = u8> {
    let mut random_bytes = 1u64;
    std::iter::repeat_with(move || {
        random_bytes = random_bytes.wrapping_mul(0x5851_f42d_4c95_7f2d).wrapping_add(0x1405_7b7e_f767_814f);
        (random_bytes >> 56) as u8
    })
}

/// Writes and syncs small batches until the WAL starts a second segment. Returns the size that the first segment
/// reached.
fn size_of_first_full_wal_segment(segment_size_bytes: u64, min_segment_age: Duration) -> u64 {
    let folder = tempfile::tempdir().unwrap();
    let options = RocksOptions { segment_size_bytes, min_segment_age, ..RocksOptions::default() };
    let engine = RocksEngine::open(folder.path(), options, Damage::unattended()).unwrap();
    for key in 0..1_000u32 {
        let mut batch = WriteBatch::new();
        batch.put(Family::State, key.to_be_bytes(), [7; 1 << 10]);
        engine.write(batch).unwrap();
        let bytes = engine.wal.segment_bytes();
        engine.sync().unwrap();
        if engine.wal.segment_bytes() < bytes {
            return bytes;
        }
    }
    panic!("the segment never ended");
}

#[test]
fn wal_segment_younger_than_the_minimum_age_may_grow_to_five_times_the_size_limit() {
    const LENGTH: u64 = 16 << 10;
    assert_eq!(size_of_first_full_wal_segment(LENGTH, Duration::ZERO) / LENGTH, 1);
    assert_eq!(size_of_first_full_wal_segment(LENGTH, Duration::MAX) / LENGTH, 5);
}

#[test]
fn rocksdb_batch_fits_into_the_buffer_that_is_allocated_for_it() {
    let folder = tempfile::tempdir().unwrap();
    let engine = RocksEngine::open(folder.path(), RocksOptions::default(), Damage::unattended()).unwrap();
    for (values, value_bytes) in [(1, 0), (1, 512 << 10), (8, 64 << 10), (1_000, 200)] {
        let mut batch = WriteBatch::new();
        (0..values).for_each(|_| batch.put(Family::State, [1; 200], vec![2; value_bytes]));
        let mut writes = engine.translated(&batch);
        progress::add(&mut writes, 1);
        assert!(writes.size_in_bytes() <= max_rocksdb_batch_bytes(&batch), "{values} x {value_bytes} B");
    }
}
