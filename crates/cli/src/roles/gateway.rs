//! Starts and stops a gateway process.

use std::sync::Arc;

use anyhow::Result;
use conclave_cluster::{ClusterToken, TableClient};
use conclave_gateway::{Gateway, GatewayOptions};
use conclave_network::Incoming;
use conclave_telemetry::Source;
use tokio_util::sync::CancellationToken;

use super::{bind, shutdown_signal, start_telemetry};
use crate::config::{Address, GatewayConfig};
use crate::system_clock::SystemClock;

/// Runs a gateway until SIGTERM or SIGINT, then asks its sessions to reconnect and exits.
pub async fn run(config: GatewayConfig) -> Result<()> {
    let (telemetry, identity) = start_telemetry("conclave-gateway", &config.log, config.log_format)?;
    let listener = bind(&config.listen).await?;
    let hosts = config.hosts.iter().map(Address::to_string).collect();
    let stop = CancellationToken::new();
    let options = GatewayOptions {
        reflection: config.reflection,
        page: config.page,
        metrics: config.metrics,
        token_audience: config.token_audience,
        ..GatewayOptions::default()
    };
    let export = |figures| telemetry.export(identity, figures);
    let serving = serve(hosts, config.token, options, listener, export, stop.clone());
    let stopping = async {
        let told = shutdown_signal().await;
        stop.cancel();
        told
    };
    let (served, told) = tokio::join!(serving, stopping);
    telemetry.finish().await;
    told.and(served)
}

/// Runs a gateway until `stop` is cancelled. Also used by the `dev` role.
pub(super) async fn serve(
    hosts: Vec<String>,
    token: ClusterToken,
    options: GatewayOptions,
    incoming: impl Into<Incoming>,
    export: impl FnOnce(Arc<dyn Source>),
    stop: CancellationToken,
) -> Result<()> {
    let table = TableClient::start(hosts, token);
    let mut seed = [0; 8];
    getrandom::fill(&mut seed)?;
    let options = GatewayOptions { seed: u64::from_le_bytes(seed), ..options };
    let gateway = Gateway::new(options, table.table(), table.leaders(), Arc::new(SystemClock::new()));
    export(gateway.figures());
    gateway.serve(incoming, stop).await;
    table.shutdown().await;
    Ok(())
}
