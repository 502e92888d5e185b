//! The tool `messaging.stream`: a stream between two participants, which is a call of [`PARTICIPANT_TOOLKIT`].
//!
//! Unlike other calls, the stream ends as soon as either side closes its direction.

use conclave_client::{IncomingCall, ToolCall};
use conclave_proto::v1::ErrorReason;
use serde::Deserialize;
use serde_json::{Value, json};
use tokio::sync::Notify;

use crate::call::Call;
use crate::connection::Connection;
use crate::content::Content;
use crate::error::{Code, Error, Result};
use crate::toolkits::provider::{Collection, Delivery, first_input, next_input};
use crate::toolkits::{PARTICIPANT_TOOLKIT, caller, identity_of, item};

pub const TOOL: &str = "stream";

#[derive(Deserialize)]
struct Opening {
    to_participant_id: String,
}

/// Opens a stream to the participant that the first item names.
pub async fn invoke(call: &mut Call) -> Result<Content> {
    call.connection.grants.require("messaging", "send")?;
    let first = call.input.next().await?.ok_or_else(needs_first_item)?;
    let provider = first.parse::<Opening>()?.to_participant_id;
    identity_of(&call.connection, &provider).await?;
    let target = ToolCall { provider, ..ToolCall::new(PARTICIPANT_TOOLKIT, TOOL) };
    let (mut sender, receiver) = call.connection.session.open_call(target)?;
    sender.send(item::encode(first)).await?;
    match caller::relay(call, Some(sender), receiver).await? {
        // The SDK reports a normal end as the other participant's departure.
        Err(error) if error.reason == Some(ErrorReason::OutcomeUnknown) && call.output.is_streaming() => {
            Ok(Content::close())
        }
        outcome => outcome.or_else(|error| caller::report(&call.output, error)),
    }
}

/// Asks the client to accept a stream, and carries it. Returns the content that ends it.
pub async fn serve(connection: &Connection, call: &mut IncomingCall) -> Result<Content> {
    if connection.grants.require("messaging", "read").is_err() {
        return Err(Error::new(Code::PermissionDenied, "the recipient's token does not grant messaging"));
    }
    let IncomingCall { open, input, output } = call;
    let mut first = first_input(input).await?;
    let fields = first.header.get_mut("json").and_then(Value::as_object_mut).ok_or_else(needs_first_item)?;
    fields.insert("from_participant_id".into(), json!(open.caller));
    let mut collection = Collection { answers: connection.toolkits.answers.expect(), output };
    let id = collection.answers.id;
    let delivery = Delivery::new(connection, "messaging", id);
    let accepted = Notify::new();
    let deliver = async {
        delivery.start(open, &Value::Null, Content::open()).await?;
        delivery.send(first).await;
        if let Some(second) = next_input(input).await? {
            // The SDK ends a stream that carries a message before it is accepted.
            accepted.notified().await;
            delivery.send(second).await;
        }
        delivery.forward(input).await.map(|()| Content::close())
    };
    let collect = async {
        let response = collection.response().await?;
        if !response.is_open() {
            return Ok(response);
        }
        collection.send(item::encode(Content::json(json!({"kind": "accepted", "stream_id": id.to_string()})))).await?;
        accepted.notify_one();
        Ok(collection.stream().await?.close)
    };
    let result = tokio::select! {
        biased;
        result = deliver => result,
        result = collect => result,
    };
    drop(collection);
    delivery.abort_on_error(result).await
}

fn needs_first_item() -> Error {
    Error::invalid("the input must be a stream whose first item is a JSON object with to_participant_id")
}
