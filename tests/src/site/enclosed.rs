//! Runs a test in its own network, mount and PID namespaces.
//!
//! The test's bridges, firewall rules, mounted images and servers exist only in these namespaces, and are removed no
//! matter how the test ends. When the first process of a PID namespace dies, the kernel kills all other processes in
//! the namespace. Mounts and network devices disappear with the last process.
//!
//! The test executable starts a second copy of itself under `unshare`, because the running test cannot switch
//! namespaces itself. A process cannot enter another PID namespace, and moving one thread into the other namespaces
//! needs unsafe code.
//!
//! If privileges or tools are missing, the test prints a notice and counts as skipped. A test without any
//! [`Need`] runs directly, without namespaces.

use std::process::{Command, Stdio};
use std::time::Duration;

use anyhow::{Context, Result, anyhow};

use super::clock;
use super::freeze::ThawGuard;
use super::tools::{has_tool, run_command_line, tool};
use crate::node::{report_skipped, test_name};

/// Environment variable that tells the test executable that it is already running inside the namespaces.
const INSIDE: &str = "CONCLAVE_ENCLOSED_TEST";
/// Flags for `unshare`: new network, mount and PID namespaces, which all end when the first process exits.
const UNSHARE: [&str; 6] = ["--net", "--mount", "--pid", "--fork", "--kill-child", "--mount-proc"];

/// A system feature that a test needs, in addition to Linux namespaces.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Need {
    /// Loop devices with ext4 on them, and the ioctl that shuts a filesystem down.
    Images,
    /// Virtual networking: veth pairs, a Linux bridge, and iptables.
    Wires,
    /// libfaketime, which changes the time that a process sees.
    Clocks,
    /// Only the namespaces, which keep another maker's program from reaching any other machine.
    Isolation,
    /// A container engine at `DOCKER_HOST`; see `tests/containers/engine.sh`.
    Engine,
}

/// Runs `test` in new network, mount and PID namespaces. Panics if the test fails or times out.
pub fn enclosed<F>(needs: &[Need], within: Duration, test: impl FnOnce() -> F)
where
    F: Future<Output = Result<()>>,
{
    // The engine's script prepares the namespaces itself.
    let ran = if needs.is_empty() || (needs.contains(&Need::Engine) && std::env::var_os(INSIDE).is_some()) {
        run(within, test)
    } else if std::env::var_os(INSIDE).is_some() {
        prepare_new_namespaces().and_then(|()| run(within, test))
    } else if let Err(lack) = check(needs) {
        return report_skipped(&test_name(), &lack);
    } else {
        rerun_test_in_namespaces(&test_name(), needs)
    };
    if let Err(error) = ran {
        // Omit the backtrace, which adds nothing to the error's context chain.
        panic!("{error:#}");
    }
}

/// True if this machine has the privileges and tools for `needs`.
pub fn can_enclose(needs: &[Need]) -> bool {
    std::env::var_os(INSIDE).is_some() || check(needs).is_ok()
}

/// Prepares the new namespaces:
/// - Mounts a private /run, where `ip netns` registers network namespaces.
/// - Mounts a private /dev/shm. libfaketime creates files there that are named by process id. Process ids repeat across
///   PID namespaces, so the files would collide in a shared /dev/shm.
/// - Brings up loopback, which is down in a new network namespace.
fn prepare_new_namespaces() -> Result<()> {
    run_command_line("mount -t tmpfs tmpfs /run")?;
    run_command_line("mount -t tmpfs tmpfs /dev/shm")?;
    run_command_line("ip link set lo up").map(drop)
}

fn run<F: Future<Output = Result<()>>>(within: Duration, test: impl FnOnce() -> F) -> Result<()> {
    let runtime = tokio::runtime::Builder::new_multi_thread().worker_threads(2).enable_all().build()?;
    runtime.block_on(async { tokio::time::timeout(within, test()).await.context("the test took too long")? })
}

fn rerun_test_in_namespaces(name: &str, needs: &[Need]) -> Result<()> {
    let executable = std::env::current_exe()?;
    let mut command = Command::new("unshare");
    command.args(UNSHARE);
    if needs.contains(&Need::Engine) {
        command.arg("bash").arg(crate::checkout::root().join("tests/containers/engine.sh"));
    }
    command.arg(executable).args(["--exact", name, "--nocapture", "--test-threads", "1"]);
    command.env(INSIDE, name).stdin(Stdio::null()).stdout(Stdio::piped());
    let _thaw = needs.contains(&Need::Images).then(|| ThawGuard::start(&mut command)).transpose()?;
    let output = command.spawn()?.wait_with_output()?;
    if output.status.success() && String::from_utf8_lossy(&output.stdout).contains(" 1 passed") {
        return Ok(());
    }
    Err(anyhow!("inside its namespaces it ended with {}\n{}", output.status, String::from_utf8_lossy(&output.stdout)))
}

fn check(needs: &[Need]) -> Result<()> {
    require_tools(&["unshare", "mount", "ip"])?;
    inside("true").context("no right to make namespaces")?;
    for need in needs {
        match need {
            Need::Images => {
                require_tools(&["mkfs.ext4", "umount", "losetup", "perl"])?;
                inside("losetup --find").context("no right to use loop devices")?;
            }
            Need::Wires => {
                require_tools(&["nsenter", "iptables"])?;
                inside("ip link add bridge-test type bridge && iptables --list")
                    .context("no right to bridges or firewalls")?;
            }
            Need::Isolation => {}
            Need::Engine => require_tools(&["dockerd", "docker", "runc", "busybox", "iptables"])?,
            Need::Clocks => {
                clock::library()?;
            }
        }
    }
    Ok(())
}

fn require_tools(names: &[&str]) -> Result<()> {
    let missing: Vec<&str> = names.iter().copied().filter(|name| !has_tool(name)).collect();
    anyhow::ensure!(missing.is_empty(), "not installed: {} (cargo xtask setup installs them)", missing.join(", "));
    Ok(())
}

fn inside(script: &str) -> Result<()> {
    let script = format!("mount -t tmpfs tmpfs /run && {script}");
    tool("unshare", &[&UNSHARE[..], &["sh", "-c", &script]].concat()).map(drop)
}
