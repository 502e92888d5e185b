//! Measures 64 clients that increment one key, each by a get and a conditional put that it retries on a conflict.

use std::time::Duration;

use anyhow::{Context, Result};
use conclave_bench::bench::Span;
use conclave_bench::load::{Progress, Tally};
use conclave_bench::probe::{Budget, Probe, Round};
use conclave_bench::ratio::{Ratios, median};
use conclave_bench::report::{Row, Target};
use tokio::task::JoinSet;
use tokio::time::Instant;

use super::client::{Client, Connected, Site};
use super::etcd::Etcd;
use super::ours::{self, Ours};
use super::rows::Labels;
use super::work::{Form, RatioTargets, System};

const TITLE: &str = "increment of one key";
const KEY: &str = "counter";
const CLIENTS: usize = 64;
const LENGTH: Duration = Duration::from_secs(30);

const RATIO_TARGETS: RatioTargets = RatioTargets { required: 1.0, aim: 3.0 };
/// Minimum ratio between the number of increments of the slowest client and that of the median client.
const FAIRNESS_TARGET: Target = Target::AtLeast(0.25);
const LONGEST_MS_TARGET: Target = Target::AtMost(2_000.0);

/// Results of the increment benchmark for etcd and for Conclave. Conclave is measured both with and without
/// `for_update` set on its reads.
pub struct Results {
    etcd: Contention,
    ours: Vec<Contention>,
}

/// Result of the increment benchmark for one system under test.
struct Contention {
    system: System,
    round: Round,
    clients: Vec<Increments>,
    /// The counter's value after all clients have stopped.
    counter: u64,
}

/// Statistics of one client's increments of the shared counter.
#[derive(Default)]
struct Increments {
    /// Number of all completed increments, including one that the client finishes after the measurement period has
    /// ended.
    completed: u64,
    completed_in_round: u64,
    conflicts: u64,
    /// Longest time from the first get of an increment to its successful put.
    longest: Duration,
}

pub async fn run() -> Result<Results> {
    let etcd = measure(&Etcd::start().await?).await?;
    let bench = ours::start_cluster().await?;
    let mut ours = Vec::new();
    for form in [Form::CallsForUpdate, Form::Calls] {
        ours.push(measure(&Ours { bench: &bench, form }).await?);
    }
    Ok(Results { etcd, ours })
}

async fn measure(site: &impl Site) -> Result<Contention> {
    let system = site.system();
    println!("{TITLE} for {} s: {}", LENGTH.as_secs(), system.name());
    let Connected { mut clients, processes } = site.connect("increment", CLIENTS + 1).await?;
    let observer = clients.pop().context("no client is connected")?;
    observer.put(KEY, "0".into()).await?;

    let from = Instant::now();
    let mut tally = Tally::new(Span { from, until: from + LENGTH }, Progress::default());
    let mut tasks: JoinSet<_> = clients.into_iter().map(|client| increment_repeatedly(client, tally.clone())).collect();
    let used = Probe::measure_resources_during_round(&[], processes, 0, &tally).await?;
    let mut clients = Vec::with_capacity(CLIENTS);
    while let Some(ended) = tasks.join_next().await {
        let (increments, client_tally) = ended?.context(system.name())?;
        tally.add(&client_tally);
        clients.push(increments);
    }
    let counter = parse_counter(&observer.get(KEY).await?.value)?;
    Ok(Contention { system, round: Round { latency_us: tally.latency_us, used }, clients, counter })
}

async fn increment_repeatedly(client: impl Client, mut tally: Tally) -> Result<(Increments, Tally)> {
    let mut increments = Increments::default();
    while Instant::now() < tally.span.until {
        let begun = Instant::now();
        while !try_increment(&client).await? {
            increments.conflicts += 1;
        }
        let now = Instant::now();
        tally.done(begun, now);
        increments.completed += 1;
        increments.completed_in_round += u64::from(tally.span.holds(now));
        increments.longest = increments.longest.max(now - begun);
    }
    Ok((increments, tally))
}

/// Returns false if another client changed the counter between the get and the put.
async fn try_increment(client: &impl Client) -> Result<bool> {
    let entry = client.get(KEY).await?;
    let incremented = (parse_counter(&entry.value)? + 1).to_string();
    Ok(client.put_if(KEY, incremented.into(), entry.revision).await?.is_some())
}

fn parse_counter(value: &[u8]) -> Result<u64> {
    str::from_utf8(value)?.parse().context("the counter is not a decimal number")
}

/// Builds the rows of each system, followed by the ratios of Conclave's rates to etcd's.
pub fn rows(results: &Results, labels: &Labels) -> Vec<Row> {
    let Results { etcd, ours } = results;
    let mut rows = Vec::new();
    for contention in [etcd].into_iter().chain(ours) {
        rows.extend(contention.rows().into_iter().map(|row| labels.label_row_with_system(row, contention.system)));
    }
    for contention in ours {
        let ratio = Ratios::of([contention.round.rate()], [etcd.round.rate()]).median();
        let row = Row::new(&format!("{TITLE}: rate, ours to theirs"), &config(), ratio, "x").detail("one round");
        rows.push(labels.ratio_row(row, contention.system, RATIO_TARGETS));
    }
    rows
}

fn config() -> String {
    format!("clients={CLIENTS},{}s", LENGTH.as_secs())
}

impl Contention {
    fn rows(&self) -> Vec<Row> {
        let completed: u64 = self.clients.iter().map(|client| client.completed).sum();
        let conflicts: u64 = self.clients.iter().map(|client| client.conflicts).sum();
        let counts = || self.clients.iter().map(|client| client.completed_in_round as f64);
        let slowest_count = counts().fold(f64::INFINITY, f64::min);
        let median_count = median(counts());
        let longest = self.clients.iter().map(|client| client.longest).max().unwrap_or_default();
        // The targets apply only to Conclave.
        let checked = |figure: &str, value: f64, unit: &str, target: Target| {
            let row = Row::new(&format!("{TITLE}: {figure}"), &config(), value, unit);
            if self.system == System::Etcd { row } else { row.target(target) }
        };
        let rate = Row::new(TITLE, &config(), self.round.rate(), "op/s").latency(&self.round.latency_us);
        let conflicts_per_increment = conflicts as f64 / completed.max(1) as f64;
        let mut rows = vec![
            rate.detail(format!("{conflicts_per_increment:.2} conflicts per increment; {}", self.round.conditions())),
            checked("error of the sum", self.counter.abs_diff(completed) as f64, "", Target::AtMost(0.0))
                .detail(format!("the counter is {} after {completed} increments", self.counter)),
            checked("slowest client to median", slowest_count / median_count.max(1.0), "x", FAIRNESS_TARGET)
                .detail(format!("{slowest_count} and {median_count} increments")),
            checked("longest", longest.as_secs_f64() * 1e3, "ms", LONGEST_MS_TARGET),
        ];
        rows.extend(self.round.cpu_cost_rows(TITLE, &config(), &Budget::default()));
        rows
    }
}
