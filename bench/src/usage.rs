//! Reads CPU, memory and disk usage from the kernel.

use std::fs;
use std::path::Path;
use std::process::Command;
use std::time::Instant;

use anyhow::{Context, Result, ensure};
use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};

/// Unit of the kernel's CPU times (`getconf CLK_TCK`), the same on all supported Linux systems.
const TICKS_PER_SECOND: f64 = 100.0;

/// CPU seconds a process has used so far, user and system.
pub fn cpu_seconds(pid: u32) -> Result<f64> {
    let stat = fs::read_to_string(format!("/proc/{pid}/stat"))?;
    // The second field of `/proc/<pid>/stat` is the command name in parentheses, which may contain spaces. Count the
    // fields from the last closing parenthesis.
    let behind = stat.rsplit_once(')').context("stat has no command name")?.1;
    let fields: Vec<&str> = behind.split_whitespace().collect();
    let ticks: f64 = fields[11].parse::<f64>()? + fields[12].parse::<f64>()?;
    Ok(ticks / TICKS_PER_SECOND)
}

/// Resident memory of a process in MiB.
pub fn resident_mib(pid: u32) -> Result<f64> {
    let status = fs::read_to_string(format!("/proc/{pid}/status"))?;
    let line = status.lines().find(|line| line.starts_with("VmRSS:")).context("status has no VmRSS")?;
    let kib: f64 = line.split_whitespace().nth(1).context("VmRSS has no value")?.parse()?;
    Ok(kib / 1024.0)
}

/// A reading of the CPU seconds that each of several processes has used. Compare it with a later reading.
#[derive(Debug, Clone)]
pub struct Usage {
    seconds: Vec<(String, u32, f64)>,
}

impl Usage {
    pub fn read(processes: &[(String, u32)]) -> Result<Usage> {
        let seconds = processes.iter().map(|(name, pid)| Ok((name.clone(), *pid, cpu_seconds(*pid)?)));
        Ok(Usage { seconds: seconds.collect::<Result<_>>()? })
    }

    /// Returns, for each process, the CPU seconds that it has used since `self` was recorded.
    pub fn since(&self) -> Result<Vec<(String, f64)>> {
        self.seconds.iter().map(|(name, pid, before)| Ok((name.clone(), cpu_seconds(*pid)? - before))).collect()
    }
}

/// A reading of how many bytes each of several processes has written to files. Compare it with a later reading.
///
/// The kernel counts a whole page even if the process changed only one byte of it. The count therefore matches what is
/// written to disk, except for the pages of files that are deleted before writeback.
#[derive(Debug, Clone)]
pub struct Written {
    bytes: Vec<(String, u32, u64)>,
}

impl Written {
    pub fn read(processes: &[(String, u32)]) -> Result<Written> {
        let bytes = processes.iter().map(|(name, pid)| Ok((name.clone(), *pid, written_bytes(*pid)?)));
        Ok(Written { bytes: bytes.collect::<Result<_>>()? })
    }

    /// Returns each process's name and the number of bytes that the process has written since `self` was created.
    pub fn since(&self) -> Result<Vec<(String, u64)>> {
        self.bytes.iter().map(|(name, pid, before)| Ok((name.clone(), written_bytes(*pid)? - before))).collect()
    }
}

fn written_bytes(pid: u32) -> Result<u64> {
    let io = fs::read_to_string(format!("/proc/{pid}/io"))?;
    let value = io.lines().find_map(|line| line.strip_prefix("write_bytes:")).context("io has no write_bytes")?;
    Ok(value.trim().parse()?)
}

/// Returns the number of flush requests that the machine's physical disks have completed, for all processes. Every
/// fsync ends in such a flush. Returns `None` if the kernel does not count them.
pub fn machine_disk_flush_count() -> Result<Option<u64>> {
    let disks = fs::read_to_string("/proc/diskstats")?;
    let is_real = |name: &str| Path::new(&format!("/sys/block/{name}/device")).exists();
    let flushes = |line: &str| {
        let fields: Vec<&str> = line.split_whitespace().collect();
        fields.get(2).filter(|name| is_real(name)).and(fields.get(18)?.parse::<u64>().ok())
    };
    Ok(disks.lines().filter_map(flushes).reduce(|all, disk| all + disk))
}

/// Processor time of the whole machine, to be compared with a later reading.
#[derive(Debug, Clone, Copy)]
pub struct MachineCpuUsage {
    busy_seconds: f64,
    /// Steal time: the part of `busy_seconds` in which the hypervisor ran other virtual machines.
    stolen_seconds: f64,
    all_seconds: f64,
}

impl MachineCpuUsage {
    pub fn read() -> Result<MachineCpuUsage> {
        let stat = fs::read_to_string("/proc/stat")?;
        let cpu = stat.lines().find_map(|line| line.strip_prefix("cpu ")).context("no line of all processors")?;
        // The fields of the `cpu` line are user, nice, system, idle, iowait, irq, softirq and steal. The two guest
        // fields that follow are skipped, because the earlier fields already include guest time.
        let ticks: Vec<f64> = cpu.split_whitespace().take(8).map(str::parse).collect::<Result<_, _>>()?;
        let all_seconds = ticks.iter().sum::<f64>() / TICKS_PER_SECOND;
        let unused_seconds = (ticks[3] + ticks[4]) / TICKS_PER_SECOND;
        let stolen_seconds = ticks[7] / TICKS_PER_SECOND;
        Ok(MachineCpuUsage { busy_seconds: all_seconds - unused_seconds, stolen_seconds, all_seconds })
    }

    /// Returns the share of CPU time, from 0 to 1, that the hypervisor gave to other virtual machines since the reading
    /// `earlier`.
    pub fn cpu_steal_share_since(&self, earlier: &MachineCpuUsage) -> f64 {
        (self.stolen_seconds - earlier.stolen_seconds) / (self.all_seconds - earlier.all_seconds).max(f64::MIN_POSITIVE)
    }

    /// Returns the share of the machine's CPU that unrelated processes have used since this reading. `measured_seconds`
    /// is the CPU time of the measured processes, which is subtracted.
    pub fn cpu_share_of_unrelated_processes(&self, measured_seconds: f64) -> Result<f64> {
        let now = MachineCpuUsage::read()?;
        let others = now.busy_seconds - self.busy_seconds - measured_seconds;
        Ok((others / (now.all_seconds - self.all_seconds)).max(0.0))
    }
}

/// Measures the CPU share of processes that are not part of the benchmark. Holds the CPU readings from the start of the
/// measurement.
#[derive(Debug, Clone)]
pub struct OtherProcessesCpuMeter {
    measured: Usage,
    machine: MachineCpuUsage,
}

impl OtherProcessesCpuMeter {
    pub fn begin(measured: &[(String, u32)]) -> Result<OtherProcessesCpuMeter> {
        Ok(OtherProcessesCpuMeter { measured: Usage::read(measured)?, machine: MachineCpuUsage::read()? })
    }

    /// Returns the share of the machine's CPU, from 0 to 1, that processes outside the benchmark have used since
    /// [`OtherProcessesCpuMeter::begin`].
    pub fn share(&self) -> Result<f64> {
        self.machine.cpu_share_of_unrelated_processes(self.measured.since()?.iter().map(|(_, seconds)| seconds).sum())
    }
}

/// Free bytes of the disk that holds `path`.
pub fn free_disk_bytes(path: &Path) -> Result<u64> {
    let output = Command::new("df").args(["--output=avail", "--block-size=1"]).arg(path).output();
    let output = output.context("cannot run df")?;
    let text = String::from_utf8_lossy(&output.stdout);
    text.lines().nth(1).and_then(|line| line.trim().parse().ok()).context("cannot read what df wrote")
}

/// A reading of a process's CPU time, to be compared with a later reading.
pub struct CpuMeter {
    pid: u32,
    begun: Instant,
    cpu_seconds: f64,
}

impl CpuMeter {
    pub fn begin(pid: u32) -> Result<CpuMeter> {
        Ok(CpuMeter { pid, begun: Instant::now(), cpu_seconds: cpu_seconds(pid)? })
    }

    /// Returns the process's CPU usage since this value was created, in percent of one core.
    pub fn percent(&self) -> Result<f64> {
        Ok((cpu_seconds(self.pid)? - self.cpu_seconds) / self.begun.elapsed().as_secs_f64() * 100.0)
    }
}

/// Raises this process's limit on open files to the hard limit. The gateways that it starts inherit the limit.
pub fn raise_open_files_limit(needed: u64) -> Result<()> {
    let maximum = getrlimit(Resource::Nofile).maximum;
    let is_enough = maximum.is_none_or(|maximum| maximum >= needed);
    ensure!(is_enough, "the run needs {needed} open files; raise `ulimit -Hn`, or use fewer agents");
    setrlimit(Resource::Nofile, Rlimit { current: maximum, maximum }).context("cannot raise the limit of open files")
}
