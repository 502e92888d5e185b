//! Tells a host the makers of a new room key, and tells others whether a revocation has ended a made thing.

use std::sync::Arc;

use bytes::Bytes;
use conclave_access::{Identity, makers};
use conclave_auth::{RoomKeyId, maker};
use conclave_proto::methods::Call as _;
use conclave_proto::status::ApiError;
use conclave_proto::time::ms_of_duration;
use conclave_proto::v1::{CreateRoomKeyRequest, ErrorReason, ListRoomKeysRequest, ListRoomKeysResponse};
use conclave_types::limits::DEFAULT_INVITE_TTL_MS;
use prost::Message;
use tonic::Status;

use super::{Authority, room_keys};
use crate::frames::{Run, framed};
use crate::unary::Call;

impl Authority {
    /// Forwards `CreateRoomKey` with claims that name the key's makers.
    pub async fn create_room_key(&self, call: &Call<'_>, request: Run) -> Result<Bytes, Status> {
        let (table, now) = (self.table()?, self.core.clock.wall());
        let mut identity = Arc::unwrap_or_clone(call.caller.identity());
        // The host refuses a malformed request, and a caller without the scope.
        if let Ok(new) = CreateRoomKeyRequest::decode(request.single())
            && identity.claims.may_manage_room_keys()
        {
            let invite_ttl = new.invite.map(|invite| invite.ttl.as_ref().and_then(ms_of_duration));
            let starts = now.plus_ms(invite_ttl.map_or(0, |ttl| ttl.unwrap_or(DEFAULT_INVITE_TTL_MS)));
            let end = new.ttl.as_ref().and_then(ms_of_duration).map(|ttl_ms| starts.plus_ms(ttl_ms));
            identity.check_may_make_key_until(&table, "ttl", end)?;
            let makers = identity.makers(&table, now)?;
            Arc::make_mut(&mut identity.claims).makers = makers;
        }
        let onward = call.onward.signed_by(self.caller(identity.into(), &table)?.signer());
        let call = Call { onward, ..*call };
        Ok(call.forward_to_room(request, &CreateRoomKeyRequest::METHOD).await?.into_bytes())
    }

    /// Forwards `ListRoomKeys`, and marks the keys whose maker is revoked.
    pub async fn list_room_keys(&self, call: &Call<'_>, request: Run) -> Result<Bytes, Status> {
        let answer = call.forward_to_room(request, &ListRoomKeysRequest::METHOD).await?;
        let Ok(mut page) = ListRoomKeysResponse::decode(answer.message()) else { return Ok(answer.into_bytes()) };
        let table = self.table()?;
        for key in &mut page.room_keys {
            key.ended =
                makers::is_ended(table.access.of(call.caller.project()), &key.makers, key.name.split('/').nth(1));
        }
        let has_changed = page.room_keys.iter().any(|key| key.ended);
        Ok(if has_changed { framed(&page) } else { answer.into_bytes() })
    }

    /// Builds the identity for [`EdgeGrant::Made`](conclave_auth::EdgeGrant::Made). The refusal is `CONDITION_FAILED`,
    /// which stays out of the audit log, because no client has presented a credential.
    pub(super) async fn identify_made(
        &self,
        project: &str,
        names: &[String],
        room: &str,
        uid: &str,
    ) -> Result<Identity, ApiError> {
        let table = self.current_table().await?;
        let identity = Identity::of_edge(project, "conclave-makers", &table)?.with_scopes(&[])?;
        let mut is_ended = makers::is_ended(table.access.of(&identity.claims.project), names, Some(room));
        if let (false, Some(number), Ok(room)) = (is_ended, maker::direct_room_key(names), uid.parse()) {
            let grants = room_keys::look_up(self, &table, &[RoomKeyId { room, number, is_invite: false }]).await?;
            is_ended = grants.iter().any(|grant| grant.has_ended_its_made);
        }
        if is_ended { Err(ApiError::new(ErrorReason::ConditionFailed, "a maker is revoked")) } else { Ok(identity) }
    }
}
