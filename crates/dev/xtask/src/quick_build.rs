//! The quick build, which tests, checks, the simulation and `cargo xtask dev` share.
//!
//! It uses the profile `quick` of `.cargo/config.toml`, and a prebuilt RocksDB where one can be installed. Invariant:
//! all its commands have the same compiler flags and select the whole workspace with its dev-dependencies. Cargo then
//! enables the same features in each third-party crate, and compiles that crate only once.

use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::Result;

use crate::cargo::{Artifacts, Cargo};
use crate::engine::WITH_ENGINE;
use crate::programs::{NEXTEST, ROCKSDB};
use crate::wrapper;

const PROFILE: &str = "quick";
const SELECTION: [&str; 2] = ["--workspace", "--locked"];
/// Enables crash points and planted bugs.
pub const WITH_FAULTS: &str = "--features=conclave-cli/faults,conclave-simulation/inject";
/// Selects one small example, which makes cargo take dev-dependencies into account in a build without tests.
pub const WITH_DEV_DEPENDENCIES: &str = "--example=cost";
/// Targets of the test run.
pub const ALL_TESTS: [&str; 2] = ["--bins", "--tests"];
/// Compiler flags that make the simulation deterministic: Tokio accepts a seed, and randomness comes from a function
/// that the simulation can replace.
const SIMULATION_FLAGS: [&str; 2] = ["--cfg=tokio_unstable", "--cfg=getrandom_backend=\"linux_getrandom\""];

/// Wrapper around the compiler that builds test executables without optimisation. A cargo profile cannot do this,
/// because it gives a crate's library and its tests the same settings. Without optimisation, the compiler would turn
/// debug assertions on by default, so the wrapper turns them off. That flag comes before cargo's flags, so that a
/// profile can still turn them on.
///
/// Clippy compiles the test executables. They contain all code of their crates, so no second pass has to lint it.
///
/// The script needs bash, because cargo sets environment variables with a hyphen in their name, and Debian's `sh` would
/// drop them.
const WRAPPER: &str = r#"#!/usr/bin/env bash
compiler=$1
shift
for argument; do
    [ "$argument" = --test ] || continue
    # The property tests of this crate compute for longer than they compile.
    [ "$CARGO_PKG_NAME" = conclave-placement ] || set -- -C debug-assertions=off "$@" -C opt-level=0
    [[ $compiler = *rustc ]] && exec clippy-driver "$compiler" "$@"
    break
done
exec "$compiler" "$@"
"#;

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

    /// Returns a `cargo <subcommand>` command for the whole workspace.
    pub fn command(&self, subcommand: &str) -> Command {
        let mut command = self.with_environment(self.cargo.command(subcommand));
        command.args(["--profile", PROFILE]).args(SELECTION);
        command
    }

    /// Returns the command that runs all tests with cargo-nextest, and installs that program if needed.
    pub fn nextest(&self) -> Result<Command> {
        let program = NEXTEST.installed_or_built(&self.cargo)?;
        let mut command = self.with_environment(self.cargo.with_environment(program));
        command.args(["nextest", "run", "--cargo-profile", PROFILE, WITH_FAULTS, WITH_ENGINE]);
        command.args(SELECTION).args(ALL_TESTS);
        Ok(command)
    }

    /// Builds the given targets with fault injection.
    pub fn build_for_tests(&self, targets: &[&str]) -> Result<Artifacts> {
        self.cargo.artifacts(self.test_command(targets), "the workspace")
    }

    /// Returns the command that builds the given targets with fault injection.
    pub fn test_command(&self, targets: &[&str]) -> Command {
        let mut command = self.command("build");
        command.args([WITH_FAULTS, WITH_ENGINE, WITH_DEV_DEPENDENCIES]).args(targets);
        command
    }

    /// Returns the command that builds `conclave` without fault injection.
    pub fn conclave_command(&self) -> Command {
        let mut command = self.command("build");
        command.args(["--bin=conclave", WITH_DEV_DEPENDENCIES]);
        command
    }

    /// Builds `conclave` without fault injection, and returns its path.
    pub fn build_conclave(&self) -> Result<PathBuf> {
        let mut command = self.conclave_command();
        self.cargo.separate_output(&mut command, "dev");
        self.cargo.build_and_locate_binary(command, "conclave")
    }

    fn with_environment(&self, mut command: Command) -> Command {
        command.env("RUSTC_WORKSPACE_WRAPPER", &self.wrapper);
        command.env("CARGO_ENCODED_RUSTFLAGS", compiler_flags(self.rocksdb.as_deref()));
        if std::env::var_os("CARGO_INCREMENTAL").is_some_and(|value| value == "1") {
            // The compiler reuses only whole units, so they must be small.
            command.env("CARGO_PROFILE_QUICK_CODEGEN_UNITS", "256");
        }
        command.envs(self.rocksdb.iter().map(|folder| ("ROCKSDB_LIB_DIR", folder)));
        command
    }
}

fn compiler_flags(rocksdb: Option<&Path>) -> String {
    let mut flags = SIMULATION_FLAGS.map(str::to_owned).to_vec();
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
        let output = Command::new("bash").args(["-c", WRAPPER, "wrapper", "echo"]).args(arguments).output().unwrap();
        String::from_utf8(output.stdout).unwrap().trim_end().to_owned()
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
