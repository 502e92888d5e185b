//! `cargo xtask test`: runs every check and every test, and counts them.
//!
//! The checks come first, and a failed check ends the run before the build. cargo-nextest runs the Rust tests, as
//! `.config/nextest.toml` schedules them. The simulation runs beside them and the acceptance kit `released`.

mod simulation;

use std::ffi::OsString;
use std::path::Path;
use std::process::Command;
use std::{fs, thread};

use anyhow::{Context, Result, ensure};

use crate::cargo::{Artifacts, Cargo};
use crate::programs::{GRPCURL, GRPCURL_VARIABLE};
use crate::quick_build::{ALL_TESTS, QuickBuild, WITH_FAULTS};
use crate::released::{self, Release};
use crate::steps::Steps;
use crate::tally::Tally;
use crate::{bounded, checks, clients, packages};

/// The file in which cargo-nextest reports each test with its output, relative to the workspace root.
const REPORT: &str = "target/nextest/default/junit.xml";

/// Environment variables that tell the suites where their dependencies are.
type Environment = Vec<(&'static str, OsString)>;

pub fn everything(build: &QuickBuild, steps: &mut Steps) -> Result<()> {
    checks::run(build, steps)?;
    if steps.have_failed() {
        return Ok(());
    }
    let (artifacts, environment) = prepare(build, steps, released::LATEST)?;
    let mut doctests = build.command("test");
    doctests.args([WITH_FAULTS, "--doc", "--quiet"]);
    steps.counted("examples in the documentation", doctests)?;

    let (sweep, simulated) = (artifacts.binary("conclave-sweep")?, steps.parallel("simulation: "));
    thread::scope(|scope| {
        let simulation = scope.spawn(|| simulation::run(&sweep, simulated));
        nextest(build, steps, environment, &[])?;
        steps.counted("acceptance kit released", released_kit(build.cargo.root(), &artifacts.binary("conclave")?))?;
        let simulated = steps.timed("waiting for the simulation", || join(simulation))?;
        steps.add_results_of(simulated);
        Ok(())
    })
}

/// Runs only cargo-nextest, with `arguments`. The suite `upgrade` starts from `release`.
pub fn selection(build: &QuickBuild, steps: &mut Steps, release: &Release, arguments: &[String]) -> Result<()> {
    let (_, environment) = prepare(build, steps, release)?;
    nextest(build, steps, environment, arguments)
}

/// Builds and installs what the tests need. A dependency that stays missing makes its tests report a skip.
fn prepare(build: &QuickBuild, steps: &mut Steps, release: &Release) -> Result<(Artifacts, Environment)> {
    let (artifacts, mut environment) = thread::scope(|scope| {
        // Installing mostly waits for downloads.
        let installing = scope.spawn(|| install_suite_dependencies(&build.cargo));
        let artifacts = steps.timed("building the product and all tests", || build.build_for_tests(&ALL_TESTS));
        (artifacts, steps.timed("installing what the suites need", || join(installing)))
    });
    let artifacts = artifacts?;
    environment.push(("CONCLAVE_BIN", artifacts.binary("conclave")?.into()));
    environment.push(("CONCLAVE_RELEASED_LEVEL", release.feature_level.to_string().into()));
    match steps.timed(&format!("building version {}", release.version), || release.quick_binary(build)) {
        Ok(binary) => environment.push(("CONCLAVE_RELEASED_BIN", binary.into())),
        Err(error) => eprintln!("version {} cannot be built: {error:#}", release.version),
    }
    Ok((artifacts, environment))
}

fn join<T>(thread: thread::ScopedJoinHandle<'_, T>) -> T {
    thread.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic))
}

fn install_suite_dependencies(cargo: &Cargo) -> Environment {
    let mut environment = Environment::new();
    for pins in packages::FOR_TESTS {
        environment.extend(pins.found(cargo.root(), &cargo.tools()).map(|folder| (pins.variable, folder.into())));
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

fn nextest(build: &QuickBuild, steps: &mut Steps, environment: Environment, arguments: &[String]) -> Result<()> {
    steps.announce("tests");
    let path = build.cargo.root().join(REPORT);
    if path.exists() {
        fs::remove_file(&path).with_context(|| format!("cannot remove {REPORT}"))?;
    }
    let mut command = build.nextest()?;
    // `#[ignore]` must not hide a test.
    command.arg("--run-ignored=all").args(arguments).envs(environment).env("RUST_BACKTRACE", "1");
    let end = bounded::run(command, steps.time_left(), |line| println!("{line}"))?;
    let report = fs::read_to_string(&path).unwrap_or_default();
    ensure!(!report.is_empty() || !end.is_success(), "cargo-nextest did not write {REPORT}");
    report.lines().filter(|line| Tally::reports_skipped_test(line)).for_each(|line| println!("{line}"));
    steps.record_process("tests", Tally::from_junit(&report), end);
    Ok(())
}

/// Returns the command of the kit `released`. The kit `mcp` needs a running cluster, so the suite `mesh_team` runs it.
fn released_kit(root: &Path, binary: &Path) -> Command {
    let mut command = Command::new("python3");
    command.arg(root.join("tests/acceptance/released/run.py")).arg("--binary").arg(binary).arg("--source").arg(root);
    command
}
