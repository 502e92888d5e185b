//! Implements the server side of the WebSocket opening handshake (RFC 6455, section 4.2).

use std::time::Duration;

use conclave_budget::Footprint;
use http::header::{
    CONNECTION, HeaderMap, SEC_WEBSOCKET_ACCEPT, SEC_WEBSOCKET_KEY, SEC_WEBSOCKET_PROTOCOL, SEC_WEBSOCKET_VERSION,
    UPGRADE,
};
use http::{HeaderValue, Method, Request, Response, StatusCode};
use hyper::upgrade::OnUpgrade;
use hyper_util::rt::TokioIo;
use tokio_tungstenite::tungstenite::handshake::derive_accept_key;
use tokio_tungstenite::tungstenite::protocol::Role;
use tonic::body::Body;

use crate::Socket;

/// Timeout from the handshake response until the connection is upgraded.
const UPGRADE_TIMEOUT: Duration = Duration::from_secs(10);

/// The reason why a WebSocket handshake was rejected.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Refused {
    pub status: StatusCode,
    pub text: &'static str,
}

impl Refused {
    /// Returns a refusal with the status 400.
    pub fn bad(text: &'static str) -> Refused {
        Refused { status: StatusCode::BAD_REQUEST, text }
    }

    /// Builds the error response, with headers that name the supported protocol and version.
    pub fn into_response(self) -> Response<Body> {
        let text = bytes::Bytes::from_static(self.text.as_bytes());
        let mut response = Response::new(Body::new(http_body_util::Full::new(text)));
        *response.status_mut() = self.status;
        response.headers_mut().insert(UPGRADE, HeaderValue::from_static("websocket"));
        response.headers_mut().insert(SEC_WEBSOCKET_VERSION, HeaderValue::from_static("13"));
        response
    }
}

/// A connection that becomes a WebSocket once the response of [`accept`] has been sent.
pub struct Upgrade(OnUpgrade, Footprint);

impl Upgrade {
    /// The socket's buffers will count in the [current footprint](Footprint::current).
    pub fn of<B>(request: &mut Request<B>) -> Upgrade {
        Upgrade(hyper::upgrade::on(request), Footprint::current())
    }

    /// Waits for the connection, and returns its socket. Returns `None` if the client left before it received the
    /// response.
    pub async fn socket(self, max_message_bytes: usize) -> Option<Socket> {
        let connection = TokioIo::new(tokio::time::timeout(UPGRADE_TIMEOUT, self.0).await.ok()?.ok()?);
        Some(Socket::with_role(Role::Server, connection, max_message_bytes, self.1))
    }
}

/// Validates a handshake and returns its response. To select a subprotocol, add `sec-websocket-protocol` to it.
pub fn accept(method: &Method, headers: &HeaderMap) -> Result<Response<Body>, Refused> {
    if method != Method::GET || !holds(headers, UPGRADE, "websocket") {
        return Err(Refused { status: StatusCode::UPGRADE_REQUIRED, text: "this address is for WebSockets" });
    }
    if !holds(headers, CONNECTION, "upgrade") {
        return Err(Refused::bad("connection: upgrade is missing"));
    }
    if headers.get(SEC_WEBSOCKET_VERSION).is_none_or(|version| version != "13") {
        return Err(Refused::bad("sec-websocket-version must be 13"));
    }
    let key = headers.get(SEC_WEBSOCKET_KEY).ok_or(Refused::bad("sec-websocket-key is missing"))?;
    let accept = derive_accept_key(key.as_bytes());
    let mut response = Response::new(Body::empty());
    *response.status_mut() = StatusCode::SWITCHING_PROTOCOLS;
    let headers = response.headers_mut();
    headers.insert(UPGRADE, HeaderValue::from_static("websocket"));
    headers.insert(CONNECTION, HeaderValue::from_static("upgrade"));
    headers.insert(SEC_WEBSOCKET_ACCEPT, HeaderValue::try_from(accept).expect("base64 is a header value"));
    Ok(response)
}

/// Returns the subprotocols that the client offers.
pub fn offered_protocols(headers: &HeaderMap) -> impl Iterator<Item = &str> {
    values(headers, SEC_WEBSOCKET_PROTOCOL)
}

/// True if the comma-separated header `name` contains `wanted`, ignoring case.
fn holds(headers: &HeaderMap, name: http::HeaderName, wanted: &str) -> bool {
    values(headers, name).any(|value| value.eq_ignore_ascii_case(wanted))
}

fn values(headers: &HeaderMap, name: http::HeaderName) -> impl Iterator<Item = &str> {
    let texts = headers.get_all(name).into_iter().filter_map(|value| value.to_str().ok());
    texts.flat_map(|text| text.split(',')).map(str::trim)
}
