use std::sync::atomic::AtomicUsize;

use super::header::HEADER_BYTES;
use super::*;

fn begin(folder: &Path) -> Wal {
    WalFiles::read(folder).unwrap().begin(0).unwrap()
}

fn add(wal: &Wal, batch: &[u8]) {
    let mut tail = wal.lock_end_of_wal();
    wal.add(&mut tail, batch);
    wal.unlock_and_write_large_buffer(tail).unwrap();
}

/// Returns a small fake write batch. The batches have only three different lengths, to resemble a real host, where many
/// batches are equally long.
fn batch(number: u64) -> Vec<u8> {
    let mut batch = vec![number as u8; 20 + (number % 3) as usize];
    batch[..8].fill(0);
    batch
}

/// Returns the batches that recovery replays after the WAL record numbered `flushed`. The WAL overwrites the first
/// eight bytes of each batch. This helper resets them to zero, so that tests can compare the batches with the original
/// ones.
fn read_batches_after_record(folder: &Path, flushed: u64) -> Result<Vec<Vec<u8>>, EngineError> {
    let mut batches = Vec::new();
    let end = WalFiles::read(folder)?.replay(flushed, |number, batch| {
        assert_eq!(number, flushed.max(number - 1) + 1);
        let mut batch = batch.to_vec();
        batch[..8].fill(0);
        batches.push(batch);
        Ok(())
    })?;
    assert!(end >= batches.len() as u64);
    Ok(batches)
}

fn replayed(folder: &Path) -> Result<Vec<Vec<u8>>, EngineError> {
    read_batches_after_record(folder, 0)
}

#[test]
fn replay_returns_the_records_of_the_last_two_segments_in_order() {
    let folder = tempfile::tempdir().unwrap();
    let wal = begin(folder.path());
    for segment in 0..7u64 {
        (1..=10).for_each(|number| add(&wal, &batch(segment * 10 + number)));
        wal.sync().unwrap();
        let first = segment.saturating_sub(1) * 10;
        let expected: Vec<_> = (first + 1..=segment * 10 + 10).map(batch).collect();
        assert_eq!(replayed(folder.path()).unwrap(), expected, "segment {segment}");
        assert_eq!(read_batches_after_record(folder.path(), first + 5).unwrap(), expected[5..], "segment {segment}");
        assert!(wal.try_start_next_segment());
    }
    assert_eq!(wal.sync().unwrap(), 70);
    assert_eq!(std::fs::read_dir(folder.path()).unwrap().count() as u64, FILES);
}

#[test]
fn unsynced_records_are_written_to_the_next_segment_after_a_segment_switch() {
    let folder = tempfile::tempdir().unwrap();
    let wal = begin(folder.path());
    add(&wal, &batch(1));
    wal.sync().unwrap();
    (2..=5).for_each(|number| add(&wal, &batch(number)));
    assert!(wal.try_start_next_segment());
    assert_eq!(replayed(folder.path()).unwrap(), [batch(1)]);
    add(&wal, &batch(6));
    wal.sync().unwrap();
    assert_eq!(replayed(folder.path()).unwrap(), (1..=6).map(batch).collect::<Vec<_>>());
    assert_eq!(read_batches_after_record(folder.path(), 1).unwrap(), (2..=6).map(batch).collect::<Vec<_>>());
}

#[test]
fn wal_starts_no_new_segment_while_the_current_one_is_empty_or_unsynced() {
    let folder = tempfile::tempdir().unwrap();
    let wal = begin(folder.path());
    assert!(!wal.try_start_next_segment());
    let large = vec![0; MAX_WAITING_BYTES + 1];
    add(&wal, &large);
    assert!(wal.lock_end_of_wal().waiting.is_empty(), "much that waits is written without a sync");
    assert!(!wal.try_start_next_segment());
    wal.sync().unwrap();
    assert!(wal.try_start_next_segment());
    assert_eq!(replayed(folder.path()).unwrap(), [large]);
}

#[test]
fn closed_wal_replays_no_records() {
    let folder = tempfile::tempdir().unwrap();
    let wal = begin(folder.path());
    (1..=3).for_each(|number| add(&wal, &batch(number)));
    assert_eq!(wal.sync().unwrap(), 3);
    wal.close().unwrap();
    assert!(replayed(folder.path()).unwrap().is_empty());
    assert_eq!(WalFiles::read(folder.path()).unwrap().replay(0, |_, _| Ok(())).unwrap(), 3);
}

#[test]
fn crash_loses_unsynced_wal_records_and_the_wal_stays_writable() {
    let folder = tempfile::tempdir().unwrap();
    let mut written = 0;
    for crash in 0..9u64 {
        let found = WalFiles::read(folder.path()).unwrap();
        let records = found.replay(0, |_, _| Ok(())).unwrap();
        assert_eq!(records, written, "crash {crash}");
        let wal = found.begin(records).unwrap();
        for _ in 0..5 {
            written += 1;
            add(&wal, &batch(written));
        }
        assert_eq!(wal.sync().unwrap(), written);
        // This record is never synced, so it is lost when the WAL is dropped.
        add(&wal, b"undone");
    }
    assert_eq!(replayed(folder.path()).unwrap().len(), 5);
}

/// After a power cut, the records of a new segment may be on disk although the segment's header is not.
#[test]
fn records_of_a_segment_whose_header_was_lost_are_never_replayed() {
    let folder = tempfile::tempdir().unwrap();
    let wal = begin(folder.path());
    add(&wal, &batch(1));
    wal.sync().unwrap();
    assert!(wal.try_start_next_segment());
    (2..=4).for_each(|number| add(&wal, &batch(number)));
    wal.sync().unwrap();
    let undone = path(folder.path(), 2);
    let mut content = std::fs::read(&undone).unwrap();
    content[..HEADER_BYTES].fill(0);
    std::fs::write(&undone, content).unwrap();

    let found = WalFiles::read(folder.path()).unwrap();
    assert_eq!(found.replay(0, |_, _| Ok(())).unwrap(), 1);
    let wal = found.begin(1).unwrap();
    // Batch 5 overwrites the lost batch 2 and has the same length. The stale records of batches 3 and 4 therefore
    // follow directly after batch 5, where recovery looks for the next record. Recovery must not replay them.
    add(&wal, &batch(5));
    wal.sync().unwrap();
    assert_eq!(replayed(folder.path()).unwrap(), [batch(5)]);
}

/// After any one byte is corrupted, replay returns a prefix of the writes or reports damage. Only the last record can
/// be lost without a report, because its corruption looks like a write torn by a power cut.
#[test]
fn wal_corruption_is_detected_unless_it_looks_like_a_torn_tail() {
    let folder = tempfile::tempdir().unwrap();
    let wal = begin(folder.path());
    for number in 1..=30 {
        add(&wal, &batch(number));
        wal.sync().unwrap();
        if number % 8 == 0 {
            assert!(wal.try_start_next_segment());
        }
    }
    drop(wal);
    let all: Vec<_> = (17..=30).map(batch).collect();
    assert_eq!(replayed(folder.path()).unwrap(), all);
    // `length` gives the size on disk of a range of records. It is used below to locate the last segment's records, and
    // the final one among them.
    let length = |numbers: std::ops::RangeInclusive<u64>| numbers.map(|number| 8 + batch(number).len()).sum::<usize>();
    let records = HEADER_BLOCK as usize..HEADER_BLOCK as usize + length(25..=30);
    let last_record = records.end - length(30..=30)..records.end;
    for place in 0..FILES {
        let path = path(folder.path(), place);
        let whole = std::fs::read(&path).unwrap();
        let segment = u64::from_le_bytes(whole[8..16].try_into().unwrap());
        for at in (0..HEADER_BYTES).chain(HEADER_BLOCK as usize..whole.len()) {
            let mut flipped = whole.clone();
            flipped[at] ^= 1 << (at % 8);
            std::fs::write(&path, &flipped).unwrap();
            let is_needed = at < HEADER_BYTES || segment == 3 || (segment == 4 && records.contains(&at));
            match replayed(folder.path()) {
                Err(EngineError::Damaged(_)) => assert!(is_needed, "byte {at} of segment {segment}"),
                Ok(found) if segment == 4 && last_record.contains(&at) => assert_eq!(found, all[..13], "byte {at}"),
                Ok(found) => assert!(found == all && !is_needed, "byte {at} of segment {segment}"),
                Err(other) => panic!("byte {at} of segment {segment}: {other}"),
            }
            std::fs::write(&path, &whole[..at]).unwrap();
            match replayed(folder.path()) {
                Err(EngineError::Damaged(_)) => {}
                Ok(found) => assert!(all.starts_with(&found) || segment == 4, "segment {segment} cut at {at}"),
                Err(other) => panic!("segment {segment} cut at {at}: {other}"),
            }
        }
        std::fs::write(&path, whole).unwrap();
    }
}

#[test]
fn wal_of_a_newer_format_is_refused_but_not_reported_as_damaged() {
    let folder = tempfile::tempdir().unwrap();
    drop(begin(folder.path()));
    let path = path(folder.path(), 1);
    let mut content = std::fs::read(&path).unwrap();
    content[7] = b'2';
    let checksum = crc32c::crc32c(&content[..HEADER_BYTES - 4]);
    content[HEADER_BYTES - 4..HEADER_BYTES].copy_from_slice(&checksum.to_le_bytes());
    std::fs::write(&path, content).unwrap();
    assert!(matches!(WalFiles::read(folder.path()), Err(EngineError::Open(_))));
}

/// Counts the calls that sync the WAL file. The test cannot check durability directly, because it cannot drop the
/// operating system's page cache.
#[test]
fn wal_sync_fsyncs_once_and_starting_a_segment_does_not_fsync() {
    static SYNCS: AtomicUsize = AtomicUsize::new(0);
    let syncs = || SYNCS.load(Ordering::Relaxed);
    let folder = tempfile::tempdir().unwrap();
    let counted = |file: &File| {
        SYNCS.fetch_add(1, Ordering::Relaxed);
        file.sync_data()
    };
    let wal = WalFiles::read(folder.path()).unwrap().begin_with_sync_function(0, counted).unwrap();
    assert_eq!(syncs(), 1);
    for round in 0..3 {
        add(&wal, &batch(round));
        assert_eq!(syncs(), 1 + round as usize);
        wal.sync().unwrap();
        assert_eq!(syncs(), 2 + round as usize);
        assert!(wal.try_start_next_segment());
    }
    wal.sync().unwrap();
    assert_eq!(syncs(), 4, "there was nothing to sync");
}

/// A slow disk blocks only the thread that syncs, not the writers.
#[test]
fn adding_a_wal_record_does_not_wait_for_a_running_sync() {
    static TURN: Mutex<()> = Mutex::new(());
    static BEGUN: AtomicUsize = AtomicUsize::new(0);
    let folder = tempfile::tempdir().unwrap();
    let slow = |_: &File| {
        BEGUN.fetch_add(1, Ordering::SeqCst);
        drop(TURN.lock());
        Ok(())
    };
    let wal = WalFiles::read(folder.path()).unwrap().begin_with_sync_function(0, slow).unwrap();
    add(&wal, &batch(1));
    let disk = TURN.lock();
    std::thread::scope(|scope| {
        let syncing = scope.spawn(|| wal.sync().unwrap());
        while BEGUN.load(Ordering::SeqCst) < 2 {
            std::thread::yield_now();
        }
        add(&wal, &batch(2));
        add(&wal, &vec![0; MAX_WAITING_BYTES + 1]);
        drop(disk);
        assert_eq!(syncing.join().unwrap(), 1);
    });
    assert_eq!(wal.sync().unwrap(), 3);
}

#[test]
fn after_a_failed_sync_all_later_syncs_fail() {
    let folder = tempfile::tempdir().unwrap();
    static FAILS: AtomicUsize = AtomicUsize::new(0);
    let once = |_: &File| match FAILS.fetch_add(1, Ordering::Relaxed) {
        1 => Err(io::Error::other("the disk is gone")),
        _ => Ok(()),
    };
    let wal = WalFiles::read(folder.path()).unwrap().begin_with_sync_function(0, once).unwrap();
    add(&wal, &batch(1));
    for _ in 0..2 {
        assert!(matches!(wal.sync(), Err(EngineError::Io(_))));
    }
}
