//! Cleans up a benchmark run on SIGINT or SIGTERM.
//!
//! `Drop` implementations stop the benchmark's processes and remove its folders. The default signal action would end
//! this program without running them.

use anyhow::{Result, bail};
use tokio::signal::unix::{SignalKind, signal};

/// Awaits the future `run`. If SIGINT or SIGTERM arrives first, drops the future and returns an error.
pub async fn run_unless_interrupted(run: impl Future<Output = Result<()>>) -> Result<()> {
    let (mut interrupt, mut terminate) = (signal(SignalKind::interrupt())?, signal(SignalKind::terminate())?);
    tokio::select! {
        ended = run => return ended,
        _ = interrupt.recv() => {}
        _ = terminate.recv() => {}
    }
    bail!("stopped before the end")
}
