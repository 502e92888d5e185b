//! Runs `conclave tables` beside a test cluster.

use anyhow::{Context, Result};
use conclave_workload::patience::eventually;

use crate::claims::says;
use crate::cluster::{CLUSTER_TOKEN, Cluster, binary};
use crate::process::{Launch, Process};

/// A table server's process. Dropping it kills the server, whose engines then end by themselves.
#[derive(Debug)]
pub struct TableServer {
    pub process: Process,
}

impl TableServer {
    /// Starts a server with these environment variables, and waits until gateways can find it.
    pub async fn start(cluster: &Cluster, environment: &[(&str, &str)]) -> Result<TableServer> {
        let cache = tempfile::Builder::new().prefix("tables-").tempdir_in(cluster.folder())?.keep();
        let command = vec![
            binary()?.display().to_string(),
            "tables".to_owned(),
            format!("--hosts={}", cluster.host_addresses().join(",")),
            format!("--cluster-token={CLUSTER_TOKEN}"),
            format!("--tables-cache={}", cache.display()),
        ];
        let environment = environment.iter().map(|(name, value)| ((*name).into(), (*value).into())).collect();
        let mut process =
            Process::new("table server".into(), Launch { command, environment }, cache.with_extension("log"));
        process.start()?;
        let serving = eventually("the table server", || async { says(&process.log(), &["table server is serving"]) });
        serving.await.context("is conclave-tables built beside conclave?")?;
        Ok(TableServer { process })
    }
}
