//! Measures the latency of small writes, alone and beside an upload to the same room.

use std::process::Stdio;
use std::time::Duration;

use anyhow::{Result, ensure};
use conclave_bench::bench::Bench;
use conclave_bench::load::{ITEM_BYTES, incompressible_bytes};
use conclave_bench::ratio::{Ratios, median};
use conclave_bench::report::{Row, Target};
use conclave_client::Client;
use conclave_proto::v1::PutEntryRequest;
use conclave_tests::cluster::binary;
use tokio::process::Command;
use tokio::time::{Instant, MissedTickBehavior, interval};

use super::{MIB, ROUNDS, ours};
use crate::comparison::rounds;

const FILE_BYTES: usize = 256 << 20;
/// Interval between two small writes. The writer has one in flight.
const PACE: Duration = Duration::from_millis(5);
const ALONE_FOR: Duration = Duration::from_secs(5);
const CONFIG: &str = "128 B beside 256 MiB";

pub async fn run() -> Result<Vec<Row>> {
    let source = tempfile::NamedTempFile::new()?;
    std::fs::write(&source, incompressible_bytes(1, FILE_BYTES))?;
    source.as_file().sync_all()?;
    let [mut alone, mut beside, mut rates] = [const { Vec::<f64>::new() }; 3];
    let rounds = rounds(ROUNDS)?;
    for round in 1..=rounds {
        println!("round {round} of {rounds}: small writes");
        // A new cluster has no compactions of the previous upload, which would slow the writes that run alone.
        let bench = Bench::start_without_leader_balancing().await?;
        let writer = ours::clients(&bench, "shared", 1).await?.remove(0).client;
        let token = bench.cluster.token("uploader").await?;
        let began = Instant::now();
        alone.push(p99_ms_until(&writer, || Ok(began.elapsed() > ALONE_FOR)).await?);

        // The upload has its own process, so that its checksums do not delay this thread's clock readings.
        let mut command = Command::new(binary()?);
        command.args(["room", "files", "put", "shared"]).arg(source.path()).stdout(Stdio::null());
        command.env("CONCLAVE_ADDRESS", bench.cluster.address()).env("CONCLAVE_TOKEN", token);
        let began = Instant::now();
        let mut upload = command.kill_on_drop(true).spawn()?;
        beside.push(p99_ms_until(&writer, || Ok(upload.try_wait()?.is_some())).await?);
        rates.push(FILE_BYTES as f64 / MIB / began.elapsed().as_secs_f64());
        ensure!(upload.wait().await?.success(), "the upload failed");
    }
    let ratios = Ratios::of(beside.clone(), alone.clone());
    let ratio = Row::new("small writes: p99, beside an upload to alone", CONFIG, ratios.median(), "x");
    Ok(vec![
        Row::new("small writes: p99 alone", CONFIG, median(alone), "ms"),
        Row::new("small writes: p99 beside an upload", CONFIG, median(beside), "ms"),
        Row::new("files: upload beside small writes", CONFIG, median(rates), "MiB/s"),
        ratio.detail(ratios.each()).target(Target::AtMost(3.0)),
    ])
}

async fn p99_ms_until(writer: &Client, mut is_over: impl FnMut() -> Result<bool>) -> Result<f64> {
    let value = incompressible_bytes(2, ITEM_BYTES);
    let request = PutEntryRequest { name: "rooms/shared/state/small".to_owned(), value, ..Default::default() };
    let mut pace = interval(PACE);
    pace.set_missed_tick_behavior(MissedTickBehavior::Delay);
    let mut latencies = Vec::new();
    while latencies.is_empty() || !is_over()? {
        pace.tick().await;
        let began = Instant::now();
        writer.put_entry(request.clone()).await?;
        latencies.push(began.elapsed());
    }
    latencies.sort_unstable();
    Ok(latencies[latencies.len() * 99 / 100].as_secs_f64() * 1e3)
}
