//! Implements `AdminService`, which reports this host's status and transfers leaderships on request.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::Ordering;

use bytes::Bytes;
use conclave_cluster::{Cluster, ClusterToken, proof};
use conclave_proto::internal::v1 as wire;
use conclave_proto::internal::v1::admin_service_server::AdminService;
use conclave_raft::{DiskCondition, DiskHealth, Leadership};
use conclave_storage::Engine;
use conclave_transport::PeerClocks;
use conclave_types::{NodeUuid, ReplicaId, ShardId};
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;
use tonic::{Request, Response, Status};

use super::load::LoadExchange;
use super::reports::{self, replica_status};
use crate::maintenance::readiness::disk_problem;
use crate::queues::counts::ShardQueueMetrics;
use crate::serving::Serving;

/// The parts of a host from which its status and metrics are read.
#[derive(Clone)]
pub struct Admin {
    pub node: NodeUuid,
    pub store: u32,
    pub groups_per_host: u16,
    pub token: ClusterToken,
    pub serving: Arc<Serving>,
    pub cluster: Arc<Cluster>,
    pub engine: Arc<dyn Engine>,
    pub disk_health: Arc<DiskHealth>,
    pub load: Arc<LoadExchange>,
    pub peers: Arc<PeerClocks>,
    /// The reason why the host is not ready, if any.
    pub missing: watch::Receiver<Option<String>>,
    /// Cancelled when the host begins to shut down.
    pub stopping: CancellationToken,
}

#[tonic::async_trait]
impl AdminService for Admin {
    async fn get_host_status(
        &self,
        request: Request<wire::GetHostStatusRequest>,
    ) -> Result<Response<wire::GetHostStatusResponse>, Status> {
        proof::check(&self.token, request.metadata())?;
        Ok(Response::new(self.status()))
    }

    async fn exchange_load(
        &self,
        request: Request<wire::ExchangeLoadRequest>,
    ) -> Result<Response<wire::ExchangeLoadResponse>, Status> {
        proof::check(&self.token, request.metadata())?;
        Ok(Response::new(self.load.answer(request.into_inner().gateway, &self.serving, &*self.engine)))
    }

    async fn get_time(
        &self,
        request: Request<wire::GetTimeRequest>,
    ) -> Result<Response<wire::GetTimeResponse>, Status> {
        proof::check(&self.token, request.metadata())?;
        let time = self.serving.majority_time().ok_or_else(|| Status::unavailable("too few hosts report a time"))?;
        Ok(Response::new(wire::GetTimeResponse { earliest_ms: time.earliest.0, latest_ms: time.latest.0 }))
    }

    async fn transfer_leadership(
        &self,
        request: Request<wire::TransferLeadershipRequest>,
    ) -> Result<Response<wire::TransferLeadershipResponse>, Status> {
        proof::check(&self.token, request.metadata())?;
        let wire::TransferLeadershipRequest { shard, to_replica_id } = request.into_inner();
        let found = u16::try_from(shard).ok().and_then(|id| self.serving.shards.read().get(&ShardId(id)).cloned());
        let found = found.ok_or_else(|| Status::failed_precondition(format!("shard {shard} is not on this host")))?;
        match found.group().transfer_leader_to(&BTreeSet::from([ReplicaId(to_replica_id)])).await {
            Ok(_) => Ok(Response::new(wire::TransferLeadershipResponse {})),
            Err(reason) => Err(Status::failed_precondition(reason.to_string())),
        }
    }
}

impl Admin {
    pub fn status(&self) -> wire::GetHostStatusResponse {
        // Read the cluster table's revision before the replicas' status, so that the status is at least as new as the
        // reported revision.
        let table_revision = self.serving.table.borrow().as_ref().map_or(0, |table| table.revision.0);
        let metadata = self.cluster.meta_group().map(|group| {
            let leading = matches!(*group.leadership().borrow(), Leadership::Leader { .. });
            wire::ShardStatus { leading, ..replica_status(&group) }
        });
        let groups = reports::of_groups(&self.serving, &*self.engine);
        let disk_condition = self.disk_health.condition();
        let not_ready_reason = disk_problem(disk_condition).or_else(|| self.missing.borrow().clone());
        wire::GetHostStatusResponse {
            node_uuid: Bytes::copy_from_slice(&self.node.0),
            shards: reports::of_shards(&self.serving, &groups),
            groups,
            groups_per_host: self.groups_per_host.into(),
            engine: Some(engine_status(&*self.engine)),
            disk: reports::of_disk(&*self.engine),
            large_projects: self.serving.disk_shares.large_projects(),
            store: self.store,
            metadata,
            rebuilds: self.serving.rebuilds.load(Ordering::Relaxed),
            table_revision,
            ready: not_ready_reason.is_none() && !self.stopping.is_cancelled(),
            not_ready_reason,
            disk_hangs: disk_condition == DiskCondition::Hung,
            disk_lags: disk_condition == DiskCondition::Slow,
            peer_round_trips_ms: self.peer_round_trips_ms(),
            turned_back_bytes: self.cluster.space_findings().turned_back_bytes,
            effects_held: crate::backup::are_effects_held(&self.serving),
        }
    }

    /// Returns the queue metrics of the replicas that are open on this host.
    pub fn queue_metrics(&self) -> Vec<ShardQueueMetrics> {
        self.serving.shards.read().values().map(|shard| shard.queue_metrics()).collect()
    }

    fn peer_round_trips_ms(&self) -> BTreeMap<String, u64> {
        let table = self.serving.table.borrow().clone();
        let address = |node| Some(table.as_ref()?.node(node)?.address.clone());
        let peers = self.peers.round_trips.usual().into_iter();
        peers.filter_map(|(node, round_trip)| Some((address(node)?, round_trip.as_millis() as u64))).collect()
    }
}

fn engine_status(engine: &dyn Engine) -> wire::EngineStatus {
    let stats = engine.stats();
    let families = stats.families.iter().map(|family| wire::FamilyStatus {
        name: family.family.name().into(),
        operations: family.operations,
        written_bytes: family.written_bytes,
        table_bytes: family.table_bytes,
    });
    wire::EngineStatus { syncs: stats.syncs, wal_bytes: stats.wal_bytes, families: families.collect() }
}
