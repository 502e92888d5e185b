//! Calls a tool for an SDK, and carries the call's streams.

use std::future::pending;
use std::time::Duration;

use conclave_client::{CallReceiver, CallSender, ClientError, ToolCall};
use conclave_proto::v1::{CallItem, ErrorReason, GetToolkitRequest};
use serde_json::{Value, json};
use tokio::sync::Notify;
use tokio::time::{sleep, timeout};

use super::answers::MAX_STALL;
use super::provider::{CONTEXT_FIELDS, MARK_STREAM};
use super::{item, offers};
use crate::call::{Call, Input, Output};
use crate::content::Content;
use crate::error::{Code, Error, Result};
use crate::wire::{self, CALL_ID};

/// Time for which a call with a complete input stream outlives its caller, so that the last items are delivered.
const LINGER: Duration = Duration::from_secs(1);

/// The end of a call: its result, or its failure as Conclave reports it.
pub type Outcome = Result<Content, ClientError>;

/// Calls a tool of a participant's toolkit.
pub async fn invoke(call: &mut Call) -> Result<Content> {
    call.connection.grants.require("agents", "use_tools")?;
    call.connection.grants.require_listed("agents", "allowed_toolkits", &call.toolkit)?;
    offers::check_not_reserved(&call.toolkit)?;
    let mut metadata = json!({MARK_STREAM: true});
    for field in CONTEXT_FIELDS {
        metadata[field] = call.header.remove(field).unwrap_or_default();
    }
    let mut target = ToolCall::new(&call.toolkit, &call.tool);
    target.metadata = metadata.to_string().into();
    target.provider = provider(call).await?;
    let session = &call.connection.session;
    let outcome = if call.arguments.is_open() {
        let (sender, receiver) = session.open_call(target)?;
        relay(call, Some(sender), receiver).await?
    } else {
        let arguments = std::mem::replace(&mut call.arguments, Content::empty());
        let receiver = session.stream_tool(target, item::encode(arguments))?;
        relay(call, None, receiver).await?
    };
    outcome.or_else(|error| report(&call.output, error))
}

/// Returns the participant that the call names if it hosts the toolkit, and otherwise an empty name, which finds the
/// public toolkit. MeshAgent's agents name their user in every call.
async fn provider(call: &Call) -> Result<String> {
    let Some(provider) = wire::text(&call.header, "participant_id") else { return Ok(String::new()) };
    let toolkit = call.toolkit.clone();
    let request = GetToolkitRequest { toolkit, provider: provider.into(), address_only: true, ..Default::default() };
    Ok(offers::find(&call.connection, request).await?.map(|_| provider.to_owned()).unwrap_or_default())
}

/// Carries the input and output of a started call until it ends. Fails if the edge itself ends the call.
pub async fn relay(call: &mut Call, sender: Option<CallSender>, receiver: CallReceiver) -> Result<Outcome> {
    let Call { connection, header, input, output, .. } = call;
    let input_sent = Notify::new();
    let write = async {
        let is_stream = sender.is_some();
        if let Some(sender) = sender {
            write_input(input, sender, &input_sent).await?;
        }
        connection.closed.cancelled().await;
        if is_stream {
            sleep(LINGER).await;
        }
        Err(Error::disconnected())
    };
    let reader = Reader {
        receiver,
        output,
        input_sent: &input_sent,
        max_silence: connection.shared.options.tool_timeout,
        has_call_id: wire::text(header, CALL_ID).is_some(),
    };
    tokio::select! {
        failure = write => failure,
        outcome = reader.run() => outcome,
    }
}

async fn write_input(input: &mut Input, mut sender: CallSender, sent: &Notify) -> Result<()> {
    while let Some(content) = input.next().await? {
        if content.is_open() {
            continue;
        }
        let written = tokio::select! {
            biased;
            written = sender.send(item::encode(content)) => written,
            error = input.stalled(MAX_STALL) => return Err(error),
        };
        match written {
            Ok(()) => sent.notify_one(),
            Err(error) if error.reason == Some(ErrorReason::TooLarge) => return Err(error.into()),
            // The call is over, and its output tells why.
            Err(_) => return pending().await,
        }
    }
    sender.finish();
    Ok(())
}

/// Passes a tool's output to the calling client.
struct Reader<'a> {
    receiver: CallReceiver,
    output: &'a mut Output,
    input_sent: &'a Notify,
    /// Time after which a call fails that has no answer and carries nothing. An open output stream has no limit.
    max_silence: Duration,
    /// False for TypeScript's plain calls, which cannot receive events.
    has_call_id: bool,
}

impl Reader<'_> {
    async fn run(mut self) -> Result<Outcome> {
        loop {
            let item = match self.next().await? {
                Ok(Some(item)) => item,
                Ok(None) => return Ok(Ok(Content::empty())),
                Err(error) => return Ok(Err(error)),
            };
            let is_event = item.content_type == item::EVENT;
            let content = item::decode(item)?;
            if content.is_open() {
                self.output.open().await?;
            } else if is_event {
                if self.has_call_id {
                    self.output.send(content).await?;
                }
            } else if self.receiver.is_finished() && !self.output.is_streaming() {
                return Ok(Ok(content));
            } else {
                self.output.open().await?;
                self.output.send(content).await?;
            }
        }
    }

    async fn next(&mut self) -> Result<Result<Option<CallItem>, ClientError>> {
        let silence = async { while timeout(self.max_silence, self.input_sent.notified()).await.is_ok() {} };
        tokio::select! {
            biased;
            item = self.receiver.next() => Ok(item),
            () = silence, if !self.output.is_streaming() => {
                let remedy = "let it emit events or stream, or raise gateway.meshagent_tool_timeout";
                let text = format!("the tool gave no answer for {:?}, and may still run: {remedy}", self.max_silence);
                Err(Error::new(Code::Timeout, text))
            }
        }
    }
}

/// Returns the last content of a failed call. A tool's own error keeps its text and its code.
pub fn report(output: &Output, error: ClientError) -> Result<Content> {
    match error.reason {
        Some(ErrorReason::ToolUnavailable) => Err(Error::new(Code::NotFound, error.message)),
        Some(ErrorReason::ToolFailed) if !output.is_streaming() => {
            let code = error.metadata.get("code").and_then(|code| code.parse::<i32>().ok());
            let mut content = Content::error(&error.into());
            content.header.insert("code".into(), Value::from(code));
            Ok(content)
        }
        _ => Err(error.into()),
    }
}
