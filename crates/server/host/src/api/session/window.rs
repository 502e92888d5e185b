//! Enforces a session's flow control. The sequence numbers of frames must increase, and only a limited number of
//! durable frames (writes) may be unacknowledged.

use std::collections::VecDeque;

use conclave_types::Sequence;
use conclave_types::limits::{MAX_UNACKNOWLEDGED_BYTES, MAX_UNACKNOWLEDGED_FRAMES};

use crate::faults::Fault;

#[derive(Debug, Default)]
pub struct Window {
    last: Sequence,
    acknowledged: Sequence,
    /// Sequence number and size of each write (durable frame) that was accepted on this stream and whose reply the
    /// client has not yet acknowledged.
    open: VecDeque<(Sequence, usize)>,
    open_bytes: usize,
}

impl Window {
    pub fn acknowledged(&self) -> Sequence {
        self.acknowledged
    }

    /// Records a frame's sequence number. Fails if the number is not higher than the previous one. That failure ends
    /// the stream.
    pub fn number(&mut self, sequence: Sequence) -> Result<(), Fault> {
        if sequence <= self.last {
            return Err(Fault::sequence_invalid(sequence.0, self.last.0));
        }
        self.last = sequence;
        Ok(())
    }

    /// Applies a cumulative acknowledgement; an outdated one has no effect.
    pub fn acknowledge(&mut self, upto: Sequence) {
        self.acknowledged = self.acknowledged.max(upto);
        while let Some(&(sequence, bytes)) = self.open.front()
            && sequence <= upto
        {
            self.open.pop_front();
            self.open_bytes -= bytes;
        }
    }

    /// Counts a durable frame (a write) as unacknowledged. Fails if the session would exceed its limit of
    /// unacknowledged frames or bytes.
    pub fn open(&mut self, sequence: Sequence, bytes: usize) -> Result<(), Fault> {
        if self.open.len() >= MAX_UNACKNOWLEDGED_FRAMES {
            return Err(Fault::window_exceeded());
        }
        // The byte limit does not apply while no other frame is unacknowledged, so that a single frame of maximum size
        // is always accepted.
        if !self.open.is_empty() && self.open_bytes + bytes > MAX_UNACKNOWLEDGED_BYTES {
            return Err(Fault::window_exceeded());
        }
        self.open.push_back((sequence, bytes));
        self.open_bytes += bytes;
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn frame_sequence_number_that_does_not_increase_is_refused() {
        let mut window = Window::default();
        assert!(window.number(Sequence(2)).is_ok());
        assert!(window.number(Sequence(2)).is_err());
        assert!(window.number(Sequence(3)).is_ok());
    }

    #[test]
    fn acknowledging_frames_frees_space_in_the_window() {
        let mut window = Window::default();
        for sequence in 1..=MAX_UNACKNOWLEDGED_FRAMES as u64 {
            assert!(window.open(Sequence(sequence), 1).is_ok());
        }
        let next = Sequence(MAX_UNACKNOWLEDGED_FRAMES as u64 + 1);
        assert!(window.open(next, 1).is_err());
        window.acknowledge(Sequence(1));
        assert!(window.open(next, 1).is_ok());
    }

    #[test]
    fn window_limits_bytes_but_accepts_one_large_frame_when_empty() {
        let mut window = Window::default();
        assert!(window.open(Sequence(1), MAX_UNACKNOWLEDGED_BYTES).is_ok());
        assert!(window.open(Sequence(2), 1).is_err());
        window.acknowledge(Sequence(1));
        assert!(window.open(Sequence(2), 1).is_ok());
    }
}
