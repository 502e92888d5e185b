//! Measures how long writes pause while replicas move between hosts.
//!
//! A cluster grows from three hosts to five. Then each of the first three hosts is replaced by a new one. Each shard
//! has a [writer](crate::writers). [`watcher`] records when each move begins and ends, and [`pauses`] finds the longest
//! call during each move.
#![expect(clippy::print_stdout, reason = "the benchmark runs for minutes, and prints its progress")]

mod pauses;
mod timeline;
mod watcher;

use std::ops::Range;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use conclave_tests::cluster::Cluster;
use conclave_types::limits::MAX_SHARDS;
use conclave_workload::patience::POLL;
use tokio::time::{Instant, sleep, timeout};

use self::watcher::MoveWatcher;
use crate::RESULTS;
use crate::bench::HOSTS;
use crate::flags::parse_numbers;
use crate::report::Row;
use crate::writers::{GATEWAY_METRICS, Outcome, TICK, Writers};

/// Name of the plot's file in the results folder.
pub const PLOT: &str = "moves-latency.svg";
/// Default number of shards. With this many shards, a run has more than 100 replica moves.
const SHARDS: u32 = 32;
/// Default time between two calls of a writer whose shard is not moving.
const RESTING_MS: u32 = 100;
const WARM_UP: Duration = Duration::from_secs(2);
/// Length of each of the benchmark's two phases in which no replica moves.
const QUIET: Duration = Duration::from_secs(8);
/// Time limit for one phase.
const PHASE_WITHIN: Duration = Duration::from_secs(300);
/// Interval between two runs of `conclave status --moves`. Each run takes CPU time from the cluster.
const STATUS_EVERY: Duration = Duration::from_millis(500);

/// One thing that the operator does during the run.
#[derive(Debug, Clone, Copy)]
enum Step {
    /// Changes nothing, to measure the writers without moves.
    Wait,
    /// Adds two hosts.
    Grow,
    /// Adds a host, and then removes the host with this index.
    Replace(usize),
}

const STEPS: [(&str, Step); 6] = [
    ("quiet with 3 hosts", Step::Wait),
    ("grow to 5 hosts", Step::Grow),
    ("replace the first host", Step::Replace(0)),
    ("replace the second host", Step::Replace(1)),
    ("replace the third host", Step::Replace(2)),
    ("quiet with 5 hosts", Step::Wait),
];

/// Record of one step of the benchmark, with the times at which the step began and ended.
struct Phase {
    name: &'static str,
    step: Step,
    time: Range<Instant>,
    /// Number of replica moves that ended during this phase, including moves of the metadata group's replicas.
    moves: u64,
}

pub async fn run(arguments: &[String]) -> Result<Vec<Row>> {
    let mut shards = SHARDS;
    let mut resting_ms = RESTING_MS;
    parse_numbers(arguments, &mut [("--shards", &mut shards), ("--resting-ms", &mut resting_ms)])?;
    let shards = u16::try_from(shards).ok().filter(|shards| shards.is_power_of_two() && *shards <= MAX_SHARDS);
    let shards = shards.with_context(|| format!("--shards must be a power of two, at most {MAX_SHARDS}"))?;
    ensure!(resting_ms <= 1_000, "--resting-ms is at most 1000");
    let mut cluster = Cluster::start_with(HOSTS, shards, &[GATEWAY_METRICS]).await?;
    let rows = Box::pin(measure(&mut cluster, shards, Duration::from_millis(resting_ms.into()))).await;
    rows.inspect_err(|_| eprintln!("{}", cluster.last_lines(20)))
}

/// Runs all `STEPS` while writers send to the shards. `resting` is the time between two calls of a writer whose shard
/// is not moving.
async fn measure(cluster: &mut Cluster, shards: u16, resting: Duration) -> Result<Vec<Row>> {
    cluster.wait_until_replica_moves_finish().await?;
    let watcher = Arc::new(MoveWatcher::start(cluster).await?);
    let watched = watcher.clone();
    let pace = Arc::new(move |shard| if watched.is_moving(shard) { TICK } else { resting });
    let writers = Writers::start(cluster, shards, pace).await?;
    sleep(WARM_UP).await;
    let mut phases = Vec::new();
    for (name, step) in STEPS {
        println!("{name}");
        let began = Instant::now();
        let ended_before = watcher.ended_moves();
        let done = timeout(PHASE_WITHIN, perform(step, cluster, &watcher)).await;
        done.with_context(|| format!("{name}: not done within {PHASE_WITHIN:?}"))?.context(name)?;
        let moves = watcher.ended_moves() - ended_before;
        println!("  {:.1} s, {moves} moves", began.elapsed().as_secs_f64());
        phases.push(Phase { name, step, time: began..Instant::now(), moves });
    }
    println!("check the queues");
    let outcome = writers.stop_and_check(cluster).await?;
    cluster.wait_until_replica_moves_finish().await?;

    let config = format!("shards={shards},resting={}ms", resting.as_millis());
    let quiet = phases.iter().filter(|phase| matches!(phase.step, Step::Wait)).map(|phase| phase.time.clone());
    let mut rows = pauses::rows(&config, &watcher.shard_moves(), &quiet.collect::<Vec<_>>(), &outcome.calls)?;
    rows.extend(outcome.rows(&config));
    rows.extend(phases.iter().map(|phase| phase.row(&config, &outcome)));
    let plot = Path::new(RESULTS).join(PLOT);
    std::fs::write(&plot, timeline::svg(&phases, outcome.all_calls())?)?;
    println!("{}", plot.display());
    Ok(rows)
}

async fn perform(step: Step, cluster: &mut Cluster, watcher: &MoveWatcher) -> Result<()> {
    match step {
        Step::Wait => {
            sleep(QUIET).await;
            return Ok(());
        }
        Step::Grow => {
            cluster.add_host(&[]).await?;
            cluster.add_host(&[]).await?;
        }
        Step::Replace(host) => {
            cluster.add_host(&[]).await?;
            wait_for_last_move(cluster, watcher).await?;
            cluster.run_as_operator(&["node", "remove", cluster.host_address(host)]).await?;
            // A removed host exits by itself.
            while cluster.poll_host_exit_status(host)?.is_none() {
                sleep(POLL).await;
            }
        }
    }
    wait_for_last_move(cluster, watcher).await
}

/// Waits until every host has replicas, and no move is running or planned. Unlike
/// `Cluster::wait_until_replica_moves_finish`, this function spawns no process while moves are running. An extra
/// process would slow down the calls that the benchmark measures.
async fn wait_for_last_move(cluster: &Cluster, watcher: &MoveWatcher) -> Result<()> {
    loop {
        sleep(STATUS_EVERY).await;
        if watcher.is_idle_and_uses_all_hosts() && cluster.moves().await?.is_empty() {
            return Ok(());
        }
    }
}

impl Phase {
    fn row(&self, config: &str, outcome: &Outcome) -> Row {
        let seconds = (self.time.end - self.time.start).as_secs_f64();
        let calls = || outcome.all_calls().filter(|call| self.time.contains(&call.began));
        let rate = calls().count() as f64 / seconds / outcome.calls.len() as f64;
        let longest = calls().map(|call| call.took).max().unwrap_or_default().as_millis();
        let detail = format!("{} moves; {rate:.0} calls a second per writer; longest call {longest} ms", self.moves);
        Row::new(self.name, config, seconds, "s")
            .latency(&pauses::histogram(calls().map(|call| call.took)))
            .detail(detail)
    }
}
