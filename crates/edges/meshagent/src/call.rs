//! One request of a client, with its streams.

use std::sync::Arc;
use std::time::Duration;

use serde::de::DeserializeOwned;
use serde_json::{Map, Value, json};
use tokio::sync::{OwnedSemaphorePermit, Semaphore, mpsc};
use tokio::time::sleep;

use crate::connection::Connection;
use crate::content::Content;
use crate::error::{Code, Error, Result, quoted};
use crate::limits::MAX_INPUT_BYTES;
use crate::wire::RESPONSE;

/// A request, as its handler gets it.
pub struct Call {
    pub connection: Arc<Connection>,
    /// Empty for a request that is not a tool call.
    pub toolkit: String,
    /// The tool's name, or the type of a request that is not a tool call.
    pub tool: String,
    /// The input, or [`Content::open`] if the input is a stream.
    pub arguments: Content,
    /// The header of a tool call without `arguments`, for fields such as `participant_id`.
    pub header: Map<String, Value>,
    pub input: Input,
    pub output: Output,
}

impl Call {
    /// Reads the arguments; see [`Content::parse`].
    pub fn parse<T: DeserializeOwned>(&self) -> Result<T> {
        self.arguments.parse()
    }

    /// Returns the error for a tool that the toolkit does not have.
    pub fn unknown_tool(&self) -> Error {
        Error::new(Code::NotFound, format!("the toolkit {} has no tool {}", self.toolkit, quoted(&self.tool)))
    }
}

/// An item of an input stream, with its share of the connection's input buffer.
pub type Chunk = (Result<Content>, OwnedSemaphorePermit, conclave_edge::budget::Charge);

/// The items that the client streams to a call. The default has none.
#[derive(Default)]
pub struct Input(Option<(mpsc::UnboundedReceiver<Chunk>, Arc<Semaphore>)>);

impl Input {
    /// Creates a stream whose items take their shares from `space`.
    #[expect(clippy::disallowed_methods, reason = "each item holds a share of MAX_INPUT_BYTES")]
    pub fn channel(space: Arc<Semaphore>) -> (mpsc::UnboundedSender<Chunk>, Input) {
        let (tx, rx) = mpsc::unbounded_channel();
        (tx, Input(Some((rx, space))))
    }

    /// Returns the next item, or `None` once the client has closed the stream. Fails after the last buffered item if
    /// the connection has ended, so that a partial input never looks complete. Cancel-safe.
    pub async fn next(&mut self) -> Result<Option<Content>> {
        let Some((chunks, _)) = &mut self.0 else { return Ok(None) };
        let content = chunks.recv().await.ok_or_else(Error::disconnected)?.0?;
        if content.is_close() {
            self.0 = None;
            return Ok(None);
        }
        Ok(Some(content))
    }

    /// Checks after each `interval` whether unread items of this stream hold up the connection, and returns if they do.
    pub async fn stalled(&self, interval: Duration) -> Error {
        loop {
            sleep(interval).await;
            if self.0.as_ref().is_some_and(|(chunks, space)| !chunks.is_empty() && space.available_permits() == 0) {
                let text =
                    format!("the connection has {MAX_INPUT_BYTES} bytes of unread input: let the tool read sooner");
                return Error::new(Code::OperationFailed, text);
            }
        }
    }
}

/// The way back to the caller: one answer, or a stream.
pub struct Output {
    connection: Arc<Connection>,
    request: u64,
    call_id: Option<String>,
    state: State,
}

#[derive(PartialEq)]
enum State {
    Unanswered,
    Streaming,
    Finished,
}

impl Output {
    pub fn new(connection: Arc<Connection>, request: u64, call_id: Option<String>) -> Output {
        Output { connection, request, call_id, state: State::Unanswered }
    }

    /// Answers with a stream, which ends when the handler returns.
    pub async fn open(&mut self) -> Result<()> {
        if self.call_id.is_none() {
            return Err(Error::invalid("the tool answers with a stream: call it as a stream, with a tool_call_id"));
        }
        if self.state == State::Unanswered {
            self.connection.respond(self.request, Content::open()).await?;
            self.state = State::Streaming;
        }
        Ok(())
    }

    /// Sends an item of the open stream. Waits while the client reads too slowly.
    pub async fn send(&self, content: Content) -> Result<()> {
        let mut header = json!({"tool_call_id": self.call_id});
        header["chunk"] = content.header.into();
        self.connection.push("room.tool_call_response_chunk", header, content.data).await
    }

    pub fn is_streaming(&self) -> bool {
        self.state == State::Streaming
    }

    /// Marks a message that gets no answer.
    pub fn omit_answer(&mut self) {
        self.state = State::Finished;
    }

    /// Answers before the handler returns, and waits until the answer is written to the socket.
    pub async fn answer_and_flush(&mut self, content: Content) -> Result<()> {
        self.state = State::Finished;
        self.connection.outbox.send_and_flush(self.request, RESPONSE, content.header.into(), content.data).await
    }

    /// Sends the handler's result: as the answer, or as the end of the stream.
    pub async fn finish(self, result: Result<Content>) -> Result<()> {
        match (&self.state, result) {
            (State::Unanswered, result) => {
                self.connection.respond(self.request, result.unwrap_or_else(|error| Content::error(&error))).await
            }
            (State::Streaming, Ok(last)) => self.send(if last.is_close() { last } else { Content::close() }).await,
            (State::Streaming, Err(error)) => {
                self.send(Content::error(&error)).await?;
                self.send(Content::close_with(&error)).await
            }
            (State::Finished, _) => Ok(()),
        }
    }
}
