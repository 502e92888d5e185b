//! Queues the editor's updates for the room, merges those that arrive together, and keeps within the session's
//! flow-control window.

use std::collections::VecDeque;

use bytes::Bytes;
use conclave_document::{Gathered, gather, validate};
use conclave_proto::google::rpc::Status;
use conclave_proto::status::reason_of_frame;
use conclave_proto::v1::ErrorReason;
use conclave_types::limits::{MAX_UNACKNOWLEDGED_BYTES, MAX_UNACKNOWLEDGED_FRAMES, UPDATE_PART_BYTES};
use conclave_types::{Clocks, UpdateClocks};

use super::MAX_GATHERED_BYTES;

/// Allowance for a frame's overhead: the document name (at most 512 bytes), the room name and numeric fields.
const AROUND_UPDATE: usize = 1_024;
/// Number and total size of answered frames at which the gateway must acknowledge their replies to the room.
const MAX_OWED_FRAMES: u64 = 64;
const MAX_OWED_BYTES: usize = MAX_UNACKNOWLEDGED_BYTES / 4;
/// Limits on the number and total size of frames that await a reply. They are below the session's flow-control limits,
/// which also count answered frames until their replies are acknowledged.
const MAX_FRAMES: usize = MAX_UNACKNOWLEDGED_FRAMES - 2 * MAX_OWED_FRAMES as usize;
const MAX_BYTES: usize = MAX_UNACKNOWLEDGED_BYTES - MAX_OWED_BYTES - UPDATE_PART_BYTES / 4;

/// The editor messages that an update came from.
#[derive(Debug, Clone, Copy)]
pub struct Origin {
    /// Number of editor messages that this update covers.
    pub messages: u64,
    /// True if the update is a sync step 2, which contains everything that the room was missing.
    pub is_answer: bool,
}

/// The outcome of an update after all its parts were answered.
#[derive(Debug)]
pub struct Settled {
    pub origin: Origin,
    pub deletes: bool,
    /// The error of the first rejected part, if any.
    pub refusal: Option<Status>,
}

#[derive(Debug)]
struct Update {
    origin: Origin,
    deletes: bool,
    /// Parts of the update that are not sent yet. The next field, `under_way`, is the number of parts that were sent
    /// and await a reply.
    waiting: VecDeque<Bytes>,
    under_way: usize,
    refusal: Option<Status>,
}

#[derive(Debug)]
struct Frame {
    sequence: u64,
    bytes: usize,
    clocks: UpdateClocks,
}

/// The queue of updates for the room. See the module documentation.
#[derive(Debug, Default)]
pub struct Pushes {
    /// Editor updates that are buffered for merging. `typed_bytes` is their total size.
    typed: Vec<Bytes>,
    typed_bytes: usize,
    /// Unfinished updates, oldest first. Only the newest ones have unsent parts.
    updates: VecDeque<Update>,
    /// In-flight frames, oldest first.
    under_way: VecDeque<Frame>,
    bytes: usize,
    /// The highest sequence up to which every push is answered.
    answered: u64,
    /// Size and number of the answered frames that are not yet acknowledged to the room.
    owed_bytes: usize,
    owed_frames: u64,
}

impl Pushes {
    /// Buffers an editor update, to merge it with others that arrive in the same batch.
    pub fn keep(&mut self, update: &[u8]) {
        self.typed_bytes += update.len();
        self.typed.push(Bytes::copy_from_slice(update));
    }

    /// Takes the buffered updates, merged into as few as possible. The caller must still pass them to
    /// [`enter`](Self::enter).
    pub fn typed(&mut self) -> Vec<Gathered> {
        let gathered = gather(&self.typed, MAX_GATHERED_BYTES);
        self.typed.clear();
        self.typed_bytes = 0;
        gathered
    }

    /// Queues an update, given as one or more parts to push.
    pub fn enter(&mut self, parts: Vec<Bytes>, origin: Origin) {
        // Check whether the update deletes anything. Its last part ends with the delete set, and an empty delete set is
        // a single 0 byte.
        let deletes = parts.last().and_then(|part| part.last()) != Some(&0);
        self.updates.push_back(Update { origin, deletes, waiting: parts.into(), under_way: 0, refusal: None });
    }

    /// True if more updates can be accepted: no part is waiting to be sent, and the merge buffer is below its limit.
    pub fn is_ready(&self) -> bool {
        self.typed_bytes < MAX_GATHERED_BYTES && self.updates.back().is_none_or(|update| update.waiting.is_empty())
    }

    /// Returns the next part to send with this sequence number, or `None` if no part is waiting or the window is full.
    pub fn next(&mut self, sequence: u64) -> Option<Bytes> {
        let update = self.updates.iter_mut().rev().take_while(|update| !update.waiting.is_empty()).last()?;
        let bytes = update.waiting.front()?.len() + AROUND_UPDATE;
        let fits = self.under_way.len() < MAX_FRAMES && self.bytes + bytes <= MAX_BYTES;
        // Always allow one frame in flight, however large it is.
        if !fits && !self.under_way.is_empty() {
            return None;
        }
        let part = update.waiting.pop_front()?;
        update.under_way += 1;
        let clocks = validate(&part).unwrap_or_default();
        self.under_way.push_back(Frame { sequence, bytes, clocks });
        self.bytes += bytes;
        Some(part)
    }

    /// Records the reply to a push and, on success, advances the room's known clocks in `room`. Returns the update's
    /// outcome once all its parts are answered.
    pub fn answered(&mut self, sequence: u64, refusal: Option<Status>, room: &mut Clocks) -> Option<Settled> {
        // The host answers durable frames in order.
        let Frame { bytes, clocks, .. } = self.under_way.pop_front_if(|first| first.sequence == sequence)?;
        self.bytes -= bytes;
        self.owed_bytes += bytes;
        self.owed_frames += 1;
        self.answered = sequence;
        let update = self.updates.front_mut()?;
        update.under_way -= 1;
        let is_asked_anew =
            |status| matches!(reason_of_frame(status), Some(ErrorReason::NeedSync | ErrorReason::DocumentNotFound));
        match &refusal {
            None => clocks.raise(room),
            // After NEED_SYNC or DOCUMENT_NOT_FOUND, drop the unsent parts, because the editor will be asked to send
            // the update again. After other errors, keep them, because the room may still accept them.
            Some(status) if update.refusal.is_none() && is_asked_anew(status) => update.waiting.clear(),
            Some(_) => {}
        }
        update.refusal = update.refusal.take().or(refusal);
        if update.under_way > 0 || !update.waiting.is_empty() {
            return None;
        }
        let Update { origin, deletes, refusal, .. } = self.updates.pop_front()?;
        Some(Settled { origin, deletes, refusal })
    }

    /// Returns the `acknowledged` value for the next frame, and resets the unacknowledged counters.
    pub fn acknowledge(&mut self) -> u64 {
        (self.owed_bytes, self.owed_frames) = (0, 0);
        self.answered
    }

    /// True if so many replies are unacknowledged that a separate acknowledgement frame is due.
    pub fn owes_acknowledgement(&self) -> bool {
        self.owed_frames >= MAX_OWED_FRAMES || self.owed_bytes >= MAX_OWED_BYTES
    }
}
