//! Runs three etcd members with their default settings, which sync each write on a majority before the response.
//!
//! Clients connect to the leader, which saves a hop and is the best case for etcd.

mod client;
mod messages;

use std::process::Command;

use anyhow::{Context, Result, ensure};
use conclave_tests::cluster::free_address;
use conclave_tests::process::Process;
use conclave_workload::patience::eventually;
use tempfile::TempDir;

use super::client::{Connected, Site};
use super::work::System;
use crate::servers::{SERVERS, ensure_running, processes, start};
use client::EtcdClient;

pub const NAME: &str = "etcd";
/// Environment variable with the path of the etcd binary. `cargo xtask bench etcd` sets it unless the user has.
const BINARY: &str = "CONCLAVE_ETCD";

pub fn version() -> Result<String> {
    let binary = binary()?;
    let output = Command::new(&binary).arg("--version").output().with_context(|| format!("cannot run {binary}"))?;
    let printed = String::from_utf8(output.stdout)?;
    let version = printed.lines().find_map(|line| line.strip_prefix("etcd Version:"));
    Ok(version.with_context(|| format!("`{binary} --version` prints no version of etcd"))?.trim().to_owned())
}

fn binary() -> Result<String> {
    std::env::var(BINARY).with_context(|| format!("{BINARY} is not set: start this with `cargo xtask bench etcd`"))
}

/// A running cluster; dropping it ends its processes.
pub struct Etcd {
    members: Vec<Process>,
    client_urls: Vec<String>,
    /// Declared last, so that it is deleted after the members have stopped.
    _folder: TempDir,
}

impl Etcd {
    pub async fn start() -> Result<Etcd> {
        let folder = tempfile::tempdir()?;
        let client_urls = free_urls()?;
        let peer_urls = free_urls()?;
        let named_peers = peer_urls.iter().enumerate().map(|(index, url)| format!("{}={url}", member_name(index)));
        let initial_cluster = named_peers.collect::<Vec<_>>().join(",");
        let binary = binary()?;
        let mut members = Vec::with_capacity(SERVERS);
        for (index, (client_url, peer_url)) in client_urls.iter().zip(&peer_urls).enumerate() {
            let name = member_name(index);
            let data = folder.path().join(&name).display().to_string();
            let flags = [
                ["--name", name.as_str()],
                ["--data-dir", &data],
                ["--listen-client-urls", client_url],
                ["--advertise-client-urls", client_url],
                ["--listen-peer-urls", peer_url],
                ["--initial-advertise-peer-urls", peer_url],
                ["--initial-cluster", &initial_cluster],
            ];
            members.push(start(&name, &[&[binary.as_str()], flags.as_flattened()].concat(), &[], folder.path())?);
        }
        let mut etcd = Etcd { members, client_urls, _folder: folder };
        let leader = etcd.wait_for_leader().await;
        // Report an exited etcd member before the error in `leader`, because the member's log says more about the
        // cause.
        ensure_running(&mut etcd.members)?;
        leader?;
        Ok(etcd)
    }

    /// Waits until all members name the same leader, and returns the leader's index.
    async fn wait_for_leader(&self) -> Result<usize> {
        eventually("a leader of etcd", || async {
            let mut statuses = Vec::with_capacity(SERVERS);
            for url in &self.client_urls {
                statuses.push(EtcdClient::connect(url, "").await?.status().await?);
            }
            let leader = statuses[0].leader;
            ensure!(statuses.iter().all(|status| status.leader == leader), "the members name different leaders");
            let mut member_ids = statuses.iter().map(|status| status.header.as_ref().map(|header| header.member_id));
            member_ids.position(|id| id == Some(leader)).context("no member is the leader")
        })
        .await
    }
}

impl Site for Etcd {
    type Client = EtcdClient;

    fn system(&self) -> System {
        System::Etcd
    }

    async fn connect(&self, key_space: &str, count: usize) -> Result<Connected<EtcdClient>> {
        let leader = self.wait_for_leader().await?;
        let mut clients = Vec::with_capacity(count);
        for _ in 0..count {
            clients.push(EtcdClient::connect(&self.client_urls[leader], key_space).await?);
        }
        Ok(Connected { clients, processes: processes(&self.members, leader)? })
    }
}

fn member_name(index: usize) -> String {
    format!("etcd-{index}")
}

/// Returns one unused loopback URL for each member.
fn free_urls() -> Result<Vec<String>> {
    (0..SERVERS).map(|_| Ok(format!("http://{}", free_address()?))).collect()
}
