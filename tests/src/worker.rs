//! Runs `conclave worker` beside a test cluster.

use anyhow::Result;
use bytes::Bytes;
use conclave_workload::patience::eventually;

use crate::claims::says;
use crate::cluster::{CLUSTER_TOKEN, Cluster, binary, free_address};
use crate::process::{Launch, Process};
use crate::web::Web;

/// A worker's process. Dropping it kills the worker.
#[derive(Debug)]
pub struct Worker {
    pub process: Process,
    /// Address of the port for health checks and metrics.
    pub probe_address: String,
}

impl Worker {
    /// Starts a worker with these environment variables, and does not wait for it.
    pub fn start(cluster: &Cluster, environment: &[(&str, &str)]) -> Result<Worker> {
        let probe_address = free_address()?;
        let hosts: Vec<&str> = (0..cluster.hosts()).map(|index| cluster.host_address(index)).collect();
        let command = vec![
            binary()?.display().to_string(),
            "worker".to_owned(),
            format!("--hosts={}", hosts.join(",")),
            format!("--cluster-token={CLUSTER_TOKEN}"),
            format!("--probe-listen={probe_address}"),
        ];
        let environment = environment.iter().map(|(name, value)| ((*name).into(), (*value).into())).collect();
        let log = cluster.folder().join(format!("worker-{probe_address}.log"));
        let mut process = Process::new(format!("worker at {probe_address}"), Launch { command, environment }, log);
        process.start()?;
        Ok(Worker { process, probe_address })
    }

    /// Starts a worker, and waits until it follows all shards. From then on, every shard stores notifications.
    pub async fn start_and_wait(cluster: &Cluster, environment: &[(&str, &str)]) -> Result<Worker> {
        let worker = Worker::start(cluster, environment)?;
        eventually("the worker", || async { says(&worker.process.log(), &["worker is following all shards"]) }).await?;
        Ok(worker)
    }

    /// Returns the worker's metrics in the text format of Prometheus.
    pub async fn metrics(&self) -> Result<String> {
        metrics_at(&self.probe_address).await
    }
}

/// Returns the sum of a metric that hosts report by shard, such as `conclave_outbox_pending`. `None` if none does.
pub async fn sum_over_shards(cluster: &Cluster, metric: &str) -> Result<Option<u64>> {
    let prefix = format!("{metric}{{shard=");
    let mut sum = None;
    for index in cluster.running_hosts() {
        let page = metrics_at(cluster.host_address(index)).await?;
        for (_, value) in page.lines().filter_map(|line| line.strip_prefix(&prefix)?.split_once(' ')) {
            sum = Some(sum.unwrap_or(0) + value.parse::<u64>()?);
        }
    }
    Ok(sum)
}

async fn metrics_at(address: &str) -> Result<String> {
    let web = Web::new(&format!("http://{address}"), "");
    Ok(web.send(web.request("GET", "/metrics"), Bytes::new()).await?.text)
}
