//! Tests a host whose filesystem is frozen. Its store, its identity file and its log file are all on that filesystem.

use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use conclave_tests::claims::says;
use conclave_tests::cluster::{CLUSTER_TOKEN, STABLE_LEADERS};
use conclave_tests::ledger::Ledger;
use conclave_tests::site::{Disks, IMAGE_MIB, Layout, Site, enclosed};
use conclave_tests::status::fetch_host_status;
use conclave_workload::patience::{POLL, eventually};

use super::scene::{HOSTS, RECOVER_WITHIN, SHARDS};

const TEST_WITHIN: Duration = Duration::from_secs(300);
/// Leaves room for a busy machine. The simulation checks the limit of 5 s.
const FAILOVER_WITHIN: Duration = Duration::from_secs(15);
const EXITS_AFTER: std::ops::Range<Duration> = Duration::from_secs(55)..Duration::from_secs(90);

#[test]
fn host_with_a_frozen_disk_hands_over_reports_it_and_exits() {
    let layout = Layout { disks: Disks::Images { mib: IMAGE_MIB }, ..Layout::plain(HOSTS, SHARDS) };
    enclosed(&layout.needs(), TEST_WITHIN, || async move {
        let mut site = Site::start_with_host_configs(layout, |_, mut host| {
            let log = log_file(&host.data).display().to_string();
            host.inside = ["sh", "-c", r#"exec "$@" 2>>"$0""#, &log].map(str::to_owned).into();
            host.environment.push((STABLE_LEADERS.0.into(), STABLE_LEADERS.1.into()));
            Ok(host)
        })?;
        let played = play(&mut site).await;
        played.with_context(|| (0..HOSTS).map(|host| log(&site, host)).collect::<Vec<_>>().join("\n"))
    });
}

async fn play(site: &mut Site) -> Result<()> {
    let mut ledger = Ledger::open(site.cluster().client_with_room("writer", "ledger").await?, 4).await?;
    ledger.flow(RECOVER_WITHIN).await?;
    site.wait_until_replicated(RECOVER_WITHIN).await?;

    let leader = site.cluster().leader_of(&ledger.rooms()[0]).await?;
    site.freeze_disk(leader)?;
    let took = ledger.flow(FAILOVER_WITHIN).await?;
    eprintln!("all rooms took writes {took:?} after their leader's disk froze");
    wait_for_state(site, leader, "the disk hangs").await?;
    site.thaw_disk(leader);
    wait_for_state(site, leader, "serving").await?;
    says(&log(site, leader), &["the disk does not answer", "the disk keeps up again"])?;
    ensure!(site.supervise()?.is_empty(), "a short hang ended a host");

    let leader = metadata_leader(site).await?;
    site.freeze_disk(leader)?;
    let frozen = Instant::now();
    wait_for_state(site, leader, "the disk hangs").await?;
    let (gateway, hosts) = (site.cluster().address(), site.cluster().running_host_addresses());
    let connection = ["--address", &gateway, "--hosts", &hosts, "--cluster-token", CLUSTER_TOKEN];
    site.cluster().run(&[&["projects", "create", "later"][..], &connection].concat())?;
    // The process cannot be reaped while one of its threads waits for the disk.
    while fetch_host_status(site.cluster(), leader).await.is_ok() && frozen.elapsed() < EXITS_AFTER.end {
        ledger.flow(FAILOVER_WITHIN).await?;
        tokio::time::sleep(POLL).await;
    }
    ensure!(EXITS_AFTER.contains(&frozen.elapsed()), "the host answered for {:?}", frozen.elapsed());
    site.thaw_disk(leader);
    while site.endings().is_empty() {
        site.supervise()?;
        tokio::time::sleep(POLL).await;
    }
    site.wait_until_replicated(RECOVER_WITHIN).await?;
    let endings: Vec<_> = site.endings().iter().map(|ending| (ending.host, ending.status.code())).collect();
    ensure!(endings == [(leader, Some(1))], "{endings:?}");
    ledger.flow(FAILOVER_WITHIN).await?;
    ledger.close().await?.check()
}

/// Waits until `conclave status` shows this state for the host.
async fn wait_for_state(site: &Site, host: usize, state: &str) -> Result<()> {
    eventually(state, || async {
        let records = site.cluster().status()?;
        let own = records.iter().find(|record| record["host"] == site.cluster().host_address(host));
        ensure!(own.is_some_and(|own| own["state"] == state), "{records:?}");
        Ok(())
    })
    .await
}

async fn metadata_leader(site: &Site) -> Result<usize> {
    eventually("a metadata leader", || async {
        let mut leader = None;
        for host in 0..HOSTS {
            let metadata = fetch_host_status(site.cluster(), host).await?.metadata;
            leader = leader.or(metadata.is_some_and(|replica| replica.leading).then_some(host));
        }
        leader.context("no host leads")
    })
    .await
}

fn log_file(data: &Path) -> PathBuf {
    data.with_file_name("host.log")
}

fn log(site: &Site, host: usize) -> String {
    std::fs::read_to_string(log_file(site.data(host))).unwrap_or_default()
}
