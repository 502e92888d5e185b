//! Defines the command line of `conclave`.
//!
//! The flags of `host` and `gateway` are kept as strings here. [`crate::config`] parses these strings together with the
//! configuration file and the environment variables, so all three sources share the same validation and error messages.
//! Client commands do not use [`crate::config`], so clap parses their flags directly.

mod client;
mod commit;
mod duration;
mod events;
mod messaging;
mod moment;
mod operator;
mod participants;
mod queue;
mod state;
mod sync;

use std::path::PathBuf;

use clap::{Args, Parser, Subcommand};

use crate::config::options::{self, Spec};
use crate::doctor::DoctorArgs;
pub use client::{ClientFlags, Labels, Output, Payload, Retention, RoomCommand, RoomsCommand, WatchTopic};
pub use commit::CommitArgs;
pub use duration::{parse as parse_duration, written as written_duration};
pub use events::{FollowArgs, StopConditionArgs};
pub use messaging::{MessageArgs, MessagingCommand};
pub use moment::moment as parse_timestamp;
pub use operator::{CreateToken, LeaderArgs, OperatorFlags, StatusArgs, TokenCommand};
pub use participants::{AttachArgs, ParticipantsCommand};
pub use queue::{
    DeliveriesArgs, MoveArgs, NackArgs, Overflow, PeekArgs, PeekedState, QueueArgs, QueueCommand, QueueState,
    ReceiveArgs, SendArgs, Settings, SettingsArgs, StatsArgs, TailArgs,
};
pub use state::{
    AddOutputField, AddToEntryArgs, DeleteEntryArgs, EntryArgs, EntryOutputField, EntryWriteArgs, GetEntryArgs,
    KeySelectionArgs, ListEntriesArgs, PutEntryArgs, StateCommand, StateLimitsArgs, ValueSourceArgs, WriteOutputField,
};
pub use sync::{DocumentArgs, RestoreTargetArgs, SyncCommand};

/// A self-hosted cluster of rooms.
#[derive(Debug, Parser)]
#[command(name = "conclave", disable_version_flag = true)]
pub struct Cli {
    #[command(subcommand)]
    pub command: Command,
}

#[derive(Debug, Subcommand)]
pub enum Command {
    /// Run a complete development cluster with a gateway in this process, on loopback
    Dev(DevFlags),
    /// Run a host, which stores replicas of rooms
    Host(Box<HostFlags>),
    /// Run a gateway: the stateless edge that clients connect to
    Gateway(GatewayFlags),
    /// Create, list, change and delete rooms
    Rooms {
        #[command(flatten)]
        client: ClientFlags,
        #[command(subcommand)]
        command: RoomsCommand,
    },
    /// Use a room's queues, messages, documents, state and participants
    Room {
        #[command(flatten)]
        client: ClientFlags,
        #[command(subcommand)]
        command: RoomCommand,
    },
    /// Create participant tokens (needs the cluster token)
    Token {
        #[command(subcommand)]
        command: TokenCommand,
    },
    /// Print the internal address of the host that leads a room's shard (needs the cluster token)
    Leader(LeaderArgs),
    /// Print the hosts, the status of their storage, and any problems of their replicas (needs the cluster token)
    Status(StatusArgs),
    /// Check this machine and a host or gateway configuration, and suggest fixes
    Doctor(DoctorArgs),
    /// Print the version, the Git commit and the version of the data format
    Version,
}

#[derive(Debug, Clone, Args)]
pub struct DevFlags {
    /// Number of hosts: 1 or 3
    #[arg(long, default_value = "3")]
    pub hosts: String,
    /// The data folder [default: conclave-data]
    #[arg(long, value_name = "DIR")]
    pub data: Option<PathBuf>,
    /// Keep data in a temporary folder that is removed on exit
    #[arg(long)]
    pub ephemeral: bool,
    /// Number of shards of a new cluster: a power of two up to 4096
    #[arg(long, default_value = "16")]
    pub shards: String,
    /// Loopback address for the gateway to listen on; port 0 lets the system choose
    #[arg(long, value_name = "HOST:PORT", default_value = "127.0.0.1:7080")]
    pub listen: String,
    /// Name of the project (tenant) that a new cluster starts with
    #[arg(long, default_value = "default")]
    pub project: String,
    /// Log level or filter. The default hides the warnings that Raft logs at startup until all hosts are up
    #[arg(long, default_value = "warn,openraft=error")]
    pub log: String,
}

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
    /// Allow listening on a non-loopback address without TLS
    #[arg(long, value_name = "BOOL", num_args = 0..=1, require_equals = true, default_missing_value = "true")]
    pub insecure: Option<String>,
    /// Address to listen on
    #[arg(long, value_name = "HOST:PORT")]
    pub listen: Option<String>,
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
    /// Comma-separated initial hosts of a new cluster, including this host
    #[arg(long, value_name = "HOST:PORT,…")]
    pub initial_hosts: Option<String>,
    /// Hosts of the cluster to join, separated by commas
    #[arg(long, value_name = "HOST:PORT,…")]
    pub join: Option<String>,
    /// Number of shards of a new cluster: a power of two up to 4096
    #[arg(long)]
    pub shards: Option<String>,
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
}

#[derive(Debug, Clone, Default, Args)]
pub struct GatewayFlags {
    #[command(flatten)]
    pub common: HostAndGatewayFlags,
    /// Internal addresses of hosts, separated by commas
    #[arg(long, value_name = "HOST:PORT,…")]
    pub hosts: Option<String>,
    /// Serve gRPC reflection
    #[arg(long, value_name = "BOOL", num_args = 0..=1, require_equals = true, default_missing_value = "true")]
    pub reflection: Option<String>,
    /// Serve a web page at / that opens a room in the browser
    #[arg(long, value_name = "BOOL", num_args = 0..=1, require_equals = true, default_missing_value = "true")]
    pub page: Option<String>,
    /// Serve Prometheus metrics
    #[arg(long, value_name = "BOOL", num_args = 0..=1, require_equals = true, default_missing_value = "true")]
    pub metrics: Option<String>,
    /// Name of this cluster in the `aud` claim of tokens; the gateway rejects a token whose `aud` claim lists other
    /// names but not this name
    #[arg(long, value_name = "NAME")]
    pub token_audience: Option<String>,
}

/// A configuration option, paired with the value that the command line gives for the option, if any.
type Pair<'a> = (&'static Spec, &'a Option<String>);

impl HostFlags {
    /// The options that were given by flag.
    pub(crate) fn given(&self) -> Vec<(&'static Spec, String)> {
        present([
            (&options::CLUSTER_TOKEN, &self.common.cluster_token),
            (&options::CLUSTER_TOKEN_FILE, &self.common.cluster_token_file),
            (&options::CLUSTER_INITIAL_HOSTS, &self.initial_hosts),
            (&options::CLUSTER_SHARDS, &self.shards),
            (&options::CLUSTER_PROJECT, &self.project),
            (&options::CLUSTER_HEARTBEAT_MS, &self.heartbeat_ms),
            (&options::CLUSTER_ELECTION_MIN_MS, &self.election_min_ms),
            (&options::CLUSTER_ELECTION_MAX_MS, &self.election_max_ms),
            (&options::CLUSTER_VERSION_INTERVAL_S, &self.version_interval_s),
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
            (&options::GATEWAY_LISTEN, &self.common.listen),
            (&options::GATEWAY_HOSTS, &self.hosts),
            (&options::GATEWAY_INSECURE, &self.common.insecure),
            (&options::GATEWAY_REFLECTION, &self.reflection),
            (&options::GATEWAY_PAGE, &self.page),
            (&options::GATEWAY_METRICS, &self.metrics),
            (&options::GATEWAY_TOKEN_AUDIENCE, &self.token_audience),
            (&options::GATEWAY_LOG, &self.common.log),
            (&options::GATEWAY_LOG_FORMAT, &self.common.log_format),
        ])
    }
}

fn present<const N: usize>(pairs: [Pair<'_>; N]) -> Vec<(&'static Spec, String)> {
    pairs.into_iter().filter_map(|(spec, text)| Some((spec, text.clone()?))).collect()
}

#[cfg(test)]
mod tests;
