//! Turns a failed request to the gateway into an answer that the AI model and its user can read.
//!
//! If the handshake with an MCP server fails, an editor hides that server and only writes the reason to a log file. So
//! the bridge completes the handshake even if it cannot use the gateway. It then lists the tools from a
//! built-in copy, because some editors never ask for them again. Each call states why the gateway cannot be used.

use http::StatusCode;
use serde_json::{Map, Value, json};

use super::request::{HANDSHAKE_VERSIONS, INTERNAL_ERROR, Request, STATELESS_VERSION, error_response};
use crate::command;
use crate::login::remedy_for_refused_key;

/// Maximum number of characters that the bridge passes on from the error text of an HTTP response.
const MAX_REASON_CHARS: usize = 500;

const TOOLS: &str = include_str!("../../../../edges/mesh/src/tools.json");

fn built_in_tools() -> Vec<Map<String, Value>> {
    let mut tools: Vec<Map<String, Value>> = serde_json::from_str(TOOLS).unwrap_or_default();
    for tool in &mut tools {
        tool.remove("guest");
    }
    tools
}

/// Reason why a request got no answer from the gateway.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Failure {
    /// Error code, reported in the field `error` of a failed MCP tool call.
    code: &'static str,
    /// Reason and remedy.
    message: String,
}

impl Failure {
    pub(super) fn new(code: &'static str, message: String) -> Failure {
        Failure { code, message }
    }

    /// Describes a failure that may be temporary, such as a lost connection.
    pub(super) fn unavailable(reason: &str) -> Failure {
        let message = format!(
            "The Conclave gateway is unavailable: {reason}. The call may or may not have taken effect. Try again; if \
             the gateway stays unavailable, ask your user to run `{} doctor`.",
            command()
        );
        Failure::new("unavailable", message)
    }

    pub(super) fn login_failure(error: &anyhow::Error) -> Failure {
        Failure::new("unauthorized", format!("The bridge cannot log in to Conclave. Tell your user: {error:#}"))
    }

    /// Describes an HTTP response that is not an MCP answer. `body` is null if the response is not JSON.
    pub(super) fn from_status(status: StatusCode, body: &Value) -> Failure {
        let reason = match body["message"].as_str().or(body["error"]["message"].as_str()) {
            Some(text) => format!("{status}: {}", text.chars().take(MAX_REASON_CHARS).collect::<String>()),
            None => status.to_string(),
        };
        let (code, remedy) = match status.as_u16() {
            429 | 502..=504 => return Failure::unavailable(&reason),
            401 => (
                "unauthorized",
                format!("The key is wrong, expired or revoked. Tell your user to {}", remedy_for_refused_key()),
            ),
            403 => ("forbidden", format!("Ask your user to check meshwork and agent with `{} projects`", command())),
            413 => ("message_too_long", "Send less text".to_owned()),
            _ => ("unexpected_answer", format!("Ask your user to check the address with `{} doctor`", command())),
        };
        Failure::new(code, format!("The Conclave gateway did not serve the request ({reason}). {remedy}."))
    }

    pub(super) fn is_transient(&self) -> bool {
        self.code == "unavailable"
    }

    pub(super) fn message(&self) -> &str {
        &self.message
    }

    /// Returns the bridge's own response to a request that the gateway did not answer.
    pub(super) fn fallback_response(&self, request: &Request) -> Value {
        let notice = format!(
            "The connection to your team of agents failed. {} Call meshcode_whoami to try again. Once that works, call \
             meshcode_wait in a loop, and do what its messages ask.",
            self.message
        );
        let server = json!({"name": "conclave-mesh", "version": env!("CARGO_PKG_VERSION")});
        let mut result = match request.method() {
            "tools/call" => {
                let error = json!({"ok": false, "error": self.code, "message": self.message});
                let content = json!([{"type": "text", "text": error.to_string()}]);
                // Omit `structuredContent`. Some editors validate that field against the tool's output schema even if
                // the result is an error.
                json!({"isError": true, "content": content})
            }
            "initialize" => {
                let asked = &request.params()["protocolVersion"];
                let version = HANDSHAKE_VERSIONS.into_iter().find(|version| asked == version);
                json!({
                    "protocolVersion": version.unwrap_or(HANDSHAKE_VERSIONS[0]),
                    "capabilities": {"tools": {}},
                    "serverInfo": server,
                    "instructions": notice,
                })
            }
            "server/discover" => {
                let versions = [&[STATELESS_VERSION][..], &HANDSHAKE_VERSIONS[..]].concat();
                json!({
                    "supportedVersions": versions,
                    "capabilities": {"tools": {}},
                    "instructions": notice,
                    "_meta": {"io.modelcontextprotocol/serverInfo": server},
                })
            }
            "tools/list" => json!({"tools": built_in_tools()}),
            _ => return error_response(request.id(), INTERNAL_ERROR, &self.message),
        };
        if request.declared_protocol_version().is_some() && !request.is_tool_call() {
            // This result is only the bridge's substitute for the gateway's answer. Forbid caching it, so that the
            // editor asks again later and gets the real answer.
            result["ttlMs"] = 0.into();
            result["cacheScope"] = "private".into();
        }
        request.build_result_response(result)
    }
}

#[cfg(test)]
mod tests {
    use super::super::request::tests::{request, stateless};
    use super::*;

    fn revoked() -> Failure {
        Failure::from_status(StatusCode::UNAUTHORIZED, &json!({"error": "unauthorized", "message": "no such key"}))
    }

    #[test]
    fn only_http_statuses_for_overload_and_proxy_failures_are_transient() {
        let is_transient =
            |status: &u16| Failure::from_status(StatusCode::from_u16(*status).unwrap(), &Value::Null).is_transient();
        assert_eq!((200..600).filter(is_transient).collect::<Vec<u16>>(), [429, 502, 503, 504]);
    }

    #[test]
    fn failed_tool_call_is_a_tool_error_with_reason_and_remedy() {
        let response = revoked().fallback_response(&request("tools/call", json!({"name": "meshcode_send"})));
        let text = response["result"]["content"][0]["text"].as_str().unwrap();
        assert_eq!(response["result"]["isError"], true);
        assert_eq!(serde_json::from_str::<Value>(text).unwrap()["error"], "unauthorized");
        assert!(text.contains("no such key") && text.contains("a new invite"), "{text}");
    }

    #[test]
    fn bridge_answers_initialize_in_the_editors_mcp_version_if_the_gateway_refuses_the_key() {
        for (asked, answered) in [("2024-11-05", "2024-11-05"), ("1999-01-01", "2025-11-25")] {
            let response = revoked().fallback_response(&request("initialize", json!({"protocolVersion": asked})));
            assert_eq!(response["result"]["protocolVersion"], answered);
            assert!(response["result"]["instructions"].as_str().unwrap().contains("no such key"));
        }
    }

    #[test]
    fn built_in_tool_list_is_marked_uncacheable_in_the_stateless_mcp_version() {
        let response = revoked().fallback_response(&stateless("tools/list", json!({})));
        assert_eq!(response["result"]["tools"][2]["name"], "meshcode_wait");
        assert_eq!(response["result"]["ttlMs"], 0);
        assert_eq!(response["result"]["resultType"], "complete");
    }
}
