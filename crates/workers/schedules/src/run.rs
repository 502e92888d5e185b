//! Does the runs that are due.
//!
//! A job counts only while its time is the schedule's `next_run_time`. The commit that changes this time also sends the
//! job for the new time, so a repeated or outdated job has no successor.

use std::sync::Arc;
use std::time::Duration;

use conclave_client::ClientError;
use conclave_edge::{Edge, Room, Transaction};
use conclave_proto::v1::schedule_run::State;
use conclave_proto::v1::{ErrorReason, GetItemRequest, Schedule, ScheduleRun};
use conclave_records::fields::{ms_of, time_of};
use conclave_records::{Result, rooms, trash};
use conclave_worker::{Attempt, Job, JobKind, Next, Worker};

use serde::{Deserialize, Serialize};

use crate::finished;
use crate::pace::Pace;
use crate::records::{self, SCHEDULES};
use crate::restore::Schedules;
use crate::timetable::{Step, Timetable};
use crate::watermark::Watermark;

/// The cause of the room runs that schedules start.
pub const CAUSE: &str = "schedule";
/// More runs at once would only make each slower, also that of another project.
const RUN: JobKind = JobKind { name: "schedule-run", concurrency: 256, timeout: Duration::from_secs(60) };
const CLEAN: JobKind = JobKind { name: "schedule-cleanup", concurrency: 32, timeout: Duration::from_secs(60 * 60) };

/// Time in which the schedules of one room share the call that wakes it.
const WAKE_STEP_MS: u64 = 1_000;
/// Pause of a run that waits for a quota, and the further pause for each other such run of its project.
const QUOTA_PAUSE_MS: u64 = 3_000;
const QUOTA_STEP_MS: u64 = 20;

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
    /// The reason why the room refused the items, or why a run on time was skipped.
    refusal: Option<String>,
}

#[derive(Default)]
struct Paces {
    /// By the uid of a room.
    wakes: Pace,
    /// By project.
    retries: Pace,
    /// By project.
    sweeps: Pace,
}

/// Lets the worker run schedules, and delete those of deleted rooms.
pub fn add_jobs(worker: &mut Worker) {
    let paces = Arc::<Paces>::default();
    worker.handle(RUN, move |attempt| run(attempt, paces.clone()));
    worker.cancel_unless(RUN, |edge, job| Box::pin(is_wanted(edge, job)));
    worker.handle(finished::SWEEP, finished::sweep);
    rooms::send_job_on_erasure(worker, CLEAN.name);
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
    schedule.wait_reason.clear();
    if let Some(next) = next {
        let input = Input { uid: schedule.uid.clone(), watermark: watermark.cloned() };
        transaction.send_job(Job::new(RUN.name, project, &schedule.name, &input).due_at(next));
    }
}

/// Has the job of the next run cancelled. Call it in the commit that deletes or changes this time, after any new job.
pub fn cancel_next_run(before: &Schedule, transaction: &mut Transaction, project: &str) {
    if before.next_run_time.is_some() {
        transaction.send_job(conclave_worker::review(RUN, project, &before.name));
    }
}

async fn is_wanted(edge: Edge, job: Job) -> Result<bool> {
    let Input { uid, .. } = job.input()?;
    let current = records::open(&edge, &job.project).get(&job.key).await?;
    Ok(current.is_some_and(|current| current.value.uid == uid && is_next(&current.value, &job)))
}

async fn run(attempt: Attempt, paces: Arc<Paces>) -> Result<Next> {
    let Attempt { edge, job, .. } = &attempt;
    let Input { uid, watermark } = job.input()?;
    let store = records::open(edge, &job.project);
    let Some(current) = store.get(&job.key).await? else { return Ok(Next::Done) };
    if current.value.uid != uid || !is_next(&current.value, job) {
        return Ok(Next::Done);
    }
    let room = edge.own_actor(&job.project).room(SCHEDULES.parse(&job.key)?.room);
    if let Some(later) = attempt.wait_for_rate(&room.name) {
        return Ok(later);
    }
    let progress = match Box::pin(send(&room, &current.value, job.due_ms, watermark)).await {
        Ok(Some(progress)) => progress,
        Ok(None) => {
            let gone = &current.value.room_uid;
            return trash::give_way::<Schedules>(edge, &job.project, &room.name, gone).await.map(|()| Next::Done);
        }
        Err(error) if error.reason == Some(ErrorReason::QuotaExceeded) => {
            let show = |schedule: &mut Schedule, _: &mut Transaction| {
                if is_next(schedule, job) {
                    schedule.wait_reason.clone_from(&error.message);
                }
                Ok(())
            };
            store.change(&job.key, current, &show).await?;
            let pause_ms = QUOTA_PAUSE_MS + paces.retries.queue(&job.project, edge.now_ms(), QUOTA_STEP_MS);
            return Ok(Next::Later(Duration::from_millis(pause_ms)));
        }
        Err(error) => return Err(error),
    };
    if !progress.step.runs.is_empty() {
        wake(&room, &current.value.room_uid, &paces.wakes).await?;
    }
    let change = |schedule: &mut Schedule, transaction: &mut Transaction| -> Result<()> {
        if schedule.uid == uid {
            record(schedule, transaction, job, &progress, edge.now_ms());
        }
        Ok(())
    };
    let changed = store.change(&job.key, current, &change).await?;
    let interval_ms = finished::INTERVAL.as_millis() as u64;
    if finished::since(&changed).is_some() && paces.sweeps.try_take(&job.project, edge.now_ms(), interval_ms) {
        finished::plan_sweep(&store, edge.now_ms() + interval_ms).await?;
    }
    Ok(Next::Done)
}

/// Sends the items that are due. Returns `None` if the room was deleted. The job's time limit bounds the retries.
async fn send(room: &Room, schedule: &Schedule, due: u64, known: Option<Watermark>) -> Result<Option<Progress>> {
    let settings = schedule.settings.clone().unwrap_or_default();
    let timetable = Timetable::new(&settings)?;
    let now = room.actor.edge.now_ms();
    // A skipped run has no commit that would notice an outdated watermark.
    let mut known = known.filter(|_| !timetable.is_missed(due, now));
    loop {
        if known.is_none() {
            known = Watermark::read(room, schedule).await?;
        }
        let Some(mut watermark) = known.take() else { return Ok(None) };
        let mut step = timetable.step(due, now, watermark.sent_through_ms);
        let skip = |next, reason: &str| {
            Some(Progress {
                step: Step { runs: Vec::new(), next },
                watermark: watermark.clone(),
                refusal: Some(reason.into()),
            })
        };
        if let Some(later) = timetable.postponed(due) {
            return Ok(skip(Some(later), "new rules of the time zone have moved this run"));
        }
        if settings.skip_if_waiting {
            if is_in_queue(room, &settings.queue, schedule.last_item).await? {
                return Ok(skip(step.next, "the last item is still in the queue"));
            }
            step.runs.truncate(1);
        }
        let refusal = match watermark.send(room, schedule, &step.runs).await {
            Ok(true) => None,
            Ok(false) | Err(ClientError { reason: Some(ErrorReason::RoomNotFound), .. }) => continue,
            Err(error) if is_refusal(&error) => Some(error.message),
            Err(error) => return Err(error),
        };
        return Ok(Some(Progress { step, watermark, refusal }));
    }
}

async fn is_in_queue(room: &Room, queue: &str, item: u64) -> Result<bool> {
    use ErrorReason::{ItemNotFound, QueueNotFound, RoomNotFound};
    if item == 0 {
        return Ok(false);
    }
    match room
        .call(GetItemRequest { parent: format!("{}/queues/{queue}", room.path()), item, ..Default::default() })
        .await
    {
        Err(ClientError { reason: Some(ItemNotFound | QueueNotFound | RoomNotFound), .. }) => Ok(false),
        found => found.map(|_| true),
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
        add(job.due_ms, State::Skipped, refusal.clone().unwrap_or_default());
    }
    for &time in &step.runs {
        match refusal {
            Some(error) if time > watermark.sent_through_ms => add(time, State::Failed, error.clone()),
            _ => add(time, State::Sent, String::new()),
        }
    }
    schedule.last_item = watermark.last_item.unwrap_or(schedule.last_item);
    if is_next {
        let settings = schedule.settings.get_or_insert_default();
        settings.paused |= settings.once && watermark.sent_through_ms >= job.due_ms;
        set_next_run(schedule, transaction, &job.project, step.next, Some(watermark));
    }
}

async fn wake(room: &Room, uid: &str, woken: &Pace) -> Result<()> {
    if woken.try_take(uid, room.actor.edge.now_ms(), WAKE_STEP_MS)
        && let Err(error) = rooms::wake(&room.actor, &room.name, CAUSE).await
    {
        woken.release(uid);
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
