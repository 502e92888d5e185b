//! Answers the methods of `ProjectService`, and commits the changes that they make to the cluster table.

use std::time::Duration;

use bytes::Bytes;
use conclave_access::manage::{self, Context};
use conclave_cluster::{ClusterTable, MetaClientError, MetaCommand, MetaOutcome};
use conclave_proto::methods::Method;
use conclave_proto::status::ApiError;
use conclave_proto::v1::ErrorReason;
use conclave_types::GroupId;

use crate::auth::Authority;
use crate::frames::Run;
use crate::unary::Call;

/// Time for which the gateway retries committing a change to the cluster table. It is longer than any leader election
/// takes.
const COMMIT_TIMEOUT: Duration = Duration::from_secs(10);
/// Maximum time to wait until the gateway's copy of the cluster table shows a committed change.
const VISIBLE_TIMEOUT: Duration = Duration::from_secs(2);

/// Handles a call that manages projects or credentials. Returns the encoded response, with the five-byte gRPC message
/// prefix.
pub async fn answer(authority: &Authority, call: &Call<'_>, method: &Method, request: Run) -> Result<Bytes, ApiError> {
    let (table, caller) = (authority.table()?, call.caller.identity());
    let cluster_token = authority.meta().cluster_token();
    let ctx = Context { table: &table, cluster_token, caller: &caller, now: call.core.clock.wall() };
    caller.check(&table, ctx.now)?;
    let plan = manage::plan(&ctx, method, request.single())?;
    let mut response = plan.response;
    if let Some(command) = &plan.command {
        let outcome = commit(authority, &table, command).await?;
        let (by, revision) = (caller.claims.participant.as_str(), outcome.revision.0);
        match command {
            MetaCommand::ChangeAccess(change) => {
                tracing::info!(method = method.name, project = %change.project, by, revision, "credentials changed");
            }
            _ => tracing::info!(method = method.name, by, revision, "projects changed"),
        }
        // Wait until this gateway has the new cluster table, so that the caller's next call to this gateway sees the
        // change.
        authority.wait_for_table(VISIBLE_TIMEOUT, |table| table.revision >= outcome.revision).await;
        response = plan.response_if_unchanged.filter(|_| !outcome.changed).unwrap_or(response);
    }
    let length = u32::try_from(response.len()).map_err(|_| ApiError::internal("the size of a response"))?;
    Ok([&[0], &length.to_be_bytes()[..], &response].concat().into())
}

async fn commit(authority: &Authority, table: &ClusterTable, command: &MetaCommand) -> Result<MetaOutcome, ApiError> {
    let members: Vec<String> = table.members(GroupId::META).map(|(_, node)| node.address.clone()).collect();
    authority.meta().propose(&members, command, COMMIT_TIMEOUT).await.map_err(|error| match error {
        // The command was valid against this gateway's copy of the cluster table. A refusal therefore means that the
        // table has changed in the meantime.
        MetaClientError::Refused { reason } => ApiError::new(ErrorReason::ConditionFailed, reason),
        error => {
            tracing::warn!(%error, "a change of projects or credentials may not have been committed");
            ApiError::outcome_unknown()
        }
    })
}
