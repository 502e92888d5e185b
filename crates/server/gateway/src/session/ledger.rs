//! Keeps the client frames that have no reply yet.
//!
//! After a host failure, the gateway resends the unanswered frames to the new leader, in order and unchanged. The
//! gateway stores each frame before sending it, so a host failure loses no frame. The gateway removes the frame when it
//! forwards the reply, so a second reply matches no frame and is dropped.

use std::collections::VecDeque;

use bytes::Bytes;
use conclave_budget::{Charge, Footprint};
use conclave_types::limits::{MAX_UNACKNOWLEDGED_BYTES, MAX_UNACKNOWLEDGED_FRAMES};

/// Limits on the number and total size of a session's unanswered frames. Durable writes and all other frames are
/// counted separately (see [`FrameClass`]). When either limit is reached, the gateway stops reading from the client.
const FRAMES_LIMIT: usize = MAX_UNACKNOWLEDGED_FRAMES;
const BYTES_LIMIT: usize = MAX_UNACKNOWLEDGED_BYTES;

/// Number of already answered frames that may remain in the queue behind an unanswered frame. Once there are more, the
/// method `answer` may remove all answered frames in one pass.
const MAX_ANSWERED: usize = 256;

/// The kind of a client frame. Durable frames are writes that the cluster applies exactly once; all other frames are
/// transient. Each kind has its own limit on unanswered frames, so that many requests waiting for queue items cannot
/// block writes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum FrameClass {
    Durable,
    Transient,
}

#[derive(Debug)]
struct Unanswered {
    sequence: u64,
    class: FrameClass,
    /// The frame with its gRPC prefix, or `None` once it is answered.
    frame: Option<Bytes>,
}

#[derive(Debug, Default, Clone, Copy)]
struct Load {
    frames: usize,
    bytes: usize,
}

pub struct Ledger {
    /// The client's frames, in ascending order of sequence number. Answered frames are removed from the front, so the
    /// first frame is always unanswered.
    frames: VecDeque<Unanswered>,
    /// Number of answered frames that are still in `frames` because an earlier frame is unanswered.
    answered: usize,
    durable: Load,
    transient: Load,
    highest: u64,
    footprint: Footprint,
    charge: Charge,
}

impl Ledger {
    /// Creates an empty list of unanswered frames. `sent` is the highest sequence number that the client used on
    /// earlier streams of the same session.
    pub fn new(sent: u64, footprint: &Footprint) -> Self {
        Ledger {
            frames: VecDeque::new(),
            answered: 0,
            durable: Load::default(),
            transient: Load::default(),
            highest: sent,
            footprint: footprint.clone(),
            charge: footprint.kept(),
        }
    }

    /// Stores a frame that is about to be sent. Returns false, and stores nothing, unless `sequence` is higher than all
    /// earlier sequence numbers. The host rejects a frame whose number is not higher.
    pub fn keep(&mut self, sequence: u64, class: FrameClass, frame: Bytes) -> bool {
        if self.frames.back().is_some_and(|last| sequence <= last.sequence) {
            return false;
        }
        self.highest = self.highest.max(sequence);
        self.charge.set(self.charge.bytes() + frame.len());
        let load = self.load(class);
        load.frames += 1;
        load.bytes += frame.len();
        self.frames.push_back(Unanswered { sequence, class, frame: Some(frame) });
        true
    }

    /// Attaches `ending`, a cancelling frame such as an Unsubscribe, to the unanswered request `sequence` that it
    /// cancels. After a failover, both frames are resent together. `ending` cannot be stored separately, because frames
    /// are stored by sequence number and it has none.
    pub fn append(&mut self, sequence: u64, ending: &Bytes) {
        let Some(position) = self.position(sequence) else { return };
        let entry = &mut self.frames[position];
        let class = entry.class;
        let Some(frame) = &mut entry.frame else { return };
        *frame = [&frame[..], ending].concat().into();
        self.charge.set(self.charge.bytes() + ending.len());
        self.load(class).bytes += ending.len();
    }

    /// Records a reply, and removes and returns the frame that it answers. Returns `None` if that frame was already
    /// answered or never sent.
    pub fn answer(&mut self, sequence: u64) -> Option<Bytes> {
        let position = self.position(sequence)?;
        let entry = &mut self.frames[position];
        let class = entry.class;
        let frame = entry.frame.take()?;
        self.charge.set(self.charge.bytes() - frame.len());
        let load = self.load(class);
        load.frames -= 1;
        load.bytes -= frame.len();
        self.answered += 1;
        while self.frames.front().is_some_and(|front| front.frame.is_none()) {
            self.frames.pop_front();
            self.answered -= 1;
        }
        // The loop above removes answered frames only from the front of the queue. A request that waits for queue items
        // can stay at the front for a minute, while answered frames pile up behind it. Remove those answered frames
        // here.
        if self.answered > MAX_ANSWERED && self.answered > self.frames.len() / 2 {
            self.frames.retain(|entry| entry.frame.is_some());
            self.answered = 0;
        }
        Some(frame)
    }

    /// True if the gateway may read more frames from the client. Always true for a session without unanswered frames.
    /// This exception lets the session progress even while other sessions use up its share of the memory.
    pub fn has_room(&self) -> bool {
        let fits = |load: Load| load.frames < FRAMES_LIMIT && load.bytes < BYTES_LIMIT;
        fits(self.durable) && fits(self.transient) && (self.frames.is_empty() || self.footprint.may_read_ahead())
    }

    #[cfg(test)]
    fn is_empty(&self) -> bool {
        self.frames.is_empty()
    }

    /// True if any write request (durable frame) has no reply yet.
    pub fn has_unanswered_durable_frame(&self) -> bool {
        self.durable.frames > 0
    }

    /// Returns the highest sequence number of the frames sent so far.
    pub fn highest_sent_sequence(&self) -> u64 {
        self.highest
    }

    /// The unanswered frames in their order.
    pub fn unanswered(&self) -> impl Iterator<Item = &Bytes> {
        self.frames.iter().filter_map(|entry| entry.frame.as_ref())
    }

    /// Returns the index in `frames` of the frame with this sequence number. Clients number frames consecutively, so
    /// the index is nearly always `sequence` minus the first frame's sequence number. Falls back to a binary search.
    fn position(&self, sequence: u64) -> Option<usize> {
        let front = self.frames.front()?.sequence;
        let guess = usize::try_from(sequence.checked_sub(front)?).ok()?;
        match self.frames.get(guess) {
            Some(entry) if entry.sequence == sequence => Some(guess),
            _ => self.frames.binary_search_by_key(&sequence, |entry| entry.sequence).ok(),
        }
    }

    fn load(&mut self, class: FrameClass) -> &mut Load {
        match class {
            FrameClass::Durable => &mut self.durable,
            FrameClass::Transient => &mut self.transient,
        }
    }
}

#[cfg(test)]
mod tests {
    use conclave_budget::Memory;

    use super::*;

    fn frame(sequence: u64) -> Bytes {
        Bytes::from(sequence.to_be_bytes().to_vec())
    }

    fn ledger() -> Ledger {
        Ledger::new(0, &Footprint::default())
    }

    #[test]
    fn unanswered_frames_stay_ordered_after_out_of_order_replies() {
        let mut ledger = ledger();
        for sequence in 1..=6 {
            ledger.keep(sequence, FrameClass::Durable, frame(sequence));
        }
        for answered in [2, 1, 5] {
            assert!(ledger.answer(answered).is_some());
        }
        assert_eq!(ledger.unanswered().cloned().collect::<Vec<_>>(), [frame(3), frame(4), frame(6)]);
        assert_eq!(ledger.highest_sent_sequence(), 6);
    }

    #[test]
    fn duplicate_or_unknown_reply_matches_no_frame() {
        let mut ledger = ledger();
        for sequence in 1..=3 {
            ledger.keep(sequence, FrameClass::Durable, frame(sequence));
        }
        assert_eq!(ledger.answer(2), Some(frame(2)));
        assert!(ledger.answer(2).is_none());
        assert!(ledger.answer(1).is_some());
        assert!(ledger.answer(1).is_none());
        assert!(ledger.answer(9).is_none());
        assert!(ledger.answer(3).is_some());
        assert!(ledger.is_empty());
    }

    #[test]
    fn cancel_frame_is_stored_with_its_request_so_both_are_resent_and_freed_together() {
        let mut ledger = ledger();
        for sequence in 1..=2 {
            ledger.keep(sequence, FrameClass::Transient, frame(sequence));
        }
        ledger.append(1, &frame(9));
        ledger.append(3, &frame(9));
        let owed: Vec<_> = ledger.unanswered().cloned().collect();
        assert_eq!(owed, [Bytes::from([frame(1), frame(9)].concat()), frame(2)]);
        assert!(ledger.answer(1).is_some() && ledger.answer(2).is_some());
        ledger.append(1, &frame(9));
        assert_eq!((ledger.transient.bytes, ledger.charge.bytes()), (0, 0));
    }

    #[test]
    fn replies_match_frames_with_non_consecutive_sequence_numbers() {
        let mut ledger = ledger();
        for sequence in [3, 7, 20] {
            ledger.keep(sequence, FrameClass::Transient, frame(sequence));
        }
        assert!(ledger.answer(20).is_some());
        assert!(ledger.answer(8).is_none());
        assert!(ledger.answer(3).is_some());
        assert!(ledger.answer(7).is_some());
    }

    #[test]
    fn answered_frames_are_removed_even_while_an_earlier_request_stays_unanswered() {
        let mut ledger = ledger();
        ledger.keep(1, FrameClass::Transient, frame(1));
        for sequence in 2..=10_000 {
            ledger.keep(sequence, FrameClass::Durable, frame(sequence));
            let stays_open = sequence > 9_900 && sequence % 7 == 0;
            if !stays_open {
                assert!(ledger.answer(sequence).is_some());
            }
            assert!(ledger.frames.len() <= 2 * MAX_ANSWERED);
        }
        assert!(ledger.answer(9_902).is_none());
        assert!(ledger.answer(9_905).is_some());
        let owed: Vec<_> = ledger.unanswered().take(3).cloned().collect();
        assert_eq!(owed, [frame(1), frame(9_912), frame(9_919)]);
    }

    #[test]
    fn gateway_stops_reading_at_the_limit_of_unanswered_frames_until_a_reply_arrives() {
        let mut ledger = ledger();
        for sequence in 1..=FRAMES_LIMIT as u64 {
            assert!(ledger.has_room());
            ledger.keep(sequence, FrameClass::Durable, frame(sequence));
        }
        assert!(!ledger.has_room());
        ledger.answer(1);
        assert!(ledger.has_room());
    }

    #[test]
    fn sessions_share_one_memory_budget_for_unanswered_frames_and_release_it() {
        let memory = Memory::new(1 << 20);
        let ledger_of = |participant| {
            let footprint = Footprint::new(&memory, None);
            footprint.assign("demo", participant);
            Ledger::new(0, &footprint)
        };
        let [mut greedy, mut other, mut colleague] = ["eve", "eve", "ada"].map(ledger_of);
        greedy.keep(1, FrameClass::Durable, Bytes::from(vec![0; 512 << 10]));
        assert!(!greedy.has_room());
        assert!(other.has_room(), "a session that keeps nothing is always read");
        other.keep(1, FrameClass::Durable, Bytes::from(vec![0; 8 << 10]));
        colleague.keep(1, FrameClass::Durable, frame(1));
        assert!(!other.has_room() && colleague.has_room());
        drop(greedy);
        assert!(other.has_room());
        assert_eq!(memory.budget().used(), 8 << 10);
        other.answer(1);
        assert_eq!(memory.budget().used(), 0);
    }
}
