//! Checks that every shard has all its replicas, and that the rooms still hold all test data that was written earlier.

use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use serde_json::Value;

use super::cluster::Cluster;

/// Number of shards of the tested cluster.
pub const SHARDS: u64 = 8;
/// Number of rooms that the checks write to. With four rooms per shard, nearly every shard has some.
const ROOMS: u64 = 4 * SHARDS;
const REPLICAS: u64 = 3;
/// Time within which a condition must become true.
const PATIENCE: Duration = Duration::from_secs(4 * 60);
const RETRY_AFTER: Duration = Duration::from_secs(2);

/// Repeats `attempt` until it succeeds. Returns its last error if the time runs out.
#[expect(clippy::disallowed_methods, reason = "the only way to watch another system's commands is to repeat them")]
pub fn eventually<T>(mut attempt: impl FnMut() -> Result<T>) -> Result<T> {
    let deadline = Instant::now() + PATIENCE;
    loop {
        match attempt() {
            // Poll, because the checks are commands that report only the present state and cannot wait for a change.
            Err(_) if Instant::now() < deadline => std::thread::sleep(RETRY_AFTER),
            result => return result,
        }
    }
}

/// Returns the records that `conclave status` prints with these flags.
pub fn status(cluster: &Cluster, flags: &str) -> Result<Vec<Value>> {
    let output = cluster.output(&format!(
        "kubectl --namespace rooms exec conclave-host-0 -c host -- conclave status {flags} --output json"
    ))?;
    serde_json::from_str(&output).with_context(|| format!("conclave status {flags} printed {output}"))
}

/// Waits until the cluster has exactly `hosts` ready hosts, no replica is moving, and every shard has all its replicas.
pub fn wait_until_fully_replicated(cluster: &Cluster, hosts: usize) -> Result<()> {
    eventually(|| {
        let ready = "kubectl --namespace rooms get statefulset conclave-host --output jsonpath={.status.readyReplicas}";
        ensure!(cluster.output(ready)? == hosts.to_string(), "the StatefulSet does not have {hosts} ready pods");
        let listed = status(cluster, "")?;
        ensure!(listed.len() == hosts, "the cluster does not have {hosts} hosts: {listed:?}");
        for host in &listed {
            let serves = host["state"] == "serving" && host["membership"] == "up" && host["replicas"] != 0;
            ensure!(serves, "a host serves no shards: {host}");
        }
        let moves = status(cluster, "--moves")?;
        ensure!(moves.is_empty(), "replicas are still moving: {moves:?}");
        for shard in status(cluster, "--shards")? {
            let is_whole = shard["voters"] == REPLICAS && shard["caught_up"] == REPLICAS && shard["learners"] == 0;
            ensure!(is_whole, "a shard is not whole: {shard}");
        }
        Ok(())
    })?;
    println!("  checked: {hosts} hosts, and all shards are whole");
    Ok(())
}

/// Creates the rooms that [`check_messages_and_post_another`] uses.
pub fn create_rooms(cluster: &Cluster) -> Result<()> {
    cluster.run("kubectl --namespace rooms rollout status deployment/conclave-gateway")?;
    run_command_in_each_room(cluster, "conclave rooms create $room")?;
    store_write_count_annotation(cluster, 0)
}

/// Checks that every room still has the messages that earlier calls of this function posted, and then posts one more
/// message to every room.
pub fn check_messages_and_post_another(cluster: &Cluster) -> Result<()> {
    let recorded = cluster.output("kubectl get namespace rooms --output jsonpath={.metadata.annotations.writes}")?;
    let writes: u64 = recorded.parse().context("the step `install` has not run in this cluster")?;
    // `eventually` retries only if the command fails. If the command succeeds but its output lacks a message, the check
    // fails at once.
    let messages =
        eventually(|| run_command_in_each_room(cluster, "conclave room messaging follow $room --until-live"))?;
    for room in 1..=ROOMS {
        for write in 0..writes {
            let text = format!("write-{write}-to-room-{room}-end");
            ensure!(messages.contains(&text), "the acknowledged message {text} is lost");
        }
    }
    let post = format!("conclave room messaging post $room --text write-{writes}-to-$room-end");
    eventually(|| run_command_in_each_room(cluster, &post))?;
    println!("  checked: {} earlier messages are there, and {ROOMS} rooms accept writes", writes * ROOMS);
    store_write_count_annotation(cluster, writes + 1)
}

/// Saves `writes`, the number of messages that were written to each room, in an annotation of the Kubernetes namespace.
/// A later run with `--steps` reads the number from there.
fn store_write_count_annotation(cluster: &Cluster, writes: u64) -> Result<()> {
    cluster.output(&format!("kubectl annotate --overwrite namespace rooms writes={writes}")).map(drop)
}

/// Runs a shell command in a gateway's pod, once for each test room. The command gets the room's name in `$room`.
fn run_command_in_each_room(cluster: &Cluster, command: &str) -> Result<String> {
    cluster.output(&format!(
        "timeout 60 kubectl --namespace rooms exec deployment/conclave-gateway -- sh -euc '
            CONCLAVE_TOKEN=$(conclave token create --name kube)
            export CONCLAVE_TOKEN
            for room in $(seq --format room-%g {ROOMS}); do {command}; done'"
    ))
}
