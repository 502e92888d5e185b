//! The server side of the peer transport: accepts peers' streams and passes their calls to the handler.

mod dispatch;

use std::pin::Pin;
use std::sync::Arc;
use std::task::{Poll, ready};

use conclave_network::Caller;
use conclave_proto::internal::v1::{
    MuxMessage, PeerFrame, PeerHello,
    peer_service_server::{PeerService, PeerServiceServer},
};
use conclave_raft::{Lane, PeerHandler};
use conclave_types::{NodeUuid, Timestamp};
use futures::stream::{self, BoxStream, StreamExt};
use tokio::sync::{mpsc, oneshot};
use tokio::time::{MissedTickBehavior, interval, timeout};
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;
use tonic::{Request, Response, Status, Streaming};

use crate::caller_check::{CallerCertificateChecker, NodeDirectory, PostponedCertificateCheck};
use crate::frames::{clock_message, hello_message, pack};
use crate::grpc_transport::GrpcTransport;
use crate::handshake::HandshakeError;
use crate::link::LinkContext;
use crate::options::MAX_MESSAGE_BYTES;
use dispatch::Dispatcher;

/// Capacity of a stream's queue of outgoing responses. While the queue is full, this node stops reading calls from the
/// stream, which applies backpressure to the peer.
const ANSWER_QUEUE: usize = 1_024;

/// Returns the service for a listener without TLS. Its tasks belong to `transport` and end with it.
pub fn peer_service(transport: &GrpcTransport, handler: Arc<dyn PeerHandler>) -> PeerServiceServer<PeerMultiplexer> {
    service(transport, handler, None)
}

/// Like [`peer_service`], but also checks TLS client certificates. If a caller has one, it must be valid for an address
/// that `directory` has for the calling node.
pub fn peer_service_checking_certificates(
    transport: &GrpcTransport,
    handler: Arc<dyn PeerHandler>,
    directory: Arc<dyn NodeDirectory>,
) -> PeerServiceServer<PeerMultiplexer> {
    service(transport, handler, Some(CallerCertificateChecker::new(directory)))
}

fn service(
    transport: &GrpcTransport,
    handler: Arc<dyn PeerHandler>,
    caller_check: Option<Arc<CallerCertificateChecker>>,
) -> PeerServiceServer<PeerMultiplexer> {
    let mux = PeerMultiplexer {
        handler,
        caller_check,
        context: transport.context().clone(),
        tasks: transport.tasks().clone(),
    };
    PeerServiceServer::new(mux)
        .max_decoding_message_size(MAX_MESSAGE_BYTES)
        .max_encoding_message_size(MAX_MESSAGE_BYTES)
}

pub struct PeerMultiplexer {
    handler: Arc<dyn PeerHandler>,
    caller_check: Option<Arc<CallerCertificateChecker>>,
    context: Arc<LinkContext>,
    tasks: TaskTracker,
}

#[tonic::async_trait]
impl PeerService for PeerMultiplexer {
    type MuxStream = BoxStream<'static, Result<MuxMessage, Status>>;

    async fn mux(&self, request: Request<Streaming<MuxMessage>>) -> Result<Response<Self::MuxStream>, Status> {
        if self.context.cancelled.is_cancelled() {
            return Err(Status::unavailable("the transport has stopped"));
        }
        let caller = request.extensions().get::<Caller>().cloned().unwrap_or(Caller::Anonymous);
        let mut inbound = request.into_inner();
        let (peer, lane, answer, admission, pending_check) = self.greet(&mut inbound, caller).await?;
        let hello = hello_message(answer, self.context.clocks.own());
        let (answers, waiting) = mpsc::channel(ANSWER_QUEUE);
        let dispatcher =
            Dispatcher::new(self.handler.clone(), lane, answers.clone(), self.tasks.clone(), self.context.clone());
        let stream = PeerStream { peer, lane, admission, context: self.context.clone(), answers };
        let (end, ended) = oneshot::channel();
        self.tasks.spawn(conclave_network::share_task(async move {
            // The peer may have gone.
            let _ = end.send(stream.serve(inbound, pending_check, dispatcher).await);
        }));
        let messages = responses(waiting, ended, lane, self.context.clone());
        Ok(Response::new(stream::iter([Ok(hello)]).chain(messages).boxed()))
    }
}

impl PeerMultiplexer {
    async fn greet(
        &self,
        inbound: &mut Streaming<MuxMessage>,
        caller: Caller,
    ) -> Result<(NodeUuid, Lane, PeerHello, CancellationToken, Option<PostponedCertificateCheck>), Status> {
        let first = timeout(self.context.options.connect_timeout, inbound.message())
            .await
            .map_err(|_| Status::deadline_exceeded("no hello came"))??
            .ok_or_else(|| Status::cancelled("the stream ended before the hello"))?;
        let hello = first.hello.ok_or(HandshakeError::Malformed("hello"))?;
        let (peer, lane) = self.context.identity.accept(&hello).inspect_err(|refusal| {
            tracing::warn!(%refusal, "refused a peer");
        })?;
        // The gate comes first, because it finds the new address for which a moved node's certificate is valid.
        let admission = self.context.identity.admit(peer, &hello).await?;
        let pending_check = match &self.caller_check {
            Some(check) => check.check_caller_in_handshake(peer, caller).await?,
            None => None,
        };
        if let (Some(clock), None) = (first.clock, &pending_check) {
            self.context.clocks.record_peer_clock(peer, Timestamp(clock.wall_ms));
        }
        Ok((peer, lane, self.context.identity.answer(&hello, lane), admission, pending_check))
    }
}

/// One open stream of one peer.
struct PeerStream {
    peer: NodeUuid,
    lane: Lane,
    /// Cancelled when the gate no longer admits the peer.
    admission: CancellationToken,
    context: Arc<LinkContext>,
    answers: mpsc::Sender<PeerFrame>,
}

impl PeerStream {
    /// Returns the status that tells the peer why the stream has ended, if any.
    async fn serve(
        self,
        inbound: Streaming<MuxMessage>,
        pending_check: Option<PostponedCertificateCheck>,
        dispatcher: Dispatcher,
    ) -> Option<Status> {
        let status = tokio::select! {
            () = self.context.cancelled.cancelled() => Some(Status::unavailable("the node is stopping")),
            received = self.receive(inbound, pending_check, dispatcher) => received.err().map(Status::from),
            () = self.answers.closed() => None,
            () = self.admission.cancelled() => None,
        };
        tracing::debug!(peer = %self.peer, lane = ?self.lane, "peer stream has ended");
        status
    }

    async fn receive(
        &self,
        mut inbound: Streaming<MuxMessage>,
        mut pending_check: Option<PostponedCertificateCheck>,
        dispatcher: Dispatcher,
    ) -> Result<(), HandshakeError> {
        while let Ok(Some(message)) = inbound.message().await {
            if let Some(check) = pending_check.take() {
                check.run().await?;
            }
            if let Some(clock) = message.clock {
                self.context.clocks.record_peer_clock(self.peer, Timestamp(clock.wall_ms));
            }
            for frame in message.frames {
                dispatcher.accept(frame).await;
            }
        }
        Ok(())
    }
}

/// Returns the answers in batches, until `ended` gives the final status. The connection's own task takes them from the
/// queue when it can send, so the answers that arrive meanwhile share the next message.
fn responses(
    mut answers: mpsc::Receiver<PeerFrame>,
    mut ended: oneshot::Receiver<Option<Status>>,
    lane: Lane,
    context: Arc<LinkContext>,
) -> BoxStream<'static, Result<MuxMessage, Status>> {
    let mut tick = interval(context.options.clock_interval);
    tick.set_missed_tick_behavior(MissedTickBehavior::Delay);
    let next = stream::poll_fn(move |cx| {
        if ended.is_terminated() {
            return Poll::Ready(None);
        }
        if let Poll::Ready(status) = Pin::new(&mut ended).poll(cx) {
            return Poll::Ready(status.ok().flatten().map(Err));
        }
        if lane == Lane::Control && tick.poll_tick(cx).is_ready() {
            return Poll::Ready(Some(Ok(clock_message(context.clocks.own()))));
        }
        match ready!(answers.poll_recv(cx)) {
            Some(first) => Poll::Ready(Some(Ok(pack(first, &mut answers, context.options.message_bytes, Some)))),
            // The stream's task is ending, and `ended` has the waker.
            None => Poll::Pending,
        }
    });
    next.boxed()
}
