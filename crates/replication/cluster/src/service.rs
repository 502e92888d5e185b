//! The metadata service of one host.

use std::pin::Pin;
use std::sync::Arc;

use bytes::Bytes;
use conclave_proto::internal::v1::meta_service_server::{MetaService, MetaServiceServer};
use conclave_proto::internal::v1::{
    ProbeRequest, ProbeResponse, ProposeRequest, ProposeResponse, ReadTableRequest, ReadTableResponse,
    WatchLeadersRequest, WatchLeadersResponse, WatchTableRequest, WatchTableResponse,
};
use conclave_raft::{Group, ProposeError};
use conclave_storage::Engine;
use conclave_transport::{PeerGate, PeerProcess};
use conclave_types::{FeatureLevel, NodeUuid};
use futures::{Stream, StreamExt, stream};
use parking_lot::RwLock;
use tokio::sync::{mpsc, watch};
use tokio_util::sync::CancellationToken;
use tonic::{Request, Response, Status};

use crate::TableWatch;
use crate::balance::SpaceFindings;
use crate::client::{LEADER_KEY, MetaClient};
use crate::command::MetaCommand;
use crate::feature_level::refusal_of_proposer;
use crate::leaders::{LeaderHint, LeaderHints};
use crate::machine::{MetaOutcome, MetaReply};
use crate::meta_replica::RepairedTable;
use crate::peer_check::{PeerCheck, VisitError};
use crate::proof;
use crate::table::wire::node_uuid;
use crate::table::{ClusterTable, TableRevision};
use crate::token::{ClusterToken, Purpose};

/// State that the handlers of the gRPC metadata service share. Each host has one instance.
pub struct MetaEndpoint {
    pub(crate) token: ClusterToken,
    pub(crate) node: NodeUuid,
    pub(crate) zone: String,
    /// Hash of the list of initial hosts. `None` for a host that joined an existing cluster.
    pub(crate) hosts_hash: Option<[u8; 32]>,
    pub(crate) table: TableWatch,
    /// The shards this host leads.
    pub(crate) leaders: watch::Receiver<LeaderHints>,
    /// This host's replica of the metadata group. Changes when a replica moves to or from this host.
    pub(crate) group: RwLock<Option<Group>>,
    /// The findings of this host's controller in its last round, which may be long ago.
    pub(crate) space_findings: RwLock<SpaceFindings>,
    pub(crate) peers: Arc<PeerCheck>,
    pub(crate) client: MetaClient,
    pub(crate) engine: Arc<dyn Engine>,
    /// Passes a repaired table to the task that runs this host's metadata replica.
    pub(crate) repairs: mpsc::Sender<RepairedTable>,
    pub(crate) cancelled: CancellationToken,
}

/// Reason why this host could not commit a command.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub(crate) enum CommitError {
    #[error("this host does not lead the metadata group")]
    NotLeader { leader: Option<String> },
    #[error("leadership was lost: the command may still commit")]
    Unknown,
    #[error("too many commands wait")]
    Overloaded,
    #[error("{0}")]
    Refused(String),
}

impl MetaEndpoint {
    pub(crate) fn into_service(self: Arc<Self>) -> MetaServiceServer<MetaEndpoint> {
        MetaServiceServer::from_arc(self)
    }

    pub(crate) fn group(&self) -> Option<Group> {
        self.group.read().clone()
    }

    /// Commits a command if this host leads the metadata group.
    pub(crate) async fn commit(&self, command: &MetaCommand) -> Result<MetaOutcome, CommitError> {
        let group = self.group().ok_or(CommitError::NotLeader { leader: None })?;
        let reply = group.propose(command.encode(), None).await.map_err(|error| match error {
            ProposeError::NotLeader { leader, .. } => {
                CommitError::NotLeader { leader: leader.map(|(_, address)| self.current_address(address)) }
            }
            ProposeError::Unknown => CommitError::Unknown,
            ProposeError::Overloaded => CommitError::Overloaded,
            ProposeError::Stopped => CommitError::Unknown,
        })?;
        let reply = reply.downcast::<MetaReply>().expect("the metadata machine replies with its own type");
        (*reply).map_err(|refusal| CommitError::Refused(refusal.to_string()))
    }

    /// Returns a Raft member's current address. The Raft membership still holds the node's
    /// original address, even if the node has moved.
    fn current_address(&self, member: conclave_raft::PeerAddress) -> String {
        let reached = member.node.and_then(|node| self.peers.reached_address(node));
        let table = self.table.borrow();
        let known = member.node.and_then(|node| table.as_ref()?.node(node).map(|node| node.address.clone()));
        reached.or(known).unwrap_or(member.address)
    }
}

/// The release of a caller that reads the table.
enum Reader {
    Current,
    /// Release 0.4.0 states no level, and reads neither changes nor encrypted keys.
    Previous(ClusterToken),
}

impl Reader {
    fn of(feature_level: Option<u32>, token: &ClusterToken) -> Result<Reader, Status> {
        let Some(level) = feature_level else { return Ok(Reader::Previous(token.clone())) };
        FeatureLevel(level).check_peer().map_err(|refusal| Status::failed_precondition(refusal.to_string()))?;
        Ok(Reader::Current)
    }

    fn whole(&self, table: &ClusterTable) -> conclave_proto::internal::v1::ClusterTable {
        match self {
            Reader::Current => table.to_wire(),
            Reader::Previous(token) => crate::built_in_keys::with_plain_keys(token, table).to_wire(),
        }
    }
}

type Answers<T> = Pin<Box<dyn Stream<Item = Result<T, Status>> + Send>>;

#[tonic::async_trait]
impl MetaService for MetaEndpoint {
    async fn probe(&self, request: Request<ProbeRequest>) -> Result<Response<ProbeResponse>, Status> {
        let token = proof::shared_token(&self.token, request.metadata())?;
        let request = request.into_inner();
        let caller =
            node_uuid("node_uuid", &request.node_uuid).map_err(|error| Status::invalid_argument(error.to_string()))?;
        if request.nonce.len() != 16 {
            return Err(Status::invalid_argument("nonce must have 16 bytes"));
        }
        if request.start_id != 0 {
            let (start_id, address) = (request.start_id, request.address);
            self.peers.note_announcement(PeerProcess { node: caller, start_id, address });
        }
        let table = self.table.borrow().clone();
        // Do not wait for the replica without need: a host that answers late could be taken for stopped.
        let has_log = match self.group().filter(|_| table.is_none()) {
            Some(group) => group.is_initialized().await,
            None => false,
        };
        let hosts_hash = self.hosts_hash.map(|hash| Bytes::copy_from_slice(&hash)).unwrap_or_default();
        let proof = token.proof(Purpose::Probe, &[&request.nonce, &self.node.0, &hosts_hash]);
        Ok(Response::new(ProbeResponse {
            node_uuid: Bytes::copy_from_slice(&self.node.0),
            initialised: has_log || table.is_some(),
            initial_hosts_hash: hosts_hash,
            proof: Bytes::copy_from_slice(&proof),
            zone: self.zone.clone(),
            cluster_uuid: table.as_ref().map(|table| Bytes::copy_from_slice(&table.cluster.0)).unwrap_or_default(),
            table_revision: table.as_ref().map_or(0, |table| table.revision.0),
            knows_caller: table.is_some_and(|table| table.node(caller).is_some()),
            feature_level: FeatureLevel::LATEST.0,
            starts: Some(self.peers.record().to_wire()),
        }))
    }

    type WatchTableStream = Answers<WatchTableResponse>;

    async fn watch_table(
        &self,
        request: Request<WatchTableRequest>,
    ) -> Result<Response<Self::WatchTableStream>, Status> {
        proof::check_in_force(&self.token, self.table.borrow().as_deref(), request.metadata())?;
        let WatchTableRequest { known_revision, feature_level } = request.into_inner();
        let reader = Reader::of(feature_level, &self.token)?;
        let known = TableRevision(known_revision);
        // If the table changes several times while a response is being sent, send only the newest revision next. The
        // client needs no intermediate revisions.
        let start = (self.table.clone(), reader, None::<Arc<ClusterTable>>);
        let tables = stream::unfold(start, move |(mut watch, reader, sent)| async move {
            let known = sent.as_ref().map_or(known, |sent| sent.revision);
            let is_newer =
                |table: &Option<Arc<ClusterTable>>| table.as_ref().is_some_and(|table| table.revision > known);
            let table = watch.wait_for(is_newer).await.ok()?.clone()?;
            let response = match sent.filter(|_| matches!(reader, Reader::Current)) {
                Some(sent) => WatchTableResponse { table: None, change: Some(table.change_since(&sent)) },
                None => WatchTableResponse { table: Some(reader.whole(&table)), change: None },
            };
            Some((Ok(response), (watch, reader, Some(table))))
        });
        Ok(Response::new(self.end_stream_when_service_is_cancelled(tables)))
    }

    async fn read_table(&self, request: Request<ReadTableRequest>) -> Result<Response<ReadTableResponse>, Status> {
        proof::check_in_force(&self.token, self.table.borrow().as_deref(), request.metadata())?;
        let reader = Reader::of(request.into_inner().feature_level, &self.token)?;
        let group = self.group().ok_or_else(|| status(CommitError::NotLeader { leader: None }))?;
        group.read_barrier().await.map_err(|error| Status::unavailable(error.to_string()))?;
        let table = self.table.borrow().clone().ok_or_else(|| Status::unavailable("the cluster does not exist yet"))?;
        Ok(Response::new(ReadTableResponse { table: Some(reader.whole(&table)) }))
    }

    type WatchLeadersStream = Answers<WatchLeadersResponse>;

    async fn watch_leaders(
        &self,
        request: Request<WatchLeadersRequest>,
    ) -> Result<Response<Self::WatchLeadersStream>, Status> {
        proof::check(&self.token, request.metadata())?;
        let mut leaders = self.leaders.clone();
        leaders.mark_changed();
        let lists = stream::unfold(leaders, |mut leaders| async move {
            leaders.changed().await.ok()?;
            let list = leaders.borrow_and_update().iter().map(LeaderHint::to_wire).collect();
            Some((Ok(WatchLeadersResponse { leaders: list, feature_level: FeatureLevel::LATEST.0 }), leaders))
        });
        Ok(Response::new(self.end_stream_when_service_is_cancelled(lists)))
    }

    async fn propose(&self, request: Request<ProposeRequest>) -> Result<Response<ProposeResponse>, Status> {
        proof::check_in_force(&self.token, self.table.borrow().as_deref(), request.metadata())?;
        let ProposeRequest { command, feature_level, cluster_uuid } = request.into_inner();
        let command = MetaCommand::from_wire(command.unwrap_or_default())
            .map_err(|error| Status::invalid_argument(error.to_string()))?;
        let table = self.table.borrow().clone();
        if let Some(table) = &table
            && !cluster_uuid.is_empty()
            && cluster_uuid != table.cluster.0[..]
        {
            return Err(Status::unavailable(format!("it belongs to another cluster, {}", table.cluster)));
        }
        if let Some(reason) = refusal_of_proposer(table.as_deref(), &command, FeatureLevel(feature_level)) {
            return Err(Status::failed_precondition(reason));
        }
        if let MetaCommand::RegisterNode { node, address, store, .. } = &command {
            self.peers.check_registration(*node, address, *store).await.map_err(|refusal| match refusal {
                VisitError::Copy(copy) => Status::failed_precondition(copy.to_string()),
                unclear => Status::unavailable(unclear.to_string()),
            })?;
        }
        // The operator's machine may be cut off from hosts that this one still reaches.
        if let (MetaCommand::GiveUpNodes(command), Some(table)) = (&command, &table) {
            let checked = crate::repair::check_silent(&self.client, table, &command.lost).await;
            checked.map_err(|refusal| Status::failed_precondition(refusal.to_string()))?;
        }
        let outcome = self.commit(&command).await.map_err(status)?;
        Ok(Response::new(ProposeResponse { revision: outcome.revision.0, changed: outcome.changed }))
    }
}

impl MetaEndpoint {
    fn end_stream_when_service_is_cancelled<T: Send + 'static>(
        &self,
        answers: impl Stream<Item = Result<T, Status>> + Send + 'static,
    ) -> Answers<T> {
        Box::pin(answers.take_until(self.cancelled.clone().cancelled_owned()))
    }
}

fn status(error: CommitError) -> Status {
    let message = error.to_string();
    match error {
        CommitError::NotLeader { leader } => {
            let mut status = Status::unavailable(message);
            // If the leader is unknown, still set `LEADER_KEY`, with an empty value. The presence of the key tells the
            // client to try another host.
            if let Ok(value) = leader.unwrap_or_default().parse() {
                status.metadata_mut().insert(LEADER_KEY, value);
            }
            status
        }
        CommitError::Unknown => Status::aborted(message),
        CommitError::Overloaded => Status::unavailable(message),
        CommitError::Refused(_) => Status::failed_precondition(message),
    }
}
