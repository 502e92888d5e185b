//! Flags of `conclave worker`.

use std::path::PathBuf;

use clap::Args;

use super::roles::present;
use crate::config::options::{self, Spec};

#[derive(Debug, Clone, Default, Args)]
pub struct WorkerFlags {
    /// Configuration file (TOML)
    #[arg(long, value_name = "FILE", env = "CONCLAVE_CONFIG")]
    pub config: Option<PathBuf>,
    /// Internal addresses of hosts, separated by commas
    #[arg(long, value_name = "HOST:PORT,…")]
    pub hosts: Option<String>,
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
    /// Use of TLS between nodes: accept, prefer or require (the default)
    #[arg(long, value_name = "MODE")]
    pub node_tls_mode: Option<String>,
    /// Address of a plain-text port with health checks and metrics
    #[arg(long, value_name = "HOST:PORT")]
    pub probe_listen: Option<String>,
    /// Addresses, beside public ones, that jobs may call: `loopback`, `private`, IP addresses or CIDR ranges
    #[arg(long, value_name = "RANGES")]
    pub outgoing_allow: Option<String>,
    /// Log level or filter
    #[arg(long, value_name = "LOG")]
    pub log: Option<String>,
    /// Log format: text or json
    #[arg(long, value_name = "FORMAT")]
    pub log_format: Option<String>,
    #[command(flatten)]
    pub jobs: JobsFlags,
    #[command(flatten)]
    pub containers: Box<super::ContainerFlags>,
}

/// Flags shared by `worker` and `dev`.
#[derive(Debug, Clone, Default, Args)]
pub struct JobsFlags {
    /// Time after which other workers take over the work of a silent one: 1s to 10m
    #[arg(long, value_name = "DURATION")]
    pub lease: Option<String>,
    /// Time without participants and activity after which a room run ends: 1s to 24h
    #[arg(long, value_name = "DURATION")]
    pub run_quiet: Option<String>,
    /// Time in which the receiver of a webhook must answer: 1s to 2m
    #[arg(long, value_name = "DURATION")]
    pub webhook_timeout: Option<String>,
    /// Pauses before the retries of a failed webhook, separated by commas: each 1ms to 24h
    #[arg(long, value_name = "DURATION,…")]
    pub webhook_retries: Option<String>,
    /// S3-compatible store for the content of large files; the AWS_* variables configure it
    #[arg(long, value_name = "s3://BUCKET[/PREFIX]")]
    pub object_store: Option<String>,
    /// Time for which the object store keeps content that no file needs any more: 0s to 720h
    #[arg(long, value_name = "DURATION")]
    pub object_grace: Option<String>,
}

impl WorkerFlags {
    /// Returns the configuration options that were set on the command line, with their values.
    pub(crate) fn given(&self) -> Vec<(&'static Spec, String)> {
        let own = present([
            (&options::WORKER_HOSTS, &self.hosts),
            (&options::CLUSTER_TOKEN, &self.cluster_token),
            (&options::CLUSTER_TOKEN_FILE, &self.cluster_token_file),
            (&options::CLUSTER_NEXT_TOKEN_FILE, &self.next_token_file),
            (&options::CLUSTER_NODE_TLS_CERT, &self.node_tls_cert),
            (&options::CLUSTER_NODE_TLS_KEY, &self.node_tls_key),
            (&options::CLUSTER_NODE_TLS_CA, &self.node_tls_ca),
            (&options::CLUSTER_NODE_TLS_MODE, &self.node_tls_mode),
            (&options::WORKER_PROBE_LISTEN, &self.probe_listen),
            (&options::GATEWAY_OUTGOING_ALLOW, &self.outgoing_allow),
            (&options::WORKER_LOG, &self.log),
            (&options::WORKER_LOG_FORMAT, &self.log_format),
        ]);
        [own, self.containers.given(), self.jobs.given()].concat()
    }
}

impl JobsFlags {
    pub(crate) fn given(&self) -> Vec<(&'static Spec, String)> {
        present([
            (&options::WORKER_LEASE, &self.lease),
            (&options::WORKER_RUN_QUIET, &self.run_quiet),
            (&options::WORKER_WEBHOOK_TIMEOUT, &self.webhook_timeout),
            (&options::WORKER_WEBHOOK_RETRIES, &self.webhook_retries),
            (&options::CLUSTER_OBJECT_STORE, &self.object_store),
            (&options::WORKER_OBJECT_GRACE, &self.object_grace),
        ])
    }
}
