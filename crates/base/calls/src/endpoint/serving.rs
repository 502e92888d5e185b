//! The provider's end: starts each call once, and handles the caller's frames.

use std::collections::{BTreeMap, VecDeque};

use conclave_proto::google::rpc::Status;
use conclave_proto::v1::call_end::Failure;
use conclave_proto::v1::{CallFrame, CallOpen, CallSignal};
use conclave_types::limits::{MAX_LOST_CALLERS, MAX_SERVED_CALLS};

use super::call::{Call, over};
use super::{CallKey, Endpoint};
use crate::{Address, signal_in_reply};

/// The callers whose calls this session dropped without their confirmation. Such a caller may return and resend a call
/// that has run.
#[derive(Debug, Default)]
pub struct LostCallers {
    highest_ids: BTreeMap<Address, u64>,
    oldest_first: VecDeque<Address>,
}

impl LostCallers {
    pub fn remember(&mut self, caller: Address, id: u64) {
        let highest = self.highest_ids.entry(caller).or_insert_with(|| {
            self.oldest_first.push_back(caller);
            id
        });
        *highest = id.max(*highest);
        if self.oldest_first.len() > MAX_LOST_CALLERS
            && let Some(oldest) = self.oldest_first.pop_front()
        {
            self.highest_ids.remove(&oldest);
        }
    }

    fn may_have_run(&self, caller: Address, id: u64) -> bool {
        self.highest_ids.get(&caller).is_some_and(|highest| id <= *highest)
    }
}

impl Endpoint {
    pub(super) fn receive_as_provider(&mut self, frame: CallFrame) {
        let caller = Address(frame.peer);
        let key = CallKey::Served(caller, frame.call);
        match frame.signal() {
            CallSignal::Unspecified => self.receive_input(key, frame),
            CallSignal::Refused => {
                self.lost_callers.remember(caller, frame.call);
                self.calls.abort(key, |_| frame.status.unwrap_or_else(over));
            }
            _ => {
                self.calls.update(key, |call| call.close(None));
            }
        }
    }

    /// Answers a call that the application has not accepted. The answer is kept like a result, so a resent call gets
    /// the same answer.
    pub(super) fn refuse(&mut self, key: CallKey, failure: Failure) {
        self.calls.update(key, |call| {
            call.end_output(failure);
            call.reader.is_released = true;
            call.writer.is_released = true;
        });
    }

    /// Gives `error` to the tool, and ends the tool's output if it is unfinished.
    pub(super) fn abandon(&mut self, key: CallKey, error: Status) {
        self.calls.update(key, |call| {
            call.end_output(Failure::Abandoned);
            call.error.get_or_insert(error);
            call.reader.wake();
            call.writer.wake();
        });
    }

    fn receive_input(&mut self, key: CallKey, mut frame: CallFrame) {
        let caller = Address(frame.peer);
        let call = self.calls.get(key);
        let is_forgotten = || frame.received > 0 || self.lost_callers.may_have_run(caller, frame.call);
        if call.map_or_else(|| is_forgotten() || self.calls.is_full(), |call| call.is_closed) {
            return self.calls.send_close(&signal_in_reply(CallSignal::Close, &frame));
        }
        if call.is_none() {
            // If the first frame was lost, the caller will resend it together with this one.
            let Some(open) = frame.open.take() else { return };
            let is_probe_due = self.ended.is_some();
            self.calls.insert(key, Call { id: frame.call, peer: Some(caller), is_probe_due, ..Default::default() });
            if let Err(failure) = self.admit(key, open) {
                self.refuse(key, failure);
            }
        }
        match self.accept(key, frame) {
            Ok(Some(end)) if end.failure != 0 => self.abandon(key, over()),
            Ok(_) => {}
            Err(error) => self.abandon(key, error.into()),
        }
    }

    fn admit(&mut self, key: CallKey, open: CallOpen) -> Result<(), Failure> {
        if self.calls.served > MAX_SERVED_CALLS {
            return Err(Failure::Busy);
        }
        let offer = self.offers.iter_mut().find(|offer| offer.serves(&open.toolkit));
        offer.ok_or(Failure::NotOffered)?.enqueue(key, open)
    }
}
