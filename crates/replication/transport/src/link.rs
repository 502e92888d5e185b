//! The calling side of one stream to another node, together with the stream's connection. Each traffic class (lane) has
//! its own stream.
//!
//! ```text
//!  unused ──call──► connecting ──► up ──lost──► down ──call, after a pause──► connecting
//!                        └─────failed──────────►┘ └──no call for a while──► unused
//! ```
//! Calls wait only while an unused stream connects. While the stream is down they fail at once, so frequent callers
//! do not wait for a dead node. A stream reconnects only when there are calls for it, or while a caller watches for the
//! node's process to exit.
//!
//! A watched node counts as gone if its connection is lost and its address then refuses a new connection. This shows
//! that the node's process has ended: the operating system then immediately closes the process's connections and
//! refuses new ones. In contrast, a healthy node would accept the new connection, and an unreachable machine would not
//! answer at all.

mod calls;
mod pending;

use std::error::Error;
use std::io;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use conclave_network::Beside;
use conclave_proto::internal::v1::{MuxMessage, PeerClock, PeerFrame, peer_service_client::PeerServiceClient};
use conclave_raft::{Lane, PeerAddress, PeerError};
use conclave_types::{NodeUuid, Timestamp};
use futures::stream::BoxStream;
use parking_lot::Mutex;
use tokio::sync::{Notify, mpsc, oneshot, watch};
use tokio::time::{Instant, sleep, timeout};
use tokio_util::sync::CancellationToken;
use tonic::transport::{Channel, Endpoint};
use tonic::{Status, Streaming};

use self::pending::Pending;
use crate::clocks::PeerClocks;
use crate::frames::{answer_from_frame, hello_message};
use crate::handshake::{HandshakeError, LocalIdentity, is_handshake_refusal};
use crate::options::{MAX_MESSAGE_BYTES, PeerTransportOptions};

/// Number of round trips until a stream is up: for TCP, TLS, the hello, and the checks that the nodes make of each other.
const OPENING_ROUND_TRIPS: u32 = 4;

pub(crate) type Answer = Result<Bytes, PeerError>;

/// A queued call, with the channel for its response.
pub(crate) struct Outgoing {
    pub frame: PeerFrame,
    pub answer: oneshot::Sender<Answer>,
}

/// Handle through which callers queue calls on one stream to a peer.
pub(crate) struct LinkHandle {
    queue: mpsc::Sender<Outgoing>,
    state: Arc<LinkState>,
}

#[derive(Default)]
struct LinkState {
    /// The error that took the stream down. `None` if the stream is up or unused, or if an unused stream is
    /// connecting.
    down: Mutex<Option<PeerError>>,
    /// Notified whenever a caller sends a call. If the stream is not connected, the stream's task wakes up and
    /// connects.
    wanted: Notify,
    /// Channel that signals each time that the peer's process is found to have ended. While the channel has any
    /// receiver, the stream to the peer is kept connected, even without calls.
    gone: watch::Sender<()>,
}

impl LinkHandle {
    /// Returns a receiver that is notified the next time the peer's process is found to have ended: its connection is
    /// lost, and its address refuses a new one.
    pub fn watch_for_peer_exit(&self) -> watch::Receiver<()> {
        let gone = self.state.gone.subscribe();
        self.state.wanted.notify_one();
        gone
    }

    /// Queues a call. Fails immediately if the stream is down or its queue is full.
    pub fn send(&self, outgoing: Outgoing) -> Result<(), PeerError> {
        self.state.wanted.notify_one();
        if let Some(reason) = self.state.down.lock().clone() {
            return Err(reason);
        }
        self.queue.try_send(outgoing).map_err(|refused| match refused {
            mpsc::error::TrySendError::Full(_) => PeerError::Busy,
            mpsc::error::TrySendError::Closed(_) => PeerError::Unreachable("the transport has stopped".into()),
        })
    }
}

/// State shared by all peer streams of a transport.
pub(crate) struct LinkContext {
    pub options: PeerTransportOptions,
    pub identity: Arc<LocalIdentity>,
    pub clocks: Arc<PeerClocks>,
    pub cancelled: CancellationToken,
}

/// Background task that maintains the stream to a peer, and sends the calls submitted through a [`LinkHandle`].
pub(crate) struct Link {
    target: PeerAddress,
    lane: Lane,
    context: Arc<LinkContext>,
    queue: calls::Queue,
    state: Arc<LinkState>,
    /// Time at which the last established connection was lost.
    lost_at: Option<Instant>,
}

impl Link {
    pub fn new(target: PeerAddress, lane: Lane, context: Arc<LinkContext>) -> (LinkHandle, Link) {
        let (sender, queue) = mpsc::channel(context.options.queue_frames.clamp(64, 1_024));
        let (queue, state) = (Arc::new(Mutex::new(queue)), Arc::new(LinkState::default()));
        (
            LinkHandle { queue: sender, state: state.clone() },
            Link { target, lane, context, queue, state, lost_at: None },
        )
    }

    /// Runs the stream until the transport stops, or until the stream has been down and unused for `forget_after`.
    pub async fn serve_until_idle_or_stopped(&mut self) {
        let cancelled = self.context.cancelled.clone();
        cancelled.run_until_cancelled(self.serve()).await;
    }

    /// True if the task that maintains the stream to the peer can end. It can end once the transport has stopped. It
    /// can also end if no call is queued and no task is watching for the end of the peer's process.
    pub fn has_no_work_left(&self) -> bool {
        self.context.cancelled.is_cancelled() || (self.queue.lock().is_empty() && !self.has_peer_exit_watchers())
    }

    fn has_peer_exit_watchers(&self) -> bool {
        self.state.gone.receiver_count() > 0
    }

    async fn serve(&mut self) {
        let (shortest, longest) = self.context.options.backoff;
        let mut pause = shortest;
        while self.has_peer_exit_watchers() || self.wait_for_a_call().await {
            let reason = match self.connect().await {
                Ok(line) => {
                    tracing::debug!(address = self.target.address, lane = ?self.lane, "peer lane is up");
                    *self.state.down.lock() = None;
                    pause = shortest;
                    let reason = self.exchange_calls(line).await;
                    self.lost_at = Some(Instant::now());
                    reason
                }
                Err(reason) => reason,
            };
            tracing::debug!(address = self.target.address, lane = ?self.lane, %reason, "peer lane is down");
            self.mark_down_and_fail_queued_calls(reason);
            sleep(pause).await;
            pause = (pause * 2).min(longest);
        }
    }

    /// Waits until a call is sent. Returns false if none is sent within `forget_after`.
    async fn wait_for_a_call(&self) -> bool {
        let PeerTransportOptions { backoff: (_, longest_pause), forget_after, .. } = self.context.options;
        if timeout(longest_pause, self.state.wanted.notified()).await.is_ok() {
            return true;
        }
        // Forget the last error, because the peer may restart before the next call. A follower sends nothing to other
        // followers until an election, and its first vote requests must not fail because of an old error.
        *self.state.down.lock() = None;
        timeout(forget_after, self.state.wanted.notified()).await.is_ok()
    }

    fn mark_down_and_fail_queued_calls(&mut self, reason: PeerError) {
        // Mark the stream as down first, so that new calls are rejected while the queue is drained.
        *self.state.down.lock() = Some(reason.clone());
        let mut queue = self.queue.lock();
        while let Ok(outgoing) = queue.try_recv() {
            // The caller may have stopped waiting.
            let _ = outgoing.answer.send(Err(reason.clone()));
        }
    }

    async fn connect(&self) -> Result<PeerConnection, PeerError> {
        let limit = OPENING_ROUND_TRIPS * self.context.options.connect_timeout;
        match timeout(limit, self.open()).await {
            Ok(opened) => opened,
            Err(_) => Err(PeerError::Unreachable(format!("{} did not answer in {limit:?}", self.target.address))),
        }
    }

    async fn open(&self) -> Result<PeerConnection, PeerError> {
        let channel = self.dial().await?;
        let (outbound, calls) = oneshot::channel();
        let hello = hello_message(self.context.identity.hello(self.target.node, self.lane), self.context.clocks.own());
        let mut inbound = PeerServiceClient::new(channel)
            .max_decoding_message_size(MAX_MESSAGE_BYTES)
            .max_encoding_message_size(MAX_MESSAGE_BYTES)
            .mux(calls::after_hello(hello, calls))
            .await
            .map_err(|status| self.lost(status))?
            .into_inner();
        let first = inbound.message().await.map_err(|status| self.lost(status))?;
        let first = first.ok_or_else(|| PeerError::Unreachable("the stream ended before the hello".into()))?;
        let refused = |refusal: HandshakeError| PeerError::Refused(refusal.to_string());
        let hello = first.hello.ok_or(HandshakeError::Malformed("hello")).map_err(refused)?;
        let peer = self.context.identity.confirm(&hello, self.target.node).map_err(refused)?;
        let admission = self.context.identity.admit(peer, &hello).await.map_err(|status| self.lost(status))?;
        let line = PeerConnection { peer, admission, outbound, inbound };
        line.record_clock(first.clock, &self.context.clocks);
        Ok(line)
    }

    async fn dial(&self) -> Result<Channel, PeerError> {
        let options = &self.context.options;
        let address = &self.target.address;
        let endpoint = Endpoint::from_shared(format!("http://{address}"))
            .map_err(|_| PeerError::Unreachable(format!("{address} is not host:port")))?
            .connect_timeout(options.network.connect_timeout(options.connect_timeout))
            .executor(Beside)
            .tcp_nodelay(true)
            .http2_keep_alive_interval(options.keepalive_interval)
            .keep_alive_timeout(options.keepalive_timeout)
            .keep_alive_while_idle(true);
        let connected = options.network.connect(&endpoint).await;
        connected.map_err(|error| {
            // Report the node as gone only if it refuses this connection shortly after the previous connection was
            // lost. A refusal alone proves nothing, because a firewall may refuse all connections from this node to
            // that one.
            let was_just_connected = self.lost_at.is_some_and(|at| at.elapsed() < options.connect_timeout);
            if was_just_connected && is_connection_refused(&error) {
                self.state.gone.send_replace(());
            }
            PeerError::Unreachable(format!("{address}: {}", format_with_causes(&error)))
        })
    }

    /// Sends calls and receives responses until the connection is lost. Returns the cause.
    async fn exchange_calls(&mut self, mut line: PeerConnection) -> PeerError {
        let context = self.context.clone();
        let (pending, ended) = (Arc::new(Pending::new(context.options.pending_calls)), CancellationToken::new());
        let ends_calls = ended.clone().drop_guard();
        // If the stream has ended already, the messages are dropped, which cancels `ended`.
        drop(line.outbound.send(calls::messages(
            self.queue.clone(),
            pending.clone(),
            self.lane,
            context.clone(),
            ended.clone(),
        )));
        let reason = tokio::select! {
            biased;
            status = receive_answers(&mut line.inbound, line.peer, self.lane, &pending, &context.clocks) => self.lost(status),
            () = pending.probes_unanswered(context.options.clock_interval), if self.lane == Lane::Control => {
                PeerError::Unreachable(format!("{} answers no probe", self.target.address))
            }
            () = line.admission.cancelled() => PeerError::Unreachable("the peer is no longer admitted".into()),
            () = ended.cancelled() => PeerError::Unreachable("the stream has ended".into()),
        };
        // Under the lock, so that no call becomes pending after the pending ones have failed.
        let queue = self.queue.lock();
        drop(ends_calls);
        drop(queue);
        // Mark the stream as down before failing the unanswered calls. A caller that retries immediately then gets an
        // error, instead of queueing its call on the dead stream.
        *self.state.down.lock() = Some(reason.clone());
        pending.fail(&reason);
        reason
    }

    fn lost(&self, status: Status) -> PeerError {
        let reason = format!("{}: {}", self.target.address, status.message());
        if is_handshake_refusal(&status) { PeerError::Refused(reason) } else { PeerError::Unreachable(reason) }
    }
}

/// An open stream that has completed the handshake.
struct PeerConnection {
    peer: NodeUuid,
    /// Cancelled when the gate no longer admits the peer.
    admission: CancellationToken,
    /// Takes the messages that follow the hello.
    outbound: oneshot::Sender<BoxStream<'static, MuxMessage>>,
    inbound: Streaming<MuxMessage>,
}

impl PeerConnection {
    fn record_clock(&self, clock: Option<PeerClock>, clocks: &PeerClocks) {
        if let Some(clock) = clock {
            clocks.record_peer_clock(self.peer, Timestamp(clock.wall_ms));
        }
    }
}

async fn receive_answers(
    inbound: &mut Streaming<MuxMessage>,
    peer: NodeUuid,
    lane: Lane,
    pending: &Pending,
    clocks: &PeerClocks,
) -> Status {
    loop {
        let message = match inbound.message().await {
            Ok(Some(message)) => message,
            Ok(None) => return Status::unavailable("the stream has ended"),
            Err(status) => return status,
        };
        if let Some(clock) = message.clock {
            clocks.record_peer_clock(peer, Timestamp(clock.wall_ms));
        }
        for frame in message.frames {
            let Some(call) = pending.take(frame.request_id) else { continue };
            if lane == Lane::Control {
                clocks.round_trips.record(peer, call.sent.elapsed());
            }
            call.finish(answer_from_frame(frame));
        }
    }
}

/// Waits for the answer of a queued call, for at most the time `deadline`.
pub(crate) async fn wait(answer: oneshot::Receiver<Answer>, deadline: Duration) -> Answer {
    match tokio::time::timeout_at(Instant::now() + deadline, answer).await {
        Ok(Ok(answer)) => answer,
        Ok(Err(_)) => Err(PeerError::Unreachable("the line was lost".into())),
        Err(_) => Err(PeerError::Timeout(deadline)),
    }
}

fn is_connection_refused(error: &(dyn Error + 'static)) -> bool {
    let is_refusal = error.downcast_ref::<io::Error>().is_some_and(|io| io.kind() == io::ErrorKind::ConnectionRefused);
    is_refusal || error.source().is_some_and(is_connection_refused)
}

/// Formats an error with its causes, since tonic's own message says only "transport error".
fn format_with_causes(error: &dyn Error) -> String {
    match error.source() {
        Some(source) => format!("{error}: {}", format_with_causes(source)),
        None => error.to_string(),
    }
}
