//! Triggers the alerts about certificates, clocks and disk space, all in one cluster of one host.

use std::time::{Duration, SystemTime};

use anyhow::{Result, ensure};
use conclave_cluster::MetaClient;
use conclave_tests::claims::{says, within};
use conclave_tests::cluster::{CLUSTER_TOKEN, Cluster, binary, free_address};
use conclave_tests::node::report_skipped;
use conclave_tests::site::clock::{self, Clock};
use conclave_tests::tls::{CertificateFiles, GATEWAY_IP, TestCa};
use conclave_workload::patience::{POLL, eventually};
use tokio::task::JoinSet;

use crate::telemetry::monitored::MonitoredCluster;
use crate::telemetry::prometheus;

const HOUR: Duration = Duration::from_secs(60 * 60);
/// A reserve that exceeds the free space of any test machine.
const RESERVE_MIB: &str = "1000000000";

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn bad_certificates_a_wrong_clock_and_little_disk_space_trigger_their_alerts() -> Result<()> {
    let test = "bad_certificates_a_wrong_clock_and_little_disk_space_trigger_their_alerts";
    if !prometheus::is_installed(test) || clock::library().inspect_err(|lack| report_skipped(test, lack)).is_err() {
        return Ok(());
    }
    within(async {
        let (cluster, certificates) = Cluster::start_with_tls(1, 1)?;
        let probes = [free_address()?, free_address()?];
        let mut monitored = MonitoredCluster::start(cluster, &probes)?;
        restart_with_large_reserve_and_wrong_clock(&mut monitored.cluster, &probes).await?;

        let now = SystemTime::now();
        let expiring = certificates.ca.authority.issue_valid_during(&[GATEWAY_IP], now - 99 * HOUR..now + HOUR)?;
        let folder = monitored.cluster.folder();
        certificates.gateway.overwrite_with(&CertificateFiles::create(folder, "expiring", &expiring)?)?;
        let foreign = TestCa::create(folder, "other-ca")?.issue("caller", "caller.invalid")?;
        let caller = MetaClient::over(certificates.ca.network(Some(&foreign))?, CLUSTER_TOKEN.parse()?);
        let mut load = JoinSet::new();
        load.spawn(call_while_refused(caller, monitored.cluster.host_address(0).to_owned()));

        monitored.wait_until_firing("ConclaveCertificateExpiring").await?;
        monitored.wait_until_firing("ConclaveHandshakesFailing").await?;
        monitored.wait_until_firing("ConclaveClockOffset").await?;
        monitored.wait_until_firing("ConclaveDiskFilling").await?;
        monitored.wait_until_firing("ConclaveDiskFull").await?;
        // Each node has a certificate and a CA for the hosts' port, and the gateway has a certificate for clients.
        monitored.wait_for_data("count(conclave_tls_certificate_expiry_seconds) == 5").await?;
        eventually("a warning", || async { says(&monitored.cluster.gateway_log(), &["gateway.pem expires in"]) })
            .await?;

        // libfaketime removes its files from /dev/shm only if its process ends by itself.
        monitored.cluster.set_gateway_environment("LD_PRELOAD", None);
        monitored.cluster.restart_gateway_with_binary(&binary()?).await
    })
    .await
}

/// Restarts the host and the gateway with their faults, and with the ports that Prometheus scrapes.
async fn restart_with_large_reserve_and_wrong_clock(cluster: &mut Cluster, probes: &[String; 2]) -> Result<()> {
    // A token proves that the cluster has been created.
    cluster.token("operator").await?;
    cluster.kill_host(0)?;
    cluster.set_host_flag(0, "--probe-listen", &probes[0]);
    cluster.set_host_environment(0, "CONCLAVE_CLUSTER_DISK_RESERVE_MIB", Some(RESERVE_MIB));
    cluster.start_host(0)?;
    let clock = Clock::new(cluster.folder(), "gateway")?;
    clock.set(-90)?;
    for (name, value) in clock.environment()? {
        cluster.set_gateway_environment(&name, Some(&value));
    }
    cluster.set_gateway_environment("CONCLAVE_GATEWAY_PROBE_LISTEN", Some(&probes[1]));
    cluster.set_gateway_environment("CONCLAVE_GATEWAY_METRICS", Some("true"));
    cluster.restart_gateway()
}

async fn call_while_refused(caller: MetaClient, host: String) -> Result<()> {
    let mut ticks = tokio::time::interval(POLL);
    loop {
        ticks.tick().await;
        ensure!(caller.host_status(&host).await.is_err(), "the host accepts a certificate of another CA");
    }
}
