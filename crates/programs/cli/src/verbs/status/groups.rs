//! Implements `conclave status --groups`, which lists the Raft groups that carry the shards.

use std::collections::BTreeSet;

use anyhow::Result;
use conclave_cluster::balance::{self, Health};
use conclave_cluster::{ClusterTable, MetaClient};
use conclave_types::{GroupId, ShardId};
use serde_json::{Value, json};

use crate::flags::Output;
use crate::verbs::print;

const COLUMNS: [&str; 8] = ["group", "shard_count", "bytes", "leader", "hosts", "passes_to", "isolated", "shards"];

pub async fn print_groups(hosts: &MetaClient, table: &ClusterTable, output: Output) -> Result<()> {
    let reports = balance::ask_hosts(hosts, table).await;
    let health = Health::new(table, &reports);
    print::records(
        output,
        &COLUMNS,
        &table.placements().map(|(group, _)| row(&health, group, output)).collect::<Vec<_>>(),
    )?;
    match balance::regrouping_advice(&health) {
        Some(advice) => eprintln!("notice: {advice}"),
        None if !table.grouping.regroups => {
            eprintln!("notice: the groups stay as they are until `conclave regroup start`")
        }
        None if balance::is_regrouping(&health) => eprintln!("notice: the cluster is regrouping"),
        None => {}
    }
    Ok(())
}

fn row(health: &Health<'_>, group: GroupId, output: Output) -> Vec<Value> {
    let (table, shards) = (health.table, health.table.shards_of(group));
    let hosts: Vec<&str> = table.members(group).map(|(_, node)| node.address.as_str()).collect();
    let (hosts, listed) = match output {
        Output::Table => (json!(hosts.join(",")), json!(ranges(&shards))),
        Output::Json => (json!(hosts), shards.iter().map(|shard| shard.0).collect()),
    };
    let running = table.grouping.reassignment_of(group).filter(|running| running.source == group);
    vec![
        json!(group.public_number()),
        json!(shards.len()),
        json!(health.report_of_leader(group).map(|report| report.shard_bytes.values().sum::<u64>())),
        json!(health.leader(group).and_then(|(leader, _)| table.node(leader.node)).map(|node| &node.address)),
        hosts,
        json!(running.map(|running| running.target.public_number())),
        json!(shards.len() == 1 && shards.iter().all(|shard| table.grouping.isolated.contains_key(shard))),
        listed,
    ]
}

fn ranges(shards: &BTreeSet<ShardId>) -> String {
    let numbers: Vec<u16> = shards.iter().map(|shard| shard.0).collect();
    let range = |run: &[u16]| match run {
        [first, .., last] => format!("{first}-{last}"),
        _ => run[0].to_string(),
    };
    numbers.chunk_by(|one, next| one + 1 == *next).map(range).collect::<Vec<_>>().join(",")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn neighbouring_shards_are_shown_as_ranges() {
        assert_eq!(ranges(&[0, 1, 2, 5, 7, 8].map(ShardId).into()), "0-2,5,7-8");
        assert_eq!(ranges(&BTreeSet::new()), "");
    }
}
