//! Two xtask commands: `ci` runs the checks without changing any file, and `fix` applies automatic fixes.

use std::process::ExitCode;

use anyhow::{Context, Result};

use crate::cargo::{Cargo, SELECTION};
use crate::programs::CARGO_DENY;
use crate::{deny, layering, links, prose, sizes};

/// Environment variable that makes golden tests rewrite their expected files.
const REWRITE: &str = "CONCLAVE_REWRITE";

/// One check that is a cargo command.
struct Check {
    name: &'static str,
    subcommand: &'static str,
    arguments: &'static [&'static str],
    environment: &'static [(&'static str, &'static str)],
}

const CHECKS: [Check; 5] = [
    Check { name: "format", subcommand: "fmt", arguments: &["--all", "--check"], environment: &[] },
    Check {
        name: "lints",
        subcommand: "clippy",
        arguments: &["--release", "--workspace", "--locked", "--all-targets", "--", "-D", "warnings"],
        environment: &[],
    },
    Check {
        name: "conclave without RocksDB",
        subcommand: "check",
        arguments: &["--profile", "trial", "--locked", "--package", "conclave-cli", "--no-default-features"],
        environment: &[],
    },
    Check {
        name: "documentation",
        subcommand: "doc",
        arguments: &["--release", "--workspace", "--locked", "--no-deps", "--keep-going", "--document-private-items"],
        environment: &[("RUSTDOCFLAGS", "-D warnings")],
    },
    Check { name: "golden files", subcommand: "test", arguments: &GOLDEN, environment: &[] },
];

/// Cargo arguments for the golden-file tests, which compare generated output with committed files: the API descriptor,
/// the sample configuration and the reference pages. The arguments select the same packages as all other `xtask`
/// commands, because with a different selection cargo would rebuild dependencies.
const GOLDEN: [&str; 12] = [
    SELECTION[0],
    SELECTION[1],
    SELECTION[2],
    SELECTION[3],
    SELECTION[4],
    SELECTION[5],
    "--locked",
    "--",
    "descriptor",
    "sample_configuration",
    "reference_matches",
    "page_is_up_to_date",
];

pub fn check(cargo: &Cargo) -> Result<ExitCode> {
    let mut failed = Vec::new();
    for (name, found) in [("layering", layering::check(cargo)?), ("links", links::broken(cargo.root())?)] {
        println!("== {name}");
        found.iter().for_each(|line| println!("{line}"));
        if !found.is_empty() {
            failed.push(name);
        }
    }
    println!("== {}", deny::CHECK_NAME);
    let rules_hold = CARGO_DENY.installed(&cargo.tools()).and_then(|program| deny::rules_hold(cargo, &program));
    if !rules_hold.inspect_err(|error| println!("{error:#}")).unwrap_or(false) {
        failed.push(deny::CHECK_NAME);
    }
    for check in &CHECKS {
        println!("== {}", check.name);
        let mut command = cargo.command(check.subcommand);
        command.args(check.arguments).envs(check.environment.iter().copied()).env_remove(REWRITE);
        if !command.status().with_context(|| format!("cannot run cargo {}", check.subcommand))?.success() {
            failed.push(check.name);
        }
    }
    cargo.remember()?;
    for (file, lines) in sizes::files_over_line_limit(cargo.root())? {
        println!("hint: {} has {lines} lines; consider splitting it", file.display());
    }
    for hint in prose::hints::hints(&prose::sources(cargo.root())?) {
        println!("hint: {hint}");
    }
    if failed.is_empty() {
        println!("all checks passed");
        return Ok(ExitCode::SUCCESS);
    }
    println!("failed: {}", failed.join("../.."));
    Ok(ExitCode::FAILURE)
}

pub fn fix(cargo: &Cargo) -> Result<ExitCode> {
    let clippy = ["--fix", "--allow-dirty", "--allow-staged", "--release", "--workspace", "--all-targets"];
    let steps: [(&str, &[&str]); 3] = [("clippy", &clippy), ("fmt", &["--all"]), ("test", &GOLDEN)];
    let mut success = true;
    for (subcommand, arguments) in steps {
        let mut command = cargo.command(subcommand);
        command.args(arguments).env(REWRITE, "1");
        success &= command.status().with_context(|| format!("cannot run cargo {subcommand}"))?.success();
    }
    cargo.remember()?;
    Ok(if success { ExitCode::SUCCESS } else { ExitCode::FAILURE })
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use super::*;
    use crate::sizes::files_under;

    #[test]
    fn xtask_fix_runs_every_test_file_that_regenerates_a_golden_file() {
        let crates = Path::new(&std::env::var("CARGO_MANIFEST_DIR").unwrap()).join("../..");
        let filters: Vec<&str> = GOLDEN.into_iter().skip_while(|argument| *argument != "--").skip(1).collect();
        let mut checked = 0;
        for file in files_under(&crates, &["rs"]).unwrap() {
            let text = std::fs::read_to_string(&file).unwrap();
            if text.contains(REWRITE) && !file.ends_with("xtask/src/checks.rs") {
                let mut functions = text.lines().filter(|line| line.trim_start().starts_with("fn "));
                let is_selected = functions.any(|line| filters.iter().any(|filter| line.contains(filter)));
                assert!(is_selected, "`cargo xtask fix` runs no test of {}", file.display());
                checked += 1;
            }
        }
        assert!(checked > 0);
    }
}
