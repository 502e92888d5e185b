//! Asks a room's leader whether a token has ended with that room, for the calls that do not go there anyway.

use std::time::Duration;

use conclave_proto::internal::v1::{LookUpRoomLivesRequest, LookUpRoomLivesResponse};
use conclave_proto::methods::{Call as _, Effect, Method};
use conclave_proto::status::ApiError;
use conclave_proto::v1::GetRoomLifeRequest;
use conclave_types::{ProjectId, RoomName, Timestamp};
use http::HeaderMap;
use prost::Message;
use tonic::Status;

use crate::auth::Caller;
use crate::core::Core;
use crate::frames::framed;
use crate::unary::Call;

const LOOK_UP_PATH: &str = "/conclave.internal.v1.RoomLivesService/LookUpRoomLives";
/// Time after which a new credential is dated without its room's leader.
const DATING_TIMEOUT: Duration = Duration::from_secs(1);

/// Refuses a caller whose token has ended with its room. Costs nothing for other credentials.
pub async fn check(core: &Core, caller: &Caller) -> Result<(), ApiError> {
    let Some(issued) = &caller.claims.issued_for else { return Ok(()) };
    match Box::pin(look_up(core, caller, caller.project(), &issued.room, issued.time)).await? {
        Some(lives) if lives.has_ended => Err(caller.identity().attribute(issued.refusal())),
        _ => Ok(()),
    }
}

/// Runs `work`, which acts with another credential than the caller's, between two checks. The second one withholds an
/// answer that may be about a later room.
pub async fn guard<T>(
    call: &Call<'_>,
    method: &Method,
    work: impl Future<Output = Result<T, Status>>,
) -> Result<T, Status> {
    check(call.core, call.caller).await?;
    let answer = work.await;
    match check(call.core, call.caller).await {
        Ok(()) => answer,
        Err(_) if method.effect != Effect::Read && answer.is_ok() => Err(ApiError::outcome_unknown().into()),
        Err(error) => Err(error.into()),
    }
}

/// Returns the time for a new credential for one room: after every deletion so far, and before every later one, even
/// if this gateway's clock differs from the leader's.
pub async fn time_of_issue(call: &Call<'_>, project: &ProjectId, room: &RoomName) -> Timestamp {
    let lives = Box::pin(look_up(call.core, call.caller, project, room, Timestamp(0)));
    let lives = tokio::time::timeout(DATING_TIMEOUT, lives).await;
    let now = call.core.clock.wall();
    match lives {
        Ok(Ok(Some(lives))) => now.min(Timestamp(lives.now_ms)).max(Timestamp(lives.earliest_ms)),
        _ => now,
    }
}

/// Returns `None` while the cluster notes no deletions.
async fn look_up(
    core: &Core,
    caller: &Caller,
    project: &ProjectId,
    room: &RoomName,
    issued: Timestamp,
) -> Result<Option<LookUpRoomLivesResponse>, ApiError> {
    if core.levels.check(&GetRoomLifeRequest::METHOD).is_err() {
        return Ok(None);
    }
    let shard = core.router.shard_of(project, room).ok_or_else(ApiError::no_leader)?;
    let request = LookUpRoomLivesRequest { project: project.to_string(), room: room.to_string(), issued_ms: issued.0 };
    let call = Call::new(core, caller, LOOK_UP_PATH, &HeaderMap::new());
    // A failure does not show that the token has ended, so the client may try again.
    let answer = call.forward_read_to_shard(shard, framed(&request)).await.map_err(|status| {
        tracing::debug!(%status, "the lives of a room could not be looked up");
        ApiError::no_leader()
    })?;
    LookUpRoomLivesResponse::decode(answer.message()).map(Some).map_err(|_| ApiError::internal("the lives of a room"))
}
