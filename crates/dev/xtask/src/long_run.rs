//! Runs a long version of one test suite and writes a report.
//!
//! The suite is the same as in `cargo xtask test`, but environment variables make the suite do more work. The suite
//! writes its statistics to the file named by `CONCLAVE_REPORT`. This module adds the date, the commit, the command and
//! whether the suite passed. This module derives pass or fail from how the test process ended, so a suite that hangs or
//! crashes cannot leave a successful report.

use std::path::{Path, PathBuf};
use std::process::{Command, ExitCode, Stdio};
use std::time::{Duration, Instant};

use anyhow::{Context, Result, bail};

use crate::bounded::{self, End};
use crate::quick_build::QuickBuild;

/// Folder for reports, relative to the workspace root.
pub const REPORTS: &str = "tests/reports";
/// Environment variable with the path of the file to which the suite writes its statistics for the report.
const REPORT: &str = "CONCLAVE_REPORT";

/// Configuration of one long run.
#[derive(Debug)]
pub struct LongTestRunOptions<'a> {
    /// Title and file name of the report.
    pub title: &'a str,
    /// Cargo package that contains the test. `target` names the test executable, and `test` names the test function.
    pub package: &'a str,
    pub target: &'a str,
    pub test: &'a str,
    /// Environment variables that set how much work the suite does.
    pub environment: Vec<(&'a str, String)>,
    /// Time after which the test is killed.
    pub limit: Duration,
    /// The command line to show in the report.
    pub command: String,
}

/// Builds what the run needs, runs it, and overwrites `tests/reports/<title>.md`.
pub fn run(build: &QuickBuild, run: &LongTestRunOptions<'_>) -> Result<ExitCode> {
    let commit = commit(build.cargo.root())?;
    let artifacts = build.build_for_tests(&["--bin=conclave", "--test", run.target])?;
    let counted = std::env::temp_dir().join(format!("conclave-{}-{}.md", run.title, std::process::id()));
    let mut command = artifacts.test(run.package, run.target)?.command();
    command.args(["--exact", run.test, "--nocapture"]).env("CONCLAVE_BIN", artifacts.binary("conclave")?);
    command.env(REPORT, &counted).envs(run.environment.iter().map(|(name, value)| (name, value)));
    let began = Instant::now();
    let (mut ran, mut skipped) = (false, false);
    let end = bounded::run(command, run.limit, |line| {
        println!("{line}");
        ran |= line.contains("; 0 failed;") && line.contains(" 1 passed;");
        skipped |= line.starts_with("skipped: ");
    })?;
    let verdict = match end {
        _ if skipped => bail!("nothing ran, so there is nothing to report"),
        End::Exited(status) if status.success() && ran => "passed".to_owned(),
        End::Exited(status) if status.success() => bail!("there is no test {} in {}", run.test, run.target),
        End::Exited(status) => format!("FAILED ({status})"),
        End::OutOfTime => format!("FAILED (not done within {:?})", run.limit),
    };
    let path =
        write(build.cargo.root(), run, &counted, &[("commit", &commit), ("verdict", &verdict)], began.elapsed())?;
    println!("{verdict}: {}", path.display());
    Ok(if verdict == "passed" { ExitCode::SUCCESS } else { ExitCode::FAILURE })
}

fn write(
    root: &Path,
    run: &LongTestRunOptions<'_>,
    counted: &Path,
    facts: &[(&str, &str)],
    took: Duration,
) -> Result<PathBuf> {
    let date = printed(Command::new("date").args(["-u", "+%Y-%m-%d"]))?;
    let body = std::fs::read_to_string(counted).unwrap_or_else(|_| "It ended before it counted anything.\n".to_owned());
    // Ignore errors: the file is in the temporary folder and may already be deleted.
    let _ = std::fs::remove_file(counted);
    let mut text = format!("# {}, {date}\n\n`{}`, {} s\n\n", run.title, run.command, took.as_secs());
    for (name, value) in facts {
        text += &format!("- {name}: {value}\n");
    }
    text += &format!("\n{body}");
    let folder = root.join(REPORTS);
    std::fs::create_dir_all(&folder)?;
    let path = folder.join(format!("{}.md", run.title));
    std::fs::write(&path, text).with_context(|| format!("cannot write {}", path.display()))?;
    Ok(path)
}

/// Returns the current commit hash, with a note if there are uncommitted changes.
pub fn commit(root: &Path) -> Result<String> {
    let commit = printed(Command::new("git").args(["rev-parse", "HEAD"]).current_dir(root))?;
    let reports = format!(":!{REPORTS}");
    let changed =
        Command::new("git").args(["status", "--porcelain", "--", ".", &reports]).current_dir(root).output()?;
    Ok(if changed.stdout.is_empty() { commit } else { format!("{commit}, with changes that are not committed") })
}

pub fn printed(command: &mut Command) -> Result<String> {
    let output = command.stdin(Stdio::null()).output().with_context(|| format!("cannot run {command:?}"))?;
    if !output.status.success() {
        bail!("{command:?} failed: {}", output.status);
    }
    Ok(String::from_utf8_lossy(&output.stdout).trim().to_owned())
}
