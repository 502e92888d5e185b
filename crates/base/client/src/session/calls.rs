//! Makes calls on a session, and carries their input and output. `conclave-calls` has the protocol.

use std::future::poll_fn;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;

use conclave_calls::{CallKey, Endpoint, ToolCall, tool_failure};
use conclave_proto::v1::{CallEnd, CallItem};
use conclave_types::limits::DEFAULT_CALL_TIMEOUT_MS;
use tokio::time::{Instant, timeout_at};

use super::Session;
use super::shared::Shared;
use crate::ClientError;

/// Calls run at most once, and continue when the session loses a host or a gateway.
impl Session {
    /// Calls a tool and returns the last item of its output, or an empty item if it wrote none. The default timeout is
    /// 60 s. Dropping the future cancels the call.
    pub async fn call_tool(&self, mut call: ToolCall, input: CallItem) -> Result<CallItem, ClientError> {
        call.timeout.get_or_insert(Duration::from_millis(DEFAULT_CALL_TIMEOUT_MS));
        self.stream_tool(call, input)?.last().await
    }

    /// Starts a call with one input item, and returns its output.
    pub fn stream_tool(&self, call: ToolCall, input: CallItem) -> Result<CallReceiver, ClientError> {
        self.start_call(call, Some(input)).map(CallReceiver::new)
    }

    /// Starts a call with streams in both directions.
    pub fn open_call(&self, call: ToolCall) -> Result<(CallSender, CallReceiver), ClientError> {
        self.start_call(call, None).map(CallHandle::split)
    }

    fn start_call(&self, call: ToolCall, input: Option<CallItem>) -> Result<CallHandle, ClientError> {
        let deadline = call.timeout.and_then(|timeout| Instant::now().checked_add(timeout));
        let key = self.shared.with_calls(|calls| calls.start(call, input))?;
        Ok(CallHandle { shared: self.shared.clone(), key, deadline })
    }
}

/// Writes a caller's input or a tool's output. Dropping an unfinished sender aborts the call: a tool then gets
/// `CALL_CANCELLED`, and a caller gets `OUTCOME_UNKNOWN`.
#[derive(Debug)]
pub struct CallSender(CallHandle);

impl CallSender {
    /// Sends an item of at most 16 MiB. Waits while the reader is behind. Fails if the item is too large or the call is
    /// over. Cancel-safe: the item is sent completely or not at all.
    pub async fn send(&mut self, item: CallItem) -> Result<(), ClientError> {
        self.0.wait(Endpoint::poll_writable).await;
        self.write(Some(item), None)
    }

    /// Ends the stream successfully.
    pub fn finish(self) {
        // Writing an end fails only if the call is over already.
        let _ = self.write(None, Some(CallEnd::default()));
    }

    /// Sends a last item and the end in one frame. If a tool's item is too large, its caller gets `TOOL_FAILED`.
    pub fn finish_with(self, item: CallItem) -> Result<(), ClientError> {
        let written = self.write(Some(item), Some(CallEnd::default()));
        written.inspect_err(|error| self.fail(0, &error.message))
    }

    /// Ends a tool's output with `TOOL_FAILED`. The caller's error has the first 4 KiB of `message`, and the metadata
    /// `code` unless that is 0. On a caller's input, cancels the call.
    pub fn fail(self, code: i32, message: &str) {
        let _ = self.write(None, Some(tool_failure(code, message)));
    }

    /// Waits until the call is over, for example because the caller cancelled it or left.
    pub async fn closed(&mut self) {
        self.0.wait(Endpoint::poll_closed).await;
    }

    fn write(&self, item: Option<CallItem>, end: Option<CallEnd>) -> Result<(), ClientError> {
        Ok(self.0.shared.with_calls(|calls| calls.write(self.0.key, item, end))?)
    }
}

impl Drop for CallSender {
    fn drop(&mut self) {
        self.0.shared.with_calls(|calls| calls.release_writer(self.0.key));
    }
}

/// Reads a tool's input or a caller's output. A caller that drops its receiver cancels the call. A tool that drops its
/// receiver discards the remaining input.
#[derive(Debug)]
pub struct CallReceiver {
    handle: CallHandle,
    is_finished: bool,
}

impl CallReceiver {
    fn new(handle: CallHandle) -> Self {
        CallReceiver { handle, is_finished: false }
    }

    /// Returns the next item, or `None` after a successful end. An error follows the items that arrived before it.
    /// Cancel-safe.
    pub async fn next(&mut self) -> Result<Option<CallItem>, ClientError> {
        if self.is_finished {
            return Ok(None);
        }
        let read = self.handle.wait(Endpoint::poll_read).await?;
        self.is_finished = read.is_last;
        Ok(read.item)
    }

    /// True once `next` has returned `None`, or an item that was sent with [`CallSender::finish_with`].
    pub fn is_finished(&self) -> bool {
        self.is_finished
    }

    /// Reads to the end and returns the last item, or an empty item if there was none.
    pub async fn last(mut self) -> Result<CallItem, ClientError> {
        let mut last = CallItem::default();
        while let Some(item) = self.next().await? {
            last = item;
        }
        Ok(last)
    }
}

impl Drop for CallReceiver {
    fn drop(&mut self) {
        self.handle.shared.with_calls(|calls| calls.release_reader(self.handle.key));
    }
}

/// Refers to one call of a session.
#[derive(Debug, Clone)]
pub(super) struct CallHandle {
    pub shared: Arc<Shared>,
    pub key: CallKey,
    pub deadline: Option<Instant>,
}

impl CallHandle {
    pub fn split(self) -> (CallSender, CallReceiver) {
        (CallSender(self.clone()), CallReceiver::new(self))
    }

    /// Waits until `poll` is ready. At the deadline, ends the call, which makes every poll ready.
    async fn wait<T>(&self, poll: fn(&mut Endpoint, CallKey, &Context<'_>) -> Poll<T>) -> T {
        let mut ready = poll_fn(|context| self.shared.with_calls(|calls| poll(calls, self.key, context)));
        if let Some(deadline) = self.deadline {
            // A timeout alone would never fire for a call that always has an item ready.
            if Instant::now() < deadline
                && let Ok(value) = timeout_at(deadline, &mut ready).await
            {
                return value;
            }
            self.shared.with_calls(|calls| calls.time_out(self.key));
        }
        ready.await
    }
}
