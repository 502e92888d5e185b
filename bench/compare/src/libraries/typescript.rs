//! Installs the TypeScript library from its archive, beside BullMQ.

use std::path::Path;
use std::process::Command;

use anyhow::{Context, Result, ensure};
use conclave_tests::checkout;

use super::{Pair, Rival};

/// Environment variable that names the folder in which BullMQ is installed.
const BULLMQ: &str = "CONCLAVE_BULLMQ";

pub fn pair(folder: &Path) -> Result<Pair> {
    install(folder, "ours.mjs")
}

pub fn pool(folder: &Path) -> Result<Pair> {
    install(folder, "pool.mjs")
}

fn install(folder: &Path, ours: &str) -> Result<Pair> {
    let bullmq = std::env::var(BULLMQ).context("start this with `cargo xtask bench libraries`")?;
    let root = checkout::root();
    let status = Command::new("node").arg(root.join("clients/typescript/test/install.mjs")).arg(folder).status()?;
    ensure!(status.success(), "the TypeScript library cannot be installed: {status}");
    // Node looks for packages beside the program.
    let command = |program: &str, packages: &Path| -> Result<Vec<String>> {
        std::fs::copy(root.join("bench/compare/bullmq").join(program), packages.join(program))?;
        Ok(vec!["node".to_owned(), packages.join(program).display().to_string()])
    };
    let (ours, theirs) = (command(ours, &folder.join("app"))?, command("theirs.mjs", Path::new(&bullmq))?);
    Ok(Pair { ours, theirs, rival: Rival::BullMq })
}
