//! Makes one call of a tool on a session inside the gateway. Opening that session writes nothing to the log.

use std::collections::BTreeMap;
use std::future::pending;
use std::sync::Arc;
use std::task::{Context, Poll, Waker};

use conclave_calls::{CallKey, Endpoint, Ticket, ToolCall};
use conclave_proto::google::rpc;
use conclave_proto::status::{ApiError, reason_of_frame, to_session_frame_status};
use conclave_proto::v1::server_frame::Body;
use conclave_proto::v1::{CallItem, ClientFrame, ErrorReason, Hello, ServerFrame, client_frame};
use http::HeaderMap;
use prost::Message;
use tokio::time::{Instant, timeout_at};
use tonic::{Code, Status};

use crate::auth::Caller;
use crate::core::Core;
use crate::websocket::link::Link;
use crate::wire;

pub struct RunningCall {
    /// `None` once the session has ended.
    link: Option<Link>,
    endpoint: Endpoint,
    key: CallKey,
    deadline: Option<Instant>,
    last_sequence: u64,
    unanswered: BTreeMap<u64, Ticket>,
}

impl RunningCall {
    pub fn start(
        core: &Arc<Core>,
        caller: &Caller,
        headers: &HeaderMap,
        room: String,
        call: ToolCall,
        input: CallItem,
    ) -> Result<Self, Status> {
        let deadline = call.timeout.map(|timeout| Instant::now() + timeout);
        let mut endpoint = Endpoint::new(room.clone());
        let key = endpoint.start(call, Some(input)).map_err(to_status)?;
        let mut link = Link::open(core, caller, headers)?;
        link.put([frame(0, client_frame::Body::Hello(Hello { room, ..Default::default() }))]);
        Ok(RunningCall { link: Some(link), endpoint, key, deadline, last_sequence: 0, unanswered: BTreeMap::new() })
    }

    /// Returns the next item of the output, or `None` at its end. Cancel-safe.
    pub async fn next(&mut self) -> Result<Option<CallItem>, Status> {
        loop {
            if let Poll::Ready(item) = self.read() {
                return item;
            }
            self.exchange().await;
        }
    }

    /// Serves the session without granting credit. Unread frames would otherwise fill the connection to the host, which
    /// other clients share. Cancel-safe.
    pub async fn keep_connected(&mut self) -> ! {
        loop {
            self.exchange().await;
        }
    }

    /// Cancels the call. Returns `error`, or `OUTCOME_UNKNOWN` if the tool may have got the call.
    pub fn interrupt(&mut self, error: ApiError) -> Status {
        to_status(self.endpoint.interrupt(self.key, error.into()))
    }

    /// Closes the session, which tells the provider that the call is over.
    pub async fn close(self) {
        if let Some(link) = self.link {
            link.leave().await;
        }
    }

    fn read(&mut self) -> Poll<Result<Option<CallItem>, Status>> {
        // Only this task changes the endpoint, so it needs no waker.
        let read = self.endpoint.poll_read(self.key, &Context::from_waker(Waker::noop()));
        read.map(|read| read.map(|read| read.item).map_err(to_status))
    }

    /// Sends the frames that are due, and handles the next frames of the session or the timeout.
    async fn exchange(&mut self) {
        if self.deadline.take_if(|deadline| *deadline <= Instant::now()).is_some() {
            return self.endpoint.time_out(self.key);
        }
        let Some(link) = &mut self.link else { return pending().await };
        while let Some((ticket, request)) = self.endpoint.next_request() {
            self.last_sequence += 1;
            self.unanswered.insert(self.last_sequence, ticket);
            link.put([frame(self.last_sequence, request)]);
        }
        while let Some(batch) = self.endpoint.next_batch() {
            link.put([frame(0, client_frame::Body::CallBatch(batch))]);
        }
        let frames = match self.deadline {
            Some(deadline) => timeout_at(deadline, link.turn()).await.unwrap_or_else(|_| Ok(Vec::new())),
            None => link.turn().await,
        };
        match frames {
            Ok(frames) => frames.into_iter().for_each(|frame| self.receive(frame)),
            Err(status) => {
                self.link = None;
                self.endpoint.end(&to_session_frame_status(&status));
            }
        }
    }

    fn receive(&mut self, frame: ServerFrame) {
        match (frame.body, self.unanswered.remove(&frame.reply_to)) {
            (Some(Body::Status(status)), Some(ticket)) => self.endpoint.answered(ticket, Err(status)),
            (Some(reply), Some(ticket)) => self.endpoint.answered(ticket, Ok(reply)),
            (Some(Body::CallBatch(batch)), None) => self.endpoint.receive(batch),
            (Some(Body::Welcome(_)), None) => self.endpoint.resume(),
            _ => {}
        }
    }
}

fn frame(sequence: u64, body: client_frame::Body) -> ClientFrame {
    ClientFrame { sequence, body: Some(body), ..Default::default() }
}

/// Converts a call's error. If the tool may have run, the client's gRPC library must not repeat the call.
fn to_status(mut error: rpc::Status) -> Status {
    /// The message travels twice in the trailers, escaped, and gRPC libraries accept only 8 KiB of those.
    const MAX_MESSAGE_BYTES: usize = 1 << 10;
    error.message.truncate(error.message.floor_char_boundary(MAX_MESSAGE_BYTES));
    let status = Status::with_details(Code::from_i32(error.code), &error.message, error.encode_to_vec().into());
    match reason_of_frame(&error) {
        Some(ErrorReason::OutcomeUnknown | ErrorReason::CallTimeout | ErrorReason::ToolFailed) => {
            wire::disable_grpc_retry(status)
        }
        _ => status,
    }
}
