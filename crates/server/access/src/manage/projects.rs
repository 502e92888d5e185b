//! Creates and lists projects, and describes the caller.

use conclave_auth::AccessibleRooms;
use conclave_auth::api_key::project_uuid;
use conclave_cluster::access::AccessRefusal;
use conclave_cluster::{ClusterTable, MetaCommand};
use conclave_proto::status::ApiError;
use conclave_proto::v1::{self, CredentialKind};
use conclave_types::limits::MAX_PROJECTS;
use conclave_types::{FeatureLevel, ProjectId};
use prost::Message;

use super::{Context, Plan, api_error_from_refusal, expire_time, full, parse_project_name};
use crate::Credential;
use crate::signing_keys::{is_console_key, is_operator_signing_key};

pub(super) fn create(ctx: &Context<'_>, request: v1::CreateProjectRequest) -> Result<Plan, ApiError> {
    let project = parse_project_name("name", &request.name)?;
    if ctx.table.projects.len() >= MAX_PROJECTS && !ctx.table.projects.contains(&project) {
        return Err(full("projects", MAX_PROJECTS));
    }
    if project.is_deletion_id() {
        return Err(ApiError::field_invalid("name", "must not have the form of a deletion's id: choose another"));
    }
    if ctx.table.access.is_restoring(&project) {
        return Err(api_error_from_refusal(AccessRefusal::Restoring(project).into()));
    }
    if ctx.table.access.of(&project).deleting {
        let message = format!("project {project} is being deleted: wait until it has left the list of projects");
        return Err(ApiError::new(v1::ErrorReason::ConditionFailed, message));
    }
    let response = |existed| v1::CreateProjectResponse { project: Some(describe(ctx.table, &project)), existed };
    let command = match ctx.table.feature_level >= FeatureLevel(4) {
        true => ctx.change(&project, super::Change::CreateProject(true))?.0,
        false => Some(MetaCommand::CreateProject { project: project.clone() }),
    };
    let plan = Plan::new(command, response(false));
    Ok(Plan { response_if_unchanged: Some(response(true).encode_to_vec()), ..plan })
}

pub(super) fn list(ctx: &Context<'_>, _: v1::ListProjectsRequest) -> Result<Plan, ApiError> {
    let projects = ctx.table.projects.iter().map(|project| describe(ctx.table, project)).collect();
    Ok(Plan::new(None, v1::ListProjectsResponse { projects }))
}

pub(super) fn get(ctx: &Context<'_>, request: v1::GetProjectRequest) -> Result<Plan, ApiError> {
    let project = ctx.manageable(parse_project_name("name", &request.name)?)?;
    Ok(Plan::new(None, v1::GetProjectResponse { project: Some(describe(ctx.table, &project)) }))
}

pub(super) fn get_caller(ctx: &Context<'_>, _: v1::GetCallerRequest) -> Result<Plan, ApiError> {
    let claims = &ctx.caller.claims;
    let project = format!("projects/{}", claims.project);
    let room = match &claims.rooms {
        AccessibleRooms::All | AccessibleRooms::System => String::new(),
        rooms => format!("rooms/{rooms}"),
    };
    let key_name = |kid: &str| {
        if is_operator_signing_key(kid) || is_console_key(kid) {
            String::new()
        } else {
            format!("{project}/apiKeys/{kid}")
        }
    };
    let (kind, source, token_id) = match &ctx.caller.credential {
        Credential::Token { kid, id, .. } => (CredentialKind::Token, key_name(kid), Some(id)),
        Credential::ApiKey { kid, .. } => (CredentialKind::ApiKey, key_name(kid), None),
        Credential::NarrowKey { kid } => (CredentialKind::NarrowKey, key_name(kid), None),
        Credential::ProviderToken { provider, id, .. } => {
            (CredentialKind::ProviderToken, format!("{project}/identityProviders/{provider}"), Some(id))
        }
        Credential::RoomKey(key) => {
            let kind = if key.is_invite { CredentialKind::Invite } else { CredentialKind::RoomKey };
            (kind, format!("{room}/keys/{}", key.number), None)
        }
        Credential::Edge => (CredentialKind::Token, String::new(), None),
        Credential::OperatorToken => (CredentialKind::OperatorToken, String::new(), None),
    };
    let key_end = ctx.caller.check_revocation(ctx.table, ctx.now)?;
    let api_key = match &ctx.caller.credential {
        Credential::ApiKey { kid, .. } | Credential::NarrowKey { kid } => ctx.table.access.key(kid),
        _ => None,
    };
    let caller = v1::Caller {
        credential: kind.into(),
        project: if kind == CredentialKind::OperatorToken { String::new() } else { project },
        participant: claims.participant.to_string(),
        role: claims.role.to_string(),
        room,
        excluded_rooms: claims.rooms.excluded(),
        scopes: claims.rights.to_scopes(),
        expire_time: expire_time(key_end.map_or(claims.expires, |end| end.min(claims.expires))),
        source,
        token_id: token_id.map(ToString::to_string).unwrap_or_default(),
        operator: ctx.caller.is_operator(),
        manages_project: ctx.caller.manages_project(),
        display_name: api_key.map(|(_, key)| key.display_name.clone()).unwrap_or_default(),
    };
    Ok(Plan::new(None, v1::GetCallerResponse { caller: Some(caller) }))
}

pub(super) fn describe(table: &ClusterTable, project: &ProjectId) -> v1::Project {
    let access = table.access.of(project);
    let restoring = access.deleting && table.access.is_restoring(project);
    v1::Project {
        name: format!("projects/{project}"),
        uuid: project_uuid(project).to_string(),
        deleting: access.deleting && !restoring,
        restoring,
        settings: Some(access.settings()),
        etag: access.settings_etag(),
    }
}
