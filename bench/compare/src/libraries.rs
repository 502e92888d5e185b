//! Compares the workers of the client libraries with BullMQ and nats-py. All systems sync every write.
//!
//! Each system has a program that gets the arguments `ADDRESS JOBS CONCURRENCY`. It fills a queue, drains it with an
//! empty handler, and prints `{"seconds": …, "version": …}` for the draining.

pub mod puts;

use std::path::Path;

use anyhow::{Context, Result, ensure};
use conclave_bench::bench::Bench;
use conclave_bench::libraries::{install_python, install_typescript, node_command, run_program};
use conclave_bench::ratio::{Ratios, median};
use conclave_bench::report::{OURS, Row, Target};
use conclave_tests::cluster::free_address;
use conclave_workload::patience::eventually;

use crate::comparison::run_systems_alternately;
use crate::nats::{Fsync, Nats};
use crate::servers::{listens, start};

const JOBS: u32 = 30_000;
const CONCURRENCY: u32 = 64;
const ROUNDS: usize = 5;
/// Durability label of the result rows.
const FSYNC: &str = "always";
/// Environment variable that names the folder in which BullMQ is installed.
const BULLMQ: &str = "CONCLAVE_BULLMQ";
const GROUPS: [Group; 4] = [
    Group { name: "typescript", install: typescript, jobs: JOBS, target: Some(1.0) },
    Group { name: "python", install: python, jobs: JOBS, target: Some(1.0) },
    Group { name: "pool", install: |folder| pool(folder, 30), jobs: JOBS, target: Some(1.3) },
    Group { name: "sparse-pool", install: |folder| pool(folder, 1), jobs: 10_000, target: None },
];

struct Group {
    name: &'static str,
    /// Installs the group's programs in an empty folder.
    install: fn(&Path) -> Result<Pair>,
    jobs: u32,
    /// The ratio of the rates that Conclave should reach.
    target: Option<f64>,
}

/// The command lines of the two programs of one group.
struct Pair {
    ours: Vec<String>,
    theirs: Vec<String>,
    rival: Rival,
}

#[derive(Clone, Copy)]
enum Rival {
    /// On one Redis, without replication.
    BullMq,
    /// On a JetStream with three replicas.
    NatsPy,
}

struct Turn {
    rate: f64,
    version: String,
}

/// Measures the named groups or, if none is named, all.
pub async fn run(names: &[String]) -> Result<Vec<Row>> {
    let known = GROUPS.map(|group| group.name);
    for name in names {
        ensure!(known.contains(&name.as_str()), "there is no `{name}`; there are {}", known.join(", "));
    }
    let mut rows = Vec::new();
    for group in GROUPS {
        if names.is_empty() || names.iter().any(|name| name == group.name) {
            let folder = tempfile::tempdir()?;
            rows.extend(Box::pin(compare(&group, &(group.install)(folder.path())?)).await?);
        }
    }
    Ok(rows)
}

fn python(folder: &Path) -> Result<Pair> {
    let command = install_python(folder)?;
    Ok(Pair { ours: command("ours.py"), theirs: command("theirs.py"), rival: Rival::NatsPy })
}

fn typescript(folder: &Path) -> Result<Pair> {
    beside_bullmq(install_typescript(folder, "ours.mjs")?)
}

fn pool(folder: &Path, jobs_per_room: u32) -> Result<Pair> {
    beside_bullmq([install_typescript(folder, "pool.mjs")?, vec![jobs_per_room.to_string()]].concat())
}

fn beside_bullmq(ours: Vec<String>) -> Result<Pair> {
    let bullmq = std::env::var(BULLMQ).context("start this with `cargo xtask bench libraries`")?;
    Ok(Pair { ours, theirs: node_command("theirs.mjs", Path::new(&bullmq))?, rival: Rival::BullMq })
}

async fn compare(group: &Group, pair: &Pair) -> Result<Vec<Row>> {
    let rival = match pair.rival {
        Rival::BullMq => "bullmq",
        Rival::NatsPy => "nats-py",
    };
    let turn = async |system: &'static str| match pair.rival {
        _ if system == OURS => Box::pin(on_conclave(&pair.ours, group.jobs)).await,
        Rival::BullMq => Box::pin(on_redis(&pair.theirs, group.jobs)).await,
        Rival::NatsPy => Box::pin(on_jetstream(&pair.theirs, group.jobs)).await,
    };
    let all = run_systems_alternately(ROUNDS, &[OURS, rival], |system| system, turn).await?;
    let rates = |system: usize| Vec::from_iter(all[system].turns.iter().map(|turn| turn.rate));
    let version = |system: usize| all[system].turns.first().map(|turn| turn.version.clone()).unwrap_or_default();
    let config = format!("{}, {CONCURRENCY} handlers", group.name);
    let rate_row = |system: usize| {
        Row::new("jobs", &config, median(rates(system)), "jobs/s").of(all[system].system, &version(system), FSYNC)
    };
    let ratios = Ratios::of(rates(0), rates(1));
    let ratio = Row::new("jobs: rate, ours to theirs", &config, ratios.median(), "x").detail(ratios.each());
    let ratio = ratio.of(&format!("{OURS} to {rival}"), &format!("{} to {}", version(0), version(1)), FSYNC);
    Ok(vec![rate_row(0), rate_row(1), Row { target: group.target.map(Target::AtLeast), ..ratio }])
}

async fn on_conclave(program: &[String], jobs: u32) -> Result<Turn> {
    let bench = Bench::start_without_leader_balancing().await?;
    bench.cluster.wait_for_latest_feature_level().await?;
    bench.cluster.client_with_room("bench", "bench").await?;
    measure(program, jobs, &bench.cluster.address(), &bench.cluster.token("bench").await?).await
}

async fn on_redis(program: &[String], jobs: u32) -> Result<Turn> {
    let (folder, address) = (tempfile::tempdir()?, free_address()?);
    let (host, port) = address.rsplit_once(':').context("an address without a port")?;
    let data = folder.path().display().to_string();
    let mut command = vec!["redis-server", "--bind", host, "--port", port, "--dir", data.as_str()];
    command.extend(["--save", "", "--appendonly", "yes", "--appendfsync", "always"]);
    let _server = start("redis", &command, &[], folder.path())?;
    eventually("Redis", || async { listens(&address) }).await?;
    measure(program, jobs, &address, "").await
}

async fn on_jetstream(program: &[String], jobs: u32) -> Result<Turn> {
    let nats = Nats::start(Fsync::Always).await?;
    let leader = nats.stream("jobs").await?;
    measure(program, jobs, &nats.addresses[leader], "").await
}

async fn measure(program: &[String], jobs: u32, address: &str, token: &str) -> Result<Turn> {
    let result = run_program(program, &[address.to_owned(), jobs.to_string(), CONCURRENCY.to_string()], token).await?;
    let rate = f64::from(jobs) / result["seconds"].as_f64().context("the result has no `seconds`")?;
    println!("  {rate:.0} jobs/s");
    Ok(Turn { rate, version: result["version"].as_str().unwrap_or_default().to_owned() })
}
