//! `cargo xtask package`: builds both programs without Docker, then makes a release archive and a Debian package. It
//! also makes the archive of `conclave-mesh` for this machine ([`pack_mesh`]).
//!
//! The shell script `deploy/package/build.sh` defines what the release archive and the Debian package contain. The
//! `quickstart` test suite runs the same script.

use std::process::{Command, ExitCode, Stdio};

use anyhow::{Context, Result, ensure};

use crate::cargo::Cargo;
use crate::long_run::printed;
use crate::{pack_mesh, setup};

const SCRIPT: &str = "deploy/package/build.sh";

/// Builds the archives and the Debian package, and prints their paths.
pub fn run(cargo: &Cargo) -> Result<ExitCode> {
    setup::only(&["dpkg-dev"])?;
    let programs = cargo.shipped_programs()?;
    let target = host_target()?;
    let folder = cargo.packages();
    std::fs::create_dir_all(&folder).with_context(|| format!("cannot make {}", folder.display()))?;
    let mut script = Command::new("sh");
    script.arg(cargo.root().join(SCRIPT)).arg(programs.conclave).arg(programs.tables);
    script.arg(cargo.write_shipped_licences(&folder)?).arg(&target).arg(folder).stdin(Stdio::null());
    let status = script.status().context("cannot run sh")?;
    ensure!(status.success(), "{SCRIPT} failed: {status}; it needs Debian's dpkg-dev");
    pack_mesh::pack(cargo, &cargo.build_binary(pack_mesh::BINARY)?, &target)?;
    Ok(ExitCode::SUCCESS)
}

/// Returns this machine's target triple, such as `x86_64-unknown-linux-gnu`.
pub fn host_target() -> Result<String> {
    let version = printed(Command::new("rustc").arg("-vV"))?;
    let target = version.lines().find_map(|line| line.strip_prefix("host: "));
    Ok(target.context("rustc does not name this machine")?.to_owned())
}
