//! Measures commits: their cost compared with single writes ([`cost`]), and their effect on people who are typing in a
//! document ([`typing`]).

mod cost;
mod cost_rows;
mod typing;
mod writer;

use anyhow::{Result, ensure};

use crate::bench::Bench;
use crate::report::Row;

/// Names by which the command line selects workloads.
const GROUPS: [&str; 2] = ["cost", "typing"];

/// Runs the named groups of workloads on a new cluster, or all groups if `groups` is empty.
pub async fn run(groups: &[String]) -> Result<Vec<Row>> {
    for group in groups {
        ensure!(GROUPS.contains(&group.as_str()), "there is no group `{group}`; the groups are {}", GROUPS.join(", "));
    }
    let is_selected = |name: &str| groups.is_empty() || groups.iter().any(|group| group == name);
    let bench = Bench::start().await?;
    bench.cluster.wait_for_latest_feature_level().await?;
    let mut rows = Vec::new();
    // The `typing` benchmarks run first, because the `cost` benchmarks cause RocksDB compactions that would raise the
    // typing latencies.
    if is_selected("typing") {
        rows.extend(typing::run(&bench).await?);
    }
    if is_selected("cost") {
        rows.extend(cost_rows::build(&cost::measure(&bench).await?));
    }
    Ok(rows)
}
