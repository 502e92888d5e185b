//! Follows an upgraded cluster that regroups while hosts are killed. The full form also grows it to six hosts and shrinks it again.

use anyhow::{Context, Result, ensure};
use conclave_client::Client;
use conclave_tests::cluster::Cluster;
use conclave_tests::ledger::Ledger;
use conclave_tests::scale::small_or_full;
use conclave_workload::patience::{READY_WITHIN, eventually};
use serde_json::Value;

use super::{HOSTS, ROOMS, SHARDS};

/// `old_client` uses a gateway of the released version.
pub async fn regroup(cluster: &mut Cluster, old_client: Client) -> Result<()> {
    kill_at_next_reassignment(cluster, 0, 0).await?;
    let mut ledger = Ledger::open(old_client, ROOMS).await?;
    let repository = cluster.folder().join("backups").display().to_string();
    cluster.run_as_operator(&["backup", "create", "--repository", &repository, "--verify", "100"]).await?;
    ensure!(settled_groups(cluster).await? == HOSTS, "three hosts need three groups");
    if small_or_full(false, true) {
        grow_and_shrink(cluster).await?;
    }
    ledger.flow(READY_WITHIN).await?;
    ledger.close().await?.check()
}

async fn grow_and_shrink(cluster: &mut Cluster) -> Result<()> {
    let before = cluster.reassignments().await?;
    for _ in 0..HOSTS {
        cluster.add_host(&[]).await?;
    }
    kill_at_next_reassignment(cluster, before, 1).await?;
    ensure!(settled_groups(cluster).await? == 2 * HOSTS, "six hosts need six groups");

    let before = cluster.reassignments().await?;
    for founder in 0..HOSTS {
        cluster.run_as_operator(&["node", "drain", "--no-wait", cluster.host_address(founder)]).await?;
    }
    kill_at_next_reassignment(cluster, before, HOSTS).await?;
    for founder in 0..HOSTS {
        cluster.run_as_operator(&["node", "remove", cluster.host_address(founder)]).await?;
        cluster.kill_host(founder)?;
    }
    ensure!(settled_groups(cluster).await? == HOSTS, "the last three hosts need three groups");
    Ok(())
}

async fn kill_at_next_reassignment(cluster: &mut Cluster, before: u64, host: usize) -> Result<()> {
    eventually("a reassignment", async || (cluster.reassignments().await? > before).then_some(()).context("none"))
        .await?;
    cluster.kill_host(host)?;
    cluster.start_host(host)
}

/// Waits until the groups no longer change, and returns their number.
async fn settled_groups(cluster: &Cluster) -> Result<usize> {
    cluster.wait_until_replica_moves_finish().await?;
    let groups: Vec<Value> =
        serde_json::from_str(&cluster.run_as_operator(&["status", "--groups", "--output", "json"]).await?)?;
    let shards: u64 = groups.iter().filter_map(|group| group["shard_count"].as_u64()).sum();
    ensure!(shards == u64::from(SHARDS), "{groups:?}");
    Ok(groups.len())
}
