//! Runs and counts every test in the workspace, the quick ones first.
//!
//! The crates without I/O (the pure crates) are tested first: their tests finish in seconds, while RocksDB takes many
//! minutes to build. All other crates are built once. Each test executable then runs separately, so that a hung
//! executable is stopped and reported without blocking the others.

mod acceptance;
mod durations;

use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};

use anyhow::Result;

use crate::bounded::{self, End};
use crate::cargo::{Artifacts, Build, Cargo, SELECTION, TestExecutable, parse_artifacts};
use crate::packages::Pins;
use crate::programs::{CARGO_DENY, GRPCURL, GRPCURL_VARIABLE};
use crate::tally::Tally;
use crate::{clients, deny, layering, packages, released};
use durations::Durations;

/// Time limit for the whole test run. It is below CI's timeout of 90 minutes, so that the results are still printed.
const RUN_LIMIT: Duration = Duration::from_secs(80 * 60);
/// Time limit for a build. A cold build of the whole workspace on two cores takes about half of this limit.
const BUILD_LIMIT: Duration = Duration::from_secs(45 * 60);
/// Time limit for building and testing the crates without I/O (`layering::PURE`), which have few dependencies.
const PURE_LIMIT: Duration = Duration::from_secs(10 * 60);
/// Time limit for one of a crate's test executables.
const EXECUTABLE_LIMIT: Duration = Duration::from_secs(5 * 60);
/// Time limit for one test executable that starts, kills and restarts real processes.
pub const PROCESS_SUITE_LIMIT: Duration = Duration::from_secs(15 * 60);
/// Time limit for building the simulation, which rebuilds all its dependencies: about 10 minutes cold.
const SIMULATION_BUILD_LIMIT: Duration = Duration::from_secs(30 * 60);
const SIMULATION_LIMIT: Duration = Duration::from_secs(15 * 60);
/// Seeds to simulate, for one minute each. The long runs of `cargo xtask sim` include these seeds. A separate range for
/// this test run would not find more bugs.
const SEEDS: &str = "0..50";
/// Seeds that run twice to check that the simulation is deterministic.
const SEEDS_TWICE: &str = "50..70";
/// Number of lease expiries to force while leaders are being killed.
const EXPIRIES: &str = "2000";
/// Seeds in which the cluster grows and replaces its founders. Each runs twice, to check that it is deterministic.
const GROWTH_SEEDS: &str = "0..4";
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
    deadline: Instant,
    tally: Tally,
    failures: Vec<String>,
    durations: Durations,
}

/// Runs the tests whose names contain one of the filters, or all tests if there is no filter.
pub fn run(cargo: &Cargo, filters: &[String]) -> Result<Tally> {
    let deadline = Instant::now() + RUN_LIMIT;
    let durations = Durations::starting_at(Instant::now());
    cargo.ensure_disk_space()?;
    let mut run = Run { cargo, filters, deadline, tally: Tally::default(), failures: Vec::new(), durations };
    run.layering()?;
    run.third_party_rules()?;
    run.run_pure_crate_tests()?;
    run.simulation()?;
    // Build the fault-injection binary first and the normal binary last, because both builds write to the same path.
    if let Some(faults) = run.build(Build::Faults)?
        && let Some(product) = run.build(Build::Product)?
    {
        run.executables(&product, &faults)?;
        run.acceptance(&product)?;
        run.documentation()?;
    }
    cargo.remember()?;
    println!("{}", run.durations);
    for failure in &run.failures {
        println!("failed: {failure}");
    }
    Ok(run.tally)
}

impl Run<'_> {
    /// Checks the dependency rules between crates, counted as one test. The check runs first, because it is cheap and a
    /// wrong dependency is easiest to undo early.
    fn layering(&mut self) -> Result<()> {
        let violations = layering::check(self.cargo)?;
        for violation in &violations {
            println!("layering: {violation}");
        }
        let kept = violations.is_empty();
        self.record("layering", if kept { Tally::ONE_PASSED } else { Tally::ONE_FAILED }, kept);
        Ok(())
    }

    /// Checks the rules of `deny.toml`, counted as one test. The test is skipped if cargo-deny cannot be installed.
    fn third_party_rules(&mut self) -> Result<()> {
        if !self.filters.is_empty() {
            return Ok(());
        }
        println!("== {}", deny::CHECK_NAME);
        match CARGO_DENY.installed(&self.cargo.tools()) {
            Ok(program) => {
                let passed = deny::rules_hold(self.cargo, &program)?;
                self.record(deny::CHECK_NAME, if passed { Tally::ONE_PASSED } else { Tally::ONE_FAILED }, passed);
            }
            Err(error) => {
                println!("skipped: {}: {error:#}", deny::CHECK_NAME);
                self.tally.skipped += 1;
            }
        }
        Ok(())
    }

    fn run_pure_crate_tests(&mut self) -> Result<()> {
        let mut command = self.cargo.command("test");
        command.args(["--release", "--locked"]);
        for name in layering::PURE {
            command.args(["-p", name]);
        }
        command.arg("--").args(self.filters);
        self.counted("the pure crates", command, PURE_LIMIT)
    }

    /// Runs the simulation's own tests, then [`SEEDS`], the determinism check, the lease expiry run and the growth
    /// scenario. The simulation does not need RocksDB, so this step runs before RocksDB is built.
    fn simulation(&mut self) -> Result<()> {
        let mut command = self.cargo.simulation("test");
        command.arg("--").args(self.filters);
        self.counted("the simulation's own tests", command, SIMULATION_BUILD_LIMIT)?;
        if !self.filters.is_empty() {
            return Ok(());
        }
        if !bounded::run(self.cargo.simulation("build"), self.limit(SIMULATION_BUILD_LIMIT), |_| {})?.is_success() {
            self.record("the simulation does not build", Tally::ONE_FAILED, false);
            return Ok(());
        }
        for (name, arguments) in [
            ("seeds", &["--seeds", SEEDS][..]),
            ("seeds, each twice", &["--twice", "--seeds", SEEDS_TWICE]),
            ("leases that end", &["--expiries", EXPIRIES]),
            ("a cluster that grows", &["--grow", "--twice", "--seeds", GROWTH_SEEDS]),
        ] {
            let mut command = Command::new(self.cargo.simulation_binary("conclave-sweep"));
            command.args(arguments);
            self.counted(&format!("simulation: {name}"), command, SIMULATION_LIMIT)?;
        }
        Ok(())
    }

    /// Builds one variant of the workspace with one cargo call; returns `None` if that fails. The fault-injection
    /// binary is copied to `conclave-faults`.
    fn build(&mut self, build: Build) -> Result<Option<Artifacts>> {
        let name = if build == Build::Faults { "building for faults" } else { "building the product and all tests" };
        println!("== {name}");
        let mut messages = String::new();
        let end = bounded::run(self.cargo.build_command(build), self.limit(BUILD_LIMIT), |line| {
            messages.push_str(line);
            messages.push('\n');
        })?;
        if !end.is_success() {
            self.record(&format!("the build {}", reason(end)), Tally::ONE_FAILED, false);
            return Ok(None);
        }
        self.durations.end_step(name, Instant::now());
        let mut artifacts = parse_artifacts(&messages);
        if build == Build::Faults {
            artifacts.binaries = vec![("conclave".to_owned(), self.cargo.copy_fault_injection_binary(&artifacts)?)];
        }
        Ok(Some(artifacts))
    }

    fn executables(&mut self, product: &Artifacts, faults: &Artifacts) -> Result<()> {
        let binaries = Binaries { product: product.binary("conclave"), faults: faults.binary("conclave") };
        let suite_dependencies = prepare_suite_dependencies(self.cargo);
        self.durations.end_step("installing what the suites need", Instant::now());
        let mut tests: Vec<&TestExecutable> =
            product.tests.iter().filter(|test| !layering::PURE.contains(&test.package.as_str())).collect();
        tests.sort_by_key(|test| (test.package == PROCESS_SUITES, test.package.clone(), test.target.clone()));
        for test in tests {
            let limit = if test.package == PROCESS_SUITES { PROCESS_SUITE_LIMIT } else { EXECUTABLE_LIMIT };
            let name = format!("{} {}", test.package, test.target);
            let mut command = test_command(test, binaries, self.filters);
            command.envs(suite_dependencies.iter().map(|(variable, path)| (variable, path)));
            self.counted(&name, command, limit)?;
        }
        Ok(())
    }

    /// Runs the external acceptance test programs (kits), unless a test filter is given. If their folder is not set in
    /// the environment, each kit counts as one skipped test.
    fn acceptance(&mut self, product: &Artifacts) -> Result<()> {
        let Some(binary) = product.binary("conclave").filter(|_| self.filters.is_empty()) else { return Ok(()) };
        let Some(folder) = std::env::var_os(acceptance::VARIABLE) else {
            for kit in acceptance::KITS {
                println!(
                    "skipped: acceptance kit {kit}: {} does not name the folder of the kits",
                    acceptance::VARIABLE
                );
                self.tally.skipped += 1;
            }
            return Ok(());
        };
        for (kit, mut command) in acceptance::commands(Path::new(&folder), binary, self.cargo.root()) {
            command.stdin(Stdio::null());
            self.run_and_count_with_parser(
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
        self.counted("examples in the documentation", command, DOC_LIMIT)
    }

    /// Runs `command`, prints its output, and adds its test results to the totals.
    fn counted(&mut self, name: &str, command: Command, limit: Duration) -> Result<()> {
        self.run_and_count_with_parser(Tally::from_result_line, name, command, limit)
    }

    fn run_and_count_with_parser(
        &mut self,
        read: fn(&str) -> Option<Tally>,
        name: &str,
        command: Command,
        limit: Duration,
    ) -> Result<()> {
        println!("== {name}");
        let (mut tally, mut skipped) = (Tally::default(), 0);
        let end = bounded::run(command, self.limit(limit), |line| {
            println!("{line}");
            if let Some(result) = read(line) {
                tally += result;
            }
            skipped += u64::from(Tally::is_skipped_line(line));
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

    fn record(&mut self, title: &str, tally: Tally, succeeded: bool) {
        self.tally += tally;
        self.durations.end_step(title, Instant::now());
        if !succeeded {
            self.failures.push(title.to_owned());
        }
    }

    fn limit(&self, own: Duration) -> Duration {
        own.min(self.deadline.saturating_duration_since(Instant::now()))
    }
}

/// Prepares the suites' external dependencies: packages, grpcurl, clients in other languages, and the first release.
/// Returns each path with the environment variable that passes it to the tests.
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

/// Describes in parentheses how a process ended.
pub fn reason(end: End) -> String {
    match end {
        End::Exited(status) => format!("({status})"),
        End::OutOfTime => "(out of time)".to_owned(),
    }
}
