//! Passes a request to a service over HTTP/1.1, and its answer or WebSocket back.

use conclave_edge::containers::Connection;
use conclave_edge::outgoing::OutgoingError;
use conclave_edge::{Body, refusal, web};
use http::header::{AUTHORIZATION, CONNECTION, COOKIE, HOST, UPGRADE};
use http::{HeaderMap, HeaderName, HeaderValue, Request, Response, StatusCode};
use hyper::body::Incoming;
use hyper::client::conn::http1::SendRequest;
use hyper::upgrade::OnUpgrade;
use hyper_util::rt::TokioIo;

use super::failure::{Failure, Result};
use super::login;
use super::visit::{OPERATION, Visit};
use crate::domains::authority;

/// Maximum size of a request's body for an external service. Bodies for containers are streamed, and have no limit.
const MAX_EXTERNAL_BODY_BYTES: usize = 16 << 20;
/// Headers that concern only one connection.
const HOP_HEADERS: [&str; 8] = [
    "connection",
    "expect",
    "keep-alive",
    "proxy-authorization",
    "proxy-connection",
    "te",
    "transfer-encoding",
    "upgrade",
];
/// Headers that name the verified caller to the service.
const CALLER_HEADERS: [&str; 2] = ["x-conclave-participant", "x-meshagent-user"];

/// The header with the `api` grant of the caller's token.
const SCOPE_HEADER: &str = "x-meshagent-api-scope";
const MAX_SCOPE_BYTES: usize = 4 << 10;

/// Builds the request for the service at `base`, which is empty for a container. Takes `prefix` off the path.
pub fn request(visit: &Visit, base: &str, prefix: &str, body: Body) -> Result<Request<Body>> {
    let mut path = visit.head.uri.path();
    for _ in prefix.split('/').filter(|segment| !segment.is_empty()) {
        let rest = path.trim_start_matches('/');
        path = rest.find('/').map_or("/", |end| &rest[end..]);
    }
    // The annotations of endpoints were looked up for the normalized path, so the service must get that path.
    let expected = crate::rules::below(&visit.path, prefix);
    let is_checked = crate::rules::normalize(path).is_some_and(|path| Some(path.trim_end_matches('/')) == expected);
    let query = visit.head.uri.query().map(|query| format!("?{query}")).unwrap_or_default();
    let account = visit.account.clone();
    let body = Body::new(http_body_util::BodyExt::inspect_frame(body, move |frame| {
        account.received(frame.data_ref().map_or(0, bytes::Bytes::len))
    }));
    let request = Request::builder().method(&visit.head.method).uri(format!("{base}{path}{query}")).body(body);
    let invalid = || Failure::new(StatusCode::BAD_REQUEST, "the path cannot be passed on");
    let mut request = request.ok().filter(|_| is_checked).ok_or_else(invalid)?;
    *request.headers_mut() = request_headers(visit);
    if is_websocket(&visit.head.headers) {
        visit.account.connect(OPERATION).map_err(refusal)?;
        add_upgrade(request.headers_mut());
    }
    Ok(request)
}

pub async fn handshake(connection: Box<dyn Connection>) -> Result<SendRequest<Body>> {
    let (sender, driver) = hyper::client::conn::http1::handshake(TokioIo::new(connection)).await.map_err(broken)?;
    // The task ends with an upgrade, or once the sender and the last answer are dropped.
    tokio::spawn(driver.with_upgrades());
    Ok(sender)
}

pub async fn send_outside(visit: &Visit, request: Request<Body>) -> Result<Response<Incoming>> {
    Box::pin(visit.shared.edge.require_effects()).await?;
    let (mut head, body) = request.into_parts();
    head.headers.remove(HOST);
    let body = web::read_body(body, MAX_EXTERNAL_BODY_BYTES).await?;
    Box::pin(visit.shared.edge.outgoing().open(Request::from_parts(head, body))).await.map_err(|error| match error {
        OutgoingError::AddressRefused { .. } => {
            Failure::new(StatusCode::BAD_GATEWAY, "the setting gateway.outgoing_allow excludes the service's address")
        }
        _ => broken(error),
    })
}

pub fn respond(mut visit: Box<Visit>, mut answer: Response<Incoming>) -> Result<Response<Body>> {
    let mut response = Response::new(Body::empty());
    *response.status_mut() = answer.status();
    *response.headers_mut() = end_to_end(answer.headers());
    if answer.status() != StatusCode::SWITCHING_PROTOCOLS {
        return Ok(visit.stream(response.map(|_| Body::new(answer.into_body()))));
    }
    // A WebSocket may never end, so it does not hold up an update.
    visit.request_mark = None;
    let client = visit.head.extensions.remove::<OnUpgrade>().filter(|_| is_websocket(&visit.head.headers));
    tokio::spawn(tunnel(visit, client.ok_or_else(|| broken(()))?, hyper::upgrade::on(&mut answer)));
    add_upgrade(response.headers_mut());
    Ok(response)
}

/// Copies bytes in both directions, so subprotocols and extensions are up to the two ends.
async fn tunnel(visit: Box<Visit>, client: OnUpgrade, service: OnUpgrade) {
    let copy = async {
        let Ok((client, service)) = tokio::try_join!(client, service) else { return };
        let (from_client, mut to_client) = tokio::io::split(TokioIo::new(client));
        let mut from_client =
            tokio_util::io::InspectReader::new(from_client, |bytes| visit.account.received(bytes.len()));
        let (from_service, mut to_service) = tokio::io::split(TokioIo::new(service));
        let mut from_service =
            tokio_util::io::InspectReader::new(from_service, |bytes| visit.account.sent(bytes.len()));
        tokio::select! {
            _ = tokio::io::copy(&mut from_client, &mut to_service) => {}
            _ = tokio::io::copy(&mut from_service, &mut to_client) => {}
        }
    };
    tokio::select! {
        () = copy => {}
        () = visit.interrupted() => {}
    }
}

fn request_headers(visit: &Visit) -> HeaderMap {
    let head = &visit.head;
    let mut headers = end_to_end(&head.headers);
    // Some servers read an underscore as a hyphen.
    let is_reserved = |name: &str| CALLER_HEADERS.contains(&name) || name == SCOPE_HEADER;
    for name in head.headers.keys().filter(|name| is_reserved(&name.as_str().replace('_', "-"))) {
        headers.remove(name);
    }
    headers.remove(COOKIE);
    if visit.caller.is_some() && !visit.has_login {
        // The credential may allow far more than the service should be able to do.
        headers.remove(AUTHORIZATION);
    }
    let mut set = |name: &'static str, value: &[u8]| {
        if let Ok(value) = HeaderValue::from_bytes(value) {
            headers.insert(name, value);
        }
    };
    if let Some(caller) = &visit.caller {
        CALLER_HEADERS.into_iter().for_each(|name| set(name, caller.name.as_bytes()));
        let claims = caller.token_claims().unwrap_or_default();
        let api = claims["grants"].as_array().into_iter().flatten().find(|grant| grant["name"] == "api");
        // Many servers refuse a request with more than 8 KiB of headers.
        if let Some(scope) =
            Some(api.map_or("{}".into(), |api| api["scope"].to_string())).filter(|text| text.len() <= MAX_SCOPE_BYTES)
        {
            set(SCOPE_HEADER, scope.as_bytes());
        }
    }
    let host = authority(&head.uri, &head.headers).unwrap_or_default();
    set("host", host.as_bytes());
    set("x-forwarded-host", host.as_bytes());
    let origin = web::base_url(head, visit.shared.edge.tls());
    set("x-forwarded-proto", origin.split(':').next().unwrap_or_default().as_bytes());
    // HTTP/2 may split the cookies, which HTTP/1.1 wants in one header.
    let cookies = login::cookies::of_service(&head.headers);
    if !cookies.is_empty() {
        set("cookie", &cookies.join(&b"; "[..]));
    }
    headers
}

fn end_to_end(headers: &HeaderMap) -> HeaderMap {
    let mut kept = headers.clone();
    let named = headers.get_all(CONNECTION).iter().flat_map(|value| value.to_str().unwrap_or_default().split(','));
    for name in named.chain(HOP_HEADERS).filter_map(|name| name.trim().parse::<HeaderName>().ok()) {
        kept.remove(name);
    }
    if headers.contains_key("transfer-encoding") {
        kept.remove("content-length");
    }
    kept
}

fn is_websocket(headers: &HeaderMap) -> bool {
    headers.get(UPGRADE).is_some_and(|protocol| protocol.as_bytes().eq_ignore_ascii_case(b"websocket"))
}

fn add_upgrade(headers: &mut HeaderMap) {
    headers.insert(CONNECTION, HeaderValue::from_static("upgrade"));
    headers.insert(UPGRADE, HeaderValue::from_static("websocket"));
}

/// Omits the cause, which may name addresses that a visitor must not learn.
pub fn broken<E>(_: E) -> Failure {
    Failure::new(StatusCode::BAD_GATEWAY, "the service cannot be reached, or gave no valid answer")
}
