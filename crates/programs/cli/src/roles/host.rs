//! Starts and stops a host process.

use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, Result, bail, ensure};
use conclave_cluster::{
    BalanceOptions, ClusterOptions, ClusterTable, DataFolder, FoundingOptions, MetaClient, Origin, arrival,
};
use conclave_host::{Blocking, Host, HostOptions, HostResources};
use conclave_network::{Incoming, Network};
use conclave_raft::RaftOptions;
use conclave_storage::Engine;
use conclave_telemetry::Source;
use conclave_telemetry::instruments::HostInstruments;
use tokio::net::TcpListener;
use tracing::info;

use super::{bind, probes, shutdown_signal, start_telemetry, store, tls_metrics};
use crate::config::{Address, ClusterConfig, HostConfig, LogBounds, NodeTlsConfig, network_to_hosts};
use crate::log_thread::LogThread;
use crate::origin;
use crate::system_clock::{SystemClock, unix_time_in_seconds};

/// Runs a host until SIGTERM or SIGINT, then transfers leadership of its shards and exits.
pub async fn run(config: HostConfig) -> Result<()> {
    ensure!(
        store::KEEPS_DATA,
        "this build has no RocksDB, so a host would forget at its end what it acknowledged: build conclave with its default \
         features; `conclave dev --ephemeral` runs with this build too"
    );
    let (telemetry, identity) = start_telemetry("conclave-host", &config.log, config.log_format)?;
    let mut told = pin!(shutdown_signal());
    let found = tokio::select! {
        found = Box::pin(find_cluster_for_new_folder(&config)) => found?,
        stop = &mut told => {
            info!("stopping: it has not served yet");
            return stop;
        }
    };
    let listener = bind(&config.listen).await?;
    let advertise = match &config.advertise {
        Some(advertise) => advertise.to_string(),
        None => listener.local_addr()?.to_string(),
    };
    let connections = Connections::new(listener, config.node_tls.as_ref(), &advertise)?;
    let probe_listener = probes::bind(config.probe_listen.as_ref()).await?;
    let folder = open_data_folder(&config, &advertise, found)?;
    let join = match folder.origin() {
        Origin::Founder { .. } => config.bootstrap.join.iter().map(Address::to_string).collect(),
        Origin::Joined => config.bootstrap.other_hosts(&advertise),
    };
    let memory_bytes = config.memory_bytes.unwrap_or_else(|| Bounds::default_memory_bytes(1));
    let bounds = Bounds { log: config.log_bounds, memory_bytes };
    let running = tokio::select! {
        running = start(&config.cluster, bounds, config.zone, join, advertise, folder, connections) => running?,
        stop = &mut told => {
            info!("stopping: it has not served yet");
            return stop;
        }
    };
    telemetry.export(identity, running.host.figures());
    let _probes = probe_listener.map(|listener| {
        let pages = running.host.add_readiness_endpoint(probes::metrics_page(running.host.figures()));
        probes::spawn(listener, pages, running.host.unready_reason(), Option::is_none)
    });
    let mut failure = running.host.failure();
    let failed = tokio::select! {
        stop = &mut told => { stop?; None }
        failed = failure.wait_for(Option::is_some) => failed.ok().and_then(|failed| failed.clone()),
    };
    if let Some(failed) = failed {
        // Close the store before exiting, because exiting during a RocksDB flush can abort the process. Ignore an error
        // from closing: the original failure is the one to report.
        let _ = tokio::time::timeout(FAILED_STOP_TIMEOUT, running.stop()).await;
        bail!("{failed}");
    }
    info!("stopping: leaderships are handed over");
    running.host.drain().await;
    telemetry.finish().await;
    running.stop().await
}

/// Finds the cluster that a host with a new data folder should join, and returns that cluster's table. Returns `None`
/// if the folder is not new or no cluster is found. Fails if a running host already has this host's address.
///
/// Must run before this host binds its listener. A bound listener accepts connections but does not answer yet, so two
/// starting hosts that ask each other for the cluster table would both wait.
async fn find_cluster_for_new_folder(config: &HostConfig) -> Result<Option<ClusterTable>> {
    if !arrival::is_new(&config.data, &config.cluster.token) {
        return Ok(None);
    }
    let client = MetaClient::over(network_to_hosts(config.node_tls.as_ref())?, config.cluster.token.clone());
    // Check that no running host uses the advertised address. A host without an advertised address needs no check,
    // because binding its listener fails if the address is in use.
    if let Some(advertise) = &config.advertise {
        arrival::check_address_is_free(&client, &advertise.to_string()).await?;
    }
    let Some(table) = origin::wait_for_cluster(config, &client).await else { return Ok(None) };
    if arrival::is_listed(&config.data, &config.cluster.token, &table) {
        return Ok(Some(table));
    }
    let address = config.advertise.as_ref().unwrap_or(&config.listen).to_string();
    Ok(Some(arrival::wait_until_node_is_replaceable(&client, table, &address).await))
}

/// Opens the data folder. `found` is the table of an existing cluster, if the host found one. If that table lists a
/// node at this host's address, the folder takes that node's identity.
fn open_data_folder(config: &HostConfig, advertise: &str, found: Option<ClusterTable>) -> Result<DataFolder> {
    let origin =
        origin::choose(config, advertise, origin::open_data_folder_if_used(config)?.as_ref(), found.is_some())?;
    let folder = DataFolder::open(&config.data, &config.cluster.token, origin)?;
    if let Some(table) = found {
        folder.prepare_folder_for_existing_cluster(&table, advertise, unix_time_in_seconds())?;
    }
    Ok(folder)
}

/// Time that a host gets to shut down after it has failed or was removed from the cluster. Longer than the time limits
/// of the individual shutdown steps.
const FAILED_STOP_TIMEOUT: Duration = Duration::from_secs(30);
/// Time that the log writer gets to exit after the host has stopped.
const LOG_THREAD_EXIT_TIMEOUT: Duration = Duration::from_secs(10);
/// Time that tasks which still use the store, such as the scan for corruption (scrub), get to finish after the log
/// writer has exited.
const STORE_RELEASE_TIMEOUT: Duration = Duration::from_secs(5);
const STORE_RELEASE_POLL: Duration = Duration::from_millis(10);

/// A running host and the thread that writes its Raft logs.
pub(super) struct RunningHost {
    pub host: Host,
    log_thread: LogThread,
    engine: Arc<dyn Engine>,
}

impl RunningHost {
    /// Stops the host and closes its store.
    pub async fn stop(self) -> Result<()> {
        self.host.stop().await;
        let log_thread = self.log_thread;
        let joined = tokio::task::spawn_blocking(move || log_thread.join());
        tokio::time::timeout(LOG_THREAD_EXIT_TIMEOUT, joined).await.context("something still uses the store")??;
        close_store(self.engine).await
    }
}

/// Waits until nothing else uses the store, and closes it. Closing flushes the memtables, which can take seconds.
/// Without the wait, a background task could drop the last reference and close the store. If the process exited during
/// that flush, it would abort.
async fn close_store(engine: Arc<dyn Engine>) -> Result<()> {
    let deadline = tokio::time::Instant::now() + STORE_RELEASE_TIMEOUT;
    while Arc::strong_count(&engine) > 1 && tokio::time::Instant::now() < deadline {
        // Poll, because an `Arc` gives no notice when a clone is dropped.
        tokio::time::sleep(STORE_RELEASE_POLL).await;
    }
    Ok(tokio::task::spawn_blocking(move || drop(engine)).await?)
}

/// The connections that a host accepts, and the network through which it dials other hosts.
pub(super) struct Connections {
    incoming: Incoming,
    network: Network,
    tls_metrics: Option<Arc<dyn Source>>,
}

impl Connections {
    /// Uses TLS if it is configured. Fails if the certificate is not valid for the `advertised` address.
    pub fn new(listener: TcpListener, tls: Option<&NodeTlsConfig>, advertised: &str) -> Result<Connections> {
        let Some(tls) = tls else {
            return Ok(Connections { incoming: listener.into(), network: Network::System, tls_metrics: None });
        };
        let tls = tls.load_for_host(advertised)?;
        Ok(Connections {
            incoming: tls.incoming(listener),
            network: tls.network(),
            tls_metrics: Some(tls_metrics::for_nodes(tls)),
        })
    }
}

/// The store's caches get three eighths of a host's memory, up to this size. More would only repeat the page cache.
pub(super) const MAX_STORE_CACHE_BYTES: usize = 192 << 20;

/// The limits of one host.
#[derive(Clone, Copy)]
pub(super) struct Bounds {
    pub log: LogBounds,
    pub memory_bytes: usize,
}

impl Bounds {
    /// A host gets twice a gateway's budget, because its own includes the store's caches.
    pub fn default_memory_bytes(roles: usize) -> usize {
        2 * crate::memory::default_budget_bytes(roles)
    }
}

/// Starts one host. `conclave dev` calls this function once for each of its hosts.
pub(super) async fn start(
    cluster: &ClusterConfig,
    bounds: Bounds,
    zone: String,
    join: Vec<String>,
    advertise: String,
    folder: DataFolder,
    connections: Connections,
) -> Result<RunningHost> {
    store::wait_until_unlocked(&folder).await?;
    let cache_bytes = MAX_STORE_CACHE_BYTES.min(bounds.memory_bytes / 8 * 3);
    let engine: Arc<dyn Engine> = Arc::new(store::open(&folder, cache_bytes)?);
    if let Some(bytes) = cluster.disk_reserve_bytes {
        engine.set_disk_reserve(bytes);
    }
    let instruments: Arc<HostInstruments> = Arc::default();
    instruments.extra.extend(connections.tls_metrics);
    let options = HostOptions {
        cluster: ClusterOptions {
            advertise,
            zone,
            founding: FoundingOptions {
                shard_count: cluster.shards,
                groups_per_host: cluster.groups_per_host,
                project: cluster.project.clone(),
                ..FoundingOptions::default()
            },
            join,
            network: connections.network,
            balance: BalanceOptions {
                replace_after: cluster.replace_after,
                balance_leaders_after: cluster.balance_leaders_after,
            },
        },
        raft: RaftOptions {
            heartbeat_interval: cluster.timings.heartbeat,
            election_timeout_min: cluster.timings.election_min,
            election_timeout_max: cluster.timings.election_max,
            compact_after_entries: bounds.log.compact_after_entries,
            keep_log_entries: bounds.log.keep_entries,
            snapshot_bytes_per_second: cluster.copy_bytes_per_second,
            ..RaftOptions::default()
        },
        token: cluster.token.clone(),
        version_interval: cluster.version_interval,
        max_shard_file_bytes: cluster.shard_file_bytes,
        memory_bytes: bounds.memory_bytes - cache_bytes,
        instruments: instruments.clone(),
    };
    let parts = HostResources {
        folder,
        engine: engine.clone(),
        clock: Arc::new(SystemClock::new()),
        incoming: connections.incoming,
        blocking: Blocking::Threads,
    };
    let mut log_thread = LogThread::new(instruments);
    let host = Host::start(options, parts, |writer, syncer| log_thread.drive(writer, syncer)).await?;
    Ok(RunningHost { host, log_thread, engine })
}
