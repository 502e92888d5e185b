//! Compares the cost of an invocation in a small and in a large room.

use std::time::Duration;

use anyhow::Result;
use conclave_tests::web::Web;
use hdrhistogram::Histogram;
use serde_json::json;
use tokio::time::Instant;

use super::room::{Room, invoke};
use crate::bench::{Bench, ROUNDS};
use crate::ratio::{Ratios, median};
use crate::report::{Row, Target};
use crate::usage::Usage;

const SMALL_ENTRIES: u32 = 100;
/// The two costs should be equal; the margin allows for the noise between rounds.
const MAX_COST_RATIO: f64 = 1.1;

/// One room and its measurements.
struct Series {
    entries: u32,
    agent: Web,
    latency_us: Histogram<u64>,
    /// The CPU time of the gateway and all hosts per invocation, for each round.
    cpu_us: Vec<f64>,
}

/// Invokes an action in both rooms in turn, for `length` in each.
pub async fn run(bench: &Bench, entries: u32, length: Duration) -> Result<Vec<Row>> {
    let (mut small, mut large) = (Series::new(bench, SMALL_ENTRIES).await?, Series::new(bench, entries).await?);
    for _ in 0..ROUNDS {
        small.measure_round(bench, length / ROUNDS as u32).await?;
        large.measure_round(bench, length / ROUNDS as u32).await?;
    }
    let ratios = Ratios::of(large.cpu_us.clone(), small.cpu_us.clone());
    let config = format!("entries={entries}/{SMALL_ENTRIES}");
    let ratio = Row::new("CPU per invocation, large over small room", &config, ratios.median(), "x");
    Ok(vec![small.row(), large.row(), ratio.detail(ratios.each()).target(Target::AtMost(MAX_COST_RATIO))])
}

impl Series {
    async fn new(bench: &Bench, entries: u32) -> Result<Series> {
        let agent = Room::create(&bench.cluster.address(), entries).await?.join("worker").await?;
        Ok(Series { entries, agent, latency_us: Histogram::new(3)?, cpu_us: Vec::new() })
    }

    async fn measure_round(&mut self, bench: &Bench, length: Duration) -> Result<()> {
        let hosts = (0..bench.cluster.hosts()).filter_map(|host| bench.cluster.host_pid(host));
        let servers: Vec<_> = hosts.chain(bench.cluster.gateway_pid()).map(|pid| (pid.to_string(), pid)).collect();
        let (usage, end, earlier) = (Usage::read(&servers)?, Instant::now() + length, self.latency_us.len());
        while Instant::now() < end {
            let begun = Instant::now();
            invoke(&self.agent, "count", json!({})).await?;
            self.latency_us.record(begun.elapsed().as_micros() as u64)?;
        }
        let seconds: f64 = usage.since()?.iter().map(|(_, seconds)| seconds).sum();
        self.cpu_us.push(seconds * 1e6 / (self.latency_us.len() - earlier) as f64);
        Ok(())
    }

    fn row(&self) -> Row {
        let config = format!("entries={}", self.entries);
        Row::new("CPU per invocation", &config, median(self.cpu_us.clone()), "us").latency(&self.latency_us)
    }
}
