//! Copies a SQLite database that a program may be writing, as one file with a state that the database once had.
//!
//! The copy takes no lock that could make the program fail, and SQLite itself never reads a tenant's file here.
//!
//! | before the file is read | the copy is sound if afterwards | and it needs |
//! | --- | --- | --- |
//! | a write-ahead log | the log has not started anew | the log's commits |
//! | a journal in use | the same transaction is still open | the journal's old pages |
//! | neither | the file is unchanged | nothing |
//!
//! If a busy program spoils an attempt, a [`hold`] makes the next one succeed.

#[cfg_attr(not(target_os = "linux"), path = "database/no_hold.rs")]
mod hold;
mod journal;
mod wal;

use std::fs::File;
use std::io::{self, Read, Seek};
use std::os::unix::fs::{FileExt, MetadataExt};
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use anyhow::{Context, Result};

use super::{Folder, Stamp};

const JOURNAL: &str = "-journal";
const WAL: &str = "-wal";
const WAL_INDEX: &str = "-shm";
/// The ends of the names of a database's *side files*.
const SIDES: [&str; 3] = [JOURNAL, WAL, WAL_INDEX];
/// Longer than a tick of the file system's clock, within which a further write would leave the change time as it is.
const SETTLE_TIME: Duration = Duration::from_millis(20);
/// No further attempt begins after this time.
const PATIENCE: Duration = Duration::from_secs(3);

/// No attempt has succeeded.
#[derive(Debug, thiserror::Error)]
#[error("the database was never at rest, so the room keeps its last sound copy; use `PRAGMA journal_mode=WAL`")]
pub struct Restless;

/// A side file that holds a part of the database's state.
struct Log {
    file: File,
    is_wal: bool,
    /// Changes when the write-ahead log starts anew, and with each transaction of a journal.
    identity: (u64, Vec<u8>),
}

pub fn side_files(database: &str) -> [String; 3] {
    SIDES.map(|end| format!("{database}{end}"))
}

/// Returns the path to which this one belongs, if it has the name of a side file.
pub fn owner_of_side(path: &str) -> Option<&str> {
    SIDES.iter().find_map(|end| path.strip_suffix(end)).filter(|owner| !owner.is_empty() && !owner.ends_with('/'))
}

impl Folder {
    /// A new database gets its header only with its first commit, and has a journal until then.
    pub fn is_database(&self, path: &str) -> bool {
        let Ok(Some(file)) = self.open(path) else { return false };
        page_bytes(&file).is_some() || self.log(path, JOURNAL).is_some()
    }

    /// Returns the side file without which the database is incomplete, and its stamp.
    pub fn pending_log(&self, path: &str) -> Option<(String, Stamp)> {
        let side = [WAL, JOURNAL].into_iter().find(|end| self.log(path, end).is_some())?;
        let side = format!("{path}{side}");
        self.stamp(&side).ok()?.map(|stamp| (side, stamp))
    }

    /// Writes a sound copy of the database to `copy`, and returns its size. Blocks while it reads the local disk.
    pub fn copy_database(&self, path: &str, copy: &mut File) -> Result<u64> {
        let deadline = Instant::now() + PATIENCE;
        let mut held = Vec::new();
        for attempt in 0.. {
            let database = self.open(path)?.context("the local file is gone")?;
            if attempt > 0 {
                held.clear();
                held = hold::take(self, path, &database);
            }
            if self.try_copy(path, &database, copy)? {
                copy.rewind()?;
                return Ok(copy.metadata()?.len());
            }
            if attempt > 0 && Instant::now() > deadline {
                break;
            }
        }
        Err(Restless.into())
    }

    fn try_copy(&self, path: &str, database: &File, copy: &mut File) -> Result<bool> {
        let stamp = self.stamp(path)?;
        let log = self.log(path, WAL).or_else(|| self.log(path, JOURNAL));
        let Some(log) = log else {
            pause(stamp.map_or(Duration::ZERO, time_to_settle));
            let is_unchanged = || self.stamp(path).map(|now| now == stamp && self.names(path, database));
            if !is_unchanged()? || self.pending_log(path).is_some() || self.is_written_without_log(path, database) {
                return Ok(false);
            }
            return copy_whole(database, copy).and_then(|()| is_unchanged());
        };
        copy_whole(database, copy)?;
        let applied = if log.is_wal { wal::apply(&log.file, copy) } else { journal::roll_back(&log.file, copy) };
        let is_same =
            self.log(path, if log.is_wal { WAL } else { JOURNAL }).is_some_and(|now| now.identity == log.identity);
        if is_same && self.names(path, database) { applied.map(|()| true) } else { Ok(false) }
    }

    /// With the journal modes `MEMORY` and `OFF`, only SQLite's lock shows that a commit is half written.
    fn is_written_without_log(&self, path: &str, database: &File) -> bool {
        let is_unprotected = hold::is_locked(database) && !side_files(path).iter().any(|side| self.has_writer(side));
        // The next attempt would fail at once too.
        pause(if is_unprotected { SETTLE_TIME } else { Duration::ZERO });
        is_unprotected
    }

    fn names(&self, path: &str, file: &File) -> bool {
        matches!((self.stamp(path), file.metadata()), (Ok(Some(named)), Ok(open)) if named.inode == open.ino())
    }

    fn log(&self, path: &str, end: &str) -> Option<Log> {
        let file = self.open(&format!("{path}{end}")).ok()??;
        let is_wal = end == WAL;
        let header = if is_wal { wal::identity(&file) } else { journal::identity(&file) }?;
        Some(Log { identity: (file.metadata().ok()?.ino(), header), file, is_wal })
    }
}

/// Returns the size of a page if the file has SQLite's header.
fn page_bytes(file: &File) -> Option<u32> {
    let header: [u8; 24] = read_at(file, 0)?;
    let size = u32::from(header[16]) << 8 | u32::from(header[17]) << 16;
    (header.starts_with(b"SQLite format 3\0") && header[21..] == [64, 32, 32] && is_page_size(size)).then_some(size)
}

fn is_page_size(bytes: u32) -> bool {
    bytes.is_power_of_two() && (512..=65_536).contains(&bytes)
}

#[expect(clippy::disallowed_methods, reason = "a copy blocks its thread, and waits for the clock of the file system")]
fn pause(time: Duration) {
    std::thread::sleep(time);
}

fn time_to_settle(stamp: Stamp) -> Duration {
    let (seconds, nanos) = stamp.changed.unwrap_or_default();
    let changed = UNIX_EPOCH + Duration::new(seconds.max(0) as u64, nanos as u32);
    SETTLE_TIME.saturating_sub(SystemTime::now().duration_since(changed).unwrap_or_default())
}

fn copy_whole(mut database: &File, copy: &mut File) -> Result<()> {
    copy.set_len(0)?;
    copy.rewind()?;
    database.rewind()?;
    io::copy(&mut database.take(database.metadata()?.len()), copy).context("cannot copy the database")?;
    Ok(())
}

/// Gives the copy the size that a log names. A made-up log must not turn a small file into a huge one.
fn resize(copy: &File, log: &File, pages: u32, page_bytes: u32) -> Result<()> {
    let size = u64::from(pages) * u64::from(page_bytes);
    // SQLite writes neither the page that holds its locks, nor those that were freed before their first commit.
    let most = (copy.metadata()?.len() + log.metadata()?.len()).saturating_mul(2) + (1 << 30);
    anyhow::ensure!(size <= most, "the database's log is damaged: it names a size of {size} bytes; delete the log");
    Ok(copy.set_len(size)?)
}

fn read_at<const N: usize>(file: &File, offset: u64) -> Option<[u8; N]> {
    let mut bytes = [0; N];
    file.read_exact_at(&mut bytes, offset).ok().map(|()| bytes)
}

/// Returns the number of 32 bits with this index. SQLite stores the highest byte first.
fn number(bytes: &[u8], index: usize) -> u32 {
    u32::from_be_bytes(bytes.as_chunks().0[index])
}
