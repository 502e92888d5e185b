//! Runs one seed in a child process and parses its result.

use std::io::Read;
use std::path::PathBuf;
use std::process::{Command, ExitStatus, Stdio};
use std::time::{Duration, Instant};

use anyhow::{Context, Result};

use crate::options::Options;
use crate::outcome::{Finding, Outcome};

/// Limit on the real duration of a run. Simulated waits take no real time, so only a run that hangs can exceed this
/// limit.
const LONGEST: Duration = Duration::from_secs(600);
/// Number of characters kept from the end of a process's stderr.
const STDERR_TAIL_CHARS: usize = 2_000;

/// Runs one seed in a child process.
pub fn play(options: &Options, seed: u64, environment: &[(&str, &str)]) -> Outcome {
    let began = Instant::now();
    let mut outcome = played(options, seed, environment).unwrap_or_else(|error| {
        let finding = Finding::Harness(format!("{error:#}"));
        Outcome { finding, ..Outcome::new(&options.plan(seed)) }
    });
    outcome.took_us = began.elapsed().as_micros() as u64;
    outcome
}

/// Runs a seed twice and checks that both runs send the same bytes at the same times.
pub fn run_seed_twice_and_compare(options: &Options, seed: u64) -> Outcome {
    let first = play(options, seed, &[]);
    let second = play(options, seed, &[]);
    if first.finding == Finding::Nothing && (first.digest, &first.operations) != (second.digest, &second.operations) {
        let differ = format!("two runs differ: {:x} and {:x}", first.digest, second.digest);
        return Outcome { finding: Finding::Harness(differ), ..first };
    }
    first
}

/// Reruns a seed, and saves its log (the timeline) and its recorded requests and responses (the history) to files.
/// Returns the path of the log.
pub fn timeline(options: &Options, seed: u64) -> Result<PathBuf> {
    let folder = std::env::temp_dir().join("conclave-simulation");
    std::fs::create_dir_all(&folder).with_context(|| format!("folder {}", folder.display()))?;
    let (timeline, history) = (folder.join(format!("{seed}.timeline")), folder.join(format!("{seed}.json")));
    let mut command = command(options, seed)?;
    command.arg("--timeline").arg(&timeline).arg("--history").arg(&history);
    command.stdout(Stdio::null()).stderr(Stdio::null()).status()?;
    Ok(timeline)
}

fn command(options: &Options, seed: u64) -> Result<Command> {
    let mut command = Command::new(std::env::current_exe()?.with_file_name("conclave-simulation"));
    command.args(options.arguments(seed));
    Ok(command)
}

fn played(options: &Options, seed: u64, environment: &[(&str, &str)]) -> Result<Outcome> {
    let mut command = command(options, seed)?;
    command.envs(environment.iter().copied());
    let mut child = command.stdin(Stdio::null()).stdout(Stdio::piped()).stderr(Stdio::piped()).spawn()?;
    let (mut stdout, mut stderr) = (child.stdout.take().context("piped")?, child.stderr.take().context("piped")?);
    // Read stdout and stderr concurrently, because the child would block if either pipe filled up.
    let (said, complained, ended) = std::thread::scope(|scope| {
        let complaints = scope.spawn(move || {
            let mut text = String::new();
            stderr.read_to_string(&mut text).map(|_| text)
        });
        let words = scope.spawn(move || {
            let mut text = String::new();
            stdout.read_to_string(&mut text).map(|_| text)
        });
        let began = Instant::now();
        let ended: Result<Option<ExitStatus>> = loop {
            match child.try_wait() {
                Ok(Some(status)) => break Ok(Some(status)),
                Ok(None) if began.elapsed() > LONGEST => {
                    break child.kill().and_then(|()| child.wait()).map(|_| None).map_err(Into::into);
                }
                Ok(None) => std::thread::park_timeout(Duration::from_millis(20)),
                Err(error) => break Err(error.into()),
            }
        };
        (words.join(), complaints.join(), ended)
    });
    let said = said.map_err(|_| anyhow::anyhow!("a reader panicked"))??;
    let complained = complained.map_err(|_| anyhow::anyhow!("a reader panicked"))??;
    let stderr_tail: String =
        complained.chars().rev().take(STDERR_TAIL_CHARS).collect::<Vec<_>>().into_iter().rev().collect();
    let Some(status) = ended? else {
        let finding = Finding::Violations(vec![format!("it stood still for {LONGEST:?}: {stderr_tail}")]);
        return Ok(Outcome { finding, ..Outcome::new(&options.plan(seed)) });
    };
    match serde_json::from_str(said.trim()) {
        Ok(outcome) => Ok(outcome),
        // The child process printed no result, so either Conclave or the simulation's own code panicked. Both cases
        // count as a violation.
        Err(_) => {
            let finding = Finding::Violations(vec![format!("the process ended ({status}): {stderr_tail}")]);
            Ok(Outcome { finding, ..Outcome::new(&options.plan(seed)) })
        }
    }
}
