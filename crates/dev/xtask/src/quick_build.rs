//! Makes builds faster and the built code slower. Meant for a machine that builds everything only once and then runs
//! the tests.
//!
//! Workspace crates get little or no optimisation and no debug information, and test executables get no optimisation.
//! Third-party crates keep their settings, so they need no rebuild.

use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::Result;

use crate::cargo::SUITES;
use crate::{layering, wrapper};

/// Environment variable that turns on the quick build, which compiles the workspace's crates with little or no
/// optimisation.
const VARIABLE: &str = "CONCLAVE_QUICK_BUILD";
/// Crates whose code mostly waits for other processes and need not be fast. The quick build does not optimise them at
/// all.
const WAITING: [&str; 7] = [
    "conclave-bench",
    "conclave-cli",
    "conclave-fuzz",
    "conclave-mesh",
    "conclave-mesh-cli",
    "conclave-testkit",
    SUITES,
];

/// Wrapper around the compiler that builds test executables without optimisation. A cargo profile cannot do this,
/// because it gives a crate's library and its tests the same settings. Without optimisation, the compiler would turn
/// debug assertions on by default, so the wrapper turns them off. That flag comes before cargo's flags, so that a
/// profile can still turn them on.
///
/// The script needs bash, because cargo sets environment variables with a hyphen in their name, and Debian's `sh` would
/// drop them.
const WRAPPER: &str = r#"#!/usr/bin/env bash
compiler=$1
shift
for argument; do
    [ "$argument" = --test ] && exec "$compiler" -C debug-assertions=off "$@" -C opt-level=0
done
exec "$compiler" "$@"
"#;

#[derive(Debug)]
pub struct QuickBuild {
    wrapper: PathBuf,
}

impl QuickBuild {
    /// Sets up a build with little optimisation, which compiles faster. Returns `None` unless `CONCLAVE_QUICK_BUILD` is
    /// set.
    pub fn set_up_if_enabled(tools: &Path) -> Result<Option<QuickBuild>> {
        if std::env::var_os(VARIABLE).is_none() {
            return Ok(None);
        }
        Ok(Some(QuickBuild { wrapper: wrapper::install(tools, "rustc-with-unoptimised-tests", WRAPPER)? }))
    }

    /// Adds options to `cargo` that lower the optimisation level of `profile`. Call this before adding cargo's
    /// subcommand. The options name each workspace crate, because a profile-wide setting would also apply to
    /// third-party crates.
    pub fn apply(&self, cargo: &mut Command, profile: &str) {
        for name in layering::names() {
            let level = if WAITING.contains(&name) { 0 } else { 1 };
            let package = format!("profile.{profile}.package.{name}");
            cargo.arg("--config").arg(format!("{package}.opt-level={level}"));
            cargo.arg("--config").arg(format!("{package}.debug=false"));
        }
        cargo.env("RUSTC_WORKSPACE_WRAPPER", &self.wrapper);
    }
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
