//! Stores jobs as items. Each of a fixed set of system rooms has one queue for each kind of job.

use std::collections::BTreeMap;

use conclave_client::ClientError;
use conclave_edge::{Edge, Room, to_json};
use conclave_proto::time::{duration_of_ms, timestamp};
use conclave_proto::v1::{
    CreateQueueRequest, ErrorReason, NewItem, QueueSettings, SendItemsRequest, UpdateQueueRequest,
};
use conclave_types::Timestamp;
use conclave_types::limits::{MAX_BATCH_ITEMS, MAX_IN_FLIGHT_RANGE, MAX_ITEM_BYTES, MAX_ITEM_TIME_MS, MAX_MAX_ITEMS};
use futures::future::try_join_all;
use xxhash_rust::xxh3::xxh3_128;

use crate::Job;
use crate::distant::{self, Checks, REVIEW};
use crate::turns::Turns;

/// Number of job rooms. It decides where stored jobs lie, so it must never shrink.
pub(crate) const JOB_ROOMS: usize = 8;
/// Time for which a queue recognises a job that the relay sends again.
const DEDUPLICATION_MS: u64 = 60 * 60 * 1_000;
const FIRST_BACKOFF_MS: u64 = 500;
const MAX_BACKOFF_MS: u64 = 5 * 60 * 1_000;
/// Longest delay of one item. A job that is due later is sent again after this time.
pub(crate) const MAX_DELAY_MS: u64 = MAX_ITEM_TIME_MS / 2;
/// Delay from which on a job is sent again shortly before its time. Only then can a worker count the jobs that are due
/// with it, which may have been planned over months.
const RECOUNT_FROM_MS: u64 = 2 * 60 * 60 * 1_000;
/// Such a job arrives between one and two of these early.
const RECOUNT_LEAD_MS: u64 = 10 * 60 * 1_000;
/// Header of an item that arrives before its job is due.
pub(crate) const EARLY: &str = "early";

/// A job that an event has caused.
#[derive(Debug, Clone, PartialEq)]
pub struct Dispatch {
    /// Usually the event's id. Within an hour, only the first job of one cause, kind, project and key is stored.
    pub cause: String,
    pub job: Job,
}

pub(crate) fn room(edge: &Edge, index: usize) -> Room {
    edge.cluster_room(&format!("jobs-{index}"))
}

pub(crate) fn name(room: &Room, kind: &str) -> String {
    format!("{}/queues/{kind}", room.path())
}

/// Gives a queue the settings for jobs. A send may have created it already.
pub(crate) async fn configure(room: &Room, kind: &str) -> Result<(), ClientError> {
    let settings = Some(QueueSettings {
        max_attempts: Some(0),
        max_items: Some(MAX_MAX_ITEMS),
        backoff: Some(duration_of_ms(FIRST_BACKOFF_MS)),
        max_backoff: Some(duration_of_ms(MAX_BACKOFF_MS)),
        deduplication_window: Some(duration_of_ms(DEDUPLICATION_MS)),
        max_in_flight: Some(*MAX_IN_FLIGHT_RANGE.end()),
        ..Default::default()
    });
    let name = name(room, kind);
    match room.call(UpdateQueueRequest { name: name.clone(), settings: settings.clone(), ..Default::default() }).await {
        Err(error) if error.reason == Some(ErrorReason::QueueNotFound) => {
            room.call(CreateQueueRequest { name, settings, ..Default::default() }).await.map(drop)
        }
        updated => updated.map(drop),
    }
}

pub(crate) fn item(job: &Job, now_ms: u64, turns: &Turns) -> NewItem {
    let lead_ms = RECOUNT_LEAD_MS + hash(&[&job.key]) as u64 % RECOUNT_LEAD_MS;
    let ready_ms = if job.due_ms > now_ms + RECOUNT_FROM_MS {
        (job.due_ms - lead_ms).min(now_ms + MAX_DELAY_MS)
    } else {
        job.due_ms
    };
    let mut item =
        NewItem { body: to_json(job).into(), priority: turns.take(job, ready_ms.max(now_ms)), ..Default::default() };
    if job.due_ms > 0 {
        item.deliver_time = Some(timestamp(Timestamp(ready_ms)));
    } else if job.ordered {
        item.group = format!("{:x}", hash(&[&job.project, &job.key]));
    }
    if job.due_ms > ready_ms {
        item.headers.insert(EARLY.into(), "true".into());
    }
    item
}

/// Stores the jobs, and keeps the order of those with one key.
pub(crate) async fn send(
    edge: &Edge,
    dispatches: Vec<Dispatch>,
    turns: &Turns,
    checks: &Checks,
) -> Result<(), ClientError> {
    // A review must find the jobs that were sent before it.
    let (reviews, others) = dispatches.into_iter().partition(|dispatch| dispatch.job.kind == REVIEW.name);
    for dispatches in [others, reviews] {
        let queues = items_by_queue(dispatches, edge.now_ms(), turns).into_iter();
        try_join_all(queues.map(|((index, kind), items)| send_items(room(edge, index), kind, items, checks))).await?;
    }
    Ok(())
}

async fn send_items(room: Room, kind: String, items: Vec<NewItem>, checks: &Checks) -> Result<(), ClientError> {
    for items in batches(items) {
        let sent = room
            .call(SendItemsRequest { parent: name(&room, &kind), items: items.clone(), ..Default::default() })
            .await?;
        if checks.contains_key(kind.as_str()) {
            let added = (0..).zip(items).filter(|(index, _)| !sent.duplicates.contains(index)).zip(sent.first_item..);
            let stored = added
                .filter_map(|((_, item), number)| Some((number, serde_json::from_slice(&item.body).ok()?)))
                .collect();
            distant::note(&room, stored).await;
        }
    }
    Ok(())
}

pub(crate) fn room_index(job: &Job) -> usize {
    (hash(&[&job.project, &job.key]) % JOB_ROOMS as u128) as usize
}

fn items_by_queue(dispatches: Vec<Dispatch>, now_ms: u64, turns: &Turns) -> BTreeMap<(usize, String), Vec<NewItem>> {
    let mut queues = BTreeMap::<_, Vec<_>>::new();
    for Dispatch { cause, job } in dispatches {
        let item = NewItem {
            message_id: format!("{:x}", hash(&[&cause, &job.project, &job.key])),
            ..item(&job, now_ms, turns)
        };
        if item.body.len() > MAX_ITEM_BYTES {
            // Retrying would block the outbox forever.
            tracing::error!(kind = job.kind, project = job.project, "skipping a job that is too large");
            continue;
        }
        queues.entry((room_index(&job), job.kind)).or_default().push(item);
    }
    queues
}

/// Splits items into batches that each fit one request.
fn batches(items: Vec<NewItem>) -> Vec<Vec<NewItem>> {
    let mut batches: Vec<Vec<NewItem>> = Vec::new();
    let mut bytes = 0;
    for item in items {
        bytes += item.body.len();
        match batches.last_mut() {
            Some(batch) if batch.len() < MAX_BATCH_ITEMS && bytes <= MAX_ITEM_BYTES => batch.push(item),
            _ => {
                bytes = item.body.len();
                batches.push(vec![item]);
            }
        }
    }
    batches
}

pub(crate) fn hash(parts: &[&str]) -> u128 {
    xxh3_128(parts.join("\0").as_bytes())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn job(key: &str, bytes: usize) -> Job {
        Job::new("kind", "shop", key, &"x".repeat(bytes))
    }

    #[test]
    fn repeated_dispatch_has_the_same_queue_and_id_and_an_oversized_one_is_skipped() {
        let rows = [("1", 1), ("1", 1), ("2", 1), ("3", MAX_ITEM_BYTES)];
        let dispatches = rows.map(|(cause, bytes)| Dispatch { cause: cause.into(), job: job("a", bytes) });
        let (_, items) = items_by_queue(dispatches.into(), 0, &Turns::default()).pop_first().unwrap();
        let repeats: Vec<_> = items.iter().map(|item| item.message_id == items[0].message_id).collect();
        assert_eq!(repeats, [true, true, false]);
    }

    #[test]
    fn batches_keep_the_limits_of_count_and_size() {
        let sizes = |count, bytes| {
            batches(vec![item(&job("a", bytes), 0, &Turns::default()); count]).iter().map(Vec::len).collect::<Vec<_>>()
        };
        assert_eq!(sizes(300, 1), [128, 128, 44]);
        assert_eq!(sizes(5, 100 << 10), [2, 2, 1]);
    }

    #[test]
    fn only_a_job_with_a_long_delay_arrives_early() {
        let is_early = |due_ms| item(&job("a", 1).due_at(due_ms), 7, &Turns::default()).headers.contains_key(EARLY);
        assert_eq!([0, RECOUNT_FROM_MS + 7, RECOUNT_FROM_MS + 8].map(is_early), [false, false, true]);
    }
}
