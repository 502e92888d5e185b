//! Counts what an operation over 1,000 rooms costs the servers. It runs the test build, which has the counters.
//!
//! Counts repeat where times do not, so they show the effect of a change on a busy machine too.

mod libraries;
mod loads;
mod meter;

use anyhow::{Context, Result, ensure};
use conclave_faults::COUNTS;
use conclave_tests::cluster::Cluster;
use conclave_tests::neighbours::Tenant;
use conclave_workload::patience::eventually;

use self::libraries::{Library, Program};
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

const LIBRARIES: [(&str, Library); 2] = [("python-put", Library::Python), ("typescript-put", Library::TypeScript)];

/// Upper bounds for a bundled call, by any library.
const BUNDLED_TARGETS: [(Cost, f64); 3] =
    [(Cost::GatewayFrames, 0.8), (Cost::GatewayTasks, 0.2), (Cost::GatewayAllocations, 12.0)];

/// Upper bounds for one operation.
const TARGETS: [(&str, Cost, f64); 9] = [
    ("jobs", Cost::Entries, 0.07),
    ("lone-jobs", Cost::Gets, 20.0),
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
    let known = [&LOADS.map(|(name, _)| name)[..], &LIBRARIES.map(|(name, _)| name)].concat();
    ensure!(names.iter().all(|name| known.contains(&name.as_str())), "the loads are {}", known.join(", "));
    let cluster = Cluster::start_with(HOSTS, SHARDS, &[(COUNTS, "1")]).await?;
    let bench = Bench::on(cluster).await?;
    let tenant = Box::pin(Tenant::create(&bench.cluster, "shop", ROOMS)).await?;
    eventually("settled groups", || bench.cluster.check_groups_are_settled()).await?;
    let is_chosen = |name: &str| names.is_empty() || names.iter().any(|one| one == name);
    let mut rows = Vec::new();
    for (name, load) in LOADS.into_iter().filter(|(name, _)| is_chosen(name)) {
        let prepared = Box::pin(load.prepare(&bench.cluster, &tenant)).await?;
        let targets = TARGETS.iter().filter(|target| target.0 == name).map(|target| (target.1, target.2));
        let targets = if load == Load::BundledPut { BUNDLED_TARGETS.to_vec() } else { targets.collect() };
        rows.extend(count(&bench, name, &targets, Box::pin(prepared.run())).await?);
    }
    for (name, library) in LIBRARIES.into_iter().filter(|(name, _)| is_chosen(name)) {
        let (program, address) = (Program::install(library)?, bench.cluster.address());
        program.run(&address, &tenant.key).await.context("warming up")?;
        rows.extend(count(&bench, name, &BUNDLED_TARGETS, program.run(&address, &tenant.key)).await?);
    }
    Ok(rows)
}

/// `work` returns its number of operations.
async fn count(
    bench: &Bench,
    load: &str,
    targets: &[(Cost, f64)],
    work: impl Future<Output = Result<usize>>,
) -> Result<Vec<Row>> {
    let before = Reading::take(bench).await?;
    let operations = work.await? as f64;
    let after = Reading::take(bench).await?;
    let row = |cost: Cost| {
        let target = targets.iter().find(|target| target.0 == cost).map(|target| Target::AtMost(target.1));
        Row { target, ..Row::new(cost.title(), load, after.since(&before, cost) / operations, "/op") }
    };
    Ok(Cost::ALL.map(row).into())
}
