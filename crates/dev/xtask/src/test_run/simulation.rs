//! Runs the simulation in the CPU time that the other tests leave unused.
//!
//! The other test suites spend much of their time waiting for leases and timeouts, while the simulation only computes.
//! The simulation's clock is virtual, so a lack of CPU time cannot change its results.

use std::path::Path;
use std::process::Command;

use anyhow::{Context, Result, ensure};

use crate::scale::small_or_full;
use crate::steps::Steps;

/// Runs the program `sweep` for some seeds, the determinism check, and the scenarios with lease expiries,
/// growth and copied disks. Lowers the calling thread's scheduling priority, and does not restore it.
pub fn run(sweep: &Path, mut steps: Steps) -> Result<Steps> {
    if let Err(error) = use_only_idle_cpu_time() {
        eprintln!("the simulation runs at normal priority and may slow down the other tests: {error:#}");
    }
    for (name, arguments) in [
        // Even seeds send large items, and multiples of four fill disks.
        ("seeds", &["--seeds", small_or_full("2..5", "0..12")][..]),
        ("seeds, each twice", &["--twice", "--seeds", small_or_full("50..52", "50..54")]),
        ("leases that end", &["--expiries", small_or_full("1000", "2000")]),
        ("a cluster that grows", &["--grow", "--twice", "--seeds", "0..2"]),
        // Even and odd seeds reset the disk in different ways.
        ("a clone and a reset disk", &["--copies", "--seeds", "2..5"]),
    ] {
        let mut command = Command::new(sweep);
        command.args(arguments);
        steps.counted(name, command)?;
    }
    Ok(steps)
}

/// Gives the calling thread Linux's idle scheduling policy. The processes that the thread starts inherit the policy.
/// Unlike a process with a high nice value, they give up their core as soon as another process wakes.
fn use_only_idle_cpu_time() -> Result<()> {
    let thread = std::fs::read_link("/proc/thread-self").context("cannot read /proc/thread-self")?;
    let id = thread.file_name().context("/proc/thread-self names no thread")?;
    let status = Command::new("chrt").args(["--idle", "--pid", "0"]).arg(id).status().context("cannot run chrt")?;
    ensure!(status.success(), "chrt failed: {status}");
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the scheduling policy of a process that the calling thread starts.
    fn scheduling_policy_of_child_process() -> String {
        let output = Command::new("sh").args(["-c", "chrt --pid $$"]).output().unwrap();
        String::from_utf8(output.stdout)
            .unwrap()
            .split_whitespace()
            .find(|word| word.starts_with("SCHED_"))
            .unwrap()
            .to_owned()
    }

    #[test]
    fn idle_scheduling_policy_applies_only_to_processes_started_by_the_calling_thread() {
        let before = scheduling_policy_of_child_process();
        let lowered = || use_only_idle_cpu_time().map(|()| scheduling_policy_of_child_process()).unwrap();
        assert_eq!(std::thread::scope(|scope| scope.spawn(lowered).join().unwrap()), "SCHED_IDLE");
        assert_eq!(scheduling_policy_of_child_process(), before);
    }
}
