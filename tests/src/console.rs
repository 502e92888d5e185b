//! Starts the programs in `tests/console`, which drive the console in Chromium.

use std::path::Path;
use std::process::Stdio;

use anyhow::{Result, ensure};
use tokio::process::Command;

use crate::checkout;

/// Runs a Node program of that folder against the binary `conclave`.
pub async fn run(program: &str, arguments: &[&str], conclave: &Path) -> Result<()> {
    let mut node = Command::new("node");
    node.arg(checkout::root().join("tests/console").join(program)).args(arguments).env("CONCLAVE_BIN", conclave);
    // The report goes to standard error, so that it is also seen after a timeout.
    let status = node.stdin(Stdio::null()).stdout(std::io::stderr()).kill_on_drop(true).status().await?;
    ensure!(status.success(), "{program} ended with {status}");
    Ok(())
}
