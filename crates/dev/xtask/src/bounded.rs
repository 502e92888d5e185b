//! Runs a process with a time limit and passes on its output line by line.
//!
//! Invariant: when `run` returns, the process has exited or was killed. On timeout the process is killed with all its
//! descendants, so that a hung test leaves no server running. [`run_with_watchdog`] also kills the process and its
//! descendants after Ctrl-C.

use std::fmt;
use std::io::{BufRead, BufReader};
use std::process::{Command, ExitStatus, Stdio};
use std::sync::mpsc::{Sender, channel};
use std::thread;
use std::time::{Duration, Instant};

use anyhow::{Context, Result};

use crate::leash;

/// Time for which output is still read after the process has exited. The limit matters only if a leftover child process
/// keeps the pipe open.
const DRAIN_LIMIT: Duration = Duration::from_secs(5);

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum End {
    Exited(ExitStatus),
    /// The process was killed at the time limit.
    OutOfTime,
}

impl End {
    pub fn is_success(self) -> bool {
        matches!(self, End::Exited(status) if status.success())
    }
}

impl fmt::Display for End {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            End::Exited(status) => status.fmt(f),
            End::OutOfTime => f.write_str("out of time"),
        }
    }
}

enum Event {
    Line(String),
    OutputClosed,
    Exited(std::io::Result<ExitStatus>),
}

/// Runs `command` for at most `limit`, handing each line of its standard output to `on_line`.
pub fn run(mut command: Command, limit: Duration, on_line: impl FnMut(&str)) -> Result<End> {
    command.stdin(Stdio::null());
    supervise(command, limit, on_line)
}

/// Like [`run`], but also kills the child process and its descendants if the current process ends for any reason. The
/// child's stderr is passed to `on_line` too.
pub fn run_with_watchdog(command: &Command, limit: Duration, on_line: impl FnMut(&str)) -> Result<End> {
    supervise(leash::leashed(command), limit, on_line)
}

#[expect(clippy::disallowed_methods, reason = "a task program of its own, with nobody above it to give it threads")]
fn supervise(mut command: Command, limit: Duration, mut on_line: impl FnMut(&str)) -> Result<End> {
    let name = command.get_program().display().to_string();
    let mut child = command.stdout(Stdio::piped()).spawn().with_context(|| format!("cannot start {name}"))?;
    // Keep the child's stdin open until this function returns. The child may be a watchdog process (see `leash`), which
    // kills the supervised program as soon as stdin is closed.
    let _input = child.stdin.take();
    let id = child.id();
    let output = child.stdout.take().context("the process has no standard output")?;

    let (events, received) = channel();
    let lines = events.clone();
    thread::spawn(move || forward_lines(BufReader::new(output), &lines));
    thread::spawn(move || events.send(Event::Exited(child.wait())));

    let mut deadline = Instant::now() + limit;
    let (mut end, mut output_open) = (None, true);
    while end.is_none() || output_open {
        match received.recv_timeout(deadline.saturating_duration_since(Instant::now())).ok() {
            Some(Event::Line(line)) => on_line(&line),
            Some(Event::OutputClosed) => output_open = false,
            Some(Event::Exited(status)) => {
                end.get_or_insert(End::Exited(status?));
                deadline = Instant::now() + DRAIN_LIMIT;
            }
            None if end.is_some() => break,
            None => {
                end = Some(End::OutOfTime);
                kill_tree(id);
                deadline = Instant::now() + DRAIN_LIMIT;
            }
        }
    }
    Ok(end.unwrap_or(End::OutOfTime))
}

fn forward_lines(mut output: impl BufRead, events: &Sender<Event>) {
    let mut line = Vec::new();
    while matches!(output.read_until(b'\n', &mut line), Ok(1..)) {
        let text = String::from_utf8_lossy(&line).trim_end_matches('\n').to_owned();
        if events.send(Event::Line(text)).is_err() {
            return;
        }
        line.clear();
    }
    // The send fails harmlessly if the receiver has stopped waiting for output.
    drop(events.send(Event::OutputClosed));
}

/// Kills a process and all its descendants. Misses any orphaned descendant that the kernel has given a new parent.
fn kill_tree(root: u32) {
    kill(tree(root).iter().map(u32::to_string));
}

/// Kills this process, its descendants, and its process group.
pub fn kill_own_process_group() {
    let own = std::process::id();
    let group = format!("-{own}");
    // The `kill` command signals its targets in order. This process comes first, so that it does not report the exits
    // of its descendants. The process group comes last, because the `kill` command itself runs in that group.
    kill(tree(own).iter().map(u32::to_string).chain([group]));
}

/// Returns `root`, followed by all its descendants. Misses any orphaned descendant that the kernel has given a new
/// parent.
fn tree(root: u32) -> Vec<u32> {
    let mut tree = vec![root];
    let parents = process_ids_with_parent_ids();
    let mut next = 0;
    while let Some(&parent) = tree.get(next) {
        tree.extend(parents.iter().filter(|(_, its_parent)| *its_parent == parent).map(|(id, _)| *id));
        next += 1;
    }
    tree
}

/// Sends SIGKILL to the given ids. An id that begins with a hyphen names a process group.
fn kill(ids: impl Iterator<Item = String>) {
    if let Err(error) = Command::new("kill").args(["-KILL", "--"]).args(ids).status() {
        eprintln!("cannot run kill: {error}");
    }
}

/// Returns the id of each process together with its parent's id. On a system without `/proc` the list is empty, so the
/// caller finds no descendants to kill.
fn process_ids_with_parent_ids() -> Vec<(u32, u32)> {
    let Ok(entries) = std::fs::read_dir("/proc") else { return Vec::new() };
    let ids = entries.flatten().filter_map(|entry| entry.file_name().to_str()?.parse::<u32>().ok());
    ids.filter_map(|id| {
        let stat = std::fs::read_to_string(format!("/proc/{id}/stat")).ok()?;
        Some((id, parent_from_stat(&stat)?))
    })
    .collect()
}

/// Parses the parent id from `/proc/<id>/stat`. The command name before it may contain spaces and parentheses.
fn parent_from_stat(stat: &str) -> Option<u32> {
    stat.rsplit_once(')')?.1.split_whitespace().nth(1)?.parse().ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn shell(script: &str) -> Command {
        let mut command = Command::new("sh");
        command.args(["-c", script]);
        command
    }

    fn ample() -> Duration {
        Duration::from_secs(60)
    }

    #[test]
    fn run_passes_output_lines_in_order_and_returns_the_exit_status() {
        let mut lines = Vec::new();
        let end = run(shell("echo one; echo two; exit 3"), ample(), |line| lines.push(line.to_owned())).unwrap();
        assert_eq!(lines, ["one", "two"]);
        assert!(matches!(end, End::Exited(status) if status.code() == Some(3)));
    }

    #[test]
    fn timeout_kills_the_process_and_its_children() {
        let mut child = None;
        let script = "sleep 600 & echo $!; wait";
        let end = run(shell(script), Duration::from_millis(300), |line| child = line.parse::<u32>().ok()).unwrap();
        assert_eq!(end, End::OutOfTime);
        let stat = format!("/proc/{}/stat", child.unwrap());
        let is_alive = || std::fs::read_to_string(&stat).is_ok_and(|stat| !stat.contains(") Z "));
        let patience = Instant::now() + DRAIN_LIMIT;
        while is_alive() {
            assert!(Instant::now() < patience, "what it started outlives it");
            thread::yield_now();
        }
    }

    #[test]
    fn parent_id_is_parsed_despite_parentheses_in_the_command_name() {
        assert_eq!(parent_from_stat("12 (a b) c) S 7 12 12 0"), Some(7));
        assert_eq!(parent_from_stat("nonsense"), None);
    }
}
