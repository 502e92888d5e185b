//! Decides which version of MCP a message speaks, and checks that its headers agree with its body.

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use http::HeaderMap;
use serde_json::Value;

use super::message::{Fault, Invocation, Message};

/// All versions that are served, newest first.
pub(super) const VERSIONS: [&str; 5] = [PER_REQUEST_VERSION, "2025-11-25", "2025-06-18", "2025-03-26", "2024-11-05"];
const PER_REQUEST_VERSION: &str = "2026-07-28";

const VERSION_HEADER: &str = "MCP-Protocol-Version";
const METHOD_HEADER: &str = "Mcp-Method";
const NAME_HEADER: &str = "Mcp-Name";
const VERSION_KEY: &str = "io.modelcontextprotocol/protocolVersion";
const CAPABILITIES_KEY: &str = "io.modelcontextprotocol/clientCapabilities";

/// A group of MCP versions that this server treats alike.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Protocol {
    /// Versions up to 2025-11-25: the client begins with `initialize` and gets a session id.
    Handshake,
    /// Version 2026-07-28: each request carries its version and capabilities in `_meta`.
    PerRequest,
}

/// Returns the MCP version for the response to `initialize`. Only supported versions that use the `initialize`
/// handshake qualify. Returns the requested version if it qualifies, and otherwise the newest one that does.
pub(super) fn negotiate(requested: Option<&str>) -> &'static str {
    let with_handshake = &VERSIONS[1..];
    with_handshake.iter().copied().find(|version| Some(*version) == requested).unwrap_or(with_handshake[0])
}

/// Returns the protocol that the version header names. Clients of MCP versions before 2025-06-18 send no such header.
pub(super) fn protocol_from_header(headers: &HeaderMap) -> Result<Protocol, Fault> {
    match single(headers, VERSION_HEADER)? {
        Some(PER_REQUEST_VERSION) => Ok(Protocol::PerRequest),
        Some(version) if !VERSIONS.contains(&version) => Err(Fault::unsupported_version_error(version, &VERSIONS)),
        _ => Ok(Protocol::Handshake),
    }
}

/// Returns the MCP protocol variant that a message uses. Fails if the message's version is not supported, or if its
/// headers disagree with its body.
pub(super) fn check(headers: &HeaderMap, message: &Message) -> Result<Protocol, Fault> {
    let (protocol, invocation) = match message {
        Message::Response => return protocol_from_header(headers),
        Message::Notification(invocation) => (protocol_from_header(headers)?, invocation),
        // An `initialize` request negotiates the protocol version in its body, so ignore the version header.
        Message::Request(_, invocation) if message.is_initialize() => (Protocol::Handshake, invocation),
        Message::Request(_, invocation) => (protocol_version_of_request(headers, invocation)?, invocation),
    };
    // Proxies may route a request by its headers `Mcp-Method` and `Mcp-Name`. So a header that is present must match
    // the body, even in the cases in which the header is optional.
    let required = protocol == Protocol::PerRequest && matches!(message, Message::Request(..));
    if single(headers, METHOD_HEADER)?.map_or(required, |sent| sent != invocation.method) {
        return Err(Fault::header_mismatch_error(METHOD_HEADER));
    }
    if invocation.method == "tools/call"
        && let Some(name) = invocation.params.get("name").and_then(Value::as_str)
        && single(headers, NAME_HEADER)?.map_or(required, |sent| !encodes(sent, name))
    {
        return Err(Fault::header_mismatch_error(NAME_HEADER));
    }
    Ok(protocol)
}

fn protocol_version_of_request(headers: &HeaderMap, request: &Invocation) -> Result<Protocol, Fault> {
    let in_header = single(headers, VERSION_HEADER)?;
    let in_body = request.meta(VERSION_KEY).and_then(Value::as_str);
    if in_body.is_some() && in_body != in_header {
        return Err(Fault::header_mismatch_error(VERSION_HEADER));
    }
    let protocol = protocol_from_header(headers)?;
    let needs_meta = protocol == Protocol::PerRequest || (in_header.is_none() && request.method == "server/discover");
    if needs_meta && in_body.is_none() {
        return Err(Fault::missing_meta_field_error(VERSION_KEY));
    }
    if needs_meta && !request.meta(CAPABILITIES_KEY).is_some_and(Value::is_object) {
        return Err(Fault::missing_meta_field_error(CAPABILITIES_KEY));
    }
    Ok(protocol)
}

/// Returns the value of a header that may occur at most once.
fn single<'a>(headers: &'a HeaderMap, name: &str) -> Result<Option<&'a str>, Fault> {
    let mut values = headers.get_all(name).iter();
    match (values.next().map(|value| value.to_str()), values.next()) {
        (None, _) => Ok(None),
        (Some(Ok(value)), None) => Ok(Some(value)),
        _ => Err(Fault::header_mismatch_error(name)),
    }
}

/// Returns true if a header value stands for the text, either literally or in the form `=?base64?…?=`.
fn encodes(header: &str, text: &str) -> bool {
    match header.strip_prefix("=?base64?").and_then(|rest| rest.strip_suffix("?=")) {
        Some(encoded) => encoded == STANDARD.encode(text),
        None => header == text,
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::mcp::tests::request;

    const NEWEST: (&str, &str) = (VERSION_HEADER, PER_REQUEST_VERSION);
    const CALL: (&str, &str) = (METHOD_HEADER, "tools/call");

    fn outcome(headers: &[(&str, &str)], method: &str, params: &Value) -> Result<Protocol, i32> {
        let message = Message::parse(json!({"jsonrpc": "2.0", "id": 1, "method": method, "params": params})).unwrap();
        check(&request("/mcp", headers).headers, &message).map_err(|fault| fault.code)
    }

    fn params(version: &str) -> Value {
        json!({"name": "abc", "_meta": {VERSION_KEY: version, CAPABILITIES_KEY: {}}})
    }

    #[test]
    fn initialize_returns_the_requested_version_or_else_the_newest_version_that_has_a_handshake() {
        assert_eq!(negotiate(Some("2024-11-05")), "2024-11-05");
        for requested in [None, Some("1999-01-01"), Some(PER_REQUEST_VERSION)] {
            assert_eq!(negotiate(requested), "2025-11-25");
        }
        assert_eq!(outcome(&[(VERSION_HEADER, "1999-01-01")], "initialize", &json!({})), Ok(Protocol::Handshake));
    }

    #[test]
    fn older_mcp_versions_need_no_headers_but_any_header_that_is_sent_must_match_the_body() {
        assert_eq!(outcome(&[], "ping", &json!({})), Ok(Protocol::Handshake));
        assert_eq!(outcome(&[(VERSION_HEADER, "2025-06-18")], "ping", &json!({})), Ok(Protocol::Handshake));
        assert_eq!(outcome(&[CALL], "ping", &json!({})), Err(-32020));
    }

    #[test]
    fn request_in_the_newest_mcp_version_needs_headers_that_agree_with_its_body() {
        let call = |headers: &[(&str, &str)]| outcome(headers, "tools/call", &params(PER_REQUEST_VERSION));
        let name = (NAME_HEADER, "abc");
        assert_eq!(call(&[NEWEST, CALL, name]), Ok(Protocol::PerRequest));
        assert_eq!(call(&[NEWEST, CALL, (NAME_HEADER, "=?base64?YWJj?=")]), Ok(Protocol::PerRequest));
        assert_eq!(call(&[NEWEST, CALL, (NAME_HEADER, "abd")]), Err(-32020));
        assert_eq!(call(&[NEWEST, CALL, name, name]), Err(-32020));
        assert_eq!(call(&[NEWEST, CALL]), Err(-32020));
        assert_eq!(call(&[NEWEST, name]), Err(-32020));
        assert_eq!(call(&[CALL, name]), Err(-32020));
        assert_eq!(call(&[(VERSION_HEADER, "2025-11-25"), CALL, name]), Err(-32020));
    }

    #[test]
    fn request_in_the_newest_mcp_version_is_invalid_params_if_its_meta_field_is_incomplete() {
        assert_eq!(outcome(&[NEWEST, CALL], "tools/call", &json!({})), Err(-32602));
        let without_capabilities = json!({"_meta": {VERSION_KEY: PER_REQUEST_VERSION}});
        assert_eq!(outcome(&[NEWEST, CALL], "tools/call", &without_capabilities), Err(-32602));
        assert_eq!(outcome(&[], "server/discover", &json!({})), Err(-32602));
    }

    #[test]
    fn unknown_version_is_answered_with_the_supported_ones() {
        let headers = [(VERSION_HEADER, "2999-01-01")];
        assert_eq!(outcome(&headers, "server/discover", &params("2999-01-01")), Err(-32022));
        let fault = protocol_from_header(&request("/mcp", &headers).headers).unwrap_err();
        assert_eq!(fault.status, 400);
        let data = json!({"requested": "2999-01-01", "supported": VERSIONS});
        assert_eq!(fault.response(&json!(1))["error"]["data"], data);
    }

    #[test]
    fn newest_mcp_version_accepts_a_notification_without_meta_field_and_method_header() {
        let message = Message::parse(json!({"jsonrpc": "2.0", "method": "notifications/cancelled"})).unwrap();
        assert_eq!(check(&request("/mcp", &[NEWEST]).headers, &message).unwrap(), Protocol::PerRequest);
    }
}
