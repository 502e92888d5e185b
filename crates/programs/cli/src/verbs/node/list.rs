//! Implements `conclave node list`, which shows the hosts as the cluster table records them.

use anyhow::Result;
use conclave_cluster::{ClusterTable, Node, NodeState};
use serde_json::{Value, json};

use crate::flags::{OperatorFlags, Output};
use crate::verbs::operator::{start_operator_client, table};
use crate::verbs::print;

const COLUMNS: [&str; 4] = ["host", "zone", "membership", "node"];

pub async fn print_nodes(operator: &OperatorFlags, with_removed: bool, output: Output) -> Result<()> {
    let client = start_operator_client(operator)?;
    let table = table(&client).await?;
    client.shutdown().await;
    print::records(output, &COLUMNS, &rows(&table, with_removed))
}

pub(super) fn rows(table: &ClusterTable, with_removed: bool) -> Vec<Vec<Value>> {
    let mut nodes: Vec<&Node> =
        table.nodes.values().filter(|node| with_removed || node.state != NodeState::Gone).collect();
    nodes.sort_by_key(|node| &node.address);
    let row = |node: &Node| {
        vec![json!(node.address), json!(zone(node)), json!(membership(table, node)), json!(node.node.to_string())]
    };
    nodes.into_iter().map(row).collect()
}

/// Returns a host's zone, or `None` if the host has no zone.
pub fn zone(node: &Node) -> Option<&str> {
    Some(node.zone.as_str()).filter(|zone| !zone.is_empty())
}

/// Returns a host's state in the cluster: `up`, `lost`, `draining` or `removed`. A host that is lost while it is being
/// drained is shown as `draining`, because it would get no replicas even if it came back.
pub fn membership(table: &ClusterTable, node: &Node) -> &'static str {
    match node.state {
        NodeState::Gone => "removed",
        NodeState::Draining => "draining",
        NodeState::Joining | NodeState::Up if table.moves.lost.contains(&node.node) => "lost",
        NodeState::Joining | NodeState::Up => "up",
    }
}
