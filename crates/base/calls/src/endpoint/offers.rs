//! Keeps a session's toolkits registered, and queues their calls until the application accepts them.

use std::collections::VecDeque;
use std::task::{Context, Poll};

use conclave_proto::google::rpc::Status;
use conclave_proto::methods::Framed;
use conclave_proto::status::ApiError;
use conclave_proto::v1::call_end::Failure;
use conclave_proto::v1::{CallOpen, ErrorReason, RegisterToolkitRequest, Toolkit, UnregisterToolkitRequest};

use super::call::Handle;
use super::{CallKey, Endpoint, Purpose};
use crate::{errors, validate};

/// Identifies an offer in its session.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct OfferKey(u64);

#[derive(Debug)]
pub struct Offer {
    key: OfferKey,
    toolkit: Toolkit,
    /// True from the reply to the first registration until the reply to the removal.
    is_registered: bool,
    /// The reason why the offer has ended.
    error: Option<Status>,
    waiting: VecDeque<(CallKey, CallOpen)>,
    handle: Handle,
}

impl Offer {
    pub fn serves(&self, toolkit: &str) -> bool {
        self.error.is_none() && self.toolkit.name == toolkit
    }

    pub fn enqueue(&mut self, key: CallKey, open: CallOpen) -> Result<(), Failure> {
        let tools = &self.toolkit.tools;
        if !tools.is_empty() && !tools.iter().any(|tool| tool.name == open.tool) {
            return Err(Failure::NoSuchTool);
        }
        self.waiting.push_back((key, open));
        self.handle.wake();
        Ok(())
    }

    fn wait<T>(&mut self, context: &Context<'_>) -> Poll<T> {
        self.handle.waker = Some(context.waker().clone());
        Poll::Pending
    }
}

impl Endpoint {
    /// Starts to register a toolkit. The application must release the offer.
    pub fn offer(&mut self, toolkit: Toolkit) -> Result<OfferKey, Status> {
        self.check_is_open()?;
        validate::toolkit(&toolkit)?;
        let mut waiting = VecDeque::new();
        if let Some(earlier) = self.offers.iter_mut().find(|offer| offer.serves(&toolkit.name)) {
            earlier.error = Some(ApiError::new(ErrorReason::Superseded, "the toolkit was offered again").into());
            earlier.is_registered = false;
            earlier.handle.wake();
            waiting = std::mem::take(&mut earlier.waiting);
        }
        self.last_number += 1;
        let key = OfferKey(self.last_number);
        self.register(key, toolkit.clone());
        // Most sessions have one offer, and many of them are idle.
        self.offers.reserve_exact(1);
        self.offers.push(Offer { key, toolkit, is_registered: false, error: None, waiting, handle: Handle::default() });
        Ok(key)
    }

    /// Ready once the leader has accepted or refused the toolkit.
    pub fn poll_registered(&mut self, key: OfferKey, context: &Context<'_>) -> Poll<Result<(), Status>> {
        let offer = self.live_offer(key)?;
        if offer.is_registered { Poll::Ready(Ok(())) } else { offer.wait(context) }
    }

    /// Returns the toolkit's next call. The application must release the call's reader and writer.
    pub fn poll_accept(&mut self, key: OfferKey, context: &Context<'_>) -> Poll<Result<(CallKey, CallOpen), Status>> {
        loop {
            let offer = self.live_offer(key)?;
            let Some((call, open)) = offer.waiting.pop_front() else { return offer.wait(context) };
            if self.calls.get(call).is_some_and(|call| !call.is_over()) {
                return Poll::Ready(Ok((call, open)));
            }
            self.refuse(call, Failure::Abandoned);
        }
    }

    /// Starts to remove a toolkit.
    pub fn withdraw(&mut self, key: OfferKey) {
        self.end_offer(key, &withdrawn());
    }

    /// Ready once the leader has removed a withdrawn toolkit, or the session is ending.
    pub fn poll_unregistered(&mut self, key: OfferKey, context: &Context<'_>) -> Poll<()> {
        let is_open = self.ended.is_none();
        let offer = self.find_offer(key).filter(|offer| is_open && offer.is_registered);
        offer.map_or(Poll::Ready(()), |offer| offer.wait(context))
    }

    pub fn release_offer(&mut self, key: OfferKey) {
        self.withdraw(key);
        self.offers.retain(|offer| offer.key != key);
    }

    /// Removes all toolkits, and reports `error` to the application.
    pub fn end_offers(&mut self, error: &Status) {
        for index in 0..self.offers.len() {
            self.end_offer(self.offers[index].key, error);
            self.offers[index].handle.wake();
        }
    }

    pub(super) fn register_again(&mut self) {
        let live = self.offers.iter().filter(|offer| offer.error.is_none());
        for (key, toolkit) in live.map(|offer| (offer.key, offer.toolkit.clone())).collect::<Vec<_>>() {
            self.register(key, toolkit);
        }
    }

    pub(super) fn registered(&mut self, key: OfferKey, error: Option<Status>) {
        if let Some(error) = error {
            self.end_offer(key, &error);
        } else if let Ok(offer) = self.live_offer(key) {
            offer.is_registered = true;
            offer.handle.wake();
        }
    }

    pub(super) fn unregistered(&mut self, key: OfferKey) {
        if let Some(offer) = self.find_offer(key) {
            offer.is_registered = false;
            offer.handle.wake();
        }
    }

    fn register(&mut self, key: OfferKey, toolkit: Toolkit) {
        let request = RegisterToolkitRequest { parent: self.room.clone(), toolkit: Some(toolkit) };
        self.request(Purpose::Register(key), request.into_body());
    }

    fn end_offer(&mut self, key: OfferKey, error: &Status) {
        let Ok(offer) = self.live_offer(key) else { return };
        offer.error = Some(error.clone());
        offer.handle.wake();
        let toolkit = offer.toolkit.name.clone();
        for (call, _) in std::mem::take(&mut offer.waiting) {
            self.refuse(call, Failure::NotOffered);
        }
        let request = UnregisterToolkitRequest { parent: self.room.clone(), toolkit };
        self.request(Purpose::Unregister(key), request.into_body());
    }

    fn find_offer(&mut self, key: OfferKey) -> Option<&mut Offer> {
        self.offers.iter_mut().find(|offer| offer.key == key)
    }

    fn live_offer(&mut self, key: OfferKey) -> Result<&mut Offer, Status> {
        let offer = self.find_offer(key).ok_or_else(withdrawn)?;
        offer.error.clone().map_or(Ok(offer), Err)
    }
}

fn withdrawn() -> Status {
    errors::cancelled("the toolkit was withdrawn").into()
}
