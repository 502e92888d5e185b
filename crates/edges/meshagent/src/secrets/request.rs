//! Asks another participant for a secret or an authorization, by a call of [`PARTICIPANT_TOOLKIT`].
//!
//! A request's id exists only on the connection that was asked, so no other participant can answer it.

use std::time::Duration;

use bytes::Bytes;
use conclave_client::{IncomingCall, ToolCall};
use conclave_proto::v1::ErrorReason;
use serde::Deserialize;
use serde_json::{Value, json};

use super::store::{Label, MAX_VALUE_BYTES, Store, derived_id};
use crate::call::Call;
use crate::connection::Connection;
use crate::content::Content;
use crate::error::{Code, Error, Result, quoted};
use crate::toolkits::answers::Answer;
use crate::toolkits::provider::{Collection, first_input};
use crate::toolkits::{PARTICIPANT_TOOLKIT, identity_of, item};

const SECRET_TOOL: &str = "request_secret";
pub const OAUTH_TOOL: &str = "request_oauth_token";
const DEFAULT_TIMEOUT_SECONDS: f64 = 300.0;
const MAX_TIMEOUT_SECONDS: f64 = 86_400.0;

/// The arguments that all requests have.
#[derive(Deserialize)]
pub struct Request {
    pub participant_id: String,
    pub delegate_to: Option<String>,
    timeout: Option<f64>,
}

/// The arguments that name a requested secret.
#[derive(Deserialize)]
pub struct Subject {
    url: String,
    r#type: String,
    /// Set only for a deletion.
    delegated_to: Option<String>,
}

#[derive(Deserialize)]
struct Reply {
    request_id: String,
    error: Option<String>,
    code: Option<String>,
}

/// Returns the secret that the same participant has provided before, or else asks for it.
pub async fn request_secret(connection: &Connection, arguments: &Content) -> Result<Content> {
    let request: Request = arguments.parse()?;
    let subject: Subject = arguments.parse()?;
    let store = Store::own(connection, request.delegate_to.as_deref())?;
    let provided_by = Some(identity_of(connection, &request.participant_id).await?);
    let id = subject.id();
    if let Some(secret) = store.get(&id).await?.filter(|secret| secret.label.provided_by == provided_by) {
        return Ok(secret.into_file());
    }
    let question = json!({"request": {"url": subject.url, "type": subject.r#type}});
    let value = request.ask(connection, SECRET_TOOL, question).await?;
    let label = Label { name: subject.url, r#type: subject.r#type, provided_by };
    store.put(&id, &label, &value, None).await?;
    Ok(Content::file(&label.name, &label.r#type, value))
}

pub async fn delete_requested(connection: &Connection, subject: Subject) -> Result<Content> {
    Store::own(connection, subject.delegated_to.as_deref())?.delete(&subject.id()).await?;
    Ok(Content::empty())
}

impl Subject {
    fn id(&self) -> String {
        derived_id("requested", &[&self.url, &self.r#type])
    }
}

impl Request {
    /// Sends `question` to the participant, and waits for the bytes of the answer.
    pub async fn ask(&self, connection: &Connection, tool: &str, mut question: Value) -> Result<Bytes> {
        let seconds = self.timeout.unwrap_or(DEFAULT_TIMEOUT_SECONDS);
        if !(0.001..=MAX_TIMEOUT_SECONDS).contains(&seconds) {
            return Err(Error::invalid(format!("timeout must be between 0.001 and {MAX_TIMEOUT_SECONDS} seconds")));
        }
        question["request"]["participant_id"] = json!(self.participant_id);
        question["request"]["delegate_to"] = json!(self.delegate_to);
        question["request"]["timeout"] = json!(seconds.ceil() as u64);
        let mut target = ToolCall::new(PARTICIPANT_TOOLKIT, tool);
        target.provider = self.participant_id.clone();
        target.timeout = Some(Duration::from_secs_f64(seconds));
        let answer = connection.session.call_tool(target, item::encode(Content::json(question)));
        let answer = connection.closed.run_until_cancelled(answer).await.ok_or_else(Error::disconnected)?;
        answer.map(|answer| answer.data).map_err(|error| match error.reason {
            Some(ErrorReason::ToolFailed) => Error::new(Code::PermissionDenied, error.message),
            Some(ErrorReason::CallTimeout) => {
                Error::new(Code::Timeout, format!("the participant did not answer within the timeout of {seconds} s"))
            }
            Some(ErrorReason::ToolUnavailable | ErrorReason::OutcomeUnknown) => {
                Error::new(Code::NotFound, "the participant left before it answered")
            }
            _ => error.into(),
        })
    }
}

/// Shows a request to the client, and waits until the client calls [`provide`].
pub async fn serve(connection: &Connection, call: &mut IncomingCall) -> Result<Content> {
    let IncomingCall { open, input, output } = call;
    if !matches!(open.tool.as_str(), SECRET_TOOL | OAUTH_TOOL) {
        return Err(Error::new(Code::NotFound, format!("{PARTICIPANT_TOOLKIT} has no tool {}", quoted(&open.tool))));
    }
    let mut question: Value = first_input(input).await?.parse()?;
    let mut collection = Collection { answers: connection.toolkits.answers.expect(), output };
    let header = json!({
        "request_id": collection.answers.id.to_string(),
        "request": question["request"].take(),
        "challenge": question["challenge"].take(),
        "caller_id": open.caller,
    });
    connection.push(&format!("secrets.{}", open.tool), header, Bytes::new()).await?;
    collection.response().await
}

/// Answers or rejects a request that this connection has received.
pub fn provide(call: &Call) -> Result<Content> {
    let reply: Reply = call.parse()?;
    let answer = match (reply.error, reply.code) {
        (Some(reason), _) => Content::error(&Error::new(Code::PermissionDenied, reason)),
        (None, Some(code)) => Content::binary(json!({}), code.into()),
        _ if call.arguments.kind() == "binary" => Content::binary(json!({}), call.arguments.data.clone()),
        _ => return Err(Error::invalid("the answer needs a value, a code or an error")),
    };
    let size_bytes = answer.data.len();
    if size_bytes > MAX_VALUE_BYTES {
        return Err(Error::too_large("the secret", MAX_VALUE_BYTES, size_bytes));
    }
    let answers = &call.connection.toolkits.answers;
    if !reply.request_id.parse().is_ok_and(|id| answers.reply(id, Answer::Response(answer), size_bytes)) {
        return Err(Error::new(Code::NotFound, "request_id names no request that still waits for this participant"));
    }
    Ok(Content::empty())
}
