//! Implements `conclave status --moves`, which lists the replicas that are moving between hosts or waiting to move.

use anyhow::Result;
use conclave_cluster::balance::{self, Health, Progress};
use conclave_cluster::{ClusterTable, MetaClient};
use conclave_types::{GroupId, NodeUuid};
use serde_json::{Value, json};

use crate::flags::Output;
use crate::verbs::print;

/// `group` has always been the number of a shard, so a move has a row for each shard that its group carries.
const COLUMNS: [&str; 6] = ["group", "from", "to", "step", "entries_behind", "carried_by"];

pub async fn print_moves(hosts: &MetaClient, table: &ClusterTable, output: Output) -> Result<()> {
    let reports = balance::ask_hosts(hosts, table).await;
    let progress = balance::progress(table, &reports);
    print::records(output, &COLUMNS, &rows(table, &progress))?;
    if let Some(reason) = &progress.paused {
        eprintln!("notice: moves are paused: {reason}");
    }
    super::disks::print_notices(table, &balance::shortages(&Health::new(table, &reports)));
    Ok(())
}

/// Returns the rows of the running moves, and then those of the moves that have not begun.
fn rows(table: &ClusterTable, progress: &Progress) -> Vec<Vec<Value>> {
    let address = |node: Option<NodeUuid>| json!(node.and_then(|node| table.node(node)).map(|node| &node.address));
    let row = |group: GroupId, from, to, step: &str, entries_behind: Option<u64>| {
        let row = |name, carrier| vec![name, address(from), address(to), json!(step), json!(entries_behind), carrier];
        match group {
            GroupId::META => vec![row(json!("metadata"), Value::Null)],
            _ => table.shards_of(group).iter().map(|shard| row(json!(shard.0), json!(group.public_number()))).collect(),
        }
    };
    let running = progress
        .running
        .iter()
        .map(|running| row(running.group, running.from, running.to, &running.step.to_string(), running.entries_behind));
    let step = if progress.paused.is_some() { "paused" } else { "waiting" };
    let waiting = progress.waiting.iter().map(|waiting| row(waiting.group, waiting.from, waiting.to, step, None));
    running.chain(waiting).flatten().collect()
}

#[cfg(test)]
mod tests {
    use conclave_cluster::balance::{MoveProgress, MoveStep, PendingReplicaMove};
    use conclave_types::ShardId;

    use super::*;
    use crate::verbs::node::tests::{cluster_table_with_hosts, id};

    #[test]
    fn rows_show_running_moves_first_and_then_waiting_or_paused_moves() {
        let table = cluster_table_with_hosts(&["a:1", "b:1", "c:1", "d:1"]);
        let running = MoveProgress {
            group: ShardId(0).single_group(),
            from: Some(id(1)),
            to: Some(id(4)),
            step: MoveStep::CatchingUp,
            entries_behind: Some(7),
        };
        let waiting = PendingReplicaMove { group: GroupId::META, from: None, to: Some(id(4)) };
        let mut progress = Progress { running: vec![running], waiting: vec![waiting], paused: None };
        let expected =
            json!([[0, "a:1", "d:1", "catching up", 7, 0], ["metadata", null, "d:1", "waiting", null, null]]);
        assert_eq!(json!(rows(&table, &progress)), expected);
        progress.paused = Some("a host is away".to_owned());
        assert_eq!(rows(&table, &progress)[1][3], "paused");
    }
}
