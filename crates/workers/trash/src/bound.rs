//! Keeps a project's trash within its bound over all shards. Each shard already does so for its own part.

use std::future::ready;
use std::time::Duration;

use conclave_proto::v1::change_trash_record_request::Change;
use conclave_proto::v1::{ErrorReason, GetRoomRequest, TrashKind};
use conclave_records::Result;
use conclave_records::rooms::{DELETED, is_erased};
use conclave_worker::{Attempt, Dispatch, Event, Job, JobKind, Next, Worker};
use futures::future::try_join_all;

use crate::records::{STEP, Store, tables_room};

const TRIM: JobKind = JobKind { name: "trim-trash", concurrency: 16, timeout: Duration::from_secs(10 * 60) };
const MEASURE: JobKind = JobKind { name: "measure-trash", concurrency: 16, timeout: Duration::from_secs(60) };
/// The event by which a shard reports that a project's trash has grown.
const GROWN: &str = "trash.grown";
/// The reports of this time share one job.
const PERIOD_MS: u64 = 1_000;

pub fn add_jobs(worker: &mut Worker) {
    worker.listen(|_, events| ready(Ok(events.iter().filter_map(dispatch).collect())));
    worker.handle(TRIM, trim);
    worker.handle(MEASURE, measure_tables);
}

fn dispatch(event: &Event) -> Option<Dispatch> {
    if event.kind == DELETED && !is_erased(event) {
        let job = Job::new(MEASURE.name, &event.project, &format!("rooms/{}", event.room), &event.room_uid);
        return Some(Dispatch { cause: event.id.clone(), job });
    }
    let project = event.data.get("project").filter(|_| event.kind == GROWN)?;
    let end_ms = (event.time_ms / PERIOD_MS + 1) * PERIOD_MS;
    Some(Dispatch { cause: end_ms.to_string(), job: Job::new(TRIM.name, project, project, &()).due_at(end_ms) })
}

/// Purges the oldest entries, but never the newest.
async fn trim(Attempt { edge, job, .. }: Attempt) -> Result<Next> {
    let store = Store::new(&edge, &job.project)?;
    loop {
        // A round uses only the pages that came with its total, so two jobs at once purge no more than one would.
        let (mut records, max_bytes) = store.oldest().await?;
        let (mut total, mut oldest) = (records.counted_bytes(), Vec::new());
        while total > max_bytes
            && oldest.len() < STEP as usize
            && let Some(record) = records.next().await?.filter(|record| record.counted_bytes < total)
        {
            total -= record.counted_bytes;
            oldest.push(record);
        }
        try_join_all(oldest.iter().map(|record| store.change_unless_gone(record, Change::Purge(true)))).await?;
        if oldest.len() < STEP as usize {
            return Ok(Next::Done);
        }
    }
}

/// Adds the size of a deleted room's tables to its entry.
async fn measure_tables(Attempt { edge, job, .. }: Attempt) -> Result<Next> {
    let (store, uid) = (Store::new(&edge, &job.project)?, job.input::<String>()?);
    let request = GetRoomRequest { name: tables_room(&uid), with_summary: true, ..Default::default() };
    let bytes = match store.0.call_with_retries(request).await {
        Err(error) if error.reason == Some(ErrorReason::RoomNotFound) => return Ok(Next::Done),
        found => found?.room.and_then(|room| room.summary).unwrap_or_default().stored_bytes,
    };
    let mut records = store.of_rooms([(job.key.clone(), 0..=u64::MAX)]);
    while let Some(record) = records.next().await? {
        if record.holder_uid == uid {
            if record.entry.as_ref().is_some_and(|entry| entry.kind() == TrashKind::Room) {
                store.change_unless_gone(&record, Change::TableBytes(bytes)).await?;
            }
            break;
        }
    }
    Ok(Next::Done)
}
