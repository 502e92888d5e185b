//! Checks the sync latency and free space of the disk that holds the data folder.

use std::io::{self, Write};
use std::path::Path;
use std::time::{Duration, Instant};

use super::finding::Finding;

const GIB: u64 = 1 << 30;

/// Number of disk syncs to measure. One block is written before each sync, to imitate the Raft log writer.
const SYNCS: usize = 48;
const BLOCK: [u8; 4 << 10] = [7; 4 << 10];

/// Sync time that is too short for any real disk. If syncs are faster than this, either the data folder is in memory or
/// its file system ignores syncs.
const IMPLAUSIBLY_FAST: Duration = Duration::from_micros(5);
/// Median sync time that triggers a warning, because it noticeably delays every write to a room.
const SLOW: Duration = Duration::from_millis(20);
/// Median sync time that is reported as a problem. With syncs this slow, a busy host can exceed the 600 ms election
/// timeout and be mistaken for a dead one.
const TOO_SLOW: Duration = Duration::from_millis(200);

/// Free disk space below which `conclave doctor` reports a problem. On all but small disks, a host's reserve is at
/// least this large.
const MIN_FREE_BYTES: u64 = GIB;
const GOOD_FREE_BYTES: u64 = 10 * GIB;

/// Returns the folder if it exists, or else its nearest existing ancestor.
pub fn existing(folder: &Path) -> &Path {
    folder.ancestors().find(|ancestor| ancestor.is_dir()).unwrap_or(Path::new("."))
}

/// Returns the median duration of several dozen syncs. Uses an unnamed file, so the folder is left unchanged.
pub fn measure_median_sync_time(folder: &Path) -> io::Result<Duration> {
    let mut file = tempfile::tempfile_in(folder)?;
    let mut taken = Vec::with_capacity(SYNCS);
    for _ in 0..SYNCS {
        file.write_all(&BLOCK)?;
        let begun = Instant::now();
        file.sync_data()?;
        taken.push(begun.elapsed());
    }
    taken.sort_unstable();
    Ok(taken[SYNCS / 2])
}

/// Returns the free bytes available to an unprivileged user.
pub fn space(folder: &Path) -> io::Result<u64> {
    let found = rustix::fs::statvfs(folder)?;
    Ok(found.f_bavail.saturating_mul(found.f_frsize))
}

pub fn check_disk_sync_time(median: &io::Result<Duration>) -> Finding {
    let median = match median {
        Ok(median) => *median,
        Err(error) => {
            let remedy = "give the host a folder that it may write to";
            return Finding::problem("disk sync", format!("cannot be measured: {error}"), remedy);
        }
    };
    let found = format!("takes {:.2} ms (median of {SYNCS})", median.as_secs_f64() * 1_000.0);
    if median < IMPLAUSIBLY_FAST {
        let found = "takes no time: the data folder is in memory, or its disk does not sync";
        return Finding::warning("disk sync", found, "put it on a disk, or what was acknowledged goes with the power");
    }
    if median >= TOO_SLOW {
        return Finding::problem("disk sync", found, "elections would be lost to it: use a local SSD");
    }
    if median >= SLOW {
        return Finding::warning("disk sync", found, "every write waits for one: use a local SSD");
    }
    Finding::ok("disk sync", found)
}

pub fn check_free_disk_space(free_bytes: &io::Result<u64>, reserve_bytes: Option<u64>) -> Finding {
    let free_bytes = match free_bytes {
        Ok(bytes) => *bytes,
        Err(error) => {
            return Finding::problem(
                "disk space",
                format!("cannot be read: {error}"),
                "name a folder that can be read",
            );
        }
    };
    let found = format!("{:.1} GiB are free", free_bytes as f64 / GIB as f64);
    match free_bytes {
        _ if Some(free_bytes) < reserve_bytes => {
            Finding::problem("disk space", found, "make room, or lower cluster.disk_reserve_mib: new data is refused")
        }
        ..MIN_FREE_BYTES => Finding::problem("disk space", found, "make room: a nearly full disk takes no new data"),
        MIN_FREE_BYTES..GOOD_FREE_BYTES => Finding::warning("disk space", found, "make room, or watch it closely"),
        _ => Finding::ok("disk space", found),
    }
}

#[cfg(test)]
mod tests {
    use super::super::finding::Verdict;
    use super::*;

    #[test]
    fn slow_or_implausibly_fast_sync_is_reported() {
        let verdict_for = |micros| check_disk_sync_time(&Ok(Duration::from_micros(micros))).verdict;
        let verdicts = [1, 40, 2_000, 50_000, 400_000].map(verdict_for);
        let (ok, warning) = (Verdict::Ok, Verdict::Warning);
        assert_eq!(verdicts, [warning, ok, ok, warning, Verdict::Problem]);
        let denied = io::Error::from(io::ErrorKind::PermissionDenied);
        assert_eq!(check_disk_sync_time(&Err(denied)).verdict, Verdict::Problem);
    }

    #[test]
    fn nearly_full_disk_is_reported() {
        assert_eq!(check_free_disk_space(&Ok(50 * GIB), Some(51 * GIB)).verdict, Verdict::Problem);
        let verdicts = [GIB / 2, 5 * GIB, 50 * GIB].map(|free| check_free_disk_space(&Ok(free), None).verdict);
        assert_eq!(verdicts, [Verdict::Problem, Verdict::Warning, Verdict::Ok]);
    }

    #[test]
    fn measuring_the_disk_leaves_the_folder_unchanged() {
        let folder = tempfile::tempdir().unwrap();
        let later = folder.path().join("a/b");
        assert_eq!(existing(&later), folder.path());
        assert_eq!(existing(Path::new("conclave-data-that-is-not-there")), Path::new("."));
        measure_median_sync_time(folder.path()).unwrap();
        assert!(space(folder.path()).unwrap() > 0);
        assert_eq!(std::fs::read_dir(folder.path()).unwrap().count(), 0);
    }
}
