//! Measures backups and restores of a cluster at two sizes, the fork of a room, and `sync --watch`.

mod sync;

use std::ops::Range;
use std::process::Stdio;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use conclave_client::Client;
use conclave_proto::v1::{CreateRoomRequest, PutEntryRequest, PutFileRequest};
use conclave_tests::cluster::{CLUSTER_TOKEN, binary};
use conclave_tests::worker::Worker;
use conclave_workload::patience::eventually;
use futures::{StreamExt, TryStreamExt, stream};
use hdrhistogram::Histogram;
use serde_json::Value;
use tokio::process::Command;
use tokio::time::{Instant, interval, sleep};

use crate::bench::{Bench, HOSTS, ROUNDS};
use crate::flags::parse_numbers;
use crate::report::{Row, Target};
use crate::usage::{free_disk_bytes, resident_mib};

/// Four such files make a room of 1 MiB.
const FILE_BYTES: usize = 256 << 10;
const ROOMS_AT_ONCE: usize = 4;
const WRITE_EVERY: Duration = Duration::from_millis(10);
/// Time for compactions to end, and then the time for which writes are measured without a backup.
const QUIET: Duration = Duration::from_secs(15);
/// Allows for the noise of the allocator.
const MEMORY_GROWTH: f64 = 1.5;

pub async fn run(arguments: &[String]) -> Result<Vec<Row>> {
    let (mut small, mut large) = (512, 5_120);
    parse_numbers(arguments, &mut [("--small-mib", &mut small), ("--large-mib", &mut large)])?;
    ensure!(small < large, "--small-mib must be less than --large-mib");
    let bench = Bench::start().await?;
    ensure!(
        free_disk_bytes(bench.cluster.folder())? >> 20 > 6 * u64::from(large),
        "the disk needs 6 times --large-mib"
    );
    let client = bench.cluster.client_with_room("bench", "probe").await?;
    let _worker = Worker::start_and_wait(&bench.cluster, &[]).await?;
    let mut rows = sync::measure(&bench).await?;
    let first_mib = measure(&bench, &client, 0..small, &mut rows).await?;
    let second_mib = measure(&bench, &client, small..large, &mut rows).await?;
    let growth = Row::new("backup: growth of memory", &format!("{small} to {large} MiB"), second_mib / first_mib, "x");
    rows.push(growth.target(Target::AtMost(MEMORY_GROWTH)));
    match fork(&bench, &client).await {
        Ok(row) => rows.push(row),
        Err(error) => eprintln!("the fork failed, so its result is missing: {error:#}"),
    }
    Ok(rows)
}

/// Adds rooms, takes a full and an incremental backup, and returns the peak memory of the full one.
async fn measure(bench: &Bench, client: &Client, added: Range<u32>, rows: &mut Vec<Row>) -> Result<f64> {
    let rooms = added.end;
    let fill = |number| async move {
        let room = format!("room-{number}");
        let create =
            CreateRoomRequest { name: format!("rooms/{room}"), request_id: room.clone(), ..Default::default() };
        eventually("a room", || async { Ok(client.call(create.clone()).await?) }).await?;
        put_files(client, &room, 4).await
    };
    stream::iter(added).map(Ok).try_for_each_concurrent(ROOMS_AT_ONCE, fill).await?;
    sleep(QUIET).await;
    let end = Instant::now() + QUIET;
    let alone_ms = write_p99_ms(client, || Ok(Instant::now() >= end)).await?;
    let idle_mib = largest_host_mib(bench);
    let full = back_up(bench, client).await?;
    for number in (0..rooms).step_by(100) {
        put_files(client, &format!("room-{number}"), 4).await?;
    }
    let next = back_up(bench, client).await?;
    let (restore_seconds, restore_mib) = restore(bench).await?;
    std::fs::remove_dir_all(bench.cluster.folder().join("backups"))?;
    let config = format!("{rooms} rooms of 1 MiB");
    rows.extend([
        Row::new("backup: rate", &config, f64::from(rooms) / full.seconds, "MiB/s"),
        Row::new("backup: peak memory of the command", &config, full.peak_mib, "MiB"),
        Row::new("backup: peak memory of a host", &config, full.host_mib, "MiB")
            .detail(format!("{idle_mib:.0} MiB before")),
        Row::new("backup: time to restore", &config, restore_seconds, "s"),
        Row::new("backup: peak memory of the restore", &config, restore_mib, "MiB"),
        Row::new("backup: written after 1% of the rooms changed", &config, next.written / full.written * 100.0, "%")
            .target(Target::AtMost(5.0)),
        Row::new("backup: p99 of writes, against no backup", &config, full.p99_ms / alone_ms, "x")
            .target(Target::AtMost(2.0))
            .detail(format!("{:.1} ms, and {alone_ms:.1} ms without", full.p99_ms)),
    ]);
    Ok(full.peak_mib)
}

struct Measurement {
    seconds: f64,
    peak_mib: f64,
    host_mib: f64,
    written: f64,
    p99_ms: f64,
}

async fn back_up(bench: &Bench, client: &Client) -> Result<Measurement> {
    let mut command = Command::new(binary()?);
    command.args(["backup", "create", "--output=json", "--repository"]).arg(bench.cluster.folder().join("backups"));
    command.args(["--hosts", bench.cluster.host_address(0), "--cluster-token", CLUSTER_TOKEN]);
    let started = Instant::now();
    let mut child = command.stdout(Stdio::piped()).kill_on_drop(true).spawn()?;
    let mut peak_mib: f64 = 0.0;
    let mut host_mib: f64 = 0.0;
    let has_ended = || {
        host_mib = host_mib.max(largest_host_mib(bench));
        peak_mib = peak_mib.max(child.id().and_then(|pid| resident_mib(pid).ok()).unwrap_or_default());
        Ok(child.try_wait()?.is_some())
    };
    let p99_ms = write_p99_ms(client, has_ended).await?;
    let backup: Value = serde_json::from_slice(&child.wait_with_output().await?.stdout).context("the backup failed")?;
    let written = backup["written_bytes"].as_f64().context("the backup names no size")?;
    Ok(Measurement { seconds: started.elapsed().as_secs_f64(), peak_mib, host_mib, written, p99_ms })
}

/// Returns the seconds until the data folder is complete, and the command's peak memory.
async fn restore(bench: &Bench) -> Result<(f64, f64)> {
    let mut command = Command::new(binary()?);
    command.args(["backup", "restore", "--repository=backups", "--data=restored", "--cluster-token", CLUSTER_TOKEN]);
    let started = Instant::now();
    let mut child = command.current_dir(bench.cluster.folder()).stdout(Stdio::null()).kill_on_drop(true).spawn()?;
    let mut peak_mib: f64 = 0.0;
    while child.try_wait()?.is_none() {
        peak_mib = peak_mib.max(child.id().and_then(|pid| resident_mib(pid).ok()).unwrap_or_default());
        sleep(WRITE_EVERY).await;
    }
    let seconds = started.elapsed().as_secs_f64();
    ensure!(child.wait().await?.success(), "the restore failed");
    std::fs::remove_dir_all(bench.cluster.folder().join("restored"))?;
    Ok((seconds, peak_mib))
}

fn largest_host_mib(bench: &Bench) -> f64 {
    (0..HOSTS).filter_map(|index| resident_mib(bench.cluster.host_pid(index)?).ok()).fold(0.0, f64::max)
}

/// Writes one entry at a time until `has_ended` says so.
async fn write_p99_ms(client: &Client, mut has_ended: impl FnMut() -> Result<bool>) -> Result<f64> {
    let mut latency_us = Histogram::<u64>::new(3)?;
    let mut ticks = interval(WRITE_EVERY);
    while !has_ended()? {
        ticks.tick().await;
        let started = Instant::now();
        let put = PutEntryRequest { name: "rooms/probe/state/key".into(), ..Default::default() };
        eventually("a write", || async { Ok(client.call(put.clone()).await?) }).await?;
        latency_us.record(started.elapsed().as_micros() as u64)?;
    }
    Ok(latency_us.value_at_quantile(0.99) as f64 / 1_000.0)
}

async fn put_files(client: &Client, room: &str, count: u32) -> Result<()> {
    for number in 0..count {
        let mut data = vec![0; FILE_BYTES];
        std::io::Read::read_exact(&mut std::fs::File::open("/dev/urandom")?, &mut data)?;
        let put =
            PutFileRequest { name: format!("rooms/{room}/files/{number}"), data: data.into(), ..Default::default() };
        eventually("a file", || async { Ok(client.call(put.clone()).await?) }).await?;
    }
    Ok(())
}

async fn fork(bench: &Bench, client: &Client) -> Result<Row> {
    put_files(client, "probe", 40).await?;
    let (address, token) = (bench.cluster.address(), bench.cluster.token("bench").await?);
    let mut seconds = Vec::new();
    for round in 0..ROUNDS {
        let started = Instant::now();
        bench.cluster.run(&[
            "rooms",
            "fork",
            "probe",
            &format!("fork-{round}"),
            "--address",
            &address,
            "--token",
            &token,
        ])?;
        seconds.push(started.elapsed().as_secs_f64());
    }
    seconds.sort_by(f64::total_cmp);
    let row = Row::new("backup: fork of a room", "10 MiB in 40 files", seconds[ROUNDS / 2], "s");
    Ok(row.target(Target::AtMost(1.0)).detail(format!("rounds: {seconds:.2?}")))
}
