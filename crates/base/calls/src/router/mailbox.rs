//! Holds the call frames that wait for one stream of a session.
//!
//! A sender never waits for a mailbox, because that would stall its other calls. A full mailbox drops frames instead.
//! Once it has emptied, it tells their senders to resend them.

use std::collections::{BTreeMap, VecDeque};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Weak};
use std::task::{Context, Poll, Waker};

use conclave_proto::v1::{CallBatch, CallFrame, CallSignal};
use parking_lot::{Mutex, MutexGuard};

use super::Allowance;
use crate::{Address, BATCH_COST, frame_cost, signal};

/// Capacity of a mailbox: the credit of 32 calls. While its allowance is used up, it takes only one batch.
const MAILBOX_BYTES: usize = 16 << 20;
/// The leader's own signals are never dropped. If they fill this much beyond the capacity, the stream ends.
const SIGNAL_BYTES: usize = 4 << 20;
/// An emptied queue is freed if it has grown beyond this many frames.
const KEPT_FRAMES: usize = 64;

/// Numbers the streams of one leader.
#[derive(Debug, Default)]
pub struct StreamNumbers(AtomicU64);

/// The session has missed signals, and must resume on a new stream.
#[derive(Debug, PartialEq, Eq)]
pub struct Overrun;

#[derive(Debug)]
pub struct Mailbox {
    pub(super) address: Address,
    /// Higher for a newer stream.
    pub(super) stream: u64,
    queue: Mutex<Queue>,
}

#[derive(Debug)]
struct Queue {
    allowance: Box<dyn Allowance>,
    frames: VecDeque<CallFrame>,
    bytes: usize,
    /// The senders whose frames were dropped.
    refused: BTreeMap<Address, Weak<Mailbox>>,
    is_overrun: bool,
    reader: Option<Waker>,
}

impl Mailbox {
    pub fn new(address: Address, numbers: &StreamNumbers, allowance: Box<dyn Allowance>) -> Arc<Self> {
        let stream = numbers.0.fetch_add(1, Ordering::Relaxed) + 1;
        let (frames, refused) = (VecDeque::new(), BTreeMap::new());
        let queue = Queue { allowance, frames, bytes: 0, refused, is_overrun: false, reader: None };
        Arc::new(Mailbox { address, stream, queue: Mutex::new(queue) })
    }

    /// Takes the next batch for the session.
    pub fn poll_batch(&self, context: &Context<'_>) -> Poll<Result<CallBatch, Overrun>> {
        let mut queue = self.queue.lock();
        if queue.is_overrun {
            return Poll::Ready(Err(Overrun));
        }
        if queue.frames.is_empty() {
            if !queue.reader.as_ref().is_some_and(|reader| reader.will_wake(context.waker())) {
                queue.reader = Some(context.waker().clone());
            }
            return Poll::Pending;
        }
        let mut cost = 0;
        let fitting = queue.frames.iter().take_while(|frame| {
            let fits = cost < BATCH_COST;
            cost += if fits { frame_cost(frame) } else { 0 };
            fits
        });
        let count = fitting.count();
        let frames = queue.frames.drain(..count).collect();
        let bytes = queue.bytes - cost;
        queue.set_bytes(bytes);
        if queue.frames.is_empty() {
            self.emptied(queue);
        }
        Poll::Ready(Ok(CallBatch { frames }))
    }

    /// Queues a frame of another session. Returns false if the frame was dropped.
    pub(super) fn deliver(&self, frame: CallFrame, sender: &Arc<Mailbox>) -> bool {
        let mut queue = self.queue.lock();
        // After one dropped frame, all frames are dropped until the mailbox is empty, so that no sender starves.
        let is_full = queue.bytes >= if queue.allowance.is_used_up() { BATCH_COST } else { MAILBOX_BYTES };
        if is_full || !queue.refused.is_empty() {
            queue.refused.insert(sender.address, Arc::downgrade(sender));
            return false;
        }
        Mailbox::push(queue, frame);
        true
    }

    /// Queues a signal of the leader.
    pub(super) fn notify(&self, signal: CallFrame) {
        let mut queue = self.queue.lock();
        queue.is_overrun |= queue.bytes >= MAILBOX_BYTES + SIGNAL_BYTES;
        if !queue.is_overrun {
            Mailbox::push(queue, signal);
        }
    }

    /// Stops tracking a sender that has left.
    pub(super) fn forget(&self, sender: Address) {
        self.queue.lock().refused.remove(&sender);
    }

    fn push(mut queue: MutexGuard<'_, Queue>, frame: CallFrame) {
        let bytes = queue.bytes + frame_cost(&frame);
        queue.set_bytes(bytes);
        queue.frames.push_back(frame);
        let reader = queue.reader.take();
        drop(queue);
        if let Some(reader) = reader {
            reader.wake();
        }
    }

    fn emptied(&self, mut queue: MutexGuard<'_, Queue>) {
        if queue.frames.capacity() > KEPT_FRAMES {
            queue.frames = VecDeque::new();
        }
        let refused = std::mem::take(&mut queue.refused);
        drop(queue);
        for sender in refused.values().filter_map(Weak::upgrade) {
            sender.notify(signal(CallSignal::Resend, self.address));
            // A close signal is never resent by itself, but only in reply to a frame of its call.
            self.notify(signal(CallSignal::Probe, sender.address));
        }
    }
}

impl Queue {
    fn set_bytes(&mut self, bytes: usize) {
        self.bytes = bytes;
        self.allowance.set_used(bytes);
    }
}
