//! Decides the goals in a room again when its run starts or ends, when it is deleted, or when a service changes.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use conclave_edge::{Edge, Transaction};
use conclave_proto::v1::{self, ErrorReason, Service};
use conclave_records::{ALL_ROOMS, Result, rooms};
use conclave_runs::services::change_identities;
use conclave_worker::{Attempt, Dispatch, Event, Job, JobKind, Next};
use serde::{Deserialize, Serialize};

use crate::goal::{self, Unchanged};
use crate::records::{self, RoomServices, USED, id_of};
use crate::spec::{MAX_PARTS, SCHEDULE_ANNOTATION, Spec};
use crate::supervise::unless_gone;
use crate::{keys, launch};

pub const KIND: JobKind = JobKind { name: "service-change", concurrency: 128, timeout: Duration::from_secs(120) };
/// Number of rooms whose jobs fit one commit.
const ROOMS_PER_JOB: u32 = 100;

/// The payload of a job, whose key is the room or `-`.
#[derive(Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Change {
    Run,
    Service {
        id: String,
        has_schedules: bool,
    },
    RoomDeleted {
        uid: String,
    },
    /// A service of the project has changed, and the active rooms from this page on do not know it yet.
    Project {
        page_token: String,
    },
}

impl Change {
    pub fn job(&self, project: &str, room: &str) -> Job {
        Job { ordered: true, ..Job::new(KIND.name, project, room, self) }
    }

    /// Returns a transaction that announces the change of a service. `specs` are those before and after it.
    pub fn announce(room: &RoomServices, id: &str, specs: &[&str]) -> Transaction {
        let has_schedules = specs.iter().any(|spec| spec.contains(SCHEDULE_ANNOTATION));
        let change = match room.room.as_str() {
            ALL_ROOMS => Change::Project { page_token: String::new() },
            _ => Change::Service { id: id.into(), has_schedules },
        };
        let mut transaction = Transaction::default();
        transaction.send_job(change.job(&room.actor.project, &room.room));
        transaction
    }
}

/// Returns the jobs for the events. A project that never had a service gets none.
pub async fn jobs(edge: Edge, events: Arc<[Event]>) -> Result<Vec<Dispatch>> {
    let mut by_project = BTreeMap::<_, Vec<_>>::new();
    for event in events.iter() {
        let change = match event.kind.as_str() {
            "run.started" | "run.ended" => Change::Run,
            _ if rooms::is_erased(event) => Change::RoomDeleted { uid: event.room_uid.clone() },
            _ => continue,
        };
        let dispatch = Dispatch { cause: event.id.clone(), job: change.job(&event.project, &event.room) };
        by_project.entry(event.project.clone()).or_default().push(dispatch);
    }
    let mut dispatches = Vec::new();
    for (project, jobs) in by_project {
        if !matches!(RoomServices::open(&edge, &project, ALL_ROOMS).store.read::<bool>(USED).await, Ok(None)) {
            dispatches.extend(jobs);
        }
    }
    Ok(dispatches)
}

pub async fn apply(Attempt { edge, job, .. }: Attempt) -> Result<Next> {
    let room = &RoomServices::open(&edge, &job.project, &job.key);
    let change = job.input::<Change>()?;
    if !matches!(change, Change::Run) {
        Box::pin(keys::revoke_ended(&room.store, &room.room)).await?;
    }
    match &change {
        Change::Project { page_token } => return Box::pin(tell_active_rooms(room, page_token.clone())).await,
        Change::Run | Change::Service { has_schedules: false, .. } => {}
        Change::Service { id, .. } => Box::pin(update_schedules(room, id)).await?,
        Change::RoomDeleted { uid } => Box::pin(delete_services(room, uid)).await?,
    }
    let mut ids: BTreeSet<String> = room.instances().await?.into_iter().map(|instance| instance.id).collect();
    let mut identities = BTreeSet::new();
    for service in room.all().await? {
        identities.extend(launch::identities(&id_of(&service), &Spec::of(&service)?));
        ids.insert(id_of(&service));
    }
    change_identities(&edge, &job.project, &room.room, &|all| all.clone_from(&identities)).await?;
    if let Change::Service { id, .. } = change {
        ids = [id].into();
    }
    for id in ids {
        Box::pin(goal::decide(room, &id, Unchanged::Keep)).await?;
    }
    Ok(Next::Done)
}

/// Deletes the services of a room that is gone for good.
async fn delete_services(room: &RoomServices, room_uid: &str) -> Result<()> {
    let plan = |service: &Service| (service.room_uid == room_uid).then(Transaction::default);
    for service in room.own().await? {
        room.store.delete(&service.name, &plan).await?;
    }
    Box::pin(keys::revoke_ended(&room.store, &room.room)).await
}

async fn tell_active_rooms(project: &RoomServices, page_token: String) -> Result<Next> {
    let request = v1::ListRunsRequest { parent: project.path(), active: true, page_size: ROOMS_PER_JOB, page_token };
    let v1::ListRunsResponse { runs, next_page_token: page_token } = project.actor.call(request).await?;
    let mut transaction = Transaction::default();
    for run in runs {
        transaction.send_job(Change::Run.job(&project.actor.project, &run.room));
    }
    if !page_token.is_empty() {
        transaction.send_job(Change::Project { page_token }.job(&project.actor.project, ALL_ROOMS));
    }
    if transaction.write_count() > 0 {
        project.store.commit(transaction).await?;
    }
    Ok(Next::Done)
}

/// Gives the room the schedules that the agents of a service ask for, and deletes the service's other schedules.
async fn update_schedules(room: &RoomServices, id: &str) -> Result<()> {
    let mut wanted = Vec::new();
    if let Some(service) = room.store.get(&records::name(&room.room, id)).await? {
        wanted = Spec::of(&service.value)?.schedules().unwrap_or_default();
        wanted.iter_mut().for_each(|settings| settings.paused = service.value.paused);
    }
    for index in 0..MAX_PARTS {
        let name = format!("{}/schedules/_service_{id}_{index}", room.path());
        let found = room.actor.call(v1::GetScheduleRequest { name: name.clone(), next_run_count: 0 }).await;
        let settings = wanted.get(index).cloned();
        if unless_gone(found)?.schedule.and_then(|schedule| schedule.settings) == settings {
            continue;
        }
        unless_gone(room.actor.call(v1::DeleteScheduleRequest { name: name.clone(), ..Default::default() }).await)?;
        if settings.is_some()
            && let Err(error) =
                unless_gone(room.actor.call(v1::CreateScheduleRequest { name, settings, ..Default::default() }).await)
        {
            // A refusal that lasts must not hold up the room's later changes.
            use ErrorReason::{FieldInvalid, RecordLimit, TooLarge};
            if !matches!(error.reason, Some(FieldInvalid | RecordLimit | TooLarge)) {
                return Err(error);
            }
            tracing::info!(room = room.room, service = id, %error, "schedule of a service was refused");
        }
    }
    Ok(())
}
