//! Measures commits of 1, 8 and 64 writes, alternating with the same writes sent one by one.

use std::time::Duration;

use anyhow::{Context, Result};
use conclave_proto::v1::ErrorReason;
use conclave_workload::patience::{POLL, READY_WITHIN};
use futures::TryStreamExt;
use futures::stream::FuturesUnordered;
use tokio::time::{Instant, sleep, timeout};

use super::writer::{Form, Grouping, Writer};
use crate::bench::{Bench, ROUNDS, Span, measurement_duration_from_env};
use crate::load::{Progress, Tally};
use crate::probe::Round;

/// Number of clients, each with one request in flight. With commits of 64 writes, the clients queue 1,536 writes in
/// total, which stays below a shard's limit of 2,048.
pub const CLIENTS: usize = 24;
const ROOM: &str = "commit-cost";
/// Duration of the unmeasured load before each round. Both this warm-up and the measured round are short, because the
/// benchmark runs 24 rounds.
const WARM_UP: Duration = Duration::from_millis(400);
const ROUND: Duration = Duration::from_millis(1_500);

/// Order in which the workloads run, first with unary calls and then with session frames. Commits of 64 writes leave
/// flushes and compactions running, which can slow the next workload. So the two workloads that the performance target
/// compares, single writes and commits of 8 writes, do not come directly after them.
const TURN: [Grouping; 4] = [
    Grouping::Commits { writes: 64 },
    Grouping::Commits { writes: 1 },
    Grouping::SingleWrites,
    Grouping::Commits { writes: 8 },
];

/// One round of one workload.
pub struct Measurement {
    pub form: Form,
    pub grouping: Grouping,
    pub round: Round,
}

/// Measures all workloads in several rounds. Returns one measurement per workload and round, in the order in which they
/// ran.
pub async fn measure(bench: &Bench) -> Result<Vec<Measurement>> {
    let mut writers = Vec::with_capacity(CLIENTS);
    for (number, client) in bench.clients(ROOM, CLIENTS).await?.into_iter().enumerate() {
        writers.push(Writer::open(client, format!("rooms/{ROOM}"), number).await?);
    }
    timeout(READY_WITHIN, wait_until_commits_are_enabled(&mut writers[0])).await.context("the first commit")??;
    let mut measurements = Vec::new();
    for _ in 0..number_of_rounds()? {
        for form in [Form::Calls, Form::Frames] {
            for grouping in TURN {
                let round = measure_round(bench, &mut writers, form, grouping).await;
                let round = round.with_context(|| format!("{grouping:?} as {form:?}"))?;
                measurements.push(Measurement { form, grouping, round });
            }
        }
    }
    Ok(measurements)
}

/// Waits until the cluster accepts `Commit` calls. The gateway and the room's leader must first learn that the cluster
/// has reached the required feature level.
async fn wait_until_commits_are_enabled(writer: &mut Writer) -> Result<()> {
    loop {
        match writer.send_one_write_or_commit(Form::Calls, Grouping::Commits { writes: 3 }).await {
            Err(error) if error.reason == Some(ErrorReason::NotYetAvailable) => sleep(POLL).await,
            result => return Ok(result?),
        }
    }
}

fn number_of_rounds() -> Result<usize> {
    let Ok(rounds) = std::env::var("CONCLAVE_BENCH_ROUNDS") else { return Ok(ROUNDS) };
    rounds.parse().ok().filter(|rounds| *rounds > 0).context("CONCLAVE_BENCH_ROUNDS must be a number above zero")
}

async fn measure_round(bench: &Bench, writers: &mut [Writer], form: Form, grouping: Grouping) -> Result<Round> {
    bench.wait_until_hosts_caught_up().await?;
    let leader = bench.cluster.leader_of(ROOM).await?;
    let from = Instant::now() + WARM_UP;
    let until = from + measurement_duration_from_env()?.unwrap_or(ROUND);
    let mut tally = Tally::new(Span { from, until }, Progress::default());
    let writing: FuturesUnordered<_> =
        writers.iter_mut().map(|writer| writer.write_until_round_ends(form, grouping, tally.clone())).collect();
    let (tallies, used) = tokio::try_join!(writing.try_collect::<Vec<Tally>>(), bench.watch(&tally, leader))?;
    tallies.iter().for_each(|writer| tally.add(writer));
    Ok(Round { latency_us: tally.latency_us, used })
}
