//! Handles the methods that read the status, and those that drain, resume and remove hosts.

use std::sync::Arc;
use std::time::Duration;

use conclave_cluster::{MetaClientError, MetaCommand, NodeState};
use conclave_edge::{ServiceContext, refusal};
use conclave_proto::status::ApiError;
use conclave_proto::v1::{self, ErrorReason};
use conclave_types::{GroupId, NodeUuid};
use tokio::time::timeout;

use crate::load::Series;
use crate::{Answer, Observer, Operations, error, invalid};

/// Covers an election, and ends before the client libraries give up.
const COMMIT_WITHIN: Duration = Duration::from_secs(6);
/// Maximum wait until this gateway's table shows a committed change.
const VISIBLE_WITHIN: Duration = Duration::from_secs(2);
const UNKNOWN_HOST: &str = "the cluster has no such host: GetCluster lists the hosts";

pub async fn get_cluster(
    operations: Arc<Operations>,
    _: ServiceContext,
    _: v1::GetClusterRequest,
) -> Answer<v1::GetClusterResponse> {
    Ok(v1::GetClusterResponse { cluster: Some(operations.observer.view().await?.status.clone()) })
}

pub async fn watch_cluster(
    operations: Arc<Operations>,
    _: ServiceContext,
    _: v1::WatchClusterRequest,
) -> Answer<v1::WatchClusterResponse> {
    Ok(v1::WatchClusterResponse { cluster: Some(operations.observer.view().await?.status.clone()) })
}

pub async fn get(
    operations: Arc<Operations>,
    _: ServiceContext,
    request: v1::GetHostRequest,
) -> Answer<v1::GetHostResponse> {
    let node = parse_name(&request.name)?;
    let view = operations.observer.view().await?;
    let host = view.status.hosts.iter().find(|host| host.name == format!("hosts/{node}"));
    let host = host.ok_or_else(|| error(ErrorReason::RecordNotFound, UNKNOWN_HOST))?;
    let samples = view.load.hosts.get(&node).map(Series::samples).unwrap_or_default();
    Ok(v1::GetHostResponse { host: Some(host.clone()), samples })
}

pub async fn drain(
    operations: Arc<Operations>,
    ctx: ServiceContext,
    request: v1::DrainHostRequest,
) -> Answer<v1::DrainHostResponse> {
    set_state(&operations.observer, &ctx, &request.name, NodeState::Draining).await.map(|()| Default::default())
}

pub async fn resume(
    operations: Arc<Operations>,
    ctx: ServiceContext,
    request: v1::ResumeHostRequest,
) -> Answer<v1::ResumeHostResponse> {
    set_state(&operations.observer, &ctx, &request.name, NodeState::Up).await.map(|()| Default::default())
}

pub async fn remove(
    operations: Arc<Operations>,
    ctx: ServiceContext,
    request: v1::RemoveHostRequest,
) -> Answer<v1::RemoveHostResponse> {
    set_state(&operations.observer, &ctx, &request.name, NodeState::Gone).await.map(|()| Default::default())
}

async fn set_state(observer: &Observer, ctx: &ServiceContext, name: &str, state: NodeState) -> Answer<()> {
    let node = parse_name(name)?;
    let table = observer.table()?;
    let address = &table.node(node).ok_or_else(|| error(ErrorReason::RecordNotFound, UNKNOWN_HOST))?.address;
    let members: Vec<String> = table.members(GroupId::META).map(|(_, member)| member.address.clone()).collect();
    let client = observer.client.restricted_to_cluster(Some(table.cluster));
    let command = MetaCommand::SetNodeState { node, state };
    let outcome =
        Box::pin(client.propose(&members, &command, COMMIT_WITHIN)).await.map_err(|failure| match failure {
            MetaClientError::Refused { reason } => error(ErrorReason::HostChangeRefused, reason),
            _ => refusal(ApiError::outcome_unknown()),
        })?;
    tracing::info!(host = address, ?state, by = ctx.claims.participant.as_str(), "the state of a host was set");
    let mut tables = observer.tables.clone();
    let visible = tables.wait_for(|table| table.as_ref().is_some_and(|table| table.revision >= outcome.revision));
    // The change is committed even if this gateway does not see it yet.
    let _ = timeout(VISIBLE_WITHIN, visible).await;
    observer.invalidate().await;
    Ok(())
}

fn parse_name(name: &str) -> Answer<NodeUuid> {
    let node = name.strip_prefix("hosts/").and_then(|id| id.parse().ok());
    node.ok_or_else(|| invalid("name", "must be hosts/{uuid}, as GetCluster returns it"))
}
