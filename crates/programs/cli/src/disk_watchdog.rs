//! Ends a host whose disk has hung for a minute, so that its supervisor can start it again, perhaps on another machine.
//!
//! The watchdog has a thread of its own, because reads from that disk may have blocked every thread of the runtime.

use std::io;
use std::sync::Arc;
use std::sync::mpsc::{RecvTimeoutError, SyncSender, sync_channel};
use std::thread;
use std::time::Duration;

use conclave_raft::DiskHealth;
use tracing::error;

const CHECK_INTERVAL: Duration = Duration::from_secs(5);
/// Number of checks that must find one write still running, and the host dispensable. A pause of the process counts as
/// one check.
const EXIT_AFTER_CHECKS: u32 = 12;

/// Stops the watchdog when it is dropped.
pub struct DiskWatchdog {
    _stop: SyncSender<()>,
}

impl DiskWatchdog {
    #[expect(clippy::disallowed_methods, reason = "the runtime's threads may all wait for the disk")]
    pub fn start(disk: Arc<DiskHealth>) -> io::Result<DiskWatchdog> {
        let (stop, stopped) = sync_channel(0);
        let watch = move || {
            let mut checks = 0;
            while stopped.recv_timeout(CHECK_INTERVAL) == Err(RecvTimeoutError::Timeout) {
                checks = count(checks, disk.write_age(), disk.may_process_end());
                if checks >= EXIT_AFTER_CHECKS {
                    error!(seconds = disk.write_age().as_secs(), "the disk still hangs: the process stops");
                    exit_at_once();
                }
            }
        };
        thread::Builder::new().name("disk-watchdog".into()).spawn(watch)?;
        Ok(DiskWatchdog { _stop: stop })
    }
}

/// Returns the number of checks that count against the running write.
fn count(before: u32, write_age: Duration, may_process_end: bool) -> u32 {
    let is_same_write = write_age >= CHECK_INTERVAL * before.max(1);
    if is_same_write { before + u32::from(may_process_end) } else { 0 }
}

/// `process::exit` would wait for RocksDB's threads, `process::abort` may write a core file, and a container's first
/// process cannot kill itself.
#[expect(unsafe_code, reason = "the standard library has no exit without handlers")]
fn exit_at_once() -> ! {
    // SAFETY: the call takes only a number, and runs no further code of this process.
    unsafe { libc::_exit(1) }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the count after twenty checks, at which the running write has the age that `age` returns.
    fn counted(age: impl Fn(u32) -> Duration, may_process_end: bool) -> u32 {
        (1..=20).fold(0, |before, check| count(before, age(check), may_process_end))
    }

    #[test]
    fn only_one_lasting_write_of_a_dispensable_host_leads_to_an_exit() {
        assert!(counted(|check| CHECK_INTERVAL * check, true) >= EXIT_AFTER_CHECKS);
        assert_eq!(counted(|check| CHECK_INTERVAL * check, false), 0);
        assert!(counted(|_| 3 * CHECK_INTERVAL, true) < EXIT_AFTER_CHECKS, "slow writes that end");
        assert_eq!(count(0, Duration::from_secs(3_600), true), 1, "a paused process");
    }
}
