//! Finds the address under which a client reached the gateway, and refuses web pages of other origins.

use axum::Router;
use axum::extract::Request;
use axum::middleware::{Next, from_fn};
use axum::response::IntoResponse;
use http::Uri;
use http::header::{HOST, ORIGIN};
use http::request::Parts;
use http::uri::Authority;

use super::{Refusal, Refuse};

/// Length of the longest DNS name with a port.
const MAX_AUTHORITY_BYTES: usize = 259;

/// Adds a layer that applies [`check_origin`] to each request.
pub fn same_origin(router: Router, refuse: Refuse) -> Router {
    router.layer(from_fn(move |request: Request, next: Next| async move {
        let (head, body) = request.into_parts();
        match check_origin(&head) {
            Ok(()) => next.run(Request::from_parts(head, body)).await,
            Err(refusal) => refuse(refusal).into_response(),
        }
    }))
}

/// Refuses a cross-origin request, that is, one whose `Origin` header names another host or port.
pub fn check_origin(request: &Parts) -> Result<(), Refusal> {
    let Some(origin) = request.headers.get(ORIGIN) else { return Ok(()) };
    let origin = Uri::try_from(origin.as_bytes()).ok();
    match (origin, validated_host_and_port(request)) {
        (Some(origin), Some(own)) if origin_matches_host_and_port(&origin, &own) => Ok(()),
        _ => Err(Refusal::OtherOrigin),
    }
}

fn origin_matches_host_and_port(origin: &Uri, own: &Authority) -> bool {
    let default_port = match origin.scheme_str() {
        Some("http") => 80,
        Some("https") => 443,
        _ => return false,
    };
    origin.host().is_some_and(|host| host.eq_ignore_ascii_case(own.host()))
        && origin.port_u16().unwrap_or(default_port) == own.port_u16().unwrap_or(default_port)
}

/// Returns the address under which the client reached this gateway, such as `https://host:port`.
pub fn base_url(request: &Parts, tls: bool) -> String {
    // Each proxy appends a value to the header, so the first value is the scheme that the client used.
    let forwarded = request.headers.get("x-forwarded-proto").and_then(|value| value.to_str().ok()?.split(',').next());
    let secure = tls || forwarded.is_some_and(|scheme| scheme.trim().eq_ignore_ascii_case("https"));
    let authority = validated_host_and_port(request);
    format!("{}://{}", if secure { "https" } else { "http" }, authority.as_ref().map_or("localhost", Authority::as_str))
}

/// Returns the host and port to which the request was addressed. Returns `None` unless they are safe to show in a web
/// page or a shell command.
fn validated_host_and_port(request: &Parts) -> Option<Authority> {
    let authority = match request.uri.authority() {
        Some(authority) => authority.clone(),
        None => Authority::try_from(request.headers.get(HOST)?.as_bytes()).ok()?,
    };
    let is_plain = |byte: u8| byte.is_ascii_alphanumeric() || b".-_:[]".contains(&byte);
    (authority.as_str().len() <= MAX_AUTHORITY_BYTES && authority.as_str().bytes().all(is_plain)).then_some(authority)
}
