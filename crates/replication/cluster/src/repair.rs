//! Gives up hosts that are lost for good, so that each group without a majority continues from one survivor.
//!
//! ```text
//! survey (reads only) ─► plan ─► one change of the table ─► each heir's host rewrites its replica ─► active
//! ```
//! The **heir** is the new replica that a host makes from its survivor. The change of the table is a command of the
//! metadata group, or, if that group has no majority either, its first state under an heir of its own.
//! `docs/design/repair.md` gives the safety argument.

mod carriers;
mod metadata;
mod plan;
mod replicas;
mod service;
mod survey;
#[cfg(test)]
mod tests;

use std::collections::BTreeSet;
use std::time::Duration;

use conclave_proto::internal::v1::RepairMetadataRequest;
use conclave_proto::internal::v1::repair_service_client::RepairServiceClient;
use conclave_types::{GroupId, NodeUuid, Timestamp};
use futures::future::join_all;

use crate::apply::MetaRefusal;
use crate::client::{MetaClient, MetaClientError, failure};
use crate::command::MetaCommand;
use crate::table::moves::lost_nodes_to_wire;
use crate::table::{ClusterTable, NodeState, TableRevision};
pub use plan::Plan;
pub use replicas::{Outage, outage};
pub use survey::Survey;

/// Number of plans that are made before giving up. A plan is void once the table has changed.
const ATTEMPTS: usize = 10;
const RETRY_PAUSE: Duration = Duration::from_millis(500);
/// Time limit for committing the command. It is long enough for an election.
const PROPOSE_WITHIN: Duration = Duration::from_secs(15);
/// Time limit for the heir of the metadata group, which makes a survey of its own.
const HEIR_ANSWERS_WITHIN: Duration = Duration::from_secs(60);

/// An operator's consent to give up hosts.
#[derive(Debug, Clone)]
pub struct Consent {
    pub lost: BTreeSet<NodeUuid>,
    /// True if shards without any surviving replica may continue empty.
    pub accepts_missing_shards: bool,
    pub now: Timestamp,
}

/// Reason why no host was given up.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum RepairError {
    #[error("a host that still answers cannot be given up: stop {0} for good first")]
    Answers(String),
    #[error("every other host must answer, because it may have the newest data: start or remove {0} too")]
    Silent(String),
    #[error("every other host must support repairs: upgrade {0} to this version first")]
    TooOld(String),
    #[error("shards are passing between groups: repeat the command")]
    Busy,
    #[error("no replica is left of {0} shards, whose rooms would all be lost")]
    MissingShards(usize),
    #[error(transparent)]
    Table(#[from] MetaRefusal),
    #[error(transparent)]
    Call(#[from] MetaClientError),
}

/// Removes the lost hosts from the cluster of `table`, and returns a revision of the table without them. The repaired
/// groups serve once they are active again. Safe to repeat, and to drop at any await.
pub async fn give_up(
    client: &MetaClient,
    table: &ClusterTable,
    consent: &Consent,
) -> Result<TableRevision, RepairError> {
    let mut last = RepairError::Busy;
    for _ in 0..ATTEMPTS {
        match Box::pin(attempt(client, table, consent)).await {
            Err(error) if error.may_pass() => last = error,
            done => return done,
        }
        tokio::time::sleep(RETRY_PAUSE).await;
    }
    Err(last)
}

async fn attempt(client: &MetaClient, table: &ClusterTable, consent: &Consent) -> Result<TableRevision, RepairError> {
    let survey = Survey::take(client, table.clone()).await;
    let table = &survey.table;
    if consent.lost.iter().all(|node| table.node(*node).is_some_and(|node| node.state == NodeState::Gone)) {
        return Ok(table.revision);
    }
    let plan = survey.plan(&consent.lost)?;
    plan.check(consent)?;
    if let Some(heir) = plan.metadata_heir.and_then(|heir| table.node(heir)) {
        return Ok(ask_heir(client, &heir.address, table, consent).await?);
    }
    let members: Vec<String> = table.members(GroupId::META).map(|(_, node)| node.address.clone()).collect();
    let (client, command) = (client.restricted_to_cluster(Some(table.cluster)), Box::new(plan.command));
    let outcome = client.propose(&members, &MetaCommand::GiveUpNodes(command), PROPOSE_WITHIN).await?;
    outcome.changed.then_some(outcome.revision).ok_or(RepairError::Busy)
}

async fn ask_heir(
    client: &MetaClient,
    address: &str,
    table: &ClusterTable,
    consent: &Consent,
) -> Result<TableRevision, MetaClientError> {
    let request = RepairMetadataRequest {
        cluster_uuid: table.cluster.0.to_vec().into(),
        lost_nodes: lost_nodes_to_wire(&consent.lost),
        accepts_missing_shards: consent.accepts_missing_shards,
        now_ms: consent.now.0,
    };
    let mut heir = RepairServiceClient::new(client.connect(address).await?);
    let answer = heir.repair_metadata(client.request(request, Some(HEIR_ANSWERS_WITHIN))).await;
    Ok(TableRevision(answer.map_err(|status| failure(address, &status))?.into_inner().revision))
}

/// Fails if one of the `lost` nodes answers.
pub(crate) async fn check_silent(
    client: &MetaClient,
    table: &ClusterTable,
    lost: &BTreeSet<NodeUuid>,
) -> Result<(), RepairError> {
    let answers = lost.iter().filter_map(|node| table.node(*node)).map(async |node| {
        let answer = client.probe(&node.address, node.node).await.ok()?;
        (answer.node == node.node).then_some(answer.address)
    });
    join_all(answers).await.into_iter().flatten().next().map_or(Ok(()), |address| Err(RepairError::Answers(address)))
}

impl RepairError {
    /// True if a new plan may succeed without the operator.
    fn may_pass(&self) -> bool {
        use MetaClientError::{NotLeader, Unknown, Unreachable};
        matches!(self, RepairError::Busy | RepairError::Call(Unreachable { .. } | NotLeader { .. } | Unknown { .. }))
    }
}
