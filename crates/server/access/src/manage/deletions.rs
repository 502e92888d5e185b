//! Deletes projects, and lists, restores and purges the deleted ones. Workers then move their data.

use std::cmp::Reverse;

use conclave_cluster::access::{AccessRefusal, Deletion};
use conclave_cluster::{ClusterTable, MetaCommand};
use conclave_proto::internal::v1::ChangeDeletion;
use conclave_proto::internal::v1::change_access::Change;
use conclave_proto::internal::v1::change_deletion::Step;
use conclave_proto::methods::Call;
use conclave_proto::status::ApiError;
use conclave_proto::time::timestamp;
use conclave_proto::v1;
use conclave_types::ProjectId;
use conclave_types::system::{CLUSTER_PROJECT, DELETION_ID_PREFIX};

use super::{Context, Plan, api_error_from_refusal, parse_project_name};
use crate::Credential;

pub(super) fn delete(ctx: &Context<'_>, request: v1::DeleteProjectRequest) -> Result<Plan, ApiError> {
    let project = parse_project_name("name", &request.name)?;
    if project.as_str() == CLUSTER_PROJECT {
        return Err(ApiError::field_invalid("name", "must not be the project that holds the cluster's own rooms"));
    }
    if !matches!(ctx.caller.credential, Credential::OperatorToken | Credential::Edge)
        && ctx.caller.claims.project == project
    {
        return Err(ApiError::field_invalid("name", "must not be the project of the key: use the cluster token"));
    }
    // Without a trash, an operator begins a deletion, and the worker that has removed the data finishes it.
    if ctx.caller.is_deletion() || ctx.table.feature_level < v1::RestoreProjectRequest::METHOD.feature_level {
        let change = if ctx.caller.is_deletion() { Change::FinishDeletion } else { Change::BeginDeletion };
        return Ok(Plan::new(ctx.change(&project, change(true))?.0, v1::DeleteProjectResponse::default()));
    }
    let (command, table) = change(ctx, &project, new_id()?, Step::Delete(ctx.caller.claims.participant.to_string()))?;
    let deleted_project = table.access.moving(&project).filter(|(_, deletion)| !deletion.is_final()).map(describe);
    Ok(Plan::new(command, v1::DeleteProjectResponse { deleted_project }))
}

pub(super) fn list(ctx: &Context<'_>, _: v1::ListDeletedProjectsRequest) -> Result<Plan, ApiError> {
    let deleted_projects = newest_first(ctx.table).map(describe).collect();
    Ok(Plan::new(None, v1::ListDeletedProjectsResponse { deleted_projects }))
}

pub(super) fn restore(ctx: &Context<'_>, request: v1::RestoreProjectRequest) -> Result<Plan, ApiError> {
    let project = parse_project_name("name", &request.name)?;
    check_id(&request.id)?;
    // A repeated call must not fall back to an older deletion, so one that is coming back counts first.
    let returning = ctx.table.access.moving(&project).filter(|_| ctx.table.access.is_restoring(&project));
    let mut candidates = returning.into_iter().chain(newest_first(ctx.table));
    let (id, _) = candidates
        .find(|found| is_meant(found, &project, &request.id) && found.1.may_return(ctx.now))
        .ok_or_else(|| api_error_from_refusal(AccessRefusal::NotInTrash(project.clone()).into()))?;
    let (command, table) = change(ctx, &project, id.to_string(), Step::Restore(request.with_keys))?;
    Ok(Plan::new(command, v1::RestoreProjectResponse { deleted_project: table.access.moving(&project).map(describe) }))
}

pub(super) fn purge(ctx: &Context<'_>, request: v1::PurgeProjectRequest) -> Result<Plan, ApiError> {
    let project = parse_project_name("name", &request.name)?;
    check_id(&request.id)?;
    let (command, table) = change(ctx, &project, request.id.clone(), Step::Purge(true))?;
    let purged = newest_first(&table).filter(|found| is_meant(found, &project, &request.id));
    Ok(Plan::new(command, v1::PurgeProjectResponse { deleted_projects: purged.map(describe).collect() }))
}

pub(super) fn advance(ctx: &Context<'_>, request: v1::AdvanceDeletedProjectRequest) -> Result<Plan, ApiError> {
    let project = parse_project_name("name", &request.name)?;
    let (command, _) = change(ctx, &project, request.id, Step::Finish(request.state))?;
    Ok(Plan::new(command, v1::AdvanceDeletedProjectResponse {}))
}

fn change(
    ctx: &Context<'_>,
    project: &ProjectId,
    id: String,
    step: Step,
) -> Result<(Option<MetaCommand>, ClusterTable), ApiError> {
    ctx.change(project, Change::Deletion(ChangeDeletion { id, step: Some(step) }))
}

fn new_id() -> Result<String, ApiError> {
    let mut random = [0; 16];
    getrandom::fill(&mut random).map_err(|_| ApiError::internal("random bytes"))?;
    Ok(format!("{DELETION_ID_PREFIX}{}", hex::encode(random)))
}

fn check_id(id: &str) -> Result<(), ApiError> {
    match id.is_empty() || id.parse::<ProjectId>().is_ok_and(|id| id.is_deletion_id()) {
        true => Ok(()),
        false => Err(ApiError::field_invalid("id", "must be empty, or an id from the list of deleted projects")),
    }
}

fn is_meant((found, deletion): &(&ProjectId, &Deletion), project: &ProjectId, id: &str) -> bool {
    deletion.project == *project && (id.is_empty() || id == found.as_str())
}

fn newest_first(table: &ClusterTable) -> impl Iterator<Item = (&ProjectId, &Deletion)> {
    let mut deletions: Vec<_> = table.access.deletions().collect();
    deletions.sort_by_key(|(_, deletion)| Reverse(deletion.deleted));
    deletions.into_iter()
}

fn describe((id, deletion): (&ProjectId, &Deletion)) -> v1::DeletedProject {
    v1::DeletedProject {
        name: format!("projects/{}", deletion.project),
        id: id.to_string(),
        state: deletion.state.into(),
        delete_time: Some(timestamp(deletion.deleted)),
        expire_time: Some(timestamp(deletion.expires)),
        deleter: deletion.deleter.clone(),
    }
}
