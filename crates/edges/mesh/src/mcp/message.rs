//! Parses JSON-RPC messages and builds JSON-RPC errors.

use http::StatusCode;
use serde_json::{Map, Value, json};

use crate::error::Error;

/// Maximum size of a request id or progress token, measured as JSON text. The limit is needed because both stay in
/// memory while a call waits.
const MAX_ID_BYTES: usize = 128;

/// One JSON-RPC message from a client.
pub(super) enum Message {
    Request(Value, Invocation),
    Notification(Invocation),
    /// A response, which is dropped because this server sends no requests.
    Response,
}

/// Method and parameters of a request or a notification.
pub(super) struct Invocation {
    pub method: String,
    pub params: Map<String, Value>,
}

impl Message {
    pub(super) fn parse(json: Value) -> Result<Message, Fault> {
        let Value::Object(mut fields) = json else {
            return Err(Fault::invalid_request("a message must be a JSON object"));
        };
        if fields.get("jsonrpc").and_then(Value::as_str) != Some("2.0") {
            return Err(Fault::invalid_request(r#"jsonrpc must be "2.0""#));
        }
        let method = match fields.remove("method") {
            Some(Value::String(method)) => method,
            None if fields.contains_key("result") || fields.contains_key("error") => return Ok(Message::Response),
            _ => return Err(Fault::invalid_request("method must be a string")),
        };
        let params = match fields.remove("params") {
            Some(Value::Object(params)) => params,
            None | Some(Value::Null) => Map::new(),
            Some(_) => return Err(Fault::invalid_request("params must be a JSON object")),
        };
        match fields.remove("id") {
            None => Ok(Message::Notification(Invocation { method, params })),
            Some(id) if is_valid_request_id(&id) => Ok(Message::Request(id, Invocation { method, params })),
            Some(_) => {
                Err(Fault::invalid_request(format!("id must be a number or a string of at most {MAX_ID_BYTES} bytes")))
            }
        }
    }

    pub(super) fn is_initialize(&self) -> bool {
        matches!(self, Message::Request(_, invocation) if invocation.method == "initialize")
    }

    /// Returns the name that the client gives itself, in `initialize` or in `_meta`.
    pub(super) fn client_name(&self) -> Option<&str> {
        let Message::Request(_, invocation) = self else { return None };
        let client = invocation.meta("io.modelcontextprotocol/clientInfo").or(invocation.params.get("clientInfo"))?;
        client.get("name")?.as_str()
    }
}

impl Invocation {
    /// Returns one field of `params._meta`.
    pub(super) fn meta(&self, key: &str) -> Option<&Value> {
        self.params.get("_meta")?.get(key)
    }
}

pub(super) fn parse_json(body: &[u8]) -> Result<Value, Fault> {
    serde_json::from_slice(body).map_err(|error| Fault::new(-32700, format!("the body is not JSON: {error}")))
}

/// Returns true if the value is usable as a request id or a progress token.
pub(super) fn is_valid_request_id(value: &Value) -> bool {
    (value.is_number() || value.is_string()) && value.to_string().len() <= MAX_ID_BYTES
}

/// Returns the id for an error response to this message: its own id if that is usable, else null.
pub(super) fn id_for_error_response(message: &Value) -> Value {
    message.get("id").filter(|id| is_valid_request_id(id)).cloned().unwrap_or_default()
}

/// A JSON-RPC error, and the HTTP status of the response that carries it.
#[derive(Debug)]
pub(super) struct Fault {
    pub status: StatusCode,
    pub code: i32,
    message: String,
    data: Option<Value>,
}

impl Fault {
    pub(super) fn invalid_request(message: impl Into<String>) -> Fault {
        Fault::new(-32600, message)
    }

    pub(super) fn unknown_method(status: StatusCode) -> Fault {
        Fault { status, ..Fault::new(-32601, "unknown method; this server offers tools/list and tools/call") }
    }

    pub(super) fn unknown_tool() -> Fault {
        Fault { status: StatusCode::OK, ..Fault::new(-32602, "unknown tool; use a name from tools/list") }
    }

    pub(super) fn missing_meta_field_error(key: &str) -> Fault {
        Fault::new(-32602, format!("params._meta must have a valid field {key}"))
    }

    pub(super) fn failed(error: &Error) -> Fault {
        Fault { data: Some(error.to_json().into()), ..Fault::new(-32603, error.message.clone()) }
    }

    pub(super) fn header_mismatch_error(header: &str) -> Fault {
        Fault::new(-32020, format!("the header {header} must be sent once and say the same as the body"))
    }

    pub(super) fn unsupported_version_error(requested: &str, supported: &[&str]) -> Fault {
        let data = Some(json!({"requested": requested, "supported": supported}));
        Fault { data, ..Fault::new(-32022, format!("unsupported protocol version; use {}", supported.join(", "))) }
    }

    /// Builds the JSON-RPC response to the request with this id.
    pub(super) fn response(&self, id: &Value) -> Value {
        let mut error = json!({"code": self.code, "message": self.message});
        if let Some(data) = &self.data {
            error["data"] = data.clone();
        }
        json!({"jsonrpc": "2.0", "id": id, "error": error})
    }

    fn new(code: i32, message: impl Into<String>) -> Fault {
        Fault { status: StatusCode::BAD_REQUEST, code, message: message.into(), data: None }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn requests_notifications_and_responses_are_told_apart() {
        for id in [json!(0), json!("7")] {
            let message = Message::parse(json!({"jsonrpc": "2.0", "id": id, "method": "ping"}));
            assert!(matches!(message, Ok(Message::Request(parsed, _)) if parsed == id));
        }
        let notification = Message::parse(json!({"jsonrpc": "2.0", "method": "x", "params": null}));
        assert!(matches!(notification, Ok(Message::Notification(_))));
        assert!(matches!(Message::parse(json!({"jsonrpc": "2.0", "id": 1, "result": {}})), Ok(Message::Response)));
    }

    #[test]
    fn malformed_message_gets_an_invalid_request_error_that_echoes_a_valid_id() {
        for (message, id) in [
            (json!(5), Value::Null),
            (json!({"id": 1, "method": "ping"}), json!(1)),
            (json!({"jsonrpc": "2.0", "id": "a"}), json!("a")),
            (json!({"jsonrpc": "2.0", "id": 1, "method": "ping", "params": [1]}), json!(1)),
            (json!({"jsonrpc": "2.0", "id": null, "method": "ping"}), Value::Null),
            (json!({"jsonrpc": "2.0", "id": "x".repeat(MAX_ID_BYTES), "method": "ping"}), Value::Null),
        ] {
            assert_eq!(id_for_error_response(&message), id);
            assert_eq!(Message::parse(message).err().map(|fault| fault.code), Some(-32600));
        }
    }

    #[test]
    fn broken_or_deeply_nested_json_is_a_parse_error() {
        for body in [Vec::new(), b"{".to_vec(), vec![0xff], vec![b'['; 100_000]] {
            assert_eq!(parse_json(&body).unwrap_err().code, -32700);
        }
    }

    #[test]
    fn client_name_is_read_from_the_initialize_params_or_from_the_meta_field() {
        let client = json!({"name": "editor"});
        for params in [json!({"clientInfo": client}), json!({"_meta": {"io.modelcontextprotocol/clientInfo": client}})]
        {
            let message = Message::parse(json!({"jsonrpc": "2.0", "id": 1, "method": "m", "params": params})).unwrap();
            assert_eq!(message.client_name(), Some("editor"));
        }
    }
}
