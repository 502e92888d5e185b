//! Sets, removes and lists quotas.

use conclave_cluster::access::{PROJECT_QUOTA, STARTING_QUOTA, STARTING_QUOTA_LEVEL, cluster_project};
use conclave_proto::internal::v1::change_access::Change;
use conclave_proto::methods::{Call, Method};
use conclave_proto::status::ApiError;
use conclave_proto::time::timestamp;
use conclave_proto::v1;
use conclave_types::{FeatureLevel, ParticipantName, ProjectId, RoomName};

use super::{Context, Plan, parse_name_field};

/// The parent that stands for the projects that will be created.
const NEW_PROJECTS: &str = "projects/-";

pub(super) fn put(ctx: &Context<'_>, request: v1::PutQuotaRequest) -> Result<Plan, ApiError> {
    let update_time = Some(timestamp(ctx.now));
    let quota = v1::Quota { update_time, etag: String::new(), ..request.quota.unwrap_or_default() };
    let (project, subject) = find_place(ctx, &request.parent, "quota.subject", &quota.subject)?;
    check_limits(&quota)?;
    let needed =
        Method { name: "a budget of model tokens", feature_level: FeatureLevel(4), ..v1::PutQuotaRequest::METHOD };
    if has_budget(&quota) && ctx.table.feature_level < needed.feature_level {
        return Err(ApiError::not_yet_available(&needed, &[]));
    }
    let stored = v1::Quota { subject: subject.clone(), ..quota.clone() };
    let (command, table) = ctx.change_if(&project, request.etag, Change::PutQuota(stored))?;
    let quota = v1::Quota { etag: table.access.of(&project).quota_etag(&subject), ..quota };
    Ok(Plan::new(command, v1::PutQuotaResponse { quota: Some(quota) }))
}

pub(super) fn delete(ctx: &Context<'_>, request: v1::DeleteQuotaRequest) -> Result<Plan, ApiError> {
    let (project, subject) = find_place(ctx, &request.parent, "subject", &request.subject)?;
    let (command, _) = ctx.change_if(&project, request.etag, Change::DeleteQuota(subject))?;
    Ok(Plan::new(command, v1::DeleteQuotaResponse {}))
}

pub(super) fn list(ctx: &Context<'_>, request: v1::ListQuotasRequest) -> Result<Plan, ApiError> {
    let quotas = if request.parent == NEW_PROJECTS {
        ctx.check_operator()?;
        let etag = ctx.table.access.of(&cluster_project()).quota_etag(STARTING_QUOTA);
        Vec::from_iter(ctx.table.access.starting_quota().map(|quota| v1::Quota { etag, ..quota }))
    } else {
        let access = ctx.table.access.of(&project(ctx, &request.parent)?);
        let stored = access.quotas.values().filter(|quota| quota.subject != STARTING_QUOTA);
        stored.map(|quota| v1::Quota { etag: access.quota_etag(&quota.subject), ..quota.clone() }).collect()
    };
    Ok(Plan::new(None, v1::ListQuotasResponse { quotas }))
}

/// Returns the project and the subject under which a quota is stored, if the caller may change it.
fn find_place(
    ctx: &Context<'_>,
    parent: &str,
    field: &'static str,
    subject: &str,
) -> Result<(ProjectId, String), ApiError> {
    if parent != NEW_PROJECTS {
        let project = project(ctx, parent)?;
        return check_subject(ctx, field, subject).map(|()| (project, subject.to_owned()));
    }
    ctx.check_operator()?;
    if subject != PROJECT_QUOTA {
        return Err(ApiError::field_invalid(field, "must be project if the parent is projects/-"));
    }
    if ctx.table.feature_level < STARTING_QUOTA_LEVEL {
        let (name, feature_level) = ("a quota for new projects", STARTING_QUOTA_LEVEL);
        return Err(ApiError::not_yet_available(&Method { name, feature_level, ..v1::PutQuotaRequest::METHOD }, &[]));
    }
    Ok((cluster_project(), STARTING_QUOTA.to_owned()))
}

fn project(ctx: &Context<'_>, parent: &str) -> Result<ProjectId, ApiError> {
    if parent.is_empty() { ctx.manageable(ctx.caller.claims.project.clone()) } else { ctx.project(parent) }
}

/// Checks the subject's form, and that the caller may change its quota.
fn check_subject(ctx: &Context<'_>, field: &'static str, subject: &str) -> Result<(), ApiError> {
    match subject.split_once('/') {
        None if subject == PROJECT_QUOTA => ctx.check_operator(),
        Some(("rooms" | "participants", "*")) => Ok(()),
        Some(("rooms", room)) => Ok(parse_name_field::<RoomName>(field, room)?.check_not_system()?),
        Some(("participants", name)) => parse_name_field::<ParticipantName>(field, name).map(drop),
        _ => Err(ApiError::field_invalid(field, "must be project, rooms/NAME or participants/NAME; NAME may be *")),
    }
}

fn has_budget(quota: &v1::Quota) -> bool {
    quota.model_tokens_per_day.or(quota.model_tokens_per_month).is_some()
}

fn check_limits(quota: &v1::Quota) -> Result<(), ApiError> {
    let v1::Quota { subject, requests_per_second, connections, rooms, stored_bytes, containers, .. } = quota;
    let is_participant = subject.starts_with("participants/");
    let is_empty =
        [requests_per_second, connections, rooms, stored_bytes, containers] == [&None; 5] && !has_budget(quota);
    let rules = [
        (is_empty, "quota", "must have at least one limit; DeleteQuota removes a quota"),
        (*requests_per_second == Some(0), "quota.requests_per_second", "must be at least 1, or unset for no limit"),
        (rooms.is_some() && subject != PROJECT_QUOTA, "quota.rooms", "applies only to the project"),
        (stored_bytes.is_some() && is_participant, "quota.stored_bytes", "applies only to the project and to rooms"),
        (containers.is_some() && is_participant, "quota.containers", "applies only to the project and to rooms"),
    ];
    let broken = rules.into_iter().find(|(is_broken, ..)| *is_broken);
    broken.map_or(Ok(()), |(_, field, rule)| Err(ApiError::field_invalid(field, rule)))
}
