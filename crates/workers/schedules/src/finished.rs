//! Deletes old schedules that have had their only run, so that they do not use up the project's limit.

use std::time::Duration;

use conclave_edge::Transaction;
use conclave_proto::v1::Schedule;
use conclave_proto::v1::schedule_settings::Timing;
use conclave_records::fields::ms_of;
use conclave_records::{Result, Store, put};
use conclave_worker::{Attempt, Job, JobKind, Next};

use crate::records;

pub const SWEEP: JobKind = JobKind { name: "schedule-sweep", concurrency: 8, timeout: Duration::from_hours(1) };
/// Shortest time between two sweeps of a project, each of which reads all its schedules.
pub const INTERVAL: Duration = Duration::from_mins(10);
const KEY: &str = "sweep";
const KEPT_MS: u64 = 30 * 24 * 60 * 60 * 1_000;
const KEPT_COUNT: usize = 10_000;

/// Returns the time of a finished schedule's last run. One that was paused before its time is not finished.
pub fn since(schedule: &Schedule) -> Option<u64> {
    let Timing::Time(time) = schedule.settings.as_ref()?.timing.as_ref()? else { return None };
    let last = schedule.last_run.as_ref().filter(|run| ms_of(run.schedule_time) >= ms_of(Some(*time)))?;
    ms_of(last.end_time).filter(|_| schedule.next_run_time.is_none())
}

/// Sends a sweep, unless the project has had one lately.
pub async fn plan_sweep(store: &Store<Schedule>, due_ms: u64) -> Result<()> {
    let mut transaction = Transaction::default();
    transaction.require(KEY, 0);
    put(&mut transaction, KEY, &(), Some(INTERVAL));
    transaction.send_job(Job::new(SWEEP.name, &store.room.actor.project, KEY, &()).due_at(due_ms));
    store.commit(transaction).await.map(drop)
}

pub async fn sweep(Attempt { edge, job, .. }: Attempt) -> Result<Next> {
    let store = records::open(&edge, &job.project);
    let describe =
        |schedule: Schedule| Some((since(&schedule)?, records::etag_of(&schedule), schedule.name, schedule.uid));
    let mut finished = store.select("rooms/-", describe).await?;
    finished.sort();
    let outdated = finished.partition_point(|(end_ms, ..)| end_ms + KEPT_MS < edge.now_ms());
    finished.truncate(outdated.max(finished.len().saturating_sub(KEPT_COUNT)));
    for (_, etag, name, uid) in finished {
        // A schedule that has got a new time fails the attempt, and the next one leaves it alone.
        records::delete_if_unchanged(&store, &name, &uid, &etag).await?;
    }
    Ok(Next::Done)
}
