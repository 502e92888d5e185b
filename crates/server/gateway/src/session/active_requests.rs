//! Tracks the client requests that stay active after their reply: subscriptions, and `AttachParticipant`, which makes
//! the client's participant present in the room.
//!
//! A host forgets these requests when the session's stream to that host ends. So after a failover, the gateway resends
//! them to the new leader. Each subscription resumes after the last revision that it delivered. Invariants:
//! - The gateway resends a request only if the request succeeded and the client has not cancelled it since.
//! - The gateway records a revision as delivered only when the frame with that revision is certain to reach the client.
//!   A resumed subscription therefore skips no event.
//!
//! If a client resumes its session at another gateway, the new gateway knows none of the session's subscriptions or its
//! participant. The client must then resend those requests itself. A resent request has sequence number 0, whether the
//! client resends it or a gateway does after a failover.
//!
//! The gateway has a limited memory budget for these requests. If a request does not fit, the gateway remembers only
//! that the request exists, and cannot resend it. After a host failure, the gateway then tells the client that the
//! subscription or participant has ended, so that the client can send the request again.

use std::collections::BTreeMap;
use std::time::Duration;

use bytes::Bytes;
use conclave_budget::{Charge, Footprint};
use conclave_proto::envelope::NO_CREATE;
use conclave_proto::envelope::{
    Body, ClientEnvelope, body, override_after_revision, peek_resource_name, resubscribe, with_added_credit,
    without_sequence,
};
use conclave_proto::status::ApiError;
use conclave_proto::v1::{ClientFrame, Credit, ErrorReason, ServerFrame, client_frame, server_frame};
use conclave_proto::wire::Malformed;
use conclave_types::limits::MAX_SUBSCRIPTIONS;
use prost::{Message, encoding};

use crate::frames::{framed, prefixed};

/// Maximum total size of the Subscribe and AttachParticipant requests that the gateway keeps for one session. A
/// Subscribe holds only a resource name and an optional state vector, so normal sessions stay far below this limit.
const BYTES_LIMIT: usize = 1 << 20;
/// Retry delay that the gateway suggests to the client when it cannot resend a request after a failover. That happens
/// if the gateway had too little memory to keep a copy of the request.
const RESTART_DELAY: Duration = Duration::from_millis(250);

/// Field number of `ClientFrame.subscription`.
const SUBSCRIPTION: u32 = 3;
const READ_BEFORE: &str = "the frame was read when it was sent";

#[derive(Debug)]
pub struct ActiveRequests {
    /// Subscribe and AttachParticipant requests that have no reply yet, by sequence number. The session's limit on
    /// unanswered frames bounds the size of this map.
    asked: BTreeMap<u64, Asked>,
    /// Active subscriptions by their client-assigned number. At most [`MAX_SUBSCRIPTIONS`], because a host rejects
    /// more.
    subscriptions: BTreeMap<u64, Subscription>,
    participant: Option<Kept>,
    /// Counts the kept frames.
    charge: Charge,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Subject {
    Subscription(u64),
    Participant,
}

#[derive(Debug, Clone, Copy)]
struct Asked {
    subject: Subject,
    /// Flow-control credit that the client granted while its Subscribe frame had no reply yet.
    credit: u32,
}

#[derive(Debug)]
struct Subscription {
    frame: Kept,
    /// The last revision delivered for this subscription, or 0 if none.
    revision: u64,
}

/// A copy of a client frame, kept for resending after a failover. The copy has its sequence number set to 0, and lacks
/// gRPC's length prefix.
#[derive(Debug)]
enum Kept {
    Frame(Bytes),
    /// The frame was not copied, because it did not fit in the memory budget.
    Forgotten,
}

/// The frames to send when the session has moved to another host. Each frame includes its gRPC length prefix.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct Resumed {
    /// The AttachParticipant frame, which registers the participant's presence on the new host. The gateway sends this
    /// frame first, because the client's unanswered requests may update the participant or require its presence.
    pub participant: Option<Bytes>,
    /// Subscribe frames for the subscriptions that a host had already accepted, ordered by subscription number. The
    /// gateway sends these frames after `participant` and before the client's unanswered requests. The subscriptions
    /// are then open before the host answers those requests, so no reply overtakes an earlier event.
    pub subscriptions: Vec<Bytes>,
    /// Frames that grant flow-control credit to subscriptions whose Subscribe request has no reply yet. The gateway
    /// sends these frames after it has resent the unanswered requests, so that each Subscribe arrives before its
    /// credit.
    pub credit: Vec<Bytes>,
    /// Status frames that tell the client which requests have ended. The gateway cannot resend these requests, because
    /// it had no space in its memory budget to keep a copy of them.
    pub ended: Vec<Bytes>,
}

impl ActiveRequests {
    pub fn new(footprint: &Footprint) -> Self {
        ActiveRequests {
            asked: BTreeMap::new(),
            subscriptions: BTreeMap::new(),
            participant: None,
            charge: footprint.kept(),
        }
    }

    /// Records a client frame that is about to be sent to the host.
    ///
    /// Some frames cancel a pending request and get no reply themselves, for example an Unsubscribe that follows an
    /// unanswered Subscribe. For such a frame, this method returns the sequence number of the cancelled request. If the
    /// caller resends that request after a failover, it must resend the cancelling frame directly after it.
    pub fn sent(&mut self, envelope: &ClientEnvelope<'_>, expects_reply: bool, frame: &[u8]) -> Option<u64> {
        let subject = match envelope.body?.field {
            body::SUBSCRIBE => Subject::Subscription(envelope.subscription),
            body::ATTACH_PARTICIPANT => Subject::Participant,
            // Update the tracked subscriptions and participant as soon as a Credit, Unsubscribe or DetachParticipant
            // frame is forwarded. Waiting for a reply would be wrong, because a host failure may lose the reply.
            body::CREDIT => {
                self.credit(envelope.subscription, envelope.body?.message);
                return None;
            }
            body::UNSUBSCRIBE => {
                return self.ending(Subject::Subscription(envelope.subscription)).filter(|_| !expects_reply);
            }
            body::DETACH_PARTICIPANT => return self.ending(Subject::Participant).filter(|_| !expects_reply),
            _ => return None,
        };
        match (expects_reply, envelope.sequence) {
            (true, sequence) => {
                self.asked.insert(sequence, Asked { subject, credit: 0 });
            }
            // Sequence number 0 means that the client resends a request, such as a subscription, that it first made
            // through another gateway. Treat the request as active unless the host rejects it.
            (false, 0) => self.begin(subject, frame),
            // The frame's sequence number is not higher than the previous one. The host will reject the frame, so there
            // is nothing to track.
            (false, _) => {}
        }
        None
    }

    /// Records how many more events the client has allowed subscription `number` to send. After a failover, the gateway
    /// passes this flow-control credit to the new host. A malformed `credit` is ignored here, because the host rejects
    /// it.
    fn credit(&mut self, number: u64, credit: &[u8]) {
        let Some(Subscription { frame, .. }) = self.subscriptions.get_mut(&number) else {
            let mut newest = self.asked.values_mut().rev();
            let asked = newest.find(|asked| asked.subject == Subject::Subscription(number));
            if let (Some(asked), Ok(Credit { events })) = (asked, Credit::decode(credit)) {
                asked.credit = asked.credit.saturating_add(events);
            }
            return;
        };
        let Kept::Frame(before) = frame else { return };
        if let Ok(with_added_credit) = with_added_credit(before, credit) {
            let before = std::mem::replace(frame, Kept::Forgotten);
            self.release(&before);
            let kept = self.keep(&with_added_credit);
            if let Some(subscription) = self.subscriptions.get_mut(&number) {
                subscription.frame = kept;
            }
        }
    }

    /// Records the reply to the request in `frame`. If a Subscribe or AttachParticipant request succeeded, remembers it
    /// as active, so that it is resent after a failover.
    pub fn answered(&mut self, sequence: u64, reply: Option<Body<'_>>, frame: &[u8]) {
        // Fast path: usually no Subscribe or AttachParticipant request is waiting for a reply. This reply then cannot
        // belong to one, and there is nothing to record.
        if self.asked.is_empty() {
            return;
        }
        match (self.asked.remove(&sequence), reply.map(|reply| reply.field)) {
            (Some(Asked { subject: subject @ Subject::Subscription(number), credit }), Some(body::SUBSCRIBED)) => {
                self.begin(subject, frame);
                if credit > 0 {
                    self.credit(number, &Credit { events: credit }.encode_to_vec());
                }
            }
            (Some(Asked { subject: subject @ Subject::Participant, .. }), Some(body::ATTACH_PARTICIPANT)) => {
                self.begin(subject, frame);
            }
            _ => {}
        }
    }

    fn begin(&mut self, subject: Subject, frame: &[u8]) {
        self.end(subject);
        match subject {
            Subject::Subscription(number) if self.subscriptions.len() < MAX_SUBSCRIPTIONS => {
                let frame = self.keep(frame);
                self.subscriptions.insert(number, Subscription { frame, revision: 0 });
            }
            // The session already has `MAX_SUBSCRIPTIONS`. The host rejects further subscriptions, so do not track this
            // one.
            Subject::Subscription(_) => {}
            Subject::Participant => self.participant = Some(self.keep(frame)),
        }
    }

    /// Stops tracking a subscription or participant that the client has cancelled. Also forgets the unanswered
    /// Subscribe or AttachParticipant requests for it, and returns the highest sequence number among those requests.
    fn ending(&mut self, ended: Subject) -> Option<u64> {
        self.end(ended);
        let mut newest = self.asked.iter().rev();
        let asked = newest.find(|(_, asked)| asked.subject == ended).map(|(sequence, _)| *sequence);
        self.asked.retain(|_, asked| asked.subject != ended);
        asked
    }

    fn end(&mut self, subject: Subject) {
        match subject {
            Subject::Subscription(number) => self.subscription_ended(number),
            Subject::Participant => self.forget_attached_participant(),
        }
    }

    /// Records that the events of subscription `number` up to `revision` have been sent to the client or are queued for
    /// it. After a failover, the subscription resumes after that revision.
    pub fn reached(&mut self, number: u64, revision: u64) {
        if let Some(subscription) = self.subscriptions.get_mut(&number) {
            subscription.revision = revision;
        }
    }

    pub fn subscription_ended(&mut self, number: u64) {
        if let Some(ended) = self.subscriptions.remove(&number) {
            self.release(&ended.frame);
        }
    }

    pub fn forget_attached_participant(&mut self) {
        if let Some(ended) = self.participant.take() {
            self.release(&ended);
        }
    }

    /// Returns the frames that restore the session's participant and subscriptions on a new host.
    pub fn resume(&mut self) -> Resumed {
        let mut resumed = Resumed::default();
        match &self.participant {
            None => {}
            Some(Kept::Frame(frame)) => resumed.participant = Some(prefixed(frame)),
            Some(Kept::Forgotten) => {
                self.participant = None;
                resumed.ended.push(ended(0));
            }
        }
        self.subscriptions.retain(|number, subscription| match &subscription.frame {
            Kept::Frame(frame) => {
                resumed.subscriptions.push(prefixed(&again(frame, subscription.revision).expect(READ_BEFORE)));
                true
            }
            Kept::Forgotten => {
                resumed.ended.push(ended(*number));
                false
            }
        });
        resumed.credit.extend(self.asked.values().filter_map(Asked::credit_frame));
        resumed
    }

    fn keep(&mut self, frame: &[u8]) -> Kept {
        let frame = Bytes::from(without_sequence(frame).expect(READ_BEFORE));
        let bytes = self.charge.bytes() + frame.len();
        if bytes > BYTES_LIMIT || self.charge.try_set(bytes).is_err() {
            return Kept::Forgotten;
        }
        Kept::Frame(frame)
    }

    fn release(&mut self, kept: &Kept) {
        if let Kept::Frame(frame) = kept {
            self.charge.set(self.charge.bytes() - frame.len());
        }
    }
}

impl Asked {
    /// Returns one Credit frame, including gRPC's length prefix, that grants all flow-control credit which the client
    /// gave while its Subscribe was unanswered. Returns `None` if the client gave no credit.
    fn credit_frame(&self) -> Option<Bytes> {
        let Subject::Subscription(subscription) = self.subject else { return None };
        let body = Some(client_frame::Body::Credit(Credit { events: self.credit }));
        let frame = ClientFrame { subscription, body, ..Default::default() };
        (self.credit > 0).then(|| prefixed(&frame.encode_to_vec()))
    }
}

/// Rewrites a `Subscribe` frame to resume after `revision`. For a document subscription that has already delivered
/// events, also sets `create` to false. With `create` on, the resent frame would recreate a document that was deleted
/// during the failover.
fn again(frame: &[u8], revision: u64) -> Result<Vec<u8>, Malformed> {
    let envelope = ClientEnvelope::peek(frame)?;
    let request = envelope.subscribe().unwrap_or_default();
    // Ignore a malformed request here; the host rejects it.
    let resource = peek_resource_name(request).unwrap_or_default();
    let is_document = resource.is_some_and(|resource| resource.contains("/documents/"));
    if revision == 0 || !is_document {
        return resubscribe(frame, revision);
    }
    let request = [&override_after_revision(request, revision)[..], &NO_CREATE].concat();
    let mut again = Vec::with_capacity(frame.len() + request.len());
    encoding::uint64::encode(SUBSCRIPTION, &envelope.subscription, &mut again);
    encoding::bytes::encode(body::SUBSCRIBE, &request, &mut again);
    Ok(again)
}

/// Builds the status frame that ends a subscription after its host has failed. Used if the gateway cannot resume the
/// subscription, because it kept no copy of the request. If `subscription` is 0, the frame ends the participant's
/// presence in the room instead.
fn ended(subscription: u64) -> Bytes {
    let why = "the gateway keeps too much to go on with this at another host: begin it again";
    let status = ApiError::new(ErrorReason::Overloaded, why).retry_after(RESTART_DELAY);
    let body = Some(server_frame::Body::Status(status.into()));
    framed(&ServerFrame { subscription, body, ..Default::default() })
}

#[cfg(test)]
mod tests;
