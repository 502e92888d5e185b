//! Limits the memory of processes with control groups, as a container's limit does. This needs root.

use std::fs;
use std::path::{Path, PathBuf};

use anyhow::{Context, Result, ensure};

const ROOT: &str = "/sys/fs/cgroup";

/// Makes the kernel kill each process that exceeds the limit, until this is dropped.
pub struct MemoryLimit {
    hierarchy: Hierarchy,
    members: Vec<Member>,
}

struct Member {
    name: &'static str,
    pid: u32,
    group: PathBuf,
}

/// The control groups that govern memory, of version 1 or 2.
struct Hierarchy {
    /// The test's own group.
    own: PathBuf,
    /// Where new groups go. In version 2, a group with processes cannot have limited groups below it.
    parent: PathBuf,
    limit_file: &'static str,
    /// Forbids swapping if it holds 0.
    swap_file: &'static str,
}

impl Hierarchy {
    fn find() -> Result<Hierarchy> {
        let groups = fs::read_to_string("/proc/self/cgroup")?;
        let path = |marker: &str| groups.lines().find_map(|line| Some(line.split_once(marker)?.1));
        if let Some(own) = path(":memory:/") {
            let own = Path::new(ROOT).join("memory").join(own);
            let (limit_file, swap_file) = ("memory.limit_in_bytes", "memory.swappiness");
            return Ok(Hierarchy { parent: own.clone(), own, limit_file, swap_file });
        }
        let own = Path::new(ROOT).join(path("0::/").context("this process is in no control group")?);
        let parent = own.parent().filter(|parent| parent.starts_with(ROOT)).unwrap_or(&own).to_owned();
        Ok(Hierarchy { own, parent, limit_file: "memory.max", swap_file: "memory.swap.max" })
    }
}

impl MemoryLimit {
    /// Fails if this process cannot make a group with a limit.
    pub fn new() -> Result<MemoryLimit> {
        let hierarchy = Hierarchy::find()?;
        let trial = hierarchy.parent.join(format!("conclave-test-{}", std::process::id()));
        fs::create_dir(&trial).with_context(|| format!("cannot make the control group {}", trial.display()))?;
        let has_limit = trial.join(hierarchy.limit_file).exists();
        fs::remove_dir(&trial)?;
        ensure!(has_limit, "the control groups in {} have no limit of memory", hierarchy.parent.display());
        Ok(MemoryLimit { hierarchy, members: Vec::new() })
    }

    /// Gives a process and its later children a limit of their own. Memory that it has already does not count.
    pub fn add(&mut self, name: &'static str, pid: u32, limit_mib: u64) -> Result<()> {
        let group = self.hierarchy.parent.join(format!("conclave-test-{pid}"));
        fs::create_dir(&group)?;
        self.members.push(Member { name, pid, group: group.clone() });
        fs::write(group.join(self.hierarchy.limit_file), (limit_mib << 20).to_string())?;
        // A kernel without swap lacks the file.
        let _ = fs::write(group.join(self.hierarchy.swap_file), "0");
        Ok(fs::write(group.join("cgroup.procs"), pid.to_string())?)
    }

    /// Returns the most resident memory of each living process since the last call, in MiB.
    pub fn take_peaks_mib(&self) -> Vec<(&'static str, u64)> {
        self.members.iter().filter_map(|member| Some((member.name, take_peak_mib(member.pid)?))).collect()
    }
}

impl Drop for MemoryLimit {
    fn drop(&mut self) {
        for Member { group, .. } in &self.members {
            // Only an empty group can be removed.
            for pid in fs::read_to_string(group.join("cgroup.procs")).unwrap_or_default().lines() {
                let _ = fs::write(self.hierarchy.own.join("cgroup.procs"), pid);
            }
            let _ = fs::remove_dir(group);
        }
    }
}

fn take_peak_mib(pid: u32) -> Option<u64> {
    const RESET_PEAK: &str = "5";
    let status = fs::read_to_string(format!("/proc/{pid}/status")).ok()?;
    let kib = status.lines().find_map(|line| line.strip_prefix("VmHWM:")?.trim().strip_suffix(" kB"))?;
    fs::write(format!("/proc/{pid}/clear_refs"), RESET_PEAK).ok()?;
    Some(kib.parse::<u64>().ok()? >> 10)
}
