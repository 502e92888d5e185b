//! Keeps a database file as it is while it is copied. A *hold* is a set of open files, and ends with them.
//!
//! With a write-ahead log, the hold is a reader's locks: commits go on, and only checkpoints are put off.
//!
//! With a journal, a reader's lock would fail the commits of a program without a busy timeout. Each transaction opens
//! the journal before it changes the database, though, and a lease on that file makes the call wait.

use std::fs::File;
use std::os::fd::AsRawFd;
use std::os::unix::fs::MetadataExt;
use std::time::{Duration, Instant};

use rustix::fs::{AtFlags, Mode, OFlags, RenameFlags, fchmod, fstat, openat, renameat_with, unlinkat};

use super::super::writers::take_lease;
use super::super::{Folder, MissingFolder, OPEN, RESERVED};
use super::{JOURNAL, WAL_INDEX, pause, read_at};
use crate::verbs::files::last_name;

/// Longest wait for the end of a transaction or a checkpoint. A longer transaction can be copied without a hold.
const WAIT: Duration = Duration::from_millis(500);
/// A program that commits without a pause has no journal for only some microseconds at a time.
const POLL: Duration = Duration::from_micros(20);
/// The start and length of the bytes that SQLite locks: in the database for each reader, and in the index of the
/// write-ahead log against checkpoints.
const SHARED: (i64, i64) = (0x4000_0002, 510);
const NO_CHECKPOINT: (i64, i64) = (123, 1);

/// Returns as much of a hold as it can get.
pub fn take(folder: &Folder, path: &str, database: &File) -> Vec<File> {
    const VERSION_WITH_WAL: u8 = 2;
    if read_at(database, 18) != Some([VERSION_WITH_WAL]) {
        return Vec::from_iter(lease_journal(folder, path, database));
    }
    // The first lock keeps the last connection from removing the log when it closes.
    let share = |path: &str, bytes| {
        let file = folder.open(path).ok()??;
        soon(|| lock(&file, libc::F_OFD_SETLK, bytes)).map(|_| file)
    };
    [share(path, SHARED), share(&format!("{path}{WAL_INDEX}"), NO_CHECKPOINT)].into_iter().flatten().collect()
}

/// True while a program may write to the database file.
pub fn is_locked(database: &File) -> bool {
    lock(database, libc::F_OFD_GETLK, SHARED).is_some_and(|found| i32::from(found.l_type) != libc::F_UNLCK)
}

/// Puts an empty journal in place if there is none. It stays, because a transaction may already wait for it.
fn lease_journal(folder: &Folder, path: &str, database: &File) -> Option<File> {
    let journal = format!("{path}{JOURNAL}");
    let parent = folder.parent(path, MissingFolder::Fail).ok()?;
    let draft_name = format!("{RESERVED}{:016x}", getrandom::u64().ok()?);
    let draft = File::from(openat(&parent, &draft_name, OPEN | OFlags::CREATE | OFlags::EXCL, Mode::empty()).ok()?);
    // In a sticky folder, the program could not delete the journal of another user.
    let is_deletable = || {
        let is_sticky = Mode::from_raw_mode(fstat(&parent).ok()?.st_mode).contains(Mode::SVTX);
        Some(!is_sticky || draft.metadata().ok()?.uid() == database.metadata().ok()?.uid())
    };
    let is_usable = is_deletable() == Some(true)
        && fchmod(&draft, Mode::from_raw_mode(0o666)).is_ok()
        && take_lease(&draft).is_ok();
    let leased = soon(|| {
        if is_usable
            && renameat_with(&parent, &draft_name, &parent, last_name(&journal), RenameFlags::NOREPLACE).is_ok()
        {
            return draft.try_clone().ok();
        }
        // The modes `TRUNCATE` and `PERSIST` keep the file, and close it between transactions.
        folder.open(&journal).ok()?.filter(|file| take_lease(file).is_ok())
    });
    let _ = unlinkat(&parent, &draft_name, AtFlags::empty());
    leased
}

fn soon<T>(attempt: impl Fn() -> Option<T>) -> Option<T> {
    let deadline = Instant::now() + WAIT;
    loop {
        match attempt() {
            None if Instant::now() < deadline => pause(POLL),
            result => return result,
        }
    }
}

/// Takes or tests a shared lock that belongs to the open file.
#[expect(unsafe_code, reason = "rustix locks only whole files")]
fn lock(file: &File, command: i32, (l_start, l_len): (i64, i64)) -> Option<libc::flock> {
    let mut lock =
        libc::flock { l_type: libc::F_RDLCK as i16, l_whence: libc::SEEK_SET as i16, l_start, l_len, l_pid: 0 };
    // SAFETY: the descriptor is open, and both commands take a pointer to this structure.
    (unsafe { libc::fcntl(file.as_raw_fd(), command, &raw mut lock) } == 0).then_some(lock)
}
