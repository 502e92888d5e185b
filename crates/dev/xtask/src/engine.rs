//! Builds `conclave-tables`, which other builds leave out because its dependencies take long to compile.

use std::os::unix::process::parent_id;
use std::path::Path;
use std::process::{Command, ExitCode, Stdio};
use std::time::Duration;

use anyhow::{Context, Result, ensure};

use crate::quick_build::{Packages, QuickBuild};

pub const BINARY: &str = "conclave-tables";
/// Environment variable that names a build of the program.
pub const VARIABLE: &str = "CONCLAVE_TABLES_PROGRAM";
/// Makes the program and its tests selectable. Changes the features of no other crate.
pub const WITH_ENGINE: &str = "--features=conclave-tables/program";
/// Name of the internal task that calls [`build_for_dev`]. It is not meant to be typed by users.
pub const TASK: &str = "dev-engine";
/// Time between two looks at the build and at the cluster.
const POLL: Duration = Duration::from_millis(200);

/// Starts a process that builds the engine beside `conclave`, where `conclave dev` waits for it.
pub fn start_build_beside(conclave: &Path) -> Result<()> {
    // An engine from older sources must not serve meanwhile. If it is current, cargo only links it there again.
    let old = conclave.with_file_name(BINARY);
    if old.exists() {
        std::fs::remove_file(&old).with_context(|| format!("cannot remove {}", old.display()))?;
    }
    let mut command = Command::new(std::env::current_exe()?);
    command.args([TASK, &std::process::id().to_string()]).stdin(Stdio::null()).stdout(Stdio::null());
    command.spawn().map(drop).context("cannot start the build of conclave-tables")
}

/// Builds the engine for as long as the parent runs. The only argument is the parent's process id.
#[expect(clippy::disallowed_methods, reason = "a process cannot wait for its parent")]
pub fn build_for_dev(build: &QuickBuild, arguments: &[String]) -> Result<ExitCode> {
    eprintln!("Building conclave-tables. Rooms work meanwhile; databases, tables and memories follow.");
    let mut command = build.test_command(&Packages::one(BINARY), &["--quiet"]);
    build.cargo.separate_output(&mut command, "dev");
    let mut cargo = command.spawn().context("cannot run cargo")?;
    while cargo.try_wait()?.is_none() {
        if arguments != [parent_id().to_string()] {
            cargo.kill()?;
            cargo.wait()?;
            return Ok(ExitCode::FAILURE);
        }
        std::thread::sleep(POLL);
    }
    build.cargo.remember()?;
    ensure!(cargo.wait()?.success(), "conclave-tables does not build; the cluster runs on without it");
    eprintln!("conclave-tables is built: the cluster now serves databases, tables and memories.");
    Ok(ExitCode::SUCCESS)
}
