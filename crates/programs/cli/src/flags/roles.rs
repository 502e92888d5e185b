//! Flags of `conclave host` and `conclave gateway`.

use std::path::PathBuf;

use clap::Args;

use crate::config::options::{self, Spec};

/// Flags shared by `host` and `gateway`.
#[derive(Debug, Clone, Default, Args)]
pub struct HostAndGatewayFlags {
    /// Configuration file (TOML)
    #[arg(long, value_name = "FILE", env = "CONCLAVE_CONFIG")]
    pub config: Option<PathBuf>,
    /// Secret that the nodes of the cluster share
    #[arg(long, value_name = "SECRET")]
    pub cluster_token: Option<String>,
    /// File that contains the cluster token
    #[arg(long, value_name = "FILE")]
    pub cluster_token_file: Option<String>,
    /// File that contains the token to which the cluster is changing
    #[arg(long, value_name = "FILE")]
    pub next_token_file: Option<String>,
    /// This node's certificate (PEM), for mutual TLS between nodes
    #[arg(long, value_name = "FILE")]
    pub node_tls_cert: Option<String>,
    /// Private key of --node-tls-cert (PEM)
    #[arg(long, value_name = "FILE")]
    pub node_tls_key: Option<String>,
    /// CA certificates (PEM) that sign the certificates of all nodes
    #[arg(long, value_name = "FILE")]
    pub node_tls_ca: Option<String>,
    /// Use of TLS between nodes: accept (serve TLS and plain text, dial plain text), prefer (serve both, dial TLS) or
    /// require (only TLS; the default)
    #[arg(long, value_name = "MODE")]
    pub node_tls_mode: Option<String>,
    /// Allow listening on a non-loopback address without TLS
    #[arg(long, value_name = "BOOL", num_args = 0..=1, require_equals = true, default_missing_value = "true")]
    pub insecure: Option<String>,
    /// Address to listen on
    #[arg(long, value_name = "HOST:PORT")]
    pub listen: Option<String>,
    /// Address of a second, plain-text port with only health checks and metrics
    #[arg(long, value_name = "HOST:PORT")]
    pub probe_listen: Option<String>,
    /// Log level or filter
    #[arg(long)]
    pub log: Option<String>,
    /// Log format: text or json
    #[arg(long, value_name = "FORMAT")]
    pub log_format: Option<String>,
}

#[derive(Debug, Clone, Default, Args)]
pub struct HostFlags {
    #[command(flatten)]
    pub common: HostAndGatewayFlags,
    /// Address advertised to other nodes
    #[arg(long, value_name = "HOST:PORT")]
    pub advertise: Option<String>,
    /// The data folder
    #[arg(long, value_name = "DIR")]
    pub data: Option<String>,
    /// Comma-separated hosts that create a new cluster; a host that is not in the list joins that cluster
    #[arg(long, value_name = "HOST:PORT,…")]
    pub initial_hosts: Option<String>,
    /// Hosts of the cluster to join, separated by commas
    #[arg(long, value_name = "HOST:PORT,…")]
    pub join: Option<String>,
    /// Number of shards of a new cluster: a power of two up to 4096
    #[arg(long)]
    pub shards: Option<String>,
    /// Number of Raft groups for each host: 1 to 4096, auto or per-shard
    #[arg(long, value_name = "COUNT")]
    pub groups_per_host: Option<String>,
    /// First project of a new cluster
    #[arg(long)]
    pub project: Option<String>,
    /// Failure zone that this host is in; the cluster spreads replicas across zones
    #[arg(long)]
    pub zone: Option<String>,
    /// Number of entries after which a shard's Raft log is compacted
    #[arg(long, value_name = "ENTRIES")]
    pub compact_after_entries: Option<String>,
    /// Number of Raft log entries to keep after compaction
    #[arg(long, value_name = "ENTRIES")]
    pub keep_log_entries: Option<String>,
    /// Interval between Raft heartbeats
    #[arg(long, value_name = "MS")]
    pub heartbeat_ms: Option<String>,
    /// Minimum Raft election timeout
    #[arg(long, value_name = "MS")]
    pub election_min_ms: Option<String>,
    /// Maximum Raft election timeout
    #[arg(long, value_name = "MS")]
    pub election_max_ms: Option<String>,
    /// Interval at which a version of a document is saved automatically while the document is being edited; 0 to
    /// disable
    #[arg(long, value_name = "SECONDS")]
    pub version_interval_s: Option<String>,
    /// Time without an answer from a host after which its replicas are rebuilt on other hosts, such as 30m, or off
    #[arg(long, value_name = "DURATION")]
    pub replace_after: Option<String>,
    /// Time for which a host must have been ready before it gets its share of the shard leaders, such as 30s, or off
    #[arg(long, value_name = "DURATION")]
    pub balance_leaders_after: Option<String>,
    /// Rate at which this host sends snapshots to new and lagging replicas, in MiB per second: 1 to 4096
    #[arg(long, value_name = "MIB")]
    pub copy_mib_per_second: Option<String>,
    /// Disk space that this host keeps free by refusing new data, in MiB; 0 for none
    #[arg(long, value_name = "MIB")]
    pub disk_reserve_mib: Option<String>,
    /// Maximum size of the file content that is embedded in one shard, in GiB
    #[arg(long, value_name = "GIB")]
    pub shard_files_gib: Option<String>,
}

#[derive(Debug, Clone, Default, Args)]
pub struct GatewayFlags {
    #[command(flatten)]
    pub common: HostAndGatewayFlags,
    /// Internal addresses of hosts, separated by commas
    #[arg(long, value_name = "HOST:PORT,…")]
    pub hosts: Option<String>,
    /// Certificate (PEM) with which the gateway serves clients over TLS
    #[arg(long, value_name = "FILE")]
    pub tls_cert: Option<String>,
    /// Private key of --tls-cert (PEM)
    #[arg(long, value_name = "FILE")]
    pub tls_key: Option<String>,
    /// Require TLS clients to present a certificate that is signed by one of these CA certificates (PEM)
    #[arg(long, value_name = "FILE")]
    pub tls_client_ca: Option<String>,
    /// Also serve plain text on the TLS port, while clients move to TLS
    #[arg(long, value_name = "BOOL", num_args = 0..=1, require_equals = true, default_missing_value = "true")]
    pub tls_accept_plain: Option<String>,
    /// Serve gRPC reflection
    #[arg(long, value_name = "BOOL", num_args = 0..=1, require_equals = true, default_missing_value = "true")]
    pub reflection: Option<String>,
    /// Serve the console at / and /console
    #[arg(long, value_name = "BOOL", num_args = 0..=1, require_equals = true, default_missing_value = "true")]
    pub page: Option<String>,
    /// Serve Prometheus metrics
    #[arg(long, value_name = "BOOL", num_args = 0..=1, require_equals = true, default_missing_value = "true")]
    pub metrics: Option<String>,
    /// Name of this cluster in the `aud` claim of tokens; the gateway rejects a token whose `aud` claim lists other
    /// names but not this name
    #[arg(long, value_name = "NAME")]
    pub token_audience: Option<String>,
    /// Time after which an unused HTTP/1 connection is closed; above the load balancer's: 30s to 24h [default: 620s]
    #[arg(long, value_name = "DURATION")]
    pub idle_timeout: Option<String>,
    /// S3-compatible store for the content of large files; the AWS_* variables configure it
    #[arg(long, value_name = "s3://BUCKET[/PREFIX]")]
    pub object_store: Option<String>,
    /// Time after an MCP agent's last sign of life at which its claims on tasks end: 2s to 24h
    #[arg(long, value_name = "DURATION")]
    pub mesh_claim_ttl: Option<String>,
    /// Addresses, beside public ones, that a gateway may call on behalf of a tenant: `loopback`, `private`, IP
    /// addresses or CIDR ranges
    #[arg(long, value_name = "RANGES")]
    pub outgoing_allow: Option<String>,
    /// Host names that routes may have, each as NAME or NAME=PROJECT; `*.` covers one label, and !NAME excludes one
    #[arg(long, value_name = "NAMES")]
    pub route_domains: Option<String>,
    /// The gateway's own URL for browsers. With it, visitors of private routes can use identity providers
    #[arg(long, value_name = "URL")]
    pub route_login_url: Option<String>,
    /// Place of the backups that operators manage in the console: a folder, or s3://BUCKET[/PREFIX]
    #[arg(long, value_name = "PLACE")]
    pub backup_repository: Option<String>,
    /// File with the secret that encrypts those backups
    #[arg(long, value_name = "FILE")]
    pub backup_key_file: Option<String>,
    /// Memory in which each edge keeps copies of room state, in MiB: 1 to 1048576
    #[arg(long, value_name = "MIB")]
    pub mirror_mib: Option<String>,
    /// Time after which a MeshAgent program's call of a silent tool fails: 1s to 24h
    #[arg(long, value_name = "DURATION")]
    pub meshagent_tool_timeout: Option<String>,
    #[command(flatten)]
    pub models: Box<super::ModelFlags>,
    #[command(flatten)]
    pub mail: Box<super::MailFlags>,
    #[command(flatten)]
    pub containers: Box<super::ContainerFlags>,
    /// Project that holds the rooms of the parc API
    #[arg(long, value_name = "PROJECT")]
    pub parc_project: Option<String>,
    /// Let clients of the parc API create and join rooms without a credential
    #[arg(long, value_name = "BOOL", num_args = 0..=1, require_equals = true, default_missing_value = "true")]
    pub parc_anyone_creates: Option<String>,
    /// Let clients of the parc API read and join rooms without a token
    #[arg(long, value_name = "BOOL", num_args = 0..=1, require_equals = true, default_missing_value = "true")]
    pub parc_anyone_reads: Option<String>,
    /// Number of rooms that the parc API of one gateway creates per minute: 1 to 1000000
    #[arg(long, value_name = "COUNT")]
    pub parc_rooms_per_minute: Option<String>,
}

/// A configuration option, paired with the value that the command line gives for the option, if any.
type Pair<'a> = (&'static Spec, &'a Option<String>);

impl HostFlags {
    /// Returns the configuration options that were set on the command line, with their values.
    pub(crate) fn given(&self) -> Vec<(&'static Spec, String)> {
        present([
            (&options::CLUSTER_TOKEN, &self.common.cluster_token),
            (&options::CLUSTER_TOKEN_FILE, &self.common.cluster_token_file),
            (&options::CLUSTER_INITIAL_HOSTS, &self.initial_hosts),
            (&options::CLUSTER_NEXT_TOKEN_FILE, &self.common.next_token_file),
            (&options::CLUSTER_SHARDS, &self.shards),
            (&options::CLUSTER_GROUPS_PER_HOST, &self.groups_per_host),
            (&options::CLUSTER_PROJECT, &self.project),
            (&options::CLUSTER_HEARTBEAT_MS, &self.heartbeat_ms),
            (&options::CLUSTER_ELECTION_MIN_MS, &self.election_min_ms),
            (&options::CLUSTER_ELECTION_MAX_MS, &self.election_max_ms),
            (&options::CLUSTER_VERSION_INTERVAL_S, &self.version_interval_s),
            (&options::CLUSTER_REPLACE_AFTER, &self.replace_after),
            (&options::CLUSTER_BALANCE_LEADERS_AFTER, &self.balance_leaders_after),
            (&options::CLUSTER_COPY_MIB_PER_SECOND, &self.copy_mib_per_second),
            (&options::CLUSTER_DISK_RESERVE_MIB, &self.disk_reserve_mib),
            (&options::CLUSTER_SHARD_FILES_GIB, &self.shard_files_gib),
            (&options::CLUSTER_NODE_TLS_CERT, &self.common.node_tls_cert),
            (&options::CLUSTER_NODE_TLS_KEY, &self.common.node_tls_key),
            (&options::CLUSTER_NODE_TLS_CA, &self.common.node_tls_ca),
            (&options::CLUSTER_NODE_TLS_MODE, &self.common.node_tls_mode),
            (&options::HOST_PROBE_LISTEN, &self.common.probe_listen),
            (&options::HOST_LISTEN, &self.common.listen),
            (&options::HOST_ADVERTISE, &self.advertise),
            (&options::HOST_DATA, &self.data),
            (&options::HOST_JOIN, &self.join),
            (&options::HOST_ZONE, &self.zone),
            (&options::HOST_COMPACT_AFTER_ENTRIES, &self.compact_after_entries),
            (&options::HOST_KEEP_LOG_ENTRIES, &self.keep_log_entries),
            (&options::HOST_INSECURE, &self.common.insecure),
            (&options::HOST_LOG, &self.common.log),
            (&options::HOST_LOG_FORMAT, &self.common.log_format),
        ])
    }
}

impl GatewayFlags {
    /// Returns the configuration options that were set on the command line, with their values.
    pub(crate) fn given(&self) -> Vec<(&'static Spec, String)> {
        present([
            (&options::CLUSTER_TOKEN, &self.common.cluster_token),
            (&options::CLUSTER_TOKEN_FILE, &self.common.cluster_token_file),
            (&options::CLUSTER_NODE_TLS_CERT, &self.common.node_tls_cert),
            (&options::CLUSTER_NODE_TLS_KEY, &self.common.node_tls_key),
            (&options::CLUSTER_NODE_TLS_CA, &self.common.node_tls_ca),
            (&options::CLUSTER_NODE_TLS_MODE, &self.common.node_tls_mode),
            (&options::GATEWAY_PROBE_LISTEN, &self.common.probe_listen),
            (&options::GATEWAY_TLS_CERT, &self.tls_cert),
            (&options::GATEWAY_TLS_KEY, &self.tls_key),
            (&options::GATEWAY_TLS_CLIENT_CA, &self.tls_client_ca),
            (&options::GATEWAY_TLS_ACCEPT_PLAIN, &self.tls_accept_plain),
            (&options::GATEWAY_LISTEN, &self.common.listen),
            (&options::GATEWAY_HOSTS, &self.hosts),
            (&options::CLUSTER_NEXT_TOKEN_FILE, &self.common.next_token_file),
            (&options::GATEWAY_INSECURE, &self.common.insecure),
            (&options::GATEWAY_REFLECTION, &self.reflection),
            (&options::GATEWAY_PAGE, &self.page),
            (&options::GATEWAY_METRICS, &self.metrics),
            (&options::GATEWAY_TOKEN_AUDIENCE, &self.token_audience),
            (&options::GATEWAY_IDLE_TIMEOUT, &self.idle_timeout),
            (&options::CLUSTER_OBJECT_STORE, &self.object_store),
            (&options::GATEWAY_MESH_CLAIM_TTL, &self.mesh_claim_ttl),
            (&options::GATEWAY_OUTGOING_ALLOW, &self.outgoing_allow),
            (&options::GATEWAY_ROUTE_DOMAINS, &self.route_domains),
            (&options::GATEWAY_ROUTE_LOGIN_URL, &self.route_login_url),
            (&options::GATEWAY_BACKUP_REPOSITORY, &self.backup_repository),
            (&options::GATEWAY_BACKUP_KEY_FILE, &self.backup_key_file),
            (&options::GATEWAY_MIRROR_MIB, &self.mirror_mib),
            (&options::GATEWAY_MESHAGENT_TOOL_TIMEOUT, &self.meshagent_tool_timeout),
            (&options::GATEWAY_PARC_PROJECT, &self.parc_project),
            (&options::GATEWAY_PARC_ANYONE_CREATES, &self.parc_anyone_creates),
            (&options::GATEWAY_PARC_ANYONE_READS, &self.parc_anyone_reads),
            (&options::GATEWAY_PARC_ROOMS_PER_MINUTE, &self.parc_rooms_per_minute),
            (&options::GATEWAY_LOG, &self.common.log),
            (&options::GATEWAY_LOG_FORMAT, &self.common.log_format),
        ])
        .into_iter()
        .chain(self.models.given())
        .chain(self.mail.given())
        .chain(self.containers.given())
        .collect()
    }
}

pub(super) fn present<const N: usize>(pairs: [Pair<'_>; N]) -> Vec<(&'static Spec, String)> {
    pairs.into_iter().filter_map(|(spec, text)| Some((spec, text.clone()?))).collect()
}
