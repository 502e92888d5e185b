//! Upgrades, rolls back and upgrades a cluster while 200 sessions and 200 Yjs editors write to it.
//!
//! There are two gateways, and each serves half of the clients. A client may reconnect only when its gateway is
//! replaced, no write may fail, and every write must be stored exactly once.

mod editors;
mod figures;
mod gateway;
mod sessions;

use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use conclave_client::Client;
use conclave_proto::v1::CreateRoomRequest;
use conclave_tests::claims::says;
use conclave_tests::cluster::{self, CLUSTER_TOKEN, Cluster, NodeConfig};
use conclave_tests::faults::run_test_on_custom_cluster;
use conclave_tests::node::{Kit, report_skipped};
use conclave_tests::site::{Layout, Site};
use conclave_types::FeatureLevel;
use conclave_workload::patience::{POLL, READY_WITHIN};
use tokio::time::Instant;

use self::editors::Editors;
use self::figures::ClientStatistics;
use self::gateway::BalancedGateway;
use self::sessions::Sessions;
use crate::{HOSTS, REPLICATED_WITHIN, SHARDS, level, released_binary};

/// Number of sessions, and also the number of editors.
const CLIENTS: usize = 200;
const GATEWAYS: usize = 2;
/// Number of rooms. It is large enough that most shards hold a room with clients.
const ROOMS: usize = 25;
/// Time between two writes of one client. All clients together make 800 writes per second.
const WRITE_EVERY: Duration = Duration::from_millis(500);

#[test]
fn upgrade_and_rollback_reconnect_400_clients_once_per_gateway_and_lose_no_write() -> Result<()> {
    const NAME: &str = "upgrade_and_rollback_reconnect_400_clients_once_per_gateway_and_lose_no_write";
    let (released, kit) = match released_binary().and_then(|released| Ok((released, Kit::find()?))) {
        Ok((released, kit)) => (std::path::absolute(released)?, kit),
        Err(lack) => {
            report_skipped(NAME, &lack);
            return Ok(());
        }
    };
    let current = std::path::absolute(cluster::binary()?)?;
    let links = tempfile::tempdir()?;
    let layout = Layout::plain(HOSTS, SHARDS);
    let site = || {
        Site::start_with_host_configs(layout, |host, config| {
            Ok(NodeConfig { binary: Some(link_host_binary(links.path(), host, &released)?), ..config })
        })
    };
    run_test_on_custom_cluster(NAME, layout, site, async |site| {
        let mut rollout = Rollout::start(site, links.path(), &released, &kit).await?;
        rollout.run_upgrade_rollback_upgrade_sequence(&released, &current).await?;
        rollout.stop_and_check_stored_writes().await
    });
    Ok(())
}

/// Points a host's symbolic link at `binary`, and returns the link's path. The test starts the host through this link.
fn link_host_binary(folder: &Path, host: usize, binary: &Path) -> Result<PathBuf> {
    let (link, next) = (folder.join(format!("conclave-{host}")), folder.join("next"));
    std::os::unix::fs::symlink(binary, &next)?;
    std::fs::rename(&next, &link)?;
    Ok(link)
}

fn room_id(number: usize) -> String {
    format!("room-{}", number % ROOMS)
}

/// A cluster whose processes are replaced one by one, and its clients.
struct Rollout<'a> {
    site: &'a mut Site,
    /// Folder with one symbolic link per host, which points to the binary that the host runs.
    links: &'a Path,
    client: Client,
    sessions: Sessions,
    editors: Editors,
    gateways: Vec<BalancedGateway>,
    /// Number of times that each gateway has been replaced.
    gateway_replacements: u64,
}

impl<'a> Rollout<'a> {
    /// Starts all clients, and gateways that run the released version. Waits until each client has made a write.
    async fn start(site: &'a mut Site, links: &'a Path, released: &Path, kit: &Kit) -> Result<Rollout<'a>> {
        site.wait_until_replicated(REPLICATED_WITHIN).await?;
        let client = site.cluster().client_with_room("checker", "before").await?;
        for number in 0..ROOMS {
            let name = format!("rooms/{}", room_id(number));
            client.create_room(CreateRoomRequest { name, ..Default::default() }).await?;
        }
        let token = site.cluster().token("writer").await?;
        let mut gateways = Vec::new();
        for _ in 0..GATEWAYS {
            gateways.push(BalancedGateway::start(site.cluster(), released, &token).await?);
        }
        let addresses: Vec<String> = gateways.iter().map(BalancedGateway::address).collect();
        let sessions = Sessions::start(&addresses, &token).await?;
        let editors = Editors::start(kit, &addresses, &token)?;
        let mut rollout = Rollout { site, links, client, sessions, editors, gateways, gateway_replacements: 0 };
        rollout.wait_for_a_new_write_of_each_client().await.context("before the upgrade")?;
        Ok(rollout)
    }

    /// Upgrades part of the cluster, rolls it back, and then upgrades all of it. Follows the order in the manual: an
    /// upgrade replaces hosts before gateways, and a rollback replaces gateways before hosts.
    async fn run_upgrade_rollback_upgrade_sequence(&mut self, released: &Path, current: &Path) -> Result<()> {
        self.replace_hosts(&[0, 1], current).await.context("the first upgrade")?;
        self.replace_gateways(current).await.context("the first upgrade")?;
        check_drain_is_refused(self.site.cluster())?;
        ensure!(level(self.site).await? == FeatureLevel::FIRST, "the level has risen beside an old host");

        self.replace_gateways(released).await.context("the rollback")?;
        self.replace_hosts(&[1, 0], released).await.context("the rollback")?;

        self.replace_hosts(&[0, 1, 2], current).await.context("the second upgrade")?;
        self.site.cluster().wait_for_latest_feature_level().await?;
        self.wait_for_a_new_write_of_each_client().await.context("old gateways at the new feature level")?;
        self.replace_gateways(current).await.context("the second upgrade")
    }

    async fn replace_hosts(&mut self, hosts: &[usize], binary: &Path) -> Result<()> {
        for &host in hosts {
            self.site.cluster_mut().stop_host(host).await?;
            link_host_binary(self.links, host, binary)?;
            self.site.start_host(host)?;
            self.site.wait_until_replicated(REPLICATED_WITHIN).await.with_context(|| format!("host {host}"))?;
            self.wait_for_a_new_write_of_each_client().await.with_context(|| format!("after host {host}"))?;
        }
        Ok(())
    }

    async fn replace_gateways(&mut self, binary: &Path) -> Result<()> {
        self.gateway_replacements += 1;
        for gateway in &mut self.gateways {
            gateway.replace(self.site.cluster(), binary).await?;
        }
        self.wait_for_a_new_write_of_each_client().await.context("after the gateways")
    }

    /// Returns the figures of the sessions, followed by those of the editors. Fails if a write has failed, or if a
    /// client has reconnected more often than its gateway was replaced.
    async fn check_and_collect_client_figures(&mut self) -> Result<Vec<ClientStatistics>> {
        let figures = [self.sessions.figures(), self.editors.figures().await?].concat();
        let is_disturbed =
            |client: &&ClientStatistics| !client.failures.is_empty() || client.reconnects > self.gateway_replacements;
        let disturbed: Vec<_> = figures.iter().filter(is_disturbed).collect();
        ensure!(
            disturbed.is_empty(),
            "{} clients had a failure or more than {} reconnects, for example {:?}\n{}",
            disturbed.len(),
            self.gateway_replacements,
            disturbed[0],
            figures::table(&figures),
        );
        Ok(figures)
    }

    /// Waits until each client has an acknowledgement for a write that it began after this call.
    async fn wait_for_a_new_write_of_each_client(&mut self) -> Result<()> {
        let wanted: Vec<u64> =
            self.check_and_collect_client_figures().await?.iter().map(|client| client.written + 1).collect();
        self.wait_for_acknowledged_write_counts(&wanted).await.map(drop)
    }

    /// Waits until each client has at least as many acknowledged writes as its element of `wanted`. Returns the
    /// clients' statistics.
    async fn wait_for_acknowledged_write_counts(&mut self, wanted: &[u64]) -> Result<Vec<ClientStatistics>> {
        let deadline = Instant::now() + READY_WITHIN;
        loop {
            let figures = self.check_and_collect_client_figures().await?;
            let waiting = figures.iter().zip(wanted).find(|(client, wanted)| client.acknowledged < **wanted);
            let Some((client, wanted)) = waiting else { return Ok(figures) };
            ensure!(Instant::now() < deadline, "a client does not reach {wanted} acknowledged writes: {client:?}");
            tokio::time::sleep(POLL).await;
        }
    }

    async fn stop_and_check_stored_writes(&mut self) -> Result<()> {
        self.sessions.stop_writing().await?;
        self.editors.stop_writing().await?;
        let written: Vec<u64> =
            self.check_and_collect_client_figures().await?.iter().map(|client| client.written).collect();
        let figures = self.wait_for_acknowledged_write_counts(&written).await?;
        eprintln!("each gateway was replaced {} times\n\n{}", self.gateway_replacements, figures::table(&figures));

        let (by_sessions, by_editors) = written.split_at(CLIENTS);
        sessions::check_stored_items(&self.client, by_sessions).await?;
        editors::check_stored_edits(&self.client, by_editors).await?;
        ensure!(self.site.endings().is_empty(), "hosts have exited by themselves: {:?}", self.site.endings());
        let panics = self.site.cluster().panics();
        ensure!(panics.is_empty(), "{panics:?}");
        Ok(())
    }
}

/// Checks that `conclave node drain` fails while the cluster is below the latest feature level, and that the error
/// names the feature level as the reason.
fn check_drain_is_refused(cluster: &Cluster) -> Result<()> {
    let (hosts, node) = (cluster.host_addresses().join(","), cluster.host_address(0));
    let arguments = ["node", "drain", node, "--no-wait", "--hosts", &hosts, "--cluster-token", CLUSTER_TOKEN];
    let refusal = cluster.run(&arguments).err().context("a host is drained beside an old host")?;
    says(&refusal.to_string(), &["feature level"])
}
