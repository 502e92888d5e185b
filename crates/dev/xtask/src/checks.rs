//! The checks of the source code, and `cargo xtask fix`, which repairs what it can of their findings.

use std::process::{Command, ExitCode, Stdio};

use anyhow::{Context, Result};
use serde_json::Value;

use crate::cargo::Cargo;
use crate::packages::{LINTERS, MCP, PYTHON_LIBRARY};
use crate::programs::CARGO_MACHETE;
use crate::quick_build::{ALL_TESTS, CLI, Packages, QuickBuild};
use crate::steps::Steps;
use crate::tally::Tally;
use crate::{deny, features, layering, links, sizes};

/// Environment variable that makes golden tests rewrite their expected files.
const REWRITE: &str = "CONCLAVE_REWRITE";
/// Filters for the golden tests, which compare generated output with committed files: the API descriptor, the sample
/// configuration and the reference pages.
const GOLDEN: [&str; 4] = ["descriptor", "sample_configuration", "reference_matches", "page_is_up_to_date"];
/// The binaries whose packages have no library. Other binaries would overwrite the pages of a library of their name.
const DOCUMENTED_BINARIES: [&str; 3] = ["--bin=conclave", "--bin=conclave-bench-compare", "--bin=conclave-xtask"];
/// Names of the checks in [`of_other_builds`].
pub const OF_OTHER_BUILDS: [&str; 4] =
    ["clippy on examples", "rustdoc", "conclave without RocksDB", "examples in doc comments"];

/// Runs all checks, the fastest first, and changes no file. The checks that compile run only if the others pass.
pub fn run(build: &QuickBuild, steps: &mut Steps) -> Result<()> {
    of_sources(&build.cargo, steps)?;
    of_scripts(&build.cargo, steps)?;
    if steps.have_failed() {
        return Ok(());
    }
    of_test_build(build, &Packages::All, steps)?;
    of_other_builds(build, steps)
}

/// Runs the checks that take seconds.
pub fn of_sources(cargo: &Cargo, steps: &mut Steps) -> Result<()> {
    for (file, lines) in sizes::files_over_line_limit(cargo.root())? {
        println!("hint: {} has {lines} lines; consider splitting it", file.display());
    }
    steps.check("links", || links::broken(cargo.root()).map(print_findings));
    steps.check("rustfmt", || succeeds(cargo.command("fmt").args(["--all", "--check"])));
    steps.check("layering", || layering::check(cargo).map(print_findings));
    steps.check("bans, licences and sources of third-party crates", || deny::rules_hold(cargo));
    steps.check("features of third-party crates", || features::check(cargo).map(print_findings));
    steps.check("unused dependencies", || uses_all_dependencies(cargo));
    Ok(())
}

/// Runs cargo-machete on every package except that of [`features`], which has no code.
fn uses_all_dependencies(cargo: &Cargo) -> Result<bool> {
    let manifests = cargo.manifests()?;
    let packages = manifests["packages"].as_array().into_iter().flatten();
    let packages = packages.filter(|package| package["name"] != features::PACKAGE);
    let mut machete = Command::new(CARGO_MACHETE.installed_or_built(cargo)?);
    // With this variable, it would take its first argument for the name of a subcommand of cargo.
    machete.env_remove("CARGO").args(packages.filter_map(|package| package["manifest_path"].as_str()));
    let output = machete.output().context("cannot run cargo-machete")?;
    if !output.status.success() {
        let text = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();
        text.lines().filter(|line| !line.ends_with("Good job!")).for_each(|line| println!("{line}"));
    }
    Ok(output.status.success())
}

/// Fails if the quick build has warnings, which include clippy's. Cargo repeats them for crates that are up to date.
pub fn of_test_build(build: &QuickBuild, packages: &Packages, steps: &mut Steps) -> Result<()> {
    steps.check("building the tests without warnings", || {
        let mut command = build.test_command(packages, &ALL_TESTS);
        let output = command.arg("--message-format=json").stderr(Stdio::inherit()).output()?;
        Ok(print_findings(diagnostics(&String::from_utf8_lossy(&output.stdout))) && output.status.success())
    });
    build.cargo.remember()
}

/// Returns the text of each warning and error in cargo's JSON messages.
fn diagnostics(messages: &str) -> Vec<String> {
    let messages = messages.lines().filter_map(|line| serde_json::from_str::<Value>(line).ok());
    messages.filter_map(|message| message["message"]["rendered"].as_str().map(str::to_owned)).collect()
}

/// Runs the checks that compile the workspace and its third-party crates a second time.
pub fn of_other_builds(build: &QuickBuild, steps: &mut Steps) -> Result<()> {
    let [examples, rustdoc, without_rocksdb, doc_examples] = OF_OTHER_BUILDS;
    let on_all = |subcommand| build.command(subcommand, &Packages::All);
    steps.check(examples, || succeeds(on_all("clippy").args(["--examples", "--", "-Dwarnings"])));
    steps.check(rustdoc, || {
        let mut rustdoc = on_all("doc");
        rustdoc.args(["--lib", "--no-deps", "--document-private-items"]).args(DOCUMENTED_BINARIES);
        succeeds(rustdoc.arg("--keep-going").env("RUSTDOCFLAGS", "-Dwarnings"))
    });
    steps.check(without_rocksdb, || succeeds(build.command("check", &Packages::one(CLI)).arg("--no-default-features")));
    let mut doctests = on_all("test");
    doctests.args(["--doc", "--quiet"]);
    steps.counted(doc_examples, doctests)?;
    build.cargo.remember()
}

/// Runs the linters and type checkers for Python, TypeScript, JavaScript and shell, and the test of their runner.
pub fn of_scripts(cargo: &Cargo, steps: &mut Steps) -> Result<()> {
    let install = || [&LINTERS, &MCP, &PYTHON_LIBRARY].map(|pins| pins.found(cargo.root(), &cargo.tools()));
    let [Some(linters), Some(mcp), Some(library)] = steps.timed("installing the linters", install) else {
        println!("skipped: linters of scripts: they need Node and npm");
        steps.record("linters of scripts", Tally::ONE_SKIPPED);
        return Ok(());
    };
    for (name, script) in
        [("linters of scripts", "tests/lint/run.py"), ("test of the linters", "tests/lint/test_run.py")]
    {
        let mut command = Command::new(linters.join("venv/bin/python3"));
        command.args(["-B", script]).arg(&linters).env(MCP.variable, &mcp).current_dir(cargo.root());
        command.env(PYTHON_LIBRARY.variable, &library);
        steps.counted(name, command)?;
    }
    Ok(())
}

/// Prints the findings, and returns true if there are none.
fn print_findings(findings: Vec<String>) -> bool {
    findings.iter().for_each(|finding| println!("{finding}"));
    findings.is_empty()
}

fn succeeds(command: &mut Command) -> Result<bool> {
    Ok(command.status().with_context(|| format!("cannot run {}", command.get_program().display()))?.success())
}

pub fn fix(build: &QuickBuild) -> Result<ExitCode> {
    features::rewrite(&build.cargo)?;
    let clippy = ["--fix", "--allow-dirty", "--allow-staged", "--all-targets"];
    let mut success = succeeds(build.command("clippy", &Packages::All).args(clippy))?;
    success &= succeeds(build.cargo.command("fmt").arg("--all"))?;
    success &= succeeds(build.nextest("run", &Packages::All, &ALL_TESTS)?.args(GOLDEN).env(REWRITE, "1"))?;
    build.cargo.remember()?;
    Ok(if success { ExitCode::SUCCESS } else { ExitCode::FAILURE })
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use super::*;
    use crate::sizes::files_under;

    #[test]
    fn only_messages_of_the_compiler_are_findings() {
        let messages = r#"{"reason":"compiler-artifact","fresh":true}
{"reason":"compiler-message","message":{"level":"warning","rendered":"warning: unused"}}
{"reason":"build-finished","success":true}"#;
        assert_eq!(diagnostics(messages), ["warning: unused"]);
    }

    #[test]
    fn xtask_fix_runs_every_test_file_that_regenerates_a_golden_file() {
        let crates = Path::new(&std::env::var("CARGO_MANIFEST_DIR").unwrap()).join("../..");
        let mut checked = 0;
        for file in files_under(&crates, &["rs"]).unwrap() {
            let text = std::fs::read_to_string(&file).unwrap();
            if text.contains(REWRITE) && !file.ends_with("xtask/src/checks.rs") {
                let mut functions = text.lines().filter(|line| line.trim_start().starts_with("fn "));
                let is_selected = functions.any(|line| GOLDEN.iter().any(|filter| line.contains(filter)));
                assert!(is_selected, "`cargo xtask fix` runs no test of {}", file.display());
                checked += 1;
            }
        }
        assert!(checked > 0);
    }
}
