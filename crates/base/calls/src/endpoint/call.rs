//! The state of one call at one of its ends.

use std::task::Waker;

use conclave_proto::google::rpc::Status;
use conclave_proto::v1::call_end::Failure;
use conclave_proto::v1::{CallEnd, CallFrame, CallOpen, CallSignal};

use super::ToolCall;
use super::inbox::Inbox;
use super::outbox::Outbox;
use crate::{Address, errors, signal};

#[derive(Debug, Default)]
pub struct Call {
    /// The call's id in frames.
    pub id: u64,
    /// `None` while the caller looks for a provider.
    pub peer: Option<Address>,
    /// `None` at the tool's end.
    pub request: Option<ToolCall>,
    pub input_stream: bool,
    /// Number of times that the first frame was sent and not returned. While it is 0, the tool has not got the call.
    pub opens_in_doubt: u32,
    pub outbox: Outbox,
    pub inbox: Inbox,
    pub reader: Handle,
    pub writer: Handle,
    /// True once this end exchanges no more frames.
    pub is_closed: bool,
    pub error: Option<Status>,
    /// True while the call is in the table's queue of calls with frames to send.
    pub is_queued: bool,
    /// True if an empty frame must follow the output's end. The caller then confirms the end at once.
    pub is_probe_due: bool,
}

/// The application's use of one direction of a call.
#[derive(Debug, Default)]
pub struct Handle {
    pub is_released: bool,
    pub waker: Option<Waker>,
}

impl Handle {
    pub fn wake(&mut self) {
        if let Some(waker) = self.waker.take() {
            waker.wake();
        }
    }
}

impl Call {
    pub fn has_frame(&self) -> bool {
        let probes = self.is_probe_due && self.outbox.is_sent();
        !self.is_closed && self.peer.is_some() && (self.outbox.has_frame() || self.inbox.is_report_due() || probes)
    }

    pub fn next_frame(&mut self) -> Option<CallFrame> {
        let peer = self.peer.filter(|_| self.has_frame())?;
        self.is_probe_due &= !self.outbox.is_sent();
        let mut frame = self.outbox.next_frame().unwrap_or_default();
        frame.peer = peer.0;
        frame.call = self.id;
        frame.to_caller = self.request.is_none();
        self.inbox.report(&mut frame);
        if let (1, Some(request)) = (frame.sequence, &self.request) {
            self.opens_in_doubt = self.opens_in_doubt.saturating_add(1);
            frame.open = Some(CallOpen {
                toolkit: request.toolkit.clone(),
                tool: request.tool.clone(),
                metadata: request.metadata.clone(),
                input_stream: self.input_stream,
                ..Default::default()
            });
        }
        Some(frame)
    }

    /// Sends the unconfirmed frames again, or else a frame with only the confirmations.
    pub fn resend(&mut self) {
        self.outbox.rewind();
        self.inbox.request_report();
    }

    /// Stops exchanging frames. Returns the signal that tells the other end, if that end may know the call.
    pub fn close(&mut self, error: Option<Status>) -> Option<CallFrame> {
        if std::mem::replace(&mut self.is_closed, true) {
            return None;
        }
        self.error = self.error.take().or(error);
        self.outbox.clear();
        self.reader.wake();
        self.writer.wake();
        let to_caller = self.request.is_none();
        let peer = self.peer.filter(|_| to_caller || self.opens_in_doubt > 0)?;
        Some(CallFrame { call: self.id, to_caller, ..signal(CallSignal::Close, peer) })
    }

    /// Ends a tool's output with a failure, unless the output has ended.
    pub fn end_output(&mut self, failure: Failure) {
        if !self.is_closed && !self.outbox.is_ended() {
            self.outbox.write(None, Some(CallEnd { failure: failure.into(), ..Default::default() }));
        }
    }

    /// Returns `error`, or `OUTCOME_UNKNOWN` at a caller whose call may have reached the tool.
    pub fn unless_in_doubt(&self, error: Status) -> Status {
        if self.opens_in_doubt == 0 { error } else { errors::outcome_unknown(&error.message).into() }
    }

    /// True if the application can no longer write, and no further item will arrive.
    pub fn is_over(&self) -> bool {
        self.is_closed || self.error.is_some()
    }

    pub fn error(&self) -> Status {
        self.error.clone().unwrap_or_else(over)
    }

    pub fn is_released(&self) -> bool {
        self.reader.is_released && self.writer.is_released
    }
}

pub fn over() -> Status {
    errors::cancelled("the other end has cancelled or finished the call").into()
}
