//! Runs cargo with the same settings for every task.
//!
//! All tasks use one target directory and one pair of C and C++ compilers, because a change of either rebuilds RocksDB.
//! This module has the optimised builds, which compile RocksDB from source. Tests, checks and `cargo xtask dev` use
//! [`crate::quick_build`].

use std::ffi::{OsStr, OsString};
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use anyhow::{Context, Result, bail};
use serde_json::Value;

use crate::{checkout, compilers, space};

pub struct Cargo {
    root: PathBuf,
    target: PathBuf,
    compilers: Vec<(&'static str, OsString)>,
}

/// Lets the compiler's allocator use huge pages, which saves CPU time in virtual machines.
const HUGE_PAGES: (&str, &str) = ("MALLOC_CONF", "thp:always,metadata_thp:always");

/// The package that benchmarks Conclave against other systems.
pub const COMPARISON: &str = "conclave-bench-compare";
pub const BENCHMARKS: &str = "conclave-bench";
/// The package of the test suites that start the `conclave` binary.
pub const SUITES: &str = "conclave-tests";
/// The test executable of the package [`SUITES`].
pub const SUITES_TARGET: &str = "suites";

/// A test executable and the package it belongs to.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TestExecutable {
    pub package: String,
    pub package_root: PathBuf,
    pub target: String,
    pub path: PathBuf,
}

impl TestExecutable {
    /// Returns a command that runs the executable in its package's folder, as cargo would.
    pub fn command(&self) -> Command {
        let mut command = Command::new(&self.path);
        command.current_dir(&self.package_root);
        command.env("CARGO_MANIFEST_DIR", &self.package_root).env("RUST_BACKTRACE", "1");
        command
    }
}

/// The executables that one build of the workspace produced.
#[derive(Debug, Default)]
pub struct Artifacts {
    pub tests: Vec<TestExecutable>,
    /// Name and path of each binary.
    pub binaries: Vec<(String, PathBuf)>,
}

impl Artifacts {
    pub fn binary(&self, name: &str) -> Result<PathBuf> {
        let found = self.binaries.iter().find(|(binary, _)| binary == name);
        found.map(|(_, path)| path.clone()).with_context(|| format!("the build made no binary `{name}`"))
    }

    /// Finds a test by package and name, because different packages may have tests with the same name.
    pub fn test(&self, package: &str, target: &str) -> Result<&TestExecutable> {
        let found = self.tests.iter().find(|test| test.package == package && test.target == target);
        found.with_context(|| format!("the build made no test `{target}` of {package}"))
    }
}

impl Cargo {
    pub fn find() -> Result<Cargo> {
        let root = checkout::root()?;
        let target = target_directory()?;
        checkout::claim(&root, &target)?;
        let compilers = compilers::variables(&tools_folder_beside_target(&target))?;
        Ok(Cargo { root, target, compilers })
    }

    /// Records in the target directory which source files were built, so that another checkout of the repository can
    /// reuse the build artifacts.
    pub fn remember(&self) -> Result<()> {
        checkout::remember(&self.root, &self.target)
    }

    /// Ensures that there is enough disk space for a full build.
    pub fn ensure_disk_space(&self) -> Result<()> {
        space::make(&self.target)
    }

    pub fn root(&self) -> &Path {
        &self.root
    }

    pub fn target(&self) -> &Path {
        &self.target
    }

    /// Returns a `cargo <subcommand>` command for the workspace, without the package variables inherited from the
    /// parent cargo.
    pub fn command(&self, subcommand: &str) -> Command {
        let mut command = self.with_environment(std::env::var_os("CARGO").unwrap_or_else(|| "cargo".into()));
        command.arg(subcommand).envs([HUGE_PAGES]);
        command
    }

    /// Returns a command for cargo, or for a program that calls cargo.
    pub fn with_environment(&self, program: impl AsRef<OsStr>) -> Command {
        let mut command = Command::new(program);
        for (name, _) in std::env::vars_os() {
            let name = name.to_string_lossy();
            if name.starts_with("CARGO_PKG_") || name.starts_with("CARGO_MANIFEST_") || name.starts_with("CARGO_BIN_") {
                command.env_remove(&*name);
            }
        }
        command.current_dir(&self.root).env("CARGO_TARGET_DIR", &self.target).stdin(Stdio::null());
        command.envs(self.compilers.iter().cloned());
        command
    }

    /// Makes `build` leave its binaries in the subfolder `name` of the target directory, where they overwrite no others.
    /// The compiled crates are still shared.
    pub fn separate_output(&self, build: &mut Command, name: &str) {
        build.env("CARGO_BUILD_BUILD_DIR", &self.target).env("CARGO_TARGET_DIR", self.target.join(name));
    }

    /// Builds the binary `conclave` without RocksDB, as quickly as possible, and returns its path.
    pub fn build_without_rocksdb(&self) -> Result<PathBuf> {
        let mut command = self.command("build");
        command.args(["--profile", "trial", "--locked", "--package", "conclave-cli", "--no-default-features"]);
        self.build_and_locate_binary(command, "conclave")
    }

    /// Runs a build command that [`Cargo::command`] returned, and returns the path of the binary `name`.
    pub fn build_and_locate_binary(&self, build: Command, name: &str) -> Result<PathBuf> {
        self.artifacts(build, name)?.binary(name)
    }

    /// Builds the load generator [`BENCHMARKS`] or [`COMPARISON`], and returns its path. Both packages are always
    /// selected, so that their dependencies get the same features and are compiled once.
    pub fn build_load_generator(&self, name: &str) -> Result<PathBuf> {
        let mut command = self.command("build");
        command.args(["--release", "--locked", "-p", BENCHMARKS, "-p", COMPARISON, "--bin", name]);
        self.build_and_locate_binary(command, name)
    }

    /// Runs a build and returns the executables that it produced.
    pub fn artifacts(&self, mut command: Command, what: &str) -> Result<Artifacts> {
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
        self.read_metadata("--locked")
    }

    /// Returns the `cargo metadata` output for the workspace's own packages. The lock file may be out of date.
    pub fn manifests(&self) -> Result<Value> {
        self.read_metadata("--no-deps")
    }

    fn read_metadata(&self, flag: &str) -> Result<Value> {
        let mut command = self.command("metadata");
        let output = command.args(["--format-version", "1", flag]).stderr(Stdio::inherit()).output()?;
        if !output.status.success() {
            bail!("cargo metadata failed");
        }
        serde_json::from_slice(&output.stdout).context("cannot read what cargo metadata wrote")
    }
}

/// Returns the folder of [`Cargo::tools`] without claiming the target directory, in which a build may be running.
pub fn tools_folder() -> Result<PathBuf> {
    Ok(tools_folder_beside_target(&target_directory()?))
}

fn tools_folder_beside_target(target: &Path) -> PathBuf {
    target.with_file_name("tools")
}

fn target_directory() -> Result<PathBuf> {
    cache_folder("CARGO_TARGET_DIR", "target")
}

/// Returns the folder that `variable` names, or else `conclave/<name>` in the user's cache.
pub fn cache_folder(variable: &str, name: &str) -> Result<PathBuf> {
    let set = |name: &str| std::env::var_os(name).filter(|value| !value.is_empty()).map(PathBuf::from);
    if let Some(folder) = set(variable) {
        return std::path::absolute(folder).with_context(|| format!("{variable} is not a path"));
    }
    let cache = set("XDG_CACHE_HOME").or_else(|| set("HOME").map(|home| home.join(".cache")));
    let cache = cache.with_context(|| format!("neither {variable}, XDG_CACHE_HOME nor HOME is set"))?;
    Ok(cache.join("conclave").join(name))
}

/// Reads the lines that cargo writes with `--message-format json`.
fn parse_artifacts(lines: &str) -> Artifacts {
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

/// Extracts the package name from an id such as `path+file:///src/crates/base/types#conclave-types@0.1.0`. Cargo omits
/// the name if it equals the folder name.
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
            Artifacts { tests: vec![test("conclave-storage-rocksdb"), test(SUITES)], ..Artifacts::default() };
        assert_eq!(artifacts.test(SUITES, "damage").unwrap(), &test(SUITES));
    }

    #[test]
    fn package_name_is_the_folder_name_if_the_package_id_has_no_name() {
        assert_eq!(package_name("path+file:///src/conclave-tests#0.1.0"), "conclave-tests");
        assert_eq!(package_name("path+file:///src/tests#conclave-tests@0.1.0"), "conclave-tests");
    }
}
