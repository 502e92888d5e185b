//! Builds `conclave-tables`, which other builds leave out because its dependencies take long to compile.

use std::os::unix::process::parent_id;
use std::path::{Path, PathBuf};
use std::process::{Command, ExitCode, Stdio};
use std::time::Duration;

use anyhow::{Context, Result, ensure};

use crate::cargo::Cargo;
use crate::quick_build::{Packages, QuickBuild};

pub const BINARY: &str = "conclave-tables";
/// Environment variable that names a build of the program.
pub const VARIABLE: &str = "CONCLAVE_TABLES_PROGRAM";
/// Makes the program and its tests selectable. Changes the features of no other crate.
pub const WITH_ENGINE: &str = "--features=conclave-tables/program";
/// Name of the internal task that calls [`build_for_dev`]. It is not meant to be typed by users.
pub const TASK: &str = "dev-engine";
/// Cargo's arguments for the program that ships. It is too large for link-time optimisation on a small machine.
const SHIPPED_BUILD: [&str; 5] = ["--release", "--locked", "--package", BINARY, "--features=program"];
/// Time between two looks at the build and at the cluster.
const POLL: Duration = Duration::from_millis(200);

impl Cargo {
    /// Builds `conclave-tables` as it ships, and returns its path.
    pub fn build_shipped_engine(&self) -> Result<PathBuf> {
        let mut command = self.command("build");
        command.args(SHIPPED_BUILD);
        self.build_and_locate_binary(command, BINARY)
    }

    /// Returns the program that [`VARIABLE`] names. If that variable is not set, builds the program that ships.
    pub fn named_or_shipped_engine(&self) -> Result<PathBuf> {
        match std::env::var_os(VARIABLE) {
            Some(path) => PathBuf::from(path).canonicalize().with_context(|| format!("{VARIABLE} names no file")),
            None => self.build_shipped_engine(),
        }
    }
}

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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn dockerfile_builds_the_engine_as_it_ships() {
        let package = PathBuf::from(std::env::var("CARGO_MANIFEST_DIR").unwrap());
        let recipe = std::fs::read_to_string(package.join("../../../deploy/Dockerfile")).unwrap();
        assert!(recipe.contains(&format!("cargo build {} ", SHIPPED_BUILD.join(" "))), "{recipe}");
    }
}
