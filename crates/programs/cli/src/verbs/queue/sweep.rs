//! Moves or purges all items of a queue by repeated calls, one batch per call. This file calls the whole series of
//! calls a sweep.
//!
//! ```text
//! call ──items remain──► call … ──goal reached, no progress, or queue empty──► end
//! ```
//!
//! The first reply reports how many items the queue holds. That number is the sweep's goal: the sweep stops once it has
//! moved or purged that many items. Items sent after the first reply do not raise the goal, so a busy sender cannot
//! keep the command running forever.

use std::time::Duration;

use anyhow::{Error, Result};
use conclave_client::{Client, ClientError};
use conclave_proto::v1;
use conclave_types::QueueName;
use conclave_types::limits::{MAX_BATCH_ITEMS, MAX_PURGE_ITEMS};
use serde_json::json;
use tokio::time::Instant;

use super::{name, queue_resource_name};
use crate::flags::{Output, QueueArgs};
use crate::verbs::print;

/// Minimum interval between progress messages.
const PROGRESS_INTERVAL: Duration = Duration::from_secs(1);

/// Moves items to the queue `to`. If `to` is `None`, returns dead letters to their source queues.
pub async fn move_items(
    client: &Client,
    output: Output,
    source: &QueueArgs,
    to: Option<&QueueName>,
    max: Option<u64>,
) -> Result<()> {
    let destination = to.map(|to| queue_resource_name(&source.room, to)).unwrap_or_default();
    let call = async |max_items| {
        let (parent, destination) = (name(source), destination.clone());
        let request = v1::MoveItemsRequest { parent, destination, max_items, ..Default::default() };
        let moved = client.move_items(request).await?;
        Ok(Step { done: moved.moved_count, left: moved.remaining_count })
    };
    let swept = sweep("moved", Sweep::new(max, MAX_BATCH_ITEMS as u32), call).await?;
    if to.is_none() && swept.done == 0 {
        let request = v1::GetQueueStatsRequest { name: name(source), ..Default::default() };
        // Ignore errors, because the statistics are needed only for a hint. The user's token may allow moving dead
        // letters but not reading statistics.
        let stats = client.get_queue_stats(request).await.ok().and_then(|response| response.stats);
        if let Some(hint) = hint_after_empty_redrive(source, stats.unwrap_or_default(), swept.left) {
            eprintln!("{hint}");
        }
    }
    print::records(output, &["moved", "remaining"], &[vec![json!(swept.done), json!(swept.left)]])
}

/// Returns a hint for the user when `queue redrive` found no dead letters to move. For example, if the user named
/// `jobs` instead of `jobs.dead`, the hint suggests `jobs.dead`.
fn hint_after_empty_redrive(source: &QueueArgs, stats: v1::QueueStats, left: u64) -> Option<String> {
    let QueueArgs { room, queue } = source;
    let v1::QueueStats { dead_letter_queue, dead_count, .. } = stats;
    match (dead_count, left) {
        (0, 0) => None,
        (0, _) => Some(format!("what comes first in {queue} is no dead letter")),
        _ => Some(format!(
            "the dead letters of {queue} are in {dead_letter_queue}, {dead_count} now: \
             conclave room queue redrive {room} {dead_letter_queue}"
        )),
    }
}

pub async fn purge(client: &Client, output: Output, target: &QueueArgs, max: Option<u64>) -> Result<()> {
    let call = async |max_items| {
        let request = v1::PurgeItemsRequest { parent: name(target), max_items, ..Default::default() };
        let purged = client.purge_items(request).await?;
        Ok(Step { done: purged.purged_count, left: purged.remaining_count })
    };
    let swept = sweep("purged", Sweep::new(max, MAX_PURGE_ITEMS), call).await?;
    print::records(output, &["purged", "remaining"], &[vec![json!(swept.done), json!(swept.left)]])
}

/// Repeats `call`, which moves or purges one batch of items, until no more items are to be processed. `word` is the
/// verb for progress messages, such as "moved".
async fn sweep(
    word: &str,
    mut sweep: Sweep,
    mut call: impl AsyncFnMut(u32) -> Result<Step, ClientError>,
) -> Result<Step> {
    let mut said_at = Instant::now();
    while let Some(ask) = sweep.ask() {
        match call(ask).await {
            Ok(step) => sweep.take(step),
            Err(error) if sweep.done == 0 => return Err(error.into()),
            Err(error) => return Err(Error::from(error).context(format!("after {} were {word}", sweep.done))),
        }
        if said_at.elapsed() >= PROGRESS_INTERVAL {
            eprintln!("{} {word}, {} remaining", sweep.done, sweep.left);
            said_at = Instant::now();
        }
    }
    Ok(Step { done: sweep.done, left: sweep.left })
}

/// Result of one move or purge call: the number of items processed, and the number left in the queue.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct Step {
    done: u64,
    left: u64,
}

/// Progress of a command that moves or purges queue items in batches. The command stops once it has handled `goal`
/// items in total.
#[derive(Debug)]
struct Sweep {
    goal: u64,
    max_per_call: u32,
    begun: bool,
    done: u64,
    left: u64,
}

impl Sweep {
    fn new(max: Option<u64>, max_per_call: u32) -> Self {
        Sweep { goal: max.unwrap_or(u64::MAX), max_per_call, begun: false, done: 0, left: 0 }
    }

    /// Returns the number of items to request in the next call, or `None` when finished.
    fn ask(&self) -> Option<u32> {
        let wanted = self.goal.saturating_sub(self.done).min(self.max_per_call.into());
        u32::try_from(wanted).ok().filter(|wanted| *wanted > 0)
    }

    fn take(&mut self, step: Step) {
        self.done += step.done;
        self.left = step.left;
        if !self.begun {
            self.begun = true;
            self.goal = self.goal.min(self.done + step.left);
        }
        if step.done == 0 || step.left == 0 {
            self.goal = self.done;
        }
    }
}

#[cfg(test)]
mod tests {
    use conclave_proto::status::{ApiError, to_session_frame_status};
    use conclave_proto::v1::ErrorReason;

    use super::*;

    /// Simulates moving all items out of a queue.
    ///
    /// - `there`: number of items in the queue at the start.
    /// - `sent`: number of items that arrive during each call.
    /// - `a_call`: maximum number of items that one call moves.
    ///
    /// Returns the final counts of moved and remaining items, and the number of items that each call requested.
    async fn swept(max: Option<u64>, mut there: u64, sent: u64, a_call: u64) -> (Step, Vec<u32>) {
        let mut asked = Vec::new();
        let call = async |ask: u32| {
            asked.push(ask);
            let done = there.min(ask.into()).min(a_call);
            there = there - done + sent;
            Ok(Step { done, left: there })
        };
        (sweep("moved", Sweep::new(max, 128), call).await.expect("swept"), asked)
    }

    #[tokio::test]
    async fn bulk_move_ends_when_the_queue_is_empty() {
        assert_eq!(swept(None, 0, 0, 128).await, (Step { done: 0, left: 0 }, vec![128]));
        assert_eq!(swept(None, 300, 0, 128).await, (Step { done: 300, left: 0 }, vec![128, 128, 44]));
        // A call may move fewer items than requested, as happens with large items. Here the first call moves 4 of the
        // queue's 6 items, and the second call requests the remaining 2.
        assert_eq!(swept(None, 6, 0, 4).await, (Step { done: 6, left: 0 }, vec![128, 2]));
    }

    #[tokio::test]
    async fn bulk_move_ends_although_new_items_keep_arriving() {
        let (step, asked) = swept(None, 200, 100, 128).await;
        // The first reply reports 300 items: the initial 200, plus 100 that arrived during the first call. The bulk
        // move stops after these 300, although more items have arrived since.
        assert_eq!((step.done, asked), (300, vec![128, 128, 44]));
    }

    #[tokio::test]
    async fn bulk_move_stops_after_the_requested_number_of_items() {
        assert_eq!(swept(Some(130), 300, 0, 128).await, (Step { done: 130, left: 170 }, vec![128, 2]));
        assert_eq!(swept(Some(1), 300, 0, 128).await, (Step { done: 1, left: 299 }, vec![1]));
    }

    #[tokio::test]
    async fn bulk_move_ends_when_a_call_makes_no_progress() {
        assert_eq!(swept(None, 5, 0, 0).await, (Step { done: 0, left: 5 }, vec![128]));
    }

    #[test]
    fn redrive_of_an_ordinary_queue_suggests_its_dead_letter_queue() {
        let source = QueueArgs { room: "lab".parse().expect("a room"), queue: "jobs".parse().expect("a queue") };
        let stats = |dead_count| v1::QueueStats { dead_letter_queue: "grave".into(), dead_count, ..Default::default() };
        let hint = |dead_count, left| hint_after_empty_redrive(&source, stats(dead_count), left);
        let there = "the dead letters of jobs are in grave, 7 now: conclave room queue redrive lab grave";
        assert_eq!([hint(7, 0), hint(7, 3)], [Some(there.to_owned()), Some(there.to_owned())]);
        assert_eq!(hint(0, 0), None);
        assert_eq!(hint(0, 3), Some("what comes first in jobs is no dead letter".to_owned()));
    }

    #[tokio::test]
    async fn failed_bulk_move_reports_how_many_items_were_moved() {
        let mut calls = 0;
        let call = async |_| {
            calls += 1;
            match calls {
                1 => Ok(Step { done: 128, left: 10 }),
                _ => {
                    let refused = ApiError::new(ErrorReason::QueueClosed, "the queue is closed");
                    Err(ClientError::from(to_session_frame_status(&refused.into())))
                }
            }
        };
        let error = sweep("moved", Sweep::new(None, 128), call).await.expect_err("refused");
        assert_eq!(format!("{error:#}"), "after 128 were moved: FailedPrecondition: the queue is closed");
    }
}
