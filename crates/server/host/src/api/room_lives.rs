//! Handles the calls that read and change the [`RoomLives`] of a name.

use std::sync::Arc;

use conclave_auth::Claims;
use conclave_proto::internal::v1::room_lives_service_server::RoomLivesService;
use conclave_proto::internal::v1::{LookUpRoomLivesRequest, LookUpRoomLivesResponse};
use conclave_proto::methods::Call;
use conclave_proto::v1;
use conclave_room::operation::{ForgetRoomLives, ResumeRoomLife};
use conclave_room::{Command, Origin, Outcome, RoomIdentity, RoomLives, read};
use conclave_types::{ProjectId, RoomName, RoomNumber, ShardId, Timestamp};
use tonic::{Request, Response, Status};

use super::calls::{PublicApi, Unary};
use super::context::Context;
use super::handler::{self, Admission, Handler, write};
use super::target::Room;
use crate::faults::{self, Fault};
use crate::scope;
use crate::serving::Serving;
use crate::shard::{Shard, broken};

/// Refuses claims that have ended with a room of this name, also if none exists now.
pub async fn check_name(shard: &Shard, claims: &Claims, room: &RoomName) -> Result<(), Fault> {
    if claims.issued_for_room(room).is_none() {
        return Ok(());
    }
    scope::check_room_life(claims, room, Some(&read_linearizably(shard, &claims.project, room).await?))
}

/// Returns the time up to which a deletion that begins now ends the room's tokens.
pub fn tokens_end(serving: &Serving, ctx: &Context) -> Option<Timestamp> {
    let is_noted = ctx.shard.feature_level() >= v1::ResumeRoomLifeRequest::METHOD.feature_level;
    (is_noted && !ctx.room_name.is_system()).then(|| serving.time.wall())
}

async fn read_linearizably(shard: &Shard, project: &ProjectId, room: &RoomName) -> Result<RoomLives, Fault> {
    shard.read_barrier().await?;
    Ok(read::room_lives(&shard.tables(), shard.id(), project, room).map_err(broken)?.unwrap_or_default())
}

#[tonic::async_trait]
impl RoomLivesService for PublicApi {
    async fn look_up_room_lives(
        &self,
        request: Request<LookUpRoomLivesRequest>,
    ) -> Result<Response<LookUpRoomLivesResponse>, Status> {
        self.serving.claims(request.metadata())?;
        let LookUpRoomLivesRequest { project, room, issued_ms } = request.into_inner();
        let project: ProjectId = project.parse().map_err(Fault::from)?;
        let room: RoomName = room.parse().map_err(Fault::from)?;
        let slot = conclave_placement::slot(&project, &room);
        let shard = self.serving.shard(conclave_placement::shard_of(slot, self.serving.shard_count()?))?;
        let lives = read_linearizably(&shard, &project, &room).await?;
        Ok(Response::new(LookUpRoomLivesResponse {
            has_ended: lives.has_ended(Timestamp(issued_ms)),
            earliest_ms: lives.earliest_new_time().0,
            now_ms: self.serving.time.wall().0,
        }))
    }
}

impl Handler for v1::GetRoomLifeRequest {
    type Target = Room;

    async fn admit(self, ctx: &Context, _: Room) -> Admission<Self> {
        handler::read(ctx, |ctx| async move {
            let lives = read_linearizably(&ctx.shard, &ctx.claims.project, &ctx.room_name).await?;
            let room = ctx.shard.room(ctx.room)?.ok_or_else(|| faults::room_not_found(&ctx.room_name))?;
            let earlier_end_ms = lives.latest_ended_time().map_or(0, |time| time.0);
            let life = v1::RoomLife { number: room.uid.number.0, create_ms: room.create_time.0, earlier_end_ms };
            Ok(v1::GetRoomLifeResponse { revision: room.revision.0, life: Some(life) })
        })
    }
}

impl Handler for v1::ResumeRoomLifeRequest {
    type Target = Room;

    async fn admit(self, ctx: &Context, _: Room) -> Admission<Self> {
        if self.uid != ctx.room.to_string() {
            return Err(faults::room_not_found(&ctx.room_name));
        }
        let life = self.life.ok_or_else(|| Fault::field_invalid("life", "must be set"))?;
        let original = RoomIdentity { number: RoomNumber(life.number), create_time: Timestamp(life.create_ms) };
        let earlier_end = (life.earlier_end_ms > 0).then_some(Timestamp(life.earlier_end_ms));
        write(ResumeRoomLife { room: ctx.room, original, earlier_end }, |_, outcome| match outcome {
            Outcome::RoomUpdated { revision } => Ok(v1::ResumeRoomLifeResponse { revision: revision.0 }),
            other => Err(Self::fault(other)),
        })
    }
}

impl Unary for v1::ForgetRoomLivesRequest {
    async fn serve(self, serving: &Serving, claims: Arc<Claims>) -> Result<v1::ForgetRoomLivesResponse, Fault> {
        scope::check(&claims, Self::METHOD.scope, scope::Resource::Room)?;
        let shard = serving.shard(ShardId::from_resource_name(&self.parent)?)?;
        let leading = shard.leading()?;
        if shard.feature_level() < Self::METHOD.feature_level {
            return Err(Fault::not_yet_available(&Self::METHOD, &[]));
        }
        shard.read_barrier().await?;
        let has_lives = || read::has_room_lives(&shard.tables(), shard.id(), &claims.project).map_err(broken);
        if has_lives()? {
            let operation = ForgetRoomLives { project: claims.project.clone() }.into();
            let proposed = leading.proposer.propose_when_queue_has_space(Command { origin: Origin::Host, operation });
            proposed.await.map_err(|failure| shard.unproposed(failure))?;
        }
        Ok(v1::ForgetRoomLivesResponse { more: has_lives()? })
    }
}
