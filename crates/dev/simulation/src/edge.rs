//! A simulated gateway.

use std::sync::Arc;

use conclave_cluster::{MetaClient, TableClient};
use conclave_gateway::{Gateway, GatewayOptions};
use tokio_util::sync::CancellationToken;

use crate::clock::MachineClock;
use crate::machine::Settings;
use crate::wire;

/// Runs a gateway process that finds the cluster through `hosts`. A gateway is stateless, so nothing survives a crash.
pub async fn run(settings: Arc<Settings>, hosts: Vec<String>, clock: MachineClock, seed: u64) -> turmoil::Result {
    let client = MetaClient::over(settings.network.clone(), settings.token.clone());
    let table = TableClient::start_with_meta_client(hosts, client);
    let options = GatewayOptions { seed, network: settings.network.clone(), ..GatewayOptions::default() };
    let gateway = Gateway::new(options, table.meta_client(), table.table(), table.leaders(), Arc::new(clock));
    let incoming = wire::listen(settings.trace.clone()).await?;
    gateway.serve(incoming, CancellationToken::new()).await;
    Ok(())
}
