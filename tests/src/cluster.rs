//! A test cluster of real host and gateway processes on loopback. Tests can kill and restart each process.

mod groups;
mod hosts;
mod tls;

use std::net::{Ipv4Addr, TcpListener};
use std::os::linux::net::SocketAddrExt;
use std::os::unix::net as unix;
use std::path::{Path, PathBuf};
use std::process::{Command, ExitStatus, Stdio};
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};

use anyhow::{Context, Result, bail, ensure};
use conclave_client::Client;
use conclave_cluster::{ClusterTable, TableClient};
use conclave_proto::v1::{CreateRoomRequest, ErrorReason};
use conclave_types::FeatureLevel;
use conclave_workload::patience::{READY_WITHIN, eventually};
use rustix::process::Signal;
use tempfile::TempDir;

use self::tls::TlsClientSettings;
use crate::process::{Launch, Process};

/// Cluster token shared by all nodes of a test cluster.
pub const CLUSTER_TOKEN: &str = "a-cluster-token-for-tests-only";

/// Environment variable that switches the balancing of leaders off, for tests in which leaders must stay where they
/// are.
pub const STABLE_LEADERS: (&str, &str) = ("CONCLAVE_CLUSTER_BALANCE_LEADERS_AFTER", "off");
/// Gives each shard a group of its own, as releases before 0.4.0 did.
pub const GROUP_PER_SHARD: (&str, &str) = ("CONCLAVE_CLUSTER_GROUPS_PER_HOST", "per-shard");
/// Makes the number of groups independent of the number of cores.
pub const GROUP_PER_HOST: (&str, &str) = (GROUP_PER_SHARD.0, "1");

/// Returns the key with which `conclave token create` signs for the project `default`.
pub fn signing_key(table: &ClusterTable) -> Result<conclave_auth::TokenKey> {
    Ok(conclave_access::signing_key_for_operator(table, &CLUSTER_TOKEN.parse()?, &"default".parse()?)?)
}

/// Returns the key with which gateways sign claims for the hosts.
pub fn claims_key(table: &ClusterTable) -> Result<[u8; 32]> {
    Ok(CLUSTER_TOKEN.parse::<conclave_cluster::ClusterToken>()?.claims_key(table))
}

pub struct Cluster {
    binary: PathBuf,
    folder: TempDir,
    hosts: Vec<Process>,
    gateway: Process,
    host_addresses: Vec<String>,
    gateway_address: String,
    caller_tls: TlsClientSettings,
}

/// An additional gateway of a test cluster.
#[derive(Debug)]
pub struct Gateway {
    pub address: String,
    _process: Process,
}

/// Launch settings of one node: addresses, binary, data folder and environment.
#[derive(Debug, Clone, Default)]
pub struct NodeConfig {
    /// Address at which other nodes reach this node.
    pub address: String,
    /// Listen address, if it differs from `address`.
    pub listen: Option<String>,
    /// Binary to run instead of the binary under test, if any.
    pub binary: Option<PathBuf>,
    /// Data folder. Only hosts use it.
    pub data: PathBuf,
    /// Command prefix, such as `nsenter …`, that starts the node in another network namespace. Usually empty.
    pub inside: Vec<String>,
    pub environment: Vec<(String, String)>,
}

impl Cluster {
    /// Starts hosts and a gateway on loopback. The hosts store their data in a temporary folder.
    pub async fn start(hosts: usize, shards: u16) -> Result<Cluster> {
        Cluster::start_with(hosts, shards, &[]).await
    }

    /// Like [`Cluster::start`], but sets the given environment variables for every process.
    pub async fn start_with(hosts: usize, shards: u16, environment: &[(&str, &str)]) -> Result<Cluster> {
        let environment = environment.iter().map(|(key, value)| ((*key).into(), (*value).into())).collect();
        Cluster::start_with_common_config(hosts, shards, NodeConfig { environment, ..NodeConfig::default() })
    }

    /// Like [`Cluster::start`], but the hosts and the gateway run `binary` instead of the binary under test.
    pub fn start_with_binary(hosts: usize, shards: u16, binary: PathBuf) -> Result<Cluster> {
        Cluster::start_with_common_config(hosts, shards, NodeConfig { binary: Some(binary), ..NodeConfig::default() })
    }

    /// Starts every node with the binary and the environment of `common`.
    fn start_with_common_config(hosts: usize, shards: u16, common: NodeConfig) -> Result<Cluster> {
        let folder = tempfile::tempdir()?;
        let host = |index: usize| {
            let data = folder.path().join(format!("host-{index}"));
            Ok(NodeConfig { address: free_address()?, data, ..common.clone() })
        };
        let hosts = (0..hosts).map(host).collect::<Result<Vec<NodeConfig>>>()?;
        // Serve the web page, as `conclave dev` does.
        let page = ("CONCLAVE_GATEWAY_PAGE".to_owned(), "true".to_owned());
        let mut gateway = NodeConfig { address: free_address()?, ..common };
        gateway.environment.push(page);
        Cluster::start_with_node_configs(folder, hosts, gateway, shards)
    }

    /// Starts hosts and a gateway with the given settings. The nodes write their logs to `folder`, which is deleted
    /// when the cluster is dropped.
    pub fn start_with_node_configs(
        folder: TempDir,
        hosts: Vec<NodeConfig>,
        gateway: NodeConfig,
        shards: u16,
    ) -> Result<Cluster> {
        let binary = binary()?;
        let host_addresses: Vec<String> = hosts.iter().map(|place| place.address.clone()).collect();
        let everyone = host_addresses.join(",");
        let process = |name: String, place: NodeConfig, role: &str, flags: &[(&str, String)]| {
            let mut command = place.inside;
            let binary = place.binary.as_ref().unwrap_or(&binary);
            command.extend([binary.display().to_string(), role.to_owned()]);
            let told = place.listen.is_some().then(|| ("--advertise", place.address.clone()));
            let listen = ("--listen", place.listen.unwrap_or(place.address));
            let common = [listen, ("--cluster-token", CLUSTER_TOKEN.to_owned())];
            for (flag, value) in common.iter().chain(&told).chain(flags) {
                command.extend([(*flag).to_owned(), value.clone()]);
            }
            let log = folder.path().join(format!("{name}.log"));
            Process::new(name, Launch { command, environment: place.environment }, log)
        };
        let gateway_address = gateway.address.clone();
        let gateway = process("gateway".to_owned(), gateway, "gateway", &[("--hosts", everyone.clone())]);
        let host = |(index, place): (usize, NodeConfig)| {
            let data = ("--data", place.data.display().to_string());
            let founding = [data, ("--initial-hosts", everyone.clone()), ("--shards", shards.to_string())];
            process(format!("host-{index}"), place, "host", &founding)
        };
        let hosts = hosts.into_iter().enumerate().map(host).collect();
        let caller_tls = TlsClientSettings::default();
        let mut cluster = Cluster { binary, folder, hosts, gateway, host_addresses, gateway_address, caller_tls };
        for host in &mut cluster.hosts {
            host.start()?;
        }
        cluster.gateway.start()?;
        Ok(cluster)
    }

    pub fn address(&self) -> String {
        let scheme = if self.caller_tls.to_gateway.is_some() { "https" } else { "http" };
        format!("{scheme}://{}", self.gateway_address)
    }

    pub fn hosts(&self) -> usize {
        self.hosts.len()
    }

    pub fn host_pid(&self, index: usize) -> Option<u32> {
        self.hosts[index].pid()
    }

    pub fn gateway_pid(&self) -> Option<u32> {
        self.gateway.pid()
    }

    pub fn start_host(&mut self, index: usize) -> Result<()> {
        self.hosts[index].start()
    }

    /// Kills a host with SIGKILL, so that it cannot clean up.
    pub fn kill_host(&mut self, index: usize) -> Result<()> {
        self.kill_hosts(&[index])
    }

    /// Sends SIGKILL to all given hosts, then waits for them to exit.
    pub fn kill_hosts(&mut self, indexes: &[usize]) -> Result<()> {
        for &index in indexes {
            self.hosts[index].kill()?;
        }
        for &index in indexes {
            self.hosts[index].reap()?;
        }
        Ok(())
    }

    /// Pauses a host with SIGSTOP. Its connections stay open.
    pub fn pause_host(&self, index: usize) -> Result<()> {
        self.hosts[index].signal(Signal::STOP)
    }

    pub fn resume_host(&self, index: usize) -> Result<()> {
        self.hosts[index].signal(Signal::CONT)
    }

    /// Sends SIGTERM to a host and waits for it to exit.
    pub async fn stop_host(&mut self, index: usize) -> Result<()> {
        self.hosts[index].terminate().await
    }

    /// Stops a host gracefully and restarts it with the current production binary.
    pub async fn upgrade_host(&mut self, index: usize) -> Result<()> {
        self.stop_host(index).await?;
        self.hosts[index].set_binary_for_next_start("host", &self.binary);
        self.start_host(index)
    }

    /// Kills the gateway and restarts it.
    pub fn restart_gateway(&mut self) -> Result<()> {
        self.gateway.kill()?;
        self.gateway.reap()?;
        self.gateway.start()
    }

    /// Stops the gateway gracefully and restarts it with `binary`.
    pub async fn restart_gateway_with_binary(&mut self, binary: &Path) -> Result<()> {
        self.gateway.terminate().await?;
        self.gateway.set_binary_for_next_start("gateway", binary);
        self.gateway.start()
    }

    /// Starts an additional gateway on loopback. Dropping the returned handle kills the gateway.
    pub fn start_extra_gateway(&self) -> Result<Gateway> {
        self.start_extra_gateway_with_binary(&self.binary)
    }

    /// Starts one more gateway, which runs `binary` instead of the binary under test.
    pub fn start_extra_gateway_with_binary(&self, binary: &Path) -> Result<Gateway> {
        self.launch_extra_gateway(binary, &[])
    }

    /// Starts one more gateway with additional flags. The returned address starts with `http://`, whatever the flags.
    pub fn start_extra_gateway_with_flags(&self, flags: &[String]) -> Result<Gateway> {
        self.launch_extra_gateway(&self.binary, flags)
    }

    fn launch_extra_gateway(&self, binary: &Path, flags: &[String]) -> Result<Gateway> {
        let address = free_address()?;
        let hosts = self.host_addresses.join(",");
        let binary = binary.display().to_string();
        let command = [&binary, "gateway", "--listen", &address, "--cluster-token", CLUSTER_TOKEN, "--hosts", &hosts];
        let command = [&command.map(str::to_owned), flags].concat();
        let launch = Launch { command, environment: self.caller_tls.operator_environment.clone() };
        let log = self.folder.path().join(format!("gateway-{address}.log"));
        let mut process = Process::new(format!("gateway at {address}"), launch, log);
        process.start()?;
        Ok(Gateway { address: format!("http://{address}"), _process: process })
    }

    /// Sets or removes an environment variable of a host. Takes effect at the host's next start.
    pub fn set_host_environment(&mut self, index: usize, key: &str, value: Option<&str>) {
        self.hosts[index].set_environment(key, value);
    }

    /// Sets the value of a flag in the gateway's command line. Takes effect at the gateway's next start.
    pub fn set_gateway_flag(&mut self, flag: &str, value: &str) {
        self.gateway.set_flag(flag, value);
    }

    /// Sets or removes an environment variable of the gateway. Takes effect at the gateway's next start.
    pub fn set_gateway_environment(&mut self, key: &str, value: Option<&str>) {
        self.gateway.set_environment(key, value);
    }

    pub fn is_host_running(&self, index: usize) -> bool {
        self.hosts[index].pid().is_some()
    }

    /// Returns a host's exit status if the host has exited. Each exit is reported only once.
    pub fn poll_host_exit_status(&mut self, index: usize) -> Result<Option<ExitStatus>> {
        self.hosts[index].ended()
    }

    /// Returns the complete log of a host.
    pub fn host_log(&self, index: usize) -> String {
        self.hosts[index].log()
    }

    /// Returns the complete log of the gateway.
    pub fn gateway_log(&self) -> String {
        self.gateway.log()
    }

    /// Returns the cluster's temporary folder, which holds the logs.
    pub fn folder(&self) -> &Path {
        self.folder.path()
    }

    /// Runs the `conclave` command with the given arguments and returns its standard output.
    pub fn run(&self, arguments: &[&str]) -> Result<String> {
        let environment = self.caller_tls.operator_environment.clone();
        let output = Command::new(&self.binary).args(arguments).envs(environment).stdin(Stdio::null()).output()?;
        let errors = String::from_utf8_lossy(&output.stderr).into_owned();
        ensure!(output.status.success(), "conclave {}: {errors}", arguments.join(" "));
        Ok(String::from_utf8(output.stdout)?)
    }

    /// Creates a token with `conclave token create`. Retries until the cluster has bootstrapped.
    pub async fn token(&self, participant: &str) -> Result<String> {
        let hosts = self.host_addresses.join(",");
        let arguments = ["token", "create", "--hosts", &hosts, "--cluster-token", CLUSTER_TOKEN, "--name", participant];
        eventually("a token", || async { self.run(&arguments).map(|token| token.trim().to_owned()) }).await
    }

    /// Returns the output of `conclave status`: one record per host, which describes the host's store and lists its
    /// stopped replicas.
    pub fn status(&self) -> Result<Vec<serde_json::Value>> {
        self.records(&[])
    }

    /// Returns the output of `conclave status --shards`: one record per shard, with its leader and number of voters.
    pub fn shards(&self) -> Result<Vec<serde_json::Value>> {
        self.records(&["--shards"])
    }

    fn records(&self, flags: &[&str]) -> Result<Vec<serde_json::Value>> {
        let hosts = self.host_addresses.join(",");
        let arguments = ["status", "--hosts", &hosts, "--cluster-token", CLUSTER_TOKEN, "--output", "json"];
        Ok(serde_json::from_str(&self.run(&[&arguments[..], flags].concat())?)?)
    }

    /// Returns the data folder of a host in a loopback cluster.
    pub fn data_folder(&self, index: usize) -> PathBuf {
        self.folder.path().join(self.hosts[index].name())
    }

    /// Waits until a host exits by itself with an error, and returns the host's log.
    pub async fn refused(&mut self, index: usize) -> Result<String> {
        self.hosts[index].refused().await
    }

    /// Connects a client and creates `room`, which proves that the cluster serves requests.
    pub async fn client_with_room(&self, participant: &str, room: &str) -> Result<Client> {
        let token = self.token(participant).await?;
        let client = eventually("a connection", || self.connect(&token)).await?;
        eventually("a room", || async {
            let request = CreateRoomRequest { name: format!("rooms/{room}"), ..Default::default() };
            match client.create_room(request).await {
                Ok(_) => Ok(()),
                Err(error) if error.reason == Some(ErrorReason::RoomExists) => Ok(()),
                Err(error) => Err(anyhow::Error::from(error)),
            }
        })
        .await?;
        Ok(client)
    }

    /// Asks the cluster which host leads the shard of a room.
    pub async fn leader_of(&self, room: &str) -> Result<usize> {
        let hosts = self.host_addresses.join(",");
        let arguments = ["leader", "--hosts", &hosts, "--cluster-token", CLUSTER_TOKEN, "--room", room];
        eventually("a leader", || async {
            let address = self.run(&arguments)?;
            let found = self.host_addresses.iter().position(|host| *host == address.trim());
            found.with_context(|| format!("leader {address} is none of the hosts"))
        })
        .await
    }

    /// Returns the WARN and ERROR lines from the logs of all nodes, except lines that contain one of the `expected`
    /// strings.
    pub fn unexpected_warnings_and_errors(&self, expected: &[&str]) -> Result<Vec<String>> {
        let is_alarming = |line: &str| line.contains("ERROR") || line.contains("WARN");
        let is_expected = |line: &str| expected.iter().any(|words| line.contains(words));
        Ok(self.lines(|line| is_alarming(line) && !is_expected(line)))
    }

    /// Returns the internal address of a host, for callers that bypass the gateway.
    pub fn host_address(&self, index: usize) -> &str {
        &self.host_addresses[index]
    }

    /// Reads the cluster table (nodes, shard map, projects and signing keys). Authenticates with the cluster token.
    pub async fn table(&self) -> Result<Arc<ClusterTable>> {
        let client = TableClient::start_with_meta_client(self.host_addresses.clone(), self.meta_client()?);
        let mut watch = client.table();
        let table = tokio::time::timeout(READY_WITHIN, watch.wait_for(Option::is_some)).await;
        let table = table.context("no table in time")??.clone().context("the table went away")?;
        client.shutdown().await;
        Ok(table)
    }

    /// Waits until the cluster has enabled all features, that is, reached the latest feature level. For its first few
    /// seconds, a new cluster without shared groups runs at the lowest feature level, which has smaller limits.
    pub async fn wait_for_latest_feature_level(&self) -> Result<()> {
        self.wait_for_feature_level(FeatureLevel::LATEST).await
    }

    /// Waits until the cluster has exactly the feature level `expected`.
    pub async fn wait_for_feature_level(&self, expected: FeatureLevel) -> Result<()> {
        eventually("the feature level", || async {
            let level = self.table().await?.feature_level;
            ensure!(level == expected, "the level is {level}, not {expected}");
            Ok(())
        })
        .await
    }

    /// Returns the name and exit status of each node that has exited by itself.
    pub fn ended(&mut self) -> Result<Vec<String>> {
        let mut ended = Vec::new();
        for process in self.hosts.iter_mut().chain([&mut self.gateway]) {
            if let Some(status) = process.ended()? {
                ended.push(format!("{}: {status}", process.name()));
            }
        }
        Ok(ended)
    }

    /// Returns all log lines that report a panic.
    pub fn panics(&self) -> Vec<String> {
        self.lines(|line| line.contains("panicked"))
    }

    fn lines(&self, wanted: impl Fn(&str) -> bool) -> Vec<String> {
        let mut found = Vec::new();
        for process in self.processes() {
            let log = process.log();
            found.extend(log.lines().filter(|line| wanted(line)).map(|line| format!("{}: {line}", process.name())));
        }
        found
    }

    fn processes(&self) -> impl Iterator<Item = &Process> {
        self.hosts.iter().chain([&self.gateway])
    }

    /// Returns the last `count` lines of every log, for the message of a failed test.
    pub fn last_lines(&self, count: usize) -> String {
        let tail = |process: &Process| {
            let log = process.log();
            let lines: Vec<&str> = log.lines().collect();
            let from = lines.len().saturating_sub(count);
            format!("--- {}\n{}\n", process.name(), lines[from..].join("\n"))
        };
        self.processes().map(tail).collect()
    }
}

/// Ports that tests listen on. They are below the ephemeral range, so that an outgoing connection cannot take a chosen
/// port before the server binds it.
const PORTS: std::ops::Range<u32> = 10_000..32_000;

pub fn free_address() -> Result<String> {
    free_address_on(Ipv4Addr::LOCALHOST)
}

fn free_address_on(ip: Ipv4Addr) -> Result<String> {
    static NEXT: AtomicU32 = AtomicU32::new(0);
    for _ in PORTS {
        // Start at an offset derived from the process id, so that parallel test processes try different ports. The
        // counter keeps one process from trying the same port twice.
        let step = std::process::id().wrapping_mul(211).wrapping_add(NEXT.fetch_add(1, Ordering::Relaxed));
        let address = format!("{ip}:{}", PORTS.start + step % (PORTS.end - PORTS.start));
        if reserve(&address) && TcpListener::bind(&address).is_ok() {
            return Ok(address);
        }
    }
    bail!("no port of {PORTS:?} is free")
}

/// Reserves an address until this process ends, so that no other test takes it while its server is stopped. Returns
/// false if the address is reserved already.
fn reserve(address: &str) -> bool {
    // The name of an abstract socket is unique in the network namespace, and is released when its process ends.
    let name = unix::SocketAddr::from_abstract_name(format!("conclave-tests/{address}"));
    name.and_then(|name| unix::UnixDatagram::bind_addr(&name)).map(std::mem::forget).is_ok()
}

/// Returns the path of the binary under test: `CONCLAVE_BIN` if set, or else `conclave` from the test's build folder.
pub fn binary() -> Result<PathBuf> {
    if let Some(path) = std::env::var_os("CONCLAVE_BIN") {
        return Ok(path.into());
    }
    let test = std::env::current_exe()?;
    let beside = test.parent().and_then(Path::parent).map(|folder| folder.join("conclave"));
    beside.filter(|path| path.exists()).context("conclave is not built: run `cargo xtask test`, or set CONCLAVE_BIN")
}
