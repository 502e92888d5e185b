//! Flags of the operator commands, which call hosts directly and authenticate with the cluster token.

use std::time::Duration;

use clap::{Args, Subcommand};
use conclave_auth::Role;
use conclave_cluster::ClusterToken;
use conclave_types::{ParticipantName, ProjectId, RoomName};

use super::{Output, duration};
use crate::config::{Address, ConfigError, parse_hosts, read_token_file};

/// Host addresses and credentials for operator commands.
#[derive(Debug, Clone, Args)]
pub struct OperatorFlags {
    /// Internal addresses of hosts, separated by commas
    #[arg(long, value_name = "HOST:PORT,…", env = "CONCLAVE_GATEWAY_HOSTS", default_value = "127.0.0.1:7100")]
    hosts: String,
    /// Secret that the nodes of the cluster share
    #[arg(long, value_name = "SECRET", env = "CONCLAVE_CLUSTER_TOKEN", hide_env_values = true)]
    cluster_token: Option<ClusterToken>,
    /// File that contains the cluster token
    #[arg(long, value_name = "FILE", env = "CONCLAVE_CLUSTER_TOKEN_FILE", conflicts_with = "cluster_token")]
    cluster_token_file: Option<String>,
}

impl OperatorFlags {
    pub fn hosts(&self) -> Result<Vec<Address>, ConfigError> {
        parse_hosts(&self.hosts)
    }

    pub fn token(&self) -> Result<ClusterToken, ConfigError> {
        match (&self.cluster_token, &self.cluster_token_file) {
            (Some(token), _) => Ok(token.clone()),
            (None, Some(path)) => read_token_file(path),
            (None, None) => Err(ConfigError::Missing {
                field: "the cluster token".to_owned(),
                remedy:
                    "give --cluster-token or --cluster-token-file, or paste the `export` that `conclave dev` prints"
                        .to_owned(),
            }),
        }
    }
}

#[derive(Debug, Clone, Subcommand)]
pub enum TokenCommand {
    /// Create a participant token and print it
    Create(CreateToken),
}

#[derive(Debug, Clone, Args)]
pub struct CreateToken {
    #[command(flatten)]
    pub operator: OperatorFlags,
    /// Name of the participant that the token identifies
    #[arg(long)]
    pub name: ParticipantName,
    /// Project that the token gives access to
    #[arg(long, default_value = "default")]
    pub project: ProjectId,
    /// Restrict the token to this room; defaults to all rooms of the project
    #[arg(long)]
    pub room: Option<RoomName>,
    /// Role of the participant: user, agent or tool
    #[arg(long, default_value_t)]
    pub role: Role,
    /// Scope to grant, such as `queues.send`, `sync=notes/*` or `state.read=config/*`; may be repeated; defaults to all
    /// scopes
    #[arg(long = "scope")]
    pub scopes: Vec<String>,
    /// Lifetime of the token
    #[arg(long, default_value = "24h", value_parser = duration::parse)]
    pub expires: Duration,
}

#[derive(Debug, Clone, Args)]
pub struct LeaderArgs {
    #[command(flatten)]
    pub operator: OperatorFlags,
    /// Project of the room
    #[arg(long, default_value = "default")]
    pub project: ProjectId,
    /// Name of the room whose leader to look up
    #[arg(long)]
    pub room: RoomName,
}

#[derive(Debug, Clone, Args)]
pub struct StatusArgs {
    #[command(flatten)]
    pub operator: OperatorFlags,
    /// Print one row per shard, with its leader and replicas, instead of one row per host
    #[arg(long)]
    pub shards: bool,
    /// Output format
    #[arg(long, value_enum, default_value_t = Output::Table)]
    pub output: Output,
}
