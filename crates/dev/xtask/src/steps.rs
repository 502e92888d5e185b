//! Runs the steps of a test run one after the other, and adds up their results.

mod durations;

use std::collections::BTreeMap;
use std::process::{Command, ExitCode};
use std::time::{Duration, Instant};

use anyhow::Result;

use crate::bounded::{self, End};
use crate::scale::small_or_full;
use crate::tally::Tally;
use durations::Durations;

/// Time limit for all steps. It is below CI's limit of 90 minutes, so that a run that takes too long still prints its
/// results.
const RUN_LIMIT: Duration = Duration::from_secs(87 * 60);
/// Time limit for the full form, which CI does not run.
const FULL_RUN_LIMIT: Duration = Duration::from_secs(180 * 60);

/// The meaning of a skipped test for the result of a run.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Skips {
    Allowed,
    Fail,
}

impl Skips {
    /// Skips fail if the variable `CI` is set.
    pub fn from_environment() -> Skips {
        if std::env::var_os("CI").is_some_and(|value| !value.is_empty()) { Skips::Fail } else { Skips::Allowed }
    }
}

pub struct Steps {
    /// Printed before each line, to tell these steps from steps that run at the same time.
    prefix: &'static str,
    deadline: Instant,
    skips: Skips,
    tally: Tally,
    failures: Vec<String>,
    /// Names of the tests and suites that this run left to the full form, with their numbers of tests.
    full_form_only: BTreeMap<String, usize>,
    durations: Durations,
}

impl Steps {
    pub fn start(skips: Skips) -> Steps {
        let now = Instant::now();
        let deadline = now + small_or_full(RUN_LIMIT, FULL_RUN_LIMIT);
        let durations = Durations::starting_at(now);
        Steps {
            prefix: "",
            deadline,
            skips,
            tally: Tally::default(),
            failures: Vec::new(),
            full_form_only: BTreeMap::new(),
            durations,
        }
    }

    /// Returns an empty list for steps that run at the same time as these; see [`Steps::add_results_of`].
    pub fn parallel(&self, prefix: &'static str) -> Steps {
        Steps { prefix, deadline: self.deadline, ..Steps::start(self.skips) }
    }

    /// Runs a step that prepares others, such as a build.
    pub fn timed<T>(&mut self, name: &str, step: impl FnOnce() -> T) -> T {
        self.announce(name);
        let result = step();
        self.durations.end_step(name, Instant::now());
        result
    }

    /// Runs a check that counts as one test. It passes if it returns true.
    pub fn check(&mut self, name: &str, check: impl FnOnce() -> Result<bool>) {
        self.announce(name);
        let passed = check().inspect_err(|error| println!("{error:#}")).unwrap_or(false);
        self.record(name, if passed { Tally::ONE_PASSED } else { Tally::ONE_FAILED });
    }

    /// Runs `command`, prints its output, and adds the results in that output to the totals.
    pub fn counted(&mut self, name: &str, command: Command) -> Result<()> {
        self.announce(name);
        let mut tally = Tally::default();
        let end = bounded::run(command, self.time_left(), |line| {
            println!("{}{line}", self.prefix);
            self.full_form_only.extend(Tally::full_form_test(line).map(|test| (test.to_owned(), 1)));
            tally += Tally::from_result_line(line).or_else(|| Tally::from_summary_line(line)).unwrap_or_default();
        })?;
        self.record_process(name, tally, end);
        Ok(())
    }

    pub fn leave_to_full_form(&mut self, test: &str) {
        self.leave_tests_to_full_form(test, 1);
    }

    pub fn leave_tests_to_full_form(&mut self, name: &str, count: usize) {
        self.full_form_only.insert(name.to_owned(), count);
    }

    pub fn announce(&self, name: &str) {
        println!("{}== {name}", self.prefix);
    }

    /// Ends a step that ran a process. A crash or timeout reports no failed test, but still counts as one.
    pub fn record_process(&mut self, name: &str, tally: Tally, end: End) {
        match end.is_success() {
            true => self.record(name, tally),
            false => self.record(&format!("{name} ({end})"), Tally { failed: tally.failed.max(1), ..tally }),
        }
    }

    pub fn record(&mut self, name: &str, mut tally: Tally) {
        if tally.failed > 0 {
            self.failures.push(format!("{}{name}", self.prefix));
        }
        if tally.skipped > 0 && self.skips == Skips::Fail {
            self.failures.push(format!("{}{name}: {} skipped, and CI allows no skip", self.prefix, tally.skipped));
            tally.failed += std::mem::take(&mut tally.skipped);
        }
        self.tally += tally;
        self.durations.end_step(name, Instant::now());
    }

    /// Adds the results of steps that ran at the same time, and prints their durations.
    pub fn add_results_of(&mut self, other: Steps) {
        println!("{}{}", other.prefix, other.durations);
        self.tally += other.tally;
        self.failures.extend(other.failures);
        self.full_form_only.extend(other.full_form_only);
    }

    pub fn time_left(&self) -> Duration {
        self.deadline.saturating_duration_since(Instant::now())
    }

    pub fn have_failed(&self) -> bool {
        self.tally.failed > 0
    }

    /// Prints the time of each step, the tests left out, the failures and the summary line.
    pub fn finish(self) -> ExitCode {
        println!("{}", self.durations);
        if !self.full_form_only.is_empty() {
            println!(
                "{} more run only in the full form (CONCLAVE_FULL=1):",
                self.full_form_only.values().sum::<usize>()
            );
            self.full_form_only.iter().for_each(|(name, count)| println!("{count:6} {name}"));
        }
        self.failures.iter().for_each(|failure| println!("failed: {failure}"));
        println!("{}", self.tally);
        if self.have_failed() || self.tally.passed == 0 { ExitCode::FAILURE } else { ExitCode::SUCCESS }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn shell(script: &str) -> Command {
        let mut command = Command::new("sh");
        command.args(["-c", script]);
        command
    }

    #[test]
    fn a_skip_fails_the_run_only_in_ci() {
        for (skips, summary, code) in [
            (Skips::Allowed, "3 passed, 0 failed, 2 skipped", ExitCode::SUCCESS),
            (Skips::Fail, "3 passed, 2 failed", ExitCode::FAILURE),
        ] {
            let mut run = Steps::start(skips);
            run.counted("kit", shell("echo '3 passed, 0 failed, 2 skipped'")).unwrap();
            assert_eq!((run.tally.to_string().as_str(), run.finish()), (summary, code));
        }
    }

    #[test]
    fn tests_of_the_full_form_are_counted_once_and_neither_pass_nor_fail() {
        let mut run = Steps::start(Skips::Fail);
        let mut other = run.parallel("other: ");
        // The prefix keeps the real run from counting these lines.
        other.counted("kit", shell("echo 'full form only: a'; echo '  <system-err>full form only: b'")).unwrap();
        run.leave_to_full_form("a");
        run.leave_to_full_form("c");
        run.add_results_of(other);
        assert_eq!(Vec::from_iter(run.full_form_only.into_keys()), ["a", "b", "c"]);
        assert_eq!(run.tally, Tally::default());
    }

    #[test]
    fn a_check_that_cannot_run_fails() {
        let mut run = Steps::start(Skips::Allowed);
        run.check("first", || Ok(true));
        run.check("second", || Ok(false));
        run.check("third", || anyhow::bail!("no such program"));
        assert_eq!(run.failures, ["second", "third"]);
    }

    #[test]
    fn a_crash_in_a_step_that_ran_concurrently_fails_the_whole_test_run() {
        let mut run = Steps::start(Skips::Allowed);
        let mut other = run.parallel("other: ");
        run.counted("first", shell("echo 'test result: ok. 3 passed; 0 failed'")).unwrap();
        other.counted("second", shell("echo 'test result: ok. 2 passed; 0 failed'")).unwrap();
        other.counted("third", shell("exit 7")).unwrap();
        run.add_results_of(other);
        assert_eq!(run.tally, Tally { passed: 5, failed: 1, skipped: 0 });
        assert_eq!(run.failures, ["other: third (exit status: 7)"]);
    }
}
