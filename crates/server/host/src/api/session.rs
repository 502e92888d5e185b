//! Serves a client's session stream in a room.
//!
//! The host processes frames in order. It validates the durable frames (writes) that have already arrived, and proposes
//! them as one batch. It replies to writes and reads in the order of their frames. A request to receive queue items is
//! the exception: it is answered as soon as it completes.
//!
//! A failed Raft proposal ends the whole stream. The gateway reconnects to the new leader and resends every unanswered
//! frame. If a resent frame was already applied, the leader replies with the stored result of the first attempt.
//!
//! Between replies, the host sends subscription events as fast as the client reads them. Before a reply with revision
//! r, the host sends all events up to r, for every subscription that has caught up. This includes subscriptions that
//! had caught up before the session moved to this host. Those events are always available in time, because the leader
//! publishes a command's events before it returns the command's outcome.
//!
//! Four limits apply to a session, besides its shares of [memory](crate::memory):
//! - At the limit of frames that the host has not yet answered, the host stops reading the stream.
//! - At the limit of write frames whose replies the client has not acknowledged, the host refuses further write frames.
//! - At the limit of subscriptions, the host refuses further subscriptions.
//! - At the limit of event frames that the client has not yet read, the host stops fetching events.

mod admission;
mod attach;
mod call_port;
mod memory;
mod outbound;
mod replies;
mod sending;
mod subscribing;
mod subscriptions;
mod termination;
mod turns;
mod window;

use std::pin::Pin;

use bytes::Bytes;
use conclave_admission::SessionTickets;
use conclave_proto::methods::revision_of;
use conclave_proto::received::{ReceivedBody, ReceivedFrame};
use conclave_proto::v1;
use conclave_proto::v1::client_frame::Body as Asked;
use conclave_proto::v1::server_frame::Body;
use conclave_proto::wire::Malformed;
use conclave_room::{Command, Operation, Origin, Outcome, Refusal, SessionFrame};
use conclave_telemetry::trace::Passage;
use conclave_types::limits::{MAX_CALL_BATCH_FRAMES, MAX_UNACKNOWLEDGED_FRAMES};
use conclave_types::{QueueName, Sequence};
use futures::Stream;
use futures::stream::{FuturesUnordered, StreamExt};
use tokio::time::{Instant, sleep_until};
use tonic::Status;

use super::context::Context;
use super::handler::{Admitted, Reply};
use crate::faults::{self, Fault};
use crate::memory::MemoryShare;

use attach::Attachment;
pub use attach::{Handshake, attach};
pub use call_port::CallPort;
pub use outbound::{Outbound, outbound};
use replies::{Answer, PendingReplies, ReadFuture, frame};
use subscribing::OpeningFuture;
use subscriptions::Subscriptions;
use termination::Termination;
use window::Window;

/// Maximum number of unanswered frames per session. At this limit, the host stops reading from the session's stream.
const MAX_UNANSWERED: usize = MAX_UNACKNOWLEDGED_FRAMES;
/// Maximum number of queue receives that may wait concurrently in one session.
const MAX_WAITING_RECEIVES: usize = 256;

pub type Inbound = Pin<Box<dyn Stream<Item = Result<ReceivedFrame, Status>> + Send>>;

type ReceiveFuture = Pin<Box<dyn Future<Output = (Sequence, Result<Body, Fault>)> + Send>>;

/// State of a session stream after the Welcome frame was sent.
pub struct Session {
    ctx: Context,
    at: Attachment,
    outbound: Outbound,
    calls: CallPort,
    termination: Termination,
    pending_replies: PendingReplies,
    receives: FuturesUnordered<ReceiveFuture>,
    subscriptions: Subscriptions,
    /// Subscriptions that are being reopened after a gateway resumed the session. The host sends no reply when one of
    /// them has reopened.
    reopening: FuturesUnordered<OpeningFuture>,
    window: Window,
    tickets: SessionTickets,
    /// The share of memory for the frames in progress.
    requests: MemoryShare,
    /// The frame that waits for its turn. The host reads no further frame meanwhile.
    held: Option<ReceivedFrame>,
    /// Cache of the last queue to which this session sent items without options. Holds the raw name from the request
    /// and the parsed name. The next send to the same queue reuses the parsed name.
    sent_to: Option<(Bytes, QueueName)>,
    /// Commands from the session's write frames that are validated but not yet queued for proposal to Raft.
    gathered: Vec<Command>,
    gathered_frames: Vec<(Sequence, Reply<Body>)>,
    gathered_bytes: usize,
    /// Tracing spans of the frames in `gathered_frames`. Only frames that are traced have an entry.
    gathered_passages: Vec<Passage>,
    /// The host reads no frame before this time. The pause slows down a session whose recent frames wrote a lot of
    /// data.
    paused_until: Option<Instant>,
}

/// Reason why a session stream ends.
enum End {
    /// The client disconnected.
    Client,
    /// Reading failed, usually because the client disconnected.
    Inbound(Fault),
    Fault(Fault),
}

impl From<Fault> for End {
    fn from(fault: Fault) -> Self {
        End::Fault(fault)
    }
}

fn oversized_call_batch(frames: usize) -> Fault {
    Fault::too_large("call_batch.frames", MAX_CALL_BATCH_FRAMES, frames)
}

/// True for a commit that reads a document before it is proposed, and so must wait for the session's earlier writes.
fn edits_blocks(body: &Asked) -> bool {
    let is_edit = |write: &v1::CommitWrite| matches!(write.kind, Some(v1::commit_write::Kind::EditBlocks(_)));
    matches!(body, Asked::Commit(commit) if commit.writes.iter().any(is_edit))
}

async fn reached(time: Option<Instant>) {
    if let Some(time) = time {
        sleep_until(time).await;
    }
}

impl Session {
    pub fn new(ctx: Context, at: Attachment, out: Outbound, calls: CallPort, tickets: SessionTickets) -> Self {
        let termination = Termination::begin(&ctx, &at);
        Session {
            requests: ctx.shard.memory().requests.of(&ctx.claims),
            ctx,
            at,
            outbound: out,
            calls,
            termination,
            pending_replies: PendingReplies::default(),
            receives: FuturesUnordered::new(),
            subscriptions: Subscriptions::default(),
            reopening: FuturesUnordered::new(),
            window: Window::default(),
            tickets,
            held: None,
            sent_to: None,
            gathered: Vec::new(),
            gathered_frames: Vec::new(),
            gathered_bytes: 0,
            gathered_passages: Vec::new(),
            paused_until: None,
        }
    }

    /// Serves the stream until it ends, then sends the final status.
    pub async fn run(mut self, mut inbound: Inbound) {
        let end = self.serve(&mut inbound).await;
        match end {
            Ok(()) => self.calls.leave(),
            Err(_) => self.calls.disconnect(&self.ctx),
        }
        self.ctx.leading.streams.leave(self.at.session, self.at.attachment, || {
            if end.is_ok() {
                // The client left explicitly, so remove its participant now. A client that only disconnects may return,
                // so its participant stays until the lease expires.
                self.ctx.leading.presence.session_left(self.at.session);
                self.ctx.leading.awareness.session_left(self.at.session);
            }
        });
        if !matches!(end, Err(End::Fault(_))) {
            // Mark this session's queue consumers as disconnected. If the client is still alive, it will resume the
            // session, and resuming removes the mark.
            let streams = std::mem::take(&mut self.subscriptions).into_deliveries();
            self.ctx.shard.spawn(async move {
                for deliveries in streams {
                    deliveries.disconnect().await;
                }
            });
        }
        self.outbound.end(match end {
            Err(End::Fault(fault) | End::Inbound(fault)) => Some(fault.into()),
            Ok(()) | Err(End::Client) => None,
        });
    }

    async fn serve(&mut self, inbound: &mut Inbound) -> Result<(), End> {
        let mut open = true;
        let wake = self.subscriptions.wake.clone();
        loop {
            if !open && self.pending_replies.is_empty() && self.receives.is_empty() {
                return Ok(());
            }
            // Send only one event frame per iteration, so that the branches of the `select!` below also get to run.
            let sent_events = self.send_next_event().await?;
            let paused_until = self.paused_until;
            let readable = open
                && paused_until.is_none()
                && self.held.is_none()
                && (self.pending_replies.is_empty() || self.requests.has_room(0))
                && self.pending_replies.len() < MAX_UNANSWERED
                && self.receives.len() < MAX_WAITING_RECEIVES;
            tokio::select! {
                biased;
                fault = self.termination.over() => return Err(fault.into()),
                // Detect a disconnect even while the session reads no frames. Without this branch, a waiting
                // `ReceiveItems` request could lease an item to a client that is gone.
                () = self.outbound.closed() => return Err(End::Client),
                answers = self.pending_replies.next() => match answers {
                    Ok(answers) => self.answer(answers).await?,
                    Err(unproposed) => return Err(self.ctx.shard.unproposed(unproposed).into()),
                },
                Some((sequence, result)) = self.receives.next() => self.reply_to_receive_items(sequence, result).await?,
                Some(opened) = self.reopening.next() => self.reopened(opened).await?,
                next = inbound.next(), if readable => match next {
                    Some(Ok(first)) => {
                        let first = self.hold_unless_admitted(first);
                        self.handle_available_frames(first, inbound).await?;
                    }
                    Some(Err(status)) => return Err(End::Inbound(faults::inbound(&status))),
                    None => open = false,
                },
                () = self.tickets.turn(), if self.held.is_some() => {
                    let first = self.held.take();
                    self.handle_available_frames(first, inbound).await?;
                }
                () = reached(paused_until), if paused_until.is_some() => self.paused_until = None,
                () = wake.notified(), if !self.subscriptions.is_pending() => self.subscriptions.woken(),
                // This branch only waits until the outgoing queue has space for events. The branch drops its permit at
                // once. The next loop iteration acquires a new permit and sends the events.
                _ = self.outbound.place(), if self.subscriptions.is_pending() && !sent_events => {}
                () = tokio::task::consume_budget(), if sent_events => {}
            }
        }
    }

    async fn take(&mut self, frame: ReceivedFrame) -> Result<(), End> {
        self.window.acknowledge(Sequence(frame.acknowledged));
        let bytes = frame.bytes;
        let Some(body) = frame.body else {
            return match frame.sequence {
                0 => Ok(()),
                _ => {
                    Err(Fault::malformed(&Malformed("the frame has a sequence and no body that this version knows"))
                        .into())
                }
            };
        };
        if frame.sequence == 0 {
            return self.handle_frame_without_sequence_number(frame.subscription, body, bytes).await;
        }
        let sequence = Sequence(frame.sequence);
        self.window.number(sequence)?;
        let admitted = match body {
            ReceivedBody::SendWithoutOptions(send) => self.validate_send_of_items_without_options(send),
            ReceivedBody::OversizedCallBatch(frames) => Err(oversized_call_batch(frames)),
            ReceivedBody::Asked(body) => match *body {
                Asked::Subscribe(request) => return self.subscribe(sequence, frame.subscription, request).await,
                body => {
                    if edits_blocks(&body) {
                        Box::pin(self.answer_earlier_frames()).await?;
                    }
                    self.admit(sequence, body).await.map(|work| self.count_memory(sequence, work, bytes))
                }
            },
        };
        match admitted {
            Ok(Admitted::Write(operation, reply)) => match self.make_room(sequence, &operation, reply, bytes) {
                Ok(reply) => self.gather(sequence, reply, operation, bytes),
                Err(fault) => self.known(sequence, Err(fault)).await?,
            },
            Ok(Admitted::Read(read)) => {
                let read = self.read_then_wait_for_events(read);
                self.queue_batched_commands().await?;
                self.pending_replies.read(sequence, read);
            }
            Ok(Admitted::Receive(receive)) => {
                // Propose the writes of earlier frames first, so that this request can receive items that the session
                // has just sent.
                self.queue_batched_commands().await?;
                self.receives.push(self.confirm_empty_receive_with_barrier(sequence, receive));
            }
            Ok(Admitted::Done(body)) => self.known(sequence, Ok(body)).await?,
            // Report the unknown outcome in an ordinary reply that contains an error status. Passing the error as `Err`
            // would end the stream.
            Ok(Admitted::OutcomeUnknown) => {
                self.known(sequence, Ok(Body::Status(Fault::outcome_unknown().into()))).await?
            }
            Err(fault) => self.known(sequence, Err(fault)).await?,
        }
        Ok(())
    }

    async fn handle_frame_without_sequence_number(
        &mut self,
        subscription: u64,
        body: ReceivedBody,
        bytes: usize,
    ) -> Result<(), End> {
        let unnumbered = || Fault::field_invalid("sequence", "must be set on a frame that wants a reply");
        let body = match body {
            ReceivedBody::Asked(body) => body,
            ReceivedBody::SendWithoutOptions(_) => return Err(unnumbered().into()),
            ReceivedBody::OversizedCallBatch(frames) => return Err(oversized_call_batch(frames).into()),
        };
        match *body {
            Asked::CallBatch(batch) => {
                self.calls.forward(&self.ctx, batch, bytes);
                Ok(())
            }
            Asked::Ping(_) => self.send(frame(Sequence(0), 0, Body::Pong(v1::Pong {}))).await,
            Asked::Hello(_) => Err(Fault::hello_expected().into()),
            Asked::Credit(credit) => {
                self.subscriptions.credit(subscription, credit.events);
                Ok(())
            }
            Asked::Unsubscribe(_) => {
                self.subscriptions.end(subscription);
                Ok(())
            }
            Asked::Subscribe(request) => self.resubscribe(subscription, request).await,
            // A gateway that resumes a session repeats the session's `AttachParticipant` request, without a sequence
            // number.
            body @ Asked::AttachParticipant(_) => match self.admit(Sequence(0), body).await {
                Ok(_) => Ok(()),
                Err(fault) => self.send_subscription_end(0, fault).await,
            },
            _ => Err(unnumbered().into()),
        }
    }

    /// Takes space for a write on the disks and in the session's window. The returned reply holds the disk space.
    fn make_room(
        &mut self,
        sequence: Sequence,
        operation: &Operation,
        reply: Reply<Body>,
        bytes: usize,
    ) -> Result<Reply<Body>, Fault> {
        let (shard, at) = (&self.ctx.shard, &self.at);
        let last_applied = || conclave_room::read::last_applied_frame(&shard.tables(), shard.id(), at.room, at.session);
        let claim = shard.claim_disk_space(&self.ctx.claims, operation, || Ok(sequence <= last_applied()?))?;
        self.window.open(sequence, bytes)?;
        let Some(claim) = claim else { return Ok(reply) };
        Ok(Box::new(move |ctx, outcome| {
            drop(claim);
            reply(ctx, outcome)
        }))
    }

    fn gather(&mut self, sequence: Sequence, reply: Reply<Body>, operation: Operation, bytes: usize) {
        let origin = Origin::Session(SessionFrame {
            room: self.at.room,
            session: self.at.session,
            attachment: self.at.attachment,
            owner: self.ctx.claims.participant.clone(),
            sequence,
            acknowledged: self.window.acknowledged(),
        });
        let command = Command { origin, operation };
        let apart = match self.gathered.last_mut() {
            Some(last) => last.join(command),
            None => Some(command),
        };
        self.gathered.extend(apart);
        self.gathered_frames.push((sequence, reply));
        self.gathered_bytes += bytes;
    }

    /// Queues a reply whose result is already known. The reply is sent after the replies to all earlier frames.
    async fn known(&mut self, sequence: Sequence, result: Result<Body, Fault>) -> Result<(), End> {
        self.queue_batched_commands().await?;
        self.pending_replies.known(sequence, result);
        Ok(())
    }

    async fn queue_batched_commands(&mut self) -> Result<(), End> {
        if self.gathered.is_empty() {
            return Ok(());
        }
        let memory = self.requests.charge(self.gathered_bytes);
        let pause = self.ctx.leading.proposer.session_pause_after_write(std::mem::take(&mut self.gathered_bytes));
        if !pause.is_zero() {
            self.paused_until = Some(Instant::now() + pause);
        }
        let commands = std::mem::take(&mut self.gathered);
        let frames = std::mem::take(&mut self.gathered_frames);
        let passage = self.gathered_passages.drain(..).collect();
        match self.ctx.leading.proposer.queue(Some(&self.ctx.claims.project), commands, passage).await {
            Ok(outcomes) => {
                self.pending_replies.proposed(outcomes, frames, memory);
                Ok(())
            }
            Err(unproposed) => Err(self.ctx.shard.unproposed(unproposed).into()),
        }
    }

    async fn answer_earlier_frames(&mut self) -> Result<(), End> {
        self.queue_batched_commands().await?;
        while !self.pending_replies.is_empty() {
            let answers = self.termination.unless_terminated(self.pending_replies.next()).await?;
            self.answer(answers.map_err(|unproposed| self.ctx.shard.unproposed(unproposed))?).await?;
        }
        Ok(())
    }

    async fn answer(&mut self, answers: replies::Answers) -> Result<(), End> {
        let mut replies = Vec::with_capacity(answers.len());
        for (sequence, answer) in answers {
            self.record_answer(sequence, &answer);
            let reply = match answer {
                Ok(Answer::Body(body)) => Ok(body),
                Ok(Answer::Outcome(_, Outcome::Refused(Refusal::Superseded))) => {
                    return Err(self.termination.fenced_error().into());
                }
                Ok(Answer::Outcome(reply, outcome)) => replies::reply(&self.ctx, reply, outcome)?,
                Ok(Answer::Opened(opened)) => {
                    self.reply_to_subscribe(sequence, opened).await?;
                    continue;
                }
                Err(fault) => Err(fault),
            };
            replies.push((sequence, reply));
        }
        let revision = replies.iter().filter_map(|(_, reply)| reply.as_ref().ok()).map(revision_of).max();
        self.send_events_through_revision(revision.unwrap_or_default()).await?;
        for (sequence, reply) in replies {
            self.send_reply(sequence, reply).await?;
        }
        Ok(())
    }

    async fn reply_to_receive_items(&mut self, sequence: Sequence, result: Result<Body, Fault>) -> Result<(), End> {
        if let Ok(body) = &result {
            self.send_events_through_revision(revision_of(body)).await?;
        }
        self.send_reply(sequence, result).await
    }

    fn confirm_empty_receive_with_barrier(&self, sequence: Sequence, receive: ReadFuture) -> ReceiveFuture {
        let shard = self.ctx.shard.clone();
        let has_followed = !self.subscriptions.is_empty();
        Box::pin(async move {
            let mut result = receive.await;
            // A request to receive queue items writes nothing to the Raft log if it returns no items. Such a request is
            // only a read. Like any read, it needs a read barrier, so that the session can send the events of earlier
            // changes before the reply (see `read_then_wait_for_events`).
            if has_followed
                && matches!(&result, Ok(Body::ReceiveItems(response)) if response.deliveries.is_empty())
                && let Err(fault) = shard.read_barrier().await
            {
                result = Err(fault);
            }
            (sequence, result)
        })
    }
}
