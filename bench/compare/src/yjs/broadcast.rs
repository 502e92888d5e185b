//! Broadcast workload: one client types into a document that many clients have open.

use std::collections::VecDeque;
use std::pin::pin;
use std::thread;
use std::time::Duration;

use anyhow::{Context, Result};
use conclave_bench::bench::Span;
use conclave_bench::load::{Progress, Tally};
use conclave_bench::open_loop::wait_until;
use conclave_bench::probe::{Probe, Round};
use futures::StreamExt;
use futures::stream::FuturesUnordered;
use tokio::sync::{mpsc, watch};
use tokio::time::{Instant, timeout};
use tokio_util::sync::CancellationToken;

use super::client::{Client, SILENCE_TIMEOUT, Writer};
use super::sites::Site;
use super::update::{TYPED, typed};

pub const PER_SECOND: u32 = 20;
/// Maximum updates in flight when the writer is not rate-limited.
pub const WINDOW: usize = 64;
/// Maximum number of updates by which the writer may fall behind its schedule. Falling further behind makes the
/// measurement invalid.
const MAX_BEHIND: usize = 256;

/// The rate at which the writer sends updates.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Pace {
    /// The writer sends [`PER_SECOND`] updates per second. Latency is the time from an update's scheduled send time to
    /// its arrival at each reader.
    Steady,
    /// The writer keeps [`WINDOW`] updates in flight. An update is in flight until the first reader has received it.
    /// Latency is the time from sending the update to that moment.
    Saturated,
}

/// Measures one round with one writer and `peers - 1` readers. Each update counts as one operation per reader that
/// receives it, even if the server merged it with other updates.
pub async fn round(site: &impl Site, document: &str, peers: usize, pace: Pace) -> Result<Round> {
    let address = site.address(document);
    let mut readers = Vec::with_capacity(peers - 1);
    for _ in 1..peers {
        readers.push(Client::open(&address).await?);
    }
    let writer = Client::open(&address).await?.into_writer();
    let processes = site.processes().await?;
    let mut tally = Tally::new(Span::starting_after_warm_up()?, Progress::default());
    let begun = Instant::now();
    let (seen, sight) = watch::channel(0);
    let over = CancellationToken::new();
    let steady = (pace == Pace::Steady).then_some(begun);
    let reading = readers.into_iter().enumerate().map(|(index, client)| Reading {
        client,
        tally: tally.clone(),
        steady,
        seen: (index == 0).then(|| seen.clone()),
        over: over.clone(),
    });
    let mut tasks: FuturesUnordered<_> = reading.map(|reading| tokio::spawn(reading.run())).collect();
    let until = tally.span.until;
    let writing = tokio::spawn(match pace {
        Pace::Steady => futures::future::Either::Left(steadily(writer, begun, tally.clone())),
        Pace::Saturated => futures::future::Either::Right(saturated(writer, sight, tally.clone())),
    });
    let used = Probe::measure_resources_during_round(&[], processes, 0, &tally).await?;
    let written = timeout(SILENCE_TIMEOUT, writing).await.context("the writer does not end")???;
    over.cancel();
    tally.add(&written);
    debug_assert!(Instant::now() >= until);
    while let Some(read) = tasks.next().await {
        tally.add(&read??);
    }
    Ok(Round { latency_us: tally.latency_us, used })
}

fn due(begun: Instant, update: u64) -> Instant {
    begun + Duration::from_secs(1) * update as u32 / PER_SECOND
}

/// A client that only reads the document.
struct Reading {
    client: Client,
    tally: Tally,
    /// Scheduled time of the first update, if the updates are sent at a fixed rate.
    steady: Option<Instant>,
    seen: Option<watch::Sender<u64>>,
    over: CancellationToken,
}

impl Reading {
    async fn run(mut self) -> Result<Tally> {
        let mut over = pin!(self.over.cancelled());
        let mut updates = 0;
        loop {
            let held = tokio::select! {
                held = self.client.next() => held?,
                () = &mut over => return Ok(self.tally),
            };
            let (now, seen) = (Instant::now(), held.clock / TYPED);
            self.tally.count(seen - updates);
            if let Some(begun) = self.steady {
                (updates..seen).for_each(|update| self.tally.latency(due(begun, update), now));
            }
            updates = seen;
            if let Some(watched) = &self.seen {
                watched.send_replace(seen);
            }
        }
    }
}

/// Sends updates at a fixed rate. A separate thread schedules the sends. Tokio's timer has a resolution of only 1 ms,
/// and its error would dominate the measured latency.
async fn steadily(mut writer: Writer, begun: Instant, tally: Tally) -> Result<Tally> {
    let until = tally.span.until;
    let (told, mut ticks) = mpsc::channel(MAX_BEHIND);
    let pace = move || {
        for update in 0.. {
            let at = due(begun, update);
            if at >= until || told.is_closed() {
                return Ok(());
            }
            wait_until(at);
            told.try_send(update).context("the writer does not keep up")?;
        }
        Ok::<_, anyhow::Error>(())
    };
    let pacer = thread::Builder::new().name("pacer".into());
    #[expect(clippy::disallowed_methods, reason = "a runtime that is busy would send late, and hide it")]
    let pacer = pacer.spawn(pace)?;
    while let Some(update) = ticks.recv().await {
        writer.feed(&typed(update)).await?;
        writer.flush().await?;
    }
    pacer.join().map_err(|_| anyhow::anyhow!("the pacing thread panicked"))??;
    writer.leave().await;
    Ok(tally)
}

async fn saturated(mut writer: Writer, mut sight: watch::Receiver<u64>, mut tally: Tally) -> Result<Tally> {
    let (mut sent, mut flying) = (0, VecDeque::with_capacity(WINDOW));
    loop {
        let (now, seen) = (Instant::now(), *sight.borrow_and_update());
        while sent - (flying.len() as u64) < seen
            && let Some(begun) = flying.pop_front()
        {
            tally.latency(begun, now);
        }
        if now >= tally.span.until {
            break;
        }
        while flying.len() < WINDOW {
            writer.feed(&typed(sent)).await?;
            sent += 1;
            flying.push_back(now);
        }
        writer.flush().await?;
        let more = timeout(SILENCE_TIMEOUT, sight.changed()).await;
        more.with_context(|| format!("{} of {sent} updates were seen, then no more", seen))?
            .context("a reader ended")?;
    }
    writer.leave().await;
    Ok(tally)
}
