//! `cargo xtask repeat`: builds once and runs one suite repeatedly, to find flaky tests.
//!
//! Each run is the same as in `cargo xtask test`. The task stops at the first failure and keeps that run's output in a
//! file.

use std::fs::{self, File};
use std::io::{self, Write};
use std::path::Path;
use std::process::{Command, ExitCode};
use std::time::{Duration, Instant};

use anyhow::{Context, Result, bail, ensure};

use crate::bounded::{self, End};
use crate::cargo::Cargo;
use crate::mutations;
use crate::tally::Tally;
use crate::test_run::{Binaries, PROCESS_SUITE_LIMIT, prepare_suite_dependencies, reason, test_command};

const USAGE: &str = "repeat <suite> [--times N] [filter]";
const DEFAULT_TIMES: u64 = 10;
/// Suites that need the fault-injection binary.
const WITH_FAULTS: [&str; 4] = ["crash_matrix", "mutation_targets", "slow_disk", "telemetry"];

/// The parsed command-line arguments.
#[derive(Debug, PartialEq, Eq)]
struct Wanted {
    suite: String,
    times: u64,
    /// Substrings that select tests by name.
    filters: Vec<String>,
}

/// Result of one run.
struct Run {
    end: End,
    tally: Tally,
    took: Duration,
}

/// Runs the suite repeatedly and prints one line per run.
pub fn run(cargo: &Cargo, arguments: &[String]) -> Result<ExitCode> {
    let wanted = Wanted::parse(arguments)?;
    // Both builds write to the same path, so build the fault-injection binary first and the normal binary last; see
    // `test_run::run`.
    let needs_faults = WITH_FAULTS.contains(&wanted.suite.as_str());
    let faults = if needs_faults { Some(mutations::build_fault_injection_binary(cargo)?) } else { None };
    let (product, suite) = cargo.build_suite(&wanted.suite)?;
    let binaries = Binaries { product: Some(&product), faults: faults.as_deref() };
    let mut command = test_command(&suite, binaries, &wanted.filters);
    command.envs(prepare_suite_dependencies(cargo));

    let output = std::env::temp_dir().join(format!("conclave-{}-{}.txt", wanted.suite, std::process::id()));
    println!("each run writes to {}", output.display());
    for number in 1..=wanted.times {
        let run = run_once(&command, &output)?;
        let seconds = run.took.as_secs_f64();
        if !run.end.is_success() {
            let how = reason(run.end);
            println!("run {number} of {}: {} {how}, {seconds:.1} s: see {}", wanted.times, run.tally, output.display());
            return Ok(ExitCode::FAILURE);
        }
        ensure!(run.tally != Tally::default(), "{} has no test named like {:?}", wanted.suite, wanted.filters);
        println!("run {number} of {}: {}, {seconds:.1} s", wanted.times, run.tally);
    }
    fs::remove_file(&output).with_context(|| format!("cannot remove {}", output.display()))?;
    Ok(ExitCode::SUCCESS)
}

fn run_once(command: &Command, output: &Path) -> Result<Run> {
    let mut file = File::create(output).with_context(|| format!("cannot write {}", output.display()))?;
    let mut written: io::Result<()> = Ok(());
    let mut tally = Tally::default();
    let mut skipped = 0;
    let began = Instant::now();
    let end = bounded::run_with_watchdog(command, PROCESS_SUITE_LIMIT, |line| {
        if written.is_ok() {
            written = writeln!(file, "{line}");
        }
        if let Some(result) = Tally::from_result_line(line) {
            tally += result;
        }
        skipped += u64::from(Tally::reports_skipped_test(line));
    })?;
    written.with_context(|| format!("cannot write {}", output.display()))?;
    tally.skip(skipped);
    Ok(Run { end, tally, took: began.elapsed() })
}

impl Wanted {
    fn parse(arguments: &[String]) -> Result<Wanted> {
        let mut times = DEFAULT_TIMES;
        let mut names = Vec::new();
        let mut rest = arguments.iter();
        while let Some(word) = rest.next() {
            match word.as_str() {
                "--times" => {
                    let number = rest.next().context("--times lacks its number")?;
                    times = number.parse().with_context(|| format!("--times {number}: not a number"))?;
                }
                flag if flag.starts_with('-') => bail!("expected `{USAGE}`, not `{flag}`"),
                _ => names.push(word.clone()),
            }
        }
        ensure!(times > 0, "--times must be above zero");
        ensure!(!names.is_empty(), "expected `{USAGE}`; tests/README.md lists the suites");
        let suite = names.remove(0);
        Ok(Wanted { suite, times, filters: names })
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;
    use crate::sizes::files_under;

    fn parse(words: &[&str]) -> Result<Wanted> {
        Wanted::parse(&words.iter().map(|word| (*word).to_owned()).collect::<Vec<_>>())
    }

    #[test]
    fn parse_requires_a_suite_and_accepts_optional_count_and_filters() {
        let wanted = |times, filters: &[&str]| Wanted {
            suite: "queues".to_owned(),
            times,
            filters: filters.iter().map(|filter| (*filter).to_owned()).collect(),
        };
        assert_eq!(parse(&["queues"]).unwrap(), wanted(10, &[]));
        assert_eq!(parse(&["queues", "--times", "3", "delay"]).unwrap(), wanted(3, &["delay"]));
        assert_eq!(parse(&["--times", "3", "queues", "delay"]).unwrap(), wanted(3, &["delay"]));
        for wrong in [&["queues", "--times"][..], &["queues", "--times", "0"], &["queues", "--time", "3"], &[]] {
            assert!(parse(wrong).is_err(), "{wrong:?}");
        }
    }

    #[test]
    fn all_suites_that_use_the_fault_injection_binary_are_listed() {
        let package = std::env::var("CARGO_MANIFEST_DIR").unwrap();
        let suites = Path::new(&package).join("../../../tests/suites");
        let mut found = BTreeSet::new();
        for file in files_under(&suites, &["rs"]).unwrap() {
            let text = fs::read_to_string(&file).unwrap();
            if text.contains("run_with_fault_injection") || text.contains("faults_binary") {
                let suite = file.strip_prefix(&suites).unwrap().components().next().unwrap();
                found.insert(suite.as_os_str().to_string_lossy().trim_end_matches(".rs").to_owned());
            }
        }
        assert_eq!(found, BTreeSet::from(WITH_FAULTS.map(str::to_owned)));
    }
}
