//! Compares the throughput of Conclave and JetStream for several batch sizes. JetStream runs twice: with its default
//! settings, and with an fsync on every write.
//!
//! Each of eight clients sends its next batch as soon as its previous batch is acknowledged. The comparison reuses the
//! client code, batch sizes and counters of `cargo xtask bench sustained`. The machine's speed drifts within minutes,
//! so the systems take turns for each batch size. Each turn starts a new cluster.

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
use crate::comparison::{Turns, run_systems_alternately};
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
    async fn create(&self) -> Result<Self::Queues>;

    fn processes(&self) -> Result<Processes>;
}

/// Queues with one sender and one consumer each.
pub trait Queues {
    type Sender: BatchSender;
    /// Consumers that receive and acknowledge items until this value is dropped.
    type Consumers;

    fn senders(&self) -> Vec<Self::Sender>;

    fn consumers(&self) -> Self::Consumers;
}

/// Results of sending to one of the compared systems with one batch size.
pub struct Sent {
    phase: Phase,
    /// Share of the machine's CPU that unrelated processes used.
    others: f64,
}

/// Results of all systems with one batch size.
pub struct BatchResults {
    batch: Batch,
    ours: Turns<System, Sent>,
    peers: Vec<Turns<System, Sent>>,
}

pub async fn run() -> Result<Vec<Row>> {
    let mut sizes = Vec::with_capacity(BATCHES.len());
    for batch in BATCHES {
        let all = run_systems_alternately(ROUNDS, &ORDER, System::name, async |system| turn(system, batch).await).await;
        let all = all.with_context(|| batch.to_string())?;
        let (mut ours, peers): (Vec<_>, Vec<_>) = all.into_iter().partition(|turns| turns.system == System::Ours);
        sizes.push(BatchResults { batch, ours: ours.remove(0), peers });
    }
    Ok(rows::rows(&sizes))
}

/// Starts a system and measures it with one batch size.
async fn turn(system: System, batch: Batch) -> Result<Sent> {
    match system {
        System::Ours => Box::pin(measure(Bench::start().await?, batch)).await,
        System::Nats(fsync) => Box::pin(measure(Nats::start(fsync).await?, batch)).await,
        System::Before | System::RabbitMq => anyhow::bail!("only NATS is compared in this"),
    }
}

async fn measure(site: impl Site, batch: Batch) -> Result<Sent> {
    let queues = site.create().await?;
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
    Ok(Sent { phase, others })
}
