//! Limits the memory of processes as a container's limit does, without the privileges that control groups need.
//!
//! Like a control group, it kills a process whose anonymous memory exceeds the limit. It does not count the kernel's
//! buffers, and misses a peak that is shorter than its interval.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use anyhow::{Context, Result};
use rustix::process::{Pid, Signal, kill_process};
use tokio::task::JoinSet;
use tokio::time::sleep;

const CHECK_INTERVAL: Duration = Duration::from_millis(10);

/// Kills each process that exceeds the limit, until this is dropped.
pub struct MemoryLimit {
    peaks: Vec<(&'static str, Arc<AtomicU64>)>,
    _tasks: JoinSet<Result<()>>,
}

impl MemoryLimit {
    /// Takes the name and the id of each process.
    pub fn start(processes: &[(&'static str, u32)], limit_mib: u64) -> MemoryLimit {
        let peaks: Vec<_> = processes.iter().map(|(name, _)| (*name, Arc::<AtomicU64>::default())).collect();
        let tasks = processes.iter().zip(&peaks).map(|((_, pid), (_, peak))| enforce(*pid, limit_mib, peak.clone()));
        MemoryLimit { _tasks: tasks.collect(), peaks }
    }

    /// Returns the most memory of each process since the last call, in MiB.
    pub fn take_peaks_mib(&self) -> Vec<(&'static str, u64)> {
        self.peaks.iter().map(|(name, peak)| (*name, peak.swap(0, Ordering::Relaxed))).collect()
    }
}

/// Ends when the process has ended.
async fn enforce(pid: u32, limit_mib: u64, peak_mib: Arc<AtomicU64>) -> Result<()> {
    loop {
        let status = std::fs::read_to_string(format!("/proc/{pid}/status"))?;
        let kib = status.lines().find_map(|line| line.strip_prefix("RssAnon:")?.trim().strip_suffix(" kB"));
        let mib = kib.context("the process has ended")?.parse::<u64>()? >> 10;
        peak_mib.fetch_max(mib, Ordering::Relaxed);
        if mib >= limit_mib {
            return Ok(kill_process(Pid::from_raw(pid.try_into()?).context("a process id")?, Signal::KILL)?);
        }
        sleep(CHECK_INTERVAL).await;
    }
}
