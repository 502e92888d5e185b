//! Runs a process as a host, a gateway, a worker or a development cluster.

mod assembly;
mod backup;
mod console;
mod containers;
mod dev;
mod edges;
pub mod embedded;
mod gateway;
mod host;
#[cfg(not(feature = "rocksdb"))]
mod memory_store;
mod operations;
mod probes;
mod services;
mod smtp;
#[cfg(feature = "rocksdb")]
mod store;
mod tls_metrics;
mod usage;
mod worker;

use anyhow::{Context, Result};
use conclave_telemetry::{Identity, LogFormat, Settings, Telemetry};
use tokio::net::TcpListener;
use tokio::signal::unix::{SignalKind, signal};

use crate::config::{Address, process_environment};
use crate::log_output::LogOutput;
#[cfg(not(feature = "rocksdb"))]
use memory_store as store;

pub(crate) use assembly::open_objects;
pub(crate) use backup::open_repository;
pub use backup::run as run_backup;
pub use dev::run as run_dev;
pub use gateway::run as run_gateway;
pub use host::run as run_host;
#[cfg(feature = "rocksdb")]
pub(crate) use store::is_locked;
pub use worker::{run as run_worker, run_table_server};

/// Starts logging to standard error, and the export of traces and metrics if the environment names a collector.
fn start_telemetry(service: &str, log: &str, format: LogFormat) -> Result<(Telemetry, Identity)> {
    let settings = Settings::from_variables(service, &process_environment());
    let settings = Settings { log: log.to_owned(), log_format: format, ..settings };
    let output = LogOutput::start(std::io::stderr()).context("cannot start a thread")?;
    let telemetry = conclave_telemetry::start_with_output(&settings, move || output.clone())?;
    if let Some(injected) = conclave_faults::announce() {
        tracing::warn!("{injected}");
    }
    Ok((telemetry, settings.identity))
}

/// Returns a future that completes on SIGTERM or SIGINT.
///
/// Installs the signal handlers immediately, before the future is first polled. In a container this process may be PID
/// 1, and the kernel discards a signal for PID 1 if no handler is installed yet.
pub(crate) fn shutdown_signal() -> impl Future<Output = Result<()>> {
    let signals = [SignalKind::terminate(), SignalKind::interrupt()].map(signal);
    async move {
        let [terminate, interrupt] = signals;
        let (mut terminate, mut interrupt) = (terminate?, interrupt?);
        tokio::select! {
            _ = terminate.recv() => {}
            _ = interrupt.recv() => {}
        }
        Ok(())
    }
}

async fn bind(address: &Address) -> Result<TcpListener> {
    crate::listen::on(address)
        .await
        .with_context(|| format!("cannot listen on {address}: is another process there? Choose another --listen"))
}
