//! Builds the previous release from the git history, and caches its programs next to the target directory.
//!
//! Nodes run only beside nodes of that release. The suite `upgrade` and `cargo xtask kube` start their clusters with a
//! quick build of it, which shares its third-party crates with that of this version as far as the two lock files agree.

use std::fs;
use std::path::PathBuf;
use std::process::{Command, Stdio};

use anyhow::{Context, Result, ensure};

use crate::cargo::Cargo;
use crate::engine;
use crate::quick_build::QuickBuild;
use crate::shipped::Programs;

pub const VERSION: &str = "0.4.0";
const COMMIT: &str = "f077c852";

/// Checks out the release's sources, and returns their folder.
pub fn checkout(cargo: &Cargo) -> Result<PathBuf> {
    let source = cargo.tools().join(format!("released-{COMMIT}"));
    // An earlier clone may share its objects with a checkout that no longer exists.
    if source.exists() {
        fs::remove_dir_all(&source).context("cannot remove the earlier sources of the released version")?;
    }
    let mut clone = Command::new("git");
    clone.args(["clone", "--quiet", "--shared", "--no-checkout"]).arg(cargo.root()).arg(&source);
    done(clone, "git clone")?;
    let mut checkout = Command::new("git");
    checkout.arg("-C").arg(&source).args(["checkout", "--quiet", COMMIT]);
    done(checkout, "git checkout").context("a shallow clone needs `git fetch --unshallow`")?;
    Ok(source)
}

/// Returns the release's programs, and builds them if they are missing. Cargo still runs in this workspace's folder,
/// and so uses this workspace's `.cargo/config.toml`.
pub fn quick_programs(quick: &QuickBuild) -> Result<Programs> {
    let cargo = &quick.cargo;
    let folder = cargo.tools().join(format!("conclave-{COMMIT}-quick"));
    if !folder.is_dir() {
        let mut build = quick.command_without_packages("build");
        build.args(["--workspace", "--locked", "--bin=conclave", "--bin", engine::BINARY]);
        build.arg("--manifest-path").arg(checkout(cargo)?.join("Cargo.toml"));
        cargo.separate_output(&mut build, "released");
        // The crates of both checkouts could overwrite each other's files. Another compiler wrapper, even the no-op
        // `env`, makes cargo choose other file names for the release's crates.
        build.env("RUSTC_WORKSPACE_WRAPPER", "env");
        let built = cargo.artifacts(build, &format!("version {VERSION}"))?;
        let next = folder.with_extension("next");
        fs::create_dir_all(&next)?;
        for name in ["conclave", engine::BINARY] {
            fs::copy(built.binary(name)?, next.join(name)).with_context(|| format!("cannot keep {name}"))?;
        }
        fs::rename(&next, &folder).context("cannot keep the programs")?;
    }
    Ok(Programs { conclave: folder.join("conclave"), tables: folder.join(engine::BINARY) })
}

fn done(mut command: Command, what: &str) -> Result<()> {
    let status = command.stdin(Stdio::null()).status().with_context(|| format!("cannot run {what}"))?;
    ensure!(status.success(), "{what} failed: {status}");
    Ok(())
}
