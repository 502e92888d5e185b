//! The `dev` role: runs a whole cluster with a gateway and a worker in one process, on loopback, and prints
//! getting-started instructions.
//!
//! The hosts run the production code and talk over real sockets. The only difference from production is that they share
//! one process. The first start chooses the host addresses and the cluster token, and saves them in the data folder.
//! Later starts must reuse these values, because the cluster recognizes its hosts by them.

mod certificates;
mod greeting;
mod tokens;

use std::fs;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use anyhow::{Context, Result, bail, ensure};
use conclave_client::Client;
use conclave_cluster::{BalanceOptions, ClusterToken, DataFolder, Origin};
use conclave_demo::Demo;
use conclave_gateway::GatewayOptions;
use conclave_raft::RaftOptions;
use conclave_telemetry::{Identity, LogFormat};
use conclave_tls::ClientTls;
use futures::future::{BoxFuture, OptionFuture};
use serde::{Deserialize, Serialize};
use tokio::net::TcpListener;
use tokio_util::sync::CancellationToken;
use tracing::{info, warn};

use super::assembly::{Parts, open_objects};
use super::host::{Connections, RunningHost};
use super::{bind, gateway, host, shutdown_signal, start_telemetry, store, worker};
use crate::config::{ClusterConfig, DevConfig, DevDataLocation, LogBounds, RaftTimings, network_to_hosts};
use crate::verbs::print;
use certificates::Certificates;
use greeting::Greeting;
use tokens::{DEVELOPER, Tokens};

const PLAN: &str = "dev.json";

/// Settings of a development cluster that are saved across restarts.
#[derive(Debug, Serialize, Deserialize)]
struct Plan {
    /// Internal address of each host.
    hosts: Vec<String>,
    cluster_token: String,
}

/// Runs a development cluster until SIGTERM or SIGINT.
pub async fn run(config: DevConfig) -> Result<()> {
    ensure!(
        store::KEEPS_DATA || config.data == DevDataLocation::Ephemeral,
        "this build has no RocksDB and keeps everything in memory: add --ephemeral, or build conclave with its default \
         features"
    );
    let (telemetry, identity) = start_telemetry("conclave-dev", &config.log, LogFormat::Text)?;
    let telemetry = Arc::new(telemetry);
    let named = |instance: String| Identity { instance, ..identity.clone() };
    let (folder, _removed_at_end) = folder(&config.data)?;
    let (plan, listeners) = plan(&folder, config.hosts).await?;
    let token: ClusterToken = plan.cluster_token.parse()?;
    let certificates = config.tls.then(|| Certificates::open_or_create(&folder)).transpose()?;
    let node_tls = certificates.as_ref().map(Certificates::node);
    let objects = open_objects(config.object_store.as_ref())?;
    let (url, mut ports) = listen_for_clients(&config, certificates.as_ref()).await?;
    let config = super::containers::complete_dev(config, &url, &folder)?;

    let cluster = cluster_config(&config, &token);
    let memory_bytes = host::Bounds::default_memory_bytes(plan.hosts.len() + 1);
    let (bounds, mut hosts) = (host::Bounds { log: LogBounds::DEFAULT, memory_bytes }, Vec::new());
    for (index, listener) in listeners.into_iter().enumerate() {
        let advertise = plan.hosts[index].clone();
        let origin = Origin::founder(plan.hosts.clone(), &advertise)?;
        let data = DataFolder::open(folder.join(format!("host-{index}")), &token, origin)?;
        let connections = Connections::new(listener, node_tls.as_ref(), &advertise)?;
        let host = host::start(&cluster, bounds, String::new(), Vec::new(), advertise, data, connections).await?;
        telemetry.export(named(format!("host-{index}")), host.host.figures());
        hosts.push(host);
    }
    // A client may send SIGTERM as soon as the gateway answers.
    let told = shutdown_signal();
    let stop = CancellationToken::new();
    let network = network_to_hosts(node_tls.as_ref())?;
    let memory_bytes = crate::memory::default_gateway_bytes(plan.hosts.len() + 1);
    let options = GatewayOptions { network, objects, memory_bytes, ..GatewayOptions::default() };
    let parts = |options| Parts::new(plan.hosts.clone(), token.clone(), options);
    let mut node = worker::Node::new(parts(options.clone()), &config.edges, &config.jobs, stop.clone())?;
    ports.figures.extend(node.worker.figures());
    let containers = node.assembly.containers.clone();
    ports.figures.push(node.add_table_server(config.tables.clone()));
    let tables_ready = OptionFuture::from(node.tables.as_ref().map(conclave_table_server::Server::ready));
    let working = tokio::spawn(node.serve());
    let options = GatewayOptions { reflection: true, metrics: true, ..options };
    let mut edges = config.edges.clone();
    edges.backup_repository = Some(std::path::absolute(folder.join("backups"))?.display().to_string());
    let (exporting, gateway_named) = (telemetry.clone(), named("gateway".to_owned()));
    let export = move |figures| exporting.export(gateway_named, figures);
    let serving = tokio::spawn(gateway::serve(parts(options), edges, ports, export, stop.clone()));

    let welcome = async {
        let tokens = Tokens::of(&hosts[0].host, token, config.project.clone()).await?;
        tables_ready.await;
        let greeting = Greeting::new(&folder, &plan, &url, &config, &tokens, certificates.as_ref())?;
        let demo = if config.demo { Some(prepare_demo(&url, &tokens, certificates.as_ref()).await?) } else { None };
        let (text, _context) = greeting.for_standard_output();
        if let Err(error) = print::text(&text) {
            // The parent process may have closed stdout. The cluster is still useful to clients, so keep running.
            warn!(%error, "the greeting could not be printed");
        }
        OptionFuture::from(demo).await;
        std::future::pending::<Result<()>>().await
    };
    let outcome = tokio::select! {
        biased;
        told = told => told,
        failed = Box::pin(welcome) => failed,
    };
    super::containers::end_dev(containers, &config, hosts[0].host.table()).await;
    stop.cancel();
    serving.await??;
    working.await??;
    if let Some(telemetry) = Arc::into_inner(telemetry) {
        telemetry.finish().await;
    }
    // Stop all hosts concurrently. If they stopped one by one, the remaining hosts would hold needless elections to
    // replace the stopped leaders.
    futures::future::try_join_all(hosts.into_iter().map(RunningHost::stop)).await?;
    outcome
}

/// Returns the settings of the hosts: the defaults, except for what the flags of `conclave dev` set.
fn cluster_config(config: &DevConfig, token: &ClusterToken) -> ClusterConfig {
    let balance = BalanceOptions::default();
    ClusterConfig {
        token: token.clone(),
        shards: config.shards,
        groups_per_host: Some(1),
        project: config.project.clone(),
        timings: RaftTimings::DEFAULT,
        version_interval: Some(conclave_host::DEFAULT_VERSION_INTERVAL),
        replace_after: balance.replace_after,
        balance_leaders_after: balance.balance_leaders_after,
        copy_bytes_per_second: RaftOptions::default().snapshot_bytes_per_second,
        disk_reserve_bytes: None,
        shard_file_bytes: conclave_types::file::DEFAULT_MAX_SHARD_FILE_BYTES,
    }
}

/// Binds the gateway's port. Returns the gateway's URL and its listeners.
async fn listen_for_clients(
    config: &DevConfig,
    certificates: Option<&Certificates>,
) -> Result<(String, gateway::Listeners)> {
    let listener = bind(&config.listen).await?;
    let address = listener.local_addr()?;
    let listeners = listen_on_both_loopback_addresses(listener, address).await;
    let tls = certificates.map(Certificates::gateway);
    let scheme = if tls.is_some() { "https" } else { "http" };
    let mut listeners = gateway::Listeners::new(listeners, tls.as_ref())?;
    listeners.console = true;
    listeners.smtp = super::smtp::Port::open(&config.edges.mail, tls.as_ref()).await?;
    Ok((format!("{scheme}://{address}"), listeners))
}

/// Given a listener on 127.0.0.1, adds a listener on `::1` with the same port, and vice versa. Clients resolve
/// `localhost` to either address. If the second address cannot be bound, returns only the given listener.
async fn listen_on_both_loopback_addresses(listener: TcpListener, address: SocketAddr) -> Vec<TcpListener> {
    let (v4, v6) = (IpAddr::from(Ipv4Addr::LOCALHOST), IpAddr::from(Ipv6Addr::LOCALHOST));
    let other = match address.ip() {
        ip if ip == v4 => v6,
        ip if ip == v6 => v4,
        _ => return vec![listener],
    };
    match TcpListener::bind((other, address.port())).await {
        Ok(beside) => vec![listener, beside],
        Err(error) => {
            info!(%error, %other, "the gateway does not listen on the other loopback address");
            vec![listener]
        }
    }
}

/// Returns the path of the data folder. With `--ephemeral`, also returns a guard that deletes the folder when the guard
/// is dropped.
fn folder(data: &DevDataLocation) -> Result<(PathBuf, Option<tempfile::TempDir>)> {
    match data {
        DevDataLocation::Folder(folder) => {
            fs::create_dir_all(folder).with_context(|| format!("data folder {}", folder.display()))?;
            Ok((folder.clone(), None))
        }
        DevDataLocation::Ephemeral => {
            let folder = tempfile::Builder::new().prefix("conclave-dev-").tempdir()?;
            Ok((folder.path().to_owned(), Some(folder)))
        }
    }
}

/// Loads the cluster's saved settings or creates new ones, and binds a listener for each host.
async fn plan(folder: &Path, hosts: u16) -> Result<(Plan, Vec<TcpListener>)> {
    let path = folder.join(PLAN);
    if path.exists() {
        let plan: Plan = serde_json::from_str(&fs::read_to_string(&path)?)
            .with_context(|| format!("{} cannot be read: restore it, or choose another --data", path.display()))?;
        ensure!(
            plan.hosts.len() == usize::from(hosts),
            "{folder} holds a cluster of {kept} hosts, and --hosts is {hosts}: a cluster keeps its founding hosts. \
             Start it with --hosts {kept}, or choose another --data",
            folder = folder.display(),
            kept = plan.hosts.len(),
        );
        let mut listeners = Vec::new();
        for address in &plan.hosts {
            let listener = TcpListener::bind(address).await;
            listeners.push(listener.with_context(|| {
                format!("host address {address} is in use: does this cluster run already, in {}?", folder.display())
            })?);
        }
        return Ok((plan, listeners));
    }
    let mut listeners = Vec::new();
    let mut addresses = Vec::new();
    for _ in 0..hosts {
        let listener = bind_non_ephemeral_port().await?;
        addresses.push(listener.local_addr()?.to_string());
        listeners.push(listener);
    }
    let mut secret = [0; 16];
    getrandom::fill(&mut secret)?;
    let cluster_token = secret.iter().map(|byte| format!("{byte:02x}")).collect();
    let plan = Plan { hosts: addresses, cluster_token };
    fs::write(&path, serde_json::to_string_pretty(&plan)?)?;
    Ok((plan, listeners))
}

/// Creates the demo's rooms, and returns a future that runs its programs.
async fn prepare_demo(
    url: &str,
    tokens: &Tokens,
    certificates: Option<&Certificates>,
) -> Result<BoxFuture<'static, ()>> {
    let tls = certificates.map(|certificates| ClientTls::from_files(Some(&certificates.ca()), None)).transpose()?;
    let gateway = Client::connect_lazy_over(&tls.map(|tls| tls.network()).unwrap_or_default(), url)?.channel();
    let token = |name: &str, role| tokens.for_participant(name, role);
    Demo { gateway, owner: DEVELOPER, token: &token }.prepare().await.context("cannot start the demo")
}

/// Binds a port below the range from which the operating system assigns ports automatically. Other programs are thus
/// not given the port while the development cluster is stopped.
async fn bind_non_ephemeral_port() -> Result<TcpListener> {
    const PORTS: std::ops::Range<u16> = 17_000..32_000;
    const ATTEMPTS: usize = 100;
    for _ in 0..ATTEMPTS {
        let mut random = [0; 2];
        getrandom::fill(&mut random)?;
        let port = PORTS.start + u16::from_le_bytes(random) % (PORTS.end - PORTS.start);
        if let Ok(listener) = TcpListener::bind(("127.0.0.1", port)).await {
            return Ok(listener);
        }
    }
    bail!("no free port was found between {} and {}", PORTS.start, PORTS.end)
}
