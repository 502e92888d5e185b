//! Hands jobs and events to the workers, in the same commit as the records that they belong to.
//!
//! The types of this module are stored as JSON, so their fields must survive upgrades.

use std::collections::BTreeMap;

use conclave_client::ClientError;
use conclave_types::system::SUBMISSION_KEY;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::Transaction;

/// The kind of job that tells a room's agents of an [`Event`], which is its payload.
pub const AGENT_EVENT: &str = "service-event";

/// Work that a worker does at least once, no earlier than its due time.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Job {
    /// Selects the handler; also the name of the job's queue.
    pub kind: String,
    pub project: String,
    /// The subject of the work, such as a schedule's id. It spreads jobs over shards.
    pub key: String,
    /// Milliseconds since the Unix epoch; 0 for at once.
    pub due_ms: u64,
    /// True if the job waits for the earlier ordered jobs of its kind, project and key. Needs a `due_ms` of 0.
    #[serde(default)]
    pub ordered: bool,
    /// The handler's input. The whole job must fit 256 KiB.
    pub payload: Value,
}

/// Something that happened in a room. The fields are those of `OutboxEvent`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Event {
    pub id: String,
    pub kind: String,
    pub time_ms: u64,
    pub project: String,
    pub room: String,
    pub room_uid: String,
    pub participant: String,
    pub data: BTreeMap<String, String>,
}

/// A job or an event on its way through an outbox.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Submission {
    Job(Job),
    Event(Event),
}

impl Job {
    /// Returns a job that is due at once.
    pub fn new(kind: &'static str, project: &str, key: &str, payload: &impl Serialize) -> Job {
        let payload = serde_json::to_value(payload).expect("payloads have only texts as keys");
        Job { kind: kind.into(), project: project.into(), key: key.into(), due_ms: 0, ordered: false, payload }
    }

    #[must_use]
    pub fn due_at(self, due_ms: u64) -> Job {
        Job { due_ms, ..self }
    }

    /// Decodes the payload. After a failure the job is retried, so that a newer worker can take it.
    pub fn input<T: DeserializeOwned>(&self) -> Result<T, ClientError> {
        T::deserialize(&self.payload).map_err(|_| crate::unavailable("this version cannot read the job's payload"))
    }
}

impl Transaction {
    /// Sends a job if the transaction commits. Works only in a system room, and counts as one write.
    pub fn send_job(&mut self, job: Job) {
        self.put(SUBMISSION_KEY, &Submission::Job(job));
    }

    /// Like [`Self::send_job`], for an event. The outbox gives the event its id and time.
    pub fn publish(&mut self, event: Event) {
        self.put(SUBMISSION_KEY, &Submission::Event(event));
    }
}
