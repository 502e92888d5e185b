//! Forwards frames between a client and its session's host until either side ends the stream.
//!
//! The two directions run independently, so that a client that sends without reading cannot cause a deadlock. For
//! backpressure, the relay reads from one side only while the other side has buffer space. Frames that arrive together
//! are inspected and forwarded as one batch, without a task or lock per frame. The relay copies a frame only if it must
//! keep the frame for resending. The relay does not decode the individual events in a frame.
//!
//! Forwarding one frame and its reply should cost at most 4 µs of CPU. We measured 1.2 µs with 128-byte sends, 4
//! sessions and 256 sends in flight.

use std::collections::VecDeque;
use std::pin::pin;

use bytes::{Bytes, BytesMut};
use conclave_admission::{Answer, SessionTickets};
use conclave_proto::envelope::{Body, ClientEnvelope, ServerEnvelope, body};
use conclave_proto::methods::Method;
use conclave_proto::status::ApiError;
use conclave_proto::v1::{GoAway, ServerFrame, Welcome, server_frame};
use conclave_types::ShardId;
use prost::Message;
use tokio::sync::mpsc;
use tonic::{Code, Status};

use crate::admission::{prompt_sequence, reports_write};
use crate::frames::{PREFIX_BYTES, Run, framed};
use crate::retry::{Failure, Refusal};
use crate::retry_loop::Failed;
use crate::routing::Router;
use crate::session::attach::{Attached, Lost};
use crate::session::ledger::FrameClass;
use crate::session::{Client, End, Session, renewal};
use crate::wire::{self, Part, Read};

/// Resent frames are written in parts of about this many bytes.
const RESEND_PART_BYTES: usize = 32 << 10;

/// Maximum number of buffers queued for the client. At this limit, the gateway stops reading the client's requests.
/// Only the gateway's own error replies can fill the queue, because the gateway reads from the host only while the
/// queue is empty.
const MAX_UNSENT_PARTS: usize = 4_096;

/// The reason why relaying stopped.
pub enum Stopped {
    End(End),
    /// The stream to the host failed, and the session must open a new stream to the leader.
    Lost(Lost),
}

pub struct Relay<'a> {
    client: &'a mut Client,
    session: &'a mut Session,
    host: Attached,
    /// Data queued for the host. The client is not read while this queue is non-empty.
    to_host: VecDeque<Bytes>,
    /// Nothing is written to the host while the newest batch of `to_host` waits for its turn.
    tickets: SessionTickets,
    /// Error frames that tell the client which subscriptions, and whether its participant, the gateway could not
    /// restore after a failover. The client receives these frames after the new host's Welcome frame.
    ended: Vec<Bytes>,
    /// Data queued for the client. The relay does not read from the host while this queue is non-empty.
    to_client: VecDeque<Bytes>,
    /// Set when the session must leave this host, because the host sent GoAway or is no longer the leader.
    leave: Option<Failed>,
}

impl<'a> Relay<'a> {
    /// Creates a relay and queues the frames for the new host, in this order:
    /// 1. the frames that restore the participant and the active subscriptions;
    /// 2. the requests that the previous host did not answer;
    /// 3. the frames that the client sent after its Hello.
    ///
    /// Subscriptions come before requests, so that the client gets each reply only after the events that happened
    /// before that reply.
    pub fn new(client: &'a mut Client, session: &'a mut Session, host: Attached, tickets: SessionTickets) -> Self {
        let resumed = session.active_requests.resume();
        let stands = resumed.participant.iter().chain(&resumed.subscriptions);
        let frames = stands.chain(session.ledger.unanswered()).chain(&resumed.credit);
        let (to_host, ended) = (batch_frames_for_resend(frames), resumed.ended);
        Relay { client, session, host, to_host, tickets, ended, to_client: VecDeque::new(), leave: None }
    }

    /// Relays until either side ends the stream, or until another host is known to lead the shard.
    pub async fn run(mut self, router: &Router, shard: ShardId) -> Stopped {
        match self.relay(router, shard).await {
            Ok(never) => match never {},
            Err(stopped) => stopped,
        }
    }

    async fn relay(&mut self, router: &Router, shard: ShardId) -> Result<std::convert::Infallible, Stopped> {
        let mut led_elsewhere = pin!(router.wait_for_other_leader(shard, self.host.host.node));
        let first = std::mem::take(&mut self.host.first);
        self.queue_host_frames_for_client(first)?;
        self.to_client.extend(std::mem::take(&mut self.ended));
        let rest = std::mem::take(&mut self.client.rest);
        self.queue_client_frames_for_host(rest)?;
        let client_sender = self.client.to_client.clone();
        loop {
            if self.leave.is_some() && self.to_client.is_empty() {
                let failed = self.leave.take().expect("just seen");
                return Err(self.lost(failed));
            }
            let host_sender = self.host.to_host.clone();
            let is_waiting = self.tickets.is_waiting();
            let write_host = !is_waiting && (!self.to_host.is_empty() || (!self.client.open && host_sender.is_some()));
            let has_space =
                self.to_host.is_empty() && self.to_client.len() < MAX_UNSENT_PARTS && self.session.ledger.has_room();
            // Only the host's frames are large, and they are first in the queue.
            let unsent_bytes = self.to_client.iter().take(2).map(Bytes::len).sum();
            tokio::select! {
                biased;
                () = self.tickets.turn(), if is_waiting => self.tickets.start(),
                slot = client_sender.reserve(unsent_bytes), if !self.to_client.is_empty() => match slot {
                    Ok(slot) => slot.send(self.to_client.pop_front().expect("just seen")),
                    Err(_) => return Err(Stopped::End(End::ClientGone)),
                },
                read = wire::read(&mut self.host.body), if self.to_client.is_empty() => self.handle_read_from_host(read)?,
                permit = reserve(host_sender.as_ref()), if write_host => self.send_next_to_host(permit),
                (leader, term) = &mut led_elsewhere, if self.leave.is_none() => {
                    self.leave = Some(Failed::deposed(&leader, term));
                }
                run = self.client.read_if(has_space), if self.client.open => {
                    let run = run.map_err(Stopped::End)?;
                    self.queue_client_frames_for_host(run)?;
                }
            }
        }
    }

    /// Sends the next queued data to the host. If the queue is empty, tells the host that the client has finished
    /// sending.
    fn send_next_to_host(&mut self, permit: Option<mpsc::Permit<'_, Part>>) {
        match (permit, self.to_host.pop_front()) {
            (Some(permit), Some(bytes)) => permit.send(Part::Data(bytes)),
            (Some(permit), None) => {
                permit.send(Part::End);
                self.host.to_host = None;
            }
            // The host has stopped accepting request data, so discard the frames that are queued for it.
            // `handle_read_from_host` will learn the reason from the host's response.
            (None, _) => {
                self.to_host.clear();
                self.host.to_host = None;
            }
        }
    }

    fn handle_read_from_host(&mut self, read: Read) -> Result<(), Stopped> {
        match read {
            Read::Data(bytes) => match self.host.deframer.push_without_copying(bytes) {
                Ok(runs) => runs.into_iter().try_for_each(|run| self.queue_host_frames_for_client(run)),
                Err(_) => Err(self.lost(Failed::cut())),
            },
            Read::Broken => Err(self.lost(Failed::cut())),
            Read::End(trailers) => match trailers.as_ref().and_then(wire::status_of) {
                Some(status) if status.code() == Code::Ok && !self.client.open => {
                    Err(Stopped::End(End::Status(status)))
                }
                // The host ended the stream with OK although the client has not closed its side. Treat this as a lost
                // connection and open a new stream to the leader.
                Some(status) if status.code() == Code::Ok => Err(self.lost(Failed::cut())),
                status => Err(self.lost(Failed::ended(status))),
            },
        }
    }

    fn lost(&self, failed: Failed) -> Stopped {
        Stopped::Lost(Lost { host: self.host.host.clone(), failed })
    }

    /// Queues the client's frames for the host. Keeps each frame that expects a reply, so that it can be resent after a
    /// failover.
    fn queue_client_frames_for_host(&mut self, run: Run) -> Result<(), Stopped> {
        let ledger = &self.session.ledger;
        self.to_client.extend(self.client.meter.refused.take_if(|_| !ledger.has_unanswered_durable_frame()));
        let run = self.client.meter.admit(run);
        self.client.unforwarded.set(self.client.meter.delayed_bytes());
        self.session.instruments.frames_in.add(run.messages().count() as u64);
        let run = if self.session.levels.is_upgrading() { self.reject_unsupported_methods(run) } else { run };
        for message in run.messages() {
            let envelope = ClientEnvelope::peek(run.payload(message.clone()))
                .map_err(|error| Stopped::End(End::Status(ApiError::from(error).into())))?;
            self.tickets.add(message.len(), prompt_sequence(&envelope));
            let class = if envelope.is_durable() { FrameClass::Durable } else { FrameClass::Transient };
            let expects_reply = envelope.sequence > 0
                && self.session.ledger.keep(envelope.sequence, class, run.retain(message.clone()));
            if class == FrameClass::Transient {
                if let Some(token) = renewal::token_in(&envelope) {
                    self.client.new_token.send_replace(token);
                }
                let frame = run.payload(message.clone());
                if let Some(ended) = self.session.active_requests.sent(&envelope, expects_reply, frame) {
                    self.session.ledger.append(ended, &run.retain(message));
                }
            }
        }
        if !run.is_empty() {
            self.to_host.push_back(run.into_bytes());
            self.tickets.enter();
            if !self.tickets.is_waiting() {
                self.tickets.start();
            }
        }
        Ok(())
    }

    /// Replies with an error to each frame whose method is not yet supported by all hosts, which happens during an
    /// upgrade. Returns the remaining frames.
    fn reject_unsupported_methods(&mut self, run: Run) -> Run {
        run.filter(|frame| {
            let Ok(envelope @ ClientEnvelope { sequence: reply_to @ 1.., body: Some(body), .. }) =
                ClientEnvelope::peek(frame)
            else {
                return true;
            };
            let levels = &self.session.levels;
            let check = |method| levels.check(method).and_then(|()| levels.check_condition(method, body.message));
            let Some(Err(error)) = Method::find_by_frame_field_number(body.field).map(check) else {
                return true;
            };
            // The method needs a higher feature level than this gateway knows of, so the request is rejected. But a
            // write that the client has resent may already have taken effect. The client's previous gateway may have
            // known of the higher level, and forwarded the write.
            let may_have_taken_effect = envelope.is_durable() && reply_to <= self.session.sent_earlier;
            let error = if may_have_taken_effect { ApiError::outcome_unknown() } else { error };
            let body = Some(server_frame::Body::Status(error.into()));
            self.to_client.push_back(framed(&ServerFrame { reply_to, body, ..Default::default() }));
            false
        })
    }

    /// Queues the host's frames for sending to the client. Leaves out GoAway frames and duplicate replies.
    fn queue_host_frames_for_client(&mut self, run: Run) -> Result<(), Stopped> {
        self.session.instruments.frames_out.add(run.messages().count() as u64);
        self.client.meter.account.sent(run.bytes().len());
        let mut withheld = Vec::new();
        for message in run.messages() {
            let envelope = ServerEnvelope::peek(run.payload(message.clone()))
                .map_err(|error| Stopped::End(End::Status(internal("a host's frame", &error))))?;
            if envelope.reply_to > 0 {
                let reply = Answer { bytes: message.len(), has_written: reports_write(envelope.body) };
                self.tickets.record_reply(envelope.reply_to, reply);
            }
            if !self.passes(&envelope)? {
                withheld.push(message);
            }
        }
        if withheld.is_empty() {
            self.to_client.extend(Some(run.into_bytes()).filter(|bytes| !bytes.is_empty()));
            return Ok(());
        }
        let all = run.messages();
        let mut kept = BytesMut::new();
        let bytes = run.clone().into_bytes();
        for message in all.filter(|message| !withheld.contains(message)) {
            kept.extend_from_slice(&bytes[message]);
        }
        self.to_client.extend(Some(kept.freeze()).filter(|bytes| !bytes.is_empty()));
        Ok(())
    }

    /// Updates the session state for one host frame. Returns true if the frame must be forwarded to the client.
    fn passes(&mut self, envelope: &ServerEnvelope<'_>) -> Result<bool, Stopped> {
        if envelope.reply_to > 0 {
            let Some(frame) = self.session.ledger.answer(envelope.reply_to) else { return Ok(!self.session.repeated) };
            self.session.active_requests.answered(envelope.reply_to, envelope.body, &frame[PREFIX_BYTES..]);
            if let Some(reply) = envelope.body {
                self.client.meter.account.answered(&frame[PREFIX_BYTES..], reply);
            }
            return Ok(true);
        }
        match envelope.body {
            Some(Body { field: body::STATUS, .. }) if envelope.subscription > 0 => {
                self.session.active_requests.subscription_ended(envelope.subscription);
                Ok(true)
            }
            // A status frame without `reply_to` or `subscription` can have only one cause. After a failover the gateway
            // resent the AttachParticipant request, and the new host refused it.
            Some(Body { field: body::STATUS, .. }) => {
                self.session.active_requests.forget_attached_participant();
                Ok(true)
            }
            // Record the revision as delivered, although its frame is only queued for the client. A failover cannot
            // lose the queued frame, because the relay writes the frame to the client before it switches hosts or reads
            // further.
            _ if envelope.subscription > 0 && envelope.revision > 0 => {
                self.session.active_requests.reached(envelope.subscription, envelope.revision);
                Ok(true)
            }
            Some(Body { field: body::WELCOME, message }) => {
                let welcome = Welcome::decode(message)
                    .map_err(|error| Stopped::End(End::Status(internal("a host's Welcome", &error))))?;
                self.session.resume_token = Some(Bytes::copy_from_slice(&welcome.resume_token));
                Ok(true)
            }
            Some(Body { field: body::GO_AWAY, message }) => {
                self.leave = Some(failure_from_go_away(message));
                Ok(false)
            }
            _ => Ok(true),
        }
    }
}

/// Converts a host's GoAway frame into a DRAINING error. The error's retry delay is the frame's `reconnect_after`.
fn failure_from_go_away(message: &[u8]) -> Failed {
    let status = Status::from(ApiError::draining());
    let wait = GoAway::decode(message).ok().and_then(|farewell| farewell.reconnect_after);
    let retry_after = wait.and_then(|wait| wait.try_into().ok());
    let refusal = Refusal { retry_after, ..Refusal::from(&status) };
    Failed { failure: Failure::Refused(refusal), status: Some(status) }
}

fn internal(what: &str, error: &dyn std::error::Error) -> Status {
    tracing::error!(what, error = %error, "a host broke the protocol");
    ApiError::internal(what).into()
}

async fn reserve(sender: Option<&mpsc::Sender<Part>>) -> Option<mpsc::Permit<'_, Part>> {
    sender?.reserve().await.ok()
}

fn batch_frames_for_resend<'a>(frames: impl Iterator<Item = &'a Bytes>) -> VecDeque<Bytes> {
    let mut parts = VecDeque::new();
    let mut part = BytesMut::new();
    for frame in frames {
        part.extend_from_slice(frame);
        if part.len() >= RESEND_PART_BYTES {
            parts.push_back(part.split().freeze());
        }
    }
    if !part.is_empty() {
        parts.push_back(part.freeze());
    }
    parts
}
