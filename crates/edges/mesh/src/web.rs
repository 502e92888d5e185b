//! Reads HTTP requests and builds HTTP responses for all URL paths that this crate serves.

use std::convert::Infallible;
use std::time::Duration;

use bytes::Bytes;
use futures::{Stream, StreamExt};
use http::header::{AUTHORIZATION, CACHE_CONTROL, CONTENT_TYPE, HOST, ORIGIN, RETRY_AFTER, WWW_AUTHENTICATE};
use http::request::Parts;
use http::uri::Authority;
use http::{HeaderMap, HeaderValue, Response, StatusCode, Uri};
use http_body::{Body as _, Frame};
use http_body_util::{BodyExt, Full, LengthLimitError, Limited, StreamBody};
use serde_json::Value;
use tokio::time::timeout;

use crate::error::{Code, Error};

pub(crate) type Body = tonic::body::Body;

/// Largest request body.
const MAX_BODY_BYTES: usize = 1 << 20;
/// Time in which a client must have sent the whole body of its request.
const BODY_TIMEOUT: Duration = Duration::from_secs(30);
/// Maximum number of bytes of a refused request body that the gateway reads and discards before it sends the refusal.
const MAX_DISCARDED_BYTES: usize = 16 << 20;
/// Maximum time for reading and discarding the body of a refused request, before the refusal is sent.
const DISCARD_TIMEOUT: Duration = Duration::from_secs(2);
/// Length of the longest DNS name with a port.
const MAX_AUTHORITY_BYTES: usize = 259;

/// Builds a response with a JSON body.
pub(crate) fn json(status: StatusCode, value: &Value) -> Response<Body> {
    let mut response = Response::new(Body::new(Full::new(Bytes::from(value.to_string()))));
    *response.status_mut() = status;
    let headers = response.headers_mut();
    headers.insert(CONTENT_TYPE, HeaderValue::from_static("application/json"));
    headers.insert(CACHE_CONTROL, HeaderValue::from_static("no-store"));
    response
}

/// Builds the response `{error, message, …details}` with the status of the error.
pub(crate) fn error(error: &Error) -> Response<Body> {
    let mut response = json(error.status(), &Value::Object(error.to_json()));
    let (name, value) = match error.status() {
        // Put only the parameter `realm` into the `WWW-Authenticate` header. Any further parameter makes editors start
        // an OAuth login, which Conclave does not offer.
        StatusCode::UNAUTHORIZED => (WWW_AUTHENTICATE, r#"Bearer realm="conclave""#),
        StatusCode::SERVICE_UNAVAILABLE => (RETRY_AFTER, "1"),
        _ => return response,
    };
    response.headers_mut().insert(name, HeaderValue::from_static(value));
    response
}

/// Builds a response of server-sent events. Each item of the stream is sent as it is.
pub(crate) fn event_stream(events: impl Stream<Item = Bytes> + Send + 'static) -> Response<Body> {
    let frames = events.map(|bytes| Ok::<_, Infallible>(Frame::data(bytes)));
    let mut response = Response::new(Body::new(StreamBody::new(frames)));
    let headers = response.headers_mut();
    headers.insert(CONTENT_TYPE, HeaderValue::from_static("text/event-stream"));
    // These two headers keep proxies from compressing or buffering the events.
    headers.insert(CACHE_CONTROL, HeaderValue::from_static("no-cache, no-transform"));
    headers.insert("x-accel-buffering", HeaderValue::from_static("no"));
    response
}

/// Returns the key from the header `Authorization: Bearer KEY`.
pub(crate) fn bearer(headers: &HeaderMap) -> Result<String, Error> {
    headers
        .get(AUTHORIZATION)
        .and_then(|value| value.to_str().ok()?.trim().split_once(' '))
        .filter(|(scheme, _)| scheme.eq_ignore_ascii_case("bearer"))
        .map(|(_, key)| key.trim().to_owned())
        .ok_or_else(|| Error::new(Code::Unauthorized, "the key is missing; send it as `Authorization: Bearer KEY`"))
}

/// Reads the whole body of a request, within the limits of size and time.
pub(crate) async fn read_body(mut body: Body) -> Result<Bytes, Error> {
    if body.size_hint().lower() <= MAX_BODY_BYTES as u64 {
        let read = timeout(BODY_TIMEOUT, Limited::new(&mut body, MAX_BODY_BYTES).collect()).await;
        let late = |_| Error::invalid("body", format!("must arrive within {} seconds", BODY_TIMEOUT.as_secs()));
        match read.map_err(late)? {
            Ok(collected) => return Ok(collected.to_bytes()),
            Err(error) if error.is::<LengthLimitError>() => {}
            Err(_) => return Err(Error::invalid("body", "was cut off; send the request again")),
        }
    }
    discard(body).await;
    Err(Error::new(Code::TooLarge, "the request is larger than 1 MiB; send less").with("limit", MAX_BODY_BYTES))
}

/// Reads and drops the rest of a body that is too large.
///
/// Closing a connection with unread data resets it, and a client that is still sending would miss the status 413.
async fn discard(body: Body) {
    let mut rest = Limited::new(body, MAX_DISCARDED_BYTES);
    let _ = timeout(DISCARD_TIMEOUT, async { while let Some(Ok(_)) = rest.frame().await {} }).await;
}

/// Refuses a cross-origin request, that is, one whose `Origin` header names another host or port.
pub(crate) fn check_origin(request: &Parts) -> Result<(), Error> {
    let Some(origin) = request.headers.get(ORIGIN) else { return Ok(()) };
    let origin = Uri::try_from(origin.as_bytes()).ok();
    match (origin, validated_host_and_port(request)) {
        (Some(origin), Some(own)) if origin_matches_host_and_port(&origin, &own) => Ok(()),
        _ => Err(Error::new(Code::Forbidden, "the header Origin names another host; web pages may not call this one")),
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
pub(crate) fn base_url(request: &Parts, tls: bool) -> String {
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

/// Returns the decoded value of the first query parameter with this name.
pub(crate) fn query(uri: &Uri, name: &str) -> Option<String> {
    form_urlencoded::parse(uri.query()?.as_bytes()).find(|(key, _)| key == name).map(|(_, value)| value.into_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn request(headers: &[(&str, &str)]) -> Parts {
        let builder = http::Request::builder().uri("/mcp");
        let builder = headers.iter().fold(builder, |builder, (name, value)| builder.header(*name, *value));
        builder.body(()).unwrap().into_parts().0
    }

    #[test]
    fn origin_is_accepted_only_if_it_matches_the_host_and_port_of_the_request() {
        for (host, origin, accepted) in [
            ("a.example:7400", "http://A.example:7400", true),
            ("a.example", "https://a.example", true),
            ("a.example:443", "https://a.example", true),
            ("[::1]:7400", "http://[::1]:7400", true),
            ("a.example:7400", "http://a.example:7401", false),
            ("a.example", "https://b.example", false),
            ("a.example", "null", false),
            ("a.example", "", false),
        ] {
            let outcome = check_origin(&request(&[("host", host), ("origin", origin)]));
            assert_eq!(outcome.is_ok(), accepted, "{origin} at {host}");
        }
        assert!(check_origin(&request(&[])).is_ok());
    }

    #[test]
    fn base_url_uses_the_forwarded_scheme_and_ignores_an_unsafe_host_header() {
        assert_eq!(base_url(&request(&[("host", "a.example:1")]), false), "http://a.example:1");
        assert_eq!(base_url(&request(&[("host", "a.example")]), true), "https://a.example");
        assert_eq!(base_url(&request(&[("host", "a"), ("x-forwarded-proto", "https, http")]), false), "https://a");
        assert_eq!(base_url(&request(&[("host", "a;b$(c)")]), false), "http://localhost");
    }

    #[test]
    fn missing_key_gets_401_and_a_bearer_challenge_without_an_error_code() {
        assert_eq!(bearer(&request(&[("authorization", "bearer  abc")]).headers).unwrap(), "abc");
        for value in ["", "Bearer", "Bearer  ", "Basic abc"] {
            let response = error(&bearer(&request(&[("authorization", value)]).headers).unwrap_err());
            assert_eq!(response.status(), 401);
            assert_eq!(response.headers()[WWW_AUTHENTICATE], r#"Bearer realm="conclave""#);
        }
    }

    #[test]
    fn unavailable_error_gets_a_retry_after_header() {
        assert_eq!(error(&Error::new(Code::Unavailable, "no leader")).headers()[RETRY_AFTER], "1");
    }

    #[test]
    fn query_values_are_decoded() {
        let uri = Uri::from_static("/mcp?mesh=a%2Db&agent=");
        assert_eq!(query(&uri, "mesh").as_deref(), Some("a-b"));
        assert_eq!(query(&uri, "agent").as_deref(), Some(""));
        assert_eq!(query(&uri, "hold"), None);
    }

    #[tokio::test(start_paused = true)]
    async fn body_over_the_size_or_time_limit_is_refused() {
        let sized = |size| Body::new(Full::new(Bytes::from(vec![b' '; size])));
        assert_eq!(read_body(sized(MAX_BODY_BYTES)).await.unwrap().len(), MAX_BODY_BYTES);
        assert_eq!(read_body(sized(MAX_BODY_BYTES + 1)).await.unwrap_err().status(), 413);
        let chunks = futures::stream::iter(vec![Bytes::from(vec![b' '; MAX_BODY_BYTES]); 2]);
        assert_eq!(read_body(event_stream(chunks).into_body()).await.unwrap_err().status(), 413);
        let endless = event_stream(futures::stream::pending()).into_body();
        assert_eq!(read_body(endless).await.unwrap_err().status(), 400);
    }
}
