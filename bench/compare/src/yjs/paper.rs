//! Replays the recorded edits with which an author wrote an academic paper, one edit at a time. Also measures how long
//! clients take to open the resulting document.

use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use bytes::Bytes;
use conclave_bench::bench::Span;
use conclave_bench::document;
use conclave_bench::load::{Progress, Tally};
use conclave_bench::probe::{Probe, Round};
use tokio::sync::watch;
use tokio::time::{Instant, timeout};

use super::client::{Address, Client, SILENCE_TIMEOUT, Writer};
use super::sites::Site;
use super::update::Held;

/// Maximum number of updates in flight. Without a limit, Hocuspocus stalls. Hocuspocus merges all updates that arrive
/// in one event loop iteration, and the merge takes quadratic time: 8 s for 16,000 updates.
pub const WINDOW: usize = 1_000;
pub const CLIENTS_AT_ONCE: usize = 50;
const LONGEST_REPLAY: Duration = Duration::from_secs(180);
/// Number of updates written between checks of the reader's progress.
const BATCH: usize = 128;

/// The Yjs updates that replay a recording of a paper being typed. They are generated before the measurement starts.
#[derive(Clone)]
pub struct Paper {
    pub updates: Arc<Vec<Bytes>>,
    /// For each update of the editing trace, the total number of characters inserted or deleted up to and including
    /// that update (`Held::units`).
    ends: Arc<Vec<u64>>,
    end: Held,
}

impl Paper {
    pub fn load() -> Result<Paper> {
        let updates = document::updates()?;
        let (mut held, mut ends) = (Held::default(), Vec::with_capacity(updates.len()));
        for update in updates.iter() {
            held.add(update)?;
            ends.push(held.units());
        }
        Ok(Paper { updates, ends: Arc::new(ends), end: held })
    }

    /// Returns the Yjs clock and the number of deleted characters that a reader has after it has received the whole
    /// editing trace.
    pub fn end(&self) -> Held {
        self.end
    }

    fn seen(&self, units: u64) -> usize {
        self.ends.partition_point(|end| *end <= units)
    }
}

/// Replays a recorded editing session through one writer, and measures the time until one reader has received the last
/// update. Also returns the reader's client, which is still connected.
pub async fn replay(site: &impl Site, document: &str, paper: &Paper) -> Result<(Round, Client)> {
    let address = site.address(document);
    let reader = Client::open(&address).await?;
    let writer = Client::open(&address).await?.into_writer();
    let begun = Instant::now();
    let tally = Tally::new(Span { from: begun, until: begun + LONGEST_REPLAY }, Progress::default());
    let (seen, sight) = watch::channel(0);
    let probe = Probe::begin(&[], site.processes().await?, 0, &tally).await?;
    let reading = tokio::spawn(follow(reader, paper.end, seen));
    let typing = tokio::spawn(send_trace_updates(writer, paper.clone(), sight.clone()));
    let read = timeout(LONGEST_REPLAY, reading).await;
    let units = *sight.borrow();
    tally.count(paper.seen(units) as u64);
    let used = probe.end().await?;
    if typing.is_finished() {
        typing.await?.context("the writer")?;
    } else {
        typing.abort();
    }
    let seen = || format!("{} of {} updates were seen", paper.seen(units), paper.updates.len());
    let reader = read.with_context(seen)??.with_context(seen)?;
    ensure!(used.operations == paper.updates.len() as u64, seen());
    Ok((Round { latency_us: tally.latency_us, used }, reader))
}

async fn follow(mut reader: Client, end: Held, seen: watch::Sender<u64>) -> Result<Client> {
    while reader.held().units() < end.units() {
        let held = timeout(SILENCE_TIMEOUT, reader.next()).await.context("nothing comes any more")??;
        seen.send_replace(held.units());
    }
    ensure!(reader.held() == end, "the reader has {:?}, the paper is {end:?}", reader.held());
    Ok(reader)
}

async fn send_trace_updates(mut writer: Writer, paper: Paper, mut sight: watch::Receiver<u64>) -> Result<()> {
    let mut sent = 0;
    while sent < paper.updates.len() {
        let seen = paper.seen(*sight.borrow_and_update());
        let until = paper.updates.len().min(seen + WINDOW).min(sent + BATCH);
        if sent >= until {
            sight.changed().await.context("the reader ended")?;
            continue;
        }
        for update in &paper.updates[sent..until] {
            writer.feed(update).await?;
        }
        sent = until;
        writer.flush().await?;
    }
    // Keep the writer connected until the reader has received all updates.
    while paper.seen(*sight.borrow_and_update()) < sent && sight.changed().await.is_ok() {}
    writer.leave().await;
    Ok(())
}

/// Measures the time from connecting until a client has the whole document. Each of the `clients` repeats this in a
/// loop, with a new connection each time.
pub async fn open(site: &impl Site, document: &str, paper: &Paper, clients: usize) -> Result<Round> {
    let processes = site.processes().await?;
    let mut tally = Tally::new(Span::starting_after_warm_up()?, Progress::default());
    let open = |_| tokio::spawn(measure_document_opens_in_loop(site.address(document), paper.end, tally.clone()));
    let tasks: Vec<_> = (0..clients).map(open).collect();
    let used = Probe::measure_resources_during_round(&[], processes, 0, &tally).await?;
    for task in tasks {
        tally.add(&timeout(SILENCE_TIMEOUT, task).await.context("a client does not end")???);
    }
    Ok(Round { latency_us: tally.latency_us, used })
}

async fn measure_document_opens_in_loop(address: Address, end: Held, mut tally: Tally) -> Result<Tally> {
    while Instant::now() < tally.span.until {
        time_one_document_open(&address, end, &mut tally).await?;
    }
    Ok(tally)
}

pub async fn time_one_document_open(address: &Address, end: Held, tally: &mut Tally) -> Result<()> {
    let begun = Instant::now();
    let client = Client::open(address).await?;
    tally.done(begun, Instant::now());
    ensure!(client.held().clock == end.clock, "a client got {:?} of {end:?}", client.held());
    client.leave().await;
    Ok(())
}
