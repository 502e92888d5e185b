//! Connects a session's stream to the router of its room.
//!
//! The sender's task checks a call frame and puts it into the receiver's mailbox. The response stream takes it
//! from there, so the receiver's task does not run.

use std::sync::Arc;
use std::task::{self, Poll};

use bytes::Bytes;
use conclave_auth::Role;
use conclave_calls::{Mailbox, Overrun, Router, validate};
use conclave_proto::methods::{Call, Scope};
use conclave_proto::v1::server_frame::Body;
use conclave_proto::v1::{CallBatch, CallFrame, CallToolRequest, ServerFrame};
use conclave_types::SessionId;
use futures::{Stream, StreamExt, stream};
use tonic::Status;

use crate::api::context::Context;
use crate::calls::RoomCalls;
use crate::faults::Fault;
use crate::memory::CallMemory;
use crate::scope::{self, Resource};

/// A payload that waits in a mailbox keeps its whole receive buffer in memory. It is therefore copied if it has less
/// than this size, or less than this fraction of its batch.
const SHARED_FROM_BYTES: usize = 4 << 10;
const SHARED_FROM_FRACTION: usize = 16;

pub struct CallPort {
    session: SessionId,
    mailbox: Arc<Mailbox>,
    /// `None` until the stream first uses calls.
    room: Option<Arc<RoomCalls>>,
    /// Cache of the name that tools see as their caller.
    caller: Option<String>,
    /// True once the cluster's feature level is known to allow calls.
    is_available: bool,
}

impl CallPort {
    pub fn new(ctx: &Context, session: SessionId) -> Self {
        let memory = CallMemory::new(ctx.shard.memory().read_ahead.of(&ctx.claims));
        let mailbox = ctx.leading.calls.new_mailbox(session, memory);
        CallPort { session, mailbox, room: None, caller: None, is_available: false }
    }

    /// Adds the session's call frames to its other frames. The first of those, Welcome, stays first.
    pub fn merge<S>(&self, others: S) -> impl Stream<Item = Result<ServerFrame, Status>> + Send + use<S>
    where
        S: Stream<Item = Result<ServerFrame, Status>> + Send,
    {
        let mailbox = self.mailbox.clone();
        let mut others = Box::pin(others);
        let mut is_welcomed = false;
        let mut is_turn_of_calls = false;
        stream::poll_fn(move |context| {
            if std::mem::take(&mut is_turn_of_calls)
                && let batch @ Poll::Ready(_) = poll_batch(&mailbox, context)
            {
                return batch;
            }
            let other = others.poll_next_unpin(context);
            is_turn_of_calls = other.is_ready();
            is_welcomed |= other.is_ready();
            if other.is_pending() && is_welcomed { poll_batch(&mailbox, context) } else { other }
        })
    }

    /// Makes the session reachable at its address.
    pub fn connect(&mut self, ctx: &Context) {
        if self.room.is_none() {
            self.room.insert(ctx.leading.calls.room(ctx.room)).router.lock().connect(&self.mailbox);
        }
    }

    pub fn participant_changed(&mut self) {
        self.caller = None;
    }

    /// Forwards the frames of a batch whose encoding had `batch_bytes`, and returns each invalid frame to its sender.
    pub fn forward(&mut self, ctx: &Context, CallBatch { mut frames }: CallBatch, batch_bytes: usize) {
        self.connect(ctx);
        frames.retain_mut(|frame| {
            let admitted = self.admit(ctx, frame);
            detach_small_payloads(frame, batch_bytes);
            admitted.map_err(|fault| Router::refuse(&self.mailbox, frame, fault)).is_ok()
        });
        if let Some(room) = &self.room {
            let traffic = room.router.lock().forward(&self.mailbox, frames);
            ctx.leading.calls.record(&traffic);
        }
    }

    /// Ends the calls and removes the toolkits of a session that was closed.
    pub fn leave(&mut self) {
        if let Some(room) = self.room.take() {
            room.router.lock().leave(&self.mailbox);
        }
    }

    /// Records that the stream has ended. The session may continue on another stream.
    pub fn disconnect(&mut self, ctx: &Context) {
        if let Some(room) = self.room.take() {
            ctx.leading.calls.disconnect(room, &self.mailbox);
        }
    }

    /// Checks a frame, and writes the caller's verified names into the start of a call.
    fn admit(&mut self, ctx: &Context, frame: &mut CallFrame) -> Result<(), Fault> {
        self.is_available = self.is_available || ctx.shard.feature_level() >= CallToolRequest::METHOD.feature_level;
        if !self.is_available {
            return Err(Fault::not_yet_available(&CallToolRequest::METHOD, &[]));
        }
        validate::frame(frame)?;
        if let Some(open) = &mut frame.open {
            open.caller = self.caller.get_or_insert_with(|| ctx.participant_name(self.session)).clone();
            open.identity = ctx.claims.participant.as_str().to_owned();
            open.may_act_for_others = ctx.claims.role != Role::User || ctx.claims.rights.admin;
            return scope::check_may_call_toolkit(&ctx.claims, &open.toolkit);
        }
        // A session that has resumed with fewer rights may still close its calls.
        if frame.signal != 0 && frame.item.is_none() {
            return Ok(());
        }
        scope::check(&ctx.claims, if frame.to_caller { Scope::CallsServe } else { Scope::CallsCall }, Resource::Room)
    }
}

fn poll_batch(mailbox: &Mailbox, context: &task::Context<'_>) -> Poll<Option<Result<ServerFrame, Status>>> {
    mailbox.poll_batch(context).map(|batch| match batch {
        Ok(batch) => Some(Ok(ServerFrame { body: Some(Body::CallBatch(batch)), ..Default::default() })),
        // This error makes the gateway resume the session.
        Err(Overrun) => Some(Err(Fault::no_leader().into())),
    })
}

fn detach_small_payloads(frame: &mut CallFrame, batch_bytes: usize) {
    let item = frame.item.iter_mut().flat_map(|item| [&mut item.metadata, &mut item.data]);
    for payload in item.chain(frame.open.as_mut().map(|open| &mut open.metadata)) {
        if payload.len() < SHARED_FROM_BYTES.max(batch_bytes / SHARED_FROM_FRACTION) {
            *payload = Bytes::copy_from_slice(payload);
        }
    }
}
