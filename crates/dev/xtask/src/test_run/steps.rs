//! Runs the steps of a test run one after the other, and adds up their results.

use std::process::Command;
use std::time::{Duration, Instant};

use anyhow::Result;

use super::durations::Durations;
use super::reason;
use crate::bounded;
use crate::tally::Tally;

pub struct Steps {
    /// Printed before each line, to tell these steps from steps that run at the same time.
    prefix: &'static str,
    deadline: Instant,
    pub tally: Tally,
    pub failures: Vec<String>,
    pub durations: Durations,
}

impl Steps {
    pub fn new(prefix: &'static str, deadline: Instant) -> Steps {
        let durations = Durations::starting_at(Instant::now());
        Steps { prefix, deadline, tally: Tally::default(), failures: Vec::new(), durations }
    }

    /// Runs `command`, prints its output, and adds its test results to the totals.
    pub fn counted(&mut self, name: &str, command: Command, limit: Duration) -> Result<()> {
        self.run_and_count_with_parser(Tally::from_result_line, name, command, limit)
    }

    pub fn run_and_count_with_parser(
        &mut self,
        read: fn(&str) -> Option<Tally>,
        name: &str,
        command: Command,
        limit: Duration,
    ) -> Result<()> {
        println!("{}== {name}", self.prefix);
        let (mut tally, mut skipped) = (Tally::default(), 0);
        let end = bounded::run(command, self.limit(limit), |line| {
            println!("{}{line}", self.prefix);
            if let Some(result) = read(line) {
                tally += result;
            }
            skipped += u64::from(Tally::reports_skipped_test(line));
        })?;
        tally.skip(skipped);
        // A crash or timeout prints no result line, but must still count as a failure.
        if !end.is_success() && tally.failed == 0 {
            tally += Tally::ONE_FAILED;
        }
        let title = if end.is_success() { name.to_owned() } else { format!("{name} {}", reason(end)) };
        self.record(&title, tally, end.is_success());
        Ok(())
    }

    pub fn record(&mut self, title: &str, tally: Tally, succeeded: bool) {
        self.tally += tally;
        self.durations.end_step(title, Instant::now());
        if !succeeded {
            self.failures.push(title.to_owned());
        }
    }

    /// Adds the test counts and failures of `other`, a list of steps that ran in parallel with `self`.
    pub fn add_results_of(&mut self, other: Steps) {
        self.tally += other.tally;
        self.failures.extend(other.failures.iter().map(|title| format!("{}{title}", other.prefix)));
    }

    /// Returns the time limit for one step: `own`, or the time left for the whole test run if that is shorter.
    pub fn limit(&self, own: Duration) -> Duration {
        own.min(self.deadline.saturating_duration_since(Instant::now()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const AMPLE: Duration = Duration::from_secs(60);

    fn shell(script: &str) -> Command {
        let mut command = Command::new("sh");
        command.args(["-c", script]);
        command
    }

    #[test]
    fn a_crash_in_a_step_that_ran_concurrently_fails_the_whole_test_run() {
        let deadline = Instant::now() + AMPLE;
        let (mut run, mut other) = (Steps::new("", deadline), Steps::new("other: ", deadline));
        run.counted("first", shell("echo 'test result: ok. 3 passed; 0 failed'"), AMPLE).unwrap();
        other.counted("second", shell("echo 'test result: ok. 2 passed; 0 failed'"), AMPLE).unwrap();
        other.counted("third", shell("exit 7"), AMPLE).unwrap();
        run.add_results_of(other);
        assert_eq!(run.tally, Tally { passed: 5, failed: 1, skipped: 0 });
        assert_eq!(run.failures, ["other: third (exit status: 7)"]);
    }
}
