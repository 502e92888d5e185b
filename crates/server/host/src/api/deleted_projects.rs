//! Moves the rooms of a deleted project. The direction comes from this host's cluster table, and not from the caller, so
//! a late call moves nothing.

use std::sync::Arc;

use conclave_auth::Claims;
use conclave_proto::methods::Call;
use conclave_proto::v1::deleted_project::State;
use conclave_proto::v1::{self, ErrorReason};
use conclave_room::operation::MoveProject;
use conclave_room::{Command, Origin};
use conclave_types::{ProjectId, ShardId};

use super::calls::Unary;
use crate::disk_shares::margin_bytes;
use crate::faults::Fault;
use crate::scope;
use crate::serving::Serving;
use crate::shard::broken;

impl Unary for v1::MoveProjectRoomsRequest {
    async fn serve(self, serving: &Serving, claims: Arc<Claims>) -> Result<v1::MoveProjectRoomsResponse, Fault> {
        scope::check(&claims, Self::METHOD.scope, scope::Resource::Room)?;
        let shard = serving.shard(ShardId::from_resource_name(&self.parent)?)?;
        let leading = shard.leading()?;
        if shard.feature_level() < Self::METHOD.feature_level {
            return Err(Fault::not_yet_available(&Self::METHOD, &[]));
        }
        shard.read_barrier().await?;
        let mut more = false;
        if let Some(operation) = plan(serving, &self)?
            && operation.has_work(&shard.snapshot_tables(), shard.id()).map_err(broken)?
        {
            let command = Command { origin: Origin::Host, operation: operation.into() };
            let proposed = leading.proposer.propose_when_queue_has_space(command);
            proposed.await.map_err(|failure| shard.unproposed(failure))?;
            more = true;
        }
        let space = shard.group().fullest_disk().map(|disk| disk.space);
        let needs_space = space.is_some_and(|space| space.free_bytes < space.reserve_bytes + margin_bytes(space));
        Ok(v1::MoveProjectRoomsResponse { more, shard_count: serving.shard_count()?.into(), needs_space })
    }
}

fn plan(serving: &Serving, request: &v1::MoveProjectRoomsRequest) -> Result<Option<MoveProject>, Fault> {
    let id: ProjectId = request.id.parse()?;
    let table = serving.table.borrow().clone().ok_or_else(Fault::no_leader)?;
    let deletion = table.access.of(&id).deletion.as_ref().filter(|deletion| deletion.state == request.state());
    let other_state =
        || Fault::new(ErrorReason::ConditionFailed, "the deleted project is in another state: list it again");
    let name = deletion.ok_or_else(other_state)?.project.clone();
    Ok(match request.state() {
        State::Deleting => Some(MoveProject { from: name, to: Some(id) }),
        State::Restoring => Some(MoveProject { from: id, to: Some(name) }),
        State::Purging => Some(MoveProject { from: id, to: None }),
        State::Kept | State::Unspecified => None,
    })
}
