//! Creates participant tokens, and revokes tokens and participants.

use std::time::Duration;

use bytes::Bytes;
use conclave_auth::api_key::project_uuid;
use conclave_auth::token::{MAX_TOKEN_BYTES, Unverified};
use conclave_auth::{NEVER, NewTokenContents, Rights, Role, TokenId, maker};
use conclave_proto::internal::v1::RevokedTokenRecord;
use conclave_proto::internal::v1::change_access::Change;
use conclave_proto::status::ApiError;
use conclave_proto::time::timestamp_from_protobuf;
use conclave_proto::v1;
use conclave_types::{ParticipantName, ProjectId, Timestamp};

use super::{Context, DAY_MS, Plan, expire_time, made, parse_bounded_duration_ms, parse_name_field};
use crate::signing_keys::{SigningKeys, signing_key};
use crate::verifier::{MAX_CREDENTIAL_BYTES, find_provider_named_in_token};
use crate::{Credential, makers, signing_key_for_operator};

const MAX_LIFETIME_DAYS: u64 = 366;

pub(super) fn create(ctx: &Context<'_>, request: v1::CreateTokenRequest) -> Result<Plan, ApiError> {
    let project = ctx.project(&request.parent)?;
    let spec = NewTokenContents {
        participant: parse_name_field("participant", &request.participant)?,
        role: match request.role.as_str() {
            "" => Role::default(),
            role => role.parse().map_err(|_| ApiError::field_invalid("role", "must be user, agent or tool"))?,
        },
        rooms: super::parse_rooms(&request.room)?,
        rights: Rights::from_request_scopes("scopes", &request.scopes)?,
        lifetime: Duration::from_millis(
            parse_bounded_duration_ms("ttl", request.ttl, 1, MAX_LIFETIME_DAYS)?.unwrap_or(DAY_MS),
        ),
    };
    let key = match &ctx.caller.credential {
        Credential::ApiKey { kid, .. } if ctx.caller.claims.project == project => {
            signing_key(ctx.table, ctx.cluster_token, project.as_str(), kid).ok_or_else(ApiError::token_invalid)?
        }
        // Refuse an operator's API key from another project. That key cannot sign tokens for this project, and a token
        // signed with a different key would stay valid after the caller's key is revoked.
        Credential::ApiKey { .. } => return Err(ApiError::scope_missing("an API key of this project")),
        _ => signing_key_for_operator(ctx.table, ctx.cluster_token, &project)?,
    };
    let token = conclave_auth::mint(&key, &spec, crate::issue_time(ctx.table, &project, &spec.rooms, ctx.now));
    if token.len() > MAX_TOKEN_BYTES {
        return Err(ApiError::too_large("scopes", MAX_TOKEN_BYTES, token.len()));
    }
    let expire_time = Unverified::read(&token).and_then(|token| expire_time(token.expires));
    Ok(Plan::new(None, v1::CreateTokenResponse { token_id: TokenId::of(&token).to_string(), token, expire_time }))
}

pub(super) fn revoke(ctx: &Context<'_>, request: v1::RevokeTokenRequest) -> Result<Plan, ApiError> {
    let project = ctx.project(&request.parent)?;
    let (id, expires) = match (request.token.trim(), request.token_id.as_str()) {
        ("", id) if !id.is_empty() => parse_id_and_expiry(ctx, id, request.expire_time)?,
        (token, "") if !token.is_empty() => read_token_id_and_expiry(ctx, &project, token)?,
        _ => return Err(ApiError::field_invalid("token", "or token_id must be set, but not both")),
    };
    let record = RevokedTokenRecord { token_id: Bytes::copy_from_slice(&id.0), expires_ms: expires.0 };
    // The record of a maker outlasts the token, so a token that is known to make nothing gets none.
    let keys = SigningKeys { table: ctx.table, root: &ctx.root(), audience: None };
    let claims = conclave_auth::verify(request.token.trim(), &keys, ctx.now);
    let keeps = request.keep_made || claims.is_ok_and(|claims| !makers::can_make(&claims.rights));
    let (command, _) = ctx.change(&project, made::ending(ctx, Change::RevokeToken(record), maker::token(id), keeps))?;
    Ok(Plan::new(command, v1::RevokeTokenResponse { revoked: Some(describe(id, expires)) }))
}

pub(super) fn restore(ctx: &Context<'_>, request: v1::RestoreTokenRequest) -> Result<Plan, ApiError> {
    let project = ctx.project(&request.parent)?;
    let id = parse_token_id(&request.token_id)?;
    let existed = ctx.table.access.of(&project).revocations.has_token(&id.0);
    let change = made::restoring(ctx, Change::RestoreToken(Bytes::copy_from_slice(&id.0)), maker::token(id));
    let (command, _) = ctx.change(&project, change)?;
    Ok(Plan::new(command, v1::RestoreTokenResponse { existed }))
}

pub(super) fn revoke_participant(ctx: &Context<'_>, request: v1::RevokeParticipantRequest) -> Result<Plan, ApiError> {
    let project = ctx.project(&request.parent)?;
    parse_name_field::<ParticipantName>("participant", &request.participant)?;
    let maker = maker::participant(&request.participant);
    let change = made::ending(ctx, Change::RevokeParticipant(request.participant), maker, request.keep_made);
    let (command, _) = ctx.change(&project, change)?;
    Ok(Plan::new(command, v1::RevokeParticipantResponse {}))
}

pub(super) fn restore_participant(ctx: &Context<'_>, request: v1::RestoreParticipantRequest) -> Result<Plan, ApiError> {
    let project = ctx.project(&request.parent)?;
    parse_name_field::<ParticipantName>("participant", &request.participant)?;
    let maker = maker::participant(&request.participant);
    let (command, _) =
        ctx.change(&project, made::restoring(ctx, Change::RestoreParticipant(request.participant), maker))?;
    Ok(Plan::new(command, v1::RestoreParticipantResponse {}))
}

/// Returns the id and the expiry of a token that is to be revoked. Does not verify the token, because verification
/// would reject a token that is not valid yet. Refuses a token of another project, because revoking it in this project
/// would have no effect.
fn read_token_id_and_expiry(
    ctx: &Context<'_>,
    project: &ProjectId,
    token: &str,
) -> Result<(TokenId, Timestamp), ApiError> {
    if token.len() > MAX_CREDENTIAL_BYTES {
        return Err(ApiError::too_large("token", MAX_CREDENTIAL_BYTES, token.len()));
    }
    let not_a_token =
        || ApiError::field_invalid("token", "must be a JWT; revoke keys with RevokeApiKey or RevokeRoomKey");
    let read = Unverified::read(token).ok_or_else(not_a_token)?;
    let belongs = match read.kid {
        Some(_) => read.subject.is_some_and(|sub| sub == project.as_str() || sub == project_uuid(project).to_string()),
        None => find_provider_named_in_token(token, ctx.table).is_some_and(|(owner, ..)| owner == project),
    };
    match belongs {
        true => Ok((TokenId::of(token), read.expires)),
        false => {
            Err(ApiError::field_invalid("token", "must be a token of this project; name the project that issued it"))
        }
    }
}

fn parse_id_and_expiry(
    ctx: &Context<'_>,
    id: &str,
    expire_time: Option<prost_types::Timestamp>,
) -> Result<(TokenId, Timestamp), ApiError> {
    let id = parse_token_id(id)?;
    let expires = expire_time.map_or(Some(NEVER), |time| timestamp_from_protobuf(&time));
    // Refuse an expiry time in the past. Such a time is probably a mistake, and would make the cluster forget the
    // revocation at once.
    let expires = expires.filter(|expires| *expires > ctx.now);
    Ok((id, expires.ok_or_else(|| ApiError::field_invalid("expire_time", "must be in the future"))?))
}

fn parse_token_id(id: &str) -> Result<TokenId, ApiError> {
    let mut bytes = [0; 16];
    hex::decode_to_slice(id, &mut bytes)
        .map_err(|_| ApiError::field_invalid("token_id", "must be 32 hexadecimal digits"))?;
    Ok(TokenId(bytes))
}

pub(super) fn describe(id: TokenId, expires: Timestamp) -> v1::RevokedToken {
    v1::RevokedToken { token_id: id.to_string(), expire_time: expire_time(expires) }
}
