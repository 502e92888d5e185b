//! Lets a step run in the CPU time that other steps leave unused.

use std::process::Command;

use anyhow::{Context, Result, ensure};

/// Lowers the scheduling priority of the calling thread for good, or warns that it cannot.
pub fn lower_this_thread() {
    if let Err(error) = use_only_idle_cpu_time() {
        eprintln!("a background step runs at normal priority and may slow down the tests: {error:#}");
    }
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
