//! Moves one instance towards its goal, one job for each step.
//!
//! ```text
//! Starting ──ports answer──► Running ──container ends──► Backoff ──► Starting
//!     └────────────────────any failure──────────────────────┘
//! Stopped ──containers removed──► no record
//! ```
//!
//! Every write is conditional on the instance. A job whose chain was replaced may have started a container meanwhile,
//! so it removes all containers that the instance does not name before it ends.

use std::time::Duration;

use conclave_client::ClientError;
use conclave_containers::Containers;
use conclave_edge::Transaction;
use conclave_proto::v1::service_status::State;
use conclave_proto::v1::{DeleteContainerRequest, ErrorReason, GetContainerRequest, ListContainersRequest, container};
use conclave_records::fields::{ms_of, time_of};
use conclave_records::{Result, put};
use conclave_runs::services::prolong;
use conclave_types::limits::MAX_PAGE_SIZE;
use conclave_worker::{Attempt, Job, JobKind, Next};
use serde::{Deserialize, Serialize};

use crate::endpoints::Endpoints;
use crate::goal::{self, CONTAINER_PREFIX, Goal, Unchanged};
use crate::records::{Instance, RoomServices};
use crate::{health, launch, update};

/// The time limit allows for pulling a large image.
pub const START: JobKind = JobKind { name: "service-start", concurrency: 256, timeout: Duration::from_secs(30 * 60) };
/// Jobs that wait or retry have their own budget, so that they delay no first start.
pub const WATCH: JobKind = JobKind { name: "service-watch", concurrency: 1_024, ..START };
const FIRST_BACKOFF_MS: u64 = 1_000;
const MAX_BACKOFF_MS: u64 = 60_000;
/// Time for which a service must have run so that its backoff begins anew.
const STABLE_MS: u64 = 60_000;
/// Time for which one job waits for an external service. `GetContainer` waits as long.
const WAIT: Duration = Duration::from_secs(10);
/// Less than the shortest quiet time.
const PROLONG_EVERY: Duration = Duration::from_millis(900);

/// The payload of a job, whose key is the room.
#[derive(Serialize, Deserialize)]
pub struct Step {
    pub id: String,
    pub chain: String,
    pub retire: Option<update::Retirement>,
}

impl Step {
    pub fn job(&self, room: &RoomServices, kind: JobKind) -> Job {
        Job::new(kind.name, &room.actor.project, &room.room, self)
    }
}

enum End {
    /// With the reason, if one is known.
    Exit(i32, String),
    Failure(String),
}

pub fn job(room: &RoomServices, instance: &Instance, kind: JobKind) -> Job {
    Step { id: instance.id.clone(), chain: instance.chain.clone(), retire: None }.job(room, kind)
}

pub async fn step(attempt: Attempt, containers: Containers) -> Result<Next> {
    let Step { id, chain, retire } = attempt.job.input()?;
    let room = &RoomServices::open(&attempt.edge, &attempt.job.project, &attempt.job.key);
    if let Some(old) = retire {
        return update::remove_when_idle(attempt, room, old).await;
    }
    let (current, goal) = Box::pin(goal::decide(room, &id, Unchanged::Keep)).await?;
    if current.value.chain != chain {
        return remove_leftovers(room, &id).await.map(|()| Next::Done);
    }
    let mut instance = current.value.clone();
    let mut transaction = Transaction::default();
    let key = room.instance_key(&id);
    transaction.require(&key, current.revision);
    let Some(goal) = goal else {
        if instance.had_container {
            remove_leftovers(room, &id).await?;
        }
        transaction.delete(&key);
        return room.store.commit(transaction).await.map(|_| Next::Done);
    };
    let end = match instance.status.state() {
        State::Starting => {
            // A first start can take longer than the quiet time. Retries do not count, or the room would never rest.
            let is_first = instance.status.error.is_empty();
            tokio::select! {
                end = Box::pin(start(room, &containers, &goal, &mut instance)) => {
                    end.unwrap_or_else(|error| Some(End::Failure(error.message)))
                }
                () = keep_awake(room), if is_first => None,
            }
        }
        State::Running if goal.spec.has_called_paths() => Box::pin(watch(room, &containers, &goal, &instance)).await?,
        State::Running if goal.spec.container.is_none() => return Ok(Next::Done),
        State::Running => wait_for_end(room, &instance.status.container_id).await?,
        // A repeated job finds the backoff that it has itself begun.
        _ if ms_of(instance.status.restart_time) > Some(attempt.job.due_ms) => None,
        _ => {
            instance.status.restart_count = instance.status.restart_count.saturating_add(1);
            instance.begin(&goal.spec, attempt.edge.now_ms());
            None
        }
    };
    if let Some(end) = end {
        back_off(&mut instance, end, attempt.edge.now_ms());
        tracing::debug!(room = room.room, service = id, error = instance.status.error, "service will be restarted");
    }
    update::retire_previous(room, &mut instance, &goal, &mut transaction);
    put(&mut transaction, &key, &instance, None);
    let is_current = instance == current.value || room.store.commit(transaction).await?;
    let due_ms = ms_of(instance.status.restart_time).filter(|_| is_current).unwrap_or(0);
    // No job waits for an external service that runs.
    let is_idle =
        instance.status.state() == State::Running && goal.spec.container.is_none() && goal.spec.has_called_paths();
    let due_ms = if is_idle { attempt.edge.now_ms() + WAIT.as_millis() as u64 } else { due_ms };
    Ok(Next::Job(job(room, &instance, WATCH).due_at(due_ms)))
}

/// Leaves the instance in `Starting` if its ports do not answer within one wait.
async fn start(
    room: &RoomServices,
    containers: &Containers,
    goal: &Goal,
    instance: &mut Instance,
) -> Result<Option<End>> {
    if instance.had_container {
        remove_leftovers(room, &instance.id).await?;
    }
    let container_id = instance.status.container_id.clone();
    if let Some(mut request) = Box::pin(launch::prepare(room, &goal.service, &goal.spec)).await? {
        request.id.clone_from(&container_id);
        request.defer_host_name = !instance.status.previous_container_id.is_empty() && !goal.spec.ports().is_empty();
        let started = Box::pin(room.actor.client()?.call(request)).await;
        // A quota that has no space for both versions must not hold the update up for good.
        if started.as_ref().is_err_and(|error| error.reason == Some(ErrorReason::QuotaExceeded))
            && !std::mem::take(&mut instance.status.previous_container_id).is_empty()
        {
            return Ok(None);
        }
        started?;
    }
    let endpoints = Endpoints { room, containers, goal, container_id: &container_id };
    let start_ms = ms_of(instance.status.start_time).unwrap_or(0);
    tokio::select! {
        biased;
        () = Box::pin(endpoints.wait_until_ready(start_ms, &mut instance.status.error)) => {}
        end = wait_for_end(room, &container_id) => {
            if instance.status.error.is_empty() {
                instance.status.error = "a port does not answer yet".into();
            }
            return end;
        }
    }
    if !container_id.is_empty() {
        Box::pin(containers.announce(&room.actor.project, &format!("{}/containers/{container_id}", room.path())))
            .await?;
    }
    // An external service stays in the room when a run ends.
    let may_be_present = container_id.is_empty() && !instance.is_replacement;
    let present = if may_be_present { endpoints.present_identities().await? } else { Vec::new() };
    if let Some(failure) = Box::pin(endpoints.call_into_room(&present)).await? {
        return Ok(Some(End::Failure(failure)));
    }
    instance.status.set_state(State::Running);
    instance.status.error.clear();
    Ok(None)
}

/// Checks a service's health once, but notices the end of its container meanwhile.
async fn watch(room: &RoomServices, containers: &Containers, goal: &Goal, instance: &Instance) -> Result<Option<End>> {
    let container_id = &instance.status.container_id;
    if !container_id.is_empty()
        && let Some(end) = wait_for_end(room, container_id).await?
    {
        return Ok(Some(end));
    }
    let endpoints = Endpoints { room, containers, goal, container_id };
    let mut checking = Box::pin(health::check(&endpoints, instance));
    loop {
        tokio::select! {
            failure = &mut checking => return Ok(failure?.map(End::Failure)),
            end = wait_for_end(room, container_id) => if let Some(end) = end? {
                return Ok(Some(end));
            },
        }
    }
}

async fn keep_awake(room: &RoomServices) {
    loop {
        tokio::time::sleep(PROLONG_EVERY).await;
        // The next round repeats a call that has failed.
        let _ = prolong(&room.actor.edge, &room.actor.project, &room.room).await;
    }
}

async fn wait_for_end(room: &RoomServices, container_id: &str) -> Result<Option<End>> {
    if container_id.is_empty() {
        tokio::time::sleep(WAIT).await;
        return Ok(None);
    }
    let request = GetContainerRequest { name: format!("{}/containers/{container_id}", room.path()), wait: true };
    let found = match unless_gone(Box::pin(room.actor.client()?.call(request)).await) {
        // The container has ended, and its last files were refused.
        Err(error) if error.reason == Some(ErrorReason::ContainerFailed) => {
            return Ok(Some(End::Failure(error.message)));
        }
        found => found?,
    };
    Ok(match found.container {
        Some(found) => {
            (found.state() == container::State::Exited).then_some(End::Exit(found.exit_code, found.exit_reason))
        }
        None => Some(End::Failure("the container was removed".into())),
    })
}

/// Keeps the container until the next start, so that its log can be read.
fn back_off(instance: &mut Instance, end: End, now_ms: u64) {
    let status = &mut instance.status;
    if status.state() == State::Running && ms_of(status.start_time).is_some_and(|start| start + STABLE_MS <= now_ms) {
        instance.failures = 0;
    }
    let pause_ms = FIRST_BACKOFF_MS.saturating_mul(2_u64.saturating_pow(instance.failures)).min(MAX_BACKOFF_MS);
    instance.failures = instance.failures.saturating_add(1);
    status.set_state(State::Backoff);
    status.restart_time = Some(time_of(now_ms + pause_ms));
    status.error = match end {
        End::Exit(code, reason) => {
            status.exit_code = Some(code);
            status.exit_time = Some(time_of(now_ms));
            let reason = if reason.is_empty() { "read the container's log" } else { &reason };
            format!("the program ended with status {code}: {reason:.1000}")
        }
        End::Failure(reason) => format!("{reason:.1000}"),
    };
}

async fn remove_leftovers(room: &RoomServices, id: &str) -> Result<()> {
    let client = room.actor.client()?;
    let mut request = ListContainersRequest { parent: room.path(), page_size: MAX_PAGE_SIZE, ..Default::default() };
    loop {
        let page = unless_gone(Box::pin(client.call(request.clone())).await)?;
        // Read after the list, so that every other listed container is older than this one.
        let Instance { status, retired, .. } = room.instance(id).await?.unwrap_or_default().value;
        let named = [vec![status.container_id, status.previous_container_id], retired].concat();
        for found in page.containers {
            if found.service == id && found.id.starts_with(CONTAINER_PREFIX) && !named.contains(&found.id) {
                unless_gone(
                    Box::pin(client.call(DeleteContainerRequest {
                        name: found.name,
                        force: false,
                        ..Default::default()
                    }))
                    .await,
                )?;
            }
        }
        if page.next_page_token.is_empty() {
            return Ok(());
        }
        request.page_token = page.next_page_token;
    }
}

pub fn unless_gone<R: Default>(response: Result<R>) -> Result<R> {
    use ErrorReason::{RecordNotFound, RoomNotFound};
    match response {
        Err(ClientError { reason: Some(RecordNotFound | RoomNotFound), .. }) => Ok(R::default()),
        response => response,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn backoff_doubles_up_to_a_minute_and_begins_anew_after_a_stable_minute() {
        let mut instance = Instance::default();
        let pause_after = |life_ms: u64| {
            instance.status.set_state(State::Running);
            instance.status.start_time = Some(time_of(0));
            back_off(&mut instance, End::Exit(1, String::new()), life_ms);
            (ms_of(instance.status.restart_time).unwrap() - life_ms) / 1_000
        };
        assert_eq!([5, 5, 5, 5, 5, 5, 5, 5, STABLE_MS].map(pause_after), [1, 2, 4, 8, 16, 32, 60, 60, 1]);
    }
}
