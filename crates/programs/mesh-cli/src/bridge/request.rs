//! The parts of JSON-RPC and MCP that the bridge must understand. All other fields pass through unchanged.

use std::time::Duration;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use serde_json::{Value, json};

pub(super) const PARSE_ERROR: i64 = -32700;
pub(super) const INVALID_REQUEST: i64 = -32600;
pub(super) const INTERNAL_ERROR: i64 = -32603;

/// The version of MCP without a handshake, in which each request names its version in `_meta`.
pub(super) const STATELESS_VERSION: &str = "2026-07-28";
/// The versions of MCP in which a connection begins with an `initialize` request, newest first.
pub(super) const HANDSHAKE_VERSIONS: [&str; 4] = ["2025-11-25", "2025-06-18", "2025-03-26", "2024-11-05"];

/// One message from the editor.
#[derive(Debug, PartialEq)]
pub(super) enum Incoming {
    Request(Request),
    /// `notifications/cancelled` for the request with this id.
    Cancellation {
        id: Value,
    },
    /// Any other notification, or a response. The bridge does not forward these, because the gateway keeps no session
    /// state and sends no requests.
    Ignored,
    /// Not a valid JSON-RPC message. `id` is null if the input has no usable id.
    Invalid {
        id: Value,
    },
}

impl Incoming {
    pub(super) fn parse(message: Value) -> Incoming {
        let id = message.get("id").filter(|id| id.is_string() || id.is_number()).cloned();
        let is_notification = message.get("id").is_none();
        match message["method"].as_str() {
            Some(_) if id.is_some() => Incoming::Request(Request(message)),
            Some("notifications/cancelled") if is_notification => {
                Incoming::Cancellation { id: message["params"]["requestId"].clone() }
            }
            Some(_) if is_notification => Incoming::Ignored,
            None if is_response(&message) => Incoming::Ignored,
            _ => Incoming::Invalid { id: id.unwrap_or_default() },
        }
    }
}

/// A JSON-RPC request: a JSON object with a method and an id.
#[derive(Debug, Clone, PartialEq)]
pub(super) struct Request(Value);

impl Request {
    pub(super) fn id(&self) -> &Value {
        &self.0["id"]
    }

    pub(super) fn method(&self) -> &str {
        self.0["method"].as_str().unwrap_or_default()
    }

    pub(super) fn params(&self) -> &Value {
        &self.0["params"]
    }

    pub(super) fn body(&self) -> String {
        self.0.to_string()
    }

    pub(super) fn is_tool_call(&self) -> bool {
        self.method() == "tools/call"
    }

    pub(super) fn is_call_of_wait_tool(&self) -> bool {
        self.is_tool_call() && self.params()["name"] == "meshcode_wait"
    }

    /// Returns the MCP version in the request's `_meta`. Returns `None` for the MCP versions that negotiate the version
    /// once, in the `initialize` handshake.
    pub(super) fn declared_protocol_version(&self) -> Option<&str> {
        self.params()["_meta"]["io.modelcontextprotocol/protocolVersion"].as_str()
    }

    pub(super) fn editor_name(&self) -> Option<&str> {
        let in_meta = &self.params()["_meta"]["io.modelcontextprotocol/clientInfo"];
        in_meta["name"].as_str().or(self.params()["clientInfo"]["name"].as_str())
    }

    /// Returns the headers that MCP requires for this request. `negotiated` is the protocol version that `initialize`
    /// agreed on, if any.
    pub(super) fn mcp_headers(&self, negotiated: Option<&str>) -> Vec<(&'static str, String)> {
        let Some(version) = self.declared_protocol_version() else {
            let version = negotiated.filter(|_| self.method() != "initialize");
            return version.map(|version| ("mcp-protocol-version", encode_header_value(version))).into_iter().collect();
        };
        let name = match self.method() {
            "tools/call" | "prompts/get" => self.params()["name"].as_str(),
            "resources/read" => self.params()["uri"].as_str(),
            _ => None,
        };
        let headers =
            [("mcp-protocol-version", Some(version)), ("mcp-method", Some(self.method())), ("mcp-name", name)];
        headers.into_iter().filter_map(|(header, value)| Some((header, encode_header_value(value?)))).collect()
    }

    /// Returns how long this `wait` tool call blocks if no message arrives: its `seconds` argument, but at most `hold`.
    pub(super) fn wait_time(&self, hold: Duration) -> Duration {
        self.params()["arguments"]["seconds"].as_u64().map_or(hold, |seconds| Duration::from_secs(seconds).min(hold))
    }

    /// Returns a copy of this `wait` request with its `seconds` argument set to `time`. Malformed arguments stay as
    /// they are, so that the gateway refuses them.
    pub(super) fn with_wait_time(&self, time: Duration) -> Request {
        let mut message = self.0.clone();
        if let Some(params) = message.get_mut("params").and_then(Value::as_object_mut) {
            let arguments = params.entry("arguments").or_insert(Value::Null);
            if (arguments.is_null() || arguments.is_object()) && arguments.get("seconds").is_none_or(Value::is_u64) {
                arguments["seconds"] = time.as_secs().into();
            }
        }
        Request(message)
    }

    /// Returns the response that carries `result`, which must be an object. The response has the format of the
    /// request's MCP version.
    pub(super) fn build_result_response(&self, mut result: Value) -> Value {
        if self.declared_protocol_version().is_some() {
            result["resultType"] = "complete".into();
        }
        json!({"jsonrpc": "2.0", "id": self.id(), "result": result})
    }
}

pub(super) fn error_response(id: &Value, code: i64, message: &str) -> Value {
    json!({"jsonrpc": "2.0", "id": id, "error": {"code": code, "message": message}})
}

pub(super) fn is_response(message: &Value) -> bool {
    message["result"].is_object() || message["error"]["code"].is_i64()
}

/// Returns text unchanged if it can stand in an HTTP header, and otherwise in the Base64 form that MCP defines.
fn encode_header_value(text: &str) -> String {
    let is_plain = text.bytes().all(|byte| byte == b' ' || byte.is_ascii_graphic()) && text == text.trim();
    let looks_encoded = text.starts_with("=?base64?") && text.ends_with("?=");
    if is_plain && !looks_encoded { text.to_owned() } else { format!("=?base64?{}?=", STANDARD.encode(text)) }
}

#[cfg(test)]
pub(super) mod tests {
    use super::*;

    pub(in crate::bridge) fn request(method: &str, params: Value) -> Request {
        Request(json!({"jsonrpc": "2.0", "id": 7, "method": method, "params": params}))
    }

    pub(in crate::bridge) fn stateless(method: &str, mut params: Value) -> Request {
        params["_meta"] = json!({"io.modelcontextprotocol/protocolVersion": STATELESS_VERSION});
        request(method, params)
    }

    #[test]
    fn json_rpc_messages_are_classified_by_their_method_and_id() {
        let cancellation = json!({"method": "notifications/cancelled", "params": {"requestId": "a"}});
        let cases = [
            (cancellation, Incoming::Cancellation { id: json!("a") }),
            (json!({"method": "notifications/initialized"}), Incoming::Ignored),
            (json!({"id": 1, "result": {}}), Incoming::Ignored),
            (json!({"id": 1}), Incoming::Invalid { id: json!(1) }),
            (json!({"id": null, "method": "ping"}), Incoming::Invalid { id: Value::Null }),
            (json!("text"), Incoming::Invalid { id: Value::Null }),
        ];
        for (message, expected) in cases {
            assert_eq!(Incoming::parse(message), expected);
        }
    }

    #[test]
    fn stateless_request_has_headers_for_its_mcp_version_its_method_and_its_tool_name() {
        let headers = stateless("tools/call", json!({"name": "meshcode_send"})).mcp_headers(Some("2025-06-18"));
        let expected =
            [("mcp-protocol-version", "2026-07-28"), ("mcp-method", "tools/call"), ("mcp-name", "meshcode_send")];
        assert_eq!(headers, expected.map(|(name, value)| (name, value.to_owned())));
    }

    #[test]
    fn requests_other_than_initialize_carry_the_mcp_version_negotiated_in_the_handshake() {
        let headers = |method| request(method, json!({})).mcp_headers(Some("2025-06-18"));
        assert_eq!(headers("tools/list"), [("mcp-protocol-version", "2025-06-18".to_owned())]);
        assert!(headers("initialize").is_empty());
    }

    #[test]
    fn text_with_characters_not_allowed_in_a_header_is_base64_encoded() {
        assert_eq!(encode_header_value("a b"), "a b");
        assert_eq!(encode_header_value("é"), "=?base64?w6k=?=");
        assert_eq!(encode_header_value("a\n"), "=?base64?YQo=?=");
    }

    #[test]
    fn wait_time_is_the_seconds_argument_capped_at_the_configured_maximum() {
        let time = |arguments: Value| {
            request("tools/call", json!({"arguments": arguments})).wait_time(Duration::from_secs(50)).as_secs()
        };
        assert_eq!([time(json!({})), time(json!({"seconds": 3})), time(json!({"seconds": u64::MAX}))], [50, 3, 50]);
    }

    #[test]
    fn shortening_a_wait_sets_only_seconds_and_leaves_malformed_arguments_unchanged() {
        let shortened = |params: Value| {
            request("tools/call", params).with_wait_time(Duration::from_millis(2900)).params()["arguments"].clone()
        };
        assert_eq!(shortened(json!({})), json!({"seconds": 2}));
        assert_eq!(shortened(json!({"arguments": {"after": 4, "seconds": 9}})), json!({"after": 4, "seconds": 2}));
        assert_eq!(shortened(json!({"arguments": {"seconds": "9"}})), json!({"seconds": "9"}));
        assert_eq!(shortened(json!({"arguments": [1]})), json!([1]));
    }
}
