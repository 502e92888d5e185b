//! Revokes and restores access within one room.

use conclave_auth::maker;
use conclave_proto::internal::v1::RoomRevocationRecord;
use conclave_proto::internal::v1::change_access::Change;
use conclave_proto::status::ApiError;
use conclave_proto::v1;
use conclave_types::{ParticipantName, RoomName};

use super::{Context, Plan, made, parse_name_field};

pub(super) fn revoke(ctx: &Context<'_>, request: v1::RevokeInRoomRequest) -> Result<Plan, ApiError> {
    let project = ctx.project(&request.parent)?;
    let record = record(ctx, request.room, request.participant)?;
    let (maker, keeps) = (maker_of(&record), request.keep_made || record.participant.is_empty());
    let change = made::ending(ctx, Change::RevokeInRoom(record), maker, keeps);
    Ok(Plan::new(ctx.change(&project, change)?.0, v1::RevokeInRoomResponse {}))
}

pub(super) fn restore(ctx: &Context<'_>, request: v1::RestoreInRoomRequest) -> Result<Plan, ApiError> {
    let project = ctx.project(&request.parent)?;
    let record = record(ctx, request.room, request.participant)?;
    let maker = maker_of(&record);
    let change = made::restoring(ctx, Change::RestoreInRoom(record), maker);
    Ok(Plan::new(ctx.change(&project, change)?.0, v1::RestoreInRoomResponse {}))
}

fn maker_of(record: &RoomRevocationRecord) -> String {
    maker::in_room(&maker::participant(&record.participant), &record.room)
}

fn record(ctx: &Context<'_>, room: String, participant: String) -> Result<RoomRevocationRecord, ApiError> {
    parse_name_field::<RoomName>("room", &room)?.check_not_system()?;
    if !participant.is_empty() {
        parse_name_field::<ParticipantName>("participant", &participant)?;
    }
    Ok(RoomRevocationRecord { room, participant, revoked_ms: ctx.now.0 })
}
