//! Waits until draining hosts hold no replicas, and prints the progress on standard error.

use std::time::Duration;

use anyhow::{Result, bail};
use conclave_cluster::balance::{self, Progress};
use conclave_cluster::{ClusterTable, Node, NodeState, TableRevision};

use super::newest_table;
use crate::verbs::operator::OperatorClient;

/// Pause between two progress reports. Each report costs one call to every host.
const REPORT_INTERVAL: Duration = Duration::from_secs(1);

/// Waits until `nodes` hold no replicas. `draining_since` is a table revision in which all of them are draining.
pub async fn wait_until_nodes_are_empty(
    client: &OperatorClient,
    nodes: &[&Node],
    draining_since: TableRevision,
) -> Result<()> {
    // Print the progress reports concurrently with the wait, so that they cannot delay it. A report takes seconds if a
    // host does not answer.
    tokio::select! {
        done = wait_until_table_shows_drained(client, nodes, draining_since) => done,
        failed = print_progress_forever(client, nodes) => failed,
    }
}

async fn wait_until_table_shows_drained(
    client: &OperatorClient,
    nodes: &[&Node],
    draining_since: TableRevision,
) -> Result<()> {
    let mut tables = client.table();
    loop {
        let table = tables.borrow_and_update().clone();
        if let Some(table) = table.filter(|table| table.revision >= draining_since)
            && nodes_hold_no_replicas(&table, nodes)?
        {
            return Ok(());
        }
        tables.changed().await?;
    }
}

/// True if none of `nodes` holds a replica. Fails if another command has cancelled the draining of one of them, because
/// that node would never become empty.
pub(super) fn nodes_hold_no_replicas(table: &ClusterTable, nodes: &[&Node]) -> Result<bool> {
    let mut entries = nodes.iter().filter_map(|node| table.node(node.node));
    if let Some(resumed) = entries.find(|node| matches!(node.state, NodeState::Joining | NodeState::Up)) {
        bail!("{} is no longer draining: another command has resumed it", resumed.address);
    }
    Ok(nodes.iter().all(|node| table.replicas_held_by(node.node) == 0))
}

/// Prints a line whenever the progress has changed. Returns only with an error.
async fn print_progress_forever(client: &OperatorClient, nodes: &[&Node]) -> Result<()> {
    let hosts = client.meta_client();
    let mut printed = String::new();
    loop {
        let table = newest_table(client)?;
        let reports = balance::ask_hosts(&hosts, &table).await;
        let line = match reports.is_empty() {
            true => "no host answers; still waiting".to_owned(),
            false => progress_line(&table, nodes, &balance::progress(&table, &reports)),
        };
        if line != printed {
            eprintln!("{line}");
            printed = line;
        }
        tokio::time::sleep(REPORT_INTERVAL).await;
    }
}

pub(super) fn progress_line(table: &ClusterTable, nodes: &[&Node], progress: &Progress) -> String {
    let left: Vec<String> =
        nodes.iter().map(|node| format!("{} on {}", table.replicas_held_by(node.node), node.address)).collect();
    let paused = progress.paused.as_ref().map(|reason| format!("; moves are paused: {reason}")).unwrap_or_default();
    format!("replicas left: {}; moves running: {}{paused}", left.join(", "), progress.running.len())
}
