//! Replaces a service's container without a gap.
//!
//! ```text
//! running ──a new goal──► previous ──the new one is ready──► retired ──its requests have ended──► removed
//! ```

use conclave_edge::Transaction;
use conclave_proto::v1::service_status::State;
use conclave_proto::v1::{DeleteContainerRequest, Service};
use conclave_records::{Result, requests};
use conclave_worker::{Attempt, Next};
use serde::{Deserialize, Serialize};

use crate::goal::Goal;
use crate::records::{Instance, RoomServices};
use crate::supervise::{Step, WATCH, unless_gone};

/// Time in which all gateways learn of the new container, and report their last requests to the old one.
const SWITCH_MS: u64 = 4_000;
const POLL_MS: u64 = 1_000;
const MAX_DRAIN_MS: u64 = 5 * 60_000;
const MAX_RETIRED: usize = 8;

#[derive(Serialize, Deserialize)]
pub struct Retirement {
    container: String,
    deadline_ms: u64,
}

/// Describes who reaches a version. An earlier one goes on only while this stays the same: its tokens must be valid,
/// and its private port must not become public.
pub fn exposure(service: &Service) -> String {
    let public: Vec<_> = service.ports.iter().filter(|port| port.public).map(|port| port.number).collect();
    format!("{} {public:?}", service.token_epoch)
}

/// Lets the container that serves go on beside the start of `instance`.
pub fn inherit(instance: &mut Instance, before: Instance, goal: &Goal) {
    instance.exposure = exposure(&goal.service);
    if instance.is_replacement && instance.exposure == before.exposure && goal.spec.overlaps() {
        let status = before.status;
        instance.status.previous_container_id =
            if status.state() == State::Running { status.container_id } else { status.previous_container_id };
        instance.retired = before.retired;
    }
}

/// Hands the previous container to a chain of its own, which outlasts further updates.
pub fn retire_previous(room: &RoomServices, instance: &mut Instance, goal: &Goal, transaction: &mut Transaction) {
    if instance.status.state() != State::Running || instance.status.previous_container_id.is_empty() {
        return;
    }
    let container = std::mem::take(&mut instance.status.previous_container_id);
    instance.retired.insert(0, container.clone());
    instance.retired.truncate(MAX_RETIRED);
    let now_ms = room.actor.edge.now_ms();
    let retire = Some(Retirement { container, deadline_ms: now_ms + MAX_DRAIN_MS });
    let job = Step { id: instance.id.clone(), chain: "retired".into(), retire }.job(room, WATCH);
    transaction.send_job(job.due_at(if goal.spec.is_published() { now_ms + SWITCH_MS } else { 0 }));
}

pub async fn remove_when_idle(attempt: Attempt, room: &RoomServices, old: Retirement) -> Result<Next> {
    let now_ms = attempt.edge.now_ms();
    if now_ms < old.deadline_ms && requests::are_open(&room.actor, &old.container).await? {
        return Ok(Next::Job(attempt.job.due_at(now_ms + POLL_MS)));
    }
    let request =
        DeleteContainerRequest { name: format!("{}/containers/{}", room.path(), old.container), ..Default::default() };
    unless_gone(Box::pin(room.actor.client()?.call(request)).await).map(|_| Next::Done)
}
