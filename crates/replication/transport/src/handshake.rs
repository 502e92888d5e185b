//! The handshake at the start of a stream between two nodes. It checks that both nodes belong to the same cluster and
//! use the same protocol version. It also checks that the caller reached the intended node.
//!
//! Each node sends a hello message and checks the other node's hello. The nodes always compare `cluster_proof`, a
//! secret derived from the cluster token. They compare cluster uuids only if both nodes know theirs, because a cluster
//! that is being created has no uuid yet.

use std::sync::{Arc, OnceLock};

use bytes::Bytes;
use conclave_proto::internal::v1::{PeerHello, PeerLane};
use conclave_raft::Lane;
use conclave_types::{ClusterUuid, NodeUuid};
use tokio_util::sync::CancellationToken;
use tonic::{Code, Status};

use crate::gate::{PeerGate, PeerProcess};

/// Version of the peer protocol. Nodes of different versions refuse each other.
pub const PROTOCOL_VERSION: u32 = 1;

/// The identity that this node presents to its peers.
pub struct LocalIdentity {
    node: NodeUuid,
    /// 32 bytes for each cluster token that this node holds: one, or two while the token changes.
    cluster_proof: Vec<u8>,
    cluster: OnceLock<ClusterUuid>,
    pub(crate) gate: OnceLock<Arc<dyn PeerGate>>,
}

/// Error of `learn_cluster`: this node already belongs to a cluster with a different uuid.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("this node belongs to cluster {ours}, not to cluster {theirs}")]
pub struct ClusterMismatch {
    pub ours: ClusterUuid,
    pub theirs: ClusterUuid,
}

impl LocalIdentity {
    /// Creates the identity. `cluster_proof` is a secret that proves to peers that this node knows the cluster token.
    /// The caller derives it from the token and uses it for nothing else, so this crate never sees the token itself.
    pub fn new(node: NodeUuid, cluster_proof: impl Into<Vec<u8>>, cluster: Option<ClusterUuid>) -> Arc<Self> {
        let cluster_proof = cluster_proof.into();
        let identity = LocalIdentity { node, cluster_proof, cluster: OnceLock::new(), gate: OnceLock::new() };
        if let Some(cluster) = cluster {
            identity.cluster.get_or_init(|| cluster);
        }
        Arc::new(identity)
    }

    pub fn node(&self) -> NodeUuid {
        self.node
    }

    /// Sets the uuid of this node's cluster, which the node learns from the first log entry of the metadata group.
    /// Fails if a different uuid is already set.
    pub fn learn_cluster(&self, cluster: ClusterUuid) -> Result<(), ClusterMismatch> {
        let ours = *self.cluster.get_or_init(|| cluster);
        if ours == cluster { Ok(()) } else { Err(ClusterMismatch { ours, theirs: cluster }) }
    }

    pub(crate) fn hello(&self, expected: Option<NodeUuid>, lane: Lane) -> PeerHello {
        let own = self.gate.get().map(|gate| gate.own_process());
        let (start_id, address) = own.map(|own| (own.start_id, own.address)).unwrap_or_default();
        PeerHello {
            protocol_version: PROTOCOL_VERSION,
            cluster_proof: Bytes::copy_from_slice(&self.cluster_proof),
            cluster_uuid: self.cluster.get().map(|cluster| Bytes::copy_from_slice(&cluster.0)).unwrap_or_default(),
            node_uuid: Bytes::copy_from_slice(&self.node.0),
            expected_node_uuid: expected.map(|node| Bytes::copy_from_slice(&node.0)).unwrap_or_default(),
            lane: lane_to_wire(lane).into(),
            start_id,
            address,
        }
    }

    /// Checks the hello message of a node that opened a stream to this node. Also checks that the caller meant to reach
    /// this node. Returns the caller's id and the kind of traffic on the stream: control, data or snapshot.
    pub(crate) fn accept(&self, hello: &PeerHello) -> Result<(NodeUuid, Lane), HandshakeError> {
        let caller = self.check_hello_fields(hello)?;
        match parse_optional_uuid(&hello.expected_node_uuid, "expected_node_uuid")? {
            Some(expected) if expected != self.node.0 => {
                return Err(HandshakeError::Node { expected: NodeUuid(expected), found: self.node });
            }
            _ => {}
        }
        let lane = lane_from_wire(hello.lane).ok_or(HandshakeError::Malformed("lane"))?;
        Ok((caller, lane))
    }

    /// Checks the hello message with which a called node answered this node's hello. Returns the called node's id.
    pub(crate) fn confirm(&self, hello: &PeerHello, expected: Option<NodeUuid>) -> Result<NodeUuid, HandshakeError> {
        let found = self.check_hello_fields(hello)?;
        match expected {
            Some(expected) if expected != found => Err(HandshakeError::Node { expected, found }),
            _ => Ok(found),
        }
    }

    /// Asks the gate about the sender of a valid hello. Returns a token that is cancelled when the stream must end.
    pub(crate) async fn admit(&self, node: NodeUuid, hello: &PeerHello) -> Result<CancellationToken, Status> {
        let Some(gate) = self.gate.get() else { return Ok(CancellationToken::new()) };
        match (hello.start_id, hello.cluster_uuid.is_empty()) {
            // `conclave doctor` only tries the handshake.
            (0, true) => return Ok(CancellationToken::new()),
            (0, false) => return Err(Status::failed_precondition(conclave_types::OldPeer.to_string())),
            _ => {}
        }
        let address = &hello.address;
        let admitted = gate.admit(PeerProcess { node, start_id: hello.start_id, address: address.clone() }).await;
        admitted.map_err(|reason| Status::unavailable(format!("node {node} at {address} is not admitted: {reason}")))
    }

    /// Returns the hello that answers an accepted one. It must not reveal the proof of a token that the caller lacks.
    pub(crate) fn answer(&self, hello: &PeerHello, lane: Lane) -> PeerHello {
        let cluster_proof = Bytes::copy_from_slice(self.shared_proof(hello).unwrap_or_default());
        PeerHello { cluster_proof, ..self.hello(None, lane) }
    }

    fn shared_proof(&self, hello: &PeerHello) -> Option<&[u8]> {
        let is_shared =
            |ours: &&[u8]| hello.cluster_proof.chunks(32).take(2).any(|theirs| is_same_secret(ours, theirs));
        self.cluster_proof.chunks(32).find(is_shared)
    }

    fn check_hello_fields(&self, hello: &PeerHello) -> Result<NodeUuid, HandshakeError> {
        if hello.protocol_version != PROTOCOL_VERSION {
            return Err(HandshakeError::Version { ours: PROTOCOL_VERSION, theirs: hello.protocol_version });
        }
        if self.shared_proof(hello).is_none() {
            return Err(HandshakeError::Token);
        }
        if let (Some(ours), Some(theirs)) =
            (self.cluster.get(), parse_optional_uuid(&hello.cluster_uuid, "cluster_uuid")?)
            && ours.0 != theirs
        {
            return Err(HandshakeError::Cluster { ours: *ours, theirs: ClusterUuid(theirs) });
        }
        let node = parse_optional_uuid(&hello.node_uuid, "node_uuid")?.ok_or(HandshakeError::Malformed("node_uuid"))?;
        Ok(NodeUuid(node))
    }
}

/// Reason for a failed handshake between two nodes. Retrying does not help, because one node has a wrong configuration
/// or a wrong data folder.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum HandshakeError {
    #[error("the hello's field {0} is missing or malformed")]
    Malformed(&'static str),
    #[error("cluster tokens differ")]
    Token,
    #[error("peer protocol versions differ: {ours} here, {theirs} there")]
    Version { ours: u32, theirs: u32 },
    #[error("clusters differ: {ours} here, {theirs} there")]
    Cluster { ours: ClusterUuid, theirs: ClusterUuid },
    #[error("reached node {found} instead of node {expected}")]
    Node { expected: NodeUuid, found: NodeUuid },
    #[error("the caller's TLS certificate is not valid for {address}, the address of node {node} that it claims to be")]
    Certificate { node: NodeUuid, address: String },
    #[error("no host knows node {0} at an address for which the caller's TLS certificate is valid")]
    UnknownNode(NodeUuid),
}

impl From<HandshakeError> for Status {
    fn from(error: HandshakeError) -> Status {
        let code = match error {
            HandshakeError::Malformed(_) => Code::InvalidArgument,
            HandshakeError::Token | HandshakeError::Certificate { .. } | HandshakeError::UnknownNode(_) => {
                Code::Unauthenticated
            }
            HandshakeError::Version { .. } | HandshakeError::Cluster { .. } | HandshakeError::Node { .. } => {
                Code::FailedPrecondition
            }
        };
        Status::new(code, error.to_string())
    }
}

/// True if `status` means a rejected handshake, not a failed connection.
pub(crate) fn is_handshake_refusal(status: &Status) -> bool {
    matches!(status.code(), Code::InvalidArgument | Code::Unauthenticated | Code::FailedPrecondition)
}

/// Compares two secrets in constant time.
fn is_same_secret(ours: &[u8], theirs: &[u8]) -> bool {
    ours.len() == theirs.len() && ours.iter().zip(theirs).fold(0, |difference, (a, b)| difference | (a ^ b)) == 0
}

fn parse_optional_uuid(bytes: &[u8], field: &'static str) -> Result<Option<[u8; 16]>, HandshakeError> {
    if bytes.is_empty() {
        return Ok(None);
    }
    bytes.try_into().map(Some).map_err(|_| HandshakeError::Malformed(field))
}

fn lane_to_wire(lane: Lane) -> PeerLane {
    match lane {
        Lane::Control => PeerLane::Control,
        Lane::Data => PeerLane::Data,
        Lane::Snapshot => PeerLane::Snapshot,
    }
}

fn lane_from_wire(lane: i32) -> Option<Lane> {
    match PeerLane::try_from(lane).ok()? {
        PeerLane::Unspecified => None,
        PeerLane::Control => Some(Lane::Control),
        PeerLane::Data => Some(Lane::Data),
        PeerLane::Snapshot => Some(Lane::Snapshot),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const OURS: NodeUuid = NodeUuid([1; 16]);
    const THEIRS: NodeUuid = NodeUuid([2; 16]);

    fn pair() -> (Arc<LocalIdentity>, Arc<LocalIdentity>) {
        (LocalIdentity::new(OURS, [7; 32], None), LocalIdentity::new(THEIRS, [7; 32], None))
    }

    #[test]
    fn nodes_of_one_cluster_accept_each_other() {
        let (ours, theirs) = pair();
        let hello = ours.hello(Some(THEIRS), Lane::Data);
        assert_eq!(theirs.accept(&hello), Ok((OURS, Lane::Data)));
        let changing = LocalIdentity::new(THEIRS, [[9; 32], [7; 32]].concat(), None);
        let answer = changing.answer(&hello, Lane::Data);
        assert_eq!(answer, theirs.answer(&hello, Lane::Data), "the answer hides the token that the caller lacks");
        assert_eq!(ours.confirm(&answer, Some(THEIRS)), Ok(THEIRS));
    }

    #[test]
    fn cluster_uuid_is_compared_only_once_both_sides_know_it() {
        let (ours, theirs) = pair();
        ours.learn_cluster(ClusterUuid([1; 16])).unwrap();
        assert!(theirs.accept(&ours.hello(None, Lane::Control)).is_ok());
        theirs.learn_cluster(ClusterUuid([2; 16])).unwrap();
        let refusal = theirs.accept(&ours.hello(None, Lane::Control));
        assert!(matches!(refusal, Err(HandshakeError::Cluster { .. })), "{refusal:?}");
        assert!(ours.learn_cluster(ClusterUuid([2; 16])).is_err());
    }

    #[test]
    fn mismatched_or_malformed_hello_is_refused_with_the_reason() {
        let (ours, theirs) = pair();
        let good = ours.hello(Some(THEIRS), Lane::Data);
        let refused = |change: fn(&mut PeerHello)| {
            let mut hello = good.clone();
            change(&mut hello);
            theirs.accept(&hello).unwrap_err()
        };
        assert_eq!(refused(|hello| hello.protocol_version = 9), HandshakeError::Version { ours: 1, theirs: 9 });
        assert_eq!(refused(|hello| hello.cluster_proof = vec![8; 32].into()), HandshakeError::Token);
        assert_eq!(refused(|hello| hello.cluster_proof.clear()), HandshakeError::Token);
        assert_eq!(refused(|hello| hello.node_uuid.truncate(3)), HandshakeError::Malformed("node_uuid"));
        assert_eq!(refused(|hello| hello.lane = 77), HandshakeError::Malformed("lane"));
        let expected = NodeUuid([3; 16]);
        assert_eq!(
            theirs.accept(&ours.hello(Some(expected), Lane::Data)),
            Err(HandshakeError::Node { expected, found: THEIRS })
        );
        assert!(matches!(
            ours.confirm(&theirs.hello(None, Lane::Data), Some(expected)),
            Err(HandshakeError::Node { .. })
        ));
    }
}
