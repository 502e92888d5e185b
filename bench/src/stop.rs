//! Cleans up a benchmark run on SIGINT or SIGTERM.
//!
//! A run's processes and folders are removed on drop, which the default signal action would skip.

use anyhow::{Result, bail};
use tokio::signal::unix::{SignalKind, signal};

/// Runs `run` to completion. On SIGINT or SIGTERM, drops it and returns an error.
pub async fn unless_stopped(run: impl Future<Output = Result<()>>) -> Result<()> {
    let (mut interrupt, mut terminate) = (signal(SignalKind::interrupt())?, signal(SignalKind::terminate())?);
    tokio::select! {
        ended = run => return ended,
        _ = interrupt.recv() => {}
        _ = terminate.recv() => {}
    }
    bail!("stopped before the end")
}
