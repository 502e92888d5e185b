//! Carries one gRPC call over a WebSocket. Browsers need this for sessions, because `fetch` cannot stream in both
//! directions, and for streams, because HTTP/1 gives them only six connections.
//!
//! ```text
//! client:  header lines │ pieces of the request body …  │ an empty message
//! gateway:                pieces of the response body … │ trailers, as in gRPC-Web │ close
//! ```
//!
//! The call passes the same load shedding and authentication as any other. Every origin is allowed, because the
//! credential is in the first message and never in a cookie.

use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use conclave_budget::Footprint;
use conclave_proto::methods::{Kind, Method};
use conclave_proto::status::ApiError;
use conclave_websocket::{Gone, PING_INTERVAL, ReadError, Refused, Socket, Upgrade};
use http::{HeaderMap, HeaderName, HeaderValue, Request, Response, StatusCode, Uri};
use tokio::sync::mpsc;
use tokio::time::{Instant, sleep, timeout, timeout_at};
use tonic::body::Body;
use tower::ServiceExt;

use crate::core::Core;
use crate::frames::prefixed;
use crate::mounts::HttpService;
use crate::wire::{self, Part, Read};

/// Maximum size of a client's WebSocket message. A larger gRPC message arrives in several pieces.
const MAX_PIECE_BYTES: usize = 64 << 10;
const MAX_HEADERS: usize = 32;
/// Time within which the client must send its headers.
const HEADERS_TIMEOUT: Duration = Duration::from_secs(10);
/// Time for the end of a session to reach its host, if the client closes the socket without waiting, as a tab does.
const LEAVE_TIMEOUT: Duration = Duration::from_secs(1);
/// First byte of the trailers in a gRPC-Web body.
const TRAILERS_FLAG: u8 = 0x80;
// Close codes of RFC 6455.
const NORMAL: u16 = 1000;
const GOING_AWAY: u16 = 1001;
const UNSUPPORTED_DATA: u16 = 1003;
const POLICY_VIOLATION: u16 = 1008;
const TOO_LARGE: u16 = 1009;

/// Returns the method that a path such as `/socket/conclave.v1.SessionService/Connect` names.
pub fn method_at(path: &str) -> Option<&'static Method> {
    Method::by_path(path.strip_prefix("/socket")?)
}

/// Answers the handshake, and serves the call in a task that the gateway owns.
pub fn accept(
    core: &Arc<Core>,
    api: HttpService,
    method: &'static Method,
    mut request: Request<Body>,
) -> Response<Body> {
    if core.sockets.len() >= core.places.max_sockets() {
        let text = "the gateway holds as many sockets as it may";
        return Refused { status: StatusCode::SERVICE_UNAVAILABLE, text }.into_response();
    }
    let answer = match conclave_websocket::accept(request.method(), request.headers()) {
        Ok(answer) => answer,
        Err(refused) => return refused.into_response(),
    };
    let (upgrade, serving) = (Upgrade::of(&mut request), core.clone());
    core.sockets.spawn(conclave_network::Peer::current().scope(Footprint::current().scope(async move {
        let Some(socket) = upgrade.socket(MAX_PIECE_BYTES).await else { return };
        match serve(&serving, api, method, &socket).await {
            Ok(()) => socket.close(NORMAL, "").await,
            Err(Abort::Close(code, reason)) => socket.close(code, reason).await,
            Err(Abort::Gone) => {}
        }
    })));
    answer
}

/// The reason why a call ends without trailers.
enum Abort {
    Gone,
    Close(u16, &'static str),
}

impl From<ReadError> for Abort {
    fn from(error: ReadError) -> Abort {
        match error {
            ReadError::Gone => Abort::Gone,
            ReadError::Text => Abort::Close(UNSUPPORTED_DATA, "send binary messages"),
            ReadError::TooLarge { .. } => Abort::Close(TOO_LARGE, "split the body into messages of at most 64 KiB"),
        }
    }
}

async fn serve(core: &Core, api: HttpService, method: &'static Method, socket: &Socket) -> Result<(), Abort> {
    let first = tokio::select! {
        first = timeout(HEADERS_TIMEOUT, socket.read()) => first,
        () = core.closing.cancelled() => return Err(Abort::Close(GOING_AWAY, "the gateway is shutting down")),
    };
    let first = first.map_err(|_| Abort::Close(POLICY_VIOLATION, "send the headers within 10 seconds"))??;
    let rule = "the first message must be at most 32 lines of the form `name: value`";
    let (parts, body) = wire::written();
    let mut request = Request::new(body);
    *request.headers_mut() = parse_headers(&first).ok_or(Abort::Close(POLICY_VIOLATION, rule))?;
    *request.method_mut() = http::Method::POST;
    *request.uri_mut() = Uri::from_static(method.path);
    tokio::select! {
        abort = forward_request(socket, method, parts) => Err(abort),
        sent = forward_response(socket, api, request) => sent.map_err(|Gone| Abort::Gone),
    }
}

fn parse_headers(message: &[u8]) -> Option<HeaderMap> {
    let mut headers = HeaderMap::new();
    for line in std::str::from_utf8(message).ok()?.lines().filter(|line| !line.is_empty()) {
        let (name, value) = line.split_once(':').filter(|_| headers.len() < MAX_HEADERS)?;
        headers.append(HeaderName::try_from(name).ok()?, HeaderValue::try_from(value.trim()).ok()?);
    }
    Some(headers)
}

/// Reads until the socket fails. It reads on after the request's end, to see pongs and the client's departure.
async fn forward_request(socket: &Socket, method: &Method, parts: mpsc::Sender<Part>) -> Abort {
    let mut is_ended = false;
    loop {
        match socket.read().await {
            Ok(_) if is_ended => return Abort::Close(POLICY_VIOLATION, "the request has already ended"),
            Ok(piece) => {
                is_ended = piece.is_empty();
                // Sending fails if the call has ended. Its response says why.
                let _ = parts.send(if is_ended { Part::End } else { Part::Data(piece) }).await;
            }
            Err(ReadError::Gone) if is_ended && method.kind == Kind::Session => {
                sleep(LEAVE_TIMEOUT).await;
                return Abort::Gone;
            }
            Err(error) => return error.into(),
        }
    }
}

async fn forward_response(socket: &Socket, api: HttpService, request: Request<Body>) -> Result<(), Gone> {
    let mut next_ping = Instant::now() + PING_INTERVAL;
    let Ok(response) = with_pings(socket, &mut next_ping, api.oneshot(request)).await?;
    let (head, mut body) = response.into_parts();
    let trailers = loop {
        match with_pings(socket, &mut next_ping, wire::read(&mut body)).await? {
            Read::Data(piece) => socket.write([piece]).await?,
            // A refused call has its status in the headers.
            Read::End(trailers) => break trailers.unwrap_or(head.headers),
            Read::Broken => break wire::trailers(&ApiError::draining().into()),
        }
    };
    socket.write([encode_trailers(&trailers)]).await
}

/// Waits for `work`, and sends the pings that fall due. A client that only reads proves by its pongs that it is alive.
async fn with_pings<T>(socket: &Socket, next_ping: &mut Instant, work: impl Future<Output = T>) -> Result<T, Gone> {
    let mut work = pin!(work);
    loop {
        if Instant::now() >= *next_ping {
            socket.ping().await?;
            *next_ping = Instant::now() + PING_INTERVAL;
        }
        if let Ok(done) = timeout_at(*next_ping, &mut work).await {
            return Ok(done);
        }
    }
}

fn encode_trailers(trailers: &HeaderMap) -> Bytes {
    let mut lines = Vec::new();
    for (name, value) in trailers {
        lines.extend_from_slice(name.as_str().as_bytes());
        lines.push(b':');
        lines.extend_from_slice(value.as_bytes());
        lines.extend_from_slice(b"\r\n");
    }
    let mut message = prefixed(&lines).to_vec();
    message[0] = TRAILERS_FLAG;
    message.into()
}
