//! Starts and stops a worker, or a table server, which joins the cluster in the same way.
//!
//! A worker reaches the hosts through a gateway of its own that has no port. It therefore needs only the cluster token,
//! and takes no capacity from the gateways of clients.

use std::sync::Arc;

use anyhow::{Context, Result, ensure};
use conclave_cluster::TableWatch;
use conclave_edge::{Edge, Limits};
use conclave_gateway::GatewayOptions;
use conclave_network::Incoming;
use conclave_proto::methods::Call;
use conclave_proto::v1::ReceiveOutboxEventsRequest;
use conclave_table_server::{Options as TableOptions, Server as TableServer};
use conclave_telemetry::{Figures, Source, process};
use conclave_tls::NodeTls;
use conclave_types::limits::MAX_SHARDS;
use conclave_worker::Worker;
use futures::{StreamExt, stream};
use tokio_util::sync::CancellationToken;
use tracing::info;

use super::assembly::{Assembly, Parts, open_objects};
use super::{probes, services, shutdown_signal, start_telemetry, tls_metrics};
use crate::config::{Address, EdgesConfig, JobsConfig, WorkerConfig};

/// Runs a worker until SIGTERM or SIGINT, then hands its jobs back and exits.
pub async fn run(config: WorkerConfig) -> Result<()> {
    Box::pin(run_node("conclave-worker", config, None)).await
}

/// Runs a table server until SIGTERM or SIGINT. It runs no jobs.
pub async fn run_table_server(config: WorkerConfig, tables: TableOptions) -> Result<()> {
    let program = &tables.program;
    ensure!(program.is_file(), "{} does not exist: install it there, or set tables.program", program.display());
    Box::pin(run_node("conclave-tables", config, Some(tables))).await
}

async fn run_node(service: &str, config: WorkerConfig, tables: Option<TableOptions>) -> Result<()> {
    let (telemetry, identity) = start_telemetry(service, &config.log, config.log_format)?;
    let told = shutdown_signal();
    let objects = open_objects(config.object_store.as_ref())?;
    let node_tls = config.node_tls.as_ref().map(|tls| tls.load_for_gateway_or_operator()).transpose()?;
    let network = node_tls.as_ref().map(NodeTls::network).unwrap_or_default();
    let listener = probes::bind(config.probe_listen.as_ref()).await?;
    let hosts: Vec<String> = config.hosts.iter().map(Address::to_string).collect();
    let token = config.token.preferred().clone();
    let stop = CancellationToken::new();
    let memory_bytes = crate::memory::default_gateway_bytes(1);
    let options = GatewayOptions { network, objects, memory_bytes, ..GatewayOptions::default() };
    let mut node = Node::new(Parts::new(hosts, token, options), &config.edges, &config.jobs, stop.clone())?;
    node.runs_jobs = tables.is_none();
    let mut sources = match tables {
        Some(tables) => vec![node.add_table_server(tables)],
        None => node.worker.figures(),
    };
    sources.extend(node_tls.map(tls_metrics::for_nodes));
    let figures: Arc<dyn Source> = Arc::new(ProcessFigures(sources));
    telemetry.export(identity, figures.clone());
    // Ready once a host has answered, so that a worker never holds up the upgrade of the hosts.
    let table = node.assembly.table.table();
    let _probes =
        listener.map(|listener| probes::spawn(listener, probes::metrics_page(figures), table, Option::is_some));
    let stopping = async { told.await.map(|()| stop.cancel()) };
    let ended = tokio::try_join!(Box::pin(node.serve()), stopping);
    telemetry.finish().await;
    ended.map(drop)
}

/// A worker and its gateway. Also used by the `dev` role.
pub(super) struct Node {
    pub assembly: Assembly,
    pub worker: Worker,
    runs_jobs: bool,
    pub tables: Option<TableServer>,
}

impl Node {
    pub fn new(mut parts: Parts, edges: &EdgesConfig, jobs: &JobsConfig, stop: CancellationToken) -> Result<Node> {
        // One call is always waiting for each shard's outbox.
        parts.options.max_calls += usize::from(MAX_SHARDS);
        let assembly = Assembly::new(parts, edges, stop)?;
        let worker =
            services::worker(&assembly.environment, &assembly.containers, jobs, assembly.gateway.file_objects());
        Ok(Node { assembly, worker, runs_jobs: true, tables: None })
    }

    /// Makes the node a table server too, and returns that server's metrics.
    pub fn add_table_server(&mut self, options: TableOptions) -> Arc<dyn Source> {
        let edge = Edge::new("tables", self.assembly.environment.clone(), Limits::default());
        self.tables = Some(TableServer::new(edge.clone(), options));
        Arc::new(edge)
    }

    /// Works until `stop` is cancelled. The gateway stops last, because handing jobs back needs it.
    pub async fn serve(self) -> Result<()> {
        let Node { assembly, worker, runs_jobs, tables } = self;
        let table = assembly.table.table();
        let finished = CancellationToken::new();
        let ledger = assembly.ledger.clone();
        let survey = runs_jobs.then(|| tokio::spawn(async move { ledger.survey().await }));
        let _survey = survey.map(tokio_util::task::AbortOnDropHandle::new);
        let serving = assembly.serve(Incoming::Other(stream::pending().boxed()), finished.clone());
        let working = async move {
            let _stops_gateway = finished.drop_guard();
            let shards = worker.edge().closing().run_until_cancelled(wait_for_outboxes(table)).await;
            let Some(shards) = shards.flatten() else { return Ok(()) };
            let jobs = async {
                if runs_jobs {
                    worker.run(shards, move || info!(shards, "worker is following all shards")).await?;
                }
                anyhow::Ok(())
            };
            let tables = async {
                let Some(server) = tables else { return Ok(()) };
                server.run().await.context("tables.cache cannot be used")
            };
            tokio::try_join!(jobs, tables).map(drop)
        };
        tokio::join!(serving, working).1.context("the worker failed")
    }
}

/// Waits until all hosts have outboxes, and returns the number of shards.
async fn wait_for_outboxes(mut tables: TableWatch) -> Option<u16> {
    let level = ReceiveOutboxEventsRequest::METHOD.feature_level;
    info!(%level, "worker starts once the cluster has this feature level");
    let table = tables.wait_for(|table| table.as_ref().is_some_and(|table| table.feature_level >= level)).await.ok()?;
    table.as_ref().map(|table| table.shard_count())
}

/// The metrics of a worker's process. Those of its gateway are left out: alerts would take them for calls of clients.
struct ProcessFigures(Vec<Arc<dyn Source>>);

impl Source for ProcessFigures {
    fn read(&self, figures: &mut Figures) {
        self.0.iter().for_each(|source| source.read(figures));
        process::read(figures);
    }
}
