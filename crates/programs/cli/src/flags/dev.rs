//! Flags of `conclave dev`.

use std::path::PathBuf;

use clap::Args;

#[derive(Debug, Clone, Args)]
pub struct DevFlags {
    /// Run a demo: a shop with workers, a team of scripted agents and a parc room
    #[arg(long)]
    pub demo: bool,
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
    #[arg(long, value_name = "HOST:PORT", default_value = DevFlags::DEFAULT_LISTEN)]
    pub listen: String,
    /// Use TLS on all connections, with a CA and certificates that are created in the data folder
    #[arg(long)]
    pub tls: bool,
    /// Name of the project (tenant) that a new cluster starts with
    #[arg(long, default_value = "default")]
    pub project: String,
    /// Time after an MCP agent's last sign of life at which its claims on tasks end: 2s to 24h
    #[arg(long, value_name = "DURATION", default_value = "30m")]
    pub mesh_claim_ttl: String,
    /// Host names that routes may have, each as NAME or NAME=PROJECT; `*.` covers one label, and !NAME excludes one
    #[arg(long, value_name = "NAMES", default_value = "*.localhost")]
    pub route_domains: String,
    /// Private addresses that webhooks and containers may reach: loopback, private, addresses or ranges, with commas
    #[arg(long, value_name = "RANGES", default_value = "loopback")]
    pub outgoing_allow: String,
    #[command(flatten)]
    pub models: Box<super::ModelFlags>,
    #[command(flatten)]
    pub mail: Box<super::MailFlags>,
    #[command(flatten)]
    pub containers: Box<super::ContainerFlags>,
    #[command(flatten)]
    pub jobs: super::JobsFlags,
    #[command(flatten)]
    pub engines: super::EngineFlags,
    /// Log level or filter. The default hides the warnings that Raft logs at startup until all hosts are up
    #[arg(long, default_value = "warn,openraft=error")]
    pub log: String,
}

impl DevFlags {
    pub const DEFAULT_LISTEN: &str = "127.0.0.1:7080";
}
