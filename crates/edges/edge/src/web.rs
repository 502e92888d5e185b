//! Reads HTTP requests and builds HTTP responses. Each edge words its own errors, so the checks return a [`Refusal`].

mod body;
mod origin;
#[cfg(test)]
mod tests;

use std::convert::Infallible;

use axum::Router;
use bytes::Bytes;
use conclave_budget::Exceeded;
use conclave_proto::status::ApiError;
use futures::{Stream, StreamExt};
use http::header::{AUTHORIZATION, CACHE_CONTROL, CONTENT_TYPE, X_CONTENT_TYPE_OPTIONS};
use http::{HeaderMap, HeaderValue, Request, Response, StatusCode, Uri};
use http_body::Frame;
use http_body_util::{Full, StreamBody};
use serde_json::Value;
use tower::ServiceExt;
use tower::util::BoxCloneSyncService;

pub use body::{BODY_TIMEOUT, limit_body, read_body};
pub use origin::{base_url, check_origin, same_origin};

/// The body of the gateway's requests and responses. An axum handler can return a `Response<Body>`.
pub type Body = tonic::body::Body;
/// A service that a gateway can mount. It sees the whole path.
pub type HttpService = BoxCloneSyncService<Request<Body>, Response<Body>, Infallible>;
/// Builds an edge's response to a refusal.
pub type Refuse = fn(Refusal) -> Response<Body>;

/// The reason why a request was refused before it reached its handler.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum Refusal {
    #[error("the body is larger than {limit} bytes; send less")]
    TooLarge { limit: usize },
    #[error("the body must arrive within {} seconds", BODY_TIMEOUT.as_secs())]
    TooSlow,
    #[error("the body was cut off; send the request again")]
    CutOff,
    #[error("{}", ApiError::memory_used(.0).message)]
    NoMemory(Exceeded),
    #[error("the header Origin names another host; web pages may not call this one")]
    OtherOrigin,
}

impl Refusal {
    pub fn status(self) -> StatusCode {
        match self {
            Refusal::TooLarge { .. } => StatusCode::PAYLOAD_TOO_LARGE,
            Refusal::TooSlow | Refusal::CutOff => StatusCode::BAD_REQUEST,
            Refusal::NoMemory(_) => StatusCode::TOO_MANY_REQUESTS,
            Refusal::OtherOrigin => StatusCode::FORBIDDEN,
        }
    }
}

/// Turns a router into a service that a gateway can mount.
pub fn service(router: Router) -> HttpService {
    let convert = |response: axum::response::Response| response.map(Body::new);
    HttpService::new(router.into_service::<Body>().map_response(convert))
}

/// Builds a response that no browser takes for anything but text.
pub fn plain_text(text: String) -> Response<Body> {
    let mut response = Response::new(Body::new(text));
    let headers = response.headers_mut();
    headers.insert(CONTENT_TYPE, HeaderValue::from_static("text/plain"));
    headers.insert(X_CONTENT_TYPE_OPTIONS, HeaderValue::from_static("nosniff"));
    response
}

/// Builds a response with a JSON body.
pub fn json(status: StatusCode, value: &Value) -> Response<Body> {
    let mut response = Response::new(Body::new(Full::new(Bytes::from(value.to_string()))));
    *response.status_mut() = status;
    let headers = response.headers_mut();
    headers.insert(CONTENT_TYPE, HeaderValue::from_static("application/json"));
    headers.insert(CACHE_CONTROL, HeaderValue::from_static("no-store"));
    response
}

/// Builds a response of server-sent events. Each item of the stream is sent as it is.
pub fn event_stream(events: impl Stream<Item = Bytes> + Send + 'static) -> Response<Body> {
    let frames = events.map(|bytes| Ok::<_, Infallible>(Frame::data(bytes)));
    let mut response = Response::new(Body::new(StreamBody::new(frames)));
    let headers = response.headers_mut();
    headers.insert(CONTENT_TYPE, HeaderValue::from_static("text/event-stream"));
    // These two headers keep proxies from compressing or buffering the events.
    headers.insert(CACHE_CONTROL, HeaderValue::from_static("no-cache, no-transform"));
    headers.insert("x-accel-buffering", HeaderValue::from_static("no"));
    response
}

/// Encodes one server-sent event. `id` and `name` must have no line break; `data` may.
pub fn event(id: Option<&str>, name: Option<&str>, data: &str) -> Bytes {
    let lines = data.split("\r\n").flat_map(|line| line.split(['\r', '\n'])).map(|line| ("data", Some(line)));
    let mut text = String::new();
    for (field, value) in [("id", id), ("event", name)].into_iter().chain(lines) {
        if let Some(value) = value {
            text.extend([field, ": ", value, "\n"]);
        }
    }
    (text + "\n").into()
}

/// Returns the credential from the header `Authorization: Bearer CREDENTIAL`.
pub fn bearer(headers: &HeaderMap) -> Option<&str> {
    let (scheme, credential) = headers.get(AUTHORIZATION)?.to_str().ok()?.trim().split_once(' ')?;
    scheme.eq_ignore_ascii_case("bearer").then(|| credential.trim())
}

/// Copies the headers of the trace context. Unlike clones, the copies do not keep the connection's read buffer alive.
pub fn trace_context(headers: &HeaderMap) -> HeaderMap {
    let traced = headers.iter().filter(|(name, _)| matches!(name.as_str(), "traceparent" | "tracestate"));
    traced.filter_map(|(name, value)| Some((name.clone(), HeaderValue::from_bytes(value.as_bytes()).ok()?))).collect()
}

/// Returns the decoded value of the first query parameter with this name.
pub fn query(uri: &Uri, name: &str) -> Option<String> {
    form_urlencoded::parse(uri.query()?.as_bytes()).find(|(key, _)| key == name).map(|(_, value)| value.into_owned())
}
