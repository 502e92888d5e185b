//! Tests that a store with a corrupt file never serves wrong data.
//!
//! The tests start from the files that a killed process left. They corrupt one file at a time, by flipping bits in it,
//! truncating it or deleting it. The store must either hold exactly the synced data, or report damage when it is opened
//! or read. Unsynced writes are tested in `crash.rs`.

use std::collections::BTreeMap;
use std::fs::{self, OpenOptions};
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, Instant};

use conclave_storage::{Damage, Engine, EngineError, EngineView, Family, KeyRange, Scrub, WriteBatch};
use conclave_storage_rocksdb::{RocksEngine, RocksOptions};
use tempfile::TempDir;

type Key = (Family, Vec<u8>);
type Contents = BTreeMap<Key, Vec<u8>>;

/// The files of a store whose process was killed, and the synced data that they must hold.
struct Sample {
    folder: TempDir,
    synced: Contents,
}

/// Returns options with small WAL segments, so that flushes are frequent. The compaction triggers are too high to be
/// reached, because a compaction could replace the file that a test has corrupted.
fn options() -> RocksOptions {
    RocksOptions {
        segment_size_bytes: 64 << 10,
        min_segment_age: Duration::ZERO,
        l0_compaction_trigger: 1_000,
        state_l0_compaction_trigger: 1_000,
        staged_write_bytes: 4 << 10,
        staged_file_bytes: 16 << 10,
        ..RocksOptions::default()
    }
}

fn open(folder: &Path) -> (Arc<Damage>, Result<RocksEngine, EngineError>) {
    let damage = Damage::unattended();
    (damage.clone(), RocksEngine::open(folder, options(), damage))
}

/// Returns the total size of the SST files of each column family.
fn tables(engine: &RocksEngine) -> Vec<u64> {
    engine.stats().families.iter().map(|family| family.table_bytes).collect()
}

fn value(number: u32) -> Vec<u8> {
    let seed = u64::from(number).wrapping_mul(0x9e37_79b9_7f4a_7c15);
    (0..25u64).flat_map(|step| seed.rotate_left(step as u32 * 7).wrapping_add(step).to_le_bytes()).collect()
}

impl Sample {
    fn new() -> Sample {
        let running = temp_folder_preferring_tmpfs();
        let mut synced = Contents::new();
        // Open, write and close the store twice, as two earlier processes would have. Closing flushes all writes, so
        // each iteration leaves SST files.
        for process in 0..2 {
            let engine = open(running.path()).1.unwrap();
            write(&engine, process * 200..process * 200 + 200, &mut synced);
            engine.sync().unwrap();
        }
        let engine = Arc::new(open(running.path()).1.unwrap());
        install(&engine, &mut synced);
        let before = tables(&engine);
        write(&engine, 400..800, &mut synced);
        // The WAL segment is full, so this sync starts a flush. Wait for the new SST files. Then sync again, so that
        // the `SYNCED` file records a manifest length that includes the entries for those SST files.
        engine.sync().unwrap();
        let begun = Instant::now();
        while tables(&engine).iter().zip(&before).any(|(now, before)| now == before) {
            assert!(begun.elapsed() < Duration::from_secs(20), "no table was made");
            std::thread::yield_now();
        }
        engine.sync().unwrap();
        write(&engine, 800..807, &mut synced);
        let sample = Sample { folder: copy_store_when_no_flush_is_running(&engine, running.path()), synced };
        assert_eq!(sample.files("WAL-").len(), 3, "{:?}", sample.files(""));
        assert!(sample.files(".sst").len() >= 5, "{:?}", sample.files(""));
        sample
    }

    /// Files whose name contains `part`.
    fn files(&self, part: &str) -> Vec<PathBuf> {
        files(self.folder.path(), part)
    }

    fn length(&self, file: &Path) -> u64 {
        fs::metadata(self.folder.path().join(file)).unwrap().len()
    }

    /// Applies `damage` to `file` in a copy of the store, and reads all data. Returns true if the engine detected the
    /// corruption. Panics if the engine returned wrong data or lost data without an error.
    fn notices(&self, file: &Path, damage: &Inflicted) -> bool {
        let copy = copy(self.folder.path());
        damage.inflict(&copy.path().join(file));
        let what = || format!("{} with {damage:?}", file.display());
        let (verdict, engine) = open(copy.path());
        let engine = match engine {
            Ok(engine) => engine,
            // Corruption found while opening the store shows only as this error. Unlike corruption found by a later
            // read, it is not also reported to `verdict`.
            Err(EngineError::Damaged(_)) => return true,
            Err(other) => panic!("{}: {other}", what()),
        };
        match contents(&engine) {
            Ok(found) => self.assert_equals_synced_data(&found, &what()),
            Err(EngineError::Damaged(_)) => {
                assert!(verdict.reported().is_some(), "{} was not reported", what());
                return true;
            }
            Err(other) => panic!("{}: {other}", what()),
        }
        for ((family, key), value) in &self.synced {
            match engine.get(*family, key) {
                Ok(found) => assert_eq!(found.as_deref(), Some(&value[..]), "{}", what()),
                Err(EngineError::Damaged(_)) => return true,
                Err(other) => panic!("{}: {other}", what()),
            }
        }
        false
    }

    fn assert_equals_synced_data(&self, found: &Contents, what: &str) {
        assert!(*found == self.synced, "{what}: {} pairs instead of {}", found.len(), self.synced.len());
    }
}

#[derive(Debug)]
enum Inflicted {
    FlippedBit { position: u64, bit: u8 },
    CutAt(u64),
    Removed,
}

impl Inflicted {
    fn inflict(&self, path: &Path) {
        match *self {
            Inflicted::Removed => fs::remove_file(path).unwrap(),
            Inflicted::CutAt(length) => OpenOptions::new().write(true).open(path).unwrap().set_len(length).unwrap(),
            Inflicted::FlippedBit { position, bit } => {
                let file = OpenOptions::new().read(true).write(true).open(path).unwrap();
                let mut byte = [0];
                file.read_exact_at(&mut byte, position).unwrap();
                byte[0] ^= 1 << bit;
                file.write_all_at(&byte, position).unwrap();
            }
        }
    }
}

/// Creates a temporary folder, in memory if possible: the tests make hundreds of copies and need no real disk.
fn temp_folder_preferring_tmpfs() -> TempDir {
    let memory = Path::new("/dev/shm");
    if memory.is_dir() { tempfile::tempdir_in(memory).unwrap() } else { tempfile::tempdir().unwrap() }
}

fn files(folder: &Path, part: &str) -> Vec<PathBuf> {
    let files = fs::read_dir(folder).unwrap().map(|entry| PathBuf::from(entry.unwrap().file_name()));
    let mut files: Vec<PathBuf> = files.filter(|name| name.to_str().unwrap().contains(part)).collect();
    files.sort();
    files
}

/// Copies the store once all writes are synced and the folder holds no unfinished or obsolete SST file.
fn copy_store_when_no_flush_is_running(engine: &RocksEngine, folder: &Path) -> TempDir {
    let begun = Instant::now();
    loop {
        assert!(begun.elapsed() < Duration::from_secs(20), "tables come and go");
        engine.sync().unwrap();
        let record = fs::read(folder.join("SYNCED")).unwrap();
        let copy = copy(folder);
        engine.sync().unwrap();
        let lengths =
            files(copy.path(), ".sst").into_iter().map(|name| copy.path().join(name).metadata().unwrap().len());
        if fs::read(folder.join("SYNCED")).unwrap() == record && lengths.sum::<u64>() == tables(engine).iter().sum() {
            return copy;
        }
    }
}

/// Copies a running store. Retries if files were created or deleted meanwhile, since such a copy is inconsistent.
fn copy(folder: &Path) -> TempDir {
    loop {
        let before = files(folder, "");
        let copy = temp_folder_preferring_tmpfs();
        let copied = before.iter().filter(|name| folder.join(name).is_file() && *name != Path::new("LOCK"));
        let copied =
            copied.map(|name| fs::copy(folder.join(name), copy.path().join(name))).collect::<Result<Vec<_>, _>>();
        if copied.is_ok() && files(folder, "") == before {
            return copy;
        }
    }
}

fn write_numbered_key(engine: &RocksEngine, family: Family, number: u32, contents: &mut Contents) {
    let mut batch = WriteBatch::new();
    let key = [&[1][..], &number.to_be_bytes()].concat();
    batch.put(family, &key, value(number));
    engine.write(batch).unwrap();
    contents.insert((family, key), value(number));
}

fn write(engine: &RocksEngine, numbers: std::ops::Range<u32>, contents: &mut Contents) {
    for number in numbers {
        write_numbered_key(engine, Family::Log, number, contents);
        write_numbered_key(engine, Family::State, number, contents);
        // Overwrite the same key each time. If the store silently lost its newest SST file, an older value of this key
        // would reappear, and the test would notice.
        let mut batch = WriteBatch::new();
        batch.put(Family::Node, b"newest", number.to_be_bytes());
        engine.write(batch).unwrap();
        contents.insert((Family::Node, b"newest".to_vec()), number.to_be_bytes().to_vec());
    }
}

/// Replaces one key range twice by ingesting SST files. The second set of files must hide the keys of the first set.
fn install(engine: &Arc<RocksEngine>, contents: &mut Contents) {
    let range = KeyRange { from: vec![2], to: vec![2, 0xff] };
    for round in 0..2u32 {
        let mut staging = engine.clone().stage(Family::State, range.clone()).unwrap();
        contents.retain(|(_, key), _| key[0] != 2);
        for number in (round..150).step_by(2) {
            let (key, value) = ([&[2][..], &number.to_be_bytes()].concat(), value(number + round));
            staging.put(&key, &value).unwrap();
            contents.insert((Family::State, key), value);
        }
        staging.install().unwrap();
    }
}

fn contents(engine: &RocksEngine) -> Result<Contents, EngineError> {
    let mut contents = Contents::new();
    for family in Family::ALL {
        for pair in engine.scan(family, KeyRange { from: Vec::new(), to: vec![0xff] }) {
            let (key, value) = pair?;
            contents.insert((family, key.to_vec()), value.to_vec());
        }
    }
    Ok(contents)
}

/// Returns about `count` bit flips spread over a file, including its first and last bytes.
fn flips(length: u64, count: u64) -> impl Iterator<Item = Inflicted> {
    let step = (length / count).max(1);
    let spread = (0..length).step_by(step as usize);
    let ends = (0..4.min(length)).chain(length.saturating_sub(4)..length);
    spread.chain(ends).map(|position| Inflicted::FlippedBit { position, bit: (position % 8) as u8 })
}

fn cuts(length: u64, count: u64) -> impl Iterator<Item = Inflicted> {
    let step = (length / count).max(1);
    (0..length).step_by(step as usize).chain([length - 1]).map(Inflicted::CutAt)
}

#[test]
fn undamaged_copy_of_a_store_holds_all_synced_data() {
    let sample = Sample::new();
    let (damage, engine) = open(copy(sample.folder.path()).path());
    let found = contents(&engine.unwrap()).unwrap();
    assert_eq!(found.len(), sample.synced.len());
    sample.assert_equals_synced_data(&found, "nothing");
    assert_eq!(damage.reported(), None);
}

#[test]
fn corrupt_sst_file_is_detected() {
    let sample = Sample::new();
    for file in sample.files(".sst") {
        let length = sample.length(&file);
        assert!(sample.notices(&file, &Inflicted::Removed), "{} was not missed", file.display());
        for damage in cuts(length, 3) {
            assert!(sample.notices(&file, &damage), "{}: {damage:?}", file.display());
        }
        // The engine need not detect every flipped bit. Some bytes of an SST file only speed up reads, and corrupting
        // them changes no data.
        let noticed = flips(length, 12).filter(|damage| sample.notices(&file, damage)).count();
        assert!(noticed >= 12, "{}: {noticed} flips were noticed", file.display());
    }
}

/// Returns a store that holds three large values in one blob file, and the name of that file.
fn sample_with_blob_file() -> (Sample, PathBuf) {
    let (folder, mut synced) = (temp_folder_preferring_tmpfs(), Contents::new());
    let mut batch = WriteBatch::new();
    for key in 0..3u8 {
        let large: Vec<u8> = (0..100).flat_map(|part| value(u32::from(key) * 100 + part)).collect();
        batch.put(Family::State, [key], &large);
        synced.insert((Family::State, vec![key]), large);
    }
    // Dropping the engine flushes the batch.
    open(folder.path()).1.unwrap().write(batch).unwrap();
    let sample = Sample { folder, synced };
    let [file] = sample.files(".blob").try_into().unwrap();
    (sample, file)
}

#[test]
fn missing_or_truncated_blob_file_is_detected_when_the_store_opens() {
    let (sample, file) = sample_with_blob_file();
    assert!(open(copy(sample.folder.path()).path()).1.is_ok());
    for damage in cuts(sample.length(&file), 5).chain([Inflicted::Removed]) {
        let copy = copy(sample.folder.path());
        damage.inflict(&copy.path().join(&file));
        assert!(matches!(open(copy.path()).1.err(), Some(EngineError::Damaged(_))), "{damage:?}");
    }
}

#[test]
fn flipped_bit_in_a_blob_file_never_gives_wrong_data() {
    let (sample, file) = sample_with_blob_file();
    let length = sample.length(&file);
    // The file's header has no checksum, so try each bit of its format fields. Some bits are unused.
    for (position, bit) in (0..14).flat_map(|position| (0..8).map(move |bit| (position, bit))) {
        sample.notices(&file, &Inflicted::FlippedBit { position, bit });
    }
    for damage in flips(length, 30) {
        assert!(sample.notices(&file, &damage), "{damage:?}");
    }
}

#[test]
fn corrupt_wal_never_loses_synced_data_silently() {
    let sample = Sample::new();
    // Corrupt each WAL file in many ways, and count how many of the corruptions the engine detects. The engine may miss
    // corruption in bytes that recovery does not need: records that are already flushed, and old records in a reused
    // file.
    let noticed = sample.files("WAL-").into_iter().map(|file| {
        let length = sample.length(&file);
        let damages = cuts(length, 30).chain(flips(length, 90)).chain([Inflicted::Removed]);
        damages.filter(|damage| sample.notices(&file, damage)).count()
    });
    let noticed: Vec<_> = noticed.collect();
    assert!(noticed.iter().filter(|noticed| **noticed >= 30).count() >= 1, "{noticed:?}");
}

#[test]
fn corruption_of_the_manifest_or_of_the_files_that_point_to_it_is_detected() {
    let sample = Sample::new();
    for file in ["MANIFEST", "CURRENT", "SYNCED"].into_iter().flat_map(|part| sample.files(part)) {
        let length = sample.length(&file);
        for damage in flips(length, 80).chain(cuts(length, 30)).chain([Inflicted::Removed]) {
            assert!(sample.notices(&file, &damage), "{}: {damage:?}", file.display());
        }
    }
}

#[test]
fn corrupt_rocksdb_options_or_identity_file_loses_no_data() {
    let sample = Sample::new();
    for file in ["OPTIONS", "IDENTITY"].into_iter().flat_map(|part| sample.files(part)) {
        let length = sample.length(&file);
        for damage in flips(length, 8).chain(cuts(length, 4)).chain([Inflicted::Removed]) {
            assert!(!sample.notices(&file, &damage), "{}: {damage:?}", file.display());
        }
    }
}

#[test]
fn scrub_finds_corruption_in_data_that_nothing_else_reads() {
    let sample = Sample::new();
    let copy = copy(sample.folder.path());
    let table = sample.files(".sst").into_iter().max_by_key(|file| sample.length(file)).unwrap();
    Inflicted::FlippedBit { position: 100, bit: 3 }.inflict(&copy.path().join(table));
    let (damage, engine) = open(copy.path());
    let engine = engine.unwrap();
    let mut scrub = Scrub::new();
    let end = loop {
        match scrub.step(&engine, 4 << 10) {
            Ok(true) => {}
            end => break end,
        }
    };
    assert!(matches!(end, Err(EngineError::Damaged(_))), "{end:?}");
    assert!(damage.reported().is_some());
}

#[test]
fn corruption_found_by_compaction_fails_the_next_write() {
    let folder = temp_folder_preferring_tmpfs();
    let damage = Damage::unattended();
    let options =
        RocksOptions { segment_size_bytes: 64 << 10, min_segment_age: Duration::ZERO, ..RocksOptions::default() };
    let engine = RocksEngine::open(folder.path(), options, damage.clone()).unwrap();
    let (begun, mut damaged, mut number) = (Instant::now(), false, 0u32);
    let refused = loop {
        assert!(begun.elapsed() < Duration::from_secs(20), "no compaction met the damage");
        // Keep overwriting the same 300 keys, so that the SST files overlap and RocksDB has to read them in a
        // compaction.
        let mut batch = WriteBatch::new();
        batch.put(Family::State, (number % 300).to_be_bytes(), value(number));
        number += 1;
        if let Err(refused) = engine.write(batch).and_then(|()| engine.sync()) {
            break refused;
        }
        // Each flush creates two SST files: one for `State`, and a small one for the WAL record number. Wait until a
        // second flush has created its files, so that the first two are certainly complete. Then corrupt the first
        // `State` file, which is the larger of those two.
        if !damaged && let [first, second, _, _, ..] = &files(folder.path(), ".sst")[..] {
            let state = [first, second].map(|name| folder.path().join(name));
            let state = state.iter().max_by_key(|file| file.metadata().unwrap().len()).unwrap();
            Inflicted::FlippedBit { position: 100, bit: 3 }.inflict(state);
            damaged = true;
        }
    };
    assert!(matches!(refused, EngineError::Damaged(_)), "{refused:?}");
    assert!(damage.reported().is_some());
}

#[test]
fn unreadable_file_is_not_reported_as_damage() {
    let sample = Sample::new();
    let copy = copy(sample.folder.path());
    // Make RocksDB's `CURRENT` file unreadable by replacing it with a folder. Unlike file permissions, this also works
    // when the test runs as root.
    let current = copy.path().join("CURRENT");
    fs::remove_file(&current).unwrap();
    fs::create_dir(&current).unwrap();
    let (damage, engine) = open(copy.path());
    assert!(matches!(engine.err(), Some(EngineError::Io(_) | EngineError::Open(_))));
    assert_eq!(damage.reported(), None);
}
