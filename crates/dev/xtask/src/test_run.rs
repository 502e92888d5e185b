//! `cargo xtask test`: runs every check and every test, and counts them.
//!
//! The checks that need no compiler come first, and a finding ends the run. cargo-nextest runs the Rust tests, as
//! `.config/nextest.toml` schedules them. Most of them wait more than they compute, so the simulation and the build
//! of the latest release run beside them. The tests that need that release come last. In the same way, the tests
//! compile beside the kit `released`.

mod idle;
mod simulation;

use std::ffi::OsString;
use std::path::Path;
use std::process::Command;
use std::{fs, thread};

use anyhow::{Context, Result, ensure};

use crate::cargo::{Artifacts, Cargo};
use crate::programs::{GRPCURL, GRPCURL_VARIABLE, SEAWEEDFS_VARIABLE, seaweedfs};
use crate::quick_build::{ALL_TESTS, QuickBuild};
use crate::released::{self, Release};
use crate::scale::small_or_full;
use crate::steps::Steps;
use crate::tally::Tally;
use crate::{bounded, checks, clients, packages};

/// Overrides the number of cases of every `proptest!` in the small form. Each run draws new cases.
const FEW_CASES: (&str, &str) = ("PROPTEST_CASES", "32");

/// Environment variables that tell the suites where their dependencies are.
type Environment = Vec<(&'static str, OsString)>;

pub fn everything(build: &QuickBuild, steps: &mut Steps) -> Result<()> {
    checks::without_compiler(&build.cargo, steps)?;
    if steps.have_failed() {
        return Ok(());
    }
    let (artifacts, mut environment) = prepare(build, steps, &["--bins"])?;
    thread::scope(|scope| {
        let building = scope.spawn(|| {
            idle::lower_this_thread();
            build.build_for_tests(&ALL_TESTS)
        });
        steps.counted("acceptance kit released", released_kit(build.cargo.root(), &artifacts.binary("conclave")?))?;
        steps.timed("building the tests", || join(building))
    })?;
    checks::of_test_build(build, steps)?;
    if small_or_full(false, true) {
        checks::of_other_builds(build, steps)?;
    }

    let (sweep, idle_steps) = (artifacts.binary("conclave-sweep")?, steps.parallel("in idle time: "));
    let (idle_steps, release) = thread::scope(|scope| {
        let idle = scope.spawn(|| -> Result<_> {
            idle::lower_this_thread();
            // The simulation comes first, because a build would lock the build folder while cargo-nextest starts.
            let mut idle_steps = simulation::run(&sweep, idle_steps)?;
            let release = build_release(build, &mut idle_steps, released::LATEST);
            Ok((idle_steps, release))
        });
        nextest(build, steps, &environment, "current", &[])?;
        steps.timed("waiting for the steps in idle time", || join(idle))
    })?;
    steps.add_results_of(idle_steps);
    environment.extend(release);
    nextest(build, steps, &environment, "upgrade", &[])
}

/// Runs only cargo-nextest, with `arguments`. The suite `upgrade` starts from `release`.
pub fn selection(build: &QuickBuild, steps: &mut Steps, release: &Release, arguments: &[String]) -> Result<()> {
    let (_, mut environment) = prepare(build, steps, &ALL_TESTS)?;
    environment.extend(build_release(build, steps, release));
    nextest(build, steps, &environment, "default", arguments)
}

/// Builds `targets`, and installs what the tests need. A dependency that stays missing makes its tests report a skip.
fn prepare(build: &QuickBuild, steps: &mut Steps, targets: &[&str]) -> Result<(Artifacts, Environment)> {
    let (artifacts, mut environment) = thread::scope(|scope| {
        // Installing mostly waits for downloads.
        let installing = scope.spawn(|| install_suite_dependencies(&build.cargo));
        let artifacts = steps.timed("building", || build.build_for_tests(targets));
        (artifacts, steps.timed("installing what the suites need", || join(installing)))
    });
    let artifacts = artifacts?;
    environment.push(("CONCLAVE_BIN", artifacts.binary("conclave")?.into()));
    Ok((artifacts, environment))
}

/// Builds `release`, and returns the variables that describe it to the suite `upgrade`.
fn build_release(build: &QuickBuild, steps: &mut Steps, release: &Release) -> Environment {
    let mut environment = vec![("CONCLAVE_RELEASED_LEVEL", release.feature_level.to_string().into())];
    match steps.timed(&format!("building version {}", release.version), || release.quick_binary(build)) {
        Ok(binary) => environment.push(("CONCLAVE_RELEASED_BIN", binary.into())),
        Err(error) => eprintln!("version {} cannot be built: {error:#}", release.version),
    }
    environment
}

fn join<T>(thread: thread::ScopedJoinHandle<'_, T>) -> T {
    thread.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic))
}

fn install_suite_dependencies(cargo: &Cargo) -> Environment {
    let mut environment = Environment::new();
    for pins in packages::FOR_TESTS {
        environment.extend(pins.found(cargo.root(), &cargo.tools()).map(|folder| (pins.variable, folder.into())));
    }
    match seaweedfs(&cargo.tools()) {
        Ok(program) => environment.push((SEAWEEDFS_VARIABLE, program.into())),
        Err(error) => eprintln!("{error:#}"),
    }
    match GRPCURL.installed(&cargo.tools()) {
        Ok(program) => environment.push((GRPCURL_VARIABLE, program.into())),
        Err(error) => eprintln!("{error:#}"),
    }
    match clients::built(cargo.root(), &cargo.tools()) {
        Ok(folder) => environment.push((clients::VARIABLE, folder.into())),
        Err(error) => eprintln!("the clients in other languages cannot be built: {error:#}"),
    }
    environment
}

/// Runs the tests that `profile` of `.config/nextest.toml` selects.
fn nextest(
    build: &QuickBuild,
    steps: &mut Steps,
    environment: &Environment,
    profile: &str,
    arguments: &[String],
) -> Result<()> {
    let (step, report_name) = (format!("tests ({profile})"), format!("target/nextest/{profile}/junit.xml"));
    steps.announce(&step);
    let path = build.cargo.root().join(&report_name);
    if path.exists() {
        fs::remove_file(&path).with_context(|| format!("cannot remove {report_name}"))?;
    }
    let mut command = build.nextest()?;
    // `#[ignore]` must not hide a test.
    command.args(["--run-ignored=all", "--profile", profile]).args(arguments);
    command.envs(environment.iter().cloned()).env("RUST_BACKTRACE", "1");
    command.envs(small_or_full(Some(FEW_CASES), None));
    let end = bounded::run(command, steps.time_left(), |line| println!("{line}"))?;
    let report = fs::read_to_string(&path).unwrap_or_default();
    ensure!(!report.is_empty() || !end.is_success(), "cargo-nextest did not write {report_name}");
    report.lines().filter(|line| Tally::reports_skipped_test(line)).for_each(|line| println!("{line}"));
    steps.record_process(&step, Tally::from_junit(&report), end);
    Ok(())
}

/// Returns the command of the kit `released`. The kit `mcp` needs a running cluster, so the suite `mesh_team` runs it.
fn released_kit(root: &Path, binary: &Path) -> Command {
    let mut command = Command::new("python3");
    command.arg(root.join("tests/acceptance/released/run.py")).arg("--binary").arg(binary).arg("--source").arg(root);
    command
}
