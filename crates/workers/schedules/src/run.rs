//! Does the runs that are due.
//!
//! A job counts only while its time is the schedule's `next_run_time`. The commit that changes this time also sends the
//! job for the new time, so a repeated or outdated job has no successor.

use std::collections::HashSet;
use std::sync::Arc;
use std::time::Duration;

use conclave_client::ClientError;
use conclave_edge::{Room, Transaction};
use conclave_proto::v1::schedule_run::State;
use conclave_proto::v1::{ErrorReason, Schedule, ScheduleRun};
use conclave_records::fields::{ms_of, time_of};
use conclave_records::{Result, rooms};
use conclave_worker::{Attempt, Job, JobKind, Next, Worker};
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};

use crate::records::{self, SCHEDULES};
use crate::timetable::{Step, Timetable};
use crate::watermark::Watermark;

/// The cause of the room runs that schedules start.
pub const CAUSE: &str = "schedule";
const RUN: JobKind = JobKind { name: "schedule-run", concurrency: 2_048, timeout: Duration::from_secs(60) };
const CLEAN: JobKind = JobKind { name: "schedule-cleanup", concurrency: 32, timeout: Duration::from_secs(60 * 60) };

/// The payload of a run's job, whose key is the schedule's name.
#[derive(Serialize, Deserialize)]
struct Input {
    uid: String,
    watermark: Option<Watermark>,
}

/// A step that has ended.
struct Progress {
    step: Step,
    watermark: Watermark,
    /// The reason why the room refused the items.
    refusal: Option<String>,
}

/// A second, and the uids of the rooms that this worker has woken in it. Many schedules of one room share one call.
type WokenRooms = Mutex<(u64, HashSet<String>)>;

/// Lets the worker run schedules, and delete those of deleted rooms.
pub fn add_jobs(worker: &mut Worker) {
    let woken = Arc::<WokenRooms>::default();
    worker.handle(RUN, move |attempt| run(attempt, woken.clone()));
    rooms::send_job_on_deletion(worker, CLEAN.name);
    worker.handle(CLEAN, clean);
}

/// Sets the time of the next run, unless the schedule is paused, and sends its job.
pub fn set_next_run(
    schedule: &mut Schedule,
    transaction: &mut Transaction,
    project: &str,
    next: Option<u64>,
    watermark: Option<&Watermark>,
) {
    let next = next.filter(|_| schedule.settings.as_ref().is_some_and(|settings| !settings.paused));
    schedule.next_run_time = next.map(time_of);
    if let Some(next) = next {
        let input = Input { uid: schedule.uid.clone(), watermark: watermark.cloned() };
        transaction.send_job(Job::new(RUN.name, project, &schedule.name, &input).due_at(next));
    }
}

async fn run(Attempt { edge, job, .. }: Attempt, woken: Arc<WokenRooms>) -> Result<Next> {
    let Input { uid, watermark } = job.input()?;
    let store = records::open(&edge, &job.project);
    let Some(current) = store.get(&job.key).await? else { return Ok(Next::Done) };
    if current.value.uid != uid || !is_next(&current.value, &job) {
        return Ok(Next::Done);
    }
    let room = edge.own_actor(&job.project).room(SCHEDULES.parse(&job.key)?.room);
    let Some(progress) = Box::pin(send(&room, &current.value, job.due_ms, watermark)).await? else {
        return records::delete(&store, &job.key, &uid).await.map(|()| Next::Done);
    };
    if !progress.step.runs.is_empty() {
        wake(&room, &current.value.room_uid, &woken).await?;
    }
    let change = |schedule: &mut Schedule, transaction: &mut Transaction| -> Result<()> {
        if schedule.uid == uid {
            record(schedule, transaction, &job, &progress, edge.now_ms());
        }
        Ok(())
    };
    store.change(&job.key, current, &change).await?;
    Ok(Next::Done)
}

/// Sends the items that are due. Returns `None` if the room was deleted. The job's time limit bounds the retries.
async fn send(room: &Room, schedule: &Schedule, due: u64, known: Option<Watermark>) -> Result<Option<Progress>> {
    let timetable = Timetable::new(&schedule.settings.clone().unwrap_or_default())?;
    let now = room.actor.edge.now_ms();
    // A skipped run has no commit that would notice an outdated watermark.
    let mut known = known.filter(|_| !timetable.is_missed(due, now));
    loop {
        if known.is_none() {
            known = Watermark::read(room, schedule).await?;
        }
        let Some(mut watermark) = known.take() else { return Ok(None) };
        let step = timetable.step(due, now, watermark.sent_through_ms);
        let refusal = match watermark.send(room, schedule, &step.runs).await {
            Ok(true) => None,
            Ok(false) | Err(ClientError { reason: Some(ErrorReason::RoomNotFound), .. }) => continue,
            Err(error) if is_refusal(&error) => Some(error.message),
            Err(error) => return Err(error),
        };
        return Ok(Some(Progress { step, watermark, refusal }));
    }
}

/// Adds a step's runs to the history, and moves on to the next run.
fn record(schedule: &mut Schedule, transaction: &mut Transaction, job: &Job, progress: &Progress, now_ms: u64) {
    let Progress { step, watermark, refusal } = progress;
    let is_next = is_next(schedule, job);
    // The runs of a schedule that was paused or changed meanwhile are recorded too, but only by one attempt.
    if !is_next && schedule.last_run.as_ref().is_some_and(|last| ms_of(last.schedule_time) >= Some(job.due_ms)) {
        return;
    }
    let mut add = |time: u64, state: State, error: String| {
        let run = ScheduleRun { schedule_time: Some(time_of(time)), state: state.into(), error, ..Default::default() };
        records::add_run(schedule, transaction, run, now_ms);
    };
    if step.runs.is_empty() {
        add(job.due_ms, State::Skipped, String::new());
    }
    for &time in &step.runs {
        match refusal {
            Some(error) if time > watermark.sent_through_ms => add(time, State::Failed, error.clone()),
            _ => add(time, State::Sent, String::new()),
        }
    }
    if is_next {
        let settings = schedule.settings.get_or_insert_default();
        settings.paused |= settings.once && watermark.sent_through_ms >= job.due_ms;
        set_next_run(schedule, transaction, &job.project, step.next, Some(watermark));
    }
}

async fn wake(room: &Room, uid: &str, woken: &WokenRooms) -> Result<()> {
    let is_first = {
        let mut woken = woken.lock();
        let second = room.actor.edge.now_seconds();
        if woken.0 != second {
            *woken = (second, HashSet::new());
        }
        woken.1.insert(uid.to_owned())
    };
    if is_first && let Err(error) = rooms::wake(&room.actor, &room.name, CAUSE).await {
        woken.lock().1.remove(uid);
        return Err(error);
    }
    Ok(())
}

async fn clean(Attempt { edge, job, .. }: Attempt) -> Result<Next> {
    let room_uid: String = job.input()?;
    let store = records::open(&edge, &job.project);
    let orphan = |schedule: Schedule| (schedule.room_uid == room_uid).then_some((schedule.name, schedule.uid));
    for (name, uid) in store.select(&job.key, orphan).await? {
        records::delete(&store, &name, &uid).await?;
    }
    Ok(Next::Done)
}

fn is_next(schedule: &Schedule, job: &Job) -> bool {
    ms_of(schedule.next_run_time) == Some(job.due_ms)
}

/// True if only the room's users can remove the cause, so that a retry is useless.
fn is_refusal(error: &ClientError) -> bool {
    use ErrorReason::{FieldInvalid, QueueClosed, QueueFull, QueueLimit, StateFull, TooLarge};
    matches!(error.reason, Some(QueueFull | QueueClosed | QueueLimit | StateFull | FieldInvalid | TooLarge))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn second_attempt_at_a_run_records_nothing_and_sends_no_second_job() {
        let mut schedule = Schedule { next_run_time: Some(time_of(5)), ..Default::default() };
        let job = Job::new(RUN.name, "shop", "a", &()).due_at(5);
        let step = Step { runs: vec![5], next: Some(9) };
        let progress = Progress { step, watermark: Watermark::default(), refusal: None };
        for writes in [2, 0] {
            let mut transaction = Transaction::default();
            record(&mut schedule, &mut transaction, &job, &progress, 0);
            assert_eq!((transaction.write_count(), ms_of(schedule.next_run_time)), (writes, Some(9)));
        }
    }
}
