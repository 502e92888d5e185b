//! Turns a client's messages into calls, and runs each call as a task.
//!
//! Invariant: handlers are first polled in the order of their messages. A handler keeps that order if the first thing
//! that it awaits is a fair lock or [`Connection::submit`].

use std::sync::Arc;

use conclave_edge::budget::Charge;
use futures::FutureExt;
use serde_json::{Map, Value};
use tokio::sync::{OwnedSemaphorePermit, Semaphore, mpsc};
use tokio::task::{JoinSet, unconstrained};
use tokio::time::{sleep, timeout};

use crate::call::{Call, Input, Output};
use crate::connection::Connection;
use crate::content::Content;
use crate::error::{Code, Error, Result};
use crate::inputs::{Inputs, Item};
use crate::limits::{ADMISSION_TIMEOUT, FINISH_TIMEOUT, MAX_NAME_BYTES, MAX_REQUESTS, MAX_REQUESTS_BYTES};
use crate::wire::{self, Assembled, CALL_ID, Message};
use crate::{dispatch, toolkits};

const INVOKE: &str = "room.invoke_tool";
const REQUEST_CHUNK: &str = "room.tool_call_request_chunk";
const HOST_RESPONSE: &str = "room.tool_call_response";
const HOST_CHUNK: &str = "room.tool_call_response_chunk";

/// A request's share of the connection's limits, and of the gateway's memory.
type Permit = (OwnedSemaphorePermit, Charge);

struct Requests<'a> {
    connection: &'a Arc<Connection>,
    inputs: Inputs,
    tasks: JoinSet<()>,
    space: Arc<Semaphore>,
}

/// Handles messages until the socket has ended, and then lets the handlers finish.
pub async fn run(connection: &Arc<Connection>, mut messages: mpsc::Receiver<(Box<Assembled>, Charge)>) {
    let handled = async {
        let space = Arc::new(Semaphore::new(MAX_REQUESTS_BYTES));
        let mut requests = Requests { connection, inputs: Inputs::new(), tasks: JoinSet::new(), space };
        loop {
            tokio::select! {
                biased;
                Some(_) = requests.tasks.join_next() => {}
                message = messages.recv() => match message {
                    // Boxed, so that an idle connection does not reserve the memory of this future.
                    Some((message, _charge)) => Box::pin(requests.handle(*message)).await,
                    None => break,
                },
            }
        }
        drop(requests.inputs);
        while requests.tasks.join_next().await.is_some() {}
    };
    tokio::select! {
        () = handled => {}
        () = connection.closed.cancelled().then(|()| sleep(FINISH_TIMEOUT)) => {}
    }
}

impl Requests<'_> {
    async fn handle(&mut self, assembled: Assembled) {
        let (id, result) = match assembled {
            Assembled::Incomplete => return,
            Assembled::Complete(message) => (message.id, self.route(message).await),
            Assembled::Invalid { message, error } => (message.id, self.fail(message, error).await),
        };
        if let Err(error) = result {
            // This fails only if the client is gone.
            let _ = self.connection.respond(id, Content::error(&error)).await;
        }
    }

    async fn route(&mut self, mut message: Message) -> Result<()> {
        match message.kind.as_str() {
            INVOKE => return self.invoke(message).await,
            REQUEST_CHUNK => {
                let call_id = name(&message.header, CALL_ID)?;
                let content = Content::take(&mut message.header, "chunk", message.data);
                self.inputs.deliver(Item { call_id, content, size_bytes: message.size_bytes }).await;
                // TypeScript and old Python SDKs wait for this answer before they send the next item.
                return self.connection.respond(message.id, Content::empty()).await;
            }
            HOST_RESPONSE | HOST_CHUNK => toolkits::host_message(self.connection, message).await,
            _ => {
                let permit = self.admit(message.size_bytes).await?;
                let call = Call {
                    connection: self.connection.clone(),
                    toolkit: String::new(),
                    tool: message.kind,
                    arguments: Content::json(message.header.into()),
                    header: Map::new(),
                    input: Input::default(),
                    output: Output::new(self.connection.clone(), message.id, None),
                };
                self.start(call, permit);
            }
        }
        Ok(())
    }

    /// Reports an unreadable message to the side that waits for it. A stream must not go on with an item missing.
    async fn fail(&mut self, mut message: Message, error: Error) -> Result<()> {
        match (message.kind.as_str(), wire::text(&message.header, CALL_ID)) {
            (HOST_RESPONSE, _) => message.header = Content::error(&error).header,
            (HOST_CHUNK, Some(_)) => {
                drop(message.header.insert("chunk".into(), Content::close_with(&error).header.into()))
            }
            (REQUEST_CHUNK, Some(call_id)) => {
                let item =
                    Item { call_id: call_id.to_owned(), content: Err(error.clone()), size_bytes: MAX_NAME_BYTES };
                self.inputs.deliver(item).await;
                return Err(error);
            }
            (HOST_CHUNK | REQUEST_CHUNK, None) => {
                self.connection.cut();
                return Ok(());
            }
            _ => return Err(error),
        }
        toolkits::host_message(self.connection, message).await;
        self.connection.warn(&error.text).await
    }

    async fn invoke(&mut self, Message { id, mut header, data, size_bytes, .. }: Message) -> Result<()> {
        let toolkit = name(&header, "toolkit")?;
        let tool = name(&header, "tool")?;
        let arguments = Content::take(&mut header, "arguments", data)?;
        let call_id = name(&header, CALL_ID);
        let stream = arguments.is_open().then(|| call_id.clone()).transpose()?;
        let permit = self.admit(size_bytes).await?;
        let input = stream.as_ref().map(|call_id| self.inputs.open(call_id)).transpose()?.unwrap_or_default();
        let output = Output::new(self.connection.clone(), id, call_id.ok());
        self.start(
            Call { connection: self.connection.clone(), toolkit, tool, arguments, header, input, output },
            permit,
        );
        if let Some(call_id) = stream {
            self.inputs.deliver_early(&call_id).await;
        }
        Ok(())
    }

    /// Waits for room among the requests in progress, which slows down a client that sends a burst.
    async fn admit(&self, size_bytes: usize) -> Result<Permit> {
        let share = size_bytes.clamp(MAX_REQUESTS_BYTES / MAX_REQUESTS, MAX_REQUESTS_BYTES);
        let permit = timeout(ADMISSION_TIMEOUT, self.space.clone().acquire_many_owned(share as u32)).await;
        let with_memory = |permit| (permit, self.connection.footprint.kept().of(size_bytes));
        permit.ok().and_then(Result::ok).map(with_memory).ok_or_else(|| {
            let limits = format!("{MAX_REQUESTS} requests and {MAX_REQUESTS_BYTES} bytes");
            Error::new(Code::OperationFailed, format!("a connection may have {limits} in progress: wait for answers"))
        })
    }

    fn start(&mut self, call: Call, permit: Permit) {
        let mut task = dispatch::run(call).map(|()| drop(permit)).boxed();
        // Without `unconstrained`, tokio could make the handler yield before it has taken its place in a lock's queue.
        if unconstrained(&mut task).now_or_never().is_none() {
            self.tasks.spawn(task);
        }
    }
}

fn name(header: &Map<String, Value>, field: &str) -> Result<String> {
    let name = wire::text(header, field).filter(|name| (1..=MAX_NAME_BYTES).contains(&name.len()));
    name.map(str::to_owned)
        .ok_or_else(|| Error::invalid(format!("{field} must be a text of 1 to {MAX_NAME_BYTES} bytes")))
}
