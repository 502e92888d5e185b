//! Stores the usage of each project in its system room `models`. All entries expire.
//!
//! ```text
//! usage/DAY/PROVIDER/MODEL               Counts
//! rooms/DAY/ROOM/PROVIDER/MODEL          Counts
//! participants/DAY/NAME/PROVIDER/MODEL   Counts
//! spent/DAY_OR_MONTH/SUBJECT             the tokens that count against a budget
//! ```
//!
//! A gateway writes about once a second, so one that is killed loses the counts of its last second.

use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;
use std::time::Duration;

use conclave_client::ClientError;
use conclave_edge::history::{History, Log};
use conclave_edge::{Edge, Room, Transaction, revision_of};
use conclave_proto::v1::commit_write::Kind as Write;
use conclave_proto::v1::{AddToEntryRequest, CommitCondition, CommitRequest, CommitWrite, ErrorReason};
use futures::future::try_join_all;
use parking_lot::Mutex;
use prost_types::Timestamp;
use tokio::task::JoinHandle;
use tokio::time::{Instant, sleep, timeout};
use uuid::Uuid;

use crate::counts::Counts;

pub const PURPOSE: &str = "models";
pub const OF_PROJECT: &str = "usage/";
pub const BY_ROOM: &str = "rooms/";
pub const BY_PARTICIPANT: &str = "participants/";
pub const SPENT: &str = "spent/";
static HISTORY: History = History {
    trim: |room| room.drop_oldest(&[Log::OldestFirst(BY_ROOM), Log::OldestFirst(BY_PARTICIPANT)]),
    max_bytes: None,
};
const KEPT_FOR: Duration = Duration::from_hours(366 * 24);
const SPENT_KEPT_FOR: Duration = Duration::from_hours(32 * 24);
/// Pause between a gateway's writes for one project.
const PAUSE: Duration = Duration::from_secs(1);
/// Time for which a write is repeated. Hosts recognize a repeated request for twice as long.
const RETRY_FOR: Duration = Duration::from_secs(300);
/// Number of a project's unwritten records beyond which further names count as unknown.
const MAX_UNWRITTEN: usize = 50_000;
const KEYS_PER_COMMIT: usize = 64;

#[derive(Default)]
struct Batch {
    records: BTreeMap<String, Counts>,
    spent: BTreeMap<String, i64>,
}

/// Collects counts and writes them. Clones share the counts.
#[derive(Clone)]
pub struct Ledger {
    edge: Edge,
    /// Time for which a stopping gateway waits for a write.
    patience: Duration,
    /// A project is listed exactly while a task writes for it.
    unwritten: Arc<Mutex<HashMap<String, Batch>>>,
}

pub fn room(edge: &Edge, project: &str) -> Room {
    edge.project_room(project, PURPOSE).with_history(&HISTORY)
}

/// Returns the date in UTC, as YYYY-MM-DD.
pub fn today(edge: &Edge) -> String {
    format!("{:.10}", Timestamp::from(edge.now()).to_string())
}

impl Ledger {
    pub fn new(edge: Edge, patience: Duration) -> Ledger {
        Ledger { edge, patience, unwritten: Arc::default() }
    }

    /// `names` are those of the room, the participant and the model with its provider.
    pub fn add(&self, project: &str, names: [&str; 3], counts: &Counts) {
        let day = today(&self.edge);
        self.change(project, |batch| {
            let [room, participant, model] =
                if batch.records.len() < MAX_UNWRITTEN { names } else { ["", "", "unknown"] };
            for start in [
                format!("{OF_PROJECT}{day}"),
                format!("{BY_ROOM}{day}/{room}"),
                format!("{BY_PARTICIPANT}{day}/{participant}"),
            ] {
                batch.records.entry(format!("{start}/{model}")).or_default().merge(counts, u64::saturating_add);
            }
        });
    }

    /// Adds to counters of spent tokens with the next batch.
    pub fn spend(&self, project: &str, amounts: Vec<(String, i64)>) {
        self.change(project, |batch| {
            for (key, amount) in amounts {
                if batch.spent.len() < MAX_UNWRITTEN || batch.spent.contains_key(&key) {
                    *batch.spent.entry(key).or_default() += amount;
                }
            }
        });
    }

    /// Runs a write that must outlive its request.
    pub fn spawn(&self, write: impl Future<Output = ()> + Send + 'static) -> Option<JoinHandle<Option<()>>> {
        // A process that exits drops its last calls outside the runtime.
        tokio::runtime::Handle::try_current().ok().map(|_| self.edge.finish_before_stop(self.patience, write))
    }

    fn change(&self, project: &str, change: impl FnOnce(&mut Batch)) {
        let mut unwritten = self.unwritten.lock();
        let has_writer = unwritten.contains_key(project);
        change(unwritten.entry(project.to_owned()).or_default());
        if !has_writer {
            self.spawn(self.clone().write_until_idle(project.to_owned()));
        }
    }

    async fn write_until_idle(self, project: String) {
        let room = room(&self.edge, &project);
        while let Some(Batch { records, spent }) = self.take(&project) {
            Box::pin(store_spent(room.clone(), Vec::from_iter(spent))).await;
            for records in Vec::from_iter(records).chunks(KEYS_PER_COMMIT) {
                if let Err(error) = Box::pin(add_to_records(&room, records)).await {
                    tracing::warn!(project, ?records, %error, "model usage was not stored");
                }
            }
            // A gateway that stops writes without a pause.
            let _ = timeout(PAUSE, self.edge.closing().cancelled()).await;
        }
    }

    fn take(&self, project: &str) -> Option<Batch> {
        let mut unwritten = self.unwritten.lock();
        let batch = unwritten.remove(project).filter(|batch| !batch.records.is_empty() || !batch.spent.is_empty())?;
        unwritten.insert(project.to_owned(), Batch::default());
        Some(batch)
    }
}

/// Returns the commit that adds to counters of spent tokens.
pub fn spending(amounts: &[(String, i64)]) -> Transaction {
    let add = |(key, delta): &(String, i64)| {
        Write::AddToEntry(AddToEntryRequest {
            name: format!("state/{key}"),
            delta: *delta,
            ttl: SPENT_KEPT_FOR.try_into().ok(),
            ..Default::default()
        })
    };
    Transaction { conditions: Vec::new(), writes: amounts.iter().map(add).collect() }
}

pub async fn store_spent(room: Room, amounts: Vec<(String, i64)>) {
    for amounts in amounts.chunks(KEYS_PER_COMMIT) {
        if let Err(error) = commit_once(&room, spending(amounts)).await {
            tracing::warn!(project = &*room.actor.project, ?amounts, %error, "spent tokens were not stored");
        }
    }
}

/// Adds the counts at most once: a write is planned anew only when it is known to have had no effect.
async fn add_to_records(room: &Room, records: &[(String, Counts)]) -> Result<(), ClientError> {
    loop {
        let stored = persist(|| try_join_all(records.iter().map(|(key, _)| room.get::<Counts>(key)))).await?;
        let mut transaction = Transaction::default();
        for ((key, counts), stored) in records.iter().zip(stored) {
            transaction.require(key, revision_of(stored.as_ref()));
            let mut sum = stored.map(|stored| stored.value).unwrap_or_default();
            sum.merge(counts, u64::saturating_add);
            transaction.put_with_ttl(key, &sum, KEPT_FOR);
        }
        match commit_once(room, transaction).await {
            Err(error) if error.reason == Some(ErrorReason::ConditionFailed) => {}
            result => return result,
        }
    }
}

/// Repeats a commit under one request id while the cluster is unavailable.
pub async fn commit_once(room: &Room, Transaction { conditions, writes }: Transaction) -> Result<(), ClientError> {
    let request = CommitRequest {
        parent: room.path(),
        conditions: conditions.into_iter().map(|kind| CommitCondition { kind: Some(kind) }).collect(),
        writes: writes.into_iter().map(|kind| CommitWrite { kind: Some(kind) }).collect(),
        request_id: Uuid::new_v4().to_string(),
    };
    persist(|| room.commit(request.clone())).await.map(drop)
}

pub async fn persist<T, F: Future<Output = Result<T, ClientError>>>(attempt: impl Fn() -> F) -> Result<T, ClientError> {
    use ErrorReason::{ConditionFailed, ProjectNotFound};
    let deadline = Instant::now() + RETRY_FOR;
    loop {
        match Box::pin(attempt()).await {
            Err(error)
                if !matches!(error.reason, Some(ConditionFailed | ProjectNotFound)) && Instant::now() < deadline => {}
            result => return result,
        }
        sleep(PAUSE).await;
    }
}
