//! A gRPC client that does not validate what it sends. Tests use it to send invalid tokens, malformed bytes and frames
//! in the wrong order.
//!
//! The regular client rejects most invalid input before sending it. The raw client lets tests check that the cluster
//! also rejects invalid input.

use anyhow::{Context, Result, bail, ensure};
use bytes::{Buf, BufMut, Bytes};
use conclave_client::ClientError;
use conclave_proto::v1::server_frame::Body as Reply;
use conclave_proto::v1::{ClientFrame, Hello, ServerFrame, Subscribe, Welcome, client_frame};
use futures::channel::mpsc;
use http::uri::PathAndQuery;
use prost::Message;
use tonic::client::Grpc;
use tonic::codec::{Codec, DecodeBuf, Decoder, EncodeBuf, Encoder};
use tonic::metadata::{BinaryMetadataValue, MetadataMap};
use tonic::transport::{Channel, Endpoint};
use tonic::{Request, Status, Streaming};

/// Maximum size of a response that a test reads.
const MAX_ANSWER_BYTES: usize = 40 << 20;
/// Capacity of the outgoing frame queue. The queue is larger than any flow-control window, so a test can enqueue all
/// its frames even if the cluster stops reading.
const FRAMES_WAITING: usize = 4_096;

/// A gRPC client that sends raw bytes over one connection. The `with_` methods return clients that share the
/// connection.
#[derive(Debug, Clone)]
pub struct RawClient {
    channel: Channel,
    metadata: MetadataMap,
}

impl RawClient {
    /// Connects to `host:port` or a URL, without a token.
    pub async fn connect(address: &str) -> Result<RawClient> {
        let url = if address.contains("://") { address.to_owned() } else { format!("http://{address}") };
        let channel = Endpoint::from_shared(url)?.connect().await?;
        Ok(RawClient { channel, metadata: MetadataMap::new() })
    }

    /// Returns a client on the same connection with this `authorization` header.
    pub fn with_authorization(&self, authorization: &str) -> Result<RawClient> {
        let mut metadata = MetadataMap::new();
        metadata.insert("authorization", authorization.parse().context("authorization")?);
        Ok(RawClient { channel: self.channel.clone(), metadata })
    }

    /// Returns a client on the same connection with this bearer token.
    pub fn with_token(&self, token: &str) -> Result<RawClient> {
        self.with_authorization(&format!("Bearer {token}"))
    }

    /// Returns a copy of this client with one more text header.
    pub fn with_text_header(&self, key: &'static str, value: &str) -> Result<RawClient> {
        let mut other = self.clone();
        other.metadata.insert(key, value.parse().with_context(|| format!("{key}: {value:?}"))?);
        Ok(other)
    }

    /// Returns a copy of this client with one more binary header, whose key must end in `-bin`.
    pub fn with_binary_header(&self, key: &'static str, value: &[u8]) -> RawClient {
        let mut other = self.clone();
        other.metadata.insert_bin(key, BinaryMetadataValue::from_bytes(value));
        other
    }

    /// Calls a unary method of the public API, named as `service/method`. A valid call has exactly one entry in
    /// `messages`; a test may pass any other number.
    pub async fn call(&self, method: &str, messages: Vec<Bytes>) -> Result<Bytes, Status> {
        let mut grpc = self.grpc().await?;
        let request = self.request(futures::stream::iter(messages));
        Ok(grpc.client_streaming(request, path(method)?, RawBytesCodec).await?.into_inner())
    }

    /// Calls a server-streaming method. Responses that the test does not read stay queued at the server.
    pub async fn stream(&self, method: &str, message: Bytes) -> Result<Streaming<Bytes>, Status> {
        let mut grpc = self.grpc().await?;
        let request = self.request(message);
        Ok(grpc.server_streaming(request, path(method)?, RawBytesCodec).await?.into_inner())
    }

    /// Calls any method, unary or streaming, and returns its first response.
    pub async fn first(&self, method: &str, messages: Vec<Bytes>) -> Result<Option<Bytes>, Status> {
        let mut grpc = self.grpc().await?;
        let request = self.request(futures::stream::iter(messages));
        grpc.streaming(request, path(method)?, RawBytesCodec).await?.into_inner().message().await
    }

    /// Opens a `SessionService/Connect` stream without sending Hello or any other frame.
    pub async fn open(&self) -> Result<RawSession, Status> {
        let mut grpc = self.grpc().await?;
        let (frames, outgoing) = mpsc::channel(FRAMES_WAITING);
        let replies = grpc.streaming(self.request(outgoing), path("SessionService/Connect")?, RawBytesCodec).await?;
        Ok(RawSession { frames, replies: replies.into_inner() })
    }

    /// Opens a session stream, sends `hello` and waits for the Welcome. `hello` may start a new session or resume one.
    pub async fn attach(&self, hello: Hello) -> Result<(RawSession, Welcome), Status> {
        let mut session = self.open().await?;
        session.send(&ClientFrame { body: Some(client_frame::Body::Hello(hello)), ..Default::default() });
        match session.next().await?.and_then(|frame| frame.body) {
            Some(Reply::Welcome(welcome)) => Ok((session, welcome)),
            other => Err(Status::internal(format!("the first frame is {other:?}"))),
        }
    }

    async fn grpc(&self) -> Result<Grpc<Channel>, Status> {
        let mut grpc = Grpc::new(self.channel.clone()).max_decoding_message_size(MAX_ANSWER_BYTES);
        grpc.ready().await.map_err(|error| Status::unavailable(error.to_string()))?;
        Ok(grpc)
    }

    fn request<M>(&self, message: M) -> Request<M> {
        Request::from_parts(self.metadata.clone(), Default::default(), message)
    }
}

fn path(method: &str) -> Result<PathAndQuery, Status> {
    format!("/conclave.v1.{method}").parse().map_err(|_| Status::invalid_argument("not a path"))
}

/// A session stream on which a test sends and reads individual frames.
#[derive(Debug)]
pub struct RawSession {
    frames: mpsc::Sender<Bytes>,
    replies: Streaming<Bytes>,
}

impl RawSession {
    pub fn send(&mut self, frame: &ClientFrame) {
        self.send_bytes(frame.encode_to_vec());
    }

    /// Sends raw bytes as a frame. The frame is discarded if the stream has ended.
    pub fn send_bytes(&mut self, frame: impl Into<Bytes>) {
        let sent = self.frames.try_send(frame.into());
        assert!(sent.is_ok() || self.frames.is_closed(), "more than {FRAMES_WAITING} frames wait");
    }

    /// Sends a subscribe request with the given subscription id.
    pub fn subscribe(&mut self, sequence: u64, subscription: u64, subscribe: Subscribe) {
        let body = Some(client_frame::Body::Subscribe(subscribe));
        self.send(&ClientFrame { sequence, subscription, body, ..Default::default() });
    }

    /// Sends a request with the given sequence number.
    pub fn ask(&mut self, sequence: u64, body: client_frame::Body) {
        self.send(&ClientFrame { sequence, body: Some(body), ..Default::default() });
    }

    /// Closes the sending side of the stream.
    pub fn finish(&mut self) {
        self.frames.close_channel();
    }

    /// Returns the next frame, or `None` if the stream ended with status OK.
    pub async fn next(&mut self) -> Result<Option<ServerFrame>, Status> {
        match self.replies.message().await? {
            Some(frame) => Ok(Some(ServerFrame::decode(frame).map_err(|error| Status::internal(error.to_string()))?)),
            None => Ok(None),
        }
    }

    /// Reads the next frame, which must be the reply to `sequence`.
    pub async fn reply(&mut self, sequence: u64) -> Result<Result<Reply, ClientError>> {
        let frame = self.next().await?.context("the stream ended instead of a reply")?;
        reply_from_frame(frame, sequence)
    }

    /// Skips subscription events and reads the next frame, which must be the reply to `sequence`.
    pub async fn read_reply_skipping_events(&mut self, sequence: u64) -> Result<Result<Reply, ClientError>> {
        loop {
            let frame = self.next().await?.context("the stream ended instead of a reply")?;
            if frame.subscription > 0 && frame.reply_to == 0 {
                continue;
            }
            return reply_from_frame(frame, sequence);
        }
    }

    /// Reads to the end of the stream and returns its status, which must be an error.
    pub async fn refusal(&mut self) -> Result<ClientError> {
        loop {
            match self.next().await {
                Ok(Some(_)) => {}
                Ok(None) => bail!("the stream ended well"),
                Err(status) => return Ok(status.into()),
            }
        }
    }
}

fn reply_from_frame(frame: ServerFrame, sequence: u64) -> Result<Result<Reply, ClientError>> {
    ensure!(frame.reply_to == sequence, "reply to {} instead of {sequence}: {frame:?}", frame.reply_to);
    match frame.body.context("a reply without a body")? {
        Reply::Status(status) => Ok(Err(status.into())),
        body => Ok(Ok(body)),
    }
}

/// A gRPC codec that passes messages through as raw bytes.
#[derive(Debug, Clone, Copy, Default)]
struct RawBytesCodec;

impl Codec for RawBytesCodec {
    type Encode = Bytes;
    type Decode = Bytes;
    type Encoder = RawBytesCodec;
    type Decoder = RawBytesCodec;

    fn encoder(&mut self) -> RawBytesCodec {
        RawBytesCodec
    }

    fn decoder(&mut self) -> RawBytesCodec {
        RawBytesCodec
    }
}

impl Encoder for RawBytesCodec {
    type Item = Bytes;
    type Error = Status;

    fn encode(&mut self, message: Bytes, into: &mut EncodeBuf<'_>) -> Result<(), Status> {
        into.reserve(message.len());
        into.put(message);
        Ok(())
    }
}

impl Decoder for RawBytesCodec {
    type Item = Bytes;
    type Error = Status;

    fn decode(&mut self, from: &mut DecodeBuf<'_>) -> Result<Option<Bytes>, Status> {
        Ok(Some(from.copy_to_bytes(from.remaining())))
    }
}
