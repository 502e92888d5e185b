//! Defines the entries of a project's system room `schedules`. They must survive upgrades.
//!
//! ```text
//! rooms/{room}/schedules/{id}  Schedule
//! ids/{id}/{room}              the schedule's name
//! runs/{uid}/{order}           ScheduleRun; the newest sorts first
//! sweep                        exists while a job for finished schedules is planned
//! ```

use conclave_edge::{Edge, Transaction};
use conclave_proto::v1::{Schedule, ScheduleRun};
use conclave_records::fields::time_of;
use conclave_records::{Collection, Name, Result, Store, etag, put};

pub static SCHEDULES: Collection =
    Collection { segment: "schedules", purpose: "schedules", noun: "schedule", limit: 200_000 };
/// Number of runs that each schedule keeps. With it, the most schedules fit the entries of one room.
const KEPT_RUNS: u64 = 32;

pub fn open(edge: &Edge, project: &str) -> Store<Schedule> {
    Store::open(edge, project, &SCHEDULES)
}

pub fn id_prefix(id: &str) -> String {
    format!("ids/{id}/")
}

pub fn id_key(name: Name<'_>) -> String {
    id_prefix(name.id) + name.room
}

pub fn runs_prefix(schedule: &Schedule) -> String {
    format!("runs/{}/", schedule.uid)
}

/// Gives a run its number and end time, and adds it to the history in place of the oldest.
pub fn add_run(schedule: &mut Schedule, transaction: &mut Transaction, run: ScheduleRun, end_ms: u64) {
    let number = run_count(schedule) + 1;
    let run = ScheduleRun { number, end_time: Some(time_of(end_ms)), ..run };
    put(transaction, &run_key(schedule, number), &run, None);
    if number > KEPT_RUNS {
        transaction.delete(&run_key(schedule, number - KEPT_RUNS));
    }
    schedule.last_run = Some(run);
}

/// Deletes a schedule with its history, but not a later schedule of the same name.
pub async fn delete(store: &Store<Schedule>, name: &str, uid: &str) -> Result<()> {
    delete_if_unchanged(store, name, uid, "").await
}

/// Like [`delete`], with a request's etag.
pub async fn delete_if_unchanged(store: &Store<Schedule>, name: &str, uid: &str, required: &str) -> Result<()> {
    let id_key = id_key(SCHEDULES.parse(name)?);
    let plan = |current: &Schedule| {
        etag::check(required, &etag_of(current))?;
        let mut transaction = Transaction::default();
        transaction.delete(&id_key);
        crate::run::cancel_next_run(current, &mut transaction, &store.room.actor.project);
        for number in (1..=run_count(current)).rev().take(KEPT_RUNS as usize) {
            transaction.delete(&run_key(current, number));
        }
        Ok((current.uid == uid).then_some(transaction))
    };
    store.delete_checked(name, &plan).await
}

pub fn etag_of(schedule: &Schedule) -> String {
    etag::of(&schedule.uid, schedule.settings.as_ref())
}

pub fn with_etag(schedule: Schedule) -> Schedule {
    Schedule { etag: etag_of(&schedule), ..schedule }
}

fn run_count(schedule: &Schedule) -> u64 {
    schedule.last_run.as_ref().map_or(0, |run| run.number)
}

fn run_key(schedule: &Schedule, number: u64) -> String {
    format!("{}{:016x}", runs_prefix(schedule), u64::MAX - number)
}
