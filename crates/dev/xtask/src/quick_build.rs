//! The quick build, which tests, checks, the simulation and `cargo xtask dev` share.
//!
//! It uses the profile `quick` of `.cargo/config.toml`, and a prebuilt RocksDB where one can be installed. Invariant:
//! all its commands have the same compiler flags and select the package of [`features`]. Cargo then compiles each crate
//! only once, whichever other packages are selected.

use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context, Result};

use crate::cargo::{Artifacts, Cargo};
use crate::engine::{self, WITH_ENGINE};
use crate::programs::{NEXTEST, ROCKSDB};
use crate::{checkout, features, wrapper};

const PROFILE: &str = "quick";
/// Compiles in the crash points and planted bugs, which do nothing until a variable selects one.
const WITH_FAULTS: &str = "--features=conclave-features/faults";
/// Targets of the test run.
pub const ALL_TESTS: [&str; 1] = ["--tests"];
/// The package of the binary `conclave`.
pub const CLI: &str = "conclave-cli";
/// Compiler flags that make the simulation deterministic: Tokio accepts a seed, and randomness comes from a function
/// that the simulation can replace.
pub const SIMULATION_FLAGS: [&str; 2] = ["--cfg=tokio_unstable", "--cfg=getrandom_backend=\"linux_getrandom\""];

/// Wrapper around the compiler that builds test executables without optimisation. A cargo profile cannot do this,
/// because it gives a crate's library and its tests the same settings. Without optimisation, the compiler would turn
/// debug assertions on by default, so the wrapper turns them off. That flag comes before cargo's flags, so that a
/// profile can still turn them on.
///
/// Clippy compiles the test executables. They contain all code of their crates, so no second pass has to lint it.
///
/// Outside CI, it compiles unoptimised code incrementally. Cargo does not see that, so CI and other runs share their
/// results. Optimised code would run more slowly in the small units that this needs.
///
/// The script needs bash, because cargo sets environment variables with a hyphen in their name, and Debian's `sh` would
/// drop them.
const WRAPPER: &str = r#"#!/usr/bin/env bash
compiler=$1
shift
for argument; do
    case $argument in
        --test) is_test=1 ;;
        opt-level=[1-3]) is_optimised=1 ;;
    esac
done
# The property tests of this crate compute for longer than they compile.
if [[ $is_test && $CARGO_PKG_NAME != conclave-placement ]]; then
    set -- -C debug-assertions=off "$@" -C opt-level=0
    is_optimised=
fi
if [[ $CONCLAVE_INCREMENTAL && $CARGO_CRATE_NAME && ! $is_optimised ]]; then
    set -- "$@" -C "incremental=$CONCLAVE_INCREMENTAL" -C codegen-units=256
fi
[[ $is_test && $compiler = *rustc ]] && exec clippy-driver "$compiler" "$@"
exec "$compiler" "$@"
"#;

/// The packages whose targets a command builds.
#[derive(Debug, PartialEq, Eq)]
pub enum Packages {
    All,
    AllBut(&'static [&'static str]),
    Only(Vec<String>),
}

impl Packages {
    pub fn one(name: &str) -> Packages {
        Packages::Only(vec![name.to_owned()])
    }

    pub fn include(&self, package: &str) -> bool {
        match self {
            Packages::All => true,
            Packages::AllBut(names) => !names.contains(&package),
            Packages::Only(names) => names.iter().any(|name| name == package),
        }
    }

    fn arguments(&self) -> Vec<&str> {
        let mut arguments = vec!["--locked", WITH_FAULTS];
        match self {
            Packages::All => arguments.push("--workspace"),
            Packages::AllBut(names) => {
                arguments.push("--workspace");
                arguments.extend(names.iter().flat_map(|name| ["--exclude", name]));
            }
            Packages::Only(names) => {
                let names = names.iter().map(String::as_str).chain([features::PACKAGE]);
                arguments.extend(names.flat_map(|name| ["--package", name]));
            }
        }
        arguments
    }

    fn engine_feature(&self) -> Option<&str> {
        self.include(engine::BINARY).then_some(WITH_ENGINE)
    }
}

pub struct QuickBuild {
    pub cargo: Cargo,
    wrapper: PathBuf,
    /// Folder of the prebuilt library, or `None` if cargo compiles RocksDB.
    rocksdb: Option<PathBuf>,
}

impl QuickBuild {
    pub fn set_up(cargo: Cargo) -> Result<QuickBuild> {
        let wrapper = wrapper::install(&cargo.tools(), "rustc-with-linted-tests", WRAPPER)?;
        let prebuilt = ROCKSDB.installed(&cargo.tools()).inspect_err(|error| {
            eprintln!("RocksDB is compiled from source, which makes the first build much longer: {error:#}");
        });
        Ok(QuickBuild { cargo, wrapper, rocksdb: prebuilt.ok().map(|folder| folder.join("lib")) })
    }

    /// Returns a `cargo <subcommand>` command for `packages`.
    pub fn command(&self, subcommand: &str, packages: &Packages) -> Command {
        let mut command = self.command_without_packages(subcommand);
        command.args(packages.arguments());
        command
    }

    pub fn command_without_packages(&self, subcommand: &str) -> Command {
        let mut command = self.with_environment(self.cargo.command(subcommand));
        command.args(["--profile", PROFILE]);
        command
    }

    /// Returns the command `cargo nextest <verb>` for the tests in `targets`, and installs that program if needed.
    pub fn nextest(&self, verb: &str, packages: &Packages, targets: &[&str]) -> Result<Command> {
        let program = NEXTEST.installed_or_built(&self.cargo)?;
        let mut command = self.with_environment(self.cargo.with_environment(program));
        // `#[ignore]` must not hide a test.
        command.args(["nextest", verb, "--run-ignored=all", "--cargo-profile", PROFILE]);
        command.args(packages.arguments()).args(packages.engine_feature()).args(targets);
        // The setup scripts call this program.
        let own_folder = std::env::current_exe()?.parent().context("xtask is in no folder")?.to_owned();
        let path = std::env::var_os("PATH").unwrap_or_default();
        command.env("PATH", std::env::join_paths(std::env::split_paths(&path).chain([own_folder]))?);
        command.env(checkout::ROOT_VARIABLE, self.cargo.root());
        Ok(command)
    }

    /// Builds the given targets of the workspace.
    pub fn build_for_tests(&self, targets: &[&str]) -> Result<Artifacts> {
        self.cargo.artifacts(self.test_command(&Packages::All, targets), "the workspace")
    }

    /// Returns the command that builds the given targets, which may include the engine.
    pub fn test_command(&self, packages: &Packages, targets: &[&str]) -> Command {
        let mut command = self.command("build", packages);
        command.arg("--keep-going").args(packages.engine_feature()).args(targets);
        command
    }

    /// Builds `conclave`, and returns the path of a link to it that test runs do not replace.
    pub fn build_conclave(&self) -> Result<PathBuf> {
        let mut command = self.test_command(&Packages::one(CLI), &["--bin=conclave"]);
        self.cargo.separate_output(&mut command, "dev");
        self.cargo.build_and_locate_binary(command, "conclave")
    }

    fn with_environment(&self, mut command: Command) -> Command {
        command.env("RUSTC_WORKSPACE_WRAPPER", &self.wrapper);
        command.env("CARGO_ENCODED_RUSTFLAGS", compiler_flags(self.rocksdb.as_deref()));
        match std::env::var("CARGO_INCREMENTAL").as_deref() {
            // The compiler reuses only whole units, so they must be small.
            Ok("1") => command.env("CARGO_PROFILE_QUICK_CODEGEN_UNITS", "256"),
            Ok(_) => &mut command,
            Err(_) => command.env("CONCLAVE_INCREMENTAL", self.cargo.target().join(PROFILE).join("incremental")),
        };
        command.envs(self.rocksdb.iter().map(|folder| ("ROCKSDB_LIB_DIR", folder)));
        command
    }
}

fn compiler_flags(rocksdb: Option<&Path>) -> String {
    let mut flags = SIMULATION_FLAGS.map(str::to_owned).to_vec();
    // `.cargo/config.toml` explains why the profile does not set this.
    flags.push("-Clto=off".to_owned());
    // The path is linked in, because some suites start the binary with an empty environment.
    flags.extend(rocksdb.map(|folder| format!("-Clink-arg=-Wl,-rpath,{}", folder.display())));
    flags.join("\x1f")
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the arguments that the compiler wrapper script passes on to the compiler when the script is called with
    /// `arguments`.
    fn forwarded_compiler_arguments(arguments: &[&str]) -> String {
        forwarded_with_cache("", arguments)
    }

    fn forwarded_with_cache(cache: &str, arguments: &[&str]) -> String {
        let mut wrapper = Command::new("bash");
        wrapper.envs([("CONCLAVE_INCREMENTAL", cache), ("CARGO_CRATE_NAME", "any")]);
        let output = wrapper.args(["-c", WRAPPER, "wrapper", "echo"]).args(arguments).output().unwrap();
        String::from_utf8(output.stdout).unwrap().trim_end().to_owned()
    }

    #[test]
    fn wrapper_compiles_only_unoptimised_code_incrementally() {
        let is_incremental = |arguments| forwarded_with_cache("/cache", arguments).contains("-C incremental=/cache");
        assert!(is_incremental(&["lib.rs"]));
        assert!(is_incremental(&["lib.rs", "-C", "opt-level=1", "--test"]));
        assert!(!is_incremental(&["lib.rs", "-C", "opt-level=1"]));
    }

    #[test]
    fn crates_have_the_same_features_with_one_package_as_with_the_workspace() {
        let resolved = |packages: Packages| {
            let mut tree = Command::new(std::env::var_os("CARGO").unwrap_or_else(|| "cargo".into()));
            tree.args(["tree", "--prefix=none", "--format={p} {f}"]).args(packages.arguments());
            let output = tree.output().unwrap();
            assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
            let text = String::from_utf8(output.stdout).unwrap().replace(" (*)", "");
            text.lines().map(str::to_owned).collect::<std::collections::BTreeSet<_>>()
        };
        let (one, all) = (resolved(Packages::one("conclave-schedules")), resolved(Packages::All));
        assert!(one.iter().any(|line| line.starts_with("tokio ")));
        assert_eq!(Vec::from_iter(one.difference(&all)), Vec::<&String>::new());
    }

    #[test]
    fn wrapper_lowers_the_optimisation_of_test_executables_only() {
        assert_eq!(forwarded_compiler_arguments(&["lib.rs", "-Copt-level=1"]), "lib.rs -Copt-level=1");
        assert_eq!(forwarded_compiler_arguments(&["a --test b.rs"]), "a --test b.rs");
        assert_eq!(
            forwarded_compiler_arguments(&["lib.rs", "--test", "-Copt-level=1"]),
            "-C debug-assertions=off lib.rs --test -Copt-level=1 -C opt-level=0"
        );
    }
}
