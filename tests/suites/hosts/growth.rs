//! Tests planned changes: a cluster grows, its original hosts are removed, and drained or removed hosts are put back
//! into service.

use std::ops::RangeInclusive;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use conclave_tests::claims::says;
use conclave_tests::cluster::GROUP_PER_SHARD;
use conclave_workload::checks::{Demand, Tally, violations};
use conclave_workload::dice::choose_and_print_seed;
use conclave_workload::load::{Load, Workload};
use conclave_workload::patience::eventually;
use serde_json::Value;

use crate::hosts::fixture::{Fixture, SHARDS, with_cluster};

const FOUNDERS: [usize; 3] = [0, 1, 2];
const SUCCESSORS: [usize; 3] = [3, 4, 5];
/// Number of replicas that the test accepts on each host of a five-host cluster. Eight shards with three replicas each
/// make 24 replicas, so an even share is 4.8.
const SHARE_OF_FIVE: RangeInclusive<u64> = 3..=6;
/// Minimum number of acknowledged operations that the recorded history must contain of each kind in `Demand::KINDS`.
const OPERATIONS: u64 = 10;
const REMOVED: &str = "was removed from the cluster";

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn replacing_all_initial_hosts_under_load_causes_no_failed_call_and_no_data_loss() -> Result<()> {
    with_cluster(FOUNDERS.len(), SHARDS, &[GROUP_PER_SHARD], async |fixture| {
        let client = fixture.cluster.client_with_room("participant", "first").await?;
        let load = Load { pace: Duration::from_millis(200), ..Load::new(1, choose_and_print_seed("hosts")) };
        let workload = Workload::start(vec![client], load).await?;
        grow_to_five_hosts(fixture).await.context("growing to five hosts")?;
        remove_initial_hosts(fixture).await.context("removing the founders")?;
        check_no_call_failed(fixture, workload).await?;
        restart_without_initial_hosts(fixture).await.context("restarting without the founders")?;
        resume_removed_and_drained_hosts(fixture).await.context("resuming hosts")
    })
    .await
}

async fn grow_to_five_hosts(fixture: &mut Fixture<'_>) -> Result<()> {
    let founders = fixture.cluster.running_host_addresses();
    fixture.cluster.add_host(&[]).await?;
    // Start the fifth host like a pod that is added to a StatefulSet: it has the same flags as the founding hosts, but
    // is not listed in `--initial-hosts`.
    let fifth = fixture.cluster.start_new_host(&["--initial-hosts", &founders, "--shards", &SHARDS.to_string()])?;
    fixture.wait_until_host_has_replicas(fifth).await?;
    for host in 0..=fifth {
        let has_share = |record: &Value| SHARE_OF_FIVE.contains(&record["replicas"].as_u64().unwrap_or(0));
        fixture.wait_for_host(host, "a fair share of the replicas", has_share).await?;
    }
    fixture.check_three_replicas_per_group().await
}

async fn remove_initial_hosts(fixture: &mut Fixture<'_>) -> Result<()> {
    // Like the other new hosts, the sixth host joins through the addresses of the founders (the initial hosts). Once
    // the founders are removed, no host's `--join` flag names a running host. The cluster must still be able to restart
    // later in the test.
    let founders = fixture.cluster.host_addresses()[..FOUNDERS.len()].join(",");
    let sixth = fixture.cluster.start_new_host(&["--join", &founders])?;
    fixture.cluster.wait_until_host_is_listed(sixth).await?;
    for founder in FOUNDERS {
        fixture.run_node_command("remove", founder).await?;
        fixture.wait_for_error_exit(founder).await?;
        says(&fixture.cluster.host_log(founder), &[REMOVED])?;
    }
    fixture.cluster.wait_until_replica_moves_finish().await?;
    fixture.check_three_replicas_per_group().await?;
    let metadata_hosts = fixture.metadata_hosts().await?;
    ensure!(metadata_hosts == SUCCESSORS, "the metadata group is on the hosts {metadata_hosts:?}");
    let listed = fixture.cluster.status()?;
    ensure!(listed.len() == SUCCESSORS.len(), "conclave status lists removed hosts: {listed:?}");
    // Removing a host that is already removed must succeed.
    fixture.run_node_command("remove", FOUNDERS[0]).await
}

async fn check_no_call_failed(fixture: &Fixture<'_>, workload: Workload) -> Result<()> {
    let recorder = workload.recorder();
    eventually("enough operations", || async {
        let missing = Demand::new(OPERATIONS).describe_operation_count_shortfalls(&recorder.tally());
        ensure!(missing.is_empty(), "{missing:?}");
        Ok(())
    })
    .await?;
    let history = workload.finish().await?;
    let found = violations(&history);
    ensure!(found.is_empty(), "{found:#?}");
    let tally = Tally::of(&history);
    for kind in Demand::KINDS {
        let unknown = tally.operations.get(kind).map_or(0, |outcomes| outcomes.unknown);
        ensure!(unknown == 0, "{unknown} calls of the kind {kind:?} failed: {:?}", tally.operations);
    }
    let account = fixture.writers.compare_and_fail_on_violation().await?;
    ensure!(account.unknown == 0 && account.refused == 0, "{} writes were refused; {account}", account.refused);
    Ok(())
}

async fn restart_without_initial_hosts(fixture: &mut Fixture<'_>) -> Result<()> {
    fixture.cluster.kill_hosts(&SUCCESSORS)?;
    for host in SUCCESSORS {
        fixture.cluster.start_host(host)?;
    }
    fixture.cluster.restart_gateway()?;
    fixture.write_to_all_shards().await?;
    fixture.writers.compare_and_fail_on_violation().await?;
    for founder in FOUNDERS {
        says(&fixture.start_host_expecting_error_exit(founder).await?, &[REMOVED])?;
    }
    Ok(())
}

/// Resumes a removed host and then a drained host, and waits until each has its share of the replicas again.
async fn resume_removed_and_drained_hosts(fixture: &mut Fixture<'_>) -> Result<()> {
    let removed = FOUNDERS[0];
    let [drained, drained_next, _] = SUCCESSORS;
    fixture.run_node_command("resume", removed).await?;
    fixture.cluster.start_host(removed)?;
    fixture.wait_until_host_has_replicas(removed).await?;
    drain_one_of_four_hosts(fixture, drained, removed).await?;
    fixture.run_node_command("resume", drained).await?;
    fixture.wait_until_host_has_replicas(drained).await?;
    drain_one_of_four_hosts(fixture, drained_next, drained).await
}

/// Drains `host`, so that its replicas move to the other three hosts. Each of those must then hold a replica of every
/// group, which this function checks for the host `remaining`.
async fn drain_one_of_four_hosts(fixture: &Fixture<'_>, host: usize, remaining: usize) -> Result<()> {
    fixture.run_node_command("drain", host).await?;
    fixture
        .wait_for_host(host, "a drained host without replicas", |record| {
            record["membership"] == "draining" && record["replicas"] == 0 && record["metadata"].is_null()
        })
        .await?;
    fixture
        .wait_for_host(remaining, "a host with a replica of every group", |record| {
            record["replicas"] == SHARDS && (record["metadata"] == "votes" || record["metadata"] == "leads")
        })
        .await?;
    fixture.cluster.wait_until_replica_moves_finish().await
}
