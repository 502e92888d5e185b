//! Measures sustained load: eight clients send to eight rooms for several minutes, each with one batch in flight.
//!
//! Each workload gets a new cluster and has two phases. In the first phase, a third of the time, the clients send as
//! fast as they can. In the second phase they send at 70% of the first phase's rate, and latency is checked against
//! targets.
//!
//! Start reading at [`work`], which defines the workloads, and [`phase`], which sends the batches. The comparison with
//! NATS uses both modules.

pub mod calls;
mod cluster;
pub mod phase;
mod rows;
mod timeline;
mod watcher;
pub mod work;

use std::ops::ControlFlow;
use std::path::Path;
use std::time::Duration;

use anyhow::{Context, Result, bail, ensure};
use conclave_workload::patience::eventually;
use tokio::time::timeout;

pub use cluster::{Consumed, Consumers, Rooms, Sender};

use crate::bench::{Bench, measurement_duration_from_env};
use crate::host_status::{Counters, elections};
use crate::usage::{MachineCpuUsage, OtherProcessesCpuMeter};
use crate::{RESULTS, report};
use phase::{Interval, Pace, Phase, Plan};
use rows::Measured;
use watcher::{Readings, Watcher};
use work::{BACKLOG_BYTES, Options, Work};

/// Rate of the fixed-rate phase, as a fraction of the measured maximum rate. The latency targets apply to this phase.
const PART_OF_HIGHEST: f64 = 0.7;
/// Minimum free disk space. Below it, a workload stops or does not start.
const LEAST_FREE_BYTES: u64 = 12 << 30;
/// Timeout for reading the status of all hosts. The read is retried if a host is busy.
const STATUS_WITHIN: Duration = Duration::from_secs(10);
/// Number of lines shown from each log when a host has exited.
const LOG_LINES: usize = 20;

/// Results of one phase of the benchmark, with the measurements taken from the cluster during that phase.
pub struct PhaseResult {
    phase: Phase,
    /// Totals of the consumers during the phase. `None` for a workload without consumers.
    consumed: Option<Consumed>,
    elections: u64,
    readings: Readings,
    /// Share of the machine's CPU that unrelated processes used.
    others: f64,
    /// Largest steal time in any reporting interval, as a share of all CPU time. Steal time is CPU time that the
    /// hypervisor gave to other virtual machines. It delays calls through no fault of the cluster.
    most_stolen: f64,
}

/// Measures the named workload, or all workloads, and writes rows and a plot to the results folder.
#[expect(clippy::print_stdout, reason = "a run of an hour shows its progress")]
pub async fn run(arguments: &[String]) -> Result<()> {
    let options = Options::parse(arguments)?;
    let set = measurement_duration_from_env()?;
    let works: Vec<Work> = options.only.map_or_else(|| Work::all().collect(), |work| vec![work]);
    let mut measured = Vec::new();
    let mut failed = Vec::new();
    for work in works {
        let length = work.length(options.is_long, set);
        println!("== {work}: up to {} s", length.as_secs());
        // A failed workload does not stop the remaining ones.
        match Box::pin(measure(work, length)).await {
            Ok(work) => measured.push(work),
            Err(error) => {
                println!("{work}: {error:#}");
                failed.push(work.to_string());
            }
        }
    }
    let name = options.only.map_or_else(|| "sustained".to_owned(), |work| format!("sustained-{work}"));
    if !measured.is_empty() {
        let rows: Vec<_> = measured.iter().flat_map(Measured::rows).collect();
        let path = report::publish(Path::new(RESULTS), &name, &rows)?;
        let plot = timeline::draw(Path::new(RESULTS), &format!("{name}-latency"), &measured)?;
        println!("\n{}\n{}\n{}", report::machine(), path.display(), plot.display());
    }
    ensure!(failed.is_empty(), "failed: {}", failed.join(", "));
    Ok(())
}

async fn measure(work: Work, length: Duration) -> Result<Measured> {
    let bench = Bench::start_without_leader_balancing().await?;
    let watcher = Watcher::start(&bench)?;
    let free = watcher.readings().last.free_disk_bytes;
    ensure!(free >= LEAST_FREE_BYTES, "{} GiB of disk are free, and {} are wanted", free >> 30, LEAST_FREE_BYTES >> 30);
    let rooms = Rooms::create(&bench).await?;
    let consumers = (work != Work::Backlog).then(|| rooms.consumers());
    let load = Load { work, bench: &bench, watcher: &watcher, consumers: consumers.as_ref() };

    let closed = length / 3;
    let (highest, clients) = load.phase(rooms.senders(), closed, Pace::Closed, BACKLOG_BYTES / 3).await?;
    let rate = highest.phase.rate() * PART_OF_HIGHEST;
    let left = BACKLOG_BYTES.saturating_sub(highest.phase.calls.acknowledged * work.batch().bytes());
    let (paced, _) = load.phase(clients, length - closed, Pace::Rate(rate), left).await?;
    Ok(Measured { work, highest, paced })
}

/// Context shared by a workload's two phases: the one at the highest possible rate, and the one at a fixed rate.
struct Load<'a> {
    work: Work,
    bench: &'a Bench,
    watcher: &'a Watcher,
    consumers: Option<&'a Consumers>,
}

impl Load<'_> {
    /// Runs one phase of the workload. If the workload has no consumers, sent items pile up, so the phase ends once
    /// `backlog` bytes have been sent.
    async fn phase(
        &self,
        clients: Vec<Sender>,
        length: Duration,
        pace: Pace,
        backlog: u64,
    ) -> Result<(PhaseResult, Vec<Sender>)> {
        let batch = self.work.batch();
        let before = self.status().await?;
        let others = OtherProcessesCpuMeter::begin(&self.bench.processes(None)?)?;
        self.watcher.reset();
        if let Some(consumers) = self.consumers {
            consumers.take();
        }
        let mut sent = 0;
        let mut machine = MachineCpuUsage::read()?;
        let mut most_stolen = 0.0_f64;
        let watch = |interval: &Interval| {
            let readings = self.watcher.readings();
            let earlier = machine;
            machine = MachineCpuUsage::read().unwrap_or(earlier);
            let stolen = machine.cpu_steal_share_since(&earlier);
            // Ignore the CPU steal time of the last interval if that interval is shorter than a second. The kernel
            // counts CPU time in 10 ms ticks, which is too imprecise for so short an interval.
            if interval.seconds >= 1.0 {
                most_stolen = most_stolen.max(stolen);
            }
            print(interval, pace, readings.last.free_disk_bytes, stolen);
            sent += interval.calls.acknowledged * batch.bytes();
            self.reason_to_end_phase_early(&readings, sent, backlog)
                .map_or(ControlFlow::Continue(()), ControlFlow::Break)
        };
        let (phase, clients) = phase::run(clients, Plan { batch, length, pace }, watch).await?;
        let readings = self.watcher.readings();
        if let Some(failure) = readings.failure {
            bail!("{failure}\n{}", self.bench.cluster.last_lines(LOG_LINES));
        }
        let loaded = PhaseResult {
            phase,
            consumed: self.consumers.map(Consumers::take),
            others: others.share()?,
            most_stolen,
            readings,
            elections: elections(&before, &self.status().await?),
        };
        Ok((loaded, clients))
    }

    fn reason_to_end_phase_early(&self, readings: &Readings, sent: u64, backlog: u64) -> Option<String> {
        if readings.last.free_disk_bytes < LEAST_FREE_BYTES {
            return Some(format!("less than {} GiB of disk are free", LEAST_FREE_BYTES >> 30));
        }
        let is_backlog_whole = self.consumers.is_none() && sent >= backlog;
        readings.failure.clone().or_else(|| is_backlog_whole.then(|| "the backlog is large enough".to_owned()))
    }

    async fn status(&self) -> Result<Vec<Counters>> {
        eventually("the status of all hosts", || async {
            timeout(STATUS_WITHIN, self.bench.read_host_counters()).await.context("a host does not answer")?
        })
        .await
    }
}

#[expect(clippy::print_stdout, reason = "a run of an hour shows its progress")]
fn print(interval: &Interval, pace: Pace, free_disk_bytes: u64, stolen: f64) {
    let pace = match pace {
        Pace::Closed => "highest rate",
        Pace::Rate(_) => "70% of it",
    };
    println!("{}; {pace}, {} GiB free, {:.0}% stolen", interval, free_disk_bytes >> 30, stolen * 100.0);
}
