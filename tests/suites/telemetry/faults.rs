//! Kills hosts and gateways of a cluster that a real Prometheus scrapes, and waits for the alerts that must follow.

use std::collections::BTreeSet;
use std::fs;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use conclave_client::Client;
use conclave_proto::v1::{CreateMailboxRequest, SendMailRequest};
use conclave_tests::claims::within;
use conclave_tests::cluster::Cluster;
use conclave_tests::worker::Worker;
use conclave_workload::patience::eventually;
use rustix::process::{Pid, Resource, Rlimit, prlimit};
use tokio::net::TcpStream;
use tokio::task::JoinSet;

use crate::telemetry::monitored::{MonitoredCluster, write_continuously};
use crate::telemetry::{prometheus, rules};

const SHARDS: u16 = 4;
/// Alerts that an outage of hosts triggers, and that stop firing when all hosts are back.
const OUTAGE: [&str; 5] = [
    "ConclaveClusterDown",
    "ConclaveShardWithoutLeader",
    "ConclaveHostMissing",
    "ConclaveHostLost",
    "ConclaveShardLacksReplica",
];
/// Environment variables that make gateways serve metrics, and make the cluster mark an unresponsive host as lost
/// within seconds.
const ENVIRONMENT: [(&str, &str); 2] = [("CONCLAVE_GATEWAY_METRICS", "true"), ("CONCLAVE_CLUSTER_REPLACE_AFTER", "3s")];

/// Returns the metric selectors of a rule file, such as `up{job=~"conclave.*"}`. Finds them by their `job` label, which
/// every selector in the file has.
fn selectors(rules: &str) -> BTreeSet<&str> {
    let is_in_name = |letter: char| letter.is_ascii_alphanumeric() || "_:".contains(letter);
    let selector = |(brace, _): (usize, &str)| {
        let start = rules[..brace].trim_end_matches(is_in_name).len();
        Some(&rules[start..=brace + rules[brace..].find('}')?])
    };
    rules.match_indices("{job=~").filter_map(selector).collect()
}

impl MonitoredCluster {
    /// Opens connections to the gateway. Then lowers the gateway's limit on file descriptors to slightly above the
    /// number in use.
    async fn use_up_file_descriptors(&self) -> Result<Vec<TcpStream>> {
        const CONNECTIONS: usize = 100;
        const SPARE: u64 = 15;
        let mut connections = Vec::new();
        for _ in 0..CONNECTIONS {
            connections.push(TcpStream::connect(self.cluster.gateway_address()).await?);
        }
        let pid = self.cluster.gateway_pid().context("the gateway runs")?;
        // The gateway accepts connections in order, so a response to this request proves that it has accepted all of
        // `connections`.
        crate::telemetry::get(self.cluster.gateway_address(), "/metrics").await?;
        let limit = Some(u64::try_from(fs::read_dir(format!("/proc/{pid}/fd"))?.count())? + SPARE);
        let pid = Pid::from_raw(pid.try_into()?).context("a process id")?;
        prlimit(Some(pid), Resource::Nofile, Rlimit { current: limit, maximum: limit })?;
        Ok(connections)
    }

    /// Lets a host run only for a moment now and then, until the alert fires and `conclave status` names the host.
    async fn slow_down_a_host(&self) -> Result<()> {
        let slow = self.cluster.host_address(2);
        let stutter = async {
            let mut ticks = tokio::time::interval(Duration::from_millis(100));
            for is_paused in [true, true, true, true, true, true, false].into_iter().cycle() {
                ticks.tick().await;
                if is_paused { self.cluster.pause_host(2) } else { self.cluster.resume_host(2) }?;
            }
            anyhow::Ok(())
        };
        let noticed = async {
            self.wait_until_firing("ConclavePeerSlow").await?;
            eventually("a slow peer in the status", || async {
                let status = self.cluster.fetch_host_status_record(0).await?;
                ensure!(status["slow_peers_ms"][slow].is_u64(), "{status}");
                Ok(())
            })
            .await
        };
        tokio::select! {
            failed = stutter => failed?,
            noticed = noticed => noticed?,
        }
        self.cluster.resume_host(2)
    }

    /// Kills one host after the other, until none runs.
    async fn kill_hosts_and_check_alerts(&mut self) -> Result<()> {
        // Wait for the latest feature level before killing a host. The cluster can mark a host as lost only at that
        // level, and the level rises only while all hosts answer.
        self.cluster.wait_for_latest_feature_level().await?;
        self.cluster.kill_host(2)?;
        self.wait_until_firing("ConclaveHostMissing").await?;
        self.wait_until_firing("ConclaveShardLacksReplica").await?;
        self.wait_until_firing("ConclaveHostLost").await?;
        self.wait_until_alerts_stop_firing(&["ConclaveShardWithoutLeader", "ConclaveClusterDown"]).await?;

        self.cluster.kill_host(1)?;
        self.wait_until_firing("ConclaveShardWithoutLeader").await?;
        // A leader without a majority must stop reporting that it leads, or the alert would miss its shards.
        self.wait_for_data("sum(conclave_replica_leading) == 0").await?;

        self.cluster.kill_host(0)?;
        self.wait_until_firing("ConclaveClusterDown").await?;
        self.wait_until_firing("ConclaveCallsFailing").await?;
        // With all hosts down, no host reports metrics for the shards. This alert must keep firing anyway.
        self.wait_until_firing("ConclaveShardWithoutLeader").await
    }

    /// Restarts the gateway until the alert `ConclaveProcessRestarting` fires. After each restart, waits until
    /// Prometheus has scraped the new process.
    async fn restart_gateway_repeatedly(&mut self) -> Result<()> {
        let start = format!(r#"process_start_time_seconds{{instance="{}"}}"#, self.cluster.gateway_address());
        while self.prometheus.series(&format!("changes({start}[1h]) > 3")).await?.is_empty() {
            self.cluster.restart_gateway()?;
            self.wait_for_new_sample(&start).await?;
        }
        self.wait_until_firing("ConclaveProcessRestarting").await
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn real_faults_trigger_alerts_and_every_metric_in_the_alert_rules_has_data() -> Result<()> {
    if !prometheus::is_installed("real_faults_trigger_alerts_and_every_metric_in_the_alert_rules_has_data") {
        return Ok(());
    }
    within(async {
        let rules = rules::read()?;
        let cluster = Cluster::start_with(3, SHARDS, &ENVIRONMENT).await?;
        let relay = format!("--mail-relay=smtp://{}", conclave_tests::cluster::free_address()?);
        let second_gateway =
            cluster.start_extra_gateway_with_flags(&["--metrics".into(), "--mail-domains=rooms.test".into(), relay])?;
        let worker = Worker::start_and_wait(&cluster, &[]).await?;
        let mut targets = cluster.host_addresses().to_vec();
        targets.push(worker.probe_address.clone());
        targets.extend([cluster.gateway_address().to_owned(), second_gateway.address.replace("http://", "")]);
        let mut monitored = MonitoredCluster::start(cluster, &targets)?;
        let mut load = JoinSet::new();
        load.spawn(write_continuously(monitored.cluster.client_with_room("worker", "lab").await?));
        let healthy = format!("sum(up) == 6 and on () job:conclave_shards:count == {SHARDS}");
        monitored.wait_for_data(&format!("{healthy} and on () job:conclave_hosts:expected == 3")).await?;
        // Leave out the alerts about disks, because the disk of the test's machine may really be slow or nearly full.
        let names = rules::alerts(&rules).into_iter().map(|(name, _)| name);
        monitored
            .wait_until_alerts_stop_firing(&names.filter(|name| !name.starts_with("ConclaveDisk")).collect::<Vec<_>>())
            .await?;

        let hosts = monitored.cluster.host_address(0).to_owned();
        let token = conclave_tests::cluster::CLUSTER_TOKEN;
        let backup =
            ["backup", "create", "--repository=/dev/null/backups", "--hosts", &hosts, "--cluster-token", token];
        anyhow::ensure!(monitored.cluster.run(&backup).is_err(), "a backup without a folder succeeded");
        drop(worker);
        monitored.cluster.client_with_room("worker", "unreported").await?;
        monitored.wait_until_firing("ConclaveOutboxStalled").await?;

        let mail = tokio::spawn(send_mail_continuously(
            Client::connect(&second_gateway.address, &monitored.cluster.token("worker").await?).await?,
        ));
        monitored.wait_until_firing("ConclaveMailRelayFailing").await?;
        mail.abort();

        drop(second_gateway);
        let connections = monitored.use_up_file_descriptors().await?;
        monitored.wait_until_firing("ConclaveGatewayMissing").await?;
        monitored.wait_until_firing("ConclaveFileDescriptorsLow").await?;
        monitored.wait_until_firing("ConclaveBackupOld").await?;
        monitored.wait_until_alerts_stop_firing(&OUTAGE).await?;
        drop(connections);

        monitored.slow_down_a_host().await?;
        monitored.kill_hosts_and_check_alerts().await?;
        load.abort_all();
        fs::remove_dir_all(monitored.cluster.data_folder(2).join("store"))?;
        (0..3).try_for_each(|host| monitored.cluster.start_host(host))?;
        monitored.restart_gateway_repeatedly().await?;
        monitored.wait_until_firing("ConclaveStoreReplaced").await?;
        monitored.wait_until_alerts_stop_firing(&OUTAGE).await?;

        ensure!(selectors(&rules).len() > 10, "too few selectors were found: {:?}", selectors(&rules));
        // This cluster has no TLS. The alerts in `machine_faults` fire only if the metrics of TLS have data.
        for selector in selectors(&rules).into_iter().filter(|selector| !selector.starts_with("conclave_tls_")) {
            monitored.wait_for_data(&format!("last_over_time({selector}[10m])")).await?;
        }
        Ok(())
    })
    .await
}

async fn send_mail_continuously(client: Client) -> Result<()> {
    let mailbox = CreateMailboxRequest {
        parent: "rooms/lab".into(),
        address: "a@rooms.test".into(),
        queue: "mail".into(),
        ..Default::default()
    };
    let name = client.call(mailbox).await?.mailbox.context("no mailbox")?.name;
    let mail = SendMailRequest { name, recipients: vec!["b@far.test".into()], ..Default::default() };
    let mut ticks = tokio::time::interval(Duration::from_millis(200));
    loop {
        ticks.tick().await;
        ensure!(client.call(mail.clone()).await.is_err(), "a relay has taken the mail");
    }
}
