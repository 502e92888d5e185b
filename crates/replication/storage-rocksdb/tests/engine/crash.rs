//! Tests what a store contains after a killed process or a power cut, and which stores refuse to open.
//!
//! To simulate a power cut during a sync, a test copies the store's folder and edits the copy. The test truncates the
//! WAL somewhere in the data of that sync. It also restores the `SYNCED` file, which records the synced position, to
//! its content before that sync.

use std::fs::{self, File, OpenOptions};
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use conclave_storage::{Damage, Engine, EngineError, EngineView, Family, WriteBatch};
use conclave_storage_rocksdb::{RocksEngine, RocksOptions};
use tempfile::TempDir;

fn open(folder: &Path) -> Result<RocksEngine, EngineError> {
    RocksEngine::open(folder, RocksOptions::default(), Damage::unattended())
}

/// Writes `number` as a key to both the `Log` and the `State` family, in one batch.
fn write(engine: &RocksEngine, number: u32) {
    let mut batch = WriteBatch::new();
    batch.put(Family::Log, number.to_be_bytes(), [b'l'; 100]);
    batch.put(Family::State, number.to_be_bytes(), [b's'; 100]);
    engine.write(batch).unwrap();
}

/// Returns how many of the numbered writes 0, 1, 2, … the store holds without a gap. Asserts that no write after the
/// first gap is in either column family.
fn prefix(engine: &RocksEngine, written: u32) -> u32 {
    let present = |family, number: u32| engine.get(family, &number.to_be_bytes()).unwrap().is_some();
    let kept = (0..written).find(|number| !present(Family::Log, *number)).unwrap_or(written);
    for number in 0..written {
        assert_eq!(present(Family::Log, number), number < kept, "log entry {number} of {kept}");
        assert_eq!(present(Family::State, number), number < kept, "state of {number}, {kept} kept");
    }
    kept
}

/// Returns the active WAL file: the one with the highest segment number. That number is in bytes 8 to 15 of the file.
fn wal(folder: &Path) -> PathBuf {
    let logs = files(folder).into_iter().filter(|path| path.file_name().unwrap().to_str().unwrap().starts_with("WAL-"));
    let segment = |path: &PathBuf| u64::from_le_bytes(fs::read(path).unwrap()[8..16].try_into().unwrap());
    logs.max_by_key(segment).unwrap()
}

fn files(folder: &Path) -> Vec<PathBuf> {
    let mut files: Vec<_> = fs::read_dir(folder).unwrap().map(|entry| entry.unwrap().path()).collect();
    files.sort();
    files
}

/// Copies a running store. Retries if files were created or deleted meanwhile, since such a copy is inconsistent.
fn copy(folder: &Path) -> TempDir {
    loop {
        let before = files(folder);
        let copy = tempfile::tempdir().unwrap();
        let copied = before.iter().filter(|file| file.is_file());
        let copied = copied.map(|file| fs::copy(file, copy.path().join(file.file_name().unwrap())));
        if copied.collect::<Result<Vec<_>, _>>().is_ok() && files(folder) == before {
            return copy;
        }
    }
}

fn cut(folder: &Path, length: u64) {
    OpenOptions::new().write(true).open(wal(folder)).unwrap().set_len(length).unwrap();
}

fn flip_bit_in_active_wal_file(folder: &Path, position: u64) {
    let file = OpenOptions::new().read(true).write(true).open(wal(folder)).unwrap();
    let mut byte = [0];
    file.read_exact_at(&mut byte, position).unwrap();
    byte[0] ^= 1;
    file.write_all_at(&byte, position).unwrap();
}

/// An open store that has written and synced 50 batches, and then written and synced 50 more. Tests simulate a power
/// cut during the second sync.
struct Running {
    folder: TempDir,
    engine: RocksEngine,
    /// Content of the `SYNCED` file after the first sync.
    record: Vec<u8>,
    /// Length of the WAL file after the first sync (`synced`) and after the second (`written`).
    synced: u64,
    written: u64,
}

impl Running {
    fn new() -> Running {
        let folder = tempfile::tempdir().unwrap();
        let engine = open(folder.path()).unwrap();
        let length = || fs::metadata(wal(folder.path())).unwrap().len();
        (0..50).for_each(|number| write(&engine, number));
        engine.sync().unwrap();
        let (synced, record) = (length(), fs::read(folder.path().join("SYNCED")).unwrap());
        (50..100).for_each(|number| write(&engine, number));
        engine.sync().unwrap();
        let written = length();
        assert!(synced > 50 * 200 && written > synced + 50 * 200, "{synced} bytes synced, {written} written");
        Running { folder, engine, record, synced, written }
    }

    /// Returns a copy of the store in the state that a power cut during the test's second sync would leave: the
    /// `SYNCED` file does not record that sync yet.
    fn copy_after_power_cut(&self) -> TempDir {
        let after = copy(self.folder.path());
        fs::write(after.path().join("SYNCED"), &self.record).unwrap();
        after
    }
}

#[test]
fn killed_store_keeps_synced_writes_and_clean_stop_keeps_all_writes() {
    let running = Running::new();
    (100..110).for_each(|number| write(&running.engine, number));
    let killed = copy(running.folder.path());
    assert_eq!(prefix(&open(killed.path()).unwrap(), 110), 100);

    drop(running.engine);
    assert_eq!(prefix(&open(running.folder.path()).unwrap(), 110), 110);
}

#[test]
fn small_synced_writes_rarely_change_the_length_of_the_wal_file_and_survive_a_kill() {
    let folder = tempfile::tempdir().unwrap();
    let engine = open(folder.path()).unwrap();
    (0..2_000).for_each(|number| write(&engine, number));
    engine.sync().unwrap();
    let file = wal(folder.path());
    let mut lengths = Vec::new();
    for number in 2_000..2_600 {
        write(&engine, number);
        engine.sync().unwrap();
        lengths.push(fs::metadata(&file).unwrap().len());
    }
    lengths.dedup();
    assert!((2..=4).contains(&lengths.len()), "{lengths:?}");

    let killed = copy(folder.path());
    assert_eq!(prefix(&open(killed.path()).unwrap(), 2_600), 2_600);
}

#[test]
fn power_cut_keeps_a_prefix_of_writes_including_all_synced_ones() {
    let running = Running::new();
    let (synced, written) = (running.synced, running.written);
    let mut kept = Vec::new();
    for step in 0..=8 {
        let after = running.copy_after_power_cut();
        cut(after.path(), synced + (written - synced) * step / 8);
        kept.push(prefix(&open(after.path()).unwrap(), 100));
    }
    assert_eq!((kept[0], kept[8]), (50, 100));
    assert!(kept.is_sorted(), "{kept:?}");
}

/// Kills the store at many points between WAL segment switches and flushes. After recovery, all column families must
/// end at the same write.
#[test]
fn store_killed_after_flushes_recovers_a_prefix_of_writes() {
    let folder = tempfile::tempdir().unwrap();
    let options =
        RocksOptions { segment_size_bytes: 4 << 10, min_segment_age: Duration::ZERO, ..RocksOptions::default() };
    let engine = RocksEngine::open(folder.path(), options, Damage::unattended()).unwrap();
    let mut synced = 0;
    for number in 0..400 {
        write(&engine, number);
        // Sync at irregular intervals, so that some WAL segments grow long. The engine starts a new segment only during
        // a sync.
        if number % 100 < 50 && number % 23 == 0 {
            engine.sync().unwrap();
            synced = number + 1;
        }
        if number % 9 == 0 {
            let killed = copy(folder.path());
            assert!(prefix(&open(killed.path()).unwrap(), 400) >= synced, "at {number}");
        }
    }
    drop(engine);
    assert_eq!(prefix(&open(folder.path()).unwrap(), 400), 400);
}

#[test]
fn store_whose_wal_is_truncated_before_the_synced_position_fails_to_open() {
    let running = Running::new();
    let synced = running.synced;
    for length in [0, synced / 2, synced - 1] {
        let after = running.copy_after_power_cut();
        cut(after.path(), length);
        for attempt in 1..=2 {
            let refused = open(after.path()).err();
            assert!(
                matches!(refused, Some(EngineError::Damaged(_))),
                "log cut at {length} of {synced}, attempt {attempt}: {refused:?}"
            );
        }
    }
}

#[test]
fn store_with_corruption_in_synced_wal_records_fails_to_open() {
    let running = Running::new();
    let synced = running.synced;
    for position in [10, synced / 2, synced - 50] {
        let after = running.copy_after_power_cut();
        flip_bit_in_active_wal_file(after.path(), position);
        let refused = open(after.path()).err();
        assert!(matches!(refused, Some(EngineError::Damaged(_))), "bit at {position} of {synced}: {refused:?}");
    }
}

#[test]
fn corruption_in_unsynced_wal_records_loses_only_unsynced_writes() {
    let running = Running::new();
    let after = running.copy_after_power_cut();
    flip_bit_in_active_wal_file(after.path(), (running.synced + running.written) / 2);
    let kept = prefix(&open(after.path()).unwrap(), 100);
    assert!((50..100).contains(&kept), "{kept}");
}

/// The `SYNCED` file records how much of the WAL is durable. The file is not synced after each update, so after a power
/// cut it may be half a minute out of date. Later WAL records must then prove that a corrupt record had been synced.
#[test]
fn corruption_of_a_synced_wal_record_is_detected_even_if_the_synced_file_is_outdated() {
    let running = Running::new();
    (100..110).for_each(|number| write(&running.engine, number));
    running.engine.sync().unwrap();
    let whole = running.copy_after_power_cut();
    assert_eq!(prefix(&open(whole.path()).unwrap(), 110), 110);
    for position in [running.synced + 10, (running.synced + running.written) / 2, running.written - 10] {
        let after = running.copy_after_power_cut();
        flip_bit_in_active_wal_file(after.path(), position);
        let refused = open(after.path()).err();
        assert!(matches!(refused, Some(EngineError::Damaged(_))), "bit at {position}: {refused:?}");
    }
}

#[test]
fn store_that_recovered_from_a_power_cut_still_detects_later_loss_of_synced_writes() {
    let running = Running::new();
    let after = running.copy_after_power_cut();
    cut(after.path(), running.synced);
    let engine = open(after.path()).unwrap();
    (50..60).for_each(|number| write(&engine, number));
    engine.sync().unwrap();
    let lost = copy(after.path());
    drop(engine);

    cut(lost.path(), fs::metadata(wal(lost.path())).unwrap().len() - 1);
    assert!(matches!(open(lost.path()), Err(EngineError::Damaged(_))));
    assert_eq!(prefix(&open(after.path()).unwrap(), 100), 60);
}

#[test]
fn staging_files_left_by_a_crash_are_removed_on_open() {
    let Running { folder, engine, .. } = Running::new();
    let left = folder.path().join("staging").join("7");
    fs::create_dir_all(&left).unwrap();
    fs::write(left.join("000000.sst"), "half a table").unwrap();
    assert!(open(folder.path()).is_err(), "it is in use");
    assert!(left.exists(), "only the process that has the store may empty it");
    drop(engine);
    assert_eq!(prefix(&open(folder.path()).unwrap(), 100), 100);
    assert!(!left.exists());
}

#[test]
fn opening_a_store_that_is_in_use_fails_with_an_error_naming_the_folder() {
    let folder = tempfile::tempdir().unwrap();
    let _engine = open(folder.path()).unwrap();
    let Err(EngineError::Open(message)) = open(folder.path()) else { panic!("a folder was opened twice") };
    assert!(message.contains("in use"), "{message}");
    assert!(message.contains(&folder.path().display().to_string()), "{message}");
}

#[test]
fn store_cannot_be_reopened_while_a_snapshot_is_alive() {
    let folder = tempfile::tempdir().unwrap();
    let engine = Arc::new(open(folder.path()).unwrap());
    write(&engine, 0);
    let snapshot = engine.snapshot();
    assert!(matches!(open(folder.path()), Err(EngineError::Open(_))));
    assert!(snapshot.get(Family::Log, &0u32.to_be_bytes()).unwrap().is_some());
    drop(snapshot);
    open(folder.path()).unwrap();
}

#[test]
fn opening_a_regular_file_as_a_store_fails_with_an_error_naming_the_file() {
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("data");
    File::create(&file).unwrap();
    let Err(EngineError::Open(message)) = open(&file) else { panic!("a file was opened") };
    assert!(message.contains(&file.display().to_string()), "{message}");
}

#[test]
fn store_with_an_unknown_column_family_is_refused() {
    let folder = tempfile::tempdir().unwrap();
    drop(open(folder.path()).unwrap());
    let mut options = rocksdb::Options::default();
    options.create_missing_column_families(true);
    let families = ["default", "log", "state", "node", "future"];
    drop(rocksdb::DB::open_cf(&options, folder.path(), families).unwrap());
    let Err(EngineError::Open(message)) = open(folder.path()) else { panic!("an unknown family was ignored") };
    assert!(message.contains("newer version"), "{message}");
}
