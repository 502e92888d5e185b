//! Passes a call to the SDK that hosts the tool, and returns the tool's output.

use std::sync::atomic::{AtomicBool, Ordering};

use conclave_client::{CallReceiver, CallSender, IncomingCall};
use conclave_proto::v1::{CallItem, CallOpen};
use serde_json::{Value, json};

use super::answers::{Answer, Expected, stalled};
use super::item;
use crate::connection::Connection;
use crate::content::Content;
use crate::error::{Code, Error, Result};
use crate::wire::{self, CALL_ID};

/// Fields of a call's metadata that reach the tool.
pub const CONTEXT_FIELDS: [&str; 2] = [ON_BEHALF_OF, "caller_context"];
const ON_BEHALF_OF: &str = "on_behalf_of_id";
/// Field of a call's metadata that asks for an item at the start of an output stream, because an SDK waits for that.
pub const MARK_STREAM: &str = "mark_stream";

/// Sends one call and its input to the hosting client.
pub struct Delivery<'a> {
    connection: &'a Connection,
    toolkit: &'a str,
    id: u64,
    is_input_open: AtomicBool,
}

/// Receives the output of one call from the hosting client.
pub struct Collection<'a> {
    pub answers: Expected,
    pub output: &'a mut CallSender,
}

/// Serves a call of a registered toolkit. Returns the content that ends it.
pub async fn serve(connection: &Connection, call: &mut IncomingCall) -> Result<Content> {
    let IncomingCall { open, input, output } = call;
    let metadata: Value = serde_json::from_slice(&open.metadata).unwrap_or_default();
    check_on_behalf_of(open, &metadata[ON_BEHALF_OF])?;
    let arguments = if open.input_stream { Content::open() } else { first_input(input).await? };
    let mut collection = Collection { answers: connection.toolkits.answers.expect(), output };
    let delivery = Delivery::new(connection, &open.toolkit, collection.answers.id);
    let collect = async {
        let response = collection.response().await?;
        if !response.is_open() {
            return Ok(response);
        }
        if metadata[MARK_STREAM] == true {
            collection.send(item::encode(response)).await?;
            return Ok(collection.stream().await?.close);
        }
        // The Python SDK reports an exception as a last item, which other clients would take for a result.
        let end = collection.stream().await?;
        Ok(end.last_error.unwrap_or(end.close))
    };
    let deliver = async {
        delivery.start(open, &metadata, arguments).await?;
        delivery.forward(input).await
    };
    let result = tokio::select! {
        Err(error) = deliver => Err(error),
        result = collect => result,
    };
    drop(collection);
    delivery.abort_on_error(result).await
}

/// Refuses a user who names another participant. This end of the call checks, because the caller need not be an SDK.
fn check_on_behalf_of(open: &CallOpen, claimed: &Value) -> Result<()> {
    if open.may_act_for_others || claimed.is_null() || claimed.as_str() == Some(open.caller.as_str()) {
        return Ok(());
    }
    let text = format!("{ON_BEHALF_OF} names another participant: omit it, or use a token with the role agent or tool");
    Err(Error::new(Code::PermissionDenied, text))
}

/// Ends a call's output with the content that the tool wrote last.
pub fn finish(output: CallSender, last: Content) {
    let number = |field| last.header.get(field).and_then(Value::as_i64);
    let text = |field| wire::text(&last.header, field).unwrap_or("the tool failed");
    if last.kind() == "error" {
        output.fail(number("code").and_then(|code| code.try_into().ok()).unwrap_or_default(), text("text"));
    } else if !last.is_close() {
        // The caller learns of a result that is too large.
        let _ = output.finish_with(item::encode(last));
    } else if number("status_code").is_none_or(|status| Content::close().header["status_code"] == status) {
        output.finish();
    } else {
        output.fail(Code::InvalidRequest as i32, text("message"));
    }
}

/// Reads the first item of a call's input.
pub async fn first_input(input: &mut CallReceiver) -> Result<Content> {
    Ok(next_input(input).await?.unwrap_or_else(Content::empty))
}

pub async fn next_input(input: &mut CallReceiver) -> Result<Option<Content>> {
    match input.next().await?.map(item::decode).transpose()? {
        Some(content) if content.kind() == "control" => Err(Error::invalid("a control content is not an input")),
        content => Ok(content),
    }
}

impl<'a> Delivery<'a> {
    pub fn new(connection: &'a Connection, toolkit: &'a str, id: u64) -> Delivery<'a> {
        Delivery { connection, toolkit, id, is_input_open: false.into() }
    }

    /// Starts the tool. The caller's id is the one that the cluster has verified.
    pub async fn start(&self, open: &CallOpen, metadata: &Value, arguments: Content) -> Result<()> {
        let mut header = json!({"name": open.tool, "caller_id": open.caller, CALL_ID: self.id.to_string()});
        for field in CONTEXT_FIELDS {
            header[field] = metadata[field].clone();
        }
        let is_stream = arguments.is_open();
        header["arguments"] = arguments.header.into();
        self.connection.send(self.id, &format!("room.tool_call.{}", self.toolkit), header, arguments.data).await?;
        self.is_input_open.store(is_stream, Ordering::Relaxed);
        Ok(())
    }

    /// Sends the remaining input and its end.
    pub async fn forward(&self, input: &mut CallReceiver) -> Result<()> {
        while let Some(content) = next_input(input).await? {
            self.send(content).await;
        }
        self.send(Content::close()).await;
        Ok(())
    }

    /// Sends an item if the input stream is open.
    pub async fn send(&self, content: Content) {
        if self.is_input_open.load(Ordering::Relaxed) {
            let is_last = content.is_close();
            let mut header = json!({CALL_ID: self.id.to_string()});
            header["chunk"] = content.header.into();
            let kind = format!("room.tool_call_request_chunk.{}", self.toolkit);
            // If the client is gone, the call ends after the output that it has written.
            let _ = self.connection.push(&kind, header, content.data).await;
            self.is_input_open.store(!is_last, Ordering::Relaxed);
        }
    }

    /// Ends the input of a call that has failed. The protocol has no other way to stop a tool.
    pub async fn abort_on_error(&self, result: Result<Content>) -> Result<Content> {
        if let Err(error) = &result {
            self.send(Content::close_with(error)).await;
        }
        result
    }
}

/// The end of a tool's output stream.
pub struct StreamEnd {
    pub close: Content,
    /// The item before `close`, if it was an error.
    last_error: Option<Content>,
}

impl Collection<'_> {
    /// Waits for the tool's response, and passes on the events before it.
    pub async fn response(&mut self) -> Result<Content> {
        loop {
            match self.next().await? {
                Answer::Response(content) => return Ok(content),
                Answer::Chunk(content) if content.is_close() => return Ok(content),
                Answer::Chunk(event) => self.send(item::encode_event(event)).await?,
            }
        }
    }

    /// Passes on the items of the open stream.
    pub async fn stream(&mut self) -> Result<StreamEnd> {
        let mut last_error = None;
        loop {
            let (Answer::Response(content) | Answer::Chunk(content)) = self.next().await?;
            if content.is_close() {
                return Ok(StreamEnd { close: content, last_error });
            }
            last_error = (content.kind() == "error").then(|| content.clone());
            self.send(item::encode(content)).await?;
        }
    }

    pub async fn send(&mut self, item: CallItem) -> Result<()> {
        Ok(self.answers.evicted.run_until_cancelled(self.output.send(item)).await.ok_or_else(stalled)??)
    }

    async fn next(&mut self) -> Result<Answer> {
        tokio::select! {
            biased;
            answer = self.answers.next() => answer,
            () = self.output.closed() => Err(Error::new(Code::InvalidState, "the caller has left or given up")),
        }
    }
}
