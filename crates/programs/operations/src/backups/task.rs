//! Runs one backup task at a time. Its record is in a system room, so that every gateway can show and cancel it.

use std::time::Duration;

use conclave_backup::progress::Gauge;
use conclave_edge::{Room, ServiceContext, Stored, Transaction, refusal, revision_of};
use conclave_proto::status::ApiError;
use conclave_proto::v1::{BackupTask, ErrorReason};
use futures::future::LocalBoxFuture;
use serde::{Deserialize, Serialize};
use tokio::runtime::Handle;
use tokio::time::timeout;
use tokio_util::sync::CancellationToken;

use super::Backups;
use crate::{Answer, error, time};

const PURPOSE: &str = "backups";
const KEY: &str = "task";
const REPORT_EVERY: Duration = Duration::from_secs(1);
/// Time without a report after which a task counts as failed, and another may start.
const ABANDONED_AFTER: Duration = Duration::from_secs(60);
/// Only the task's reports and a cancellation compete for the record.
const UPDATE_ATTEMPTS: usize = 5;
/// Keeps the record below the size limit of an entry.
const MAX_LIST_LENGTH: usize = 50;

/// Does the work until the token is cancelled, and returns warnings. It may block its thread.
pub type Work = Box<dyn FnOnce(CancellationToken) -> LocalBoxFuture<'static, anyhow::Result<Vec<String>>> + Send>;

#[derive(Clone, Default, Serialize, Deserialize)]
#[serde(default)]
struct Record {
    name: String,
    description: String,
    participant: String,
    start_ms: u64,
    end_ms: Option<u64>,
    error: String,
    warnings: Vec<String>,
    done_bytes: u64,
    expected_bytes: u64,
    is_cancelled: bool,
    /// Id of the backup that this task verifies.
    verifies: Option<String>,
    /// Ids of the backups whose last check failed, newest check first. Each task inherits them.
    damaged: Vec<String>,
}

pub async fn start(
    backups: &Backups,
    ctx: &ServiceContext,
    description: String,
    verifies: Option<String>,
    work: Work,
) -> Answer<BackupTask> {
    let room = backups.edge.cluster_room(PURPOSE);
    let before = Box::pin(room.get::<Record>(KEY)).await?;
    let revision = revision_of(before.as_ref());
    let record = Record {
        name: format!("backupTasks/{}", revision + 1),
        description,
        participant: ctx.claims.participant.as_str().to_owned(),
        start_ms: ctx.edge.now_ms(),
        verifies,
        damaged: before.as_ref().map(|before| before.value.damaged.clone()).unwrap_or_default(),
        ..Record::default()
    };
    if before.as_ref().is_some_and(is_running) || !store(&room, revision, &record).await? {
        return Err(error(ErrorReason::BackupTaskRunning, "another backup task is running: wait for it, or cancel it"));
    }
    backups.tasks.spawn(Box::pin(run(room, record.name.clone(), work, backups.closing.child_token())));
    Ok(record.into())
}

/// Returns the task and the ids of the damaged backups, or `None` if there is no task or it cannot be read.
pub async fn newest(backups: &Backups) -> Option<(BackupTask, Vec<String>)> {
    let stored = backups.edge.cluster_room(PURPOSE).get::<Record>(KEY).await.ok()??;
    let damaged = stored.value.damaged.clone();
    if stored.value.end_ms.is_none() && !is_running(&stored) {
        let error = "its gateway has stopped reporting".into();
        return Some((BackupTask { end_time: Some(stored.time), error, ..stored.value.into() }, damaged));
    }
    Some((stored.value.into(), damaged))
}

pub async fn cancel(backups: &Backups, name: &str) -> Answer<()> {
    update(&backups.edge.cluster_room(PURPOSE), name, &|record| record.is_cancelled = true).await.map(drop)
}

async fn run(room: Room, name: String, work: Work, stop: CancellationToken) {
    let gauge = Gauge::default();
    let mut working = tokio::task::spawn_blocking({
        let (gauge, stop) = (gauge.clone(), stop.clone());
        move || Handle::current().block_on(gauge.observe(work(stop)))
    });
    let report = |record: &mut Record| (record.done_bytes, record.expected_bytes) = gauge.read();
    let result = loop {
        if let Ok(joined) = timeout(REPORT_EVERY, &mut working).await {
            break joined.unwrap_or_else(|panic| Err(panic.into()));
        }
        if update(&room, &name, &report).await.is_ok_and(|record| record.is_none_or(|record| record.is_cancelled)) {
            stop.cancel();
        }
    };
    let end = |record: &mut Record| {
        report(record);
        record.end_ms = Some(room.actor.edge.now_ms());
        if let Some(id) = record.verifies.clone().filter(|_| !stop.is_cancelled()) {
            record.damaged.retain(|other| *other != id);
            if result.is_err() {
                record.damaged.insert(0, id);
                record.damaged.truncate(MAX_LIST_LENGTH);
            }
        }
        match &result {
            Ok(warnings) => record.warnings = warnings.iter().take(MAX_LIST_LENGTH).cloned().collect(),
            Err(_) if record.is_cancelled => record.error = "an operator cancelled it".into(),
            Err(failure) => record.error = format!("{failure:#}"),
        }
    };
    if let Err(error) = update(&room, &name, &end).await {
        tracing::warn!(%error, succeeded = result.is_ok(), "the end of a backup task was not recorded");
    }
}

/// Returns `None` if the task has ended, or another has replaced it.
async fn update(room: &Room, name: &str, change: &(dyn Fn(&mut Record) + Sync)) -> Answer<Option<Record>> {
    for _ in 0..UPDATE_ATTEMPTS {
        let found = Box::pin(room.get::<Record>(KEY)).await?;
        let Some(mut stored) = found.filter(|found| found.value.name == name && found.value.end_ms.is_none()) else {
            return Ok(None);
        };
        change(&mut stored.value);
        if store(room, stored.revision, &stored.value).await? {
            return Ok(Some(stored.value));
        }
    }
    Err(refusal(ApiError::overloaded(REPORT_EVERY)))
}

/// Returns false if the stored record does not have `revision`.
async fn store(room: &Room, revision: u64, record: &Record) -> Answer<bool> {
    let mut transaction = Transaction::default();
    transaction.require(KEY, revision);
    transaction.put(KEY, record);
    Ok(Box::pin(transaction.commit(room)).await?.is_some())
}

fn is_running(stored: &Stored<Record>) -> bool {
    stored.value.end_ms.is_none() && stored.age() < ABANDONED_AFTER
}

impl From<Record> for BackupTask {
    fn from(record: Record) -> BackupTask {
        let Record { name, description, participant, error, warnings, done_bytes, expected_bytes, .. } = record;
        let start_time = time(record.start_ms);
        let end_time = record.end_ms.and_then(time);
        BackupTask { name, description, participant, start_time, end_time, error, warnings, done_bytes, expected_bytes }
    }
}
