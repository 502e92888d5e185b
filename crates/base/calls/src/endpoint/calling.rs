//! The caller's end: finds a provider for each call, and handles the provider's frames.
//!
//! A call is addressed to one session and not to a toolkit's name. A resent call therefore never reaches a second
//! provider of the same name.

use std::time::Duration;

use bytes::Bytes;
use conclave_proto::google::rpc::Status;
use conclave_proto::methods::Framed;
use conclave_proto::status::reason_of_frame;
use conclave_proto::v1::call_end::Failure;
use conclave_proto::v1::{CallEnd, CallFrame, CallItem, CallSignal, ErrorReason, GetToolkitRequest, server_frame};
use conclave_types::limits::{MAX_CALL_ITEM_BYTES, MAX_MADE_CALLS};

use super::call::{Call, over};
use super::{CallKey, Endpoint, Purpose};
use crate::{Address, errors, signal_in_reply, validate};

/// Number of providers that one call tries. Each attempt has its own id: the call's number times this value, plus the
/// attempt. A late refusal of one attempt thus cannot be taken for a refusal of the next.
const ATTEMPTS: u64 = 16;
/// Number of toolkits whose provider a session remembers. Calling any other toolkit costs one more round trip.
const MAX_ROUTES: usize = 64;

/// Names the tool to call.
#[derive(Debug, Clone, Default)]
pub struct ToolCall {
    pub toolkit: String,
    pub tool: String,
    /// The participant that offers the toolkit. Empty for the provider of a public toolkit.
    pub provider: String,
    /// Context for the tool, which the cluster neither reads nor verifies.
    pub metadata: Bytes,
    /// Time after which the caller cancels the call.
    pub timeout: Option<Duration>,
    /// Time to wait for the toolkit to be registered; at most 60 s.
    pub wait: Duration,
}

impl ToolCall {
    pub fn new(toolkit: impl Into<String>, tool: impl Into<String>) -> Self {
        ToolCall { toolkit: toolkit.into(), tool: tool.into(), ..Default::default() }
    }
}

/// The fields of a call that determine its provider.
#[derive(Debug, Clone, PartialEq)]
pub struct Target {
    toolkit: String,
    provider: String,
    wait: Duration,
}

impl Target {
    fn matches(&self, call: &ToolCall) -> bool {
        self.toolkit == call.toolkit && self.provider == call.provider && self.wait == call.wait
    }
}

impl Endpoint {
    /// Starts a call with one input item, or with an input stream if `input` is `None`. The application releases the
    /// call's reader, and the writer of an input stream.
    pub fn start(&mut self, request: ToolCall, input: Option<CallItem>) -> Result<CallKey, Status> {
        self.check_is_open()?;
        validate::call(&request)?;
        input.iter().try_for_each(|item| validate::item(item, MAX_CALL_ITEM_BYTES))?;
        if self.calls.made >= MAX_MADE_CALLS {
            return Err(errors::limit("calls of the session", MAX_MADE_CALLS).into());
        }
        self.last_number += 1;
        let key = CallKey::Made(self.last_number);
        let input_stream = input.is_none();
        let mut call =
            Call { id: self.last_number * ATTEMPTS, request: Some(request), input_stream, ..Default::default() };
        call.writer.is_released = !input_stream;
        call.outbox.write(input, (!input_stream).then(CallEnd::default));
        self.calls.insert(key, call);
        self.route(key);
        Ok(key)
    }

    /// Cancels a call whose timeout has passed.
    pub fn time_out(&mut self, key: CallKey) {
        self.calls.abort(key, |call| match &call.request {
            Some(request) if call.opens_in_doubt > 0 => errors::timed_out(request).into(),
            _ => unavailable(call),
        });
    }

    /// Cancels a call because of `error`. Returns that error, or `OUTCOME_UNKNOWN` if the tool may have got the call.
    pub fn interrupt(&mut self, key: CallKey, error: Status) -> Status {
        let error = self.calls.get(key).map_or_else(over, |call| call.unless_in_doubt(error));
        self.calls.abort(key, |_| error.clone());
        error
    }

    pub(super) fn receive_as_caller(&mut self, frame: CallFrame) {
        let key = CallKey::Made(frame.call / ATTEMPTS);
        let is_current =
            |call: &Call| !call.is_closed && call.id == frame.call && call.peer == Some(Address(frame.peer));
        let is_known = self.calls.get(key).is_some_and(is_current);
        let is_not_offered =
            frame.sequence == 1 && frame.end.as_ref().map(CallEnd::failure) == Some(Failure::NotOffered);
        match frame.signal() {
            CallSignal::Unspecified if !is_known => self.calls.send_close(&signal_in_reply(CallSignal::Close, &frame)),
            _ if !is_known => {}
            CallSignal::Unspecified if is_not_offered => {
                self.calls.send_close(&signal_in_reply(CallSignal::Close, &frame));
                self.reroute(key);
            }
            CallSignal::Unspecified => match self.accept(key, frame) {
                Ok(None) => {}
                Ok(Some(end)) => self.finish(key, end),
                Err(error) => self.calls.abort(key, |call| call.unless_in_doubt(error.into())),
            },
            CallSignal::Undelivered => {
                if self.count_returned_open(key) == 0 {
                    self.reroute(key);
                }
            }
            CallSignal::Refused => {
                if frame.sequence == 1 {
                    self.count_returned_open(key);
                }
                self.calls.abort(key, |call| call.unless_in_doubt(frame.status.unwrap_or_else(over)));
            }
            _ => self.calls.abort(key, |_| errors::outcome_unknown("the provider has given up on the call").into()),
        }
    }

    pub(super) fn looked_up(&mut self, target: Target, reply: Result<server_frame::Body, Status>) {
        self.lookups.retain(|pending| *pending != target);
        let found = match reply.map(|body| GetToolkitRequest::response_of(body)?.toolkit) {
            Ok(Some(toolkit)) => Ok(Address(toolkit.address)),
            Err(error) if reason_of_frame(&error) != Some(ErrorReason::ToolkitNotFound) => Err(error),
            _ => Err(errors::unavailable(&target.toolkit).into()),
        };
        let waits = |call: &Call| call.peer.is_none() && call.request.as_ref().is_some_and(|call| target.matches(call));
        for key in self.calls.select(waits) {
            match &found {
                Ok(address) => {
                    self.calls.update(key, |call| call.peer = Some(*address));
                }
                Err(error) => self.calls.abort(key, |_| error.clone()),
            }
        }
        if let Ok(address) = found {
            self.routes.truncate(MAX_ROUTES - 1);
            self.routes.push_front((target, address));
        }
    }

    /// Looks for another provider. The present one must not have run the call.
    pub(super) fn reroute(&mut self, key: CallKey) {
        let may_retry = self.calls.update(key, |call| {
            let peer = call.peer.take();
            self.routes.retain(|(_, address)| Some(*address) != peer);
            call.id += 1;
            call.opens_in_doubt = 0;
            call.outbox.rewind();
            call.outbox.is_complete() && !call.id.is_multiple_of(ATTEMPTS)
        });
        if may_retry == Some(true) { self.route(key) } else { self.calls.abort(key, unavailable) }
    }

    fn route(&mut self, key: CallKey) {
        let Some(request) = self.calls.get(key).and_then(|call| call.request.as_ref()) else { return };
        if let Some((_, address)) = self.routes.iter().find(|(target, _)| target.matches(request)) {
            self.calls.update(key, |call| call.peer = Some(*address));
        } else if !self.lookups.iter().any(|target| target.matches(request)) {
            let ToolCall { toolkit, provider, wait, .. } = request.clone();
            let target = Target { toolkit: toolkit.clone(), provider: provider.clone(), wait };
            let wait = wait.try_into().ok();
            let lookup = GetToolkitRequest { parent: self.room.clone(), toolkit, provider, wait, address_only: true };
            self.lookups.push(target.clone());
            self.request(Purpose::Lookup(Box::new(target)), lookup.into_body());
        }
    }

    /// Records that one copy of the first frame was not delivered. Returns the number of copies that may have been.
    fn count_returned_open(&mut self, key: CallKey) -> u32 {
        let in_doubt = self.calls.update(key, |call| {
            call.opens_in_doubt = call.opens_in_doubt.saturating_sub(1);
            call.opens_in_doubt
        });
        in_doubt.unwrap_or_default()
    }

    /// Closes a call whose output has ended, and confirms the end.
    fn finish(&mut self, key: CallKey, end: CallEnd) {
        let closed = self.calls.update(key, |call| {
            let failed = call.request.as_ref().filter(|_| end.failure != 0);
            let error = failed.map(|request| errors::of_failure(end, request).into());
            // A tool that may still wait for input must learn at once that none will come.
            let is_input_sent = call.outbox.is_ended() && call.outbox.is_sent();
            Some((call.close(error)?, is_input_sent.then(|| call.inbox.unreported_bytes())))
        });
        match closed.flatten() {
            Some((close, Some(bytes))) => self.calls.defer_close(&close, bytes),
            Some((close, None)) => self.calls.send_close(&close),
            None => {}
        }
    }
}

fn unavailable(call: &Call) -> Status {
    errors::unavailable(call.request.as_ref().map_or("", |request| &request.toolkit)).into()
}
