//! Relays one MCP request from the editor to the gateway, and retries it while the gateway is unavailable.
//!
//! Repeating is safe. All attempts of a tool call carry the same `Conclave-Call` header, so the call takes effect only
//! once. A call of the `wait` tool confirms messages only up to its argument `after`, so repeating it loses no message.

use std::io::Write;
use std::time::Duration;

use bytes::Bytes;
use http::StatusCode;
use http::header::CONTENT_TYPE;
use http_body_util::BodyExt;
use hyper::body::Incoming;
use serde_json::{Value, json};
use tokio::time::{Instant, sleep, timeout, timeout_at};

use super::events::EventParser;
use super::failure::Failure;
use super::gateway::Gateway;
use super::request::{Request, is_response};
use super::stdio::Output;
use crate::api::Api;

/// Longest gateway outage during which the bridge keeps retrying a tool call.
const MAX_OUTAGE: Duration = Duration::from_secs(45);
/// Time for which the bridge retries an MCP request other than a tool call. The time is short, because an editor sends
/// these requests while it starts, and waits only briefly for their answers.
const MAX_OUTAGE_AT_START: Duration = Duration::from_secs(3);
/// Extra time that the gateway gets to answer after a call's time limit (`--hold`) has passed. This must stay below ten
/// seconds, because `setup` sets `--hold` as little as ten seconds below the editor's own timeout.
const GRACE: Duration = Duration::from_secs(7);
/// Time without any data after which a connection counts as lost. A gateway sends a keep-alive (a server-sent events
/// comment) every 15 seconds.
const MAX_SILENCE: Duration = Duration::from_secs(25);
/// A gateway counts as recovered once it has kept one attempt of a call alive for this long, by sending data or
/// keep-alives. A later failure then counts as a new outage.
const RECOVERED_AFTER: Duration = Duration::from_secs(14);
/// The pause between attempts starts at `FIRST_PAUSE` and doubles up to `MAX_PAUSE`.
const FIRST_PAUSE: Duration = Duration::from_millis(100);
const MAX_PAUSE: Duration = Duration::from_secs(2);
/// Longest answer that is accepted. A gateway's answers are far shorter.
const MAX_ANSWER_BYTES: usize = 4 << 20;

pub(super) struct Call<'a> {
    gateway: &'a Gateway,
    output: &'a Output,
    request: &'a Request,
    start: Instant,
    attempt_start: Instant,
    /// Time at which the gateway last sent data on this call's stream of server-sent events.
    last_heard: Instant,
    progress: Progress,
}

impl<'a> Call<'a> {
    pub(super) fn new(gateway: &'a Gateway, output: &'a Output, request: &'a Request) -> Call<'a> {
        let start = Instant::now();
        Call { gateway, output, request, start, attempt_start: start, last_heard: start, progress: Progress::default() }
    }

    /// Relays the request to the gateway, and returns the response for the editor. Dropping the future cancels the HTTP
    /// request.
    pub(super) async fn answer(mut self) -> Value {
        let outcome = self.repeat_until_answered().await;
        if self.request.method() == "tools/list" {
            self.gateway.has_stand_in_tools.set(outcome.is_err());
        }
        let mut response = match outcome {
            Ok(response) => {
                notify_if_tool_list_changed(self.gateway, self.output).await;
                response
            }
            Err(failure) => {
                // Write the failure to standard error, which editors save as the log of this MCP server.
                let _ = writeln!(std::io::stderr(), "{}", failure.message());
                failure.fallback_response(self.request)
            }
        };
        // Copy the request's JSON-RPC id into the response. The gateway's error lacks the id if the gateway refused the
        // request before reading its body.
        response["id"] = self.request.id().clone();
        if self.request.method() == "initialize" {
            let version = response["result"]["protocolVersion"].as_str().map(str::to_owned);
            self.gateway.negotiated_version.replace(version);
            // Declare the MCP capability `listChanged` in the `initialize` response. It allows
            // `notify_if_tool_list_changed` to notify the editor later that the list of tools has changed.
            if let Some(Value::Object(tools)) = response.pointer_mut("/result/capabilities/tools") {
                tools.insert("listChanged".to_owned(), true.into());
            }
        }
        response
    }

    async fn repeat_until_answered(&mut self) -> Result<Value, Failure> {
        // Set no deadline for finding the key. Reading the keychain has its own time limit, which is long enough for
        // the user to answer a password dialog while the editor starts.
        let api = self.gateway.get_or_create_api_client().await.map_err(|error| Failure::login_failure(&error))?;
        let hold = self.gateway.hold;
        let end = if self.request.is_tool_call() {
            self.start + hold
        } else {
            Instant::now() + hold.min(MAX_OUTAGE_AT_START)
        };
        let mut request = self.request.clone();
        let call_id = self.gateway.new_call_id();
        let mut outage = None;
        loop {
            let outcome = timeout_at(end + GRACE, self.attempt(&api, &request, &call_id)).await;
            let outcome = outcome.unwrap_or_else(|_| Err(Failure::unavailable("no answer arrived in time")));
            let is_transient = match &outcome {
                Ok(response) => should_repeat_call(response, self.remaining_wait()),
                Err(failure) => failure.is_transient(),
            };
            let now = Instant::now();
            if self.last_heard.saturating_duration_since(self.attempt_start) >= RECOVERED_AFTER {
                outage = None;
            }
            let (outage_start, pause) = outage.unwrap_or((now, FIRST_PAUSE));
            if !is_transient || now + pause >= end.min(outage_start + MAX_OUTAGE) {
                return outcome;
            }
            sleep(pause).await;
            outage = Some((outage_start, MAX_PAUSE.min(pause * 2)));
            self.attempt_start = Instant::now();
            self.progress.offset_seconds = self.start.elapsed().as_secs();
            if let Some(remaining) = self.remaining_wait() {
                request = self.request.with_wait_time(remaining);
            }
        }
    }

    /// Returns the time until this `wait` tool call times out, or `None` for any other request.
    fn remaining_wait(&self) -> Option<Duration> {
        self.request
            .is_call_of_wait_tool()
            .then(|| self.request.wait_time(self.gateway.hold).saturating_sub(self.start.elapsed()))
    }

    async fn attempt(&mut self, api: &Api, request: &Request, call_id: &str) -> Result<Value, Failure> {
        let response =
            timeout(MAX_SILENCE, self.gateway.post(api, request, call_id)).await.map_err(|_| silence())??;
        let status = response.status();
        let is_stream =
            response.headers().get(CONTENT_TYPE).is_some_and(|kind| kind.as_bytes().starts_with(b"text/event-stream"));
        if status.is_success() && is_stream {
            return self.forward_progress_until_response(response.into_body()).await;
        }
        let body: Value = serde_json::from_slice(&read_body(response.into_body()).await?).unwrap_or_default();
        // The gateway sends MCP protocol errors with the statuses 400 and 404. Pass these errors on, because the editor
        // uses them to choose a protocol version.
        let may_be_response = matches!(status, StatusCode::OK | StatusCode::BAD_REQUEST | StatusCode::NOT_FOUND);
        if may_be_response && is_response(&body) { Ok(body) } else { Err(Failure::from_status(status, &body)) }
    }

    /// Reads the gateway's server-sent events until the response arrives, and returns it. Forwards progress
    /// notifications to the editor meanwhile.
    async fn forward_progress_until_response(&mut self, mut body: Incoming) -> Result<Value, Failure> {
        let mut parser = EventParser::default();
        while let Some(chunk) = next_chunk(&mut body).await? {
            self.last_heard = Instant::now();
            for data in parser.push(&chunk) {
                let message: Value = serde_json::from_slice(&data).unwrap_or_default();
                if is_response(&message) {
                    return Ok(message);
                }
                if let Some(notification) = self.progress.continued(message) {
                    self.output.send(&notification).await;
                }
            }
            check_answer_size(parser.buffered_bytes())?;
        }
        Err(Failure::unavailable("the connection closed before the answer"))
    }
}

/// Tells the editor to list the tools again, if it has only seen the built-in copy that the bridge offers while the
/// gateway is unusable. Call this once the gateway has answered.
pub(super) async fn notify_if_tool_list_changed(gateway: &Gateway, output: &Output) {
    // Notify the editor only if it made the `initialize` handshake. The newest MCP version has no handshake, and allows
    // notifications only during a request.
    let had_handshake = gateway.negotiated_version.borrow().is_some();
    if gateway.has_stand_in_tools.take() && had_handshake {
        output.send(&json!({"jsonrpc": "2.0", "method": "notifications/tools/list_changed"})).await;
    }
}

pub(super) async fn read_body(mut body: Incoming) -> Result<Vec<u8>, Failure> {
    let mut bytes = Vec::new();
    while let Some(chunk) = next_chunk(&mut body).await? {
        bytes.extend_from_slice(&chunk);
        check_answer_size(bytes.len())?;
    }
    Ok(bytes)
}

async fn next_chunk(body: &mut Incoming) -> Result<Option<Bytes>, Failure> {
    let frame = timeout(MAX_SILENCE, body.frame()).await.map_err(|_| silence())?;
    let frame = frame.transpose().map_err(|error| Failure::unavailable(&error.to_string()))?;
    Ok(frame.map(|frame| frame.into_data().unwrap_or_default()))
}

fn silence() -> Failure {
    Failure::unavailable(&format!("nothing arrived for {} seconds", MAX_SILENCE.as_secs()))
}

fn check_answer_size(bytes: usize) -> Result<(), Failure> {
    if bytes <= MAX_ANSWER_BYTES {
        return Ok(());
    }
    let message = format!("The answer has more than {MAX_ANSWER_BYTES} bytes. Ask your user to check the address.");
    Err(Failure::new("unexpected_answer", message))
}

/// True if the bridge should repeat the call. That is the case if the tool failed with `unavailable`. It is also the
/// case if a `wait` call returned early without messages, as it does when the gateway shuts down.
fn should_repeat_call(response: &Value, remaining_wait: Option<Duration>) -> bool {
    // Parse the answer from the result's text, which is always present. `structuredContent` is missing if the tool
    // failed.
    let text = response["result"]["content"][0]["text"].as_str().unwrap_or_default();
    let answer: Value = serde_json::from_str(text).unwrap_or_default();
    let is_empty_wait = answer["timed_out"] == true && answer["messages"] == json!([]) && answer["superseded"] != true;
    // Treat the timeout as early only if more than two seconds remain. When the bridge repeats a `wait` call, it rounds
    // the remaining time down to whole seconds, so even a normal timeout can come up to a second too soon.
    let is_early = remaining_wait.is_some_and(|remaining| remaining > Duration::from_secs(2));
    answer["error"] == "unavailable" || (is_empty_wait && is_early)
}

/// Keeps the progress values that the editor sees rising across retries of one call. The gateway reports progress as
/// elapsed seconds, and starts again at zero in each attempt.
#[derive(Debug, Default)]
struct Progress {
    /// Time from the start of the call to the start of the current attempt.
    offset_seconds: u64,
    last_value: Option<f64>,
}

impl Progress {
    /// Returns the gateway's progress notification as the editor must see it. Each retry of a call counts its progress
    /// from zero, so this function adds the seconds that passed before the current attempt. Returns `None` if the
    /// message is not a progress notification, or if its progress is not higher than the last value sent.
    fn continued(&mut self, mut message: Value) -> Option<Value> {
        if message["method"] != "notifications/progress" {
            return None;
        }
        let offset = self.offset_seconds as f64;
        let value = message["params"]["progress"].as_f64()? + offset;
        if self.last_value.is_some_and(|last| value <= last) {
            return None;
        }
        self.last_value = Some(value);
        message["params"]["progress"] = value.into();
        if let Some(total) = message["params"]["total"].as_f64() {
            message["params"]["total"] = (total + offset).into();
        }
        Some(message)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reported_progress_keeps_rising_when_a_retry_restarts_its_count_at_zero() {
        let mut progress = Progress::default();
        let mut report = |offset_seconds: u64, value: u64| {
            progress.offset_seconds = offset_seconds;
            let message = json!({"method": "notifications/progress", "params": {"progress": value}});
            progress.continued(message).and_then(|message| message["params"]["progress"].as_f64())
        };
        let values = [report(0, 0), report(0, 15), report(15, 0), report(15, 15), report(32, 0)];
        assert_eq!(values, [Some(0.0), Some(15.0), None, Some(30.0), Some(32.0)]);
    }

    #[test]
    fn call_is_retried_only_after_an_unavailable_error_or_an_early_wait_timeout_without_messages() {
        let timed_out = json!({"ok": true, "messages": [], "timed_out": true});
        let cases = [
            (json!({"ok": false, "error": "unavailable"}), None, true),
            (json!({"ok": false, "error": "agent_live_elsewhere"}), Some(30), false),
            (timed_out.clone(), Some(30), true),
            (timed_out, Some(1), false),
            (json!({"ok": true, "messages": [{"id": 1}], "timed_out": true}), Some(30), false),
            (json!({"ok": true, "messages": [], "timed_out": true, "superseded": true}), Some(30), false),
        ];
        for (answer, remaining_seconds, expected) in cases {
            let response = json!({"result": {"content": [{"type": "text", "text": answer.to_string()}]}});
            assert_eq!(should_repeat_call(&response, remaining_seconds.map(Duration::from_secs)), expected, "{answer}");
        }
    }
}
