//! Runs a program under a watchdog, which kills the program when the calling xtask process ends for any reason.
//!
//! Ctrl-C ends xtask before xtask can kill its children. xtask therefore starts the program through a second xtask
//! process, the watchdog or "leash". The watchdog has its own process group, so Ctrl-C does not reach the watchdog. The
//! watchdog reads from a pipe that xtask holds open. When the pipe closes, the watchdog kills the program and all its
//! descendants, even descendants that are stopped or in other process groups.

use std::io;
use std::os::unix::process::CommandExt;
use std::process::{Command, ExitCode, Stdio};
use std::thread;

use anyhow::{Context, Result, bail};

use crate::bounded;

/// Name of the internal task that calls [`run`]. It is not meant to be typed by users.
pub const TASK: &str = "leash";

/// Returns a command that runs `command` under the watchdog process. The caller must keep the watchdog's stdin open,
/// because the watchdog kills the program when its stdin closes.
pub fn leashed(command: &Command) -> Command {
    // Start this executable through /proc/self/exe and not through its file path, because another build may have
    // replaced the file at that path.
    let mut leash = Command::new("/proc/self/exe");
    leash.arg(TASK).arg(command.get_program()).args(command.get_args());
    for (name, value) in command.get_envs() {
        match value {
            Some(value) => leash.env(name, value),
            None => leash.env_remove(name),
        };
    }
    if let Some(folder) = command.get_current_dir() {
        leash.current_dir(folder);
    }
    leash.process_group(0).stdin(Stdio::piped());
    leash
}

/// Runs a program until it exits or stdin is closed. Its stderr is redirected to stdout.
#[expect(clippy::disallowed_methods, reason = "a task program of its own, with nobody above it to give it threads")]
pub fn run(arguments: &[String]) -> Result<ExitCode> {
    let (program, arguments) = arguments.split_first().context("no program was given")?;
    thread::spawn(kill_process_group_when_stdin_closes);
    let mut command = Command::new(program);
    command.args(arguments).stdin(Stdio::null()).stderr(io::stdout());
    let status = command.status().with_context(|| format!("cannot start {program}"))?;
    match status.code().map(u8::try_from) {
        Some(Ok(code)) => Ok(ExitCode::from(code)),
        _ => bail!("{program} ended with {status}"),
    }
}

fn kill_process_group_when_stdin_closes() {
    // The parent xtask process never writes to the watchdog's stdin. `io::copy` therefore blocks until the parent exits
    // and the pipe closes.
    let _ = io::copy(&mut io::stdin(), &mut io::sink());
    bounded::kill_own_process_group();
}

#[cfg(test)]
mod tests {
    use std::io::{BufRead, BufReader};
    use std::os::unix::process::ExitStatusExt;
    use std::time::{Duration, Instant};

    use super::*;

    const SCRIPT: &str = "CONCLAVE_LEASHED_SCRIPT";
    const WITHIN: Duration = Duration::from_secs(10);
    const KILLED: i32 = 9;

    /// Serves as the watchdog process that `closing_stdin_kills_a_stopped_descendant_in_another_process_group` starts.
    /// Does nothing when run as a normal test.
    #[test]
    fn helper_process_that_acts_as_the_watchdog() {
        if let Ok(script) = std::env::var(SCRIPT) {
            let _ = run(&["sh", "-c", &script].map(str::to_owned)).expect("it ends by itself");
        }
    }

    #[test]
    fn closing_stdin_kills_a_stopped_descendant_in_another_process_group() {
        let mut leash = Command::new(std::env::current_exe().expect("this test"));
        leash.args(["--exact", "leash::tests::helper_process_that_acts_as_the_watchdog", "--nocapture"]);
        leash.env(SCRIPT, "setsid sleep 600 & echo; echo started $!; kill -STOP $!; wait");
        leash.process_group(0).stdin(Stdio::piped()).stdout(Stdio::piped());
        let mut leash = leash.spawn().expect("started");
        let mut lines = BufReader::new(leash.stdout.take().expect("its output")).lines().map_while(Result::ok);
        let started = lines.find_map(|line| line.strip_prefix("started ")?.parse::<u32>().ok()).expect("an id");
        // Close the watchdog's stdin, as happens when its parent process exits.
        drop(leash.stdin.take());
        assert_eq!(leash.wait().expect("ended").signal(), Some(KILLED));
        let stat = format!("/proc/{started}/stat");
        let is_alive = || std::fs::read_to_string(&stat).is_ok_and(|stat| !stat.contains(") Z "));
        let patience = Instant::now() + WITHIN;
        while is_alive() {
            assert!(Instant::now() < patience, "process {started} outlives the task");
            thread::yield_now();
        }
    }
}
