//! Runs and counts every test in the workspace.
//!
//! All crates are built once. Each test executable then runs separately, so that a hung executable is stopped and
//! reported without blocking the others. The simulation runs at the same time as those executables.

mod acceptance;
mod durations;
mod simulation;
mod steps;

use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::thread;
use std::time::{Duration, Instant};

use anyhow::Result;

use crate::bounded::{self, End};
use crate::cargo::{Artifacts, Build, Cargo, SELECTION, TestExecutable, parse_artifacts};
use crate::packages::Pins;
use crate::programs::{CARGO_DENY, GRPCURL, GRPCURL_VARIABLE};
use crate::tally::Tally;
use crate::{clients, deny, layering, packages, released};
use steps::Steps;

/// Time limit for the whole test run. It is below CI's timeout of 90 minutes, so that a run that takes too long can
/// print its results before CI kills it.
const RUN_LIMIT: Duration = Duration::from_secs(87 * 60);
/// Time limit for a build.
const BUILD_LIMIT: Duration = Duration::from_secs(45 * 60);
/// Time limit for one of a crate's test executables.
const EXECUTABLE_LIMIT: Duration = Duration::from_secs(5 * 60);
/// Time limit for one test executable that starts, kills and restarts real processes.
pub const PROCESS_SUITE_LIMIT: Duration = Duration::from_secs(15 * 60);
/// Time limit for one external acceptance test program.
const KIT_LIMIT: Duration = Duration::from_secs(10 * 60);
/// Time limit for all doctests.
const DOC_LIMIT: Duration = Duration::from_secs(10 * 60);

/// The package whose tests start real processes.
const PROCESS_SUITES: &str = "conclave-tests";

struct Run<'a> {
    cargo: &'a Cargo,
    /// Test name filters passed to each test executable; usually empty.
    filters: &'a [String],
    steps: Steps,
}

/// Runs the tests whose names contain one of the filters, or all tests if there is no filter.
pub fn run(cargo: &Cargo, filters: &[String]) -> Result<Tally> {
    let deadline = Instant::now() + RUN_LIMIT;
    cargo.ensure_disk_space()?;
    let mut run = Run { cargo, filters, steps: Steps::new("", deadline) };
    run.layering()?;
    run.check_cargo_deny_rules()?;
    // Build the fault-injection binary first and the normal binary last, because both builds write to the same path.
    let faults = run.build(Build::Faults)?;
    let product = if faults.is_some() { run.build(Build::Product)? } else { None };
    // Start the simulation only after the builds. The builds use all CPU time, so a simulation running beside them
    // would seem to hang.
    let simulated = thread::scope(|scope| {
        let simulation = scope.spawn(|| simulation::run(cargo, filters, deadline));
        if let Some((product, faults)) = product.zip(faults) {
            run.executables(&product, &faults)?;
            run.acceptance(&product)?;
            run.documentation()?;
        }
        simulation.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic))
    })?;
    let mut steps = run.steps;
    steps.durations.end_step("waiting for the simulation", Instant::now());
    steps.add_results_of(simulated);
    cargo.remember()?;
    println!("{}", steps.durations);
    for failure in &steps.failures {
        println!("failed: {failure}");
    }
    Ok(steps.tally)
}

impl Run<'_> {
    /// Checks the dependency rules between crates, and reports the result as one test. The check runs first, because it
    /// is cheap and a wrong dependency is easiest to undo early.
    fn layering(&mut self) -> Result<()> {
        let violations = layering::check(self.cargo)?;
        for violation in &violations {
            println!("layering: {violation}");
        }
        let kept = violations.is_empty();
        self.steps.record("layering", if kept { Tally::ONE_PASSED } else { Tally::ONE_FAILED }, kept);
        Ok(())
    }

    /// Checks the rules of `deny.toml`, counted as one test. The test is skipped if cargo-deny cannot be installed.
    fn check_cargo_deny_rules(&mut self) -> Result<()> {
        if !self.filters.is_empty() {
            return Ok(());
        }
        println!("== {}", deny::CHECK_NAME);
        match CARGO_DENY.installed(&self.cargo.tools()) {
            Ok(program) => {
                let passed = deny::rules_hold(self.cargo, &program)?;
                self.steps.record(deny::CHECK_NAME, if passed { Tally::ONE_PASSED } else { Tally::ONE_FAILED }, passed);
            }
            Err(error) => {
                println!("skipped: {}: {error:#}", deny::CHECK_NAME);
                self.steps.tally.skipped += 1;
            }
        }
        Ok(())
    }

    /// Builds one variant of the workspace with one cargo call; returns `None` if that fails. For the variant with
    /// fault injection, also copies the built binary to `conclave-faults`.
    fn build(&mut self, build: Build) -> Result<Option<Artifacts>> {
        let name = if build == Build::Faults { "building for faults" } else { "building the product and all tests" };
        println!("== {name}");
        let mut messages = String::new();
        let end = bounded::run(self.cargo.build_command(build), self.steps.limit(BUILD_LIMIT), |line| {
            messages.push_str(line);
            messages.push('\n');
        })?;
        self.cargo.remember()?;
        if !end.is_success() {
            self.steps.record(&format!("the build {}", reason(end)), Tally::ONE_FAILED, false);
            return Ok(None);
        }
        self.steps.durations.end_step(name, Instant::now());
        let mut artifacts = parse_artifacts(&messages);
        if build == Build::Faults {
            artifacts.binaries = vec![("conclave".to_owned(), self.cargo.copy_fault_injection_binary(&artifacts)?)];
        }
        Ok(Some(artifacts))
    }

    fn executables(&mut self, product: &Artifacts, faults: &Artifacts) -> Result<()> {
        let binaries = Binaries { product: product.binary("conclave"), faults: faults.binary("conclave") };
        let suite_dependencies = prepare_suite_dependencies(self.cargo);
        self.steps.durations.end_step("installing what the suites need", Instant::now());
        let mut tests: Vec<&TestExecutable> = product.tests.iter().collect();
        tests.sort_by_key(|test| (test.package == PROCESS_SUITES, test.package.clone(), test.target.clone()));
        for test in tests {
            let limit = if test.package == PROCESS_SUITES { PROCESS_SUITE_LIMIT } else { EXECUTABLE_LIMIT };
            let name = format!("{} {}", test.package, test.target);
            let mut command = test_command(test, binaries, self.filters);
            command.envs(suite_dependencies.iter().map(|(variable, path)| (variable, path)));
            self.steps.counted(&name, command, limit)?;
        }
        Ok(())
    }

    /// Runs the external acceptance test programs (kits), unless a test filter is given. If no environment variable
    /// names the folder of the kits, each kit counts as one skipped test.
    fn acceptance(&mut self, product: &Artifacts) -> Result<()> {
        let Some(binary) = product.binary("conclave").filter(|_| self.filters.is_empty()) else { return Ok(()) };
        let Some(folder) = std::env::var_os(acceptance::VARIABLE) else {
            for kit in acceptance::KITS {
                println!(
                    "skipped: acceptance kit {kit}: {} does not name the folder of the kits",
                    acceptance::VARIABLE
                );
                self.steps.tally.skipped += 1;
            }
            return Ok(());
        };
        for (kit, mut command) in acceptance::commands(Path::new(&folder), binary, self.cargo.root()) {
            command.stdin(Stdio::null());
            self.steps.run_and_count_with_parser(
                Tally::from_summary_line,
                &format!("acceptance kit {kit}"),
                command,
                KIT_LIMIT,
            )?;
        }
        Ok(())
    }

    fn documentation(&mut self) -> Result<()> {
        let mut command = self.cargo.command("test");
        command.args(SELECTION).args(["--locked", "--doc", "--"]).args(self.filters);
        self.steps.counted("examples in the documentation", command, DOC_LIMIT)
    }
}

/// Prepares the suites' external dependencies: third-party packages, grpcurl, clients in other languages, and the
/// binary of Conclave's first release. Returns the path of each, with the environment variable that passes the path to
/// the tests.
pub fn prepare_suite_dependencies(cargo: &Cargo) -> Vec<(&'static str, PathBuf)> {
    let found = |pins: &Pins| Some((pins.variable, pins.found(cargo.root(), &cargo.tools())?));
    let mut suite_dependencies: Vec<(&str, PathBuf)> = packages::FOR_TESTS.into_iter().filter_map(found).collect();
    match GRPCURL.installed(&cargo.tools()) {
        Ok(program) => suite_dependencies.push((GRPCURL_VARIABLE, program)),
        Err(error) => eprintln!("{error:#}"),
    }
    match clients::built(cargo.root(), &cargo.tools()) {
        Ok(folder) => suite_dependencies.push((clients::VARIABLE, folder)),
        Err(error) => eprintln!("the clients in other languages cannot be built: {error:#}"),
    }
    suite_dependencies.extend(released::found(cargo).map(|binary| (released::VARIABLE, binary)));
    suite_dependencies
}

/// Paths of the `conclave` binaries that the suites start.
#[derive(Debug, Clone, Copy)]
pub struct Binaries<'a> {
    pub product: Option<&'a Path>,
    /// The `conclave` binary in which tests can trigger crashes and enable deliberate bugs.
    pub faults: Option<&'a Path>,
}

/// Returns the command that runs a test executable with the given test name filters.
pub fn test_command(test: &TestExecutable, binaries: Binaries<'_>, filters: &[String]) -> Command {
    let mut command = Command::new(&test.path);
    command.args(filters).current_dir(&test.package_root).stdin(Stdio::null());
    command.env("CARGO_MANIFEST_DIR", &test.package_root).env("RUST_BACKTRACE", "1");
    for (variable, binary) in [("CONCLAVE_BIN", binaries.product), ("CONCLAVE_FAULTS_BIN", binaries.faults)] {
        command.envs(binary.map(|binary| (variable, binary)));
    }
    command
}

/// Returns a text in parentheses that says how a process ended, such as "(out of time)".
pub fn reason(end: End) -> String {
    match end {
        End::Exited(status) => format!("({status})"),
        End::OutOfTime => "(out of time)".to_owned(),
    }
}
