//! The client side of the peer transport: sends Raft calls over gRPC.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use conclave_raft::peers::{GoneFuture, PeerFuture};
use conclave_raft::{Lane, PeerAddress, PeerCall, PeerError, PeerTransport};
use conclave_types::{Clock, NodeUuid};
use parking_lot::Mutex;
use tokio::runtime::Handle;
use tokio::sync::oneshot;
use tokio_util::sync::{CancellationToken, DropGuard};
use tokio_util::task::TaskTracker;

use crate::clocks::PeerClocks;
use crate::frames::call_to_frame;
use crate::gate::PeerGate;
use crate::handshake::LocalIdentity;
use crate::link::{Link, LinkContext, LinkHandle, Outgoing, wait};
use crate::options::{MAX_BODY_BYTES, PeerTransportOptions};

/// Sends calls to peers. Owns every task of the transport, including those that serve incoming calls.
pub struct GrpcTransport {
    lanes: Arc<Lanes>,
    context: Arc<LinkContext>,
    addresses: Mutex<HashMap<NodeUuid, String>>,
    tasks: TaskTracker,
    runtime: Handle,
    _cancel_on_drop: DropGuard,
}

type LaneKey = (String, Option<NodeUuid>, Lane);
type Lanes = Mutex<HashMap<LaneKey, LinkHandle>>;

impl GrpcTransport {
    /// Creates the transport. Call this within the tokio runtime that will handle peer traffic. That runtime should not
    /// also serve client requests.
    pub fn new(options: PeerTransportOptions, identity: Arc<LocalIdentity>, clock: Arc<dyn Clock>) -> Arc<Self> {
        let cancelled = CancellationToken::new();
        Arc::new(GrpcTransport {
            lanes: Arc::default(),
            context: Arc::new(LinkContext {
                options,
                identity,
                clocks: PeerClocks::new(clock),
                cancelled: cancelled.clone(),
            }),
            addresses: Mutex::default(),
            tasks: TaskTracker::new(),
            runtime: Handle::current(),
            _cancel_on_drop: cancelled.drop_guard(),
        })
    }

    /// Returns the wall clock times that other nodes have reported.
    pub fn clocks(&self) -> Arc<PeerClocks> {
        self.context.clocks.clone()
    }

    /// Sets the current address of each node. Calls to a node go to this address instead of the address that the caller
    /// passes. The caller's address may be outdated, because a Raft group's membership keeps the address that a node
    /// had when it joined.
    pub fn set_addresses(&self, addresses: impl IntoIterator<Item = (NodeUuid, String)>) {
        *self.addresses.lock() = addresses.into_iter().collect();
    }

    /// Makes `gate` decide about all streams that open from now on. Only the first call has an effect.
    pub fn set_gate(&self, gate: Arc<dyn PeerGate>) {
        self.context.identity.gate.get_or_init(|| gate);
    }

    /// Closes all outgoing and incoming peer streams, and waits for their tasks.
    pub async fn shutdown(&self) {
        self.context.cancelled.cancel();
        self.tasks.close();
        self.tasks.wait().await;
    }

    pub(crate) fn context(&self) -> &Arc<LinkContext> {
        &self.context
    }

    pub(crate) fn tasks(&self) -> &TaskTracker {
        &self.tasks
    }

    /// Calls `action` with the stream to `target`, and creates that stream if there is none.
    fn with_stream_to_peer<T>(
        &self,
        target: PeerAddress,
        lane: Lane,
        action: impl FnOnce(&LinkHandle) -> Result<T, PeerError>,
    ) -> Result<T, PeerError> {
        if self.context.cancelled.is_cancelled() {
            return Err(PeerError::Unreachable("the transport has stopped".into()));
        }
        let target = self.resolve(target);
        let key = (target.address.clone(), target.node, lane);
        let mut lanes = self.lanes.lock();
        let handle = lanes.entry(key.clone()).or_insert_with(|| {
            let (handle, link) = Link::new(target, lane, self.context.clone());
            let all = self.lanes.clone();
            let served = async move {
                let mut link = link;
                loop {
                    link.serve_until_idle_or_stopped().await;
                    let mut lanes = all.lock();
                    // Remove the stream to this peer only if no call uses it and no task watches its state.
                    // `with_stream_to_peer` adds calls and watchers while holding the `lanes` lock, so none can be
                    // added between this check and the removal.
                    if link.has_no_work_left() {
                        lanes.remove(&key);
                        return;
                    }
                }
            };
            self.tasks.spawn_on(conclave_network::share_task(served), &self.runtime);
            handle
        });
        action(handle)
    }

    fn resolve(&self, target: PeerAddress) -> PeerAddress {
        let reached = |node| self.context.identity.gate.get()?.reached_address(node);
        let known = target.node.and_then(|node| reached(node).or_else(|| self.addresses.lock().get(&node).cloned()));
        match known {
            Some(address) => PeerAddress { address, ..target },
            None => target,
        }
    }
}

impl PeerTransport for GrpcTransport {
    fn call(&self, target: PeerAddress, lane: Lane, call: PeerCall, deadline: Duration) -> PeerFuture {
        if call.body.len() > MAX_BODY_BYTES {
            let reason = format!("a body may have {MAX_BODY_BYTES} bytes, this one has {}", call.body.len());
            return Box::pin(async { Err(PeerError::Refused(reason)) });
        }
        let deadline_ms = u32::try_from(deadline.as_millis()).unwrap_or(u32::MAX);
        let (answer, waiting) = oneshot::channel();
        // Queue the call now, not when the future is polled, so that calls are sent in the order they were made.
        let outgoing = Outgoing { frame: call_to_frame(call, deadline_ms), answer };
        let queued = self.with_stream_to_peer(target, lane, |link| link.send(outgoing));
        Box::pin(async move {
            queued?;
            wait(waiting, deadline).await
        })
    }

    fn keeps_order(&self) -> bool {
        true
    }

    fn round_trip(&self, node: &PeerAddress) -> Duration {
        node.node.map_or(Duration::ZERO, |node| self.context.clocks.round_trips.expected(node))
    }

    fn wait_until_gone(&self, node: PeerAddress) -> GoneFuture {
        let watched = self.with_stream_to_peer(node, Lane::Control, |link| Ok(link.watch_for_peer_exit()));
        Box::pin(async move {
            if let Ok(mut gone) = watched
                && gone.changed().await.is_ok()
            {
                return;
            }
            // The watch of the other node ended because this node's own transport has stopped. Returning would wrongly
            // report that the other node is gone, so never return.
            std::future::pending().await
        })
    }
}
