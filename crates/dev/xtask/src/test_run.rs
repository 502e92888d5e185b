//! `cargo xtask test`: runs the gate, the full form or a selection of the tests, and counts them.
//!
//! The suites wait more than they compute, so a whole run starts them as early as it can. The simulation and the
//! remaining builds use the CPU time that they leave, and the tests that need those builds come last. cargo-nextest
//! runs the Rust tests, as `.config/nextest.toml` schedules them.

mod idle;
mod selection;
mod simulation;
mod small_form;

use std::path::Path;
use std::process::Command;
use std::sync::mpsc;
use std::{fs, thread};

use anyhow::{Context, Result, ensure};

use crate::cargo::SUITES;
use crate::quick_build::{ALL_TESTS, QuickBuild};
use crate::scale::small_or_full;
use crate::steps::Steps;
use crate::tally::Tally;
use crate::{bounded, checks, needs};
use selection::Selection;

/// Overrides the number of cases of every `proptest!` in the small form. Each run draws new cases.
const FEW_CASES: (&str, &str) = ("PROPTEST_CASES", "32");
/// The programs that the suites start.
const PROGRAMS: [&str; 2] = ["--bin=conclave", "--bin=conclave-tables"];
const SIMULATORS: [&str; 2] = ["--bin=conclave-sweep", "--bin=conclave-simulation"];
const ONLY_SUITES: [&str; 1] = ["--test=suites"];
/// Filter for the first part of a whole run; all other tests form the second. The suite `upgrade` waits for a build.
const FIRST_PART: &str = "binary(suites) & not test(/^upgrade::/)";

pub fn everything(build: &QuickBuild, steps: &mut Steps) -> Result<()> {
    checks::of_sources(&build.cargo, steps)?;
    if steps.have_failed() {
        return Ok(());
    }
    let (artifacts, variables) = thread::scope(|scope| -> Result<_> {
        let building = scope.spawn(|| build.build_for_tests(&[&PROGRAMS[..], &SIMULATORS, &ONLY_SUITES].concat()));
        checks::of_scripts(&build.cargo, steps)?;
        let variables = steps.timed("installing what the suites need", || needs::install_in_advance(&build.cargo));
        Ok((steps.timed("building the programs and the suites", || join(building))?, variables))
    })?;
    if steps.have_failed() {
        return Ok(());
    }

    let conclave = artifacts.binary("conclave")?;
    let sweep = artifacts.binary("conclave-sweep")?;
    let tests = |targets: &[&str], filter: &str| -> Result<Command> {
        let mut command = build.nextest("run", &small_form::packages(), targets)?;
        command.args(["--filterset", filter]).env("CONCLAVE_BIN", &conclave);
        Ok(command)
    };
    let profile = small_or_full(small_form::PROFILE, "default");
    let idle_steps = steps.parallel("in idle time: ");
    let idle_steps = thread::scope(|scope| {
        let (building, built) = mpsc::sync_channel(0);
        let idle = scope.spawn(|| work_in_idle_time(build, &sweep, building, idle_steps));
        nextest(build, steps, profile, "suites", tests(&ONLY_SUITES, FIRST_PART)?)?;
        let mut kit = released_kit(build.cargo.root(), &conclave);
        kit.envs(variables);
        steps.counted("acceptance kit released", kit)?;
        steps.timed("waiting for the builds in idle time", || built.recv().ok());
        nextest(build, steps, profile, "others", tests(&ALL_TESTS, &format!("not ({FIRST_PART})"))?)?;
        steps.timed("waiting for the simulation", || join(idle))
    })?;
    steps.add_results_of(idle_steps);
    if small_or_full(false, true) {
        return checks::of_other_builds(build, steps);
    }
    small_form::report_left_out(build.cargo.root(), build.nextest("list", &small_form::packages(), &ALL_TESTS)?, steps)
}

/// Builds the packages that `arguments` name, and runs cargo-nextest. The gate's filter does not apply.
pub fn selection(build: &QuickBuild, steps: &mut Steps, arguments: &[String]) -> Result<()> {
    let Selection { packages, nextest_arguments } = Selection::parse(arguments)?;
    let mut command = build.nextest("run", &packages, &ALL_TESTS)?;
    command.args(nextest_arguments);
    steps.timed("building", || {
        if packages.include(SUITES) {
            command.env("CONCLAVE_BIN", build.build_for_tests(&PROGRAMS)?.binary("conclave")?);
        }
        build.cargo.artifacts(build.test_command(&packages, &ALL_TESTS), "the selection")
    })?;
    nextest(build, steps, "default", "selection", command)
}

/// Drops `building` when the builds have ended.
fn work_in_idle_time(
    build: &QuickBuild,
    sweep: &Path,
    building: mpsc::SyncSender<()>,
    mut steps: Steps,
) -> Result<Steps> {
    idle::lower_this_thread();
    // One scenario comes first, because a build would lock the build folder while cargo-nextest starts.
    simulation::run_slow_network(sweep, &mut steps)?;
    checks::of_test_build(build, &small_form::packages(), &mut steps)?;
    drop(building);
    simulation::run(sweep, build.cargo.root(), &mut steps)?;
    Ok(steps)
}

fn join<T>(thread: thread::ScopedJoinHandle<'_, T>) -> T {
    thread.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic))
}

/// Runs `command` with `profile` of `.config/nextest.toml`, and keeps a copy of its report under the name `part`.
fn nextest(build: &QuickBuild, steps: &mut Steps, profile: &str, part: &str, mut command: Command) -> Result<()> {
    let (step, report_name) = (format!("tests ({part})"), format!("target/nextest/{profile}/junit.xml"));
    steps.announce(&step);
    let path = build.cargo.root().join(&report_name);
    if path.exists() {
        fs::remove_file(&path).with_context(|| format!("cannot remove {report_name}"))?;
    }
    command.env("NEXTEST_PROFILE", profile).env("RUST_BACKTRACE", "1").envs(small_or_full(Some(FEW_CASES), None));
    let end = bounded::run(command, steps.time_left(), |line| println!("{line}"))?;
    let report = fs::read_to_string(&path).unwrap_or_default();
    ensure!(!report.is_empty() || !end.is_success(), "cargo-nextest did not write {report_name}");
    if !report.is_empty() {
        fs::write(path.with_file_name(format!("{part}.xml")), &report)?;
    }
    report.lines().filter(|line| Tally::reports_skipped_test(line)).for_each(|line| println!("{line}"));
    let text = report.replace("&apos;", "'");
    text.lines().filter_map(Tally::full_form_test).for_each(|test| steps.leave_to_full_form(test));
    steps.record_process(&step, Tally::from_junit(&report), end);
    Ok(())
}

/// Returns the command of the kit `released`. The kit `mcp` needs a running cluster, so the suite `mesh_team` runs it.
fn released_kit(root: &Path, binary: &Path) -> Command {
    let mut command = Command::new("python3");
    command.arg(root.join("tests/acceptance/released/run.py")).arg("--binary").arg(binary).arg("--source").arg(root);
    command
}
