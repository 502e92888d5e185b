//! Runs a job where it delays no other request, and fetches what its snapshot lacks.

use std::pin::Pin;
use std::sync::Arc;

use conclave_edge::Transaction;
use conclave_proto::v1::{ErrorReason, ListPastEntriesRequest};
use tokio::time::timeout;

use super::{Job, Visit, snapshot_for_change};
use crate::draft::Draft;
use crate::error::{Error, Result};
use crate::identity::{Credential, Identity};
use crate::limits::{MAX_JOB_STEPS, MAX_QUEUE_TIME, MAX_ROOM_BYTES, QUICK_STEPS};
use crate::logs::MAX_PAGE_SIZE;
use crate::records::ROOT;
use crate::snapshot::{Reads, Snapshot};
use crate::time::Time;

/// Number of runs after which a job that still misses records gets the whole room.
const MAX_FETCH_ROUNDS: usize = 12;
/// Number of times that a job starts again on a newer snapshot, because the host no longer knows the older one.
const MAX_RESTARTS: usize = 4;

/// The queue in which a long job waits for a thread.
#[derive(Clone, Copy)]
pub enum Lane {
    /// Behind the room's other long reads.
    Read,
    /// Ahead of them, because the room's other writers wait for this job.
    Change,
}

pub struct Run {
    pub result: Result,
    pub reads: Reads,
    pub transaction: Transaction,
    /// The snapshot on which the job ran, if it is not the given one.
    pub newer: Option<Snapshot>,
}

impl Visit {
    /// Runs a job on the room as it was at one revision. The future is boxed, so that it adds nothing to the memory of
    /// a parked wait.
    pub fn run<'a>(
        &'a self,
        snapshot: Snapshot,
        job: &'a Job,
        lane: Lane,
    ) -> Pin<Box<dyn Future<Output = Result<Run>> + Send + 'a>> {
        Box::pin(async move {
            if let Some(run) = self.run_and_fetch(snapshot, job, lane).await? {
                return Ok(run);
            }
            for _ in 0..MAX_RESTARTS {
                self.mirror.barrier().await?;
                let newer = snapshot_for_change(&self.mirror);
                if let Some(run) = self.run_and_fetch(newer.clone(), job, lane).await? {
                    return Ok(Run { newer: Some(newer), ..run });
                }
            }
            Err(Error::unavailable("the room changes faster than it can be read; try again, or read less with ?only="))
        })
    }

    /// Repeats a job until it has had everything that it reads. Returns `None` if the snapshot is too old.
    async fn run_and_fetch(&self, mut snapshot: Snapshot, job: &Job, lane: Lane) -> Result<Option<Run>> {
        let mut fetched = Reads::default();
        let mut permit = None;
        let mut rounds = 0;
        loop {
            let run = self.run_once(&snapshot, job, lane).await?;
            let is_missing =
                |key: &&String| snapshot.is_partial && !snapshot.records.contains_key(*key) && !fetched.covers(key);
            let missing: Vec<String> = run.reads.keys.iter().filter(is_missing).cloned().collect();
            if missing.is_empty() && run.reads.missing_logs.is_empty() {
                return Ok(Some(run));
            }
            rounds += 1;
            for key in if snapshot.is_partial && rounds > MAX_FETCH_ROUNDS { vec![ROOT.into()] } else { missing } {
                if key.ends_with('/') && permit.is_none() {
                    permit =
                        timeout(MAX_QUEUE_TIME, self.shared.fetching_jobs.acquire()).await.map_err(|_| busy())?.ok();
                }
                if !fetched.covers(&key) {
                    if !self.fetch(&mut snapshot, &key).await? {
                        return Ok(None);
                    }
                    fetched.keys.insert(key);
                }
            }
            for log in run.reads.missing_logs {
                let last = snapshot.records.get(log.counter()).and_then(|json| serde_json::from_slice(json).ok());
                snapshot.logs.push((log, Arc::new(log.read_as_scope(&self.room, last.unwrap_or(0)).await?)));
            }
        }
    }

    /// Tries the job on this thread. If it turns out to be long, starts it again on a blocking thread.
    async fn run_once(&self, snapshot: &Snapshot, job: &Job, lane: Lane) -> Result<Run> {
        if let Some(run) = attempt(snapshot.clone(), Time::now(&self.shared.edge), job, &self.credential, QUICK_STEPS) {
            return Ok(run);
        }
        let permits = async {
            let of_room = match lane {
                Lane::Read => Some(self.mirror.long_read.clone().lock_owned().await),
                Lane::Change => None,
            };
            (of_room, self.shared.long_jobs.clone().acquire_owned().await)
        };
        let permits = timeout(MAX_QUEUE_TIME, permits).await.map_err(|_| busy())?;
        let (snapshot, job, credential) = (snapshot.clone(), job.clone(), self.credential.clone());
        let edge = self.shared.edge.clone();
        let running = tokio::task::spawn_blocking(move || {
            let _permits = permits;
            attempt(snapshot, Time::now(&edge), &job, &credential, MAX_JOB_STEPS)
        });
        running
            .await
            .map_err(|_| Error::unavailable("the request was interrupted"))?
            .ok_or_else(|| too_much(MAX_JOB_STEPS, "steps"))
    }

    /// Adds a record, or the records of a folder, as they were at the snapshot's revision. Returns false if the room's
    /// history no longer has them.
    async fn fetch(&self, snapshot: &mut Snapshot, key: &str) -> Result<bool> {
        let (prefix, key) = if key.ends_with('/') { (key, "") } else { ("", key) };
        let mut request = ListPastEntriesRequest {
            parent: self.room.path(),
            at_revision: snapshot.revision,
            prefix: prefix.into(),
            key: key.into(),
            page_size: MAX_PAGE_SIZE as u32,
            ..Default::default()
        };
        let mut bytes = 0;
        loop {
            let page = match self.room.call(request.clone()).await {
                Err(error) if matches!(error.reason, Some(ErrorReason::RevisionTooOld | ErrorReason::CursorAhead)) => {
                    return Ok(false);
                }
                page => page?,
            };
            if page.unknown_keys.iter().any(|key| !snapshot.records.contains_key(key)) {
                return Ok(false);
            }
            for entry in page.entries {
                bytes += entry.key.len() + entry.value.len();
                snapshot.records.insert_mut(entry.key, entry.value[..].into());
            }
            if bytes > MAX_ROOM_BYTES as usize {
                return Err(too_much(MAX_ROOM_BYTES as usize, "bytes"));
            }
            if page.next_page_token.is_empty() {
                return Ok(true);
            }
            request.page_token = page.next_page_token;
        }
    }
}

/// Returns `None` if the job needs more than `max_steps`.
fn attempt(snapshot: Snapshot, now: Time, job: &Job, credential: &Credential, max_steps: usize) -> Option<Run> {
    let draft = Draft::new(snapshot, now, max_steps);
    let result = Identity::of(&draft, credential).and_then(|identity| job(&draft, &identity));
    let (reads, transaction) = draft.finish();
    (!draft.meter.is_exhausted()).then_some(Run { result, reads, transaction, newer: None })
}

fn busy() -> Error {
    Error::unavailable("too many costly requests wait at this gateway; try again")
}

fn too_much(limit: usize, unit: &str) -> Error {
    let message = format!("the request exceeds the limit of {limit} {unit}; read parts of the room with ?only=");
    Error::too_large("request", limit, unit).message(message)
}
