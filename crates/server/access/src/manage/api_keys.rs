//! Creates, lists, rotates and revokes API keys.

use std::collections::BTreeMap;

use conclave_auth::{Rights, api_key, digest, maker};
use conclave_cluster::ClusterTable;
use conclave_cluster::access::is_key_of_request;
use conclave_proto::internal::v1::change_access::Change;
use conclave_proto::internal::v1::{ApiKeyRecord, EndKey};
use conclave_proto::methods::{Call, Method};
use conclave_proto::status::ApiError;
use conclave_proto::time::timestamp;
use conclave_proto::v1::{self, ApiKeyFormat, ErrorReason};
use conclave_types::limits::MAX_REQUEST_ID_BYTES;
use conclave_types::{FeatureLevel, ProjectId, Timestamp};

use super::{Context, DAY_MS, Plan, made, parse_bounded_duration_ms};
use crate::signing_keys::secret_name;
use crate::{Credential, makers};

const MAX_DISPLAY_NAME_BYTES: usize = 128;
/// Maximum lifetime of an API key that expires: ten years, including leap days.
const MAX_LIFETIME_DAYS: u64 = 3_653;
const MAX_OVERLAP_DAYS: u64 = 366;

pub(super) fn create(ctx: &Context<'_>, request: v1::CreateApiKeyRequest) -> Result<Plan, ApiError> {
    let project = ctx.project(&request.parent)?;
    let request_digest = digest_of(ctx, &request)?;
    check_narrowing(ctx, &request)?;
    let v1::CreateApiKeyRequest { display_name, format, ttl, operator, scopes, room, stand_in, .. } = request;
    if operator {
        ctx.check_operator()?;
    }
    if display_name.len() > MAX_DISPLAY_NAME_BYTES {
        return Err(ApiError::too_large("display_name", MAX_DISPLAY_NAME_BYTES, display_name.len()));
    }
    if display_name.contains(char::is_control) {
        return Err(ApiError::field_invalid("display_name", "must not contain control characters"));
    }
    if matches!(ApiKeyFormat::try_from(format), Ok(ApiKeyFormat::BuiltIn) | Err(_)) {
        return Err(ApiError::field_invalid("format", "must be API_KEY_FORMAT_CONCLAVE or API_KEY_FORMAT_MESHAGENT"));
    }
    let mut lifetime_ms = parse_bounded_duration_ms("ttl", ttl, 1, MAX_LIFETIME_DAYS)?;
    let mut stands_in_for = String::new();
    if stand_in {
        let original = original_of_stand_in(ctx, operator)?;
        let left_ms = original.ends_ms.map(|end| end.saturating_sub(ctx.now.0));
        lifetime_ms = lifetime_ms.into_iter().chain(left_ms).min();
        if ctx.table.feature_level >= maker::LEVEL {
            stands_in_for.clone_from(&original.kid);
        }
    }
    let settings = ApiKeyRecord {
        display_name,
        // Only gateways of release 0.4.0 read this.
        strict_sections: true,
        format,
        operator,
        scopes,
        room,
        request_digest,
        makers: makers_of_caller(ctx, &project, operator)?,
        stands_in_for,
        ..Default::default()
    };
    let (record, key) = new_key(ctx, &project, settings, lifetime_ms)?;
    ctx.caller.check_may_make_key_until(ctx.table, "ttl", record.ends_ms.map(Timestamp))?;
    let api_key = Some(describe(ctx, &project, &record));
    let (command, _) = ctx.change(&project, Change::CreateKey(record))?;
    Ok(Plan::new(command, v1::CreateApiKeyResponse { api_key, key }))
}

pub(super) fn list(ctx: &Context<'_>, request: v1::ListApiKeysRequest) -> Result<Plan, ApiError> {
    let project = ctx.project(&request.parent)?;
    let mut keys: Vec<ApiKeyRecord> = project_keys_by_id(ctx.table, &project).into_values().collect();
    keys.sort_by_key(|key| key.created_ms);
    let api_keys = keys.iter().map(|key| describe(ctx, &project, key)).collect();
    Ok(Plan::new(None, v1::ListApiKeysResponse { api_keys, last_use_unknown: true }))
}

pub(super) fn rotate(ctx: &Context<'_>, request: v1::RotateApiKeyRequest) -> Result<Plan, ApiError> {
    let (project, old) = find_key_caller_may_revoke(ctx, &request.name)?;
    let overlap_ms = parse_bounded_duration_ms("overlap", request.overlap, 0, MAX_OVERLAP_DAYS)?.unwrap_or(DAY_MS);
    let lifetime_ms = old.lifetime_ms;
    let kid = old.kid.clone();
    let settings = ApiKeyRecord { request_digest: digest_of(ctx, &request)?, ..successor_of(ctx, &project, old)? };
    let (successor, key) = new_key(ctx, &project, settings, lifetime_ms)?;
    ctx.caller.check_may_make_key_until(ctx.table, "name", successor.ends_ms.map(Timestamp)).map_err(|error| {
        let message = "the new key would end after the caller's key: rotate with a key that lasts longer".into();
        ApiError { message, ..error }
    })?;
    let api_key = Some(describe(ctx, &project, &successor));
    let end = EndKey { kid: kid.clone(), ends_ms: ctx.now.plus_ms(overlap_ms).0, successor: Some(successor) };
    let (command, table) = ctx.change(&project, Change::EndKey(end))?;
    let previous = table.access.key(&kid).map(|(_, old)| describe(ctx, &project, old));
    Ok(Plan::new(command, v1::RotateApiKeyResponse { api_key, key, previous }))
}

pub(super) fn revoke(ctx: &Context<'_>, request: v1::RevokeApiKeyRequest) -> Result<Plan, ApiError> {
    let (project, key) = find_key_caller_may_revoke(ctx, &request.name)?;
    let end = EndKey { kid: key.kid.clone(), ends_ms: ctx.now.0, successor: None };
    let later: Vec<_> =
        makers::rotations(ctx.table.access.of(&project), &key).filter(|other| other.rotation > key.rotation).collect();
    let can_make = key.format() != ApiKeyFormat::BuiltIn
        && (key.scopes.is_empty()
            || Rights::from_scopes(&key.scopes).ok().is_none_or(|rights| makers::can_make(&rights)));
    let keeps = request.keep_made || !later.is_empty() || !can_make;
    let (command, table) =
        ctx.change(&project, made::ending(ctx, Change::EndKey(end), makers::name_of(&key), keeps))?;
    let valid = later.into_iter().filter(|later| !makers::has_key_ended(ctx.table, &project, later, ctx.now));
    let successor = valid.max_by_key(|later| later.rotation).map(|later| describe(ctx, &project, later).name);
    let api_key = Some(describe(ctx, &project, table.access.key(&key.kid).map_or(&key, |(_, ended)| ended)));
    Ok(Plan::new(command, v1::RevokeApiKeyResponse { api_key, successor: successor.unwrap_or_default() }))
}

fn makers_of_caller(ctx: &Context<'_>, project: &ProjectId, of_operator_key: bool) -> Result<Vec<String>, ApiError> {
    match of_operator_key {
        true => ctx.caller.makers_of_operator_key(ctx.table, project, ctx.now),
        false => ctx.caller.makers(ctx.table, ctx.now),
    }
}

fn original_of_stand_in<'a>(ctx: &Context<'a>, is_operator: bool) -> Result<&'a ApiKeyRecord, ApiError> {
    let original = match &ctx.caller.credential {
        Credential::ApiKey { kid, operator: true } if !is_operator => ctx.table.access.key(kid),
        _ => None,
    };
    let rule = "needs an operator key as the caller, and cannot be set together with operator";
    original.map(|(_, key)| key).ok_or_else(|| ApiError::field_invalid("stand_in", rule))
}

/// Returns the settings of the key that replaces `old`.
fn successor_of(ctx: &Context<'_>, project: &ProjectId, old: ApiKeyRecord) -> Result<ApiKeyRecord, ApiError> {
    if ctx.table.feature_level < maker::LEVEL || old.format() == ApiKeyFormat::BuiltIn {
        return Ok(ApiKeyRecord { makers: makers_of_caller(ctx, project, old.operator)?, ..old });
    }
    // Whether the key itself has ended is decided with the change, which may be a repeated one.
    if makers::has_key_ended(
        ctx.table,
        project,
        &ApiKeyRecord { revoked: false, ends_ms: None, ..old.clone() },
        ctx.now,
    ) {
        return Err(ApiError::new(ErrorReason::KeyNotFound, format!("the key {} has ended with its maker", old.kid)));
    }
    let (access, name) = (ctx.table.access.of(project), makers::name_of(&old));
    let mut rotators = makers_of_caller(ctx, project, old.operator)?;
    if let Credential::ApiKey { kid, .. } = &ctx.caller.credential
        && let Some(caller) = access.keys.get(kid).filter(|caller| makers::name_of(caller) == name)
    {
        rotators.clone_from(&caller.rotators);
    }
    rotators.retain(|rotator| !old.makers.contains(rotator));
    Ok(ApiKeyRecord {
        // A lineage whose newest key was revoked makes nothing any more.
        lineage: if access.revocations.has_maker(&name) { String::new() } else { makers::lineage(&old).to_owned() },
        rotation: makers::rotations(access, &old).map(|key| key.rotation).max().unwrap_or_default().saturating_add(1),
        rotators,
        stands_in_for: String::new(),
        ..old
    })
}

/// Finds the API key with this resource name, if the caller may revoke or rotate it. Only operators may do so for an
/// operator key, because rotating an operator key produces a new operator key.
fn find_key_caller_may_revoke(ctx: &Context<'_>, name: &str) -> Result<(ProjectId, ApiKeyRecord), ApiError> {
    let (project, kid) = ctx.child(name, "apiKeys")?;
    let missing = || ApiError::new(ErrorReason::KeyNotFound, format!("project {project} has no key {kid}"));
    let key = project_keys_by_id(ctx.table, &project).remove(&kid).ok_or_else(missing)?;
    if key.operator {
        ctx.check_operator()?;
    }
    Ok((project, key))
}

/// Returns a project's API keys and the signing keys that were created with the cluster (built-in keys), indexed by key
/// id.
fn project_keys_by_id(table: &ClusterTable, project: &ProjectId) -> BTreeMap<String, ApiKeyRecord> {
    let keys = table.built_in_keys(project).chain(table.access.of(project).keys.values().cloned());
    keys.map(|key| (key.kid.clone(), key)).collect()
}

fn check_narrowing(ctx: &Context<'_>, request: &v1::CreateApiKeyRequest) -> Result<(), ApiError> {
    Rights::from_request_scopes("scopes", &request.scopes)?;
    super::parse_rooms(&request.room)?;
    if request.scopes.is_empty() {
        return if request.room.is_empty() {
            Ok(())
        } else {
            Err(ApiError::field_invalid("room", "needs scopes, such as admin"))
        };
    }
    if request.operator || request.format() == ApiKeyFormat::Meshagent {
        return Err(ApiError::field_invalid("scopes", "must be empty for an operator's key and in MeshAgent's format"));
    }
    let needed = Method { name: "a narrow key", ..v1::RevokeInRoomRequest::METHOD };
    if ctx.table.feature_level < needed.feature_level { Err(ApiError::not_yet_available(&needed, &[])) } else { Ok(()) }
}

/// Returns the value of `ApiKeyRecord.request_digest`. It includes the caller, because a repeated request gets the secret.
fn digest_of(ctx: &Context<'_>, request: &impl Call) -> Result<String, ApiError> {
    match request.request_id().len() {
        length if length > MAX_REQUEST_ID_BYTES => Err(ApiError::too_large("request_id", MAX_REQUEST_ID_BYTES, length)),
        length if length == 0 || ctx.table.feature_level < FeatureLevel(4) => Ok(String::new()),
        _ => {
            let (name, credential) = (&ctx.caller.claims.participant, ctx.caller.credential.audit_name());
            Ok(digest(&[name.as_bytes(), credential.as_bytes(), &request.encode_to_vec()]))
        }
    }
}

/// Returns the record and the secret text of a key with these settings: that of the same request, or else a new one.
fn new_key(
    ctx: &Context<'_>,
    project: &ProjectId,
    settings: ApiKeyRecord,
    lifetime_ms: Option<u64>,
) -> Result<(ApiKeyRecord, String), ApiError> {
    let mut random = [0; 16];
    getrandom::fill(&mut random).map_err(|_| ApiError::internal("random bytes"))?;
    let root = ctx.root();
    let mut keys = ctx.table.access.of(project).keys.values();
    let earlier = keys.find(|key| is_key_of_request(key, &settings.request_digest, ctx.now));
    let is_meshagent = settings.format() == ApiKeyFormat::Meshagent;
    let record = earlier.cloned().unwrap_or_else(|| ApiKeyRecord {
        kid: uuid::Builder::from_random_bytes(random).into_uuid().to_string(),
        format: if is_meshagent { ApiKeyFormat::Meshagent } else { ApiKeyFormat::Conclave }.into(),
        created_ms: ctx.now.0,
        ends_ms: lifetime_ms.map(|lifetime| ctx.now.plus_ms(lifetime).0),
        revoked: false,
        token_generation: root.generation(),
        lifetime_ms,
        ..settings
    });
    let (id, root) = record
        .kid
        .parse()
        .ok()
        .zip(root.at(record.token_generation))
        .ok_or_else(|| ApiError::internal("the record of a key"))?;
    let secret = root.signing_secret(&secret_name(&record));
    Ok((
        record,
        if is_meshagent { api_key::format_as_meshagent_key(id, project, &secret) } else { api_key::write(id, &secret) },
    ))
}

fn describe(ctx: &Context<'_>, project: &ProjectId, key: &ApiKeyRecord) -> v1::ApiKey {
    v1::ApiKey {
        name: format!("projects/{project}/apiKeys/{}", key.kid),
        display_name: key.display_name.clone(),
        format: key.format,
        operator: key.operator,
        scopes: key.scopes.clone(),
        room: key.room.clone(),
        last_use_time: None,
        create_time: (key.format() != ApiKeyFormat::BuiltIn).then(|| timestamp(Timestamp(key.created_ms))),
        end_time: key.ends_ms.map(|end| timestamp(Timestamp(end))),
        ended: makers::has_key_ended(ctx.table, project, key, ctx.now),
        makers: makers::of_key(key).cloned().collect(),
    }
}
