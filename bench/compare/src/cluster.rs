//! The trait that each compared queue system implements, and the benchmark code that all of them share.

use std::time::Duration;

use anyhow::{Result, ensure};
use conclave_bench::bench::Span;
use conclave_bench::load::{Progress, Sender, Tally, closed};
use conclave_bench::probe::{Probe, Round};
use conclave_bench::receive::{ITEMS, LONGEST_ROUND};
use futures::StreamExt;
use futures::stream::FuturesOrdered;
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

use crate::work::Work;

/// Names and ids of the measured processes, including the load generator.
pub type Processes = Vec<(String, u32)>;

/// A running system; dropping it ends its processes.
pub trait Cluster {
    async fn send(&self, queue: &str, clients: usize, window: usize) -> Result<Round>;

    async fn receive(&self, queue: &str) -> Result<Round>;
}

/// Runs one workload on a cluster. Each workload uses its own queue, whose name ends with `suffix`.
pub async fn work(cluster: &impl Cluster, work: Work, suffix: &str) -> Result<Round> {
    match work {
        Work::Send { clients, window } => {
            cluster.send(&format!("send-{clients}-{window}{suffix}"), clients, window).await
        }
        Work::Receive => cluster.receive(&format!("receive{suffix}")).await,
    }
}

/// Measures one round in which each client keeps `window` sends in flight.
pub async fn measure_send_round<S: Sender + 'static>(
    clients: Vec<S>,
    window: usize,
    processes: Processes,
) -> Result<Round> {
    let mut tally = Tally::new(Span::starting_after_warm_up()?, Progress::default());
    let send = |mut client: S| {
        let tally = tally.clone();
        tokio::spawn(async move { closed(&mut client, window, tally).await })
    };
    let tasks: Vec<_> = clients.into_iter().map(send).collect();
    let used = Probe::measure_resources_during_round(&[], processes, 0, &tally).await?;
    for task in tasks {
        tally.add(&task.await??);
    }
    Ok(Round { latency_us: tally.latency_us, used })
}

/// Time limit for filling a queue before the receive benchmark. If a system does not finish in time, its consumers
/// receive only the items sent so far.
const FILL_TIME_LIMIT: Duration = Duration::from_secs(30);
const FILL_WINDOW: usize = 1_024;

/// Fills a queue with items for a benchmark round that receives them. Stops early if the time limit for filling is
/// reached. Returns the number of items sent.
pub async fn fill(client: &mut impl Sender) -> Result<usize> {
    let until = Instant::now() + FILL_TIME_LIMIT;
    let (mut flying, mut sent) = (FuturesOrdered::new(), 0);
    while sent < ITEMS && Instant::now() < until {
        if flying.len() == FILL_WINDOW
            && let Some(oldest) = flying.next().await
        {
            oldest?;
        }
        flying.push_back(client.send().await?);
        sent += 1;
    }
    while let Some(left) = flying.next().await {
        left?;
    }
    Ok(sent)
}

/// One consumer's recorded latencies in a receive benchmark, and the signal that stops all consumers.
pub struct Share {
    pub tally: Tally,
    items: usize,
    over: CancellationToken,
}

impl Share {
    /// Records an acknowledged item. Once all items are acknowledged, ends the benchmark round for all consumers.
    pub fn done(&mut self, begun: Instant) {
        self.tally.done(begun, Instant::now());
        if self.tally.completed_operation_count() >= self.items as u64 {
            self.over.cancel();
        }
    }

    /// Returns a cancellation token that fires when the consumers have acknowledged all items of the round.
    pub fn over(&self) -> CancellationToken {
        self.over.clone()
    }
}

/// Measures one round in which the consumers drain a queue that holds `items` items.
pub async fn measure_receive_round<C: Future<Output = Result<Share>> + Send + 'static>(
    consumers: impl IntoIterator<Item = impl FnOnce(Share) -> C>,
    items: usize,
    processes: Processes,
) -> Result<Round> {
    let begun = Instant::now();
    let mut tally = Tally::new(Span { from: begun, until: begun + LONGEST_ROUND }, Progress::default());
    let over = CancellationToken::new();
    let share = || Share { tally: tally.clone(), items, over: over.clone() };
    let probe = Probe::begin(&[], processes, 0, &tally).await?;
    let consuming: Vec<_> = consumers.into_iter().map(|consume| tokio::spawn(consume(share()))).collect();
    let consumed = tokio::time::timeout(LONGEST_ROUND, futures::future::try_join_all(consuming)).await;
    let used = probe.end().await?;
    ensure!(consumed.is_ok(), "{} of {items} items were acknowledged in time", used.operations);
    for share in consumed?? {
        tally.add(&share?.tally);
    }
    ensure!(
        tally.completed_operation_count() == items as u64,
        "{} acks for {items} items",
        tally.completed_operation_count()
    );
    Ok(Round { latency_us: tally.latency_us, used })
}
