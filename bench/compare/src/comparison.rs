//! Runs the rounds of a queue comparison and builds the result rows.

use std::time::Duration;

use anyhow::{Context, Result, bail};
use conclave_bench::probe::{Budget, Round, median};
use conclave_bench::ratio::Ratios;
use conclave_bench::report::{OURS, Row};

use crate::cluster::{Cluster, work};
use crate::nats::Nats;
use crate::ours::Ours;
use crate::rabbitmq::RabbitMq;
use crate::work::{System, WORKS, Work};

/// Default number of rounds; `CONCLAVE_BENCH_ROUNDS` overrides it.
pub const ROUNDS: usize = 5;
/// Number of times that each of the two compared builds runs each workload in one round. Every round starts new
/// clusters.
const PAIRS_PER_ROUND: usize = 7;
/// Time limit for one run of one benchmarked system; a system that exceeds it counts as hung.
pub const TURN_TIMEOUT: Duration = Duration::from_secs(10 * 60);

/// Results of one benchmarked system, one element for each round of the comparison.
pub struct Turns<S, T> {
    pub system: S,
    pub turns: Vec<T>,
}

/// Results of one system: for each round, one result per workload.
type Works = Turns<System, Vec<Round>>;

pub fn rounds(usual: usize) -> Result<usize> {
    match std::env::var("CONCLAVE_BENCH_ROUNDS") {
        Ok(rounds) => match rounds.parse() {
            Ok(rounds) if rounds > 0 => Ok(rounds),
            _ => bail!("CONCLAVE_BENCH_ROUNDS is no number of rounds"),
        },
        Err(_) => Ok(usual),
    }
}

/// Runs all systems one after the other, and repeats that for several rounds. The number of rounds is
/// `CONCLAVE_BENCH_ROUNDS`, or `usual` if that variable is unset.
pub async fn run_systems_alternately<S: Copy, T>(
    usual: usize,
    order: &[S],
    name: impl Fn(S) -> &'static str,
    turn: impl AsyncFn(S) -> Result<T>,
) -> Result<Vec<Turns<S, T>>> {
    alternate(usual, TURN_TIMEOUT, order, name, turn).await
}

/// Like [`run_systems_alternately`], with another time limit for a turn.
pub async fn alternate<S: Copy, T>(
    usual: usize,
    time_limit: Duration,
    order: &[S],
    name: impl Fn(S) -> &'static str,
    turn: impl AsyncFn(S) -> Result<T>,
) -> Result<Vec<Turns<S, T>>> {
    let mut all: Vec<Turns<S, T>> = order.iter().map(|system| Turns { system: *system, turns: Vec::new() }).collect();
    let rounds = rounds(usual)?;
    for round in 1..=rounds {
        for turns in &mut all {
            let name = name(turns.system);
            println!("round {round} of {rounds}: {name}");
            let turn = tokio::time::timeout(time_limit, turn(turns.system)).await;
            turns.turns.push(turn.with_context(|| format!("{name} does not end its turn"))?.context(name)?);
        }
    }
    Ok(all)
}

/// Measures Conclave and the other systems in `peers`. Each round runs the first of `peers`, then Conclave, then the
/// remaining `peers`.
pub async fn run(peers: &[System]) -> Result<Vec<Row>> {
    let mut order = peers.to_vec();
    order.insert(1.min(order.len()), System::Ours);
    let all = run_systems_alternately(ROUNDS, &order, System::name, turn).await?;
    let (ours, peers): (Vec<_>, Vec<_>) = all.into_iter().partition(|turns| turns.system == System::Ours);
    Ok(rows(&ours[0], &peers))
}

/// Measures this build and an earlier build. The machine's speed drifts by more than 5% between two rounds, so
/// measuring each build in its own round would hide a difference of that size. A cluster of each build therefore runs
/// at the same time, and each workload alternates between the two in many short measurements.
pub async fn compare_with_earlier_build() -> Result<Vec<Row>> {
    let mut results = [System::Ours, System::Before].map(|system| Works { system, turns: Vec::new() });
    let rounds = rounds(ROUNDS)?;
    for round in 1..=rounds {
        println!("round {round} of {rounds}: both builds");
        let clusters = [Ours::start().await?, Ours::before().await?];
        for pair in 0..PAIRS_PER_ROUND {
            let mut measured = [Vec::new(), Vec::new()];
            // Alternate which build runs first. The build that runs second is at a disadvantage, because the first
            // one's compactions may still be running.
            let order = if (round + pair) % 2 == 0 { [0, 1] } else { [1, 0] };
            for (one, build) in WORKS.into_iter().flat_map(|one| order.map(|build| (one, build))) {
                let suffix = format!("-{pair}");
                let turn = tokio::time::timeout(TURN_TIMEOUT, work(&clusters[build], one, &suffix)).await;
                let name = results[build].system.name();
                measured[build].push(turn.with_context(|| format!("{name} does not end its turn"))?.context(name)?);
            }
            results.iter_mut().zip(measured).for_each(|(results, measured)| results.turns.push(measured));
        }
    }
    Ok(rows(&results[0], &results[1..]))
}

fn rows(ours: &Works, peers: &[Works]) -> Vec<Row> {
    let mut rows = Vec::new();
    for peer in peers {
        rows.extend(WORKS.iter().enumerate().map(|(place, work)| ratio(place, *work, ours, peer)));
    }
    for (place, work) in WORKS.into_iter().enumerate() {
        rows.extend([ours].into_iter().chain(peers).flat_map(|turns| figures(place, work, turns)));
    }
    rows
}

async fn turn(system: System) -> Result<Vec<Round>> {
    match system {
        System::Ours => works(Ours::start().await?).await,
        System::Before => works(Ours::before().await?).await,
        System::Nats(fsync) => works(Nats::start(fsync).await?).await,
        System::RabbitMq => works(RabbitMq::start().await?).await,
    }
}

async fn works(cluster: impl Cluster) -> Result<Vec<Round>> {
    let mut rounds = Vec::with_capacity(WORKS.len());
    for one in WORKS {
        rounds.push(work(&cluster, one, "").await.with_context(|| format!("{}, {}", one.title(), one.config()))?);
    }
    Ok(rounds)
}

impl Works {
    fn rounds(&self, place: usize) -> impl Iterator<Item = &Round> {
        self.turns.iter().map(move |turn| &turn[place])
    }

    /// Returns the largest share of the machine's CPU that unrelated processes used in any round, in percent.
    fn disturbance(&self, place: usize) -> f64 {
        self.rounds(place).map(|round| round.used.others * 100.0).fold(0.0, f64::max)
    }
}

/// Builds the result row that compares Conclave with another system on one workload. The row holds the ratio of their
/// results, and the target for that ratio if there is one.
fn ratio(place: usize, work: Work, ours: &Works, peer: &Works) -> Row {
    let (what, ratios) = if work.has_one_send_in_flight() {
        ("p50", Ratios::of(ours.rounds(place).map(p50_ms), peer.rounds(place).map(p50_ms)))
    } else {
        ("rate", Ratios::of(ours.rounds(place).map(Round::rate), peer.rounds(place).map(Round::rate)))
    };
    let others = ours.disturbance(place).max(peer.disturbance(place));
    let row = ratio_row(&format!("{}: {what}", work.title()), &work.config(), &ratios, others, peer.system);
    match work.gate(peer.system) {
        Some(gate) => row.target(gate),
        None => row,
    }
}

/// Builds a row that compares Conclave with another system. `others` is the CPU share of unrelated processes, in
/// percent.
pub fn ratio_row(figure: &str, config: &str, ratios: &Ratios, others: f64, peer: System) -> Row {
    let detail = format!("{}; others took up to {others:.0}% of the machine", ratios.each());
    let versions = format!("{} to {}", System::Ours.version(), peer.version());
    let fsync = format!("{} to {}", System::Ours.fsync(), peer.fsync());
    let row = Row::new(&format!("{figure}, ours to theirs"), config, ratios.median(), "x").detail(detail);
    row.of(&format!("{OURS} to {}", peer.name()), &versions, &fsync)
}

fn p50_ms(round: &Round) -> f64 {
    round.latency_us.value_at_quantile(0.5) as f64 / 1e3
}

/// Builds the result rows for the throughput and resource usage of one system under one workload. Uses the round with
/// the median rate.
fn figures(place: usize, work: Work, turns: &Works) -> Vec<Row> {
    let (title, config) = (work.title(), work.config());
    let rates: Vec<_> = turns.rounds(place).map(|round| format!("{:.0}", round.rate())).collect();
    let round = median(turns.rounds(place).cloned().collect());
    let detail = format!(
        "{}; {} items; rounds {}; others took up to {:.0}% of the machine",
        work.remark(turns.system),
        round.used.operations,
        rates.join(" "),
        turns.disturbance(place)
    );
    let mut rows = vec![Row::new(title, &config, round.rate(), "op/s").latency(&round.latency_us).detail(detail)];
    if work.has_one_send_in_flight() {
        rows.push(Row::new(&format!("{title}: p50"), &config, p50_ms(&round), "ms"));
    }
    rows.extend(round.cpu_cost_rows(title, &config, &Budget::default()));
    rows.extend(round.disk_cost_rows(title, &config));
    if matches!(turns.system, System::Ours | System::Before) {
        rows.extend(round.storage_cost_rows(title, &config, &Budget::default()));
    }
    let (name, version, fsync) = (turns.system.name(), turns.system.version(), turns.system.fsync());
    rows.into_iter().map(|row| row.of(name, &version, fsync)).collect()
}
