//! Traits through which a replica calls a replica of its group on another node.
//!
//! Each call is a request with one response, addressed by (group, replica). The transport multiplexes the calls to one
//! node over a few long-lived streams. Every call carries its own deadline because openraft does not cancel hung calls.

use std::future::Future;
use std::pin::Pin;
use std::time::Duration;

use bytes::Bytes;
use conclave_types::{GroupId, NodeUuid, ReplicaId};

/// Address of the node that holds a replica.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct PeerAddress {
    /// `None` while the node's uuid is unknown, during cluster creation.
    pub node: Option<NodeUuid>,
    /// `host:port` at which the node accepts connections from other nodes.
    pub address: String,
}

impl PeerAddress {
    /// A node may have had another address when it joined an older group.
    pub(crate) fn is_same_node(&self, other: &PeerAddress) -> bool {
        self.node.zip(other.node).map_or(self.address == other.address, |(one, other)| one == other)
    }
}

/// Traffic class of a call. Each class has its own streams, so that bulk data never delays heartbeats and votes.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum Lane {
    /// Votes, pre-votes, heartbeats, leadership transfer, reassignment.
    Control,
    /// Appends.
    Data,
    /// Snapshot parts.
    Snapshot,
}

#[derive(Debug, Clone)]
pub struct PeerCall {
    pub group: GroupId,
    pub to: ReplicaId,
    pub from: ReplicaId,
    /// Number of the remote procedure, as defined by this crate.
    pub kind: u32,
    pub body: Bytes,
}

/// Error of a peer call. In every case the peer may or may not have executed the call.
#[derive(Debug, Clone, thiserror::Error)]
pub enum PeerError {
    #[error("peer unreachable: {0}")]
    Unreachable(String),
    #[error("peer did not answer in {0:?}")]
    Timeout(Duration),
    /// The peer does not host this replica, or its node id or cluster id is not the expected one.
    #[error("peer refused: {0}")]
    Refused(String),
    /// The peer's queue for this group is full.
    #[error("peer is busy")]
    Busy,
}

pub type PeerFuture = Pin<Box<dyn Future<Output = Result<Bytes, PeerError>> + Send>>;

pub type GoneFuture = Pin<Box<dyn Future<Output = ()> + Send>>;

/// Sends calls to peers. The `transport` crate implements it over gRPC, and the simulation over turmoil's simulated
/// network.
pub trait PeerTransport: Send + Sync + 'static {
    fn call(&self, target: PeerAddress, lane: Lane, call: PeerCall, deadline: Duration) -> PeerFuture;

    /// Returns a future that completes on firm evidence that the process of `node` has ended. Only evidence found after
    /// this call counts. Silence and a single lost connection are no such evidence.
    ///
    /// A follower calls this for its leader's node, and starts an election early if the future completes. If the
    /// process has not really ended, the election is needless but still safe. By default, the future never completes.
    fn wait_until_gone(&self, _node: PeerAddress) -> GoneFuture {
        Box::pin(std::future::pending())
    }

    /// True if a peer handles the snapshot parts of a group in the order of the calls.
    fn keeps_order(&self) -> bool {
        false
    }

    /// Returns the time in which `node` can be expected to answer a heartbeat; zero if that is unknown.
    fn round_trip(&self, _node: &PeerAddress) -> Duration {
        Duration::ZERO
    }
}

/// Answers calls from peers. This crate implements it for a node's groups, and the transport calls it for each received
/// call.
pub trait PeerHandler: Send + Sync + 'static {
    fn handle(&self, call: PeerCall) -> PeerFuture;
}
