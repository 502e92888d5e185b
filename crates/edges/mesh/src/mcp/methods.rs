//! Answers the methods of MCP. Only tools are offered: no resources, prompts or requests to the client.

use futures::FutureExt;
use http::StatusCode;
use serde_json::{Map, Value, json};

use super::events::{Progress, RunningCall};
use super::message::{self, Fault, Invocation, Message};
use super::version::{self, Protocol, VERSIONS};
use crate::catalog;
use crate::error::Error;
use crate::session::{CallIds, Session};

/// Time for which a client may cache the list of tools. The list changes only with an upgrade of the gateway.
const TOOL_LIST_TTL_MS: u64 = 300_000;

/// Facts about the HTTP request that carried a message.
pub(super) struct Context {
    pub protocol: Protocol,
    pub has_session_id: bool,
    /// Value of the header `Conclave-Call`. All attempts of one tool call carry the same value, so that the call takes
    /// effect only once.
    pub call_id: Option<String>,
}

pub(super) enum Answer {
    /// The message gets no JSON-RPC response.
    Accepted,
    Ready(StatusCode, Value),
    Running(RunningCall),
}

/// Answers a JSON-RPC message, or starts the tool call that will produce the answer. The caller should send a returned
/// error as the HTTP response.
pub(super) async fn dispatch(session: &Session, context: Context, message: Message) -> Result<Answer, Error> {
    let (id, request) = match message {
        Message::Request(id, request) => (id, request),
        Message::Notification(Invocation { method, params }) if method == "notifications/cancelled" => {
            if let Some(id) = params.get("requestId").filter(|id| message::is_valid_request_id(id)) {
                session.cancel(&id.to_string()).await?;
            }
            return Ok(Answer::Accepted);
        }
        Message::Notification(_) | Message::Response => return Ok(Answer::Accepted),
    };
    let result = match (request.method.as_str(), context.protocol) {
        ("tools/call", _) => return Ok(call_tool(session, context, id, request)),
        ("tools/list", Protocol::Handshake) => json!({"tools": catalog::list(session.is_guest())}),
        ("tools/list", Protocol::PerRequest) => {
            json!({"tools": catalog::list(session.is_guest()), "ttlMs": TOOL_LIST_TTL_MS, "cacheScope": "private"})
        }
        ("ping", _) => session.keep_alive().await.map(|()| json!({}))?,
        ("initialize", Protocol::Handshake) => json!({
            "protocolVersion": version::negotiate(request.params.get("protocolVersion").and_then(Value::as_str)),
            "capabilities": capabilities(),
            "serverInfo": server_description(),
            "instructions": session.instructions(),
        }),
        ("server/discover", Protocol::PerRequest) => json!({
            "supportedVersions": VERSIONS,
            "capabilities": capabilities(),
            "instructions": session.instructions(),
            // Forbid caching of this response. Its `instructions` include the agent's role, which the meshwork's owner
            // can change at any time.
            "ttlMs": 0,
            "cacheScope": "private",
        }),
        // Answer with HTTP 200 if the client has a session id. Such a client would read a 404 as the end of its MCP
        // session, and would no longer be recognised as the editor that acts as the agent.
        _ if context.has_session_id => return Ok(refuse(&Fault::unknown_method(StatusCode::OK), &id)),
        _ => return Ok(refuse(&Fault::unknown_method(StatusCode::NOT_FOUND), &id)),
    };
    Ok(Answer::Ready(StatusCode::OK, response(context.protocol, id, result)))
}

fn call_tool(session: &Session, context: Context, id: Value, mut request: Invocation) -> Answer {
    let protocol = context.protocol;
    let name = request.params.get("name").and_then(Value::as_str);
    let Some(tool) = name.and_then(|name| catalog::find(name, session.is_guest())) else {
        return refuse(&Fault::unknown_tool(), &id);
    };
    let arguments = match tool.check_from_model(request.params.remove("arguments").unwrap_or_default()) {
        Ok(arguments) => arguments,
        Err(error) => return Answer::Ready(StatusCode::OK, response(protocol, id, tool_result(Err(error)))),
    };
    let is_wait = tool.short_name() == "wait";
    let token = request.meta("progressToken").filter(|token| message::is_valid_request_id(token));
    let progress = token.map(|token| Progress { token: token.clone(), reports_at_once: is_wait });
    let ids = CallIds { request: id.to_string(), call: context.call_id };
    let call = session.clone().call(tool.short_name(), arguments, ids);
    let respond = move |outcome| response(protocol, id, tool_result(outcome));
    Answer::Running(RunningCall { response: call.map(respond).boxed(), progress })
}

/// Builds the result of `tools/call`.
///
/// An error is sent as text only, without `structuredContent`. Version 1 of the official TypeScript SDK checks that
/// field against the tool's output schema even for an error. The SDK would then replace the error by a complaint about
/// missing fields.
fn tool_result(outcome: Result<Map<String, Value>, Error>) -> Value {
    let ok = outcome.is_ok();
    let mut answer = Value::Object(outcome.unwrap_or_else(|error| error.to_json()));
    answer["ok"] = ok.into();
    let mut result = json!({"content": [{"type": "text", "text": answer.to_string()}], "isError": !ok});
    if ok {
        result["structuredContent"] = answer;
    }
    result
}

/// Builds the JSON-RPC response around a result, which must be an object.
fn response(protocol: Protocol, id: Value, mut result: Value) -> Value {
    if protocol == Protocol::PerRequest {
        result["resultType"] = "complete".into();
        result["_meta"] = json!({"io.modelcontextprotocol/serverInfo": server_description()});
    }
    // Build the object without `json!`, which would copy `result`.
    Value::from_iter([("jsonrpc", "2.0".into()), ("id", id), ("result", result)])
}

fn refuse(fault: &Fault, id: &Value) -> Answer {
    Answer::Ready(fault.status, fault.response(id))
}

fn capabilities() -> Value {
    json!({"tools": {"listChanged": false}})
}

fn server_description() -> Value {
    json!({"name": "conclave", "version": env!("CARGO_PKG_VERSION")})
}

#[cfg(test)]
mod tests {
    use super::*;

    fn json_from_text_content(result: &Value) -> Value {
        serde_json::from_str(result["content"][0]["text"].as_str().unwrap()).unwrap()
    }

    #[test]
    fn answer_of_a_tool_is_both_text_and_structured_content() {
        let result = tool_result(Ok(Map::from_iter([("found".to_owned(), json!(false))])));
        assert_eq!(json_from_text_content(&result), json!({"ok": true, "found": false}));
        assert_eq!(result["structuredContent"], json_from_text_content(&result));
        assert_eq!(result["isError"], false);
    }

    #[test]
    fn tool_error_is_returned_as_text_without_structured_content() {
        let result = tool_result(Err(Error::invalid("key", "is missing")));
        assert_eq!(json_from_text_content(&result)["ok"], false);
        assert_eq!(json_from_text_content(&result)["error"], "invalid_arguments");
        assert_eq!(result["isError"], true);
        assert_eq!(result.get("structuredContent"), None);
    }

    #[test]
    fn only_the_newest_mcp_version_adds_result_type_and_server_info_to_results() {
        let old = response(Protocol::Handshake, json!("a"), json!({}));
        assert_eq!(old, json!({"jsonrpc": "2.0", "id": "a", "result": {}}));
        let newest = response(Protocol::PerRequest, json!(1), json!({}));
        assert_eq!(newest["result"]["resultType"], "complete");
        assert_eq!(newest["result"]["_meta"]["io.modelcontextprotocol/serverInfo"]["name"], "conclave");
    }
}
