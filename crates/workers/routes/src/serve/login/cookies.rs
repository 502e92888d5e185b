//! Reads and sets the gateway's cookies on a route, and keeps them from the service.

use std::time::Duration;

use conclave_edge::{Body, web};
use http::header::{COOKIE, SET_COOKIE};
use http::{HeaderMap, HeaderValue, Response};

use crate::serve::visit::Visit;

pub const LOGIN: &str = "conclave-login";
/// Ties the return from a provider to the browser that went there.
pub const ATTEMPT: &str = "conclave-login-attempt";
/// Browsers let no other host set a cookie with this prefix.
const SECURE_PREFIX: &str = "__Host-";

pub fn get(visit: &Visit, name: &str) -> Option<String> {
    let start = format!("{}{name}=", if is_secure(visit) { SECURE_PREFIX } else { "" });
    all(&visit.head.headers).find_map(|cookie| str::from_utf8(cookie).ok()?.strip_prefix(&start)).map(String::from)
}

pub fn set(visit: &Visit, mut response: Response<Body>, name: &str, value: &str, lifetime: Duration) -> Response<Body> {
    let cookie = format!("{name}={value}; Path=/; Max-Age={}; HttpOnly; SameSite=Lax", lifetime.as_secs());
    let cookie = if is_secure(visit) { format!("{SECURE_PREFIX}{cookie}; Secure") } else { cookie };
    response.headers_mut().extend(HeaderValue::try_from(cookie).map(|cookie| (SET_COOKIE, cookie)));
    response
}

pub fn of_service(headers: &HeaderMap) -> Vec<&[u8]> {
    let is_own =
        |cookie: &[u8]| cookie.strip_prefix(SECURE_PREFIX.as_bytes()).unwrap_or(cookie).starts_with(LOGIN.as_bytes());
    all(headers).filter(|cookie| !cookie.is_empty() && !is_own(cookie)).collect()
}

fn all(headers: &HeaderMap) -> impl Iterator<Item = &[u8]> {
    headers.get_all(COOKIE).iter().flat_map(|line| line.as_bytes().split(|byte| *byte == b';')).map(<[u8]>::trim_ascii)
}

fn is_secure(visit: &Visit) -> bool {
    web::base_url(&visit.head, visit.shared.edge.tls()).starts_with("https")
}
