//! Answers one HTTP request.

use std::sync::LazyLock;

use bytes::Bytes;
use conclave_edge::HttpService;
use conclave_edge::web::read_body;
use conclave_proto::methods::Repeat;
use conclave_types::limits::MAX_UNARY_BYTES;
use http::header::{self, HeaderValue};
use http::request::Parts;
use http::{Method, Request, Response, StatusCode};
use http_body_util::Full;
use tonic::body::Body;

use crate::json::write;
use crate::problem::Problem;
use crate::request::{self, LAST_EVENT_ID, Query};
use crate::routes::{ROUTES, Route};
use crate::{call, content, events, openapi};

/// Maximum size of a body: the largest gRPC request, with room for base64 and the names of fields.
pub const MAX_BODY_BYTES: usize = MAX_UNARY_BYTES / 2 * 3;
/// Time for which a browser may cache the answer to a preflight.
const PREFLIGHT_MAX_AGE_SECONDS: u32 = 24 * 60 * 60;

static OPENAPI: LazyLock<Bytes> = LazyLock::new(|| format!("{}\n", openapi::document(&ROUTES)).into());

/// The thing that a request's method and path ask for.
pub enum Target {
    Preflight,
    OpenApi,
    Call(&'static Route),
    Download(&'static Route),
    Upload(&'static Route),
    Unknown(Problem),
}

impl Target {
    pub fn of(request: &Request<Body>) -> Target {
        match (request.method(), request.uri().path()) {
            (&Method::OPTIONS, _) => Target::Preflight,
            (&Method::GET, openapi::PATH) => Target::OpenApi,
            (_, openapi::PATH) => Target::Unknown(Problem::method_not_allowed("GET")),
            (method, path) => match (method, content::route(&ROUTES, path)) {
                (&Method::DELETE, _) | (_, None) => {
                    ROUTES.find(method, path).map_or_else(Target::Unknown, Target::Call)
                }
                (&Method::GET | &Method::HEAD, Some(route)) => Target::Download(route),
                (&Method::PUT, Some(route)) => Target::Upload(route),
                _ => Target::Unknown(Problem::method_not_allowed("GET, HEAD, PUT, DELETE")),
            },
        }
    }

    /// Returns the name of the operation in metrics and traces.
    pub fn name(&self) -> &'static str {
        match self {
            Target::Preflight => "preflight",
            Target::OpenApi => "openapi",
            Target::Call(route) => route.method.name,
            Target::Download(_) => "DownloadFile",
            Target::Upload(_) => "UploadFile",
            Target::Unknown(_) => "unknown",
        }
    }
}

pub async fn answer(
    api: HttpService,
    connect: content::Connect,
    target: Target,
    request: Request<Body>,
) -> Response<Body> {
    let (head, mut body) = request.into_parts();
    let answer = match target {
        Target::Preflight => Ok(preflight(&head)),
        Target::OpenApi => Ok(json_response(OPENAPI.clone())),
        Target::Call(route) => call_method(api, route, &head, &mut body).await,
        Target::Download(route) | Target::Upload(route) => {
            Box::pin(content::answer(connect, route, &head, &mut body)).await
        }
        Target::Unknown(problem) => Err(problem),
    };
    // Discard an unread body, or the connection would be reset before the client has read the refusal. A client that
    // sent `Expect: 100-continue` holds its body back.
    if answer.is_err() && !head.headers.contains_key(header::EXPECT) {
        let _ = read_body(body, 0).await;
    }
    let mut response = answer.unwrap_or_else(Problem::into_response);
    let headers = response.headers_mut();
    // Any origin is allowed, because callers authenticate with a token and never with a cookie.
    headers.insert(header::ACCESS_CONTROL_ALLOW_ORIGIN, HeaderValue::from_static("*"));
    headers.insert(header::ACCESS_CONTROL_EXPOSE_HEADERS, HeaderValue::from_static("*"));
    headers.entry(header::CACHE_CONTROL).or_insert(HeaderValue::from_static("no-store"));
    response
}

async fn call_method(
    api: HttpService,
    route: &'static Route,
    head: &Parts,
    body: &mut Body,
) -> Result<Response<Body>, Problem> {
    let query = Query::parse(route, head.uri.query().unwrap_or_default())?;
    let message = async {
        let body = read_body(std::mem::take(body), MAX_BODY_BYTES).await?;
        Ok(request::message(route, head, &query, &body)?)
    };
    match call::start(api, route, request::call_headers(head, &query)?, message).await {
        Ok(responses) if route.is_stream() => Ok(events::stream(route, &query, responses)),
        Ok(responses) => {
            let mut json = Vec::new();
            write::append(&mut json, &responses.single().await?, query.values);
            json.push(b'\n');
            let mut response = json_response(json.into());
            if route.method.repeat == Repeat::Unsafe && head.headers.contains_key(request::IDEMPOTENCY_KEY) {
                response.headers_mut().insert("idempotency-key-ignored", HeaderValue::from_static("true"));
            }
            Ok(response)
        }
        // `EventSource` never reconnects after a status other than 200.
        Err(problem) if route.is_stream() && problem.is_temporary() && head.headers.contains_key(LAST_EVENT_ID) => {
            Ok(events::failed_stream(&problem))
        }
        Err(problem) => Err(problem),
    }
}

/// Allows every request, also on unknown paths, so that a page can read the real error.
fn preflight(head: &Parts) -> Response<Body> {
    let mut response = Response::new(Body::empty());
    *response.status_mut() = StatusCode::NO_CONTENT;
    let headers = response.headers_mut();
    headers.insert(header::ACCESS_CONTROL_ALLOW_METHODS, HeaderValue::from_static("GET, POST, PUT, PATCH, DELETE"));
    headers.insert(header::ACCESS_CONTROL_MAX_AGE, HeaderValue::from(PREFLIGHT_MAX_AGE_SECONDS));
    // The wildcard `*` would not cover `authorization`.
    if let Some(asked) = head.headers.get(header::ACCESS_CONTROL_REQUEST_HEADERS) {
        headers.insert(header::ACCESS_CONTROL_ALLOW_HEADERS, asked.clone());
    }
    response
}

pub fn json_response(json: Bytes) -> Response<Body> {
    let mut response = Response::new(Body::new(Full::new(json)));
    response.headers_mut().insert(header::CONTENT_TYPE, HeaderValue::from_static("application/json"));
    response
}
