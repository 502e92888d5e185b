//! Queues the editor's updates for sending to the room. Merges updates that arrive together, and limits the frames in
//! flight to what the session's flow control allows.

use std::collections::VecDeque;

use bytes::Bytes;
use conclave_document::{Gathered, gather, validate};
use conclave_proto::google::rpc::Status;
use conclave_proto::status::reason_of_frame;
use conclave_proto::v1::ErrorReason;
use conclave_types::limits::{MAX_UNACKNOWLEDGED_BYTES, MAX_UNACKNOWLEDGED_FRAMES, UPDATE_PART_BYTES};
use conclave_types::{Clocks, UpdateClocks};

use super::MAX_GATHERED_BYTES;

/// Bytes allowed for the parts of a frame other than the Yjs update: the document name (at most 512 bytes), the room
/// name and numeric fields.
const AROUND_UPDATE: usize = 1_024;
/// Number of unacknowledged replies at which the gateway must send an acknowledgement to the room. The gateway must
/// also send one when the requests behind those replies total `MAX_OWED_BYTES`.
const MAX_OWED_FRAMES: u64 = 64;
const MAX_OWED_BYTES: usize = MAX_UNACKNOWLEDGED_BYTES / 4;
/// Limits on the number and total size of frames that await a reply. The session has its own flow-control limits,
/// against which a frame still counts after its reply, until the gateway acknowledges that reply. `MAX_FRAMES` and
/// `MAX_BYTES` are lower than the session's limits, to leave space for such answered frames.
const MAX_FRAMES: usize = MAX_UNACKNOWLEDGED_FRAMES - 2 * MAX_OWED_FRAMES as usize;
const MAX_BYTES: usize = MAX_UNACKNOWLEDGED_BYTES - MAX_OWED_BYTES - UPDATE_PART_BYTES / 4;

/// Describes the editor's WebSocket messages that were combined into one update.
#[derive(Debug, Clone, Copy)]
pub struct Origin {
    /// Number of WebSocket messages from the editor that count as saved once this update is stored.
    pub messages: u64,
    /// True if the update is the editor's sync step 2, which contains every change that the room was missing.
    pub is_answer: bool,
}

/// The outcome of an editor's update. An update may be pushed in several parts, and its outcome is known once the room
/// has replied to all of them.
#[derive(Debug)]
pub struct Settled {
    pub origin: Origin,
    pub deletes: bool,
    /// The error for the first part of the update that the room rejected, if any.
    pub refusal: Option<Status>,
}

#[derive(Debug)]
struct Update {
    origin: Origin,
    deletes: bool,
    /// Parts of the update that have not been sent yet. Parts that were sent and await a reply are counted in
    /// `under_way`.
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
    /// Updates that still have unsent or unanswered parts, oldest first. Parts are sent in order, so all updates with
    /// unsent parts are at the back.
    updates: VecDeque<Update>,
    /// In-flight frames, oldest first.
    under_way: VecDeque<Frame>,
    bytes: usize,
    /// Sequence number of the newest update frame that the room has replied to. All earlier update frames have replies
    /// too.
    answered: u64,
    /// Total size and number of the frames that the room has answered, but whose answers the gateway has not yet
    /// acknowledged.
    owed_bytes: usize,
    owed_frames: u64,
}

impl Pushes {
    /// Buffers an update from the editor, so that updates that arrive together can be merged into one push.
    pub fn keep(&mut self, update: &[u8]) {
        self.typed_bytes += update.len();
        self.typed.push(Bytes::copy_from_slice(update));
    }

    /// Empties the buffer of editor updates and returns them, merged into as few updates as possible. To queue the
    /// returned updates for sending, pass them to [`enter`](Self::enter).
    pub fn typed(&mut self) -> Vec<Gathered> {
        let gathered = gather(&self.typed, MAX_GATHERED_BYTES);
        self.typed.clear();
        self.typed_bytes = 0;
        gathered
    }

    /// Queues an update for pushing to the room. `parts` holds the whole update, or the pieces into which it was split.
    pub fn enter(&mut self, parts: Vec<Bytes>, origin: Origin) {
        // Check whether the update deletes anything. If the update was split, the delete set is at the end of the last
        // part. An empty delete set is a single 0 byte.
        let deletes = parts.last().and_then(|part| part.last()) != Some(&0);
        self.updates.push_back(Update { origin, deletes, waiting: parts.into(), under_way: 0, refusal: None });
    }

    /// True if more updates from the editor can be accepted. That requires that no part of an earlier update still
    /// waits to be sent, and that the buffer of updates to merge is below its size limit.
    pub fn is_ready(&self) -> bool {
        self.typed_bytes < MAX_GATHERED_BYTES && self.updates.back().is_none_or(|update| update.waiting.is_empty())
    }

    /// Returns the next part of an update to push, and records the part as in flight under `sequence`. Returns `None`
    /// if no part is waiting or too much is in flight already.
    pub fn next(&mut self, sequence: u64) -> Option<Bytes> {
        let update = self.updates.iter_mut().rev().take_while(|update| !update.waiting.is_empty()).last()?;
        let bytes = update.waiting.front()?.len() + AROUND_UPDATE;
        let fits = self.under_way.len() < MAX_FRAMES && self.bytes + bytes <= MAX_BYTES;
        // If no frame is in flight, send this frame even if it exceeds the size limit on its own.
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

    /// Records the server's reply to one part of an update; a large update is pushed in several parts. If the part was
    /// stored, advances `room`, the known state vector of the room's document. Returns the update's outcome once all
    /// its parts have a reply.
    pub fn answered(&mut self, sequence: u64, refusal: Option<Status>, room: &mut Clocks) -> Option<Settled> {
        // The host replies to pushes in the order of sending, so this reply must belong to the oldest frame in flight.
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
            // After NEED_SYNC or DOCUMENT_NOT_FOUND, drop the unsent parts of the update, because the gateway will ask
            // the editor to resend the whole update. After any other error, still send the remaining parts, because the
            // room may accept them.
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

    /// Marks all of the room's replies so far as acknowledged. Returns the value to send in the `acknowledged` field of
    /// the next frame to the room.
    pub fn acknowledge(&mut self) -> u64 {
        (self.owed_bytes, self.owed_frames) = (0, 0);
        self.answered
    }

    /// True if the gateway has so many unacknowledged replies from the room that it must send a frame just to
    /// acknowledge them.
    pub fn must_acknowledge_replies(&self) -> bool {
        self.owed_frames >= MAX_OWED_FRAMES || self.owed_bytes >= MAX_OWED_BYTES
    }
}
