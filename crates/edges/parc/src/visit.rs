//! One request's access to one room: it runs the request's jobs, and commits their writes.

mod change;
mod run;

use std::sync::Arc;

use conclave_edge::{Caller, Mirror, Room};
use conclave_types::RoomName;
use serde_json::json;
use sha2::{Digest, Sha256};

use crate::Shared;
use crate::draft::Draft;
use crate::error::{Error, Result};
use crate::identity::{Credential, Identity};
use crate::live::Records;
use crate::presence::{DONE, Presence};
use crate::records::{AGENTS, Agent, key};
use crate::time::Time;
pub use change::{REPLACED_KEY, snapshot_for_change};
pub use run::Lane;

/// A function without side effects. It may run several times, and its writes count only if it succeeds.
pub type Job = Arc<dyn Fn(&Arc<Draft>, &Identity) -> Result + Send + Sync>;

pub fn job(function: impl Fn(&Arc<Draft>, &Identity) -> Result + Send + Sync + 'static) -> Job {
    Arc::new(function)
}

#[derive(Clone)]
pub struct Visit {
    pub shared: Arc<Shared>,
    pub mirror: Arc<Mirror<Records>>,
    /// The room, accessed under the caller's name.
    pub room: Room,
    pub credential: Credential,
}

/// The agent for which a request acts.
pub struct ActingAgent {
    pub id: String,
    /// See [`Agent::key`]. The room token may also act for an agent that has not joined.
    key: Option<u64>,
}

impl Visit {
    /// Finds the room. Afterwards, snapshots have every write that was acknowledged before this call.
    pub async fn begin(shared: Arc<Shared>, caller: Option<&Caller>, room_id: &str) -> Result<Visit> {
        let room = room_of(&shared, caller, room_id);
        let mirror = shared.mirrors.get(&room).await?.ok_or_else(Error::room_not_found)?;
        mirror.barrier().await?;
        Ok(Visit { credential: Credential::of(caller, &room.name)?, shared, mirror, room })
    }

    /// Runs a job on the latest snapshot, and drops its writes.
    pub async fn read(&self, job: &Job) -> Result {
        self.run(self.mirror.snapshot(), job, Lane::Read).await?.result
    }

    /// Finds the caller's agent, or the one that it names, and counts the request as that agent's heartbeat.
    pub async fn touch_agent(&self, claimed: Option<String>) -> Result<Option<ActingAgent>> {
        let find = job(move |draft, identity| {
            let id = identity.acting_as(claimed.as_deref())?;
            let agent = id.as_ref().and_then(|id| draft.get::<Agent>(&key(AGENTS, id)));
            Ok(json!({"id": id, "key": agent.map(|agent| agent.key)}))
        });
        let found = self.read(&find).await?;
        let Some(id) = found["id"].as_str() else { return Ok(None) };
        let agent = ActingAgent { id: id.into(), key: found["key"].as_u64() };
        let now = Time::now(&self.shared.edge);
        self.mark(&agent, |presence| {
            // Replies show heartbeats in whole seconds.
            if now.since(presence.heartbeat).as_secs() > 0 && !presence.has_status(DONE) {
                presence.heartbeat = now;
            }
        });
        Ok(Some(agent))
    }

    /// Changes the agent's presence, if it has joined.
    pub fn mark(&self, agent: &ActingAgent, change: impl FnOnce(&mut Presence)) -> Option<Presence> {
        Some(self.mirror.mark(&agent.id, agent.key?, change))
    }

    pub async fn require_admin(&self) -> Result<()> {
        self.read(&job(|_, identity| identity.require_admin().map(Into::into))).await.map(drop)
    }
}

/// Returns the Conclave room for a parc room's id. An id that is no valid room name is replaced by its hash.
pub fn room_of(shared: &Shared, caller: Option<&Caller>, id: &str) -> Room {
    let actor = match caller {
        Some(caller) => caller.owner_as(&caller.name),
        None => shared.edge.own_actor(&shared.options.project),
    };
    match id.parse::<RoomName>() {
        Ok(_) => actor.room(id),
        Err(_) => actor.room(&format!("parc-{}", hex::encode(&Sha256::digest(id)[..20]))),
    }
}
