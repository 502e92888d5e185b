//! Counts what an operation over 1,000 rooms costs the servers. It runs the test build, which has the counters.
//!
//! Counts repeat where times do not, so they show the effect of a change on a busy machine too.

mod loads;
mod meter;

use anyhow::{Result, ensure};
use conclave_faults::COUNTS;
use conclave_tests::cluster::Cluster;
use conclave_tests::neighbours::Tenant;
use conclave_workload::patience::eventually;

use self::loads::{Load, ROOMS};
use self::meter::{Cost, Reading};
use crate::bench::{Bench, HOSTS, SHARDS};
use crate::report::{Row, Target};

const LOADS: [(&str, Load); 8] = [
    ("put", Load::Put),
    ("send", Load::Send),
    ("bundled-put", Load::BundledPut),
    ("session-send", Load::SessionSend),
    ("update", Load::DocumentUpdate),
    ("jobs", Load::Jobs { per_room: 15 }),
    ("lone-jobs", Load::Jobs { per_room: 1 }),
    ("lone-put", Load::LonePut),
];

/// Upper bounds for one operation.
const TARGETS: [(&str, Cost, f64); 11] = [
    ("jobs", Cost::Entries, 0.07),
    ("lone-jobs", Cost::Gets, 20.0),
    ("bundled-put", Cost::GatewayTasks, 0.2),
    ("bundled-put", Cost::GatewayAllocations, 12.0),
    ("send", Cost::Gets, 0.4),
    ("send", Cost::HostAllocations, 80.0),
    ("lone-put", Cost::Polls, 60.0),
    ("session-send", Cost::SocketCalls, 1.5),
    ("session-send", Cost::Polls, 12.0),
    ("update", Cost::SocketCalls, 3.2),
    ("update", Cost::Polls, 16.0),
];

/// Runs the named loads, or all.
pub async fn run(names: &[String]) -> Result<Vec<Row>> {
    let known = LOADS.map(|(name, _)| name);
    ensure!(names.iter().all(|name| known.contains(&name.as_str())), "the loads are {}", known.join(", "));
    let cluster = Cluster::start_with(HOSTS, SHARDS, &[(COUNTS, "1")]).await?;
    let bench = Bench::on(cluster).await?;
    let tenant = Box::pin(Tenant::create(&bench.cluster, "shop", ROOMS)).await?;
    eventually("settled groups", || bench.cluster.check_groups_are_settled()).await?;
    let mut rows = Vec::new();
    for (name, load) in LOADS.into_iter().filter(|(name, _)| names.is_empty() || names.iter().any(|one| one == name)) {
        let prepared = Box::pin(load.prepare(&bench.cluster, &tenant)).await?;
        let before = Reading::take(&bench).await?;
        let operations = Box::pin(prepared.run()).await?;
        let after = Reading::take(&bench).await?;
        rows.extend(Cost::ALL.map(|cost| row(name, cost, after.since(&before, cost) / operations as f64)));
    }
    Ok(rows)
}

fn row(load: &str, cost: Cost, value: f64) -> Row {
    let target = TARGETS.iter().find(|target| (target.0, target.1) == (load, cost));
    Row { target: target.map(|target| Target::AtMost(target.2)), ..Row::new(cost.title(), load, value, "/op") }
}
