//! Loads the configuration of each role. Precedence, highest first: flags, environment, TOML file, defaults.
//!
//! Every option is defined once, in [`options`], with its unit, range, default and the version that introduced it.
//! Flags, environment variables, the TOML file and the sample configuration are all checked against these definitions.
//! An unknown option name is an error, and the error suggests the most similar known name. If a misspelt option were
//! ignored, the mistake would only be noticed in production.
//!
//! Settings that must be equal on every node of a cluster are in [`ClusterConfig`]. The `load_*` functions return
//! validated values, so callers do not check them again.

mod address;
mod containers;
mod dev;
mod edges;
mod error;
mod layers;
mod mail;
mod models;
pub(crate) mod options;
mod parse;
mod sample;
mod table_server;
mod tls;
mod token;
mod worker;

use std::path::PathBuf;
use std::time::Duration;

use conclave_cluster::ClusterToken;
use conclave_objects::StoreUrl;
use conclave_telemetry::LogFormat;
use conclave_tls::{NodeTlsMode, PlainTextPolicy};
use conclave_types::ProjectId;

use crate::flags::{GatewayFlags, HostFlags};
pub use address::Address;
pub use dev::{DevConfig, DevDataLocation, load_dev};
pub use edges::EdgesConfig;
pub use error::{ConfigError, Source};
use layers::Layers;
pub use mail::MailConfig;
pub use sample::sample;
pub use table_server::load_table_server;
pub use tls::{GatewayTlsConfig, NodeTlsConfig, network_to_hosts};
pub use token::GivenToken;
pub use worker::{JobsConfig, WorkerConfig, load_worker};

/// Configuration of the `host` role.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct HostConfig {
    /// Used only by restores and recoveries, because a running host never contacts the store.
    pub object_store: Option<StoreUrl>,
    /// Bind address of the internal listener; port 0 lets the system choose.
    pub listen: Address,
    /// Address advertised to other nodes; `None` means the bound address.
    pub advertise: Option<Address>,
    /// The data folder.
    pub data: PathBuf,
    pub bootstrap: Bootstrap,
    /// The host's failure zone, used to spread a shard's replicas over zones. Empty if the cluster has only one zone.
    pub zone: String,
    /// Limits on the size of the Raft log.
    pub log_bounds: LogBounds,
    /// `None` derives the budget from the process's memory.
    pub memory_bytes: Option<usize>,
    /// Mutual TLS on the internal port; `None` means plain text.
    pub node_tls: Option<NodeTlsConfig>,
    /// Bind address of the plain-text port for health checks and metrics, if any.
    pub probe_listen: Option<Address>,
    /// True if the host may listen on a non-loopback address without TLS.
    pub insecure: bool,
    /// Log filter in `tracing` syntax.
    pub log: String,
    pub log_format: LogFormat,
    pub cluster: ClusterConfig,
    /// The forms of `cluster.token` with which a backup may have been taken.
    given_token: GivenToken,
}

impl HostConfig {
    /// Returns the address at which other nodes reach this host, as far as it is known before the listener is bound.
    pub fn own_address(&self) -> &Address {
        self.advertise.as_ref().unwrap_or(&self.listen)
    }
}

/// Settings that must be equal on every host of a cluster.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ClusterConfig {
    /// Shared secret with which nodes authenticate to each other.
    pub token: ClusterToken,
    /// Number of shards of a new cluster; an existing cluster keeps its number.
    pub shards: u16,
    /// `None` gives each shard of a new cluster its own group.
    pub groups_per_host: Option<u16>,
    /// First project of a new cluster.
    pub project: ProjectId,
    pub timings: RaftTimings,
    /// Interval at which versions of a document are saved automatically while it is being edited. `None` disables
    /// automatic versions.
    pub version_interval: Option<Duration>,
    /// Time without an answer from a host after which its replicas are rebuilt on other hosts. `None` means never.
    pub replace_after: Option<Duration>,
    /// Time for which a host must have been ready before it gets its share of the leaders. `None` disables balancing.
    pub balance_leaders_after: Option<Duration>,
    /// Rate at which one host sends snapshots.
    pub copy_bytes_per_second: u64,
    /// Fixed part of each host's disk reserve. If `None`, it follows the size of the disk.
    pub disk_reserve_bytes: Option<u64>,
    /// Maximum size of the file content that is embedded in one shard.
    pub shard_file_bytes: u64,
}

/// Heartbeat and election timeouts, which determine how quickly a Raft group detects a lost leader.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct RaftTimings {
    pub heartbeat: Duration,
    /// Minimum election timeout. Must be shorter than `election_max` and at least twice `heartbeat`.
    pub election_min: Duration,
    pub election_max: Duration,
}

impl RaftTimings {
    /// Default timings: a dead leader is replaced in 1.5 to 1.8 s.
    pub const DEFAULT: RaftTimings = RaftTimings {
        heartbeat: Duration::from_millis(300),
        election_min: Duration::from_millis(600),
        election_max: Duration::from_millis(900),
    };
}

/// Limits on how much of a shard's Raft log a host keeps.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct LogBounds {
    /// Number of entries after which the log is compacted.
    pub compact_after_entries: u64,
    /// Number of entries that remain after log compaction.
    pub keep_entries: u64,
}

impl LogBounds {
    /// Default log limits, used unless options override them.
    pub const DEFAULT: LogBounds = LogBounds { compact_after_entries: 50_000, keep_entries: 10_000 };
}

/// Addresses of the hosts that a starting host contacts to find its cluster. Neither list is needed once the host's
/// data folder belongs to a cluster.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Bootstrap {
    /// Hosts that create the cluster. A host that is not in this list joins the cluster that the listed hosts create.
    pub initial_hosts: Vec<Address>,
    /// Hosts of an existing cluster that this host should join.
    pub join: Vec<Address>,
}

impl Bootstrap {
    /// Returns the addresses in `initial_hosts` and `join`, each once, except the address `own`.
    pub fn other_hosts(&self, own: &str) -> Vec<String> {
        let more = self.join.iter().filter(|host| !self.initial_hosts.contains(host));
        self.initial_hosts.iter().chain(more).map(Address::to_string).filter(|host| host != own).collect()
    }
}

/// Configuration of the `gateway` role.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct GatewayConfig {
    /// Address that clients connect to; port 0 lets the system choose.
    pub listen: Address,
    /// Internal addresses of one or more hosts, from which the gateway fetches the shard map.
    pub hosts: Vec<Address>,
    /// TLS for clients; `None` means plain text.
    pub tls: Option<GatewayTlsConfig>,
    /// Mutual TLS to the hosts; `None` means plain text.
    pub node_tls: Option<NodeTlsConfig>,
    /// Bind address of the plain-text port for health checks and metrics, if any.
    pub probe_listen: Option<Address>,
    /// True if the gateway may listen on a non-loopback address without TLS.
    pub insecure: bool,
    /// True if the gateway serves gRPC reflection.
    pub reflection: bool,
    /// True if the gateway serves the web page.
    pub page: bool,
    /// True if the gateway serves Prometheus metrics.
    pub metrics: bool,
    /// Cluster name expected in the `aud` claim of tokens; `None` if `aud` is ignored.
    pub token_audience: Option<String>,
    pub idle_timeout: std::time::Duration,
    /// `None` derives the budget from the process's memory.
    pub memory_bytes: Option<usize>,
    /// Home of the content of large files; `None` if all content is embedded.
    pub object_store: Option<StoreUrl>,
    pub edges: EdgesConfig,
    /// Log filter in `tracing` syntax.
    pub log: String,
    pub log_format: LogFormat,
    /// Shared secret of the cluster.
    pub token: GivenToken,
}

/// Returns the environment variables of this process, skipping those that are not valid UTF-8.
pub fn process_environment() -> Vec<(String, String)> {
    std::env::vars_os()
        .filter_map(|(name, value)| Some((name.into_string().ok()?, value.into_string().ok()?)))
        .collect()
}

/// Loads the configuration of `conclave host`.
pub fn load_host(flags: &HostFlags, environment: &[(String, String)]) -> Result<HostConfig, ConfigError> {
    let layers = Layers::gather(flags.config.as_deref(), environment, flags.given())?;
    let listen = layers.required(&options::HOST_LISTEN, parse::address)?;
    let insecure = layers.required(&options::HOST_INSECURE, parse::boolean)?;
    let node_tls = NodeTlsConfig::from_layers(&layers)?;
    if !insecure && node_tls.as_ref().is_none_or(|tls| tls.mode != NodeTlsMode::Require) {
        let remedy = "use cluster.node_tls_cert in mode require";
        tls::require_loopback_for_plain_text(&listen, &options::HOST_LISTEN, &options::HOST_INSECURE, remedy)?;
    }
    let advertise = layers.optional(&options::HOST_ADVERTISE, parse::connectable_address)?;
    let bootstrap = Bootstrap {
        initial_hosts: layers.optional(&options::CLUSTER_INITIAL_HOSTS, parse::addresses)?.unwrap_or_default(),
        join: layers.optional(&options::HOST_JOIN, parse::addresses)?.unwrap_or_default(),
    };
    check_advertised_address(&listen, advertise.as_ref())?;
    let data = layers.required(&options::HOST_DATA, parse::folder)?;
    let given_token = token(&layers)?.narrowed_by_folder(&data);
    Ok(HostConfig {
        object_store: layers.optional(&options::CLUSTER_OBJECT_STORE, str::parse).ok().flatten(),
        data,
        zone: layers.optional(&options::HOST_ZONE, parse::zone)?.unwrap_or_default(),
        log_bounds: LogBounds {
            compact_after_entries: layers
                .required(&options::HOST_COMPACT_AFTER_ENTRIES, parse::parse_log_compaction_threshold)?,
            keep_entries: layers.required(&options::HOST_KEEP_LOG_ENTRIES, parse::log_entries_to_keep)?,
        },
        memory_bytes: layers.optional(&options::HOST_MEMORY_MIB, parse::memory_budget)?,
        log: layers.required(&options::HOST_LOG, parse::log_filter)?,
        log_format: layers.required(&options::HOST_LOG_FORMAT, parse::log_format)?,
        cluster: ClusterConfig {
            token: given_token.preferred().clone(),
            shards: layers.required(&options::CLUSTER_SHARDS, parse::shards)?,
            groups_per_host: layers.required(&options::CLUSTER_GROUPS_PER_HOST, parse::groups_per_host)?,
            project: layers.required(&options::CLUSTER_PROJECT, parse::project)?,
            timings: timings(&layers)?,
            version_interval: layers
                .required(&options::CLUSTER_VERSION_INTERVAL_S, parse::document_version_interval)?,
            replace_after: layers.required(&options::CLUSTER_REPLACE_AFTER, parse::parse_move_delay)?,
            balance_leaders_after: layers.required(&options::CLUSTER_BALANCE_LEADERS_AFTER, parse::parse_move_delay)?,
            copy_bytes_per_second: layers
                .required(&options::CLUSTER_COPY_MIB_PER_SECOND, parse::copy_rate_bytes_per_second)?,
            disk_reserve_bytes: layers.optional(&options::CLUSTER_DISK_RESERVE_MIB, parse::mib_as_bytes)?,
            shard_file_bytes: layers.required(&options::CLUSTER_SHARD_FILES_GIB, parse::gib_as_bytes)?,
        },
        probe_listen: layers.optional(&options::HOST_PROBE_LISTEN, parse::address)?,
        node_tls,
        listen,
        advertise,
        bootstrap,
        given_token,
        insecure,
    })
}

/// Loads the configuration of `conclave gateway`.
pub fn load_gateway(flags: &GatewayFlags, environment: &[(String, String)]) -> Result<GatewayConfig, ConfigError> {
    let layers = Layers::gather(flags.config.as_deref(), environment, flags.given())?;
    let listen = layers.required(&options::GATEWAY_LISTEN, parse::address)?;
    let insecure = layers.required(&options::GATEWAY_INSECURE, parse::boolean)?;
    let tls = GatewayTlsConfig::from_layers(&layers)?;
    let node_tls = NodeTlsConfig::from_layers(&layers)?;
    if !insecure && tls.as_ref().is_none_or(|tls| tls.plain_text == PlainTextPolicy::Accept) {
        let remedy = "use gateway.tls_cert without gateway.tls_accept_plain";
        tls::require_loopback_for_plain_text(&listen, &options::GATEWAY_LISTEN, &options::GATEWAY_INSECURE, remedy)?;
    }
    let hosts = layers.required(&options::GATEWAY_HOSTS, parse::addresses)?;
    if !insecure && tls.is_some() {
        tls::check_forwarding_is_encrypted(&hosts, node_tls.as_ref())?;
    }
    let edges = EdgesConfig::from_layers(&layers)?;
    if !insecure && tls.is_none() {
        edges.mail.require_tls_or_loopback()?;
    }
    Ok(GatewayConfig {
        hosts,
        tls,
        node_tls,
        probe_listen: layers.optional(&options::GATEWAY_PROBE_LISTEN, parse::address)?,
        reflection: layers.required(&options::GATEWAY_REFLECTION, parse::boolean)?,
        page: layers.required(&options::GATEWAY_PAGE, parse::boolean)?,
        metrics: layers.required(&options::GATEWAY_METRICS, parse::boolean)?,
        token_audience: layers.optional(&options::GATEWAY_TOKEN_AUDIENCE, parse::audience)?,
        idle_timeout: layers
            .required(&options::GATEWAY_IDLE_TIMEOUT, |text| parse::duration(text, 30_000..=24 * 3_600_000))?,
        memory_bytes: layers.optional(&options::GATEWAY_MEMORY_MIB, parse::memory_budget)?,
        object_store: layers.optional(&options::CLUSTER_OBJECT_STORE, str::parse)?,
        edges,
        log: layers.required(&options::GATEWAY_LOG, parse::log_filter)?,
        log_format: layers.required(&options::GATEWAY_LOG_FORMAT, parse::log_format)?,
        token: token(&layers)?,
        listen,
        insecure,
    })
}

/// Parses the value of `--hosts`, a list of internal addresses.
pub fn parse_hosts(text: &str) -> Result<Vec<Address>, ConfigError> {
    let place = || Source::Flag { flag: "--hosts".to_owned() };
    let invalid =
        |rule| ConfigError::InvalidValue { field: "hosts".to_owned(), value: text.to_owned(), place: place(), rule };
    parse::addresses(text).map_err(invalid)
}

/// Reads the cluster token from the file given by `--cluster-token-file`.
pub fn read_token_file(path: &str) -> Result<GivenToken, ConfigError> {
    let place = || Source::Flag { flag: "--cluster-token-file".to_owned() };
    let field = options::CLUSTER_TOKEN_FILE.field();
    let invalid = |rule| ConfigError::InvalidValue { field, value: path.to_owned(), place: place(), rule };
    parse::token_file(path).map_err(invalid)
}

/// Checks that the host advertises an address that other nodes can connect to.
fn check_advertised_address(listen: &Address, advertise: Option<&Address>) -> Result<(), ConfigError> {
    if advertise.is_none() && listen.is_unspecified() {
        return Err(ConfigError::Missing {
            field: options::HOST_ADVERTISE.field(),
            remedy: format!("others cannot connect to {listen}: say at which address they reach this host"),
        });
    }
    Ok(())
}

fn token(layers: &Layers) -> Result<GivenToken, ConfigError> {
    let given = layers.optional(&options::CLUSTER_TOKEN, parse::token)?;
    let from_file = layers.optional(&options::CLUSTER_TOKEN_FILE, parse::token_file)?;
    match (given, from_file) {
        (Some(token), None) | (None, Some(token)) => {
            Ok(token.with_next(layers.optional(&options::CLUSTER_NEXT_TOKEN_FILE, parse::token_file)?))
        }
        (None, None) => Err(ConfigError::Missing {
            field: options::CLUSTER_TOKEN.field(),
            remedy: "set it, or cluster.token_file, to the same secret on every node of the cluster".to_owned(),
        }),
        (Some(_), Some(_)) => Err(ConfigError::Conflict {
            problem: "cluster.token and cluster.token_file are both set".to_owned(),
            remedy: "keep one of them".to_owned(),
        }),
    }
}

fn timings(layers: &Layers) -> Result<RaftTimings, ConfigError> {
    let heartbeat = layers.required(&options::CLUSTER_HEARTBEAT_MS, parse::timing)?;
    let election_min = layers.required(&options::CLUSTER_ELECTION_MIN_MS, parse::timing)?;
    let election_max = layers.required(&options::CLUSTER_ELECTION_MAX_MS, parse::timing)?;
    if election_min < 2 * heartbeat || election_max <= election_min {
        return Err(ConfigError::Conflict {
            problem: format!(
                "cluster timings of heartbeat {heartbeat:?}, election_min {election_min:?} and election_max \
                 {election_max:?} do not fit together"
            ),
            remedy: "election_min_ms must be at least twice heartbeat_ms, election_max_ms above election_min_ms"
                .to_owned(),
        });
    }
    Ok(RaftTimings { heartbeat, election_min, election_max })
}

#[cfg(test)]
mod tests;
