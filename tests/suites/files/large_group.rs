//! Rebuilds a large group of several shards on a wiped host while writes go on.

use std::collections::BTreeSet;

use anyhow::{Context, Result, ensure};
use conclave_tests::cluster::{Cluster, GROUP_PER_HOST, STABLE_LEADERS};
use conclave_tests::evidence::size;
use conclave_tests::ledger::Ledger;
use conclave_tests::status::transfer_leadership;
use conclave_workload::patience::READY_WITHIN;
use tokio::time::Instant;

use super::fixture::{MIB, User};
use super::hosts::wait_until_replicated;

const SHARDS: u16 = 16;
const ROOMS: usize = 16;
const WIPED: usize = 2;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_large_group_is_rebuilt_on_a_wiped_host_while_writes_go_on() -> Result<()> {
    let mut cluster =
        Cluster::start_with(3, SHARDS, &[GROUP_PER_HOST, STABLE_LEADERS, ("CONCLAVE_HOST_KEEP_LOG_ENTRIES", "10")])
            .await?;
    Box::pin(rebuild(&mut cluster, size("CONCLAVE_GROUP_MIB", 32))).await.with_context(|| cluster.last_lines(30))
}

async fn rebuild(cluster: &mut Cluster, mib: u64) -> Result<()> {
    let users = users_in_one_group(cluster).await?;
    let files = || (0..mib / 2).zip(users.iter().cycle());
    for (number, user) in files() {
        user.put(&number.to_string(), 2 * MIB + number).await?;
    }
    let mut ledger = Ledger::open(users[0].client.clone(), 6).await?;
    cluster.kill_host(WIPED)?;
    cluster.wipe_host(WIPED)?;
    ledger.flow(READY_WITHIN).await?;
    ledger.take_longest_write_pause();

    let began = Instant::now();
    cluster.start_host(WIPED)?;
    wait_until_replicated(cluster).await?;
    eprintln!("{mib} MiB rebuilt in {:?}; longest write {:?}", began.elapsed(), ledger.take_longest_write_pause());

    // Only a leader is read from.
    transfer_leadership(cluster, WIPED).await?;
    for (number, user) in files() {
        user.verify(&number.to_string(), 2 * MIB + number).await?;
    }
    ledger.close().await?.check()
}

/// Returns the users of rooms in the group of shard 0.
async fn users_in_one_group(cluster: &Cluster) -> Result<Vec<User>> {
    let (token, table) = (cluster.token("writer").await?, cluster.table().await?);
    let project = table.projects.first().context("the cluster has no project")?;
    let (mut users, mut shards) = (Vec::new(), BTreeSet::new());
    for room in (0..1_000).map(|number| format!("large-{number}")) {
        let shard = conclave_placement::shard_of(conclave_placement::slot(project, &room.parse()?), SHARDS);
        if users.len() < ROOMS && table.group_of(shard) == table.grouping.group_of[0] {
            users.push(User::join(&cluster.address(), &token, &room).await?);
            shards.insert(shard);
        }
    }
    ensure!(shards.len() > 2, "the rooms are only in {shards:?}");
    Ok(users)
}
