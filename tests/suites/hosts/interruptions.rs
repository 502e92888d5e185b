//! Tests interrupted replica moves. While a move copies its snapshot, the tests kill hosts or drain the receiving host.

use std::collections::BTreeSet;

use anyhow::{Context, Result, ensure};
use bytes::Bytes;
use conclave_cluster::ClusterTable;
use conclave_types::{ReplicaId, ShardId};
use conclave_workload::dice::Dice;
use conclave_workload::patience::eventually;

use crate::hosts::fixture::{Fixture, with_cluster};

/// Number of shards. It is small to keep the test short: the test copies most shards three times, at only 1 MiB per
/// second.
const SHARDS: u16 = 4;
/// Settings that make copying a replica slow. They keep the Raft log short, so that a new replica needs a snapshot, and
/// they throttle the transfer of that snapshot.
const SLOW_COPIES: [(&str, &str); 2] =
    [("CONCLAVE_HOST_KEEP_LOG_ENTRIES", "10"), ("CONCLAVE_CLUSTER_COPY_MIB_PER_SECOND", "1")];
/// Number of items written to each shard. They total at least 1.5 MiB, which is enough to trigger a purge of the Raft
/// log. The purge forces a new replica to get a snapshot.
const ITEMS_PER_SHARD: usize = 48;
const ITEM_BYTES: usize = 32 << 10;
/// With these items a copy takes 12 seconds, so that a drain comes before its end also on a busy machine.
const LARGE_ITEM_BYTES: usize = 256 << 10;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn moves_finish_despite_killed_hosts() -> Result<()> {
    with_cluster(3, SHARDS, &SLOW_COPIES, async |fixture| {
        fill_shards(fixture, ITEM_BYTES).await?;

        let newcomer = fixture.cluster.add_host(&[]).await?;
        wait_for_shard_being_copied(fixture).await?;
        kill_and_restart(fixture, newcomer).await.context("the receiving host was killed")?;
        fixture.wait_until_host_has_replicas(newcomer).await?;

        let address = fixture.cluster.host_address(newcomer);
        fixture.cluster.run_as_operator(&["node", "drain", "--no-wait", address]).await?;
        let sender = shard_leader(fixture, wait_for_shard_being_copied(fixture).await?).await?;
        kill_and_restart(fixture, sender).await.context("the sending host was killed")?;
        fixture.run_node_command("drain", newcomer).await?;
        fixture.cluster.wait_until_replica_moves_finish().await?;

        let metadata_leader = metadata_leader(fixture).await?;
        fixture.run_node_command("resume", newcomer).await?;
        wait_for_shard_being_copied(fixture).await?;
        kill_and_restart(fixture, metadata_leader).await.context("the metadata leader was killed")?;
        fixture.wait_until_host_has_replicas(newcomer).await?;
        fixture.check_three_replicas_per_group().await
    })
    .await
}

/// The shard must end up with its old replica ids. If the move had instead finished and a second move had undone it,
/// one replica would have a new id. Two shards keep their groups whatever the number of hosts.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn move_is_undone_if_the_receiving_host_is_drained() -> Result<()> {
    with_cluster(3, 2, &SLOW_COPIES, async |fixture| {
        fill_shards(fixture, LARGE_ITEM_BYTES).await?;
        let before = fixture.cluster.table().await?;

        let newcomer = fixture.cluster.add_host(&[]).await?;
        let shard = wait_for_shard_being_copied(fixture).await?;
        fixture.run_node_command("drain", newcomer).await?;
        fixture.wait_for_host(newcomer, "a drained host without replicas", |record| record["replicas"] == 0).await?;
        fixture.cluster.wait_until_replica_moves_finish().await?;

        let (before, after) = (replica_ids(&before, shard), replica_ids(&*fixture.cluster.table().await?, shard));
        ensure!(before == after, "shard {} had the replicas {before:?}, and now has {after:?}", shard.0);
        Ok(())
    })
    .await
}

/// Sends queue items with incompressible bodies to every shard.
async fn fill_shards(fixture: &mut Fixture<'_>, item_bytes: usize) -> Result<()> {
    let mut dice = Dice::new(1);
    for queue in &mut fixture.queues {
        for _ in 0..ITEMS_PER_SHARD {
            let body: Bytes = (0..item_bytes).map(|_| dice.roll(256) as u8).collect();
            queue.send_item_until_acknowledged(body).await?;
        }
    }
    Ok(())
}

/// Waits until `conclave status --moves` shows that a shard is being copied, and returns the shard.
async fn wait_for_shard_being_copied(fixture: &Fixture<'_>) -> Result<ShardId> {
    eventually("a shard that is being copied", || async {
        let moves = fixture.cluster.moves().await?;
        let mut copies = moves.iter().filter(|record| record["step"] == "copying");
        let shard = copies.find_map(|record| record["group"].as_u64()).with_context(|| format!("{moves:?}"))?;
        Ok(ShardId(shard.try_into()?))
    })
    .await
}

async fn kill_and_restart(fixture: &mut Fixture<'_>, host: usize) -> Result<()> {
    fixture.cluster.kill_host(host)?;
    fixture.cluster.start_host(host)?;
    fixture.write_to_all_shards().await
}

fn replica_ids(table: &ClusterTable, shard: ShardId) -> BTreeSet<ReplicaId> {
    table.members(table.group_of(shard)).map(|(replica, _)| replica.replica).collect()
}

async fn shard_leader(fixture: &Fixture<'_>, shard: ShardId) -> Result<usize> {
    eventually("a leader of the shard", || async {
        let shards = fixture.cluster.shards()?;
        fixture.host_index_by_address(&shards.get(usize::from(shard.0)).context("no such shard")?["leader"])
    })
    .await
}

async fn metadata_leader(fixture: &Fixture<'_>) -> Result<usize> {
    eventually("a leader of the metadata group", || async {
        let hosts = fixture.cluster.status()?;
        fixture.host_index_by_address(
            &hosts.iter().find(|record| record["metadata"] == "leads").context("no host leads")?["host"],
        )
    })
    .await
}
