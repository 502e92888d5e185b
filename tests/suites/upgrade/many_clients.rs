//! Upgrades, rolls back and upgrades a cluster while 200 sessions and 200 Yjs editors write to it.
//!
//! There are two gateways, and each serves half of the clients. A client may reconnect only when its gateway is
//! replaced, no write may fail, and every write must be stored exactly once.

mod gateway;

use std::path::{Path, PathBuf};

use anyhow::{Context, Result, ensure};
use conclave_client::Client;
use conclave_tests::cluster::{self, NodeConfig};
use conclave_tests::faults::run_test_on_custom_cluster;
use conclave_tests::many_clients::{GATEWAYS, ManyClients};
use conclave_tests::node::{Kit, report_skipped, test_name};
use conclave_tests::site::{Layout, Site};

use self::gateway::BalancedGateway;
use crate::upgrade::{HOSTS, REPLICATED_WITHIN, Release, SHARDS, level};

#[test]
fn upgrade_and_rollback_reconnect_400_clients_once_per_gateway_and_lose_no_write() -> Result<()> {
    let (released, kit) = match Release::from_environment().and_then(|released| Ok((released, Kit::find()?))) {
        Ok(found) => found,
        Err(lack) => {
            report_skipped(&test_name(), &lack);
            return Ok(());
        }
    };
    let current = std::path::absolute(cluster::binary()?)?;
    let links = tempfile::tempdir()?;
    let layout = Layout::plain(HOSTS, SHARDS);
    let site = || {
        Site::start_with_host_configs(layout, |host, config| {
            Ok(NodeConfig { binary: Some(link_host_binary(links.path(), host, &released.binary)?), ..config })
        })
    };
    run_test_on_custom_cluster(layout, site, async |site| {
        let mut rollout = Rollout::start(site, links.path(), &released.binary, &kit).await?;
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

/// A cluster whose processes are replaced one by one, and its clients.
struct Rollout<'a> {
    site: &'a mut Site,
    /// Folder with one symbolic link per host, which points to the binary that the host runs.
    links: &'a Path,
    checker: Client,
    clients: ManyClients,
    gateways: [BalancedGateway; GATEWAYS],
}

impl<'a> Rollout<'a> {
    /// Starts all clients, and gateways that run the released version. Waits until each client has made a write.
    async fn start(site: &'a mut Site, links: &'a Path, released: &Path, kit: &Kit) -> Result<Rollout<'a>> {
        site.wait_until_replicated(REPLICATED_WITHIN).await?;
        let checker = site.cluster().client_with_room("checker", "before").await?;
        let token = site.cluster().token("writer").await?;
        let start_gateway = || BalancedGateway::start(site.cluster(), released, &token);
        let gateways = [start_gateway().await?, start_gateway().await?];
        let addresses = gateways.each_ref().map(BalancedGateway::address);
        let clients = ManyClients::start(kit, &addresses, &token, "room").await.context("before the upgrade")?;
        Ok(Rollout { site, links, checker, clients, gateways })
    }

    /// Upgrades part of the cluster, rolls it back, and then upgrades all of it. Follows the order in the manual: an
    /// upgrade replaces hosts before gateways, and a rollback replaces gateways before hosts.
    async fn run_upgrade_rollback_upgrade_sequence(&mut self, released: &Release, current: &Path) -> Result<()> {
        self.replace_hosts(&[0, 1], current).await.context("the first upgrade")?;
        self.replace_gateways(current).await.context("the first upgrade")?;
        ensure!(level(self.site).await? == released.level, "the level has risen beside an old host");

        self.replace_gateways(&released.binary).await.context("the rollback")?;
        self.replace_hosts(&[1, 0], &released.binary).await.context("the rollback")?;

        self.replace_hosts(&[0, 1, 2], current).await.context("the second upgrade")?;
        self.site.cluster().wait_for_latest_feature_level().await?;
        self.clients.wait_for_a_new_write_of_each_client().await.context("old gateways at the new feature level")?;
        self.replace_gateways(current).await.context("the second upgrade")
    }

    async fn replace_hosts(&mut self, hosts: &[usize], binary: &Path) -> Result<()> {
        for &host in hosts {
            self.site.cluster_mut().stop_host(host).await?;
            link_host_binary(self.links, host, binary)?;
            self.site.start_host(host)?;
            self.site.wait_until_replicated(REPLICATED_WITHIN).await.with_context(|| format!("host {host}"))?;
            self.clients.wait_for_a_new_write_of_each_client().await.with_context(|| format!("after host {host}"))?;
        }
        Ok(())
    }

    async fn replace_gateways(&mut self, binary: &Path) -> Result<()> {
        self.clients.allow_reconnects(1);
        for gateway in &mut self.gateways {
            gateway.replace(self.site.cluster(), binary).await?;
        }
        self.clients.wait_for_a_new_write_of_each_client().await.context("after the gateways")
    }

    async fn stop_and_check_stored_writes(self) -> Result<()> {
        eprintln!("{}", self.clients.stop_and_check_stored_writes(&self.checker).await?);
        ensure!(self.site.endings().is_empty(), "hosts have exited by themselves: {:?}", self.site.endings());
        let panics = self.site.cluster().panics();
        ensure!(panics.is_empty(), "{panics:?}");
        Ok(())
    }
}
