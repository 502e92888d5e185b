//! Reads and writes the items of a call, at either end.

use std::task::{Context, Poll};

use conclave_proto::google::rpc::Status;
use conclave_proto::status::ApiError;
use conclave_proto::v1::call_end::Failure;
use conclave_proto::v1::{CallEnd, CallFrame, CallItem};
use conclave_types::limits::{MAX_CALL_ITEM_BYTES, MAX_UNREAD_CALL_BYTES};

use super::call::{Call, over};
use super::{CallKey, Endpoint, Read};
use crate::{errors, validate};

impl Endpoint {
    /// Returns the next item, the end, or the error that follows the items.
    pub fn poll_read(&mut self, key: CallKey, context: &Context<'_>) -> Poll<Result<Read, Status>> {
        let read = self.calls.update(key, |call| match call.inbox.read() {
            Some(read) => Poll::Ready(Ok(read)),
            None if call.is_over() => Poll::Ready(Err(call.error())),
            None => {
                call.reader.waker = Some(context.waker().clone());
                Poll::Pending
            }
        });
        read.unwrap_or_else(|| Poll::Ready(Err(over())))
    }

    /// Ready if the reader has granted credit for another item, or if the call is over.
    pub fn poll_writable(&mut self, key: CallKey, context: &Context<'_>) -> Poll<()> {
        self.poll_as_writer(key, context, |call| call.is_over() || call.outbox.has_credit())
    }

    /// Ready if the call is over.
    pub fn poll_closed(&mut self, key: CallKey, context: &Context<'_>) -> Poll<()> {
        self.poll_as_writer(key, context, Call::is_over)
    }

    /// Queues an item, the end, or both. Wait for [`Endpoint::poll_writable`] before each item but the last.
    pub fn write(&mut self, key: CallKey, item: Option<CallItem>, end: Option<CallEnd>) -> Result<(), Status> {
        item.iter().try_for_each(|item| validate::item(item, MAX_CALL_ITEM_BYTES))?;
        if matches!(key, CallKey::Made(_)) && end.as_ref().is_some_and(|end| end.failure != 0) {
            self.cancel(key);
            return Ok(());
        }
        let written = self.calls.update(key, |call| {
            if call.is_over() || call.outbox.is_ended() {
                return Err(call.error());
            }
            call.outbox.write(item, end);
            Ok(())
        });
        written.unwrap_or_else(|| Err(over()))
    }

    /// Records that the application writes no more. Aborts the call unless the end was written.
    pub fn release_writer(&mut self, key: CallKey) {
        let is_ended = self.calls.update(key, |call| {
            call.writer.is_released = true;
            if matches!(key, CallKey::Served(..)) {
                call.end_output(Failure::Abandoned);
            }
            call.outbox.is_ended()
        });
        if is_ended == Some(false) {
            self.cancel(key);
        }
    }

    /// Records that the application reads no more. At the caller, this cancels the call.
    pub fn release_reader(&mut self, key: CallKey) {
        if matches!(key, CallKey::Made(_)) {
            self.cancel(key);
        }
        self.calls.update(key, |call| call.reader.is_released = true);
    }

    /// Applies a frame of an open call. Returns the frame's end, if it has one and is the next frame.
    pub(super) fn accept(&mut self, key: CallKey, mut frame: CallFrame) -> Result<Option<CallEnd>, ApiError> {
        if frame.item.is_some() && self.calls.buffered_bytes >= MAX_UNREAD_CALL_BYTES {
            return Err(errors::limit("unread bytes of the session's calls", MAX_UNREAD_CALL_BYTES));
        }
        let accepted = self.calls.update(key, |call| {
            call.outbox.confirm(frame.received, frame.consumed);
            if call.outbox.has_credit() {
                call.writer.wake();
            }
            if call.is_over() || !call.inbox.accept(&mut frame)? {
                return Ok(None);
            }
            call.reader.wake();
            Ok(frame.end)
        });
        accepted.unwrap_or(Ok(None))
    }

    fn cancel(&mut self, key: CallKey) {
        self.calls.abort(key, |_| errors::cancelled("the caller has cancelled the call").into());
    }

    fn poll_as_writer(&mut self, key: CallKey, context: &Context<'_>, is_ready: fn(&Call) -> bool) -> Poll<()> {
        let polled = self.calls.update(key, |call| {
            if is_ready(call) {
                return Poll::Ready(());
            }
            call.writer.waker = Some(context.waker().clone());
            Poll::Pending
        });
        polled.unwrap_or(Poll::Ready(()))
    }
}
