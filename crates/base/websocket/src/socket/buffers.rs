//! Estimates the memory of the WebSocket library's buffers, which it does not report.

use conclave_budget::{Charge, Footprint};
use tokio_tungstenite::tungstenite::Message;

use super::{READ_BUFFER_BYTES, min_frame_bytes};

/// Each of the two buffers keeps the size of its largest message until it is freed.
pub struct Buffers {
    /// Input that belongs to no complete message yet.
    incomplete: Charge,
    /// The space of the read buffer that `incomplete` does not use.
    spare_input: Charge,
    output: Charge,
}

impl Buffers {
    pub fn new(footprint: &Footprint) -> Buffers {
        Buffers { incomplete: footprint.waiting(), spare_input: footprint.kept(), output: footprint.kept() }
    }

    pub fn bytes(&self) -> usize {
        self.incomplete.bytes() + self.spare_input.bytes() + self.output.bytes()
    }

    pub fn add_input(&mut self, bytes: usize) {
        self.spare_input.set(self.spare_input.bytes().saturating_sub(bytes));
        self.incomplete.set(self.incomplete.bytes() + bytes);
    }

    pub fn take_input(&mut self, message: &Message) {
        let before = self.incomplete.bytes();
        let mut rest = before.saturating_sub(min_frame_bytes(message.len()) as usize);
        if message.is_binary() || message.is_text() {
            // The headers of fragments are not known, and would add up. The library reads no further ahead than this.
            rest = rest.min(READ_BUFFER_BYTES);
        }
        self.incomplete.set(rest);
        self.spare_input.set(self.spare_input.bytes() + before - rest);
    }

    pub fn begin_write(&mut self, largest_message_bytes: usize) {
        self.output.set(self.output.bytes().max(largest_message_bytes));
    }

    pub fn note_progress(&self) {
        self.output.note_progress();
    }

    pub fn free(&mut self) {
        [&mut self.incomplete, &mut self.spare_input, &mut self.output].into_iter().for_each(|charge| charge.set(0));
    }
}
