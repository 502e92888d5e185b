//! Hosts in memory, whose tables and leaderships a test sets.

use std::collections::BTreeMap;
use std::io;
use std::sync::Arc;

use conclave_network::{Connection, Dial, Dialing, Network};
use conclave_proto::internal::v1 as wire;
use conclave_proto::internal::v1::meta_service_server::{MetaService, MetaServiceServer};
use conclave_types::FeatureLevel;
use futures::StreamExt;
use futures::stream::{self, BoxStream};
use parking_lot::Mutex;
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;
use tonic::{Request, Response, Status};

use crate::{ClusterTable, MetaClient, TableClient};

pub fn address(host: u8) -> String {
    format!("host-{host}:7000")
}

#[derive(Clone, Copy)]
pub enum Role {
    /// Leads the metadata group, and shard 0 in this term.
    Leader(u64),
    Follower,
    /// Runs a release before the previous one.
    TooOld,
    /// Never accepts a connection.
    Hung,
}

#[derive(Clone, Default)]
pub struct Hosts(Arc<Mutex<BTreeMap<String, Host>>>);

#[derive(Clone)]
struct Host {
    address: String,
    role: Role,
    table: watch::Sender<ClusterTable>,
    stopped: CancellationToken,
}

impl Hosts {
    /// Starts or restarts a host.
    pub fn start(&self, host: u8, role: Role, table: &ClusterTable) {
        self.stop(host);
        let table = watch::Sender::new(table.clone());
        let started = Host { address: address(host), role, table, stopped: CancellationToken::new() };
        self.0.lock().insert(address(host), started);
    }

    pub fn stop(&self, host: u8) {
        if let Some(host) = self.0.lock().remove(&address(host)) {
            host.stopped.cancel();
        }
    }

    pub fn publish(&self, host: u8, table: &ClusterTable) {
        self.0.lock()[&address(host)].table.send_replace(table.clone());
    }

    pub fn meta_client(&self) -> MetaClient {
        MetaClient::over(Network::Other(Arc::new(self.clone())), "the token of the tests".parse().unwrap())
    }

    pub fn client(&self, seeds: &[u8]) -> TableClient {
        TableClient::start_with_meta_client(seeds.iter().copied().map(address).collect(), self.meta_client())
    }
}

impl Dial for Hosts {
    fn dial(&self, address: &str) -> Dialing {
        let host = self.0.lock().get(address).cloned();
        Box::pin(async move {
            let host = host.ok_or(io::ErrorKind::ConnectionRefused)?;
            if matches!(host.role, Role::Hung) {
                return std::future::pending().await;
            }
            let (near, far) = tokio::io::duplex(64 << 10);
            let incoming = stream::iter([io::Result::Ok(far)]).chain(stream::pending());
            let server = tonic::transport::Server::builder().add_service(MetaServiceServer::new(host));
            tokio::spawn(server.serve_with_incoming(incoming));
            Ok(Box::new(near) as Box<dyn Connection>)
        })
    }
}

type Reply<T> = Result<Response<T>, Status>;

#[tonic::async_trait]
impl MetaService for Host {
    type WatchTableStream = BoxStream<'static, Result<wire::WatchTableResponse, Status>>;
    type WatchLeadersStream = BoxStream<'static, Result<wire::WatchLeadersResponse, Status>>;

    async fn watch_table(&self, request: Request<wire::WatchTableRequest>) -> Reply<Self::WatchTableStream> {
        let start = (self.table.subscribe(), request.into_inner().known_revision);
        let tables = stream::unfold(start, |(mut tables, known)| async move {
            let table = tables.wait_for(|table| table.revision.0 > known).await.ok()?.clone();
            Some((
                Ok(wire::WatchTableResponse { table: Some(table.to_wire()), change: None }),
                (tables, table.revision.0),
            ))
        });
        Ok(Response::new(tables.take_until(self.stopped.clone().cancelled_owned()).boxed()))
    }

    async fn watch_leaders(&self, _: Request<wire::WatchLeadersRequest>) -> Reply<Self::WatchLeadersStream> {
        let level = if matches!(self.role, Role::TooOld) { FeatureLevel(3) } else { FeatureLevel::OLDEST_PEER };
        let mut report = wire::WatchLeadersResponse { feature_level: level.0, ..Default::default() };
        if let Role::Leader(term) = self.role {
            report.leaders.push(wire::ShardLeader { shard: 0, term, replica_id: 1, address: self.address.clone() });
        }
        let reports = stream::iter([Ok(report)]).chain(stream::pending());
        Ok(Response::new(reports.take_until(self.stopped.clone().cancelled_owned()).boxed()))
    }

    async fn read_table(&self, _: Request<wire::ReadTableRequest>) -> Reply<wire::ReadTableResponse> {
        let Role::Leader(_) = self.role else { return Err(Status::unavailable("not the leader")) };
        Ok(Response::new(wire::ReadTableResponse { table: Some(self.table.borrow().to_wire()) }))
    }

    async fn probe(&self, _: Request<wire::ProbeRequest>) -> Reply<wire::ProbeResponse> {
        Err(Status::unimplemented("probe"))
    }

    async fn propose(&self, _: Request<wire::ProposeRequest>) -> Reply<wire::ProposeResponse> {
        Err(Status::unimplemented("propose"))
    }
}
