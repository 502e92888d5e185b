//! Tests `conclave recover` on the outdated folder of one of three hosts.

use std::fs;

use anyhow::{Context, Result, ensure};
use conclave_tests::claims::{says, within};
use conclave_tests::cluster::{CLUSTER_TOKEN, Cluster};
use conclave_workload::patience::eventually;
use serde_json::Value;

/// Runs `conclave recover` on the folder of host 0.
fn recover(cluster: &Cluster, flags: &[&str]) -> Result<String> {
    let data = cluster.data_folder(0).display().to_string();
    let command = ["recover", "--data", &data, "--listen", cluster.host_address(0), "--cluster-token", CLUSTER_TOKEN];
    cluster.run(&[&command[..], flags].concat())
}

/// Runs `conclave room …` and returns its output.
fn room(cluster: &Cluster, token: &str, command: &str) -> Result<String> {
    let command = format!("room {command} --address {} --token {token}", cluster.address());
    Ok(cluster.run(&command.split(' ').collect::<Vec<_>>())?.trim().to_owned())
}

async fn put(cluster: &Cluster, token: &str, key: &str) -> Result<u64> {
    let command = format!("state put lab {key} value --field revision");
    Ok(eventually("a write", || async { room(cluster, token, &command) }).await?.parse()?)
}

fn refusal(result: Result<String>) -> Result<String> {
    Ok(result.err().context("the command succeeded")?.to_string())
}

/// Restarts the gateway with only the given hosts.
fn point_gateway_at(cluster: &mut Cluster, hosts: &[usize]) -> Result<()> {
    let hosts: Vec<&str> = hosts.iter().map(|host| cluster.host_address(*host)).collect();
    cluster.set_gateway_flag("--hosts", &hosts.join(","));
    cluster.restart_gateway()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn folder_of_one_host_becomes_a_separate_cluster_that_repeats_nothing_and_grows() -> Result<()> {
    within(async {
        let mut cluster = Cluster::start(3, 1).await?;
        cluster.client_with_room("ada", "lab").await?;
        cluster.wait_for_latest_feature_level().await?;
        let create = ["token", "create", "--name", "ada", "--scope", "admin", "--scope", "secrets", "--scope", "keys"];
        let ada = cluster.run_as_operator(&create).await?.trim().to_owned();
        says(&refusal(recover(&cluster, &["--confirm"]))?, &["in use by another process"])?;

        // Without host 2, every acknowledged write is in the log of host 0.
        cluster.stop_host(2).await?;
        put(&cluster, &ada, "first").await?;
        room(&cluster, &ada, "secrets put lab password hunter2")?;
        let kept_key = room(&cluster, &ada, "keys create lab --name bot --scope state")?;
        let kept = put(&cluster, &ada, "kept").await?;
        cluster.kill_host(0)?;

        cluster.start_host(2)?;
        let lost = put(&cluster, &ada, "lost").await?;
        let lost_key = room(&cluster, &ada, "keys create lab --name eve --scope state")?;

        let identity = cluster.data_folder(0).join("conclave-identity");
        let before = fs::read(&identity)?;
        says(&recover(&cluster, &[])?, &["present", "No data was changed", cluster.host_address(1)])?;
        ensure!(fs::read(&identity)? == before, "the report changed the folder's identity");
        let report: Value = serde_json::from_str(&recover(&cluster, &["--confirm", "--output", "json"])?)?;
        ensure!(report["cluster"].is_string() && report["cluster"] != report["former_cluster"], "{report}");

        // Host 0 keeps its address, and its settings name the two former hosts, which still run.
        let former_hosts = cluster.running_host_addresses();
        cluster.set_host_flag(0, "--join", &former_hosts);
        cluster.start_host(0)?;
        point_gateway_at(&mut cluster, &[0])?;
        let later = put(&cluster, &kept_key, "later").await?;
        ensure!(lost < later && later < 1 << 53, "{lost}, then {later}");
        ensure!(room(&cluster, &ada, "state get lab kept --field revision")? == kept.to_string());
        ensure!(room(&cluster, &ada, "secrets get lab password")? == "hunter2");
        ensure!(room(&cluster, &ada, "keys create lab --name eve --scope state")? != lost_key, "a key repeats");
        says(&room(&cluster, &ada, &format!("state watch lab --until-live --after {lost}"))?, &["gap", "snapshot"])?;
        let follow = |after| room(&cluster, &ada, &format!("messaging follow lab --until-live --after {after}"));
        says(&refusal(follow(lost))?, &["never had revision"])?;
        follow(kept)?;

        point_gateway_at(&mut cluster, &[1, 2])?;
        ensure!(put(&cluster, &lost_key, "former").await? < later, "the former cluster was disturbed");

        // The former hosts join with empty folders and unchanged settings, and then serve without host 0.
        cluster.kill_hosts(&[1, 2])?;
        for host in [1, 2] {
            cluster.wipe_host(host)?;
            cluster.start_host(host)?;
        }
        eventually("three voters", || async {
            let shards = cluster.shards()?;
            ensure!(shards.iter().all(|shard| shard["voters"] == 3), "{shards:?}");
            Ok(())
        })
        .await?;
        cluster.wait_until_replica_moves_finish().await?;
        cluster.stop_host(0).await?;
        point_gateway_at(&mut cluster, &[1, 2])?;
        ensure!(put(&cluster, &kept_key, "grown").await? > later);
        ensure!(room(&cluster, &ada, "secrets get lab password")? == "hunter2");
        Ok(())
    })
    .await
}
