//! `cargo xtask bench everything`: runs all benchmarks in sequence, then writes the summary.

use std::process::{Command, ExitCode};
use std::time::Duration;

use anyhow::{Context, Result};

use crate::bounded;

/// All benchmarks in the order in which they run. Those that leave the machine's state unchanged come first.
const RUNS: [&str; 31] = [
    "all",
    "counts",
    "curves",
    "commit",
    "tls",
    "chat",
    "mesh",
    "parc",
    "jobs",
    "backup",
    "yjs",
    "nats",
    "nats sustained",
    "rabbitmq",
    "etcd",
    "etcd rooms",
    "nats rooms",
    "yjs rooms",
    "neighbours",
    "calls",
    "files",
    "tables",
    "libraries",
    "wide",
    "transfer",
    "failover",
    "restart",
    "moves",
    "wipe",
    "waiting",
    "sustained",
];
/// Time limit per benchmark. The longest take half an hour.
const LIMIT: Duration = Duration::from_secs(60 * 60);

/// Runs all benchmarks. If one fails, the others still run, and the failure is listed at the end.
pub fn run() -> Result<ExitCode> {
    let this = std::env::current_exe().context("cannot find this program")?;
    let mut failed = Vec::new();
    for run in RUNS.into_iter().chain(["summary"]) {
        println!("== {run}");
        let mut command = Command::new(&this);
        command.arg("bench").args(run.split(' '));
        if !bounded::run(command, LIMIT, |line| println!("{line}"))?.is_success() {
            failed.push(run);
        }
    }
    for run in &failed {
        println!("failed: {run}");
    }
    Ok(if failed.is_empty() { ExitCode::SUCCESS } else { ExitCode::FAILURE })
}
