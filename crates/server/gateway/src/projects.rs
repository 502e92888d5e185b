//! Answers the methods of `ProjectService`, and commits the changes that they make to the cluster table.

use std::time::Duration;

use bytes::Bytes;
use conclave_access::manage::{self, Context};
use conclave_cluster::access::AccessRefusal;
use conclave_cluster::apply::apply;
use conclave_cluster::{Applied, ClusterTable, MetaClientError, MetaCommand, MetaOutcome};
use conclave_proto::methods::{Call as _, Method, Scope};
use conclave_proto::status::ApiError;
use conclave_proto::v1::{
    CreateTokenRequest, DeleteProjectRequest, ErrorReason, ListApiKeysRequest, ListApiKeysResponse, ListMadeRequest,
    ListMadeResponse, LockRoomRequest, ScanProjectRoomsRequest, ScanProjectRoomsResponse,
};
use conclave_types::{GroupId, ProjectId};
use prost::Message;
use tonic::Status;

use crate::auth::Authority;
use crate::frames::Run;
use crate::room_lives;
use crate::unary::Call;

/// Time for which the gateway retries committing a change to the cluster table. It is longer than any leader election
/// takes.
const COMMIT_TIMEOUT: Duration = Duration::from_secs(10);
/// Maximum time to wait until the gateway's copy of the cluster table shows a committed change.
const VISIBLE_TIMEOUT: Duration = Duration::from_secs(2);
/// The same wait after a restore, where the gateway must first reconnect and have the older table confirmed.
const VISIBLE_AFTER_RESTORE_TIMEOUT: Duration = Duration::from_secs(5);

/// Handles a call that manages projects or credentials. Returns the encoded response, with the five-byte gRPC message
/// prefix.
pub async fn answer(authority: &Authority, call: &Call<'_>, method: &Method, request: Run) -> Result<Bytes, Status> {
    let (table, caller) = (authority.table()?, call.caller.identity());
    let cluster_token = authority.meta().cluster_token();
    let ctx = Context { table: &table, cluster_token, caller: &caller, now: call.core.clock.wall() };
    caller.check(&table, ctx.now)?;
    room_lives::check(call.core, call.caller).await?;
    let ctx = Context { now: time_of_new_token(call, method, request.single()).await.unwrap_or(ctx.now), ..ctx };
    let plan = manage::plan(&ctx, method, request.single())?;
    let mut response = plan.response;
    if let Some(command) = &plan.command {
        if let MetaCommand::ChangeAccess(change) = command
            && *method == DeleteProjectRequest::METHOD
            && table.feature_level >= LockRoomRequest::METHOD.feature_level
            && !table.access.of(&change.project).deleting
        {
            Box::pin(check_no_room_is_locked(call, &change.project)).await?;
        }
        let outcome = commit(authority, &table, command).await?;
        let (by, revision) = (caller.claims.participant.as_str(), outcome.revision.0);
        match command {
            MetaCommand::ChangeAccess(change) => {
                tracing::info!(method = method.name, project = %change.project, by, revision, "credentials changed");
            }
            _ => tracing::info!(method = method.name, by, revision, "projects changed"),
        }
        wait_until_visible(authority, &table, command, outcome).await?;
        if let MetaCommand::ChangeAccess(change) = command
            && ["DeleteProject", "RestoreProject", "PurgeProject"].contains(&method.name)
            && caller.is_operator()
        {
            // The caller repeats the call if no job was sent.
            let sent = crate::services::answer_in_project(call, method, &change.project, request.single()).await;
            sent.map_err(|_| ApiError::outcome_unknown())?;
        }
        response = plan.response_if_unchanged.filter(|_| !outcome.changed).unwrap_or(response);
    }
    if *method == ListApiKeysRequest::METHOD {
        response = with_last_uses(call, request.single(), &response).await.unwrap_or(response);
    }
    if *method == ListMadeRequest::METHOD {
        response = with_made_in_rooms(call, &table, request.single(), &response).await?;
    }
    let length = u32::try_from(response.len()).map_err(|_| ApiError::internal("the size of a response"))?;
    Ok([&[0], &length.to_be_bytes()[..], &response].concat().into())
}

/// Refuses the deletion of a project that has a locked room. The cluster table knows only the project's own lock.
async fn check_no_room_is_locked(call: &Call<'_>, project: &ProjectId) -> Result<(), Status> {
    let method = Method { scope: Scope::Operator, ..ScanProjectRoomsRequest::METHOD };
    let request = ScanProjectRoomsRequest { parent: String::new(), only_locked: true }.encode_to_vec();
    let found = crate::services::answer_in_project(call, &method, project, &request).await?;
    let found = ScanProjectRoomsResponse::decode(&found[..]).map_err(|_| ApiError::internal("the locked rooms"))?;
    let Some(room) = found.rooms.first() else { return Ok(()) };
    let message = format!(
        "the room {room} of project {project} is locked against deletion: unlock it with \
         `conclave rooms unlock {room}`; `conclave rooms list` shows the other locks"
    );
    Err(ApiError::new(ErrorReason::DeletionLocked, message).into())
}

/// Returns a time only for a call that creates a token for one room.
async fn time_of_new_token(call: &Call<'_>, method: &Method, request: &[u8]) -> Option<conclave_types::Timestamp> {
    if *method != CreateTokenRequest::METHOD || call.caller.identity().rank() < conclave_auth::Rank::Project {
        return None;
    }
    let CreateTokenRequest { parent, room, .. } = CreateTokenRequest::decode(request).ok()?;
    let (project, room) = (parent.strip_prefix("projects/")?.parse().ok()?, room.parse().ok()?);
    Some(room_lives::time_of_issue(call, &project, &room).await)
}

/// Adds the times that the meter has stored. Listing keys must also work without them, during an outage.
async fn with_last_uses(call: &Call<'_>, request: &[u8], response: &[u8]) -> Option<Vec<u8>> {
    let project = crate::metering::resource_of(request).strip_prefix("projects/")?.parse().ok()?;
    let uses = crate::services::answer_in_project(call, &ListApiKeysRequest::METHOD, &project, request);
    let uses = tokio::time::timeout(VISIBLE_TIMEOUT, uses).await.ok()?.ok()?;
    let uses = ListApiKeysResponse::decode(&uses[..]).ok()?.api_keys;
    let mut api_keys = ListApiKeysResponse::decode(response).ok()?.api_keys;
    for key in &mut api_keys {
        key.last_use_time = uses.iter().find(|used| used.name == key.name).and_then(|used| used.last_use_time);
    }
    Some(ListApiKeysResponse { api_keys, last_use_unknown: false }.encode_to_vec())
}

/// Adds webhooks and room keys to the API keys in `response`.
async fn with_made_in_rooms(
    call: &Call<'_>,
    table: &ClusterTable,
    request: &[u8],
    response: &[u8],
) -> Result<Vec<u8>, Status> {
    let broken = || ApiError::internal("a list of what was made");
    let mut request = ListMadeRequest::decode(request).map_err(|_| broken())?;
    let project = request.parent.strip_prefix("projects/").and_then(|id| id.parse().ok()).ok_or_else(broken)?;
    request.maker = conclave_access::makers::resolve(table, &project, &request.maker);
    let rest =
        crate::services::answer_in_project(call, &ListMadeRequest::METHOD, &project, &request.encode_to_vec()).await?;
    // Two encoded messages in a row are their merger.
    let both = [response, &rest].concat();
    Ok(ListMadeResponse::decode(&both[..]).map_err(|_| broken())?.encode_to_vec())
}

/// Waits until this gateway has the new cluster table, so that the caller's next call to this gateway sees the change.
/// `before` is the table that the gateway had before it committed `command`.
async fn wait_until_visible(
    authority: &Authority,
    before: &ClusterTable,
    command: &MetaCommand,
    outcome: MetaOutcome,
) -> Result<(), ApiError> {
    let lowest_expected = if outcome.changed { before.revision.next() } else { before.revision };
    if outcome.revision >= lowest_expected {
        authority.wait_for_table(VISIBLE_TIMEOUT, |table| table.revision >= outcome.revision).await;
        return Ok(());
    }
    // The hosts' table went back, so a high revision proves nothing.
    let has_change = |table: &ClusterTable| {
        table.revision >= outcome.revision && !matches!(apply(Some(table), command), Ok(Applied::Changed(_)))
    };
    if authority.wait_for_table(VISIBLE_AFTER_RESTORE_TIMEOUT, has_change).await {
        return Ok(());
    }
    tracing::error!("a change was committed to an older table than this gateway has; after a restore, restart it");
    Err(ApiError::outcome_unknown())
}

async fn commit(authority: &Authority, table: &ClusterTable, command: &MetaCommand) -> Result<MetaOutcome, ApiError> {
    let members: Vec<String> = table.members(GroupId::META).map(|(_, node)| node.address.clone()).collect();
    let meta = authority.meta().restricted_to_cluster(Some(table.cluster));
    meta.propose(&members, command, COMMIT_TIMEOUT).await.map_err(|error| match error {
        // The command was valid against this gateway's copy of the cluster table. A refusal therefore means that the
        // table has changed in the meantime.
        MetaClientError::Refused { reason } if reason.contains(&AccessRefusal::EtagMismatch.to_string()) => {
            ApiError::new(ErrorReason::EtagMismatch, reason).with("field", "etag")
        }
        MetaClientError::Refused { reason } => ApiError::new(ErrorReason::ConditionFailed, reason),
        error => {
            tracing::warn!(%error, "a change of projects or credentials may not have been committed");
            ApiError::outcome_unknown()
        }
    })
}
