//! Tests an operator's mistakes: hosts that must not join, and commands that must be refused.

use std::path::Path;

use anyhow::{Context, Result, ensure};
use conclave_tests::claims::says;
use conclave_tests::cluster::{CLUSTER_TOKEN, Cluster, binary, free_address};
use conclave_tests::process::{Launch, Process};
use conclave_workload::patience::eventually;

use crate::hosts::fixture::with_cluster;

const SHARDS: u16 = 2;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn misconfigured_hosts_and_invalid_node_commands_are_refused_and_change_nothing() -> Result<()> {
    with_cluster(3, SHARDS, &[], async |fixture| {
        let cluster = &*fixture.cluster;
        let before = cluster.table().await?;
        check_foreign_cluster_token_refused(cluster).await.context("a host with another token")?;
        check_folder_of_other_cluster_is_refused(cluster).await.context("a host with another cluster's folder")?;
        check_duplicate_address_is_refused(cluster).await.context("two hosts with one name")?;
        check_node_commands_are_refused(cluster).await?;
        let after = cluster.table().await?;
        ensure!(after.nodes == before.nodes, "the nodes {:?} have become {:?}", before.nodes, after.nodes);
        cluster.wait_until_replica_moves_finish().await
    })
    .await
}

async fn check_foreign_cluster_token_refused(cluster: &Cluster) -> Result<()> {
    let data = cluster.folder().join("other-token");
    let host = start_untracked_joining_host(cluster, &data, &["--cluster-token", "the-token-of-another-test-cluster"])?;
    eventually("a refusal of the token", || async { says(&host.log(), &["another cluster token"]) }).await
}

async fn check_folder_of_other_cluster_is_refused(cluster: &Cluster) -> Result<()> {
    let mut other = Cluster::start(1, 1).await?;
    other.wait_for_latest_feature_level().await?;
    let joined = other.add_host(&[]).await?;
    other.kill_hosts(&[0, joined])?;
    let mut host =
        start_untracked_joining_host(cluster, &other.data_folder(joined), &["--cluster-token", CLUSTER_TOKEN])?;
    says(&host.refused().await?, &["belongs to cluster", "not to cluster"])
}

async fn check_duplicate_address_is_refused(cluster: &Cluster) -> Result<()> {
    let name = cluster.host_address(1);
    let data = cluster.folder().join("same-name");
    let mut host =
        start_untracked_joining_host(cluster, &data, &["--cluster-token", CLUSTER_TOKEN, "--advertise", name])?;
    says(&host.refused().await?, &[name, "is already in use by a running host"])
}

async fn check_node_commands_are_refused(cluster: &Cluster) -> Result<()> {
    const UNKNOWN: &str = "no-such-host";
    let refusal = async |verb: &str, node: &str| {
        let error = cluster.run_as_operator(&["node", verb, node]).await.err();
        let error = error.with_context(|| format!("conclave node {verb} {node} has succeeded"))?.to_string();
        // The error begins with the command line, which always names the node. Strip the command line, so that the
        // checks see only the command's output.
        anyhow::Ok(error.split_once(": ").context("an error without output")?.1.to_owned())
    };
    for verb in ["drain", "remove"] {
        says(&refusal(verb, cluster.host_address(0)).await?, &["too few hosts"])?;
    }
    for verb in ["drain", "remove", "resume"] {
        says(&refusal(verb, UNKNOWN).await?, &[UNKNOWN])?;
    }
    cluster.run_as_operator(&["node", "remove", "--if-known", UNKNOWN]).await.map(drop)
}

/// Starts a host that tries to join `cluster`. The test cluster does not track the host, so that operator commands
/// never ask that host.
fn start_untracked_joining_host(cluster: &Cluster, data: &Path, flags: &[&str]) -> Result<Process> {
    let (program, data) = (binary()?.display().to_string(), data.display().to_string());
    let (address, hosts) = (free_address()?, cluster.running_host_addresses());
    let common = [&program, "host", "--listen", &address, "--data", &data, "--join", &hosts];
    let command = common.iter().chain(flags).map(|word| (*word).to_owned()).collect();
    let log = cluster.folder().join(format!("wrong-host-{address}.log"));
    let mut host = Process::new(format!("host at {address}"), Launch { command, environment: Vec::new() }, log);
    host.start()?;
    Ok(host)
}
