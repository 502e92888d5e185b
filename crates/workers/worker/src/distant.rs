//! Cancels the outdated jobs that are due only in the distant future, such as those of deleted schedules.
//!
//! A job room lists such jobs in the expiring entries `distant/HASH/ITEM`. A **review** asks for each listed job of one
//! key whether it is still wanted. A job that a crash has kept off the list waits for its time, and then does nothing.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use conclave_client::ClientError;
use conclave_edge::{Edge, Room, Transaction};
use conclave_proto::v1::{CancelItemsRequest, ErrorReason};
use conclave_types::limits::MAX_BATCH_ITEMS;
use futures::future::BoxFuture;

use crate::queues::{self, MAX_DELAY_MS};
use crate::{Attempt, Job, JobKind, Next};

pub(crate) const REVIEW: JobKind = JobKind { name: "job-review", concurrency: 64, timeout: Duration::from_secs(600) };
/// A job that is due sooner is not worth an entry.
const DISTANT_MS: u64 = 15 * 60 * 1_000;

pub(crate) type IsWanted = fn(Edge, Job) -> BoxFuture<'static, Result<bool, ClientError>>;
/// The test of each kind of job that has one.
pub(crate) type Checks = BTreeMap<&'static str, IsWanted>;

/// Returns the job that cancels the outdated jobs of a key; see [`Worker::cancel_unless`](crate::Worker::cancel_unless).
pub fn review(kind: JobKind, project: &str, key: &str) -> Job {
    Job { ordered: true, ..Job::new(REVIEW.name, project, key, &kind.name) }
}

/// Lists the distant ones among jobs that were stored under these item numbers.
pub(crate) async fn note(room: &Room, stored: Vec<(u64, Job)>) {
    let mut transaction = Transaction::default();
    for (item, job) in stored {
        let delay_ms = job.due_ms.saturating_sub(room.actor.edge.now_ms()).min(MAX_DELAY_MS);
        if delay_ms > DISTANT_MS {
            transaction.put_with_ttl(
                &format!("{}{item:020}", prefix(&job.kind, &job)),
                &job,
                Duration::from_millis(delay_ms),
            );
        }
    }
    if let Err(error) = Box::pin(transaction.commit(room)).await {
        tracing::debug!(%error, "distant jobs were not listed");
    }
}

/// Keeps only the newest wanted job of each page. A job that becomes wanted again is sent anew, so none is missed.
pub(crate) async fn cancel_outdated(
    Attempt { edge, job, .. }: Attempt,
    checks: Arc<Checks>,
) -> Result<Next, ClientError> {
    let kind: String = job.input()?;
    let Some(is_wanted) = checks.get(kind.as_str()) else { return Ok(Next::Done) };
    let room = queues::room(&edge, queues::room_index(&job));
    let prefix = prefix(&kind, &job);
    loop {
        let (mut listed, more) = room.page::<Job>(&prefix, MAX_BATCH_ITEMS as u32, "").await?;
        for index in (0..listed.len()).rev() {
            if is_wanted(edge.clone(), listed[index].1.value.clone()).await? {
                listed.remove(index);
                break;
            }
        }
        if listed.is_empty() {
            return Ok(Next::Done);
        }
        let items = listed.iter().filter_map(|(item, _)| item.parse().ok()).collect();
        match room.call(CancelItemsRequest { parent: queues::name(&room, &kind), items, ..Default::default() }).await {
            Err(error) if error.reason != Some(ErrorReason::QueueNotFound) => return Err(error),
            _ => room.delete_keys(listed.iter().map(|(item, _)| format!("{prefix}{item}")).collect()).await?,
        }
        if more.is_empty() {
            return Ok(Next::Done);
        }
    }
}

fn prefix(kind: &str, job: &Job) -> String {
    format!("distant/{:032x}/", queues::hash(&[kind, &job.project, &job.key]))
}
