//! Lets the host decide which process may act as a node.
//!
//! A node id alone does not identify a process, because a copy of a data folder has the id of its original. Each hello
//! therefore also names one start of the node, and both ends of a stream ask their [`PeerGate`] about the other end.

use conclave_types::NodeUuid;
use futures::future::BoxFuture;
use tokio_util::sync::CancellationToken;

/// One process of a node, as its hello describes it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PeerProcess {
    pub node: NodeUuid,
    /// Random number that the process chose when it started. Never 0.
    pub start_id: u64,
    /// The address that the process advertises.
    pub address: String,
}

pub trait PeerGate: Send + Sync + 'static {
    /// Describes this process.
    fn own_process(&self) -> PeerProcess;

    /// Decides whether this host exchanges calls with `peer`. Returns a token that is cancelled when the exchange must
    /// end, or the reason for a refusal. The future may be dropped at any await.
    fn admit(&self, peer: PeerProcess) -> BoxFuture<'_, Result<CancellationToken, String>>;

    /// Returns the address at which the node currently answers, if known. It overrides all other addresses of the node.
    fn reached_address(&self, node: NodeUuid) -> Option<String>;
}
