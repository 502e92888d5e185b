//! Installs the TypeScript library from its archive, beside BullMQ.

use std::path::Path;
use std::process::Command;

use anyhow::{Context, Result, ensure};
use conclave_tests::checkout;

use super::{Pair, Rival};

/// Environment variable that names the folder in which BullMQ is installed.
const BULLMQ: &str = "CONCLAVE_BULLMQ";

pub fn pair(folder: &Path) -> Result<Pair> {
    beside_bullmq(install(folder, "ours.mjs")?)
}

pub fn pool(folder: &Path, jobs_per_room: u32) -> Result<Pair> {
    beside_bullmq([install(folder, "pool.mjs")?, vec![jobs_per_room.to_string()]].concat())
}

/// Returns the command line of a program in `bench/compare/bullmq` that uses the library.
pub fn install(folder: &Path, program: &str) -> Result<Vec<String>> {
    let installer = checkout::root().join("clients/typescript/test/install.mjs");
    let status = Command::new("node").arg(installer).arg(folder).status()?;
    ensure!(status.success(), "the TypeScript library cannot be installed: {status}");
    command(program, &folder.join("app"))
}

fn beside_bullmq(ours: Vec<String>) -> Result<Pair> {
    let bullmq = std::env::var(BULLMQ).context("start this with `cargo xtask bench libraries`")?;
    Ok(Pair { ours, theirs: command("theirs.mjs", Path::new(&bullmq))?, rival: Rival::BullMq })
}

/// Copies the program to its packages, because Node looks for them beside it.
fn command(program: &str, packages: &Path) -> Result<Vec<String>> {
    std::fs::copy(checkout::root().join("bench/compare/bullmq").join(program), packages.join(program))?;
    Ok(vec!["node".to_owned(), packages.join(program).display().to_string()])
}
