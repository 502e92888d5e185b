//! Turns a gateway's HTTP response into a JSON value or a [`Refusal`].

use anyhow::Result;
use bytes::Bytes;
use http::{Response, StatusCode};
use serde_json::Value;

use super::{NoAnswer, Refusal};

/// Reads a response of the management API.
pub(super) fn parse_management_api_response(response: &Response<Bytes>) -> Result<Value> {
    let body: Value = serde_json::from_slice(response.body()).unwrap_or_default();
    if response.status().is_success() && body.is_object() {
        return Ok(body);
    }
    Err(refusal(response.status(), &body).into())
}

/// Reads the response to a `tools/call`, which is JSON or server-sent events.
pub(super) fn parse_tool_response(response: &Response<Bytes>) -> Result<Value> {
    let content_type = response.headers().get(http::header::CONTENT_TYPE);
    let reply = if content_type.is_some_and(|value| value.as_bytes().starts_with(b"text/event-stream")) {
        find_response_in_sse_events(&String::from_utf8_lossy(response.body()))
            .ok_or_else(|| NoAnswer::Lost("the gateway ended the call without an answer; try again".to_owned()))?
    } else {
        parse_management_api_response(response)?
    };
    // Read the text content, which holds the JSON of both successful answers and tool errors. A tool error has no
    // `structuredContent`.
    let text = reply.pointer("/result/content/0/text").and_then(Value::as_str);
    match text.and_then(|text| serde_json::from_str::<Value>(text).ok()) {
        Some(answer) if answer["ok"] == true => Ok(answer),
        Some(answer) if answer["error"] == "unavailable" => {
            Err(refusal(StatusCode::SERVICE_UNAVAILABLE, &answer).into())
        }
        Some(answer) => Err(refusal(response.status(), &answer).into()),
        None => Err(refusal(response.status(), &reply).into()),
    }
}

/// Returns the JSON-RPC response among server-sent events. The gateway writes each message on one line.
fn find_response_in_sse_events(events: &str) -> Option<Value> {
    let data = events.lines().filter_map(|line| line.strip_prefix("data:"));
    data.filter_map(|data| serde_json::from_str::<Value>(data).ok()).find(|message| message.get("id").is_some())
}

/// Parses the body of an error response, which is `{error, message}` or a JSON-RPC error. Any other body is assumed to
/// come from a proxy or from a server that is not a gateway, and gets a generic message.
fn refusal(status: StatusCode, body: &Value) -> Refusal {
    let message = body["message"].as_str().or(body["error"]["message"].as_str());
    let unexpected = || match status.as_u16() {
        401 => "the key is missing, wrong, expired or revoked".to_owned(),
        500.. => format!("the server answered {status}; try again later"),
        _ => format!(
            "the server's answer ({status}) is not that of a Conclave gateway with meshworks; check the address and \
             the gateway's version"
        ),
    };
    Refusal {
        status: status.as_u16(),
        error: body["error"].as_str().unwrap_or_default().to_owned(),
        message: message.map_or_else(unexpected, str::to_owned),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn response(status: u16, content_type: &str, body: &str) -> Response<Bytes> {
        Response::builder().status(status).header("content-type", content_type).body(body.to_owned().into()).unwrap()
    }

    fn refused(answer: Result<Value>) -> Refusal {
        answer.unwrap_err().downcast().unwrap()
    }

    #[test]
    fn management_api_error_response_is_parsed_into_its_status_error_code_and_message() {
        let body = r#"{"error": "invite_used", "message": "ask for another"}"#;
        let refusal = refused(parse_management_api_response(&response(410, "application/json", body)));
        assert_eq!((refusal.status, refusal.to_string().as_str()), (410, "ask for another (invite_used)"));
    }

    #[test]
    fn html_response_is_refused_with_advice_to_check_the_address() {
        let refusal = refused(parse_management_api_response(&response(200, "text/html", "<html>")));
        assert!(refusal.message.contains("check the address"), "{refusal}");
    }

    #[test]
    fn tool_answer_is_parsed_from_a_json_body_or_from_server_sent_events() {
        let reply = r#"{"id": 1, "result": {"content": [{"text": "{\"ok\": true, \"created\": true}"}]}}"#;
        assert_eq!(parse_tool_response(&response(200, "application/json", reply)).unwrap()["created"], true);
        let events = format!(": quiet\n\ndata: {{\"method\": \"notifications/progress\"}}\n\ndata: {reply}\r\n\r\n");
        assert_eq!(parse_tool_response(&response(200, "text/event-stream", &events)).unwrap()["created"], true);
        assert!(parse_tool_response(&response(200, "text/event-stream", ": quiet\n\n")).unwrap_err().is::<NoAnswer>());
    }

    #[test]
    fn tool_errors_and_json_rpc_errors_are_parsed_as_refusals() {
        let refusal = |reply: &str| refused(parse_tool_response(&response(200, "application/json", reply)));
        let tool_error = |code: &str| {
            let text = serde_json::json!({"ok": false, "error": code}).to_string();
            refusal(&serde_json::json!({"result": {"content": [{"text": text}]}}).to_string())
        };
        assert_eq!(tool_error("name_taken").error, "name_taken");
        assert_eq!(tool_error("unavailable").status, 503);
        assert_eq!(refusal(r#"{"error": {"code": -32602, "message": "unknown tool"}}"#).message, "unknown tool");
    }
}
