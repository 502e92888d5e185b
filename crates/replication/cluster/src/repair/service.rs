//! Serves a host's part in a repair.

use std::collections::BTreeMap;

use conclave_proto::internal::v1::repair_service_server::RepairService;
use conclave_proto::internal::v1::{
    ListOwnersRequest, ListOwnersResponse, RepairMetadataRequest, RepairMetadataResponse,
};
use conclave_raft::read_owner;
use conclave_storage::EngineError;
use conclave_types::limits::MAX_SHARDS;
use conclave_types::{ShardId, Timestamp};
use tokio::sync::oneshot;
use tonic::{Request, Response, Status};

use super::{Consent, RepairError, Survey, metadata};
use crate::arrival::find_cluster;
use crate::meta_replica::RepairedTable;
use crate::proof;
use crate::service::MetaEndpoint;
use crate::table::moves::lost_nodes_from_wire;
use crate::table::{ClusterTable, TableRevision};

#[tonic::async_trait]
impl RepairService for MetaEndpoint {
    async fn list_owners(&self, request: Request<ListOwnersRequest>) -> Result<Response<ListOwnersResponse>, Status> {
        proof::check(&self.token, request.metadata())?;
        let count = self.table.borrow().as_ref().map_or(MAX_SHARDS, |table| table.shard_count());
        let (view, mut owners) = (self.engine.clone().snapshot(), BTreeMap::new());
        for shard in 0..count {
            let owner = read_owner(&*view, ShardId(shard)).map_err(unreadable)?;
            owners.extend(owner.map(|owner| (u32::from(shard), owner.to_wire())));
        }
        Ok(Response::new(ListOwnersResponse { owners }))
    }

    async fn repair_metadata(
        &self,
        request: Request<RepairMetadataRequest>,
    ) -> Result<Response<RepairMetadataResponse>, Status> {
        let own = self.table.borrow().clone().ok_or_else(|| Status::unavailable("this host has no table yet"))?;
        proof::check_in_force(&self.token, Some(&own), request.metadata())?;
        let RepairMetadataRequest { cluster_uuid, lost_nodes, accepts_missing_shards, now_ms } = request.into_inner();
        if cluster_uuid != own.cluster.0[..] {
            return Err(Status::failed_precondition(format!("it belongs to another cluster, {}", own.cluster)));
        }
        let lost = lost_nodes_from_wire(&lost_nodes).map_err(|error| Status::invalid_argument(error.to_string()))?;
        let consent = Consent { lost, accepts_missing_shards, now: Timestamp(now_ms) };
        let revision = self.become_heir(&own, &consent).await?;
        Ok(Response::new(RepairMetadataResponse { revision: revision.0 }))
    }
}

impl MetaEndpoint {
    /// Plans again, because only this host can read the rest of its log, and it may reach hosts that the operator does
    /// not.
    async fn become_heir(&self, own: &ClusterTable, consent: &Consent) -> Result<TableRevision, Status> {
        let first = Survey::take(&self.client, own.clone()).await;
        let hosts: Vec<String> = first.answering().map(|node| node.address.clone()).collect();
        let published = find_cluster(&self.client, &hosts).await.filter(|table| table.cluster == own.cluster);
        let published = published.ok_or_else(|| refusal(RepairError::Busy))?;
        let table = metadata::continued_by_log(&*self.engine.clone().snapshot(), published).map_err(unreadable)?;
        let plan = Survey::take(&self.client, table).await.plan(&consent.lost).map_err(refusal)?;
        plan.check(consent).map_err(refusal)?;
        if plan.metadata_heir != Some(self.node) {
            return Err(Status::unavailable("the metadata group is not to continue from this host"));
        }
        let table = metadata::repaired_table(&plan, self.node, consent.now).map_err(|error| refusal(error.into()))?;
        let (revision, (installed, is_installed)) = (table.revision, oneshot::channel());
        // A failed send drops `installed` too.
        let _ = self.repairs.send(RepairedTable { table, former: plan.table.revision, installed }).await;
        is_installed.await.map(|()| revision).map_err(|_| Status::unavailable("the repaired table was not installed"))
    }
}

fn refusal(error: RepairError) -> Status {
    match error.may_pass() {
        true => Status::unavailable(error.to_string()),
        false => Status::failed_precondition(error.to_string()),
    }
}

fn unreadable(error: EngineError) -> Status {
    Status::internal(error.to_string())
}
