//! Grows a cluster from 3 to 15 hosts with unequal disks and shrinks it again, under load and kills.

use std::fs::{self, File};
use std::time::Duration;

use anyhow::{Context, Result, anyhow, ensure};
use conclave_cluster::MetaClient;
use conclave_cluster::balance::{Health, Shortage, ask_hosts, shortages};
use conclave_tests::cluster::{CLUSTER_TOKEN, Cluster, GROUP_PER_HOST};
use conclave_tests::site::disk::Disk;
use conclave_tests::site::{Need, enclosed};
use conclave_workload::dice::{Dice, choose_and_print_seed};
use rustix::fs::{FallocateFlags, fallocate, statvfs};

use crate::hosts::fixture::{Fixture, LAST_LINES};

const FOUNDERS: usize = 3;
const SHARDS: u16 = 32;
/// The disks of the hosts that join together. The smallest is too small for an equal share.
const DISKS_MIB: [u64; 4] = [400, 1 << 10, 4 << 10, 64 << 10];
const WAVES: usize = 3;
/// Each shard gets 6 MiB.
const ITEMS_PER_SHARD: usize = 24;
const ITEM_BYTES: usize = 256 << 10;
/// Largest part of a disk that replicas may take: the cluster's tolerance of 10%, and a little for inexact sizes.
const MAX_FILL_PERCENT: u64 = 12;
/// Free space that is below the reserve of the smallest disk, and still lets its host run.
const SCARCE_BYTES: u64 = 48 << 20;
/// Number of times that the test waits the usual minute for the moves of one step.
const PATIENCE: usize = 4;
const TEST_WITHIN: Duration = Duration::from_secs(25 * 60);
const ENVIRONMENT: [(&str, &str); 3] =
    [GROUP_PER_HOST, ("CONCLAVE_CLUSTER_BALANCE_LEADERS_AFTER", "2s"), ("CONCLAVE_HOST_KEEP_LOG_ENTRIES", "100")];

#[test]
fn three_hosts_grow_to_15_with_unequal_disks_and_shrink_again_under_load_and_kills() {
    enclosed(&[Need::Images], TEST_WITHIN, || async {
        let mut cluster = Cluster::start_with(FOUNDERS, SHARDS, &ENVIRONMENT).await?;
        let mut disks = Vec::new();
        let result = Box::pin(grow_and_shrink(&mut cluster, &mut disks)).await;
        // A disk can be unmounted only after its host has ended.
        let killed = cluster.kill_hosts(&cluster.running_hosts());
        result.and(killed).map_err(|error| anyhow!("{error:#}\n{}", cluster.last_lines(LAST_LINES)))
    });
}

async fn grow_and_shrink(cluster: &mut Cluster, disks: &mut Vec<Disk>) -> Result<()> {
    let mut dice = Dice::new(choose_and_print_seed("hosts"));
    let mut fixture = Fixture::open(cluster).await?;
    fill_shards(&mut fixture, &mut dice).await?;
    for wave in 0..WAVES {
        for mib in DISKS_MIB {
            let disk = Disk::new(fixture.cluster.folder(), &format!("host-{}", fixture.cluster.hosts()), mib)?;
            fs::remove_dir(disk.path().join("lost+found"))?;
            disks.push(disk);
            fixture.cluster.add_host(&[]).await?;
        }
        kill_and_restart_a_host(&mut fixture, &mut dice).await?;
        settle_and_check(&fixture).await.with_context(|| format!("after wave {wave} has joined"))?;
    }
    fill_a_disk(&mut fixture, disks).await.context("after another program has filled a disk")?;
    for wave in (0..WAVES).rev() {
        let leaving = FOUNDERS + wave * DISKS_MIB.len()..FOUNDERS + (wave + 1) * DISKS_MIB.len();
        for host in leaving.clone() {
            fixture
                .cluster
                .run_as_operator(&["node", "drain", "--no-wait", fixture.cluster.host_address(host)])
                .await?;
        }
        kill_and_restart_a_host(&mut fixture, &mut dice).await?;
        for host in leaving {
            fixture.run_node_command("remove", host).await?;
            fixture.wait_for_error_exit(host).await?;
        }
        settle_and_check(&fixture).await.with_context(|| format!("after wave {wave} has left"))?;
    }
    let ended = fixture.cluster.ended()?;
    ensure!(ended.is_empty(), "these nodes have ended by themselves: {ended:?}");
    fixture.close().await
}

async fn fill_shards(fixture: &mut Fixture<'_>, dice: &mut Dice) -> Result<()> {
    let mut body: Vec<u8> = (0..ITEM_BYTES).map(|_| dice.roll(256) as u8).collect();
    for queue in &mut fixture.queues {
        for _ in 0..ITEMS_PER_SHARD {
            body.rotate_left(1);
            queue.send_item_until_acknowledged(body.clone().into()).await?;
        }
    }
    Ok(())
}

async fn kill_and_restart_a_host(fixture: &mut Fixture<'_>, dice: &mut Dice) -> Result<()> {
    let host = *dice.pick(&fixture.cluster.running_hosts());
    fixture.cluster.kill_host(host)?;
    fixture.write_to_all_shards().await.with_context(|| format!("without host {host}"))?;
    fixture.cluster.start_host(host)?;
    fixture.cluster.wait_until_host_is_listed(host).await
}

/// Takes a disk that holds replicas below its reserve, and checks that they leave and that all shards take writes.
async fn fill_a_disk(fixture: &mut Fixture<'_>, disks: &[Disk]) -> Result<()> {
    let table = fixture.cluster.table().await?;
    let holds_shards = |(_, host): &(&Disk, usize)| {
        let node = table.nodes_not_removed().find(|node| node.address == fixture.cluster.host_address(*host));
        node.is_some_and(|node| table.groups_on_node(node.node).next().is_some())
    };
    let (disk, host) = disks.iter().zip(FOUNDERS..).find(holds_shards).context("no new host holds shards")?;
    let (filler, space) = (disk.path().join("filler"), statvfs(disk.path())?);
    fallocate(File::create(&filler)?, FallocateFlags::empty(), 0, space.f_bavail * space.f_frsize - SCARCE_BYTES)?;
    fixture.wait_for_host(host, "a full host without replicas", |record| record["replicas"] == 0).await?;
    fixture.write_to_all_shards().await?;
    fs::remove_file(filler)?;
    fixture.wait_for_host(host, "a host that has space again", |record| record["state"] == "serving").await?;
    settle_and_check(fixture).await
}

async fn settle_and_check(fixture: &Fixture<'_>) -> Result<()> {
    let mut attempts = 1;
    while let Err(error) = fixture.cluster.wait_until_replica_moves_finish().await {
        ensure!(attempts < PATIENCE, error);
        attempts += 1;
    }
    fixture.check_three_replicas_per_group().await?;
    let table = fixture.cluster.table().await?;
    let reports = ask_hosts(&MetaClient::new(CLUSTER_TOKEN.parse()?), &table).await;
    let health = Health::new(&table, &reports);
    let shortages = shortages(&health);
    ensure!(shortages.values().all(|shortage| *shortage == Shortage::TooSmall), "{shortages:?}");
    for node in table.nodes_not_removed() {
        let disk = reports.get(&node.node).and_then(|report| report.disk);
        let size = disk.with_context(|| format!("{} reports no disk", node.address))?.total_bytes;
        let held: u64 = table.groups_on_node(node.node).map(|(group, ..)| health.bytes(group)).sum();
        ensure!(100 * held <= MAX_FILL_PERCENT * size, "{} holds {held} of {size} bytes", node.address);
        let is_large = size > 2 << 30;
        ensure!(held > 0 || !is_large, "{} holds nothing on a disk of {size} bytes", node.address);
    }
    Ok(())
}
