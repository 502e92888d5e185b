//! Measures the cost of TLS, and the cost of verifying a token.
//!
//! A plain-text cluster and a TLS cluster run side by side and are loaded in many short, alternating turns. A temporary
//! slowdown of the machine therefore affects both clusters, and barely changes the ratio of their rates.

use std::time::Duration;

use anyhow::{Context, Result};
use hdrhistogram::Histogram;
use tokio::time::Instant;

use crate::bench::{Bench, Span, measurement_duration_from_env};
use crate::load::{Items, Payload, Progress, Tally, closed};
use crate::ratio::{Ratios, median};
use crate::report::{OURS, Row, Target};
use crate::send::WORK;

const ROOM: &str = "tls";
const WINDOW: usize = 256;
const CONFIG: &str = "window=256,128B";
/// Number of short measurements (turns) of each of the two clusters, which are loaded alternately. The number is even,
/// so that each cluster goes first equally often.
const TURNS: usize = 36;
/// Time for which a cluster runs under load before each of its measurements begins.
const WARM_UP: Duration = Duration::from_millis(200);
const TURN: Duration = Duration::from_millis(700);
/// Required send rate with TLS, as a share of the rate in plain text.
const MIN_RATIO: f64 = 0.8;
const MAX_CACHED_VERIFICATION_US: f64 = 5.0;

/// One cluster, the session that puts load on it, and the results of each period in which it was measured.
struct MeasuredCluster {
    bench: Bench,
    items: Items,
    /// Sends per second in each of this cluster's measurement periods.
    rates: Vec<f64>,
    latency_us: Histogram<u64>,
}

pub async fn run() -> Result<Vec<Row>> {
    // Tokens are measured first, while no cluster competes for the processor.
    let token_rows = measure_token_verification().await;
    let mut plain = MeasuredCluster::open(Bench::start().await?).await?;
    let mut tls = MeasuredCluster::open(Bench::start_with_tls().await?).await?;
    let length = measurement_duration_from_env()?.unwrap_or(TURN);
    for turn in 0..TURNS {
        let order = if turn.is_multiple_of(2) { [&mut plain, &mut tls] } else { [&mut tls, &mut plain] };
        for cluster in order {
            cluster.run_one_measurement_period(length).await?;
        }
    }
    let ratios = Ratios::of(tls.rates.iter().copied(), plain.rates.iter().copied());
    let ratio = Row::new("send rate with TLS, relative to plain text", CONFIG, ratios.median(), "x");
    let ratio = ratio.detail(ratios.each()).target(Target::AtLeast(MIN_RATIO));
    Ok([plain.row("plain"), tls.row("TLS"), ratio].into_iter().chain(token_rows).collect())
}

async fn measure_token_verification() -> [Row; 2] {
    let verification = conclave_access::measure::verification().await;
    let row = |config, time: Duration| Row {
        fsync: "none".to_owned(),
        ..Row::new("verify a token", config, time.as_secs_f64() * 1e6, "us")
    };
    let cached = row("cached", verification.cached).target(Target::AtMost(MAX_CACHED_VERIFICATION_US));
    [row("first time", verification.first), cached]
}

impl MeasuredCluster {
    async fn open(bench: Bench) -> Result<MeasuredCluster> {
        let session = bench.sessions(ROOM, 1).await?.pop().context("no session was opened")?;
        let items = Items::new(session, ROOM, "items", Payload::Same);
        Ok(MeasuredCluster { bench, items, rates: Vec::with_capacity(TURNS), latency_us: Histogram::new(3)? })
    }

    async fn run_one_measurement_period(&mut self, length: Duration) -> Result<()> {
        // On a fast machine, the items of all periods would exceed the limit of one queue.
        self.items.switch_to_queue(ROOM, &format!("items-{}", self.rates.len()));
        let from = Instant::now() + WARM_UP;
        let tally = Tally::new(Span { from, until: from + length }, Progress::default());
        let tally = closed(&mut self.items, WINDOW, tally).await?;
        self.rates.push(tally.latency_us.len() as f64 / length.as_secs_f64());
        self.latency_us.add(&tally.latency_us)?;
        // The two clusters are loaded alternately. Wait for this cluster's followers to apply all writes, so that they
        // do not slow the measurement of the other cluster.
        self.bench.wait_until_hosts_caught_up().await
    }

    fn row(&self, transport: &str) -> Row {
        let row = Row::new(WORK, CONFIG, median(self.rates.iter().copied()), "op/s").latency(&self.latency_us);
        Row { system: format!("{OURS}, {transport}"), ..row.detail(format!("sessions=1; median of {TURNS} turns")) }
    }
}
