//! A scripted fake gateway. It hands each stream that a client opens to the test, which decides every response.

use conclave_proto::v1::client_frame::Body as Asked;
use conclave_proto::v1::messaging_service_server::{MessagingService, MessagingServiceServer};
use conclave_proto::v1::server_frame::Body;
use conclave_proto::v1::session_service_server::{SessionService, SessionServiceServer};
use conclave_proto::v1::{self, ClientFrame, ServerFrame};
use tokio::net::TcpListener;
use tokio::sync::mpsc;
use tokio::task::JoinHandle;
use tokio_stream::wrappers::ReceiverStream;
use tonic::codegen::BoxStream;
use tonic::transport::Server;
use tonic::transport::server::TcpIncoming;
use tonic::{Request, Response, Status, Streaming};

use super::await_with_timeout;

/// Number of session frames or stream responses that the test can send before the client reads them.
const SEND_BUFFER: usize = 16;
/// Number of streams that clients can open before the test accepts them.
const STREAMS: usize = 4;

pub struct Gateway {
    pub address: String,
    sessions: mpsc::Receiver<Attachment>,
    follows: mpsc::Receiver<Follow>,
    server: JoinHandle<()>,
}

/// The gateway's end of a session stream.
pub struct Attachment {
    frames: Streaming<ClientFrame>,
    replies: mpsc::Sender<Result<ServerFrame, Status>>,
}

/// The fake gateway's side of a `FollowMessages` stream: the client's request, and a sender for the responses.
pub struct Follow {
    pub request: v1::FollowMessagesRequest,
    pub elements: mpsc::Sender<Result<v1::FollowMessagesResponse, Status>>,
}

impl Gateway {
    pub async fn start() -> Gateway {
        let listener = TcpListener::bind("127.0.0.1:0").await.expect("a loopback port");
        let address = listener.local_addr().expect("a bound socket").to_string();
        let (sessions_in, sessions) = mpsc::channel(STREAMS);
        let (follows_in, follows) = mpsc::channel(STREAMS);
        let service = Service { sessions: sessions_in, follows: follows_in };
        let server = Server::builder()
            .add_service(SessionServiceServer::new(service.clone()))
            .add_service(MessagingServiceServer::new(service));
        let incoming = TcpIncoming::from(listener).with_nodelay(Some(true));
        let server = tokio::spawn(async move { server.serve_with_incoming(incoming).await.expect("serving") });
        Gateway { address, sessions, follows, server }
    }

    /// Accepts the next session stream that a client opens, and answers the client's Hello frame with a Welcome frame.
    pub async fn welcome(&mut self) -> Attachment {
        let mut attachment = await_with_timeout(self.sessions.recv()).await.expect("a stream");
        let hello = attachment.next().await;
        assert!(matches!(hello.body, Some(Asked::Hello(_))), "{hello:?}");
        attachment.say(0, 0, Body::Welcome(v1::Welcome::default())).await;
        attachment
    }

    pub async fn follow(&mut self) -> Follow {
        await_with_timeout(self.follows.recv()).await.expect("a stream")
    }
}

impl Drop for Gateway {
    fn drop(&mut self) {
        self.server.abort();
    }
}

impl Attachment {
    /// Returns the next frame that is not a ping, answering any pings.
    pub async fn next(&mut self) -> ClientFrame {
        loop {
            let frame = await_with_timeout(self.frames.message()).await.expect("a living stream").expect("a frame");
            if !matches!(frame.body, Some(Asked::Ping(_))) {
                return frame;
            }
            self.say(0, 0, Body::Pong(v1::Pong {})).await;
        }
    }

    /// Reads the next frame and asserts that it is a ping.
    pub async fn ping(&mut self) {
        let frame = await_with_timeout(self.frames.message()).await.expect("a living stream").expect("a frame");
        assert!(matches!(frame.body, Some(Asked::Ping(_))), "{frame:?}");
    }

    pub async fn say(&self, reply_to: u64, subscription: u64, body: Body) {
        self.send_frame_with_revision(reply_to, subscription, 0, body).await;
    }

    /// Sends one event with this revision on a subscription.
    pub async fn tell(&self, subscription: u64, revision: u64) {
        self.send_frame_with_revision(0, subscription, revision, Body::EventBatch(batch(revision))).await;
    }

    async fn send_frame_with_revision(&self, reply_to: u64, subscription: u64, revision: u64, body: Body) {
        let frame = ServerFrame { reply_to, revision, subscription, body: Some(body) };
        await_with_timeout(self.replies.send(Ok(frame))).await.expect("a living stream");
    }

    /// Ends the stream with UNAVAILABLE, like a gateway that shuts down.
    pub async fn end(self) {
        self.end_with(Status::unavailable("the gateway goes away")).await;
    }

    /// Ends the gateway's half of the stream and leaves the client's half open.
    pub async fn close(&mut self) {
        await_with_timeout(self.replies.send(Err(Status::unavailable("the gateway goes away"))))
            .await
            .expect("a living stream");
    }

    /// Reads and discards the client's frames until the client's half of the stream ends. Returns true if the client
    /// ended the stream cleanly, and false if the client reset it.
    pub async fn ended(&mut self) -> bool {
        loop {
            match await_with_timeout(self.frames.message()).await {
                Ok(Some(_)) => {}
                Ok(None) => return true,
                Err(_) => return false,
            }
        }
    }

    pub async fn end_with(self, status: Status) {
        await_with_timeout(self.replies.send(Err(status))).await.expect("a living stream");
    }
}

/// Builds a batch of one event with this revision.
pub fn batch(revision: u64) -> conclave_proto::events::EventBatch {
    conclave_proto::events::EventBatch::of(&[v1::Event { revision, ..Default::default() }])
}

#[derive(Clone)]
struct Service {
    sessions: mpsc::Sender<Attachment>,
    follows: mpsc::Sender<Follow>,
}

#[tonic::async_trait]
impl SessionService for Service {
    async fn get_limits(&self, _: Request<v1::GetLimitsRequest>) -> Result<Response<v1::GetLimitsResponse>, Status> {
        Ok(Response::new(conclave_proto::limits::told()))
    }

    async fn connect(
        &self,
        request: Request<Streaming<ClientFrame>>,
    ) -> Result<Response<BoxStream<ServerFrame>>, Status> {
        let (replies, said) = mpsc::channel(SEND_BUFFER);
        let attachment = Attachment { frames: request.into_inner(), replies };
        self.sessions.send(attachment).await.map_err(|_| Status::unavailable("the test is over"))?;
        Ok(Response::new(Box::pin(ReceiverStream::new(said))))
    }
}

#[tonic::async_trait]
impl MessagingService for Service {
    async fn follow_messages(
        &self,
        request: Request<v1::FollowMessagesRequest>,
    ) -> Result<Response<BoxStream<v1::FollowMessagesResponse>>, Status> {
        let (elements, said) = mpsc::channel(SEND_BUFFER);
        let follow = Follow { request: request.into_inner(), elements };
        self.follows.send(follow).await.map_err(|_| Status::unavailable("the test is over"))?;
        Ok(Response::new(Box::pin(ReceiverStream::new(said))))
    }

    async fn receive_ephemeral(
        &self,
        _: Request<v1::ReceiveEphemeralRequest>,
    ) -> Result<Response<BoxStream<v1::ReceiveEphemeralResponse>>, Status> {
        Err(Status::unimplemented("this gateway follows logs"))
    }

    async fn post_message(
        &self,
        _: Request<v1::PostMessageRequest>,
    ) -> Result<Response<v1::PostMessageResponse>, Status> {
        Err(Status::unimplemented("this gateway follows logs"))
    }

    async fn send_ephemeral(
        &self,
        _: Request<v1::SendEphemeralRequest>,
    ) -> Result<Response<v1::SendEphemeralResponse>, Status> {
        Err(Status::unimplemented("this gateway follows logs"))
    }
}
