//! Builds a gateway with its native services. The roles `gateway` and `worker` both start from this.

use std::sync::Arc;

use anyhow::{Context, Result};
use conclave_auth::EdgeKey;
use conclave_cluster::{ClusterToken, MetaClient, TableClient};
use conclave_edge::outgoing::Outgoing;
use conclave_edge::{Edge, Environment, Limits};
use conclave_gateway::{Gateway, GatewayOptions, ServiceHandler};
use conclave_network::Incoming;
use conclave_objects::{Objects, StoreUrl};
use conclave_operations::Operations;
use conclave_types::Clock;
use conclave_usage::Ledger;
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;

use super::{edges, services};
use crate::config::{EdgesConfig, process_environment};
use crate::system_clock::SystemClock;

/// The parts from which a gateway or a worker is built.
pub(super) struct Parts {
    pub hosts: Vec<String>,
    pub token: ClusterToken,
    pub options: GatewayOptions,
    pub clock: Arc<dyn Clock>,
}

impl Parts {
    /// Uses the machine's clock.
    pub fn new(hosts: Vec<String>, token: ClusterToken, options: GatewayOptions) -> Parts {
        Parts { hosts, token, options, clock: Arc::new(SystemClock::new()) }
    }
}

/// A gateway that does not serve yet.
pub(super) struct Assembly {
    pub table: TableClient,
    pub gateway: Gateway,
    pub environment: Environment,
    pub containers: conclave_containers::Containers,
    pub ledger: Ledger,
    /// Set only in a gateway that has a port.
    pub operations: Option<Arc<Operations>>,
    revocations: watch::Sender<()>,
    edges_config: Box<EdgesConfig>,
}

impl Assembly {
    /// `closing` tells the gateway's edges and workers to stop.
    pub fn new(parts: Parts, edges_config: &EdgesConfig, closing: CancellationToken) -> Result<Assembly> {
        let Parts { hosts, token, options, clock } = parts;
        let meta = MetaClient::over(options.network.clone(), token.clone());
        let table = TableClient::start_with_meta_client(hosts, meta);
        let mut seed = [0; 8];
        getrandom::fill(&mut seed)?;
        let mut secret = [0; 32];
        getrandom::fill(&mut secret)?;
        let key = EdgeKey::new(secret);
        let options = GatewayOptions { seed: u64::from_le_bytes(seed), edge_key: Some(key.clone()), ..options };
        let gateway = Gateway::new(options, table.meta_client(), table.table(), table.leaders(), clock.clone());
        let revocations = watch::Sender::new(());
        let environment = Environment {
            network: gateway.in_process_network(),
            api: gateway.api(),
            key,
            signer: edges::token_signer(table.table(), token),
            revocations: revocations.subscribe(),
            closing,
            finishing: gateway.finishing(),
            memory: gateway.memory(),
            tls: false,
            meter: Arc::new(conclave_edge::Unmetered),
            outgoing: Arc::new(Outgoing::new(edges_config.outgoing.clone())),
            clock,
        };
        let ledger = Ledger::new(environment.clone());
        let environment = Environment { meter: Arc::new(ledger.clone()), ..environment };
        gateway.mount_meter(&environment.meter);
        let containers = super::containers::open(&environment, edges_config, table.table());
        Ok(Assembly {
            containers,
            ledger,
            table,
            gateway,
            environment,
            operations: None,
            revocations,
            edges_config: Box::new(edges_config.clone()),
        })
    }

    /// Serves `clients` and the clients in this process, until `stop` is cancelled.
    pub async fn serve(self, clients: Incoming, stop: CancellationToken) {
        let Assembly { containers, ledger, table, gateway, environment, operations, revocations, edges_config } = self;
        let edge = Edge::new("services", environment.clone(), Limits::default());
        gateway.add_figures(vec![Arc::new(edge.clone())]);
        let services: Arc<ServiceHandler> =
            services::handler(edge, &ledger, &environment, &containers, operations.as_ref(), &edges_config);
        gateway.mount_services(&services);
        let tethers = services::tethers(&environment);
        gateway.mount_tethers(&tethers);
        let trust_table = gateway.distrust_table();
        let confirm_table = async {
            table.wait_until_current().await;
            trust_table();
            std::future::pending().await
        };
        // The gateway stops after its backup task, which needs it to clean up.
        let stop_gateway = if operations.is_some() { CancellationToken::new() } else { stop.clone() };
        let operate = async {
            if let Some(operations) = &operations {
                stop.run_until_cancelled(operations.observer.run(&table)).await;
                if let Some(backups) = &operations.backups {
                    backups.close().await;
                }
                stop_gateway.cancel();
            }
            std::future::pending().await
        };
        tokio::select! {
            () = Box::pin(gateway.serve(clients, stop_gateway.clone())) => {}
            () = Box::pin(operate) => {}
            () = Box::pin(confirm_table) => {}
            () = edges::signal_revocations(table.table(), revocations) => {}
            () = super::usage::run(&ledger, table.table()) => {}
        }
        table.shutdown().await;
    }
}

/// Opens the object store, if one is configured. Makes no request.
pub(crate) fn open_objects(url: Option<&StoreUrl>) -> Result<Option<Objects>> {
    url.map(|url| Objects::open(url, &process_environment())).transpose().context("cluster.object_store")
}
