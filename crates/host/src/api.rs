//! The public services, as a host serves them to gateways.
//!
//! A call carries the gateway's signed claims; nothing else is trusted. The room comes from the request's own bytes.

pub mod broken_off;
mod consumers;
mod documents;
mod messaging;
mod participants;
mod queues;
mod rooms;
pub mod session;
mod sessions;
pub mod shed;

use std::sync::Arc;

use conclave_auth::Claims;
use conclave_proto::resource::{QueuePath, RoomPath};
use conclave_room::{Command, Operation, Origin, Outcome};
use conclave_room_wire::refusal::refused;
use conclave_telemetry::trace;
use conclave_types::{QueueName, RoomName, RoomUid};

use crate::faults::{self, Fault};
use crate::fields;
use crate::scope;
use crate::serving::Serving;
use crate::shard::Shard;
use crate::shard::leadership::Leading;

/// The public services over one host's shards.
#[derive(Clone)]
pub struct PublicApi {
    pub(crate) serving: Arc<Serving>,
}

/// A room that this host leads.
pub(crate) struct Located {
    pub shard: Arc<Shard>,
    pub leading: Arc<Leading>,
    pub name: RoomName,
    pub uid: RoomUid,
}

impl PublicApi {
    async fn locate(&self, claims: &Claims, name: RoomName) -> Result<Located, Fault> {
        scope::in_room(claims, &name)?;
        trace::in_room(&tracing::Span::current(), name.as_str());
        let (shard, slot) = self.serving.shard_of(claims, &name)?;
        let leading = shard.leading()?;
        let uid = shard.find_room(slot, &claims.project, &name).await?;
        Ok(Located { shard, leading, name, uid })
    }

    async fn locate_room(&self, claims: &Claims, resource: &str) -> Result<Located, Fault> {
        let RoomPath { room } = resource.parse::<RoomPath>()?;
        self.locate(claims, room).await
    }

    async fn locate_queue(&self, claims: &Claims, resource: &str) -> Result<(Located, QueueName), Fault> {
        let QueuePath { room, queue } = resource.parse::<QueuePath>()?;
        Ok((self.locate(claims, room).await?, queue))
    }
}

/// Proposes a unary call's operation. A refusal is the leader's own word: apply has decided it.
async fn propose(
    shard: &Shard,
    leading: &Leading,
    claims: &Claims,
    request_id: &str,
    operation: Operation,
) -> Result<Outcome, Fault> {
    let participant = claims.participant.clone();
    let origin = match fields::request_id(request_id)? {
        Some(request_id) => Origin::Request { project: claims.project.clone(), participant, request_id },
        None => Origin::Call { participant },
    };
    match leading.proposer.propose(Command { origin, operation }).await {
        Ok(Outcome::Refused(refusal)) => Err(refused(refusal)),
        Ok(outcome) => Ok(outcome),
        Err(unproposed) => Err(shard.unproposed(unproposed)),
    }
}

pub(crate) fn other_outcome<T>(operation: &'static str, outcome: &Outcome) -> Result<T, Fault> {
    Err(faults::other_outcome(operation, outcome))
}
