//! Decides whether a service should run in a room, and records that as the goal of its instance.
//!
//! A new goal and the first job of its chain share a commit. The run lies in another room, so a goal can be outdated
//! when it is written. Each job of the chain therefore decides again.

use conclave_edge::Transaction;

use conclave_proto::v1::Service;
use conclave_proto::v1::service_status::State;
use conclave_records::fields::time_of;
use conclave_records::{MAX_PLANS, Result, Versioned, contended, put};
use uuid::Uuid;

use crate::records::{Instance, RoomServices, serves};
use crate::spec::Spec;
use crate::{supervise, update};

/// Tells supervised containers from those that run on demand.
pub const CONTAINER_PREFIX: &str = "service-";

/// A service that should run.
pub struct Goal {
    pub service: Service,
    pub spec: Spec,
    key: String,
}

/// The treatment of an instance whose goal has not changed.
#[derive(Clone, Copy, PartialEq)]
pub enum Unchanged {
    Keep,
    Restart,
}

/// Brings the goal up to date. Returns the instance, which is the default if there is none.
pub async fn decide(
    room: &RoomServices,
    id: &str,
    mut unchanged: Unchanged,
) -> Result<(Versioned<Instance>, Option<Goal>)> {
    for _ in 0..MAX_PLANS {
        // In this order, an older decision cannot overwrite a newer one.
        let current = room.instance(id).await?.unwrap_or_default();
        let goal = Box::pin(read(room, id)).await?;
        let key = goal.as_ref().map(|goal| goal.key.clone()).unwrap_or_default();
        let is_same = key == current.value.goal;
        if is_same && (unchanged == Unchanged::Keep || goal.is_none()) {
            return Ok((current, goal));
        }
        let before = current.value;
        let is_same_run = before.goal.split('/').next() == key.split('/').next();
        let mut instance = Instance {
            id: id.into(),
            goal: key,
            chain: Uuid::new_v4().to_string(),
            had_container: before.had_container || !before.status.container_id.is_empty(),
            is_replacement: is_same_run,
            ..Instance::default()
        };
        instance.status.restart_count = if is_same { before.status.restart_count.saturating_add(1) } else { 0 };
        match &goal {
            Some(goal) => {
                update::inherit(&mut instance, before, goal);
                instance.begin(&goal.spec, room.actor.edge.now_ms());
            }
            None => instance.status.set_state(State::Stopped),
        }
        let mut transaction = Transaction::default();
        transaction.require(&room.instance_key(id), current.revision);
        put(&mut transaction, &room.instance_key(id), &instance, None);
        transaction.send_job(supervise::job(room, &instance, supervise::START));
        if room.store.commit(transaction).await? {
            unchanged = Unchanged::Keep;
        }
    }
    Err(contended())
}

impl Instance {
    /// Enters the state `Starting`. A container's id is stored before the container exists, and is never used again.
    pub fn begin(&mut self, spec: &Spec, now_ms: u64) {
        self.had_container |= !self.status.container_id.is_empty();
        if spec.container.is_some() {
            self.status.container_id = format!("{CONTAINER_PREFIX}{}", Uuid::new_v4().simple());
        }
        self.status.set_state(State::Starting);
        self.status.start_time = Some(time_of(now_ms));
        self.status.restart_time = None;
    }
}

async fn read(room: &RoomServices, id: &str) -> Result<Option<Goal>> {
    let (Some(run), Some(service)) = tokio::try_join!(room.active_run(), room.service(id))? else { return Ok(None) };
    let spec = Spec::of(&service)?;
    let should_run = serves(&service, &run.room_uid) && !service.paused && !spec.is_on_demand();
    Ok(should_run.then(|| Goal { key: format!("{}/{}", run.id, service.etag), service, spec }))
}
