//! Limits the CPU time of processes as a container's limit does, without the privileges that control groups need.

use std::convert::Infallible;
use std::time::Duration;

use anyhow::{Context, Result};
use rustix::process::{Pid, Signal, kill_process};
use tokio::task::JoinSet;
use tokio::time::{Instant, MissedTickBehavior, interval};

/// Period in which Linux renews a container's quota.
const PERIOD: Duration = Duration::from_millis(100);
const CHECK_INTERVAL: Duration = Duration::from_millis(5);
/// Unit of the times in `/proc/PID/stat`.
const CLOCK_TICK: Duration = Duration::from_millis(10);

/// Stops each process whenever it has used its quota, until this is dropped.
pub struct CpuLimit {
    _tasks: JoinSet<Result<Infallible>>,
}

/// Lets a process go on when it is dropped.
struct Throttled(Pid);

impl CpuLimit {
    /// `cores` is the limit of each process, such as 0.1.
    pub fn start(pids: impl IntoIterator<Item = u32>, cores: f64) -> CpuLimit {
        CpuLimit { _tasks: pids.into_iter().map(|pid| throttle(pid, PERIOD.mul_f64(cores))).collect() }
    }
}

impl Drop for Throttled {
    fn drop(&mut self) {
        // The process may have ended.
        let _ = kill_process(self.0, Signal::CONT);
    }
}

/// Returns the CPU time that a process has used.
fn cpu_time(pid: u32) -> Result<Duration> {
    let stat = std::fs::read_to_string(format!("/proc/{pid}/stat"))?;
    let user_and_system = stat.rsplit_once(") ").context("a process name")?.1.split(' ').skip(11).take(2);
    Ok(CLOCK_TICK * user_and_system.map(str::parse::<u32>).sum::<Result<u32, _>>()?)
}

async fn throttle(pid: u32, quota: Duration) -> Result<Infallible> {
    let process = Throttled(Pid::from_raw(pid.try_into()?).context("a process id")?);
    let (mut allowed, mut renewal, mut is_running) = (cpu_time(pid)?, Instant::now(), true);
    let mut checks = interval(CHECK_INTERVAL);
    checks.set_missed_tick_behavior(MissedTickBehavior::Skip);
    loop {
        checks.tick().await;
        let used = cpu_time(pid)?;
        if Instant::now() >= renewal {
            // An overdraft is carried over, and unused time is not.
            allowed = allowed.min(used) + quota;
            renewal += PERIOD;
        }
        if is_running != (used < allowed) {
            is_running = !is_running;
            kill_process(process.0, if is_running { Signal::CONT } else { Signal::STOP })?;
        }
    }
}
