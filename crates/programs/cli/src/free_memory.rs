//! Returns the memory that a server has freed to the system, from both glibc and the [`allocator`].
//!
//! RocksDB allocates from glibc, which has an arena for each thread. An arena keeps the gaps that evicted blocks of the
//! store's cache leave, and no other arena can use them. Each arena also keeps several MiB of free memory at its end.
//! So a host would grow although its cache does not.

use std::io;
use std::thread;
use std::time::Duration;

use crate::allocator;

/// A release locks each arena briefly, and memory that is used again afterwards costs page faults.
const RELEASE_EVERY: Duration = Duration::from_secs(5);

/// Starts a thread that runs until the process ends.
#[expect(clippy::disallowed_methods, reason = "a release blocks, so it stays off the runtime's threads")]
pub fn release_regularly() -> io::Result<()> {
    keep_little_at_the_end_of_arenas();
    let repeat = || {
        loop {
            thread::sleep(RELEASE_EVERY);
            allocator::request_empty_pages();
            release();
        }
    };
    thread::Builder::new().name("free-memory".to_owned()).spawn(repeat).map(drop)
}

#[cfg(all(target_os = "linux", target_env = "gnu"))]
#[expect(unsafe_code, reason = "rustix has no calls of the allocator")]
fn release() {
    // SAFETY: the call takes only a number, is thread-safe, and changes no memory that is in use.
    unsafe { libc::malloc_trim(0) };
}

/// `malloc_trim` leaves the ends of the threads' arenas alone, and glibc by itself raises their allowance to twice the
/// largest block that was ever freed.
#[cfg(all(target_os = "linux", target_env = "gnu"))]
#[expect(unsafe_code, reason = "rustix has no calls of the allocator")]
fn keep_little_at_the_end_of_arenas() {
    // The first setting also stops the second from adapting, which would give each write batch a mapping of its own.
    for (setting, bytes) in [(libc::M_TRIM_THRESHOLD, 512 << 10), (libc::M_MMAP_THRESHOLD, 16 << 20)] {
        // SAFETY: the call takes only numbers, and affects only later allocations and releases.
        unsafe { libc::mallopt(setting, bytes) };
    }
}

#[cfg(not(all(target_os = "linux", target_env = "gnu")))]
fn release() {}

#[cfg(not(all(target_os = "linux", target_env = "gnu")))]
fn keep_little_at_the_end_of_arenas() {}

#[cfg(all(test, target_os = "linux", target_env = "gnu"))]
mod tests {
    use super::*;

    fn resident_mib() -> usize {
        let status = std::fs::read_to_string("/proc/self/status").unwrap();
        let kib = status.lines().find_map(|line| line.strip_prefix("RssAnon:")?.strip_suffix("kB")).unwrap();
        kib.trim().parse::<usize>().unwrap() >> 10
    }

    /// Unlike the program, a test allocates from glibc.
    #[test]
    fn gaps_between_blocks_in_use_are_released() {
        let blocks: Vec<Vec<u8>> = (0..4096).map(|_| vec![1; 16 << 10]).collect();
        let kept: Vec<Vec<u8>> = blocks.into_iter().step_by(16).collect();
        let before = resident_mib();
        release();
        let after = resident_mib();
        assert!(after + 48 < before, "of 60 MiB of gaps, from {before} to {after} MiB");
        assert!(kept.iter().flatten().all(|byte| *byte == 1));
    }

    #[test]
    fn end_of_an_arena_is_released_also_after_a_large_block_was_freed() {
        let fill_and_free = |mib: usize| drop(std::hint::black_box(vec![1_u8; mib << 20]));
        fill_and_free(24);
        keep_little_at_the_end_of_arenas();
        let before = resident_mib();
        fill_and_free(12);
        let after = resident_mib();
        assert!(after < before + 4, "from {before} to {after} MiB");
    }
}
