//! Returns the memory that RocksDB has freed to the system.
//!
//! RocksDB allocates from glibc, which has an arena for each thread. An arena keeps the gaps that evicted blocks of the
//! store's cache leave, and no other arena can use them. So a host would grow although its cache does not.

use std::io;
use std::thread;
use std::time::Duration;

/// A release locks each arena briefly, and memory that is used again afterwards costs page faults.
const RELEASE_EVERY: Duration = Duration::from_secs(20);

/// Starts a thread that runs until the process ends.
#[expect(clippy::disallowed_methods, reason = "a release blocks, so it stays off the runtime's threads")]
pub fn release_regularly() -> io::Result<()> {
    let repeat = || {
        loop {
            thread::sleep(RELEASE_EVERY);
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

#[cfg(not(all(target_os = "linux", target_env = "gnu")))]
fn release() {}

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
}
