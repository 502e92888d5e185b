//! Stores and lists the usage of each project.
//!
//! The project's system room `models` has one record `usage/DAY/PROVIDER/MODEL` for each day and model. A gateway adds
//! to it at most once a second, so a gateway that is killed loses the counts of about its last second.

use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;
use std::time::Duration;

use conclave_client::ClientError;
use conclave_edge::{Edge, Room, ServiceContext, Services, revision_of, to_json};
use conclave_proto::status::ApiError;
use conclave_proto::v1::{
    EntryCondition, ErrorReason, ListModelUsageRequest, ListModelUsageResponse, ModelUsage, PutEntryRequest,
    entry_condition,
};
use parking_lot::Mutex;
use prost_types::Timestamp;
use serde::{Deserialize, Serialize};
use tokio::time::{Instant, sleep, timeout};
use tonic::Status;
use uuid::Uuid;

use crate::endpoint::Api;

const PURPOSE: &str = "models";
const PREFIX: &str = "usage/";
const DAY_FORM: &str = "0000-00-00";
const KEPT_FOR: Duration = Duration::from_secs(366 * 24 * 60 * 60);
/// Pause between a gateway's writes for one project.
const PAUSE: Duration = Duration::from_secs(1);
/// Time for which a write is repeated. Hosts recognize a repeated request for twice as long.
const RETRY_FOR: Duration = Duration::from_secs(300);
/// Number of a project's unwritten records beyond which further models count as unknown.
const MAX_UNWRITTEN: usize = 256;

/// The value of a record; `ModelUsage` describes the fields.
#[derive(Debug, Clone, Copy, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Counts {
    pub requests: u64,
    pub incomplete: u64,
    pub input_tokens: u64,
    pub cached_input_tokens: u64,
    pub output_tokens: u64,
}

/// Counts by the key of their record.
type Batch = BTreeMap<String, Counts>;

/// Collects counts and writes them. Clones share the counts.
#[derive(Clone)]
pub struct Ledger {
    edge: Edge,
    /// A project is listed exactly while a task writes for it.
    unwritten: Arc<Mutex<HashMap<String, Batch>>>,
}

impl Counts {
    fn plus(self, other: Counts) -> Counts {
        Counts {
            requests: self.requests.saturating_add(other.requests),
            incomplete: self.incomplete.saturating_add(other.incomplete),
            input_tokens: self.input_tokens.saturating_add(other.input_tokens),
            cached_input_tokens: self.cached_input_tokens.saturating_add(other.cached_input_tokens),
            output_tokens: self.output_tokens.saturating_add(other.output_tokens),
        }
    }
}

impl Ledger {
    pub fn new(edge: Edge) -> Ledger {
        Ledger { edge, unwritten: Arc::default() }
    }

    pub fn add(&self, project: &str, api: Api, model: &str, counts: Counts) {
        let day: String = Timestamp::from(self.edge.now()).to_string().chars().take(DAY_FORM.len()).collect();
        let mut unwritten = self.unwritten.lock();
        let has_writer = unwritten.contains_key(project);
        let batch = unwritten.entry(project.to_owned()).or_default();
        let model = if model.is_empty() || batch.len() >= MAX_UNWRITTEN { "unknown" } else { model };
        let sum = batch.entry(format!("{PREFIX}{day}/{}/{model}", api.name())).or_default();
        *sum = sum.plus(counts);
        // A process that exits drops its last meters outside the runtime.
        if !has_writer && let Ok(runtime) = tokio::runtime::Handle::try_current() {
            runtime.spawn(self.clone().write_until_idle(project.to_owned()));
        }
    }

    async fn write_until_idle(self, project: String) {
        let room = self.edge.project_room(&project, PURPOSE);
        while let Some(batch) = self.take(&project) {
            for (key, counts) in batch {
                if let Err(error) = Box::pin(add_to_record(&room, &key, counts)).await {
                    tracing::warn!(project, key, ?counts, %error, "model usage was not stored");
                }
            }
            // A gateway that stops writes without a pause.
            let _ = timeout(PAUSE, self.edge.closing().cancelled()).await;
        }
    }

    fn take(&self, project: &str) -> Option<Batch> {
        let mut unwritten = self.unwritten.lock();
        let batch = unwritten.remove(project).filter(|batch| !batch.is_empty())?;
        unwritten.insert(project.to_owned(), Batch::new());
        Some(batch)
    }
}

/// Adds the counts at most once: a write is planned anew only when it is known to have had no effect.
async fn add_to_record(room: &Room, key: &str, counts: Counts) -> Result<(), ClientError> {
    let deadline = Instant::now() + RETRY_FOR;
    let mut planned: Option<PutEntryRequest> = None;
    loop {
        let attempt = async {
            let write = match planned.clone() {
                Some(write) => write,
                None => plan(room, key, counts).await?,
            };
            planned = Some(write.clone());
            room.call(write).await
        };
        let Err(error) = attempt.await else { return Ok(()) };
        match error.reason {
            _ if Instant::now() >= deadline => return Err(error),
            Some(ErrorReason::ConditionFailed) => planned = None,
            _ => sleep(PAUSE).await,
        }
    }
}

async fn plan(room: &Room, key: &str, counts: Counts) -> Result<PutEntryRequest, ClientError> {
    let stored = room.get::<Counts>(key).await?;
    let unchanged = entry_condition::Kind::Revision(revision_of(stored.as_ref()));
    Ok(PutEntryRequest {
        name: format!("{}/state/{key}", room.path()),
        value: to_json(&stored.map_or(counts, |stored| stored.value.plus(counts))).into(),
        ttl: KEPT_FOR.try_into().ok(),
        condition: Some(EntryCondition { kind: Some(unchanged) }),
        request_id: Uuid::new_v4().to_string(),
        ..Default::default()
    })
}

/// Serves `ModelService`.
pub fn add_methods(services: &mut Services) {
    services.add(PURPOSE, list);
}

async fn list(ctx: ServiceContext, request: ListModelUsageRequest) -> Result<ListModelUsageResponse, ClientError> {
    let ListModelUsageRequest { period, page_size, page_token, .. } = request;
    if !is_period(&period) {
        let invalid = ApiError::field_invalid("period", "must be YYYY, YYYY-MM, YYYY-MM-DD or empty");
        return Err(Status::from(invalid).into());
    }
    let prefix = format!("{PREFIX}{period}");
    let (records, next_page_token) = ctx.room(PURPOSE).page::<Counts>(&prefix, page_size, page_token).await?;
    let usages = records.into_iter().filter_map(|(key, stored)| {
        let (rest_of_day, model) = key.split_once('/')?;
        Some(ModelUsage {
            day: format!("{period}{rest_of_day}"),
            model: model.to_owned(),
            request_count: stored.value.requests,
            incomplete_count: stored.value.incomplete,
            input_tokens: stored.value.input_tokens,
            cached_input_tokens: stored.value.cached_input_tokens,
            output_tokens: stored.value.output_tokens,
        })
    });
    Ok(ListModelUsageResponse { usages: usages.collect(), next_page_token })
}

fn is_period(text: &str) -> bool {
    matches!(
        text.replace(|character: char| character.is_ascii_digit(), "0").as_str(),
        "" | "0000" | "0000-00" | DAY_FORM
    )
}
