//! Cargo, called the same way by every task.
//!
//! Invariant: one profile, one target directory, one selection ([`SELECTION`]) and one pair of compilers. A difference in
//! any of them would build RocksDB's C++ a second time. The simulation has its own of each, and no C++
//! ([`Cargo::simulation`]); the comparison has its own selection, and no C++ either ([`Cargo::build_comparison`]).

use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use anyhow::{Context, Result, bail};
use serde_json::Value;

use crate::{checkout, layering, setup, space};

pub struct Cargo {
    root: PathBuf,
    target: PathBuf,
    compilers: Vec<(&'static str, &'static str)>,
}

/// All but the simulation, which wants other features of what the others use, and the comparison, which brings the
/// clients of other systems with all that they need.
pub const SELECTION: [&str; 6] = ["--release", "--workspace", "--exclude", SIMULATION, "--exclude", COMPARISON];

/// The package that is built apart from the others.
pub const SIMULATION: &str = "conclave-simulation";
/// The package that only the comparisons with other systems build.
pub const COMPARISON: &str = "conclave-bench-compare";
/// The package of the suites that start the product.
pub const SUITES: &str = "conclave-tests";
/// What makes the simulation's runs repeat: the async runtime takes seeds, and randomness comes by a function that it can replace.
const SIMULATION_FLAGS: &str = "--cfg tokio_unstable --cfg getrandom_backend=\"linux_getrandom\"";

/// Set where the compiler takes more time than what is compiled. Our crates are then optimised a little or not at all, and
/// have no debug information. What others wrote is built as always, so it need not be built again.
const QUICK_BUILD: &str = "CONCLAVE_QUICK_BUILD";
/// Crates that mostly wait for what they start. A quick build does not optimise them.
const WAITING: [&str; 5] = ["conclave-bench", "conclave-cli", "conclave-fuzz", "conclave-testkit", SUITES];

/// Returns cargo's options for a quick build with a profile, if one is wanted. They name each crate, because a rule for all
/// would hold for the others' too.
fn quick_build(profile: &str) -> Vec<String> {
    let crates = layering::names().filter(|_| std::env::var_os(QUICK_BUILD).is_some());
    let settings = crates.flat_map(|name| {
        let level = if WAITING.contains(&name) { 0 } else { 1 };
        let package = format!("profile.{profile}.package.{name}");
        [format!("{package}.opt-level={level}"), format!("{package}.debug=false")]
    });
    settings.flat_map(|setting| ["--config".to_owned(), setting]).collect()
}

/// A variant of the workspace's build.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Build {
    /// The product and all tests.
    Product,
    /// The binary `conclave` with crash points and planted bugs. It is built at the product's path, see
    /// [`Cargo::set_aside`]; only our crates from `faults` upwards differ, and cargo keeps both variants of them.
    Faults,
}

/// A test of one crate that depends on no crate with faults in it.
const SMALLEST_TEST: &str = "subdocuments";

/// A test executable and the package it belongs to.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TestExecutable {
    pub package: String,
    pub package_root: PathBuf,
    pub target: String,
    pub path: PathBuf,
}

/// What one build of the workspace leaves to run.
#[derive(Debug, Default)]
pub struct Artifacts {
    pub tests: Vec<TestExecutable>,
    /// Name and path of each binary.
    pub binaries: Vec<(String, PathBuf)>,
}

impl Artifacts {
    pub fn binary(&self, name: &str) -> Option<&Path> {
        self.binaries.iter().find(|(binary, _)| binary == name).map(|(_, path)| path.as_path())
    }

    /// Packages may have tests of one name.
    fn test(self, package: &str, target: &str) -> Option<TestExecutable> {
        self.tests.into_iter().find(|test| test.package == package && test.target == target)
    }

    /// The suite of this name. Only without one it is the test of another package.
    fn suite(self, target: &str) -> Option<TestExecutable> {
        let tests = self.tests.into_iter().filter(|test| test.target == target);
        tests.min_by_key(|test| test.package != SUITES)
    }
}

impl Cargo {
    pub fn find() -> Result<Cargo> {
        let root =
            Path::new(env!("CARGO_MANIFEST_DIR")).join("../..").canonicalize().context("cannot find the workspace")?;
        let target = target_directory()?;
        checkout::claim(&root, &target)?;
        let cargo = Cargo { root, target, compilers: setup::compilers() };
        checkout::claim(&cargo.root, &cargo.simulation_target())?;
        Ok(cargo)
    }

    /// Notes what was built, so that another checkout need not build it again.
    pub fn remember(&self) -> Result<()> {
        checkout::remember(&self.root, &self.target)?;
        checkout::remember(&self.root, &self.simulation_target())
    }

    /// Sees to it that the disk does not fill up while everything is built.
    pub fn make_room(&self) -> Result<()> {
        space::make(&[&self.target, &self.simulation_target()])
    }

    pub fn root(&self) -> &Path {
        &self.root
    }

    /// `cargo <subcommand>` in the workspace, without what this process inherited from the cargo that started it.
    pub fn command(&self, subcommand: &str) -> Command {
        self.command_with(&quick_build("release"), subcommand)
    }

    fn command_with(&self, options: &[String], subcommand: &str) -> Command {
        let mut command = Command::new(std::env::var_os("CARGO").unwrap_or_else(|| "cargo".into()));
        for (name, _) in std::env::vars_os() {
            let name = name.to_string_lossy();
            if name.starts_with("CARGO_PKG_") || name.starts_with("CARGO_MANIFEST_") || name.starts_with("CARGO_BIN_") {
                command.env_remove(&*name);
            }
        }
        command
            .args(options)
            .arg(subcommand)
            .current_dir(&self.root)
            .env("CARGO_TARGET_DIR", &self.target)
            .stdin(Stdio::null());
        command.envs(self.compilers.iter().copied());
        command
    }

    /// What makes a build; it prints messages for [`parse_artifacts`].
    pub fn build_command(&self, build: Build) -> Command {
        let mut command = self.command("build");
        command.args(SELECTION).arg("--locked");
        match build {
            Build::Product => command.args(["--bins", "--tests"]),
            // A test among what is built, however small, makes cargo unify the features of third-party crates as it does
            // for the product; else many of them, and ours above them, would be built twice.
            Build::Faults => {
                command.args(["--bin", "conclave", "--test", SMALLEST_TEST, "--features", "conclave-cli/faults"])
            }
        };
        command.args(["--message-format", "json-render-diagnostics"]);
        command
    }

    /// `cargo <subcommand>` of the simulation, with its flags, its profile and a target directory beside the other.
    pub fn simulation(&self, subcommand: &str) -> Command {
        let mut command = self.command_with(&quick_build("simulation"), subcommand);
        command.args(["--profile", "simulation", "-p", SIMULATION, "--features", "inject", "--locked"]);
        command.env("RUSTFLAGS", SIMULATION_FLAGS).env("CARGO_TARGET_DIR", self.simulation_target());
        command
    }

    /// A binary of the simulation, once it is built.
    pub fn simulation_binary(&self, name: &str) -> PathBuf {
        self.simulation_target().join("simulation").join(name)
    }

    fn simulation_target(&self) -> PathBuf {
        self.target.with_file_name("simulation")
    }

    /// Copies the binary of a faults build to a name of its own, before the product is built over it.
    pub fn set_aside(&self, faults: &Artifacts) -> Result<PathBuf> {
        let built = faults.binary("conclave").context("the build made no binary `conclave`")?;
        let (aside, next) = (built.with_file_name("conclave-faults"), built.with_file_name("conclave-faults.next"));
        // Renamed into place: a process may still run the old one.
        std::fs::copy(built, &next).and_then(|_| std::fs::rename(&next, &aside)).context("cannot copy the binary")?;
        Ok(aside)
    }

    /// Builds the binary `conclave` and returns its path.
    pub fn build_product(&self) -> Result<PathBuf> {
        self.build_binary("conclave")
    }

    pub fn build_binary(&self, name: &str) -> Result<PathBuf> {
        let artifacts = self.build(&["--bin", name])?;
        let found = artifacts.binaries.into_iter().find(|(binary, _)| binary == name);
        found.map(|(_, path)| path).with_context(|| format!("the build made no binary `{name}`"))
    }

    /// Builds the binary `conclave` without RocksDB, in the shortest time, and returns its path.
    pub fn build_trial(&self) -> Result<PathBuf> {
        let mut command = self.command("build");
        command.args(["--profile", "trial", "--locked", "--package", "conclave-cli", "--no-default-features"]);
        let artifacts = Cargo::artifacts(command, "conclave without RocksDB")?;
        self.remember()?;
        artifacts.binary("conclave").map(Path::to_owned).context("the build made no binary `conclave`")
    }

    /// Builds the binary `conclave` of another checkout below `output`, and returns its path.
    ///
    /// Third-party crates are shared with this workspace. Cargo runs here, so that the other's configuration does not change
    /// how RocksDB is built.
    pub fn build_other_checkout(&self, source: &Path, output: &Path) -> Result<PathBuf> {
        let mut command = self.command_with(&[], "build");
        command.args(SELECTION).args(["--locked", "--bin", "conclave", "--test", SMALLEST_TEST]);
        command.arg("--manifest-path").arg(source.join("Cargo.toml"));
        command.env("CARGO_BUILD_BUILD_DIR", &self.target).env("CARGO_TARGET_DIR", output);
        // The crates of both checkouts would have the same files in the target directory. With a wrapper, even one that does
        // nothing, cargo gives those of a workspace other names.
        command.env("RUSTC_WORKSPACE_WRAPPER", "env");
        let artifacts = Cargo::artifacts(command, &source.display().to_string())?;
        self.remember()?;
        artifacts.binary("conclave").map(Path::to_owned).context("the build made no binary `conclave`")
    }

    /// Builds the comparison with other systems and returns its path.
    pub fn build_comparison(&self) -> Result<PathBuf> {
        let mut command = self.command("build");
        command.args(["--release", "--locked", "-p", COMPARISON]);
        let found =
            Cargo::artifacts(command, COMPARISON)?.binaries.into_iter().find(|(binary, _)| binary == COMPARISON);
        found.map(|(_, path)| path).with_context(|| format!("the build made no binary `{COMPARISON}`"))
    }

    /// Builds the binary `conclave` and one test executable.
    pub fn build_suite(&self, target: &str) -> Result<(PathBuf, TestExecutable)> {
        let artifacts = self.build(&["--bin", "conclave", "--test", target])?;
        let product = artifacts.binary("conclave").context("the build made no binary `conclave`")?.to_owned();
        let suite = artifacts.suite(target).with_context(|| format!("the build made no test `{target}`"))?;
        Ok((product, suite))
    }

    /// Builds one test executable.
    pub fn build_test(&self, package: &str, target: &str) -> Result<TestExecutable> {
        let artifacts = self.build(&["--test", target])?;
        artifacts.test(package, target).with_context(|| format!("the build made no test `{target}` of {package}"))
    }

    fn build(&self, what: &[&str]) -> Result<Artifacts> {
        let mut command = self.command("build");
        // A test beside what is asked for: see [`Build::Faults`]. One variant of every crate serves all tasks.
        command.args(SELECTION).args(["--test", SMALLEST_TEST]).args(what);
        let artifacts = Cargo::artifacts(command, &what.join(" "))?;
        self.remember()?;
        Ok(artifacts)
    }

    /// Runs a build and reads what it made.
    fn artifacts(mut command: Command, what: &str) -> Result<Artifacts> {
        command.args(["--message-format", "json-render-diagnostics"]).stderr(Stdio::inherit());
        let output = command.output().context("cannot run cargo")?;
        if !output.status.success() {
            bail!("{what} does not build");
        }
        Ok(parse_artifacts(&String::from_utf8_lossy(&output.stdout)))
    }

    /// Where tools are kept that are built from other projects' sources.
    pub fn tools(&self) -> PathBuf {
        self.target.with_file_name("tools")
    }

    /// Where release archives and packages are put.
    pub fn packages(&self) -> PathBuf {
        self.target.join("packages")
    }

    /// `cargo metadata` of the workspace and everything it depends on.
    pub fn metadata(&self) -> Result<Value> {
        let mut command = self.command("metadata");
        let output = command.args(["--format-version", "1", "--locked"]).stderr(Stdio::inherit()).output()?;
        if !output.status.success() {
            bail!("cargo metadata failed");
        }
        serde_json::from_slice(&output.stdout).context("cannot read what cargo metadata wrote")
    }
}

fn target_directory() -> Result<PathBuf> {
    let set = |name: &str| std::env::var_os(name).filter(|value| !value.is_empty()).map(PathBuf::from);
    if let Some(target) = set("CARGO_TARGET_DIR") {
        return std::path::absolute(target).context("CARGO_TARGET_DIR is not a path");
    }
    let cache = set("XDG_CACHE_HOME").or_else(|| set("HOME").map(|home| home.join(".cache")));
    cache.map(|cache| cache.join("conclave/target")).context("neither CARGO_TARGET_DIR, XDG_CACHE_HOME nor HOME is set")
}

/// Reads the lines that cargo writes with `--message-format json`.
pub fn parse_artifacts(lines: &str) -> Artifacts {
    let mut artifacts = Artifacts::default();
    for message in lines.lines().filter_map(|line| serde_json::from_str::<Value>(line).ok()) {
        if message["reason"] != "compiler-artifact" {
            continue;
        }
        let Some(path) = message["executable"].as_str().map(PathBuf::from) else { continue };
        let target = message["target"]["name"].as_str().unwrap_or_default().to_owned();
        if message["profile"]["test"] == true {
            let manifest = Path::new(message["manifest_path"].as_str().unwrap_or_default());
            artifacts.tests.push(TestExecutable {
                package: package_name(message["package_id"].as_str().unwrap_or_default()),
                package_root: manifest.parent().unwrap_or(manifest).to_owned(),
                target,
                path,
            });
        } else if is_binary(&message["target"]["kind"]) {
            artifacts.binaries.push((target, path));
        }
    }
    artifacts
}

fn is_binary(kinds: &Value) -> bool {
    kinds.as_array().is_some_and(|kinds| kinds.iter().any(|kind| kind == "bin"))
}

/// The package of an id such as `path+file:///src/crates/types#conclave-types@0.1.0`; the name is left out there when
/// the folder has it too.
fn package_name(id: &str) -> String {
    let (location, fragment) = id.rsplit_once('#').unwrap_or(("", id));
    match fragment.rsplit_once('@') {
        Some((name, _version)) => name.to_owned(),
        None => location.rsplit('/').next().unwrap_or_default().to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const MESSAGES: &str = r##"
{"reason":"compiler-artifact","package_id":"path+file:///src/crates/types#conclave-types@0.1.0","manifest_path":"/src/crates/types/Cargo.toml","target":{"kind":["lib"],"name":"conclave_types"},"profile":{"test":true},"executable":"/t/release/deps/conclave_types-1"}
{"reason":"compiler-artifact","package_id":"path+file:///src/crates/types#conclave-types@0.1.0","manifest_path":"/src/crates/types/Cargo.toml","target":{"kind":["lib"],"name":"conclave_types"},"profile":{"test":false},"executable":null}
{"reason":"compiler-artifact","package_id":"path+file:///src/crates/cli#conclave-cli@0.1.0","manifest_path":"/src/crates/cli/Cargo.toml","target":{"kind":["bin"],"name":"conclave"},"profile":{"test":false},"executable":"/t/release/conclave"}
{"reason":"compiler-artifact","package_id":"registry+x#serde@1","manifest_path":"/r/Cargo.toml","target":{"kind":["custom-build"],"name":"build-script-build"},"profile":{"test":false},"executable":"/t/build"}
{"reason":"build-finished","success":true}
not json
"##;

    #[test]
    fn tests_and_binaries_are_told_apart_and_build_scripts_left_out() {
        let artifacts = parse_artifacts(MESSAGES);
        assert_eq!(artifacts.binaries, [("conclave".to_owned(), PathBuf::from("/t/release/conclave"))]);
        assert_eq!(artifacts.tests.len(), 1);
        assert_eq!(artifacts.tests[0].package, "conclave-types");
        assert_eq!(artifacts.tests[0].package_root, Path::new("/src/crates/types"));
    }

    #[test]
    fn packages_may_have_tests_of_one_name() {
        let test = |package: &str| TestExecutable {
            package: package.to_owned(),
            package_root: PathBuf::new(),
            target: "damage".to_owned(),
            path: PathBuf::from(package),
        };
        let artifacts =
            || Artifacts { tests: vec![test("conclave-storage-rocksdb"), test(SUITES)], ..Artifacts::default() };
        assert_eq!(artifacts().test(SUITES, "damage"), Some(test(SUITES)));
        assert_eq!(artifacts().suite("damage"), Some(test(SUITES)));
    }

    #[test]
    fn a_package_id_without_a_name_takes_the_folder() {
        assert_eq!(package_name("path+file:///src/conclave-tests#0.1.0"), "conclave-tests");
        assert_eq!(package_name("path+file:///src/tests#conclave-tests@0.1.0"), "conclave-tests");
    }
}
