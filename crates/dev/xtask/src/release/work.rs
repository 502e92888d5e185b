//! Installs the tools of one step, and runs it.

use std::fs;
use std::path::Path;
use std::process::Command;
use std::time::Duration;

use anyhow::{Context, Result, ensure};

use super::steps::{Step, TRY_ARCHIVE, Tool, Work};
use crate::cargo::{self, SUITES};
use crate::programs::{self, COMPOSE};
use crate::quick_build::Packages;
use crate::setup::{self, Purpose};
use crate::tally::Tally;
use crate::{bounded, engine};

/// Time limit of a step. The steps that compile take hours on a small machine.
const LIMIT: Duration = Duration::from_secs(8 * 60 * 60);
const JUNIT_REPORT: &str = "target/nextest/default/junit.xml";

/// Runs a step for the checkout `root`. `release` holds the folders of all steps.
pub fn run(step: &Step, root: &Path, release: &Path, image: Option<&str>) -> Result<()> {
    match step.work {
        Work::Suites(tests) => run_suites(tests, &release.join(TRY_ARCHIVE).join("programs")),
        Work::Script(script, tools) => {
            let mut bash = Command::new("bash");
            bash.arg(root.join(script)).current_dir(release.join(step.name));
            // The user's own cluster and builds must not take part in a check.
            let names = std::env::vars_os().map(|(name, _)| name);
            for name in names.filter(|name| name.to_string_lossy().starts_with("CONCLAVE_")) {
                bash.env_remove(name);
            }
            bash.env_remove("TEST_ENGINE").env("CHECKOUT", root).env("RELEASE", release);
            bash.env("VERSION", env!("CARGO_PKG_VERSION")).env("IMAGE", image.unwrap_or_default());
            bash.env("ENGINE_DATA", cargo::cache_folder("CONCLAVE_DOCKER", "docker")?);
            tools.iter().try_for_each(|tool| provide(tool, root, &mut bash))?;
            execute(&bash).context(script)
        }
    }
}

fn provide(tool: &Tool, root: &Path, script: &mut Command) -> Result<()> {
    let tools = cargo::tools_folder()?;
    let (variable, path) = match tool {
        Tool::Debian(packages) => return setup::only(packages),
        Tool::Pinned(pins) => (pins.variable, pins.installed(root, &tools)?),
        Tool::Helm => ("HELM", programs::helm(&tools)?),
        Tool::Compose => ("DOCKER_COMPOSE", COMPOSE.installed(&tools)?),
    };
    script.env(variable, path);
    Ok(())
}

/// Compiles only the suites, and lets them start the programs in the folder `programs`.
fn run_suites(tests: &str, programs: &Path) -> Result<()> {
    let build = crate::prepared_quick_build(Purpose::Build)?;
    let mut nextest = build.nextest("run", &Packages::one(SUITES), &["--test=suites"])?;
    nextest.arg(format!("--filterset=test(/{tests}/)")).env("NEXTEST_PROFILE", "default");
    nextest.env("CONCLAVE_BIN", programs.join("conclave")).env(engine::VARIABLE, programs.join(engine::BINARY));
    let result = execute(&nextest);
    build.cargo.remember()?;
    result?;
    let report = fs::read_to_string(build.cargo.root().join(JUNIT_REPORT)).context(JUNIT_REPORT)?;
    let tally = Tally::from_junit(&report);
    ensure!(tally.passed > 0 && tally.skipped == 0, "not all tests ran ({tally}); {JUNIT_REPORT} has the reasons");
    Ok(())
}

/// Fails also if the command skips a test, because the step would then count as passed and never run that test.
fn execute(command: &Command) -> Result<()> {
    let mut skipped = None;
    let end = bounded::run_with_watchdog(command, LIMIT, |line| {
        println!("{line}");
        if reports_skip(line) {
            skipped.get_or_insert_with(|| line.to_owned());
        }
    })?;
    ensure!(end.is_success(), "{end}");
    ensure!(skipped.is_none(), "not all tests ran ({})", skipped.unwrap_or_default());
    Ok(())
}

fn reports_skip(line: &str) -> bool {
    Tally::reports_skipped_test(line) || Tally::from_summary_line(line).is_some_and(|tally| tally.skipped > 0)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn skips_of_kits_and_of_the_manual_are_noticed_but_not_the_tests_that_nextest_filters_out() {
        assert!(reports_skip("70 passed, 0 failed, 2 skipped") && reports_skip("skipped: page_cli: no dbus-daemon"));
        assert!(!reports_skip("72 passed, 0 failed"));
        assert!(!reports_skip("     Summary [  31.2s] 2 tests run: 2 passed, 480 skipped"));
    }
}
