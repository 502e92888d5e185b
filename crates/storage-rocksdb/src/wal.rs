//! The write-ahead log of the whole store: every batch in its order.
//!
//! Three files take turns, one for each *segment*, and are recycled: a file that grows costs new pages of memory and new
//! blocks of the disk for everything that is written (docs/adr/0022).
//!
//! ```text
//! segment 7 in WAL-1: [header | record | record | ... ]   being flushed
//! segment 8 in WAL-2: [header | record | ...              written now
//! segment 6 in WAL-0: [header | ...                       in SST files: segment 9 replaces it
//! ```
//!
//! A segment grows until the one before it is flushed, however long that takes: nobody who writes ever waits for a flush.
//! So the last two segments are all that a crash needs. Checksums count segment and record, which tells a record from what
//! an older segment left in the same file.
//!
//! Records wait in memory until a sync: a killed process loses what was not synced, as a power cut does, and what is left
//! is always a beginning of what was written. Each record also says how many records were synced when it was written.
//! A damaged record that a later one counts as synced is damage, and not the torn end of the log.

use std::fs::{File, OpenOptions};
use std::io;
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU64, Ordering};

use conclave_storage::EngineError;
use parking_lot::{Mutex, MutexGuard};

use self::header::{HEADER_BLOCK, Header};
use self::record::{Record, Records};

mod header;
mod record;

/// What the names of the files begin with.
pub const PREFIX: &str = "WAL-";
const FILES: u64 = 3;

/// Records that wait in memory beyond this are written without a sync, if no sync runs.
const MAX_WAITING_BYTES: usize = 4 << 20;
/// A file that grew beyond this while the disk was behind is cut to it when it is used again.
const MAX_KEPT_BYTES: u64 = 96 << 20;
/// The next segment begins with what waits: its checksums are made anew while writers wait. With more than this the present
/// segment goes on.
const MAX_MOVED_BYTES: usize = 32 << 20;

pub struct Wal {
    /// Taken before `tail`, and held while the disk works.
    files: Mutex<Files>,
    /// Never held while the disk works.
    tail: Mutex<Tail>,
    segment_bytes: AtomicU64,
    /// Number of records that are synced.
    synced: AtomicU64,
}

struct Files {
    folder: PathBuf,
    /// By segment.
    open: [Option<File>; FILES as usize],
    /// Number of records that are in the files, synced or not.
    written: u64,
    /// Takes the next records while these are written.
    spare: Vec<u8>,
    /// Replaced where syncs are counted or made slow.
    sync: fn(&File) -> io::Result<()>,
    /// A write or a sync failed, so the contents of the files are unknown.
    failed: bool,
}

/// The end of the log. Only its holder adds records.
pub struct Tail {
    /// Header of the present segment.
    header: Header,
    /// Number of records in all segments.
    records: u64,
    /// Offset in the segment's file at which the waiting records belong.
    position: u64,
    waiting: Vec<u8>,
}

/// The files of a store that is being opened.
pub struct Found {
    folder: PathBuf,
    /// The last segment and, if it may be needed, the one before.
    segments: Vec<(Header, PathBuf)>,
}

impl Found {
    pub fn read(folder: &Path) -> Result<Found, EngineError> {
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
        Ok(Found { folder: folder.to_owned(), segments })
    }

    /// Hands out every record behind the first `flushed`, which SST files hold, with its number and in order. Returns how
    /// many records were ever written. All that is handed out is synced.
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
            // What a killed process had written may not be on the disk yet, and its effects are about to be.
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
                None if records.has_synced_behind() => {
                    return Err(damaged(format!("record {} is damaged, and was synced", end + 1)));
                }
                None => return Ok(end.max(flushed)),
            }
        }
        Ok(flushed)
    }

    /// Begins a segment behind `records`, all of which are in SST files.
    pub fn begin(self, records: u64) -> Result<Wal, EngineError> {
        self.begin_with(records, File::sync_data)
    }

    fn begin_with(self, records: u64, sync: fn(&File) -> io::Result<()>) -> Result<Wal, EngineError> {
        // A crash may have undone the segment after the last one, and left its records without a header. They are in the
        // file that is used now, so their number is not used again.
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
    /// The turn to add a record. Its holder must not wait for the disk.
    pub fn turn(&self) -> MutexGuard<'_, Tail> {
        self.tail.lock()
    }

    /// Adds a record and returns its number. It is written when somebody syncs, at the latest.
    pub fn add(&self, tail: &mut Tail, batch: &[u8]) -> u64 {
        tail.records += 1;
        let synced = self.synced.load(Ordering::Relaxed);
        record::append(&mut tail.waiting, tail.header.segment, tail.records, synced, batch);
        tail.records
    }

    /// Ends a turn in which a record was added.
    pub fn end_turn(&self, tail: MutexGuard<'_, Tail>) -> Result<(), EngineError> {
        self.segment_bytes.store(tail.position - HEADER_BLOCK + tail.waiting.len() as u64, Ordering::Relaxed);
        let is_much = tail.waiting.len() > MAX_WAITING_BYTES;
        drop(tail);
        // While a sync runs, the next one writes it.
        if is_much && let Some(mut files) = self.files.try_lock() {
            files.take(&self.tail)?;
        }
        Ok(())
    }

    /// Bytes of the present segment.
    pub fn segment_bytes(&self) -> u64 {
        self.segment_bytes.load(Ordering::Relaxed)
    }

    /// Bytes of records that are in memory alone.
    pub fn waiting_bytes(&self) -> usize {
        self.tail.lock().waiting.len()
    }

    /// Syncs every record whose turn ended before the call; returns how many those are, since the store was made.
    pub fn sync(&self) -> Result<u64, EngineError> {
        let mut files = self.files.lock();
        let segment = files.take(&self.tail)?;
        if files.written > self.synced.load(Ordering::Relaxed) {
            files.sync(segment)?;
            self.synced.store(files.written, Ordering::Relaxed);
        }
        Ok(files.written)
    }

    /// Begins the next segment behind the last synced record, unless some of the present one is written and not synced.
    /// Returns whether it did. All segments before the present one must be in SST files: a crash reads the last two alone.
    pub fn next_segment(&self) -> bool {
        let files = self.files.lock();
        let mut tail = self.tail.lock();
        let synced = self.synced.load(Ordering::Relaxed);
        let is_empty = tail.position == HEADER_BLOCK;
        if is_empty || files.failed || files.written != synced || tail.waiting.len() > MAX_MOVED_BYTES {
            return false;
        }
        let segment = tail.header.segment + 1;
        record::move_to(&mut tail.waiting, segment, synced + 1);
        tail.header = Header { segment, records: synced, needs_previous: true };
        tail.position = HEADER_BLOCK;
        self.segment_bytes.store(tail.waiting.len() as u64, Ordering::Relaxed);
        true
    }

    /// Leaves a log without records: all are synced and in SST files, and no more come.
    pub fn close(&self) -> Result<(), EngineError> {
        let (mut files, tail) = (self.files.lock(), self.tail.lock());
        let header = Header { segment: tail.header.segment + 1, records: tail.records, needs_previous: false };
        files.begin(&header)
    }
}

impl Files {
    /// Begins a segment, all before which is in SST files. On the disk when this returns.
    fn begin(&mut self, header: &Header) -> Result<(), EngineError> {
        self.write(header, HEADER_BLOCK, &[])?;
        self.sync(header.segment)
    }

    /// Writes what waits, while others go on adding. Returns the segment that it belongs to.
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

    /// Writes records of a segment, and its header if they are the first. The header may reach the disk before or after
    /// them: without it the segment was never begun.
    fn write(&mut self, header: &Header, position: u64, records: &[u8]) -> Result<(), EngineError> {
        self.with_file(header.segment, "write", |file, _| {
            if position == HEADER_BLOCK {
                if file.metadata()?.len() > MAX_KEPT_BYTES {
                    file.set_len(MAX_KEPT_BYTES)?;
                }
                file.write_all_at(&header.encode(), 0)?;
            }
            file.write_all_at(records, position)
        })
    }

    fn sync(&mut self, segment: u64) -> Result<(), EngineError> {
        self.with_file(segment, "sync", |file, sync| sync(file))
    }

    /// Fails for good once it has failed: then nobody knows what the files hold.
    fn with_file(
        &mut self,
        segment: u64,
        action: &str,
        work: impl FnOnce(&File, fn(&File) -> io::Result<()>) -> io::Result<()>,
    ) -> Result<(), EngineError> {
        let done = match self.failed {
            true => Err(io::Error::other("it failed before")),
            false => self.opened(segment).and_then(|()| {
                let file = self.open[(segment % FILES) as usize].as_ref();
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
            let path = path(&self.folder, place);
            *file = Some(OpenOptions::new().write(true).create(true).truncate(false).open(path)?);
            // Its name is on the disk before anything in it counts as synced.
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
