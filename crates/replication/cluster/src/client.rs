//! Calls the metadata service of other hosts, and asks hosts for their status.

use std::time::Duration;

use bytes::Bytes;
use conclave_network::Network;
use conclave_proto::internal::v1 as wire;
use conclave_proto::internal::v1::admin_service_client::AdminServiceClient;
use conclave_proto::internal::v1::meta_service_client::MetaServiceClient;
use conclave_transport::PeerProcess;
use conclave_types::{ClusterUuid, FeatureLevel, NodeUuid, OldPeer, ReplicaId, ShardId};
use tokio::time::{Instant, sleep};
use tonic::metadata::{Ascii, MetadataValue};
use tonic::transport::{Channel, Endpoint};
use tonic::{Code, Request, Status};

use crate::command::MetaCommand;
use crate::machine::MetaOutcome;
use crate::proof;
use crate::starts::StartRecord;
use crate::table::{ClusterTable, TableRevision, wire::node_uuid, wire::uuid};
use crate::token::{ClusterToken, Purpose};

/// gRPC metadata key that carries the leader's address in a "not leader" error.
pub(crate) const LEADER_KEY: &str = "conclave-meta-leader";

const CONNECT_TIMEOUT: Duration = Duration::from_secs(2);
/// Timeout of a unary call: long enough for an election and a commit.
const CALL_TIMEOUT: Duration = Duration::from_secs(5);
/// HTTP/2 ping interval and ping timeout. Without pings an idle stream would not detect a dead host.
const KEEPALIVE: (Duration, Duration) = (Duration::from_secs(5), Duration::from_secs(3));
/// Maximum size of a gRPC response from the metadata service. A whole table has the revocations of all projects, each of
/// which has a limit of its own.
const MAX_TABLE_BYTES: usize = 1 << 30;
/// Maximum number of "not leader" redirects to follow before trying the next host. The limit stops hosts from
/// redirecting to each other forever.
const MAX_HOPS: usize = 3;

/// Error of a call to the metadata service.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum MetaClientError {
    /// Try another host.
    #[error("{address} cannot be reached: {reason}")]
    Unreachable { address: String, reason: String },
    /// The host is not the metadata leader. Retry at `leader` if it is set, or else at another host.
    #[error("{address} does not lead the metadata group")]
    NotLeader { address: String, leader: Option<String> },
    /// The command may or may not have been committed. Proposing the command again is safe, because commands are
    /// idempotent.
    #[error("{address} lost its leadership: the command may still commit")]
    Unknown { address: String },
    /// Never try again.
    #[error("{address} has another cluster token")]
    Token { address: String },
    /// Try again once the host is upgraded.
    #[error("{address} is too old: {OldPeer}")]
    TooOld { address: String },
    /// Never try again.
    #[error("the cluster table refuses the command: {reason}")]
    Refused { reason: String },
    #[error("no host could be asked: the list of addresses is empty")]
    NoAddress,
}

/// A host's response to the Probe RPC, which asks for the host's identity and for the cluster that the host belongs to.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct ProbedHostInfo {
    pub address: String,
    pub node: NodeUuid,
    pub zone: String,
    pub initialised: bool,
    /// Hash of the list of initial hosts in the responding host's configuration. `None` if the responding host was
    /// started to join an existing cluster.
    pub hosts_hash: Option<Bytes>,
    pub cluster: Option<ClusterUuid>,
    pub knows_caller: bool,
    pub understands: FeatureLevel,
    pub starts: StartRecord,
    pub table_revision: TableRevision,
}

#[derive(Clone)]
pub struct MetaClient {
    token: ClusterToken,
    /// Id of the cluster that this client's proposals are meant for. A host of another cluster rejects the proposals.
    cluster: Option<ClusterUuid>,
    proof: MetadataValue<Ascii>,
    network: Network,
}

impl MetaClient {
    pub fn new(token: ClusterToken) -> Self {
        MetaClient::over(Network::System, token)
    }

    /// Creates a client that connects through `network` instead of the system's network.
    pub fn over(network: Network, token: ClusterToken) -> Self {
        let proof = proof::token_proof_header_value(&token);
        MetaClient { token, cluster: None, proof, network }
    }

    pub fn network(&self) -> &Network {
        &self.network
    }

    /// Returns a client on the same network that proves another token.
    pub fn with_token(&self, token: ClusterToken) -> Self {
        MetaClient::over(self.network.clone(), token)
    }

    pub fn cluster_token(&self) -> &ClusterToken {
        &self.token
    }

    /// Returns a copy of this client that puts the id `cluster` into each proposal. Hosts of any other cluster reject
    /// these proposals.
    pub fn restricted_to_cluster(&self, cluster: Option<ClusterUuid>) -> Self {
        MetaClient { cluster, ..self.clone() }
    }

    /// Commits a command. Tries the hosts in turn until it finds the leader or the deadline passes.
    pub async fn propose(
        &self,
        addresses: &[String],
        command: &MetaCommand,
        deadline: Duration,
    ) -> Result<MetaOutcome, MetaClientError> {
        let end = Instant::now() + deadline;
        let mut pause = Backoff::default();
        let mut last = MetaClientError::NoAddress;
        for address in addresses.iter().cycle() {
            match self.propose_following_leader_redirects(address, command).await {
                Err(error @ (MetaClientError::Refused { .. } | MetaClientError::Token { .. })) => return Err(error),
                Err(error) => last = error,
                Ok(outcome) => return Ok(outcome),
            }
            if Instant::now() + pause.next > end {
                break;
            }
            pause.wait().await;
        }
        Err(last)
    }

    async fn propose_following_leader_redirects(
        &self,
        first: &str,
        command: &MetaCommand,
    ) -> Result<MetaOutcome, MetaClientError> {
        let mut address = first.to_owned();
        for _ in 0..MAX_HOPS {
            match self.propose_to_host(&address, command).await {
                Err(MetaClientError::NotLeader { leader: Some(leader), .. }) if leader != address => address = leader,
                other => return other,
            }
        }
        Err(MetaClientError::NotLeader { address, leader: None })
    }

    async fn propose_to_host(&self, address: &str, command: &MetaCommand) -> Result<MetaOutcome, MetaClientError> {
        let request = wire::ProposeRequest {
            command: Some(command.to_wire()),
            feature_level: FeatureLevel::LATEST.0,
            cluster_uuid: self.cluster.map(|cluster| Bytes::copy_from_slice(&cluster.0)).unwrap_or_default(),
        };
        let answer = self.dial(address).await?.propose(self.request(request, Some(CALL_TIMEOUT))).await;
        let answer = answer.map_err(|status| failure(address, &status))?.into_inner();
        Ok(MetaOutcome { revision: TableRevision(answer.revision), changed: answer.changed })
    }

    /// Reads the cluster table with all committed changes. Fails unless the host leads the metadata group.
    pub async fn read_table(&self, address: &str) -> Result<ClusterTable, MetaClientError> {
        let request =
            self.request(wire::ReadTableRequest { feature_level: Some(FeatureLevel::LATEST.0) }, Some(CALL_TIMEOUT));
        let answer = self.dial(address).await?.read_table(request).await.map_err(|status| failure(address, &status))?;
        ClusterTable::from_wire(answer.into_inner().table.unwrap_or_default())
            .map_err(|error| MetaClientError::Refused { reason: error.to_string() })
    }

    /// Fails if the host does not answer, or is too old for this node.
    pub async fn check_release(&self, address: &str) -> Result<(), MetaClientError> {
        let report = self.watch_leaders(address).await?.message().await.map_err(|status| failure(address, &status))?;
        report.map_or(Ok(()), |report| level_of_host(address, report.feature_level).map(drop))
    }

    /// Fetches the status of a host and of its replicas.
    pub async fn host_status(&self, address: &str) -> Result<wire::GetHostStatusResponse, MetaClientError> {
        let mut admin = AdminServiceClient::new(self.connect(address).await?);
        let answer = admin.get_host_status(self.request(wire::GetHostStatusRequest {}, Some(CALL_TIMEOUT))).await;
        Ok(answer.map_err(|status| failure(address, &status))?.into_inner())
    }

    /// Asks the host at `address` for the time according to a majority of the hosts.
    pub async fn time(&self, address: &str) -> Result<wire::GetTimeResponse, MetaClientError> {
        let mut admin = AdminServiceClient::new(self.connect(address).await?);
        let answer = admin.get_time(self.request(wire::GetTimeRequest {}, Some(CALL_TIMEOUT))).await;
        Ok(answer.map_err(|status| failure(address, &status))?.into_inner())
    }

    /// Asks the host at `address` to transfer its leadership of a shard to the replica `to`.
    pub(crate) async fn transfer_leadership(
        &self,
        address: &str,
        shard: ShardId,
        to: ReplicaId,
    ) -> Result<(), MetaClientError> {
        let mut admin = AdminServiceClient::new(self.connect(address).await?);
        let request = wire::TransferLeadershipRequest { shard: shard.0.into(), to_replica_id: to.0 };
        let answer = admin.transfer_leadership(self.request(request, Some(CALL_TIMEOUT))).await;
        answer.map(drop).map_err(|status| failure(address, &status))
    }

    pub(crate) async fn probe(&self, address: &str, asking: NodeUuid) -> Result<ProbedHostInfo, MetaClientError> {
        self.probe_announcing(address, asking, None).await
    }

    /// Probes a host. With an `announcement` of this process, also asks that host to probe this one.
    pub(crate) async fn probe_announcing(
        &self,
        address: &str,
        asking: NodeUuid,
        announcement: Option<&PeerProcess>,
    ) -> Result<ProbedHostInfo, MetaClientError> {
        let mut nonce = [0; 16];
        let unreachable = |reason: String| MetaClientError::Unreachable { address: address.into(), reason };
        getrandom::fill(&mut nonce).map_err(|error| unreachable(error.to_string()))?;
        let request = wire::ProbeRequest {
            nonce: Bytes::copy_from_slice(&nonce),
            node_uuid: Bytes::copy_from_slice(&asking.0),
            start_id: announcement.map_or(0, |own| own.start_id),
            address: announcement.map(|own| own.address.clone()).unwrap_or_default(),
        };
        let answer = self.dial(address).await?.probe(self.request(request, Some(CONNECT_TIMEOUT))).await;
        let answer = answer.map_err(|status| failure(address, &status))?.into_inner();
        let node = node_uuid("node_uuid", &answer.node_uuid).map_err(|error| unreachable(error.to_string()))?;
        if !self.token.is_valid_proof(&answer.proof, Purpose::Probe, &[&nonce, &node.0, &answer.initial_hosts_hash]) {
            return Err(MetaClientError::Token { address: address.into() });
        }
        let understands = level_of_host(address, answer.feature_level)?;
        let cluster = match answer.cluster_uuid.as_ref() {
            [] => None,
            bytes => Some(ClusterUuid(uuid("cluster_uuid", bytes).map_err(|error| unreachable(error.to_string()))?)),
        };
        Ok(ProbedHostInfo {
            address: address.into(),
            node,
            zone: answer.zone,
            initialised: answer.initialised,
            hosts_hash: Some(answer.initial_hosts_hash).filter(|hash| !hash.is_empty()),
            cluster,
            knows_caller: answer.knows_caller,
            understands,
            table_revision: TableRevision(answer.table_revision),
            starts: StartRecord::from_wire(answer.starts.unwrap_or_default())
                .map_err(|error| unreachable(error.to_string()))?,
        })
    }

    pub(crate) async fn watch_table(
        &self,
        address: &str,
        known: TableRevision,
    ) -> Result<tonic::Streaming<wire::WatchTableResponse>, MetaClientError> {
        let request = wire::WatchTableRequest { known_revision: known.0, feature_level: Some(FeatureLevel::LATEST.0) };
        let request = self.request(request, None);
        let stream = self.dial(address).await?.watch_table(request).await;
        Ok(stream.map_err(|status| failure(address, &status))?.into_inner())
    }

    pub(crate) async fn watch_leaders(
        &self,
        address: &str,
    ) -> Result<tonic::Streaming<wire::WatchLeadersResponse>, MetaClientError> {
        let request = self.request(wire::WatchLeadersRequest {}, None);
        let stream = self.dial(address).await?.watch_leaders(request).await;
        Ok(stream.map_err(|status| failure(address, &status))?.into_inner())
    }

    /// Adds the proof of the cluster token to a message.
    pub fn request<T>(&self, message: T, timeout: Option<Duration>) -> Request<T> {
        let mut request = Request::new(message);
        request.metadata_mut().insert(proof::METADATA_KEY, self.proof.clone());
        if let Some(timeout) = timeout {
            request.set_timeout(timeout);
        }
        request
    }

    async fn dial(&self, address: &str) -> Result<MetaServiceClient<Channel>, MetaClientError> {
        Ok(MetaServiceClient::new(self.connect(address).await?).max_decoding_message_size(MAX_TABLE_BYTES))
    }

    /// Opens a connection to a host's internal listener.
    pub async fn connect(&self, address: &str) -> Result<Channel, MetaClientError> {
        let unreachable = |reason: String| MetaClientError::Unreachable { address: address.into(), reason };
        let limit = self.network.connect_timeout(CONNECT_TIMEOUT);
        let endpoint = Endpoint::from_shared(format!("http://{address}"))
            .map_err(|error| unreachable(error.to_string()))?
            .connect_timeout(limit)
            .tcp_nodelay(true)
            .http2_keep_alive_interval(KEEPALIVE.0)
            .keep_alive_timeout(KEEPALIVE.1)
            .keep_alive_while_idle(true);
        // The endpoint's own connect timeout covers only the TCP handshake. Add an overall timeout, in case a host
        // accepts the connection but never responds.
        let channel = tokio::time::timeout(limit, self.network.connect(&endpoint)).await;
        channel
            .map_err(|_| unreachable(format!("no answer in {limit:?}")))?
            .map_err(|error| unreachable(format_with_causes(&error)))
    }
}

/// Converts the feature level that a host reports, unless that host is too old for this node.
pub(crate) fn level_of_host(address: &str, reported: u32) -> Result<FeatureLevel, MetaClientError> {
    let level = FeatureLevel(reported);
    level.check_peer().map(|()| level).map_err(|OldPeer| MetaClientError::TooOld { address: address.into() })
}

/// Converts a gRPC status to a client error.
pub(crate) fn failure(address: &str, status: &Status) -> MetaClientError {
    let address = address.to_owned();
    match status.code() {
        Code::Unauthenticated => MetaClientError::Token { address },
        Code::FailedPrecondition | Code::InvalidArgument => {
            MetaClientError::Refused { reason: status.message().into() }
        }
        Code::Aborted => MetaClientError::Unknown { address },
        Code::Unavailable if status.metadata().contains_key(LEADER_KEY) => {
            let leader = status.metadata().get(LEADER_KEY).and_then(|value| value.to_str().ok());
            let leader = leader.filter(|leader| !leader.is_empty()).map(ToOwned::to_owned);
            MetaClientError::NotLeader { address, leader }
        }
        _ => MetaClientError::Unreachable { address, reason: status.message().into() },
    }
}

fn format_with_causes(error: &dyn std::error::Error) -> String {
    match error.source() {
        Some(source) => format!("{error}: {}", format_with_causes(source)),
        None => error.to_string(),
    }
}

/// Delay between attempts to reach a host; doubles from 50 ms up to 1 s. With the 1 s maximum, a restarted host is
/// found within a second, and a host that stays down gets few requests.
pub(crate) struct Backoff {
    next: Duration,
}

impl Default for Backoff {
    fn default() -> Self {
        Backoff { next: Duration::from_millis(50) }
    }
}

impl Backoff {
    pub async fn wait(&mut self) {
        sleep(self.next).await;
        self.next = (self.next * 2).min(Duration::from_secs(1));
    }

    pub fn reset(&mut self) {
        *self = Backoff::default();
    }
}
