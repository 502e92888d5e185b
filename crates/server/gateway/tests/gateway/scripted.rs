//! A fake host that the test controls call by call and frame by frame.
//!
//! It accepts any gRPC method and hands each call to the test, which answers it.

use std::convert::Infallible;
use std::net::SocketAddr;

use bytes::{Buf, BufMut, Bytes, BytesMut};
use conclave_proto::envelope::STREAM_HEADER;
use conclave_proto::status::ApiError;
use http_body::Frame;
use http_body_util::{BodyExt, StreamBody};
use prost::Message;
use tokio::sync::mpsc;
use tokio_stream::wrappers::ReceiverStream;
use tokio_util::sync::{CancellationToken, DropGuard};
use tonic::Status;
use tonic::body::Body;
use tonic::transport::Server;
use tonic::transport::server::{TcpConnectInfo, TcpIncoming};

use crate::await_with_timeout;

pub struct ScriptedHost {
    pub address: String,
    calls: mpsc::Receiver<Call>,
    _stop: DropGuard,
}

/// One call that the gateway made to the fake host.
pub struct Call {
    pub path: String,
    /// The gateway's end of the connection.
    pub peer: Option<SocketAddr>,
    /// The id that the gateway assigned to the client's stream.
    pub stream: Option<String>,
    request: Body,
    received: BytesMut,
    response: mpsc::Sender<Result<Frame<Bytes>, Status>>,
}

impl ScriptedHost {
    pub async fn start() -> ScriptedHost {
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap().to_string();
        let stop = CancellationToken::new();
        let (seen, calls) = mpsc::channel(16);
        let service = tower::service_fn(move |request: http::Request<Body>| {
            let seen = seen.clone();
            async move {
                let (response, parts) = mpsc::channel(1);
                let path = request.uri().path().to_owned();
                if path.ends_with("/GetTime") {
                    // The gateway compares clocks in the background, which is no part of any script.
                    return Ok(Status::unimplemented("no clock").into_http());
                }
                let name = request.headers().get(STREAM_HEADER);
                let stream = name.map(|name| name.to_str().unwrap().to_owned());
                let peer = request.extensions().get::<TcpConnectInfo>().and_then(TcpConnectInfo::remote_addr);
                let request = request.into_body();
                let call = Call { path, peer, stream, request, received: BytesMut::new(), response };
                seen.send(call).await.expect("the test listens");
                let body = Body::new(StreamBody::new(ReceiverStream::new(parts)));
                let response = http::Response::builder().header("content-type", "application/grpc").body(body);
                Ok::<_, Infallible>(response.unwrap())
            }
        });
        let incoming = TcpIncoming::from(listener).with_nodelay(Some(true));
        let server = Server::builder().serve_with_incoming_shutdown(service, incoming, stop.clone().cancelled_owned());
        tokio::spawn(server);
        ScriptedHost { address, calls, _stop: stop.drop_guard() }
    }

    /// Waits for the gateway's next call.
    pub async fn call(&mut self) -> Call {
        await_with_timeout(self.calls.recv()).await.expect("the host serves")
    }

    /// True if the test has taken every call that has arrived.
    pub fn is_idle(&self) -> bool {
        self.calls.is_empty()
    }
}

impl Call {
    /// Reads the gateway's next request message.
    pub async fn read<M: Message + Default>(&mut self) -> M {
        await_with_timeout(async {
            loop {
                if let Some(length) = self.received.get(1..5) {
                    let length = u32::from_be_bytes(length.try_into().unwrap()) as usize;
                    if self.received.len() >= 5 + length {
                        self.received.advance(5);
                        return M::decode(self.received.split_to(length).freeze()).unwrap();
                    }
                }
                let frame = self.request.frame().await.expect("another message").unwrap();
                self.received.put(frame.into_data().expect("requests have no trailers"));
            }
        })
        .await
    }

    /// Sends a response message, and waits if the gateway applies backpressure.
    pub async fn send(&mut self, message: &impl Message) {
        self.send_bytes(framed(message)).await;
    }

    pub async fn send_bytes(&mut self, bytes: Bytes) {
        await_with_timeout(self.response.send(Ok(Frame::data(bytes)))).await.expect("the gateway reads");
    }

    /// Like [`Self::send_bytes`], but returns false if the gateway has dropped the call.
    pub async fn send_unless_left(&mut self, bytes: Bytes) -> bool {
        await_with_timeout(self.response.send(Ok(Frame::data(bytes)))).await.is_ok()
    }

    /// Ends the call with this status.
    pub async fn end(&mut self, status: Status) {
        let mut trailers = http::HeaderMap::new();
        status.add_header(&mut trailers).unwrap();
        await_with_timeout(self.response.send(Ok(Frame::trailers(trailers)))).await.expect("the gateway reads");
    }

    /// Aborts the call, as a crashed host would.
    pub async fn cut(&mut self) {
        await_with_timeout(self.response.send(Err(Status::internal("cut")))).await.expect("the gateway reads");
    }

    /// Ends the call with a not-leader error that names `leader`.
    pub async fn follow(&mut self, leader: &ScriptedHost) {
        self.end(ApiError::not_leader(Some(&leader.address), 2).into()).await;
    }

    /// Reads the request stream to its end. Returns true if it was closed cleanly, and false if it was reset.
    pub async fn ended(&mut self) -> bool {
        await_with_timeout(async {
            loop {
                match self.request.frame().await {
                    Some(Ok(_)) => {}
                    Some(Err(_)) => return false,
                    None => return true,
                }
            }
        })
        .await
    }

    /// Waits until the gateway has dropped the call.
    pub async fn left(&mut self) {
        await_with_timeout(self.response.closed()).await;
    }
}

/// Encodes a message with its gRPC prefix.
pub fn framed(message: &impl Message) -> Bytes {
    let mut bytes = BytesMut::new();
    bytes.put_u8(0);
    bytes.put_u32(message.encoded_len() as u32);
    message.encode(&mut bytes).unwrap();
    bytes.freeze()
}
