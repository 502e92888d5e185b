//! Starts and stops a gateway process.

use std::sync::Arc;

use anyhow::Result;
use conclave_gateway::GatewayOptions;
use conclave_network::{Incoming, Network};
use conclave_telemetry::Source;
use conclave_tls::NodeTls;
use tokio::net::TcpListener;
use tokio_util::sync::CancellationToken;
use tonic::service::Routes;

use super::assembly::{Assembly, Parts, open_objects};
use super::{bind, edges, probes, shutdown_signal, smtp, start_telemetry, tls_metrics};
use crate::config::{Address, EdgesConfig, GatewayConfig, GatewayTlsConfig};

/// Runs a gateway until SIGTERM or SIGINT, then asks its sessions to reconnect and exits.
pub async fn run(config: GatewayConfig) -> Result<()> {
    let (telemetry, identity) = start_telemetry("conclave-gateway", &config.log, config.log_format)?;
    let told = shutdown_signal();
    let node_tls = config.node_tls.as_ref().map(|tls| tls.load_for_gateway_or_operator()).transpose()?;
    let network = node_tls.as_ref().map(NodeTls::network).unwrap_or_default();
    let hosts: Vec<String> = config.hosts.iter().map(Address::to_string).collect();
    let token = config.token.preferred().clone();
    let mut listeners = Listeners::new(vec![bind(&config.listen).await?], config.tls.as_ref())?;
    listeners.probes = probes::bind(config.probe_listen.as_ref()).await?;
    listeners.console = config.page;
    listeners.smtp = smtp::Port::open(&config.edges.mail, config.tls.as_ref()).await?;
    listeners.figures.extend(node_tls.map(tls_metrics::for_nodes));
    let stop = CancellationToken::new();
    let options = options(&config, network)?;
    let export = |figures| telemetry.export(identity, figures);
    let serving = serve(Parts::new(hosts, token, options), config.edges, listeners, export, stop.clone());
    let stopping = async {
        let told = told.await;
        stop.cancel();
        told
    };
    let served = tokio::try_join!(serving, stopping);
    telemetry.finish().await;
    served.map(drop)
}

pub(super) fn options(config: &GatewayConfig, network: Network) -> Result<GatewayOptions> {
    Ok(GatewayOptions {
        reflection: config.reflection,
        metrics: config.metrics,
        max_connection_idle: config.idle_timeout,
        memory_bytes: config.memory_bytes.unwrap_or_else(|| crate::memory::default_gateway_bytes(1)),
        max_connections: crate::memory::gateway_connections(config.memory_bytes),
        token_audience: config.token_audience.clone(),
        objects: open_objects(config.object_store.as_ref())?,
        network,
        ..GatewayOptions::default()
    })
}

/// The ports of a gateway.
pub(super) struct Listeners {
    clients: Incoming,
    /// The address of the first listener for clients.
    address: String,
    tls: bool,
    probes: Option<TcpListener>,
    pub smtp: Option<smtp::Port>,
    /// True if the clients' port also serves the console.
    pub console: bool,
    /// Metrics that these ports show beside the gateway's own.
    pub figures: Vec<Arc<dyn Source>>,
}

impl Listeners {
    /// Accepts clients on `listeners`, with TLS if it is configured.
    pub fn new(listeners: Vec<TcpListener>, tls: Option<&GatewayTlsConfig>) -> Result<Listeners> {
        let address = listeners.first().map(TcpListener::local_addr).transpose()?;
        let address = address.map(|address| address.to_string()).unwrap_or_default();
        let Some(config) = tls else { return Ok(Listeners::plain_text(listeners.into(), address)) };
        let tls = config.load()?;
        let clients = tls.incoming(listeners, config.plain_text);
        let figures = vec![tls_metrics::for_clients(tls)];
        Ok(Listeners { clients, address, tls: true, console: false, probes: None, smtp: None, figures })
    }

    pub fn plain_text(clients: Incoming, address: String) -> Listeners {
        Listeners { clients, address, tls: false, console: false, probes: None, smtp: None, figures: Vec::new() }
    }
}

/// Runs a gateway until `stop` is cancelled. Also used by the `dev` role.
pub(super) async fn serve(
    parts: Parts,
    edges_config: EdgesConfig,
    listeners: Listeners,
    export: impl FnOnce(Arc<dyn Source>),
    stop: CancellationToken,
) -> Result<()> {
    let serves_metrics = parts.options.metrics;
    let objects = parts.options.objects.clone();
    let mut assembly = Assembly::new(parts, &edges_config, stop.clone())?;
    assembly.gateway.add_figures(vec![Arc::new(assembly.ledger.clone())]);
    assembly.operations = Some(super::operations::open(&assembly, &edges_config, &listeners.address, objects)?);
    let Assembly { containers, table, gateway, environment, .. } = &mut assembly;
    environment.tls = listeners.tls;
    edges::mount(gateway, environment, containers, &edges_config);
    if listeners.console {
        super::console::mount(gateway, table.table());
    }
    let smtp = listeners.smtp.map(|port| port.serve(gateway, environment));
    gateway.add_figures(listeners.figures);
    export(gateway.figures());
    let probes = listeners.probes.map(|listener| {
        let pages = if serves_metrics { probes::metrics_page(gateway.figures()) } else { Routes::default() };
        probes::spawn(listener, pages, table.table(), Option::is_some)
    });
    // Close the health check port as soon as the gateway stops accepting clients, so that a stopping gateway does not
    // look ready.
    let close_probes = async {
        stop.cancelled().await;
        drop(probes);
        std::future::pending().await
    };
    // The gateway stops after its SMTP port, because the mail in progress needs it.
    let drained = CancellationToken::new();
    let stop_gateway = if smtp.is_some() { drained.clone() } else { stop.clone() };
    let serve_smtp = async {
        futures::future::OptionFuture::from(smtp).await;
        drained.cancel();
        std::future::pending().await
    };
    tokio::select! {
        () = assembly.serve(listeners.clients, stop_gateway) => {}
        () = serve_smtp => {}
        () = close_probes => {}
    }
    Ok(())
}
