//! The write-ahead log (WAL) of the whole store, which holds every write batch in order.
//!
//! The log is divided into *segments*, written to three files in rotation. The files are overwritten in place, because
//! appending to a file needs new memory pages and disk blocks for every write (docs/design/storage.md).
//!
//! ```text
//! segment 7 in WAL-1: [header | record | record | ... ]   being flushed
//! segment 8 in WAL-2: [header | record | ...              written now
//! segment 6 in WAL-0: [header | ...                       in SST files: segment 9 replaces it
//! ```
//!
//! The current segment ends only once the segment before it has been flushed to SST files. Until then it keeps
//! growing, so writers never wait for a flush. Only the last two segments can hold unflushed records, and
//! recovery reads only those two. A record's checksum includes its segment number and record number. Old records in a
//! reused file therefore fail their checksums.
//!
//! Records are buffered in memory until a sync. A killed process thus loses unsynced records, as it would in a power
//! cut. The records that survive are always a prefix of those that were written.
//!
//! Each record also stores how many records had been synced when it was written. Recovery uses this count when it finds
//! a corrupt record. A crash can tear only unsynced records. So if a later record's count shows that the corrupt record
//! had been synced, recovery reports the store as damaged.

use std::fs::File;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU64, Ordering};

use conclave_storage::EngineError;
use parking_lot::{Mutex, MutexGuard};

use self::file::WalFile;
use self::header::{HEADER_BLOCK, Header};
use self::record::{Record, Records};

mod file;
mod header;
mod record;

/// Prefix of the WAL file names.
pub const PREFIX: &str = "WAL-";
const FILES: u64 = 3;

/// Size of the buffered WAL records above which they are written to the file, without a sync. While a sync is running,
/// the records stay in the buffer even above this size.
const MAX_WAITING_BYTES: usize = 4 << 20;
/// Maximum size that a WAL file keeps when a new segment reuses it; a larger file is truncated to this size. A file
/// grows this large only while memtable flushes lag behind the writes.
const MAX_KEPT_BYTES: u64 = 96 << 20;
/// Maximum size of the buffered records that move into a new segment when the WAL switches segments. Writers are
/// blocked while the checksums of those records are recomputed for the new segment number. If the buffer is larger, the
/// switch is postponed.
const MAX_MOVED_BYTES: usize = 32 << 20;

pub struct Wal {
    /// The WAL files. This lock is held during disk I/O. Code that also needs the `tail` lock must take this lock
    /// first.
    files: Mutex<Files>,
    /// The end of the log, where records are added. This lock is never held during disk I/O.
    tail: Mutex<Tail>,
    segment_bytes: AtomicU64,
    /// Number of records that are synced.
    synced: AtomicU64,
}

struct Files {
    folder: PathBuf,
    /// Open WAL files. The files are reused in rotation: segment number `n` is in the file at index `n % FILES`.
    open: [Option<WalFile>; FILES as usize],
    /// Number of records that are in the files, synced or not.
    written: u64,
    /// An empty record buffer. Before records are written to disk, it is swapped with the full buffer `Tail::waiting`,
    /// so that writers can keep adding records during the disk write.
    spare: Vec<u8>,
    /// The sync function. Tests replace it to count or delay syncs.
    sync: fn(&File) -> io::Result<()>,
    /// True after a write or a sync failed, which leaves the contents of the files unknown.
    failed: bool,
}

/// The end of the WAL: the current segment and the records that are still buffered. A writer locks this state to add a
/// record.
pub struct Tail {
    /// Header of the current segment.
    header: Header,
    /// Number of records added since the store was created, including the buffered ones.
    records: u64,
    /// File offset at which the buffered records will be written.
    position: u64,
    waiting: Vec<u8>,
}

/// The WAL files found when a store opens.
pub struct WalFiles {
    folder: PathBuf,
    /// Header and path of each segment that recovery reads. Recovery reads the last segment, and also the previous
    /// segment if some of its records may not be in SST files yet.
    segments: Vec<(Header, PathBuf)>,
}

impl WalFiles {
    pub fn read(folder: &Path) -> Result<WalFiles, EngineError> {
        let mut segments = Vec::new();
        for place in 0..FILES {
            let path = path(folder, place);
            let header = match File::open(&path) {
                Ok(file) => Header::read(&file, &path)?,
                Err(error) if error.kind() == io::ErrorKind::NotFound => None,
                Err(error) => return Err(failed("open", &error)),
            };
            segments.extend(header.filter(|header| header.segment % FILES == place).map(|header| (header, path)));
        }
        segments.sort_by_key(|(header, _)| header.segment);
        if let Some((last, _)) = segments.last().cloned() {
            let first = last.segment - u64::from(last.needs_previous);
            segments.retain(|(header, _)| header.segment >= first);
        }
        Ok(WalFiles { folder: folder.to_owned(), segments })
    }

    /// Calls `apply` in order for every record whose number is above `flushed`. The records up to `flushed` are already
    /// in SST files. Each WAL file is synced before its records are applied. Returns the number of records written
    /// since the store was created.
    pub fn replay(
        &self,
        flushed: u64,
        mut apply: impl FnMut(u64, &[u8]) -> Result<(), EngineError>,
    ) -> Result<u64, EngineError> {
        let Some((last, _)) = self.segments.last() else { return Ok(flushed) };
        if last.needs_previous && self.segments.len() == 1 && last.records > flushed {
            return Err(damaged(format!("segment {} is gone, and was not flushed yet", last.segment - 1)));
        }
        for (place, (header, path)) in self.segments.iter().enumerate() {
            let next = self.segments.get(place + 1).map(|(next, _)| next.records);
            if next.is_some_and(|end| end <= flushed) {
                continue;
            }
            // Sync the WAL file before replaying it, because a killed process may have left unsynced records in it. The
            // replayed writes are about to be flushed to SST files. Without the sync, a power cut could leave writes in
            // those files that the WAL has lost.
            let synced = File::open(path).and_then(|file| file.sync_data());
            synced.map_err(|error| failed("sync", &error))?;
            let content = std::fs::read(path).map_err(|error| failed("read", &error))?;
            let mut records = Records::new(*header, content.get(HEADER_BLOCK as usize..).unwrap_or_default());
            for Record { number, batch } in &mut records {
                if number > flushed {
                    apply(number, batch)?;
                }
            }
            let end = records.end();
            match next {
                Some(next) if next != end => {
                    return Err(damaged(format!("segment {} ends at record {end} of {next}", header.segment)));
                }
                Some(_) => {}
                None if records.first_invalid_record_was_synced() => {
                    return Err(damaged(format!("record {} is damaged, and was synced", end + 1)));
                }
                None => return Ok(end.max(flushed)),
            }
        }
        Ok(flushed)
    }

    /// Opens the WAL for writing, in a new segment. `records` is the number of records written so far. All those
    /// records must already be flushed to SST files.
    pub fn begin(self, records: u64) -> Result<Wal, EngineError> {
        self.begin_with_sync_function(records, File::sync_data)
    }

    fn begin_with_sync_function(self, records: u64, sync: fn(&File) -> io::Result<()>) -> Result<Wal, EngineError> {
        // Skip `FILES` segment numbers. The `FILES` files are used in rotation, so the new segment goes into the same
        // file as segment `last.segment + 1` would. A crash may have left records of that segment in the file, without
        // a header. Record checksums include the segment number, so under the higher number those stale records fail
        // their checksums.
        let segment = self.segments.last().map_or(1, |(last, _)| last.segment + 1 + FILES);
        let header = Header { segment, records, needs_previous: false };
        let open = [const { None }; FILES as usize];
        let mut files = Files { folder: self.folder, open, written: records, spare: Vec::new(), sync, failed: false };
        files.begin(&header)?;
        Ok(Wal {
            files: Mutex::new(files),
            tail: Mutex::new(Tail { header, records, position: HEADER_BLOCK, waiting: Vec::new() }),
            segment_bytes: AtomicU64::new(0),
            synced: AtomicU64::new(records),
        })
    }
}

impl Wal {
    /// Locks the end of the WAL so that the caller can add a record. The caller must not do disk I/O while it holds the
    /// lock.
    pub fn lock_end_of_wal(&self) -> MutexGuard<'_, Tail> {
        self.tail.lock()
    }

    /// Adds a WAL record to the in-memory buffer and returns the record's number. The record is written to the file at
    /// the next sync, at the latest.
    pub fn add(&self, tail: &mut Tail, batch: &[u8]) -> u64 {
        tail.records += 1;
        let synced = self.synced.load(Ordering::Relaxed);
        record::append(&mut tail.waiting, tail.header.segment, tail.records, synced, batch);
        tail.records
    }

    /// Releases the lock from `lock_end_of_wal`. If the buffered records exceed `MAX_WAITING_BYTES`, also writes them
    /// to the file.
    pub fn unlock_and_write_large_buffer(&self, tail: MutexGuard<'_, Tail>) -> Result<(), EngineError> {
        self.segment_bytes.store(tail.position - HEADER_BLOCK + tail.waiting.len() as u64, Ordering::Relaxed);
        let is_much = tail.waiting.len() > MAX_WAITING_BYTES;
        drop(tail);
        // A running sync holds the `files` lock. Do not wait for the lock: the next sync will write the buffered
        // records.
        if is_much && let Some(mut files) = self.files.try_lock() {
            files.take(&self.tail)?;
        }
        Ok(())
    }

    /// Returns the size of the current segment in bytes.
    pub fn segment_bytes(&self) -> u64 {
        self.segment_bytes.load(Ordering::Relaxed)
    }

    /// Returns the size of the buffered records that are not yet written to a file.
    pub fn buffered_bytes(&self) -> usize {
        self.tail.lock().waiting.len()
    }

    /// Syncs every record added before the call. Returns the number of synced records since the store was created.
    pub fn sync(&self) -> Result<u64, EngineError> {
        let mut files = self.files.lock();
        let segment = files.take(&self.tail)?;
        if files.written > self.synced.load(Ordering::Relaxed) {
            files.sync(segment)?;
            self.synced.store(files.written, Ordering::Relaxed);
        }
        Ok(files.written)
    }

    /// Tries to start a new WAL segment, and returns true on success. The new segment begins after the last synced
    /// record. Returns false if the current segment's file holds records that are not synced yet. Recovery reads only
    /// the last two segments. So the writes of all segments before the current one must already be flushed to SST
    /// files.
    pub fn try_start_next_segment(&self) -> bool {
        let files = self.files.lock();
        let mut tail = self.tail.lock();
        let synced = self.synced.load(Ordering::Relaxed);
        let is_empty = tail.position == HEADER_BLOCK;
        if is_empty || files.failed || files.written != synced || tail.waiting.len() > MAX_MOVED_BYTES {
            return false;
        }
        let segment = tail.header.segment + 1;
        record::recompute_checksums_for_segment(&mut tail.waiting, segment, synced + 1);
        tail.header = Header { segment, records: synced, needs_previous: true };
        tail.position = HEADER_BLOCK;
        self.segment_bytes.store(tail.waiting.len() as u64, Ordering::Relaxed);
        true
    }

    /// Truncates the files to their headers and the records of the current segment. All earlier segments must already
    /// be flushed to SST files.
    pub fn shrink(&self) -> Result<(), EngineError> {
        let mut files = self.files.lock();
        let (current, end) = {
            let tail = self.tail.lock();
            (tail.header.segment % FILES, tail.position)
        };
        for place in 0..FILES {
            let length = if place == current { end } else { HEADER_BLOCK };
            files.with_segment_file(place, "shrink", |file, _| file.shorten_to(length))?;
        }
        Ok(())
    }

    /// Starts an empty last segment, so that the next start replays nothing. All records must already be synced and
    /// flushed to SST files. The caller must not add records afterwards.
    pub fn close(&self) -> Result<(), EngineError> {
        let (mut files, tail) = (self.files.lock(), self.tail.lock());
        let header = Header { segment: tail.header.segment + 1, records: tail.records, needs_previous: false };
        files.begin(&header)
    }
}

impl Files {
    /// Writes and syncs the header of a new WAL segment. The caller must already have flushed all earlier records.
    fn begin(&mut self, header: &Header) -> Result<(), EngineError> {
        self.write(header, HEADER_BLOCK, &[])?;
        self.sync(header.segment)
    }

    /// Writes the buffered records to the current segment's file, and returns that segment's number. Writers can keep
    /// adding records meanwhile.
    fn take(&mut self, tail: &Mutex<Tail>) -> Result<u64, EngineError> {
        let (header, position, records) = {
            let mut tail = tail.lock();
            let position = tail.position;
            tail.position += tail.waiting.len() as u64;
            std::mem::swap(&mut tail.waiting, &mut self.spare);
            (tail.header, position, tail.records)
        };
        let records_bytes = std::mem::take(&mut self.spare);
        if !records_bytes.is_empty() {
            self.write(&header, position, &records_bytes)?;
        }
        self.written = records;
        if records_bytes.capacity() <= 2 * MAX_WAITING_BYTES {
            self.spare = records_bytes;
            self.spare.clear();
        }
        Ok(header.segment)
    }

    /// Writes records to a segment's file. If they are the segment's first records, also writes the segment's header.
    /// No sync is needed between the header and the records: if only the records reach the disk, recovery ignores them.
    fn write(&mut self, header: &Header, position: u64, records: &[u8]) -> Result<(), EngineError> {
        self.with_segment_file(header.segment, "write", |file, _| {
            if position == HEADER_BLOCK {
                file.shorten_to(MAX_KEPT_BYTES)?;
                file.write_at(&header.encode(), 0)?;
            }
            file.write_at(records, position)
        })
    }

    fn sync(&mut self, segment: u64) -> Result<(), EngineError> {
        self.with_segment_file(segment, "sync", |file, sync| file.sync_with(sync))
    }

    /// Runs `work` on the segment's file. If one call of this function fails, all later calls fail too, because the
    /// contents of the WAL files are then unknown.
    fn with_segment_file(
        &mut self,
        segment: u64,
        action: &str,
        work: impl FnOnce(&mut WalFile, fn(&File) -> io::Result<()>) -> io::Result<()>,
    ) -> Result<(), EngineError> {
        let done = match self.failed {
            true => Err(io::Error::other("it failed before")),
            false => self.opened(segment).and_then(|()| {
                let file = self.open[(segment % FILES) as usize].as_mut();
                work(file.expect("opened above"), self.sync)
            }),
        };
        self.failed = done.is_err();
        done.map_err(|error| failed(action, &error))
    }

    fn opened(&mut self, segment: u64) -> io::Result<()> {
        let place = segment % FILES;
        let file = &mut self.open[place as usize];
        if file.is_none() {
            *file = Some(WalFile::open(&path(&self.folder, place))?);
            // Sync the folder, so that the file's name is durable before any of its records count as synced.
            File::open(&self.folder)?.sync_all()?;
        }
        Ok(())
    }
}

fn path(folder: &Path, place: u64) -> PathBuf {
    folder.join(format!("{PREFIX}{place}"))
}

fn failed(action: &str, error: &io::Error) -> EngineError {
    EngineError::Io(format!("cannot {action} the write-ahead log: {error}"))
}

fn damaged(what: String) -> EngineError {
    EngineError::Damaged(format!("the write-ahead log lost something: {what}"))
}

#[cfg(test)]
mod tests;
