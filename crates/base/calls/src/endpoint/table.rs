//! Holds the calls of a session, and collects their frames into batches. The calls take turns, one frame each.

use std::collections::{BTreeMap, VecDeque};

use conclave_proto::google::rpc::Status;
use conclave_proto::v1::{CallFrame, CallSignal};

use super::call::Call;
use crate::{Address, BATCH_COST, frame_cost, signal};

/// Maximum number of calls in the table, and of unsent close signals. A finished call stays until it is confirmed.
const MAX_ENTRIES: usize = 65_536;
/// The confirmations of finished calls wait for the next batch until there are this many, or until they would free this
/// much memory at the providers. A simple call therefore needs no third message.
const DEFERRED_CLOSES: usize = 32;
const DEFERRED_BYTES: usize = 256 << 10;

/// Identifies a call in its session.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum CallKey {
    /// A call that this session makes, with its number.
    Made(u64),
    /// A call that this session serves, with its caller and id.
    Served(Address, u64),
}

#[derive(Debug, Default)]
pub struct Table {
    calls: BTreeMap<CallKey, Box<Call>>,
    ready: VecDeque<CallKey>,
    /// The unsent close signals: peer, call id and direction.
    closes: VecDeque<(Address, u64, bool)>,
    deferred_bytes: usize,
    is_flush_due: bool,
    /// Numbers of the made and the served calls that the application still uses.
    pub made: usize,
    pub served: usize,
    /// Size of the items that have arrived and were not read.
    pub buffered_bytes: usize,
}

impl Table {
    pub fn insert(&mut self, key: CallKey, call: Call) {
        *self.count_of(key) += 1;
        self.calls.insert(key, Box::new(call));
    }

    pub fn get(&self, key: CallKey) -> Option<&Call> {
        self.calls.get(&key).map(Box::as_ref)
    }

    pub fn is_full(&self) -> bool {
        self.calls.len() >= MAX_ENTRIES
    }

    /// Changes a call. Then queues the call if it has a frame to send, or removes it if nothing needs it any more.
    pub fn update<T>(&mut self, key: CallKey, change: impl FnOnce(&mut Call) -> T) -> Option<T> {
        let call = self.calls.get_mut(&key)?;
        let was_released = call.is_released();
        self.buffered_bytes -= call.inbox.buffered_bytes();
        let result = change(call);
        if call.reader.is_released {
            call.inbox.discard();
        }
        self.buffered_bytes += call.inbox.buffered_bytes();
        if !call.is_queued && call.has_frame() {
            call.is_queued = true;
            self.ready.push_back(key);
        }
        if call.is_released() {
            if call.is_closed {
                self.remove(key);
            }
            *self.count_of(key) -= usize::from(!was_released);
        }
        Some(result)
    }

    /// Returns the open calls for which `wanted` is true. Made calls come first, in the order of their start.
    pub fn select(&self, wanted: impl Fn(&Call) -> bool) -> Vec<CallKey> {
        self.calls.iter().filter(|(_, call)| !call.is_closed && wanted(call)).map(|(key, _)| *key).collect()
    }

    /// Returns the open calls with one peer.
    pub fn with_peer(&self, peer: Address) -> Vec<CallKey> {
        let made = self.calls.range(..=CallKey::Made(u64::MAX));
        let served = self.calls.range(CallKey::Served(peer, 0)..=CallKey::Served(peer, u64::MAX));
        made.chain(served).filter(|(_, call)| !call.is_closed && call.peer == Some(peer)).map(|(key, _)| *key).collect()
    }

    /// Closes an open call with an error, and tells the other end.
    pub fn abort(&mut self, key: CallKey, error: impl FnOnce(&Call) -> Status) {
        let close = self.update(key, |call| if call.is_closed { None } else { call.close(Some(error(call))) });
        if let Some(close) = close.flatten() {
            self.send_close(&close);
        }
    }

    pub fn send_close(&mut self, close: &CallFrame) {
        self.defer_close(close, DEFERRED_BYTES);
    }

    /// Queues a close signal that lets the provider free `bytes`.
    pub fn defer_close(&mut self, close: &CallFrame, bytes: usize) {
        if self.closes.len() < MAX_ENTRIES {
            self.closes.push_back((Address(close.peer), close.call, close.to_caller));
            self.deferred_bytes += bytes;
        }
        self.is_flush_due |= self.closes.len() >= DEFERRED_CLOSES || self.deferred_bytes >= DEFERRED_BYTES;
    }

    pub fn flush(&mut self) {
        self.is_flush_due = !self.closes.is_empty();
    }

    pub fn has_frames(&self) -> bool {
        self.is_flush_due || !self.ready.is_empty()
    }

    pub fn take_frames(&mut self) -> Vec<CallFrame> {
        let mut frames = Vec::new();
        let mut cost = 0;
        while cost < BATCH_COST
            && let Some(frame) = self.next_frame()
        {
            cost += frame_cost(&frame);
            frames.push(frame);
        }
        self.deferred_bytes = 0;
        self.flush();
        frames
    }

    fn next_frame(&mut self) -> Option<CallFrame> {
        if let Some((peer, call, to_caller)) = self.closes.pop_front() {
            return Some(CallFrame { call, to_caller, ..signal(CallSignal::Close, peer) });
        }
        loop {
            let key = self.ready.pop_front()?;
            let frame = self.update(key, |call| {
                call.is_queued = false;
                call.next_frame()
            });
            if let Some(frame) = frame.flatten() {
                return Some(frame);
            }
        }
    }

    fn remove(&mut self, key: CallKey) {
        self.calls.remove(&key);
        // While the session cannot send, the keys of cancelled calls collect in the queue.
        if self.ready.len() > 2 * MAX_ENTRIES {
            self.ready.retain(|key| self.calls.contains_key(key));
        }
    }

    fn count_of(&mut self, key: CallKey) -> &mut usize {
        match key {
            CallKey::Made(_) => &mut self.made,
            CallKey::Served(..) => &mut self.served,
        }
    }
}
