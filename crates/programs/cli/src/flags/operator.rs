//! Flags of the operator commands, which call hosts directly and authenticate with the cluster token.

use std::path::PathBuf;

use clap::Args;
use conclave_cluster::MetaClient;
use conclave_tls::NodeTlsMode;
use conclave_types::{ProjectId, RoomName};

use super::Output;
use crate::config::{Address, ConfigError, GivenToken, NodeTlsConfig, network_to_hosts, parse_hosts, read_token_file};

/// Host addresses and credentials for operator commands.
#[derive(Debug, Clone, Args)]
pub struct OperatorFlags {
    /// Internal addresses of hosts, separated by commas
    #[arg(long, value_name = "HOST:PORT,…", env = "CONCLAVE_GATEWAY_HOSTS", default_value = "127.0.0.1:7100")]
    hosts: String,
    #[command(flatten)]
    token: ClusterTokenFlags,
    /// Certificate (PEM) to present to hosts that use TLS
    #[arg(long, value_name = "FILE", env = "CONCLAVE_CLUSTER_NODE_TLS_CERT")]
    node_tls_cert: Option<PathBuf>,
    /// Private key of --node-tls-cert (PEM)
    #[arg(long, value_name = "FILE", env = "CONCLAVE_CLUSTER_NODE_TLS_KEY")]
    node_tls_key: Option<PathBuf>,
    /// CA certificates (PEM) that sign the certificates of the hosts
    #[arg(long, value_name = "FILE", env = "CONCLAVE_CLUSTER_NODE_TLS_CA")]
    node_tls_ca: Option<PathBuf>,
    /// TLS mode when --node-tls-cert is set: `accept` connects to hosts in plain text; `prefer` and `require` connect
    /// with TLS
    #[arg(long, value_name = "MODE", env = "CONCLAVE_CLUSTER_NODE_TLS_MODE", default_value = "require")]
    node_tls_mode: NodeTlsMode,
}

#[derive(Debug, Clone, Args)]
pub struct ClusterTokenFlags {
    /// Secret that the nodes of the cluster share
    #[arg(long, value_name = "SECRET", env = "CONCLAVE_CLUSTER_TOKEN", hide_env_values = true)]
    cluster_token: Option<GivenToken>,
    /// File that contains the cluster token
    #[arg(long, value_name = "FILE", env = "CONCLAVE_CLUSTER_TOKEN_FILE", conflicts_with = "cluster_token")]
    cluster_token_file: Option<String>,
    /// File that contains the token to which the cluster is changing
    #[arg(long, value_name = "FILE", env = "CONCLAVE_CLUSTER_NEXT_TOKEN_FILE", value_parser = GivenToken::from_file)]
    next_token_file: Option<GivenToken>,
}

impl OperatorFlags {
    pub fn hosts(&self) -> Result<Vec<Address>, ConfigError> {
        parse_hosts(&self.hosts)
    }

    /// Returns a client that calls hosts with the cluster token, and with TLS if a certificate is given.
    pub fn meta_client(&self) -> Result<MetaClient, ConfigError> {
        let [cert, key, ca] = [&self.node_tls_cert, &self.node_tls_key, &self.node_tls_ca].map(Option::clone);
        let tls = NodeTlsConfig::from_options(cert, key, ca, self.node_tls_mode)?;
        Ok(MetaClient::over(network_to_hosts(tls.as_ref())?, self.token()?.preferred().clone()))
    }

    pub fn token(&self) -> Result<GivenToken, ConfigError> {
        self.token.read()
    }
}

impl ClusterTokenFlags {
    pub fn read(&self) -> Result<GivenToken, ConfigError> {
        match (&self.cluster_token, &self.cluster_token_file) {
            (Some(token), _) => Ok(token.clone().with_next(self.next_token_file.clone())),
            (None, Some(path)) => Ok(read_token_file(path)?.with_next(self.next_token_file.clone())),
            (None, None) => Err(ConfigError::Missing {
                field: "the cluster token".to_owned(),
                remedy: "give --cluster-token or --cluster-token-file, or use a context that has it".to_owned(),
            }),
        }
    }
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
    /// Print one row per replica that is moving between hosts or waiting to move, instead of one row per host
    #[arg(long, conflicts_with = "shards")]
    pub moves: bool,
    /// Print one row per Raft group, with its shards and its leader, instead of one row per host
    #[arg(long, conflicts_with_all = ["shards", "moves"])]
    pub groups: bool,
    /// Output format
    #[arg(long, value_enum, default_value_t = Output::Table)]
    pub output: Output,
}
