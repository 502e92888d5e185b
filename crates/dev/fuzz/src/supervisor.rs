//! Runs worker processes, records why they crash, and sums their progress.

use std::io::{BufRead, BufReader};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, ExitStatus, Stdio};
use std::sync::mpsc::{Receiver, RecvTimeoutError, sync_channel};
use std::time::{Duration, Instant};

use anyhow::{Context, Result};

use crate::input::Input;
use crate::worker::{BROKEN, DONE, Length, Progress};

/// Number of failing inputs after which the fuzzer stops testing a target. Further failures would add no information.
const MAX_FINDINGS: usize = 8;
/// Maximum bytes of a crashed worker's stderr to report.
const MAX_STDERR_BYTES: usize = 300;
/// Maximum buffered lines of a worker's output.
const MAX_LINES: usize = 16;

/// Configuration of a fuzz run.
#[derive(Debug, Clone)]
pub struct Plan {
    /// Path of the `conclave-fuzz` binary.
    pub program: PathBuf,
    /// Folder for the run's files.
    pub folder: PathBuf,
    pub seed: u64,
    /// Number of inputs, or time, for which each fuzz target runs.
    pub length: Length,
    /// A worker that prints nothing for this long counts as hung.
    pub patience: Duration,
}

/// An input that violated an invariant or crashed the worker.
#[derive(Debug)]
pub struct Finding {
    pub target: String,
    pub seed: u64,
    /// `None` if the worker crashed before it ran any input.
    pub input: Option<Input>,
    pub what: String,
}

/// Results of fuzzing one target.
#[derive(Debug, Default)]
pub struct Tally {
    pub target: String,
    pub progress: Progress,
    pub took: Duration,
    pub findings: Vec<Finding>,
}

/// Fuzzes one target for the planned length. After each crash, starts a new worker with the next seed.
pub fn run(plan: &Plan, target: &str) -> Result<Tally> {
    let began = Instant::now();
    let mut tally = Tally { target: target.to_owned(), ..Default::default() };
    let mut seed = plan.seed;
    loop {
        let left = plan.length.after(tally.progress.inputs, began.elapsed());
        let (progress, crash) = run_one_worker(plan, target, seed, left)?;
        tally.add(progress);
        let Some((input, what)) = crash else { break };
        tally.findings.push(Finding { target: target.to_owned(), seed, input, what });
        let left = plan.length.after(tally.progress.inputs, began.elapsed());
        if tally.findings.len() >= MAX_FINDINGS || left.is_over() {
            break;
        }
        seed += 1;
    }
    tally.took = began.elapsed();
    Ok(tally)
}

impl Tally {
    fn add(&mut self, more: Progress) {
        self.progress.inputs += more.inputs;
        self.progress.passed += more.passed;
        self.progress.unread += more.unread;
        self.progress.slowest = self.progress.slowest.max(more.slowest);
    }
}

/// The input that a worker was running when it failed, and the reason.
type Crash = (Option<Input>, String);

/// Runs one fuzzing worker process. Returns the progress that the worker made and, if the worker ended early, a
/// description of the failure.
fn run_one_worker(plan: &Plan, target: &str, seed: u64, length: Length) -> Result<(Progress, Option<Crash>)> {
    let current = plan.folder.join(format!("{target}.input"));
    let words = plan.folder.join(format!("{target}.stderr"));
    let mut command = Command::new(&plan.program);
    command.arg("work").args([target, &seed.to_string(), &length.to_string()]).arg(&current);
    command.stdin(Stdio::null()).stdout(Stdio::piped()).stderr(std::fs::File::create(&words)?);
    // A failure can be reproduced from its input, so the worker need not print a backtrace.
    command.env("RUST_BACKTRACE", "0");
    let mut child = command.spawn().with_context(|| format!("cannot start {}", plan.program.display()))?;
    let lines = spawn_output_reader(&mut child)?;
    let heard = listen(&lines, plan.patience);
    if heard.end == End::Silent {
        child.kill().context("cannot end a worker that hangs")?;
    }
    let status = child.wait()?;
    let what = match heard.end {
        End::Done if status.success() => return Ok((heard.progress, None)),
        End::Broken(what) => what,
        End::Silent => format!("it did not come back within {:?}", plan.patience),
        End::Done | End::Closed => format!("the process died: {}", exit_description(status, &words)),
    };
    let input = std::fs::read(&current).ok().and_then(|bytes| Input::decode(&bytes));
    Ok((heard.progress, Some((input, what))))
}

#[derive(Debug, PartialEq, Eq)]
enum End {
    Done,
    Broken(String),
    /// The worker closed its output without reporting a result.
    Closed,
    Silent,
}

struct WorkerReport {
    progress: Progress,
    end: End,
}

fn listen(lines: &Receiver<String>, patience: Duration) -> WorkerReport {
    let mut progress = Progress::default();
    let end = loop {
        match lines.recv_timeout(patience) {
            Ok(line) if line == DONE => break End::Done,
            Ok(line) => match line.strip_prefix(BROKEN) {
                Some(what) => break End::Broken(what.to_owned()),
                None => progress = Progress::from_line(&line).unwrap_or(progress),
            },
            Err(RecvTimeoutError::Disconnected) => break End::Closed,
            Err(RecvTimeoutError::Timeout) => break End::Silent,
        }
    };
    WorkerReport { progress, end }
}

/// Reads the worker's output lines on a thread, which ends when the output closes.
#[expect(clippy::disallowed_methods, reason = "a program of its own, whose threads nobody else gives")]
fn spawn_output_reader(child: &mut Child) -> Result<Receiver<String>> {
    let output = child.stdout.take().context("a worker has no output")?;
    let (lines, received) = sync_channel(MAX_LINES);
    std::thread::spawn(move || {
        let mut read = BufReader::new(output).lines().map_while(Result::ok);
        while read.next().is_some_and(|line| lines.send(line).is_ok()) {}
    });
    Ok(received)
}

fn exit_description(status: ExitStatus, words: &Path) -> String {
    let words = std::fs::read(words).unwrap_or_default();
    let words = String::from_utf8_lossy(&words).split_whitespace().collect::<Vec<_>>().join(" ");
    let end = words.floor_char_boundary(MAX_STDERR_BYTES);
    format!("{status}: {}", &words[..end])
}
