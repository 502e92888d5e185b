//! Runs the fixed-rate [`broadcast`](super::broadcast) workload with the real y-websocket client library. All the
//! clients (Yjs providers) run in one Node process.

use std::process::Stdio;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use conclave_bench::bench::Span;
use conclave_bench::load::{Progress, Tally};
use conclave_bench::probe::{Probe, Round};
use tokio::io::{AsyncBufReadExt, BufReader};
use tokio::process::Command;
use tokio::time::{Instant, timeout};

use super::broadcast::PER_SECOND;
use super::sites::{Kit, Site};
use crate::servers::KILL_WITH_PARENT;

pub const PEERS: usize = 10;
const PROGRAM: &str = include_str!("../../yjs/providers.mjs");
const READY_WITHIN: Duration = Duration::from_secs(30);

pub async fn round(site: &impl Site, kit: &Kit, document: &str) -> Result<Round> {
    let span = Span::starting_after_warm_up()?;
    let (warm_up, round) = (span.from - Instant::now(), span.until - span.from);
    let address = site.address(document);
    let [program, bound @ ..] = KILL_WITH_PARENT;
    let mut command = Command::new(program);
    command.args(bound).args(kit.node()).args(["--input-type=module", "--eval", PROGRAM, "--"]);
    command.args([address.base, address.document, address.token]);
    let numbers = [PEERS as u128, u128::from(PER_SECOND), warm_up.as_millis(), round.as_millis()];
    command.args(numbers.map(|number| number.to_string()));
    let mut node =
        command.stdin(Stdio::null()).stdout(Stdio::piped()).kill_on_drop(true).spawn().context("start node")?;
    let mut lines = BufReader::new(node.stdout.take().context("no standard output")?).lines();
    let ready = timeout(READY_WITHIN, lines.next_line()).await.context("the providers do not get the document")??;
    ensure!(ready.as_deref() == Some("ready"), "the providers' process ended");

    let mut processes = site.processes().await?;
    // The first entry of `processes` is the load generator, normally this program. In this workload the Node process
    // generates the load, so measure the Node process instead.
    processes[0].1 = node.id().context("the providers' process ended")?;
    let mut tally = Tally::new(Span::starting_after_warm_up()?, Progress::default());
    let mut used = Probe::measure_resources_during_round(&[], processes, 0, &tally).await?;
    let result = timeout(READY_WITHIN, lines.next_line()).await.context("the providers do not end")??;
    let latencies: Vec<f64> = serde_json::from_str(&result.context("the providers' process ended")?)?;
    for latency_ms in &latencies {
        tally.latency_us.saturating_record((latency_ms * 1e3).max(0.0) as u64);
    }
    used.operations = latencies.len() as u64;
    Ok(Round { latency_us: tally.latency_us, used })
}
