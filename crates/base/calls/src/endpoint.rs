//! A session's end of all its calls.
//!
//! The owner of an [`Endpoint`] connects it to a session. The owner sends what [`Endpoint::next_request`] and
//! [`Endpoint::next_batch`] return, and passes in the replies, the batches and each Welcome.
//!
//! Invariants:
//!
//! - A call goes to another provider only if the first one certainly did not run it.
//! - A provider remembers a call for as long as the caller can resend its first frame.

mod calling;
mod offers;
mod serving;
mod streams;

mod call;
mod inbox;
mod outbox;
mod table;

use std::collections::VecDeque;
use std::task::{Context, Poll, Waker};

use conclave_proto::google::rpc::Status;
use conclave_proto::status::ApiError;
use conclave_proto::v1::{CallBatch, CallSignal, ErrorReason, client_frame, server_frame};

use crate::{Address, errors};
use call::Call;
use calling::Target;
pub use calling::ToolCall;
pub use inbox::Read;
use offers::Offer;
pub use offers::OfferKey;
use serving::LostCallers;
pub use table::CallKey;
use table::Table;

/// The calls that one session makes and serves, and the toolkits that it offers.
#[derive(Debug, Default)]
pub struct Endpoint {
    /// `rooms/{room}`.
    room: String,
    calls: Table,
    /// The number of the newest call or offer.
    last_number: u64,
    /// The providers of the toolkits that were called lately.
    routes: VecDeque<(Target, Address)>,
    /// The unanswered requests for a provider's address.
    lookups: Vec<Target>,
    offers: Vec<Offer>,
    lost_callers: LostCallers,
    requests: VecDeque<(Ticket, Box<client_frame::Body>)>,
    /// True from a Welcome until the next batch.
    owes_greeting: bool,
    /// The error for new calls and offers, once the session is closing or has ended.
    ended: Option<Status>,
    /// The task that waits in [`Endpoint::poll_settled`].
    closer: Option<Waker>,
}

/// Identifies a request of an endpoint until its reply arrives.
#[derive(Debug)]
pub struct Ticket(Purpose);

#[derive(Debug)]
enum Purpose {
    Lookup(Box<Target>),
    Register(OfferKey),
    Unregister(OfferKey),
}

impl Endpoint {
    pub fn new(room: String) -> Self {
        Endpoint { room, ..Default::default() }
    }

    /// Returns a request to send as a numbered frame of the session.
    pub fn next_request(&mut self) -> Option<(Ticket, client_frame::Body)> {
        self.requests.pop_front().map(|(ticket, body)| (ticket, *body))
    }

    pub fn answered(&mut self, Ticket(purpose): Ticket, reply: Result<server_frame::Body, Status>) {
        match purpose {
            Purpose::Lookup(target) => self.looked_up(*target, reply),
            Purpose::Register(key) => self.registered(key, reply.err()),
            Purpose::Unregister(key) => self.unregistered(key),
        }
    }

    pub fn has_batch(&self) -> bool {
        self.owes_greeting || self.calls.has_frames()
    }

    /// Returns the next batch to send.
    pub fn next_batch(&mut self) -> Option<CallBatch> {
        let frames = self.has_batch().then(|| self.calls.take_frames())?;
        (std::mem::take(&mut self.owes_greeting) || !frames.is_empty()).then_some(CallBatch { frames })
    }

    /// Sends the confirmations that wait for a batch. Call this method every few seconds.
    pub fn flush(&mut self) {
        self.calls.flush();
    }

    pub fn receive(&mut self, batch: CallBatch) {
        for frame in batch.frames {
            let peer = Address(frame.peer);
            match frame.signal() {
                CallSignal::Resend => self.resend(self.calls.with_peer(peer)),
                CallSignal::Probe => {
                    for key in self.calls.with_peer(peer) {
                        self.calls.update(key, |call| call.inbox.request_report());
                    }
                }
                signal @ (CallSignal::Left | CallSignal::Lost) => self.forget_peer(peer, signal),
                CallSignal::Withdrawn => {
                    let message = "the participant has left the room: attach it and offer the toolkit again";
                    self.end_offers(&ApiError::new(ErrorReason::ParticipantNotFound, message).into());
                }
                // A signal of a later version.
                CallSignal::Unspecified if frame.signal != 0 => {}
                _ if frame.to_caller => self.receive_as_caller(frame),
                _ => self.receive_as_provider(frame),
            }
        }
        self.wake_closer();
    }

    /// Restores the toolkits and calls after a Welcome, before which any frame may have been lost.
    pub fn resume(&mut self) {
        self.owes_greeting = true;
        self.routes.clear();
        self.register_again();
        self.resend(self.calls.select(|_| true));
    }

    /// Ends the offers and the unfinished calls. Finished outputs are still delivered: see [`Endpoint::poll_settled`].
    pub fn close(&mut self, error: &Status) {
        self.ended.get_or_insert_with(|| error.clone());
        self.end_offers(error);
        for key in self.calls.select(|_| true) {
            match key {
                CallKey::Made(_) => self.calls.abort(key, |call| call.unless_in_doubt(error.clone())),
                CallKey::Served(..) => {
                    self.abandon(key, error.clone());
                    self.calls.update(key, |call| call.is_probe_due = true);
                }
            }
        }
    }

    /// Ready once the callers have confirmed all outputs.
    pub fn poll_settled(&mut self, context: &Context<'_>) -> Poll<()> {
        let unsettled = self.calls.select(|_| true);
        self.closer = Some(context.waker().clone());
        if unsettled.is_empty() { Poll::Ready(()) } else { Poll::Pending }
    }

    /// Ends everything, because the session has ended with `error`.
    pub fn end(&mut self, error: &Status) {
        self.close(error);
        for key in self.calls.select(|_| true) {
            self.calls.update(key, |call| call.close(None));
        }
        self.requests.clear();
        self.wake_closer();
    }

    fn resend(&mut self, keys: Vec<CallKey>) {
        for key in keys {
            self.calls.update(key, Call::resend);
        }
    }

    fn forget_peer(&mut self, peer: Address, signal: CallSignal) {
        self.routes.retain(|(_, address)| *address != peer);
        for key in self.calls.with_peer(peer) {
            match key {
                CallKey::Made(_) if self.calls.get(key).is_some_and(|call| call.opens_in_doubt == 0) => {
                    self.reroute(key);
                }
                CallKey::Made(_) => self.calls.abort(key, |_| errors::outcome_unknown("the provider is gone").into()),
                CallKey::Served(_, id) => {
                    if signal == CallSignal::Lost {
                        self.lost_callers.remember(peer, id);
                    }
                    self.calls.update(key, |call| call.close(None));
                }
            }
        }
    }

    fn check_is_open(&self) -> Result<(), Status> {
        self.ended.clone().map_or(Ok(()), Err)
    }

    fn request(&mut self, purpose: Purpose, body: client_frame::Body) {
        self.requests.push_back((Ticket(purpose), Box::new(body)));
    }

    fn wake_closer(&mut self) {
        if let Some(closer) = self.closer.take() {
            closer.wake();
        }
    }
}
