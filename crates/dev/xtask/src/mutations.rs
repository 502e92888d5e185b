//! Mutation testing for the test suites: injects seven bugs, one at a time, and checks that a test catches each bug.
//!
//! A bug counts as caught if its test fails and reports a violated guarantee, in a line that begins with [`VIOLATION`].
//! A test that hangs or fails for another reason has not caught the bug. The suite must also pass on the same binary
//! without an injected bug.

use std::fmt::Write as _;
use std::process::{Command, ExitCode};
use std::time::{Duration, Instant};

use anyhow::{Context, Result, bail};

use crate::bounded::{self, End};
use crate::cargo::{Artifacts, Cargo, SUITES, SUITES_TARGET};
use crate::long_run::{REPORTS, commit, printed};
use crate::quick_build::QuickBuild;

/// Prefix with which a suite reports a violated guarantee; see `conclave_tests::violation`.
const VIOLATION: &str = "violation: ";
/// Time limit for one test suite with its default amount of work.
const SUITE_LIMIT: Duration = Duration::from_secs(10 * 60);

/// A planted bug and the test that is meant to catch it.
struct Mutation {
    bug: &'static str,
    test: &'static str,
}

const SUITE: &str = "mutation_targets";

const MUTATIONS: [Mutation; 7] = [
    Mutation { bug: "skip-sync", test: "acknowledged_items_survive_a_power_cut_of_all_hosts" },
    Mutation { bug: "acknowledge-before-quorum", test: "a_leader_without_a_quorum_acknowledges_nothing" },
    Mutation { bug: "ignore-fence", test: "an_ack_is_stale_after_its_item_was_redelivered" },
    Mutation { bug: "read-without-barrier", test: "a_replica_without_a_majority_answers_no_read" },
    Mutation { bug: "restore-leadership", test: "a_restarted_leader_does_not_resume_leading_in_its_old_term" },
    Mutation { bug: "drop-last-entry", test: "the_last_raft_log_entry_survives_a_power_cut_of_all_hosts" },
    Mutation { bug: "skip-snapshot-checksum", test: "a_snapshot_corrupted_in_transit_is_refused" },
];

/// Result of one run of a suite.
struct Run {
    end: End,
    took: Duration,
    output: Vec<String>,
}

impl Run {
    fn violation(&self) -> Option<&str> {
        let violation = self.output.iter().find_map(|line| line.split_once(VIOLATION));
        violation.map(|(_, what)| what).filter(|_| matches!(self.end, End::Exited(status) if !status.success()))
    }
}

/// Injects each bug, prints whether it was caught, and writes the report.
pub fn run(build: &QuickBuild) -> Result<ExitCode> {
    let artifacts = build.build_for_tests(&["--bin=conclave", "--test", SUITES_TARGET])?;
    let sound = run_suite(&artifacts, None)?;
    if !sound.end.is_success() {
        sound.output.iter().for_each(|line| println!("{line}"));
        bail!("without a bug {SUITE} fails already");
    }
    let mut report = format!("Without a bug `{SUITE}` passes in {:.1} s.\n\n", sound.took.as_secs_f64());
    report.push_str("| planted bug | caught by | after | as |\n|---|---|---|---|\n");
    let mut caught = 0;
    for Mutation { bug, test } in &MUTATIONS {
        let run = run_suite(&artifacts, Some((bug, test)))?;
        let seconds = run.took.as_secs_f64();
        match run.violation() {
            Some(violation) => {
                caught += 1;
                println!("{bug}: caught by {test}, after {seconds:.1} s: {violation}");
                writeln!(report, "| {bug} | `{test}` | {seconds:.1} s | {violation} |")?;
            }
            None => {
                run.output.iter().for_each(|line| println!("{line}"));
                println!("{bug}: NOT caught by {test}, after {seconds:.1} s");
                writeln!(report, "| {bug} | **nothing** | {seconds:.1} s | |")?;
            }
        }
    }
    let total = MUTATIONS.len();
    println!("{caught} of {total} planted bugs caught");
    writeln!(report, "\n{caught} of {total} planted bugs caught.")?;
    write_report(&build.cargo, &report)?;
    Ok(if caught == total { ExitCode::SUCCESS } else { ExitCode::FAILURE })
}

/// Runs the whole suite without an injected bug if `planted` is `None`. If `planted` names a bug and a test, enables
/// that bug and runs only that test.
fn run_suite(artifacts: &Artifacts, planted: Option<(&str, &str)>) -> Result<Run> {
    let suite = artifacts.test(SUITES, SUITES_TARGET)?;
    let mut direct = suite.command();
    direct.arg("--test-threads=1").arg(format!("{SUITE}::{}", planted.map_or("", |(_, test)| test)));
    direct.env("CONCLAVE_BIN", artifacts.binary("conclave")?);
    // Merge stderr into stdout. A test reports a violated guarantee by panicking, and panic messages go to stderr.
    let mut command = Command::new("sh");
    command.args(["-c", "exec \"$0\" \"$@\" 2>&1"]).arg(direct.get_program()).args(direct.get_args());
    command.envs(direct.get_envs().filter_map(|(name, value)| Some((name, value?))));
    command.envs(planted.map(|(bug, _)| ("CONCLAVE_PLANTED_BUG", bug)));
    command.current_dir(&suite.package_root);
    let (began, mut output) = (Instant::now(), Vec::new());
    let end = bounded::run(command, SUITE_LIMIT, |line| output.push(line.to_owned()))?;
    Ok(Run { end, took: began.elapsed(), output })
}

fn write_report(cargo: &Cargo, findings: &str) -> Result<()> {
    let (date, commit) = (printed(Command::new("date").args(["-u", "+%Y-%m-%d"]))?, commit(cargo.root())?);
    let folder = cargo.root().join(REPORTS);
    std::fs::create_dir_all(&folder)?;
    let path = folder.join("mutations.md");
    let text = format!("# mutations, {date}\n\n`cargo xtask mutations`\n\n- commit: {commit}\n\n{findings}");
    std::fs::write(&path, text).with_context(|| format!("cannot write {}", path.display()))?;
    println!("written to {}", path.display());
    Ok(())
}

#[cfg(test)]
mod tests {
    use std::os::unix::process::ExitStatusExt;
    use std::process::ExitStatus;

    use super::*;

    fn run(exit_code: i32, line: &str) -> Run {
        let end = End::Exited(ExitStatus::from_raw(exit_code << 8));
        Run { end, took: Duration::ZERO, output: vec!["running 1 test".to_owned(), line.to_owned()] }
    }

    #[test]
    fn injected_bug_counts_as_caught_only_if_the_failing_test_reports_a_violation() {
        assert_eq!(run(101, "    violation: item 3 is lost").violation(), Some("item 3 is lost"));
        assert_eq!(run(101, "Error: the cluster was never born").violation(), None);
        assert_eq!(run(0, "violation: item 3 is lost").violation(), None);
        let hung = Run { end: End::OutOfTime, ..run(0, "violation: item 3 is lost") };
        assert_eq!(hung.violation(), None);
    }
}
