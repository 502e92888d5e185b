//! Tests hosts that stay down for a long time, with and without automatic replacement of their replicas.

use anyhow::{Context, Result, ensure};
use conclave_cluster::{ClusterTable, MetaClient, balance};
use conclave_tests::cluster::CLUSTER_TOKEN;
use conclave_types::ShardId;
use conclave_workload::patience::eventually;

use crate::hosts::fixture::{Fixture, SHARDS, with_cluster};

const REPLACE_AFTER: &str = "CONCLAVE_CLUSTER_REPLACE_AFTER";

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_lost_host_is_replaced_and_gets_its_share_of_replicas_when_it_returns() -> Result<()> {
    with_cluster(3, SHARDS, &[(REPLACE_AFTER, "2s")], async |fixture| {
        fixture.grow(&[]).await?;
        let lost = *fixture.metadata_hosts().await?.first().context("no host has a metadata replica")?;
        fixture.cluster.kill_host(lost)?;
        fixture.wait_for_host(lost, "a host that is marked as lost", |record| record["membership"] == "lost").await?;
        // This wait ends only when every replica in the cluster table is on a running host.
        fixture.cluster.wait_until_replica_moves_finish().await?;
        fixture.check_three_replicas_per_group().await?;
        fixture.write_to_all_shards().await?;

        fixture.cluster.start_host(lost)?;
        eventually("a cluster table that gives the returned host replicas", || async {
            let table = fixture.cluster.table().await?;
            let address = fixture.cluster.host_address(lost);
            ensure!(table.shards().any(|(shard, _)| holds(&table, shard, address)), "the host has no shard");
            Ok(())
        })
        .await?;
        fixture.wait_until_host_has_replicas(lost).await?;
        fixture.check_three_replicas_per_group().await?;
        wait_for_outdated_replica_removal(fixture, lost).await
    })
    .await
}

async fn wait_for_outdated_replica_removal(fixture: &Fixture<'_>, host: usize) -> Result<()> {
    let table = fixture.cluster.table().await?;
    let listed = table.shards().filter(|(shard, _)| holds(&table, *shard, fixture.cluster.host_address(host))).count();
    fixture
        .wait_for_host(host, "a host without outdated replicas", |record| record["replicas"] == listed)
        .await
        .map(drop)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn with_replacement_off_dead_hosts_remain_members_and_a_shard_without_majority_pauses_moves() -> Result<()> {
    with_cluster(3, SHARDS, &[(REPLACE_AFTER, "off")], async |fixture| {
        fixture.grow(&[]).await?;
        let before = fixture.cluster.table().await?;
        // Choose the two hosts to kill so that only one of them has a metadata replica. The metadata group then keeps
        // its majority.
        let metadata_hosts = fixture.metadata_hosts().await?;
        let first = (0..fixture.cluster.hosts()).find(|host| !metadata_hosts.contains(host));
        let victims = [first.context("all hosts have a metadata replica")?, metadata_hosts[0]];
        let is_on_both_victims =
            |shard: &ShardId| victims.iter().all(|host| holds(&before, *shard, fixture.cluster.host_address(*host)));
        let shard = before.shards().map(|(shard, _)| shard).find(is_on_both_victims);
        let shard = shard.context("the victims have no shard in common")?;

        fixture.cluster.kill_host(victims[0])?;
        fixture.write_to_all_shards().await?;
        let moves = fixture.cluster.moves().await?;
        ensure!(moves.is_empty(), "moves are planned although replacement is off: {moves:?}");

        fixture.cluster.kill_host(victims[1])?;
        let newcomer = fixture.cluster.add_host(&[]).await?;
        wait_for_paused_replica_moves(fixture).await?;
        for victim in victims {
            let record = fixture.cluster.fetch_host_status_record(victim).await?;
            ensure!(record["membership"] == "up", "replacement is off, but: {record}");
        }
        let table = fixture.cluster.table().await?;
        ensure!(
            table.members(table.group_of(shard)).eq(before.members(before.group_of(shard))),
            "a shard without a majority has moved"
        );

        for victim in victims {
            fixture.cluster.start_host(victim)?;
        }
        fixture.wait_until_host_has_replicas(newcomer).await
    })
    .await
}

async fn wait_for_paused_replica_moves(fixture: &Fixture<'_>) -> Result<()> {
    eventually("paused moves", || async {
        let moves = fixture.cluster.moves().await?;
        ensure!(moves.iter().any(|record| record["step"] == "paused"), "{moves:?}");
        Ok(())
    })
    .await?;
    let table = fixture.cluster.table().await?;
    let client = MetaClient::new(CLUSTER_TOKEN.parse()?);
    let reports = balance::ask_hosts(&client, &table).await;
    let reason = balance::progress(&table, &reports).paused.context("the pause has no reason")?;
    ensure!(!reason.is_empty(), "the reason for the pause is empty");
    Ok(())
}

/// Returns true if the cluster table lists a replica of `shard` on the host at `address`.
fn holds(table: &ClusterTable, shard: ShardId, address: &str) -> bool {
    table.members(table.group_of(shard)).any(|(_, node)| node.address == address)
}
