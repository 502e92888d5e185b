//! Tests where replicas and leaders end up: the number of replicas, their zones, and the balance of leaders.

use std::collections::BTreeSet;

use anyhow::{Context, Result, ensure};
use serde_json::Value;

use crate::hosts::fixture::{Fixture, SHARDS, with_cluster};

const FOUNDER: usize = 0;
/// Environment of all hosts. It puts the first host in zone `a`. The hosts that join later override the zone with the
/// flag `--zone`.
const ENVIRONMENT: [(&str, &str); 2] = [("CONCLAVE_HOST_ZONE", "a"), ("CONCLAVE_CLUSTER_BALANCE_LEADERS_AFTER", "1s")];

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_single_host_grows_to_three_zones_with_balanced_leaders_and_survives_losing_a_zone() -> Result<()> {
    with_cluster(1, SHARDS, &ENVIRONMENT, async |fixture| {
        fixture.cluster.add_host(&["--zone", "b"]).await?;
        fixture.grow(&["--zone", "c"]).await?;
        fixture.check_three_replicas_per_group().await?;

        fixture.cluster.kill_host(FOUNDER)?;
        fixture.write_to_all_shards().await.context("without the founder")?;
        fixture.writers.compare_and_fail_on_violation().await?;

        // Every shard has accepted a write while the host `FOUNDER` was down, so every shard has another leader. Any
        // leadership that `FOUNDER` has after its restart is therefore new.
        fixture.cluster.start_host(FOUNDER)?;
        let leads = |record: &Value| record["leading"].as_u64() > Some(0);
        fixture.wait_for_host(FOUNDER, "a restarted host that leads shards", leads).await?;

        let second_in_zone_a = add_host_in_zone(fixture, "a").await?;
        add_host_in_zone(fixture, "b").await?;

        fixture.cluster.kill_hosts(&[FOUNDER, second_in_zone_a])?;
        fixture.write_to_all_shards().await.context("without zone a")
    })
    .await
}

/// Adds a host to a zone, checks that all groups still span three zones, and returns the host's index.
async fn add_host_in_zone(fixture: &mut Fixture<'_>, zone: &str) -> Result<usize> {
    let host = fixture.grow(&["--zone", zone]).await?;
    let record = fixture.cluster.fetch_host_status_record(host).await?;
    ensure!(record["zone"] == zone, "{record}");
    check_three_zones_per_group(fixture).await?;
    Ok(host)
}

/// Checks that every shard and the metadata group have replicas in three zones.
async fn check_three_zones_per_group(fixture: &Fixture<'_>) -> Result<()> {
    let table = fixture.cluster.table().await?;
    for group in table.groups() {
        let zones: BTreeSet<&str> = table.members(group).map(|(_, node)| node.zone.as_str()).collect();
        ensure!(zones.len() == 3, "{group:?} is in the zones {zones:?}");
    }
    Ok(())
}
