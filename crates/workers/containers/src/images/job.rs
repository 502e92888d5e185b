//! Runs an image job, and writes its progress to its record. Deleting the record cancels the job.

use std::time::Duration;

use conclave_backends::Chunks;
use conclave_edge::{Room, Stored, Transaction};
use conclave_proto::time::timestamp;
use conclave_proto::v1;
use conclave_types::Timestamp;
use futures::StreamExt;
use serde::{Deserialize, Serialize};
use tokio::time::{Instant, MissedTickBehavior, interval_at, sleep_until};
use uuid::Uuid;

use crate::Result;
use crate::error::{limit_reached, of_backend};

/// Start of the keys that count a project's running jobs.
const RUNNING: &str = "running-image-jobs/";
const MAX_RUNNING: usize = 8;
const MAX_LOG_BYTES: usize = 32 << 10;
const WRITE_INTERVAL: Duration = Duration::from_secs(1);
/// Time without a write after which the job's gateway counts as dead.
const SILENCE: Duration = Duration::from_secs(30);
const TIME_LIMIT: Duration = Duration::from_secs(3_600);
const RETENTION: Duration = Duration::from_secs(3_600);
const INTERRUPTED: &str = "the job's gateway has stopped: start the job again";

#[derive(Default, Serialize, Deserialize)]
pub struct Record {
    parent: String,
    id: String,
    kind: i32,
    tag: String,
    creator: String,
    create_ms: u64,
    pub done: bool,
    error: String,
    log: String,
    /// Number of bytes that were dropped from the start of the log.
    log_offset: u64,
}

impl Record {
    pub fn new(request: &v1::StartImageJobRequest, creator: &str, create_ms: u64) -> Record {
        Record {
            parent: request.parent.clone(),
            id: format!("job.{create_ms:011x}{:08x}", Uuid::new_v4().as_fields().0),
            kind: request.kind,
            tag: request.tag.clone(),
            creator: creator.into(),
            create_ms,
            ..Record::default()
        }
    }

    /// Marks the job as failed if its gateway has died.
    pub fn current(stored: Stored<Record>) -> Record {
        let is_lost = !stored.value.done && stored.age() > SILENCE;
        if is_lost { Record { done: true, error: INTERRUPTED.into(), ..stored.value } } else { stored.value }
    }

    /// Returns the rest of the log, and the offset of its end.
    pub fn log_after(&self, offset: u64) -> (&str, u64) {
        let start = self.log.floor_char_boundary(offset.saturating_sub(self.log_offset) as usize);
        (&self.log[start..], self.log_offset + self.log.len() as u64)
    }

    pub fn running_key(&self) -> String {
        format!("{RUNNING}{}", self.id)
    }

    pub fn to_message(&self) -> v1::ImageJob {
        v1::ImageJob {
            name: format!("{}/image-jobs/{}", self.parent, self.id),
            id: self.id.clone(),
            kind: self.kind,
            tag: self.tag.clone(),
            done: self.done,
            error: self.error.clone(),
            creator: self.creator.clone(),
            create_time: Some(timestamp(Timestamp(self.create_ms))),
        }
    }

    fn append(&mut self, progress: &[u8]) {
        self.log.push_str(&String::from_utf8_lossy(progress));
        let excess = self.log.floor_char_boundary(self.log.len().saturating_sub(MAX_LOG_BYTES));
        self.log.drain(..excess);
        self.log_offset += excess as u64;
    }
}

/// Stores the record, and reads `progress` in a task that ends with the gateway.
pub async fn start(room: Room, prefix: &str, record: Record, progress: Chunks) -> Result<()> {
    let mut job = Job { room, key: format!("{prefix}{}", record.id), revision: 0, record };
    job.write().await?;
    let running = job.room.list(RUNNING, true, usize::MAX).await?;
    if running.iter().filter(|other| other.create_revision < job.revision && other.key != job.record.id).count()
        >= MAX_RUNNING
    {
        let message = format!("a project runs at most {MAX_RUNNING} image jobs at once: wait for one, or delete it");
        job.finish(message.clone()).await;
        return Err(limit_reached(MAX_RUNNING, &message));
    }
    tokio::spawn(job.run(progress));
    Ok(())
}

struct Job {
    room: Room,
    key: String,
    revision: u64,
    record: Record,
}

impl Job {
    async fn run(mut self, mut progress: Chunks) {
        let closing = self.room.actor.edge.closing().clone();
        let deadline = Instant::now() + TIME_LIMIT;
        let mut writes = interval_at(Instant::now() + WRITE_INTERVAL, WRITE_INTERVAL);
        writes.set_missed_tick_behavior(MissedTickBehavior::Delay);
        let error = loop {
            tokio::select! {
                chunk = progress.next() => match chunk {
                    Some(Ok(chunk)) => self.record.append(&chunk),
                    Some(Err(error)) => break of_backend(error).message,
                    None => break String::new(),
                },
                _ = writes.tick() => if self.write().await == Ok(false) { return },
                () = sleep_until(deadline) => break "the job has taken more than an hour".to_owned(),
                () = closing.cancelled() => break INTERRUPTED.to_owned(),
            }
        };
        self.finish(error).await;
    }

    async fn finish(mut self, error: String) {
        self.record.done = true;
        self.record.error = error;
        if let Err(error) = self.write().await {
            tracing::warn!(%error, job = self.record.id, "result of an image job was not stored");
        }
    }

    /// Returns false if the record was deleted.
    async fn write(&mut self) -> Result<bool> {
        let mut transaction = Transaction::default();
        transaction.require(&self.key, self.revision);
        transaction.put_with_ttl(&self.key, &self.record, RETENTION);
        if self.record.done {
            transaction.delete(&self.record.running_key());
        } else {
            transaction.put_with_ttl(&self.record.running_key(), &true, SILENCE);
        }
        let Some(committed) = Box::pin(transaction.commit(&self.room)).await? else { return Ok(false) };
        self.revision = committed.last_change_under(&self.key);
        Ok(true)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn long_log_keeps_its_end_and_takes_any_offset() {
        let mut record = Record::default();
        record.append("€".repeat(MAX_LOG_BYTES).as_bytes());
        let (log, end) = record.log_after(0);
        assert!(log.len() < MAX_LOG_BYTES + 3 && end == 3 * MAX_LOG_BYTES as u64);
        record.append(b"done");
        assert_eq!([end - 1, end, u64::MAX].map(|offset| record.log_after(offset).0), ["€done", "done", ""]);
    }
}
