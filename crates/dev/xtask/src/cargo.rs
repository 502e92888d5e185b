//! Runs cargo with the same settings for every task.
//!
//! Invariant: all tasks use one profile, one target directory, one package selection ([`SELECTION`]) and one pair of C
//! and C++ compilers. If a task changed any of these settings, cargo would rebuild RocksDB. Three builds are exempt,
//! because they compile no C++:
//!
//! - The simulation has its own settings ([`Cargo::simulation`]).
//! - The benchmark against other systems builds a different set of packages ([`Cargo::build_comparison_benchmark`]).
//! - `package-mesh` builds a single package, possibly for another platform ([`crate::pack_mesh`]).
//!
//! The binary that ships has its own profile too ([`Cargo::build_shipped_binary`]). It does compile RocksDB, but with
//! the same flags, so ccache has the objects.

use std::ffi::OsString;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use anyhow::{Context, Result, bail};
use serde_json::Value;

use crate::quick_build::QuickBuild;
use crate::{checkout, compilers, space};

pub struct Cargo {
    root: PathBuf,
    target: PathBuf,
    compilers: Vec<(&'static str, OsString)>,
    quick_build: Option<QuickBuild>,
}

/// Selects all packages except two: the simulation, which needs different features of shared dependencies, and the
/// comparison benchmark, which pulls in other systems' client libraries.
pub const SELECTION: [&str; 6] = ["--release", "--workspace", "--exclude", SIMULATION, "--exclude", COMPARISON];

/// Cargo's arguments for the binary that ships. `deploy/Dockerfile` uses the same arguments.
pub const SHIPPED_BUILD: [&str; 7] =
    ["--profile", "dist", "--locked", "--package", "conclave-cli", "--bin", "conclave"];

/// The simulation package, which is built separately.
pub const SIMULATION: &str = "conclave-simulation";
/// The package that benchmarks Conclave against other systems. It is built only when those benchmarks run.
pub const COMPARISON: &str = "conclave-bench-compare";
/// The package of the test suites that start the `conclave` binary.
pub const SUITES: &str = "conclave-tests";
/// Compiler flags that make the simulation deterministic: Tokio accepts a seed, and randomness comes from a function
/// that the simulation can replace.
const SIMULATION_FLAGS: &str = "--cfg tokio_unstable --cfg getrandom_backend=\"linux_getrandom\"";

/// A way of building the workspace.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Build {
    /// The `conclave` binary and all tests.
    Product,
    /// The `conclave` binary with crash points and injectable bugs. Cargo writes this binary to the same path as the
    /// normal binary; see [`Cargo::copy_fault_injection_binary`]. Only the `faults` crate and its dependents differ
    /// from the normal build, and cargo caches both variants of those crates.
    Faults,
}

/// Name of a small test target that is added to builds, so that cargo enables the same features as it does for tests.
/// The target does not depend on any crate with fault injection.
const SMALLEST_TEST: &str = "subdocuments";

/// A test executable and the package it belongs to.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TestExecutable {
    pub package: String,
    pub package_root: PathBuf,
    pub target: String,
    pub path: PathBuf,
}

/// The executables that one build of the workspace produced.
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

    /// Finds a test by package and name, because different packages may have tests with the same name.
    fn test(self, package: &str, target: &str) -> Option<TestExecutable> {
        self.tests.into_iter().find(|test| test.package == package && test.target == target)
    }

    /// Finds the test executable named `target`. If several packages have one, prefers the one in the `SUITES` package.
    fn suite(self, target: &str) -> Option<TestExecutable> {
        let tests = self.tests.into_iter().filter(|test| test.target == target);
        tests.min_by_key(|test| test.package != SUITES)
    }
}

impl Cargo {
    pub fn find() -> Result<Cargo> {
        let root = checkout::root()?;
        let target = target_directory()?;
        checkout::claim(&root, &target)?;
        let tools = tools_folder_beside_target(&target);
        let quick_build = QuickBuild::set_up_if_enabled(&tools)?;
        let cargo = Cargo { root, target, compilers: compilers::variables(&tools)?, quick_build };
        checkout::claim(&cargo.root, &cargo.simulation_target_directory())?;
        Ok(cargo)
    }

    /// Records in the target directories which source files were built, so that another checkout of the repository can
    /// reuse the build artifacts.
    pub fn remember(&self) -> Result<()> {
        checkout::remember(&self.root, &self.target)?;
        checkout::remember(&self.root, &self.simulation_target_directory())
    }

    /// Ensures that there is enough disk space for a full build.
    pub fn ensure_disk_space(&self) -> Result<()> {
        space::make(&[&self.target, &self.simulation_target_directory()])
    }

    pub fn root(&self) -> &Path {
        &self.root
    }

    /// Returns a `cargo <subcommand>` command for the workspace, without the package variables inherited from the
    /// parent cargo.
    pub fn command(&self, subcommand: &str) -> Command {
        self.command_for_profile(Some("release"), subcommand)
    }

    /// Builds a `cargo <subcommand>` command. If quick builds are switched on, applies their settings to the cargo
    /// profile `profile`.
    fn command_for_profile(&self, profile: Option<&str>, subcommand: &str) -> Command {
        let mut command = Command::new(std::env::var_os("CARGO").unwrap_or_else(|| "cargo".into()));
        for (name, _) in std::env::vars_os() {
            let name = name.to_string_lossy();
            if name.starts_with("CARGO_PKG_") || name.starts_with("CARGO_MANIFEST_") || name.starts_with("CARGO_BIN_") {
                command.env_remove(&*name);
            }
        }
        if let Some((quick_build, profile)) = self.quick_build.as_ref().zip(profile) {
            quick_build.apply(&mut command, profile);
        }
        command.arg(subcommand).current_dir(&self.root).env("CARGO_TARGET_DIR", &self.target).stdin(Stdio::null());
        command.envs(self.compilers.iter().cloned());
        command
    }

    /// Returns the cargo command for the given kind of build. The command prints JSON messages for [`parse_artifacts`].
    pub fn build_command(&self, build: Build) -> Command {
        let mut command = self.command("build");
        command.args(SELECTION).arg("--locked");
        match build {
            Build::Product => command.args(["--bins", "--tests"]),
            // Also build one small test, because dev-dependencies affect which features cargo enables in third-party
            // crates. Without a test, the features would differ from those of `Build::Product`, and cargo would build
            // many crates twice.
            Build::Faults => {
                command.args(["--bin", "conclave", "--test", SMALLEST_TEST, "--features", "conclave-cli/faults"])
            }
        };
        command.args(["--message-format", "json-render-diagnostics"]);
        command
    }

    /// Returns a `cargo <subcommand>` command for the simulation, with its own flags, profile and target directory.
    pub fn simulation(&self, subcommand: &str) -> Command {
        let mut command = self.command_for_profile(Some("simulation"), subcommand);
        command.args(["--profile", "simulation", "-p", SIMULATION, "--features", "inject", "--locked"]);
        command.env("RUSTFLAGS", SIMULATION_FLAGS).env("CARGO_TARGET_DIR", self.simulation_target_directory());
        command
    }

    /// Returns the path at which a simulation binary is built.
    pub fn simulation_binary_path(&self, name: &str) -> PathBuf {
        self.simulation_target_directory().join("simulation").join(name)
    }

    fn simulation_target_directory(&self) -> PathBuf {
        self.target.with_file_name("simulation")
    }

    /// Copies the fault-injection binary to `conclave-faults`, because the normal build overwrites the original file.
    pub fn copy_fault_injection_binary(&self, faults: &Artifacts) -> Result<PathBuf> {
        let built = faults.binary("conclave").context("the build made no binary `conclave`")?;
        let (aside, next) = (built.with_file_name("conclave-faults"), built.with_file_name("conclave-faults.next"));
        // Copy to a temporary name and then rename, instead of overwriting. A process may still be running the previous
        // copy of the binary.
        std::fs::copy(built, &next).and_then(|_| std::fs::rename(&next, &aside)).context("cannot copy the binary")?;
        Ok(aside)
    }

    /// Builds the binary `conclave` and returns its path.
    pub fn build_conclave_binary(&self) -> Result<PathBuf> {
        self.build_binary("conclave")
    }

    /// Builds the binary `conclave` as it ships, with link-time optimisation, and returns its path. A quick build
    /// returns the binary that the tests use instead.
    pub fn build_shipped_binary(&self) -> Result<PathBuf> {
        if self.quick_build.is_some() {
            return self.build_conclave_binary();
        }
        let mut command = self.command("build");
        command.args(SHIPPED_BUILD);
        self.build_and_locate_binary(command, "conclave")
    }

    /// Returns the binary that `CONCLAVE_BIN` names. If that variable is not set, builds the binary that ships.
    pub fn named_or_shipped_binary(&self) -> Result<PathBuf> {
        match std::env::var_os("CONCLAVE_BIN") {
            Some(path) => PathBuf::from(path).canonicalize().context("CONCLAVE_BIN names no file"),
            None => self.build_shipped_binary(),
        }
    }

    pub fn build_binary(&self, name: &str) -> Result<PathBuf> {
        let artifacts = self.build(&["--bin", name])?;
        let found = artifacts.binaries.into_iter().find(|(binary, _)| binary == name);
        found.map(|(_, path)| path).with_context(|| format!("the build made no binary `{name}`"))
    }

    /// Builds the binary `conclave` without RocksDB, as quickly as possible, and returns its path.
    pub fn build_without_rocksdb(&self) -> Result<PathBuf> {
        let mut command = self.command("build");
        command.args(["--profile", "trial", "--locked", "--package", "conclave-cli", "--no-default-features"]);
        let artifacts = self.artifacts(command, "conclave without RocksDB")?;
        artifacts.binary("conclave").map(Path::to_owned).context("the build made no binary `conclave`")
    }

    /// Runs a build command that [`Cargo::command`] returned, and returns the path of the binary `name`.
    pub fn build_and_locate_binary(&self, build: Command, name: &str) -> Result<PathBuf> {
        let artifacts = self.artifacts(build, name)?;
        artifacts.binary(name).map(Path::to_owned).with_context(|| format!("the build made no binary `{name}`"))
    }

    /// Builds the binary `conclave` from the checkout at `source` into the folder `output`, and returns the binary's
    /// path.
    ///
    /// The build reuses this workspace's compiled third-party crates. Cargo runs from this workspace's folder, and so
    /// ignores the other checkout's cargo configuration. That configuration could change RocksDB's build settings and
    /// force a rebuild.
    pub fn build_other_checkout(&self, source: &Path, output: &Path) -> Result<PathBuf> {
        let mut command = self.command_for_profile(None, "build");
        command.args(SELECTION).args(["--locked", "--bin", "conclave", "--test", SMALLEST_TEST]);
        command.arg("--manifest-path").arg(source.join("Cargo.toml"));
        command.env("CARGO_BUILD_BUILD_DIR", &self.target).env("CARGO_TARGET_DIR", output);
        // Both checkouts share one build directory, where their crates would overwrite each other's files. Setting a
        // compiler wrapper, even the no-op `env`, makes cargo choose different file names for the other checkout's
        // workspace crates.
        command.env("RUSTC_WORKSPACE_WRAPPER", "env");
        let artifacts = self.artifacts(command, &source.display().to_string())?;
        artifacts.binary("conclave").map(Path::to_owned).context("the build made no binary `conclave`")
    }

    /// Builds the benchmark that compares Conclave with other systems, and returns the path of its binary.
    pub fn build_comparison_benchmark(&self) -> Result<PathBuf> {
        let mut command = self.command("build");
        command.args(["--release", "--locked", "-p", COMPARISON]);
        let found = self.artifacts(command, COMPARISON)?.binaries.into_iter().find(|(binary, _)| binary == COMPARISON);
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
        // Always build one test too, because dev-dependencies affect which features cargo enables. Every xtask command
        // then enables the same features, so cargo compiles each crate only once (see [`Build::Faults`]).
        command.args(SELECTION).args(["--test", SMALLEST_TEST]).args(what);
        self.artifacts(command, &what.join(" "))
    }

    /// Runs a build and returns the executables that it produced.
    fn artifacts(&self, mut command: Command, what: &str) -> Result<Artifacts> {
        command.args(["--message-format", "json-render-diagnostics"]).stderr(Stdio::inherit());
        let output = command.output().context("cannot run cargo")?;
        self.remember()?;
        if !output.status.success() {
            bail!("{what} does not build");
        }
        Ok(parse_artifacts(&String::from_utf8_lossy(&output.stdout)))
    }

    /// Returns the folder for tools that are built from other projects' sources.
    pub fn tools(&self) -> PathBuf {
        tools_folder_beside_target(&self.target)
    }

    /// Returns the output folder for release archives and packages.
    pub fn packages(&self) -> PathBuf {
        self.target.join("packages")
    }

    /// Returns the `cargo metadata` output for the workspace and all its dependencies.
    pub fn metadata(&self) -> Result<Value> {
        let mut command = self.command("metadata");
        let output = command.args(["--format-version", "1", "--locked"]).stderr(Stdio::inherit()).output()?;
        if !output.status.success() {
            bail!("cargo metadata failed");
        }
        serde_json::from_slice(&output.stdout).context("cannot read what cargo metadata wrote")
    }
}

fn tools_folder_beside_target(target: &Path) -> PathBuf {
    target.with_file_name("tools")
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
        } else if is_binary_target(&message["target"]["kind"]) {
            artifacts.binaries.push((target, path));
        }
    }
    artifacts
}

fn is_binary_target(kinds: &Value) -> bool {
    kinds.as_array().is_some_and(|kinds| kinds.iter().any(|kind| kind == "bin"))
}

/// Extracts the package name from an id such as `path+file:///src/crates/base/types#conclave-types@0.1.0`. Cargo omits the
/// name if it equals the folder name.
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
{"reason":"compiler-artifact","package_id":"path+file:///src/crates/base/types#conclave-types@0.1.0","manifest_path":"/src/crates/base/types/Cargo.toml","target":{"kind":["lib"],"name":"conclave_types"},"profile":{"test":true},"executable":"/t/release/deps/conclave_types-1"}
{"reason":"compiler-artifact","package_id":"path+file:///src/crates/base/types#conclave-types@0.1.0","manifest_path":"/src/crates/base/types/Cargo.toml","target":{"kind":["lib"],"name":"conclave_types"},"profile":{"test":false},"executable":null}
{"reason":"compiler-artifact","package_id":"path+file:///src/crates/programs/cli#conclave-cli@0.1.0","manifest_path":"/src/crates/programs/cli/Cargo.toml","target":{"kind":["bin"],"name":"conclave"},"profile":{"test":false},"executable":"/t/release/conclave"}
{"reason":"compiler-artifact","package_id":"registry+x#serde@1","manifest_path":"/r/Cargo.toml","target":{"kind":["custom-build"],"name":"build-script-build"},"profile":{"test":false},"executable":"/t/build"}
{"reason":"build-finished","success":true}
not json
"##;

    #[test]
    fn parse_artifacts_separates_tests_from_binaries_and_skips_build_scripts() {
        let artifacts = parse_artifacts(MESSAGES);
        assert_eq!(artifacts.binaries, [("conclave".to_owned(), PathBuf::from("/t/release/conclave"))]);
        assert_eq!(artifacts.tests.len(), 1);
        assert_eq!(artifacts.tests[0].package, "conclave-types");
        assert_eq!(artifacts.tests[0].package_root, Path::new("/src/crates/base/types"));
    }

    #[test]
    fn package_name_selects_between_test_executables_with_the_same_name() {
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
    fn package_name_is_the_folder_name_if_the_package_id_has_no_name() {
        assert_eq!(package_name("path+file:///src/conclave-tests#0.1.0"), "conclave-tests");
        assert_eq!(package_name("path+file:///src/tests#conclave-tests@0.1.0"), "conclave-tests");
    }
}
