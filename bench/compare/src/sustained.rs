//! Compares the throughput of Conclave and JetStream for several batch sizes. JetStream runs twice: with its default
//! settings, and with an fsync on every write.
//!
//! Each of eight clients sends its next batch as soon as its previous batch is acknowledged. The comparison reuses the
//! client code, batch sizes and counters of `cargo xtask bench sustained`. Each batch size is measured on its own
//! queues, which are deleted afterwards so that the disk does not fill.

mod nats;
mod ours;
mod rows;

use std::ops::ControlFlow;
use std::time::Duration;

use anyhow::{Context, Result};
use conclave_bench::bench::{Bench, measurement_duration_from_env};
use conclave_bench::report::Row;
use conclave_bench::sustained::phase::{self, BatchSender, Interval, Pace, Phase, Plan};
use conclave_bench::sustained::work::{BATCHES, Batch};
use conclave_bench::usage::OtherProcessesCpuMeter;

use crate::cluster::Processes;
use crate::comparison::run_systems_alternately;
use crate::nats::{Fsync, Nats};
use crate::work::System;

/// Default number of rounds. One round takes ten minutes.
const ROUNDS: usize = 1;
const LENGTH: Duration = Duration::from_secs(30);
/// Order in which the systems run. Conclave runs between the two NATS configurations, so that its measurement is close
/// in time to each of theirs.
const ORDER: [System; 3] = [System::Nats(Fsync::ServerDefault), System::Ours, System::Nats(Fsync::Always)];

/// A running system.
pub trait Site {
    type Queues: Queues;

    /// Creates a queue for each client.
    async fn create(&self, prefix: &str) -> Result<Self::Queues>;

    fn processes(&self) -> Result<Processes>;
}

/// Queues with one sender and one consumer each.
pub trait Queues {
    type Sender: BatchSender;
    /// Consumers that receive and acknowledge items until this value is dropped.
    type Consumers;

    fn senders(&self) -> Vec<Self::Sender>;

    fn consumers(&self) -> Self::Consumers;

    /// Deletes the queues, including any remaining items.
    async fn delete(self) -> Result<()>;
}

/// Results of sending to one of the compared systems with one batch size.
#[derive(Clone)]
pub struct Sent {
    phase: Phase,
    /// Share of the machine's CPU that unrelated processes used.
    others: f64,
}

pub async fn run() -> Result<Vec<Row>> {
    let all = run_systems_alternately(ROUNDS, &ORDER, System::name, turn).await?;
    let (ours, peers): (Vec<_>, Vec<_>) = all.into_iter().partition(|turns| turns.system == System::Ours);
    Ok(rows::rows(&ours[0], &peers))
}

/// Starts a system and measures it with every batch size.
async fn turn(system: System) -> Result<Vec<Sent>> {
    match system {
        System::Ours => Box::pin(measure_all_batch_sizes(Bench::start().await?)).await,
        System::Nats(fsync) => Box::pin(measure_all_batch_sizes(Nats::start(fsync).await?)).await,
        System::Before | System::RabbitMq => anyhow::bail!("only NATS is compared in this"),
    }
}

async fn measure_all_batch_sizes(site: impl Site) -> Result<Vec<Sent>> {
    let mut all = Vec::with_capacity(BATCHES.len());
    for (index, batch) in BATCHES.into_iter().enumerate() {
        let sent = size(&site, &format!("sustained-{index}"), batch).await;
        all.push(sent.with_context(|| batch.to_string())?);
    }
    Ok(all)
}

async fn size(site: &impl Site, prefix: &str, batch: Batch) -> Result<Sent> {
    let queues = site.create(prefix).await?;
    let consumers = queues.consumers();
    let others = OtherProcessesCpuMeter::begin(&site.processes()?)?;
    let plan = Plan { batch, length: measurement_duration_from_env()?.unwrap_or(LENGTH), pace: Pace::Closed };
    let watch = |interval: &Interval| {
        println!("{:<8} {interval}", batch.to_string());
        ControlFlow::Continue(())
    };
    let (phase, _) = phase::run(queues.senders(), plan, watch).await?;
    let others = others.share()?;
    drop(consumers);
    queues.delete().await?;
    Ok(Sent { phase, others })
}
