//! `cargo xtask released`: builds the first release from git history and caches the binary next to the target
//! directory.
//!
//! The `upgrade` suite starts its cluster with the released binary, and benchmarks compare the current version with
//! that binary. The build shares its third-party crates, including RocksDB, with the current version. It takes only
//! minutes if those crates are already compiled.

use std::path::PathBuf;
use std::process::{Command, ExitCode, Stdio};

use anyhow::{Context, Result, ensure};

use crate::cargo::Cargo;

/// The commit of version 0.1.0.
const COMMIT: &str = "9601a63";
/// Environment variable that gives the `upgrade` suite the path of the released binary.
pub const VARIABLE: &str = "CONCLAVE_RELEASED_BIN";

/// Returns the path of the released binary, if it has been built.
pub fn found(cargo: &Cargo) -> Option<PathBuf> {
    Some(binary(cargo)).filter(|binary| binary.is_file())
}

fn binary(cargo: &Cargo) -> PathBuf {
    cargo.tools().join(format!("conclave-{COMMIT}"))
}

pub fn run(cargo: &Cargo) -> Result<ExitCode> {
    println!("{}", build_if_missing(cargo)?.display());
    Ok(ExitCode::SUCCESS)
}

/// Returns the path of the released binary, and builds the binary first if needed.
pub fn build_if_missing(cargo: &Cargo) -> Result<PathBuf> {
    let binary = binary(cargo);
    if !binary.is_file() {
        let (output, next) = (folder(cargo).join("target"), folder(cargo).join("conclave.next"));
        let built = cargo.build_other_checkout(&checkout(cargo)?, &output)?;
        std::fs::copy(built, &next).and_then(|_| std::fs::rename(&next, &binary)).context("cannot keep the binary")?;
        std::fs::remove_dir_all(&output).context("cannot remove the build's output")?;
    }
    Ok(binary)
}

/// Checks out the sources of the released version, and returns their folder.
pub fn checkout(cargo: &Cargo) -> Result<PathBuf> {
    let source = folder(cargo).join("source");
    // An earlier clone may share its objects with a checkout that no longer exists.
    if source.exists() {
        std::fs::remove_dir_all(&source).context("cannot remove the earlier sources of the released version")?;
    }
    let mut clone = Command::new("git");
    clone.args(["clone", "--quiet", "--shared", "--no-checkout"]).arg(cargo.root()).arg(&source);
    done(clone, "git clone")?;
    let mut checkout = Command::new("git");
    checkout.arg("-C").arg(&source).args(["checkout", "--quiet", COMMIT]);
    done(checkout, "git checkout")?;
    Ok(source)
}

fn folder(cargo: &Cargo) -> PathBuf {
    cargo.tools().join(format!("released-{COMMIT}"))
}

fn done(mut command: Command, what: &str) -> Result<()> {
    let status = command.stdin(Stdio::null()).status().with_context(|| format!("cannot run {what}"))?;
    ensure!(status.success(), "{what} failed: {status}");
    Ok(())
}
