//! The server side of the peer transport: accepts peers' streams and passes their calls to the handler.

mod dispatch;

use std::sync::Arc;

use conclave_network::Caller;
use conclave_proto::internal::v1::{
    MuxMessage, PeerFrame, PeerHello,
    peer_service_server::{PeerService, PeerServiceServer},
};
use conclave_raft::{Lane, PeerHandler};
use conclave_types::{NodeUuid, Timestamp};
use tokio::sync::mpsc;
use tokio::task::yield_now;
use tokio::time::{MissedTickBehavior, interval, timeout};
use tokio_stream::wrappers::ReceiverStream;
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
    type MuxStream = ReceiverStream<Result<MuxMessage, Status>>;

    async fn mux(&self, request: Request<Streaming<MuxMessage>>) -> Result<Response<Self::MuxStream>, Status> {
        if self.context.cancelled.is_cancelled() {
            return Err(Status::unavailable("the transport has stopped"));
        }
        let caller = request.extensions().get::<Caller>().cloned().unwrap_or(Caller::Anonymous);
        let mut inbound = request.into_inner();
        let (peer, lane, answer, admission, pending_check) = self.greet(&mut inbound, caller).await?;
        // A capacity of 1 batches the frames: while one gRPC message waits to be sent, new frames accumulate for the
        // next message.
        let (outbound, messages) = mpsc::channel(1);
        let hello = hello_message(answer, self.context.clocks.own());
        outbound.try_send(Ok(hello)).map_err(|_| Status::internal("a new stream has no room"))?;

        let (answers, waiting) = mpsc::channel(ANSWER_QUEUE);
        let dispatcher = Dispatcher::new(self.handler.clone(), lane, answers, self.tasks.clone(), self.context.clone());
        let stream = PeerStream { peer, lane, admission, context: self.context.clone(), outbound };
        self.tasks.spawn(stream.serve(inbound, pending_check, dispatcher, waiting));
        Ok(Response::new(ReceiverStream::new(messages)))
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
    outbound: mpsc::Sender<Result<MuxMessage, Status>>,
}

impl PeerStream {
    async fn serve(
        self,
        inbound: Streaming<MuxMessage>,
        pending_check: Option<PostponedCertificateCheck>,
        dispatcher: Dispatcher,
        answers: mpsc::Receiver<PeerFrame>,
    ) {
        tokio::select! {
            () = self.context.cancelled.cancelled() => {
                // Try to tell the peer why the stream ends. If the outbound channel is full or closed, the status is
                // dropped.
                let _ = self.outbound.try_send(Err(Status::unavailable("the node is stopping")));
            }
            received = self.receive(inbound, pending_check, dispatcher) => if let Err(refusal) = received {
                let _ = self.outbound.try_send(Err(refusal.into()));
            },
            () = self.answer(answers) => {}
            () = self.admission.cancelled() => {}
        }
        tracing::debug!(peer = %self.peer, lane = ?self.lane, "peer stream has ended");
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

    async fn answer(&self, mut answers: mpsc::Receiver<PeerFrame>) {
        let mut tick = interval(self.context.options.clock_interval);
        tick.set_missed_tick_behavior(MissedTickBehavior::Delay);
        loop {
            let Ok(room) = self.outbound.reserve().await else { return };
            tokio::select! {
                first = answers.recv() => {
                    let Some(first) = first else { return };
                    // One sync completes the appends of many groups. Let their answers share a message.
                    yield_now().await;
                    room.send(Ok(pack(first, &mut answers, self.context.options.message_bytes, Some)));
                }
                _ = tick.tick(), if self.lane == Lane::Control => {
                    room.send(Ok(clock_message(self.context.clocks.own())));
                }
            }
        }
    }
}
