//! A session's send window: frames waiting to be sent, and frames waiting for their reply.
//!
//! This module does no I/O. Its invariants are:
//!
//! - Frames are sent in sequence order on every stream.
//! - A frame is kept until its reply arrives.
//! - The sequence number up to which the client acknowledges replies stays below that of any unanswered write (durable
//!   frame). For example, while write 5 has no reply, `acknowledged` is at most 4.

use std::collections::{BTreeMap, VecDeque};

use bytes::Bytes;

use super::ENVELOPE_BYTES;

/// Limits on the queue of frames that wait to be sent, in frames and in bytes. Once the queue is full, the session
/// rejects further frames with an error.
const MAX_QUEUED_FRAMES: usize = 16_384;
const MAX_QUEUED_BYTES: usize = 64 << 20;

/// Maximum number and total size of write frames that a client may have in flight. A frame is in flight until the
/// client has acknowledged the reply to it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct WindowLimits {
    pub frames: usize,
    pub bytes: usize,
}

/// Kind of a frame. `Durable` frames are writes, which the cluster must apply exactly once. `Transient` frames are safe
/// to repeat. The client acknowledges only the replies to writes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum FrameClass {
    Durable,
    Transient,
}

/// A frame to put on the stream.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Outgoing {
    /// Sequence number of the frame; 0 for a frame that expects no reply.
    pub sequence: u64,
    pub acknowledged: u64,
    /// The encoded body field of the frame.
    pub body: Bytes,
}

/// Error for a full send queue.
#[derive(Debug, PartialEq, Eq)]
pub struct Full;

#[derive(Debug)]
struct Pending<R> {
    sequence: u64,
    body: Bytes,
    /// Handle through which the caller receives the reply. `None` once the reply has arrived.
    reply: Option<R>,
}

/// The frames of a session that wait to be sent or wait for a reply. `R` is the handle through which the caller
/// receives a frame's reply.
#[derive(Debug)]
pub struct Window<R> {
    limits: WindowLimits,
    last_sequence: u64,
    acknowledged: u64,
    /// The latest `acknowledged` value that was sent to the cluster.
    told: u64,
    /// Write frames in sequence order. The first frame is still waiting for its reply. Later frames may already have
    /// been answered.
    durable: VecDeque<Pending<R>>,
    transient: BTreeMap<u64, Pending<R>>,
    /// Sequence number and class of each frame that has not been sent on the current stream yet.
    unsent: VecDeque<(u64, FrameClass)>,
    unsent_bytes: usize,
    /// Number of writes that count against the session's limit on unacknowledged writes. `in_window_bytes` is their
    /// total size. A write counts in two cases:
    ///
    /// - It was sent on the current stream and has no reply yet.
    /// - It has a reply, but the client cannot acknowledge the reply until an earlier write is answered.
    in_window: usize,
    in_window_bytes: usize,
    highest_sent: u64,
}

impl<R> Window<R> {
    pub fn new(limits: WindowLimits) -> Self {
        Window {
            limits,
            last_sequence: 0,
            acknowledged: 0,
            told: 0,
            durable: VecDeque::new(),
            transient: BTreeMap::new(),
            unsent: VecDeque::new(),
            unsent_bytes: 0,
            in_window: 0,
            in_window_bytes: 0,
            highest_sent: 0,
        }
    }

    pub fn set_limits(&mut self, limits: WindowLimits) {
        self.limits = limits;
    }

    /// Assigns the next sequence number to a frame and queues the frame. If the send queue is full, fails and gives
    /// `reply` back to the caller.
    pub fn enqueue(&mut self, class: FrameClass, body: Bytes, reply: R) -> Result<(), (Full, R)> {
        if self.unsent.len() >= MAX_QUEUED_FRAMES || self.unsent_bytes + body.len() > MAX_QUEUED_BYTES {
            return Err((Full, reply));
        }
        self.last_sequence += 1;
        self.unsent.push_back((self.last_sequence, class));
        self.unsent_bytes += body.len();
        let pending = Pending { sequence: self.last_sequence, body, reply: Some(reply) };
        match class {
            FrameClass::Durable => self.durable.push_back(pending),
            FrameClass::Transient => {
                self.transient.insert(self.last_sequence, pending);
            }
        }
        Ok(())
    }

    /// True if a new frame would be sent without waiting for replies.
    pub fn has_room(&self) -> bool {
        self.in_window + self.unsent.len() < self.limits.frames
    }

    /// Returns the next frame to send, or `None` if nothing is queued or the window is full.
    pub fn next(&mut self) -> Option<Outgoing> {
        let (sequence, class) = *self.unsent.front()?;
        let pending = match class {
            FrameClass::Durable => &self.durable[self.position(sequence).expect("an unsent frame is kept")],
            FrameClass::Transient => &self.transient[&sequence],
        };
        let body = pending.body.clone();
        if class == FrameClass::Durable {
            // The cluster's limit on unacknowledged bytes counts whole frames. Add the size of the `sequence` and
            // `acknowledged` fields to each body.
            let envelopes = (self.in_window + 1) * ENVELOPE_BYTES;
            let bytes = self.in_window_bytes + body.len() + envelopes;
            let fits = self.in_window < self.limits.frames && bytes <= self.limits.bytes;
            if !fits && self.in_window > 0 {
                return None;
            }
            self.in_window += 1;
            self.in_window_bytes += body.len();
        }
        self.unsent.pop_front();
        self.unsent_bytes -= body.len();
        self.highest_sent = self.highest_sent.max(sequence);
        self.told = self.acknowledged;
        Some(Outgoing { sequence, acknowledged: self.acknowledged, body })
    }

    /// Records that the reply to frame `sequence` has arrived, and returns the handle through which the caller gets the
    /// reply. Returns `None` if the frame is not waiting for a reply.
    pub fn answer(&mut self, sequence: u64) -> Option<R> {
        // Ignore a reply to a frame that the client has not yet sent on the current stream.
        if self.unsent.front().is_some_and(|(unsent, _)| sequence >= *unsent) {
            return None;
        }
        let Some(position) = self.position(sequence) else {
            return self.transient.remove(&sequence)?.reply;
        };
        let reply = self.durable[position].reply.take()?;
        while self.durable.front().is_some_and(|front| front.reply.is_none()) {
            let done = self.durable.pop_front().expect("just seen");
            self.acknowledged = done.sequence;
            self.in_window -= 1;
            self.in_window_bytes -= done.body.len();
        }
        Some(reply)
    }

    /// Requeues every unanswered frame, in order, for a new stream.
    pub fn restart(&mut self) {
        let durable =
            self.durable.iter().filter(|frame| frame.reply.is_some()).map(|f| (f.sequence, FrameClass::Durable));
        let transient = self.transient.keys().map(|sequence| (*sequence, FrameClass::Transient));
        let mut unsent: Vec<_> = durable.chain(transient).collect();
        unsent.sort_unstable_by_key(|(sequence, _)| *sequence);
        self.unsent = unsent.into();
        let answered = self.durable.iter().filter(|frame| frame.reply.is_none());
        (self.in_window, self.in_window_bytes) =
            answered.fold((0, 0), |(frames, bytes), frame| (frames + 1, bytes + frame.body.len()));
        let waiting = self.durable.iter().filter(|frame| frame.reply.is_some()).chain(self.transient.values());
        self.unsent_bytes = waiting.map(|frame| frame.body.len()).sum();
    }

    /// Returns the highest sequence number that the session has sent so far, on the current or an earlier stream.
    pub fn highest_sent_sequence(&self) -> u64 {
        self.highest_sent
    }

    /// True if a write frame was sent and has no reply yet.
    pub fn has_unanswered_write(&self) -> bool {
        self.durable.iter().any(|frame| frame.reply.is_some() && frame.sequence <= self.highest_sent)
    }

    /// Returns the value for the next frame's `acknowledged` field, which tells the cluster which replies have arrived.
    /// Returns `None` if the cluster already has this value. The caller must send the returned value.
    pub fn take_unsent_ack(&mut self) -> Option<u64> {
        (self.acknowledged > self.told).then(|| {
            self.told = self.acknowledged;
            self.acknowledged
        })
    }

    pub fn acknowledged(&self) -> u64 {
        self.acknowledged
    }

    /// True if no frame is waiting to be sent or answered.
    pub fn is_idle(&self) -> bool {
        self.durable.is_empty() && self.transient.is_empty()
    }

    /// Drops all frames, and returns a pair for each frame that had no reply. The pair holds the frame's reply handle,
    /// and a flag that is true if the frame is a write that was already sent. The cluster may have applied such a
    /// write.
    pub fn abandon(&mut self) -> Vec<(R, bool)> {
        self.unsent.clear();
        self.unsent_bytes = 0;
        (self.in_window, self.in_window_bytes) = (0, 0);
        let highest_sent = self.highest_sent;
        let durable = self.durable.drain(..).map(|frame| (frame.reply, frame.sequence <= highest_sent));
        let transient = std::mem::take(&mut self.transient).into_values().map(|frame| (frame.reply, false));
        durable.chain(transient).filter_map(|(reply, may_count)| Some((reply?, may_count))).collect()
    }

    /// Returns the index in `durable` of the write frame with this sequence number.
    ///
    /// If the session sent only writes, the frames in `durable` have consecutive sequence numbers. Subtracting the
    /// first frame's number then gives the index. Frames that are not writes leave gaps in the numbers, in which case
    /// the lookup uses binary search.
    fn position(&self, sequence: u64) -> Option<usize> {
        let front = self.durable.front()?.sequence;
        let guess = usize::try_from(sequence.checked_sub(front)?).ok()?;
        match self.durable.get(guess) {
            Some(frame) if frame.sequence == sequence => Some(guess),
            _ => self.durable.binary_search_by_key(&sequence, |frame| frame.sequence).ok(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::FrameClass::{Durable, Transient};
    use super::*;

    fn window(frames: usize) -> Window<u32> {
        Window::new(WindowLimits { frames, bytes: 1_000 })
    }

    fn fill(window: &mut Window<u32>, classes: &[FrameClass]) {
        for (number, class) in (1..).zip(classes) {
            window.enqueue(*class, Bytes::from(vec![0; 10]), number).unwrap();
        }
    }

    fn sent(window: &mut Window<u32>) -> Vec<u64> {
        std::iter::from_fn(|| window.next()).map(|frame| frame.sequence).collect()
    }

    #[test]
    fn client_at_its_limit_of_unanswered_frames_sends_nothing_until_a_reply_arrives() {
        let mut window = window(2);
        fill(&mut window, &[Durable; 4]);
        assert_eq!(sent(&mut window), [1, 2]);
        assert_eq!(window.answer(1), Some(1));
        let next = window.next().unwrap();
        assert_eq!((next.sequence, next.acknowledged), (3, 1));
        assert_eq!(window.next(), None);
    }

    #[test]
    fn client_acknowledges_replies_only_up_to_the_first_unanswered_write() {
        let mut window = window(10);
        fill(&mut window, &[Durable, Durable, Transient, Durable]);
        assert_eq!(sent(&mut window), [1, 2, 3, 4]);
        window.answer(2);
        window.answer(4);
        assert_eq!(window.acknowledged(), 0);
        window.answer(1);
        assert_eq!(window.acknowledged(), 4, "a receive that waits holds nothing up");
        assert_eq!(window.take_unsent_ack(), Some(4));
        assert_eq!(window.take_unsent_ack(), None);
        assert_eq!(window.answer(3), Some(3));
    }

    #[test]
    fn reconnect_resends_only_unanswered_frames_in_order() {
        let mut window = window(10);
        fill(&mut window, &[Durable, Transient, Durable, Transient, Durable]);
        assert_eq!(sent(&mut window), [1, 2, 3, 4, 5]);
        window.answer(3);
        window.answer(2);
        window.restart();
        window.enqueue(Durable, Bytes::new(), 6).unwrap();
        assert_eq!(sent(&mut window), [1, 4, 5, 6]);
        assert_eq!(window.answer(3), None, "a reply counts once");
        assert_eq!(window.highest_sent_sequence(), 6);
    }

    #[test]
    fn after_reconnect_an_answered_frame_fills_the_send_window_until_earlier_ones_are_answered() {
        let mut window = window(2);
        fill(&mut window, &[Durable; 5]);
        assert_eq!(sent(&mut window), [1, 2]);
        assert!(window.has_unanswered_write());
        window.answer(2);
        window.restart();
        assert_eq!(sent(&mut window), [1], "the reply of 2 is not acknowledged yet, so it fills the window");
        window.answer(1);
        assert_eq!(sent(&mut window), [3, 4]);
    }

    #[test]
    fn second_frame_waits_for_a_reply_if_it_would_exceed_the_byte_limit() {
        let mut window = Window::new(WindowLimits { frames: 10, bytes: 15 + 2 * ENVELOPE_BYTES });
        fill(&mut window, &[Durable; 2]);
        assert_eq!(sent(&mut window), [1]);
        window.answer(1);
        assert_eq!(sent(&mut window), [2]);
    }

    #[test]
    fn sequence_and_acknowledged_fields_count_towards_the_window_byte_limit() {
        let mut window = Window::new(WindowLimits { frames: 10, bytes: 30 + 2 * ENVELOPE_BYTES });
        fill(&mut window, &[Durable; 3]);
        assert_eq!(sent(&mut window), [1, 2]);
    }

    #[test]
    fn reply_to_an_unsent_frame_is_ignored() {
        let mut window = window(1);
        fill(&mut window, &[Durable, Durable, Transient]);
        assert_eq!(sent(&mut window), [1]);
        assert_eq!(window.answer(2), None);
        assert_eq!(window.answer(3), None);
        assert_eq!(window.answer(9), None);
        window.answer(1);
        assert_eq!(sent(&mut window), [2, 3]);
    }

    #[test]
    fn enqueue_fails_when_the_send_queue_is_full() {
        let mut window = window(1);
        for number in 0..MAX_QUEUED_FRAMES as u32 {
            window.enqueue(Durable, Bytes::new(), number).unwrap();
        }
        assert_eq!(window.enqueue(Durable, Bytes::new(), 7), Err((Full, 7)));
    }

    #[test]
    fn dropping_all_frames_reports_which_writes_were_already_sent() {
        let mut window = window(1);
        fill(&mut window, &[Durable, Durable]);
        assert_eq!(sent(&mut window), [1]);
        assert_eq!(window.abandon(), [(1, true), (2, false)]);
        assert!(window.is_idle());
    }
}
