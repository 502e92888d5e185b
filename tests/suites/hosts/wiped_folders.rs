//! Tests hosts that start with an empty data folder, at the address of an existing member of the cluster.

use std::fs;

use anyhow::{Context, Result, ensure};
use conclave_tests::claims::says;
use conclave_workload::patience::eventually;
use serde_json::Value;

use crate::hosts::fixture::{Fixture, SHARDS, with_cluster};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn host_with_an_empty_folder_replaces_the_old_node_and_the_old_folder_is_then_refused() -> Result<()> {
    with_cluster(3, SHARDS, &[], async |fixture| {
        let joined = fixture.grow(&[]).await?;
        // Pick one of the three original hosts (founders). `metadata_hosts` returns three host indexes in ascending
        // order. The one host that joined later has the highest index, so the first index belongs to a founder.
        let founder = *fixture.metadata_hosts().await?.first().context("no host has a metadata replica")?;
        check_outdated_folder_is_refused(fixture, founder).await.context("a founder")?;
        check_outdated_folder_is_refused(fixture, joined).await.context("a host that has joined")?;
        restart_wiped_host_alone(fixture, joined).await.context("a wiped host that starts first")?;

        let before = fixture.cluster.fetch_host_status_record(founder).await?;
        fixture.cluster.kill_host(founder)?;
        fixture.cluster.wipe_host(founder)?;
        fixture.cluster.start_host(founder)?;
        wait_until_host_is_rebuilt(fixture, founder, &before).await.context("a second wipe of the same host")
    })
    .await
}

async fn check_outdated_folder_is_refused(fixture: &mut Fixture<'_>, host: usize) -> Result<()> {
    let before = fixture.cluster.fetch_host_status_record(host).await?;
    let folder = fixture.cluster.data_folder(host);
    let (old, newest) = (folder.with_extension("old"), folder.with_extension("newest"));
    fixture.cluster.kill_host(host)?;
    fs::rename(&folder, &old)?;
    fixture.cluster.start_host(host)?;
    wait_until_host_is_rebuilt(fixture, host, &before).await?;

    fixture.cluster.stop_host(host).await?;
    fs::rename(&folder, &newest)?;
    fs::rename(&old, &folder)?;
    says(&fixture.start_host_expecting_error_exit(host).await?, &["an older copy"])?;
    fs::remove_dir_all(&folder)?;
    fs::rename(&newest, &folder)?;
    fixture.cluster.start_host(host)?;
    fixture.cluster.wait_until_replica_moves_finish().await
}

/// Wipes the data folder of a host that joined the cluster later, and starts that host while no other host runs. The
/// host must wait for the other hosts without exiting, and then rejoin as the same node.
async fn restart_wiped_host_alone(fixture: &mut Fixture<'_>, host: usize) -> Result<()> {
    let before = fixture.cluster.fetch_host_status_record(host).await?;
    let all = fixture.cluster.running_hosts();
    fixture.cluster.kill_hosts(&all)?;
    fixture.cluster.wipe_host(host)?;

    let earlier_bytes = fixture.cluster.host_log(host).len();
    fixture.cluster.start_host(host)?;
    eventually("a host that waits for its cluster", || async {
        says(&fixture.cluster.host_log(host).split_off(earlier_bytes), &["waiting for a host of the cluster"])
    })
    .await?;

    for other in all.into_iter().filter(|other| *other != host) {
        fixture.cluster.start_host(other)?;
    }
    let takeover = wait_until_host_is_rebuilt(fixture, host, &before).await;
    let exit = fixture.cluster.poll_host_exit_status(host)?;
    ensure!(exit.is_none(), "the wiped host has exited: {exit:?}");
    takeover?;
    fixture.write_to_all_shards().await
}

/// Waits until a host that restarted on an empty folder has its old node id and its replicas again. `before` is the
/// record that `conclave status` printed for the host before the folder was wiped.
async fn wait_until_host_is_rebuilt(fixture: &Fixture<'_>, host: usize, before: &Value) -> Result<()> {
    let is_rebuilt = |record: &Value| {
        record["store"].as_u64() > before["store"].as_u64()
            && record["replicas"] == before["replicas"]
            && record["metadata"].is_null() == before["metadata"].is_null()
    };
    let after = fixture.wait_for_host(host, "a host with its replicas in a new store", is_rebuilt).await?;
    ensure!(after["node"].is_string() && after["node"] == before["node"], "{before} has become {after}");
    fixture.cluster.wait_until_replica_moves_finish().await?;
    let listed = fixture.cluster.status()?;
    ensure!(listed.len() == fixture.cluster.hosts(), "the cluster lists these hosts: {listed:?}");
    fixture.check_three_replicas_per_group().await
}
