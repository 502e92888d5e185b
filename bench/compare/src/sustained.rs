//! Batches of several sizes by eight clients, each with one outstanding: ours beside JetStream, as it comes and synced.
//!
//! The clients, their batches and what is counted are those of `cargo xtask bench sustained`, in a closed loop. Each
//! size has queues of its own, which are deleted after it so that the disk does not fill.

mod nats;
mod ours;
mod rows;

use std::ops::ControlFlow;
use std::time::Duration;

use anyhow::{Context, Result};
use conclave_bench::bench::{Bench, length_set};
use conclave_bench::report::Row;
use conclave_bench::sustained::phase::{self, BatchSender, Interval, Pace, Phase, Plan};
use conclave_bench::sustained::work::{BATCHES, Batch};
use conclave_bench::usage::Others;

use crate::cluster::Processes;
use crate::comparison::in_turn;
use crate::nats::{Fsync, Nats};
use crate::work::System;

/// Rounds unless more are asked for: one takes ten minutes.
const ROUNDS: usize = 1;
const LENGTH: Duration = Duration::from_secs(30);
/// Neighbours in time: ours is between the peers that it is held against.
const ORDER: [System; 3] = [System::Nats(Fsync::AsItComes), System::Ours, System::Nats(Fsync::Always)];

/// A running system.
pub trait Site {
    type Queues: Queues;

    /// Makes a queue for each client.
    async fn create(&self, prefix: &str) -> Result<Self::Queues>;

    fn processes(&self) -> Result<Processes>;
}

/// Queues with one sender and one consumer each.
pub trait Queues {
    type Sender: BatchSender;
    /// Receive and acknowledge until they are dropped.
    type Consumers;

    fn senders(&self) -> Vec<Self::Sender>;

    fn consumers(&self) -> Self::Consumers;

    /// Deletes the queues with all that waits in them.
    async fn delete(self) -> Result<()>;
}

/// Results of one system with batches of one size.
#[derive(Clone)]
pub struct Sent {
    phase: Phase,
    /// Share of the machine that others took.
    others: f64,
}

pub async fn run() -> Result<Vec<Row>> {
    let all = in_turn(ROUNDS, &ORDER, System::name, turn).await?;
    let (ours, peers): (Vec<_>, Vec<_>) = all.into_iter().partition(|turns| turns.system == System::Ours);
    Ok(rows::rows(&ours[0], &peers))
}

/// Has a system send batches of all sizes.
async fn turn(system: System) -> Result<Vec<Sent>> {
    match system {
        System::Ours => Box::pin(all_sizes(Bench::start().await?)).await,
        System::Nats(fsync) => Box::pin(all_sizes(Nats::start(fsync).await?)).await,
        System::Before | System::RabbitMq => anyhow::bail!("only NATS is compared in this"),
    }
}

async fn all_sizes(site: impl Site) -> Result<Vec<Sent>> {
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
    let others = Others::begin(&site.processes()?)?;
    let plan = Plan { batch, length: length_set()?.unwrap_or(LENGTH), pace: Pace::Closed };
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
