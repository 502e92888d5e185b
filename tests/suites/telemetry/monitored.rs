//! A cluster with a real Prometheus that evaluates the alert rules. The rules' delays are shortened from minutes to
//! seconds.

use std::fs;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use anyhow::{Result, ensure};
use conclave_client::Client;
use conclave_proto::v1::{NewItem, SendItemsRequest};
use conclave_tests::cluster::Cluster;
use conclave_workload::patience::eventually;
use tokio::task::JoinSet;

use crate::telemetry::prometheus::Prometheus;
use crate::telemetry::{QUEUE, rules};

/// A cluster and the Prometheus that scrapes it.
pub struct MonitoredCluster {
    /// Declared first, so that it is dropped first. Prometheus must stop before the cluster deletes the folder that
    /// holds Prometheus's files.
    pub prometheus: Prometheus,
    pub cluster: Cluster,
}

impl MonitoredCluster {
    /// Starts a Prometheus that scrapes `targets`.
    pub fn start(cluster: Cluster, targets: &[String]) -> Result<MonitoredCluster> {
        let file = cluster.folder().join("rules.yaml");
        fs::write(&file, shortened(&rules::read()?))?;
        let prometheus = Prometheus::start(cluster.folder(), targets, &[&file])?;
        Ok(MonitoredCluster { prometheus, cluster })
    }

    pub async fn wait_for_data(&self, query: &str) -> Result<()> {
        eventually(query, || async {
            ensure!(!self.prometheus.series(query).await?.is_empty(), "the query has no data");
            Ok(())
        })
        .await
    }

    /// Waits until a scrape that begins after this call has found a series that matches `selector`.
    pub async fn wait_for_new_sample(&self, selector: &str) -> Result<()> {
        let now = SystemTime::now().duration_since(UNIX_EPOCH)?.as_secs_f64();
        self.wait_for_data(&format!("timestamp({selector}) > {now}")).await
    }

    pub async fn wait_until_firing(&self, alert: &str) -> Result<()> {
        self.wait_for_data(&format!(r#"ALERTS{{alertname="{alert}", alertstate="firing"}}"#)).await
    }

    /// Waits until no alert fires whose name matches one of the regular expressions.
    pub async fn wait_until_alerts_stop_firing(&self, alerts: &[&str]) -> Result<()> {
        let query = format!(r#"ALERTS{{alertname=~"{}"}}"#, alerts.join("|"));
        eventually("the end of alerts", || async {
            let firing = self.prometheus.series(&query).await?;
            ensure!(firing.is_empty(), "these alerts fire: {firing:?}");
            Ok(())
        })
        .await
    }
}

/// Rewrites the Prometheus alert rules so that they fire within seconds: removes the `for` clauses, and shortens the
/// time windows of up to five minutes to seconds.
fn shortened(rules: &str) -> String {
    let lines: Vec<&str> = rules.lines().filter(|line| !line.trim_start().starts_with("for: ")).collect();
    lines.join("\n").replace("[1m]", "[2s]").replace("[2m]", "[5s]").replace("[3m]", "[2s]").replace("[5m]", "[5s]")
}

/// Starts a write every 100 ms, without waiting for the earlier writes, whose outcome does not matter.
pub async fn write_continuously(client: Client) {
    let (mut ticks, mut writes) = (tokio::time::interval(Duration::from_millis(100)), JoinSet::new());
    loop {
        ticks.tick().await;
        let (client, items) = (client.clone(), vec![NewItem { body: "a".into(), ..Default::default() }]);
        let request = SendItemsRequest { parent: QUEUE.to_owned(), items, ..Default::default() };
        writes.spawn(async move { client.send_items(request).await.is_ok() });
    }
}
