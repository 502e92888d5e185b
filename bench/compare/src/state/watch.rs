//! Measures the delivery of one writer's changes to 100 watchers, and checks that each watcher gets all in order.

use std::sync::{Arc, OnceLock};
use std::time::Duration;

use anyhow::{Context, Result};
use conclave_bench::load::Tally;
use conclave_bench::probe::{Probe, Round};
use futures::future::try_join_all;
use tokio::task::JoinSet;
use tokio::time::{Instant, timeout};

use super::client::{Client, Connected, Site, WatchMessage, Watcher};
use super::work::{next_value, tally_starting_after_warm_up};

pub const WATCHERS: usize = 100;
/// Number of puts that the writer keeps in flight, each to a different key.
pub const PUTS_IN_FLIGHT: usize = 256;
/// Time limit for the watchers to receive the remaining changes after the writer has stopped.
const CATCH_UP_LIMIT: Duration = Duration::from_secs(60);

/// Result of checking that each watcher received one change for each of the writer's puts.
#[derive(Debug, Clone, Copy)]
pub struct Check {
    /// Number of watchers that did not receive each change exactly once and in order, for any reason.
    pub incomplete_watchers: usize,
    /// Number of gaps that the server reported to all watchers.
    pub gaps: usize,
    /// Time that the slowest watcher needed for the remaining changes after the writer had stopped.
    pub catch_up: Duration,
}

/// Runs one round of the benchmark. The reported rate is the number of changes per second that all watchers together
/// receive. The reported latency is that of the writer's puts.
pub async fn round(site: &impl Site) -> Result<(Round, Check)> {
    let Connected { clients, processes } = site.connect("watch", WATCHERS + 1).await?;
    let (writer, watching_clients) = clients.split_first().context("no client is connected")?;
    let watchers = try_join_all(watching_clients.iter().map(Client::watch)).await?;
    let mut tally = tally_starting_after_warm_up()?;
    let last_revision = Arc::new(OnceLock::new());
    let mut tasks: JoinSet<_> =
        watchers.into_iter().map(|watcher| receive(watcher, tally.clone(), last_revision.clone())).collect();

    let writing = try_join_all((0..PUTS_IN_FLIGHT).map(|key| put_repeatedly(writer, key.to_string(), &tally)));
    let (used, puts) = tokio::try_join!(Probe::measure_resources_during_round(&[], processes, 0, &tally), writing)?;
    let puts: Vec<Put> = puts.into_iter().flatten().collect();
    puts.iter().for_each(|put| tally.latency(put.begun, put.acknowledged));
    let mut written: Vec<u64> = puts.iter().map(|put| put.revision).collect();
    written.sort_unstable();

    // Tell the watchers to stop: set `last_revision`, then write once more. A watcher stops at the first change after
    // `last_revision`.
    last_revision.get_or_init(|| written.last().copied().unwrap_or(0));
    written.push(writer.put("end", next_value()).await?);
    let stopped = Instant::now();
    let mut check = Check { incomplete_watchers: 0, gaps: 0, catch_up: Duration::ZERO };
    while let Some(ended) = timeout(CATCH_UP_LIMIT, tasks.join_next()).await.context("a watcher does not catch up")? {
        let received = ended??;
        check.incomplete_watchers += usize::from(received.revisions != written);
        check.gaps += received.gaps;
        check.catch_up = stopped.elapsed();
    }
    Ok((Round { latency_us: tally.latency_us, used }, check))
}

/// An acknowledged put.
struct Put {
    revision: u64,
    begun: Instant,
    acknowledged: Instant,
}

/// Writes one key, one put at a time, until the measurement period is over.
async fn put_repeatedly(writer: &impl Client, key: String, tally: &Tally) -> Result<Vec<Put>> {
    let mut puts = Vec::new();
    while Instant::now() < tally.span.until {
        let begun = Instant::now();
        let revision = writer.put(&key, next_value()).await?;
        puts.push(Put { revision, begun, acknowledged: Instant::now() });
    }
    Ok(puts)
}

/// The changes and gaps that one watcher received.
#[derive(Debug, Default, PartialEq, Eq)]
struct Received {
    revisions: Vec<u64>,
    gaps: usize,
}

/// Counts the changes that the watcher receives, until it has seen a revision above `last_revision`. `last_revision` is
/// set only once the writer has stopped.
async fn receive(mut watcher: impl Watcher, tally: Tally, last_revision: Arc<OnceLock<u64>>) -> Result<Received> {
    let mut received = Received::default();
    let mut cursor = 0;
    while last_revision.get().is_none_or(|last| cursor <= *last) {
        match watcher.next().await? {
            WatchMessage::Changes(revisions) => {
                tally.count(revisions.len() as u64);
                cursor = revisions.last().copied().unwrap_or(cursor);
                received.revisions.extend(revisions);
            }
            WatchMessage::Gap { to_revision } => {
                cursor = to_revision;
                received.gaps += 1;
            }
        }
    }
    Ok(received)
}

#[cfg(test)]
mod tests {
    use super::*;

    impl Watcher for std::vec::IntoIter<WatchMessage> {
        async fn next(&mut self) -> Result<WatchMessage> {
            Iterator::next(self).context("the watcher read past the last message")
        }
    }

    #[tokio::test]
    async fn watcher_counts_a_gap_but_not_the_changes_that_it_missed_in_the_gap() -> Result<()> {
        let messages = vec![
            WatchMessage::Changes(vec![1, 2]),
            WatchMessage::Gap { to_revision: 9 },
            WatchMessage::Changes(Vec::new()),
            WatchMessage::Changes(vec![10]),
        ];
        let tally = tally_starting_after_warm_up()?;
        let received = receive(messages.into_iter(), tally.clone(), Arc::new(OnceLock::from(9))).await?;
        assert_eq!(received, Received { revisions: vec![1, 2, 10], gaps: 1 });
        assert_eq!(tally.completed_operation_count(), 3);
        Ok(())
    }
}
