//! The sending half of a call: splits items into frames, spends credit, and keeps each frame until it is confirmed.

use std::collections::VecDeque;

use conclave_proto::v1::{CallEnd, CallFrame, CallItem};
use conclave_types::limits::{CALL_PART_BYTES, CALL_WINDOW_BYTES};

use crate::item_cost;

#[derive(Debug, Default)]
pub struct Outbox {
    unconfirmed: VecDeque<Part>,
    /// Sequence number of the last confirmed frame.
    confirmed: u64,
    /// Index in `unconfirmed` of the next frame to send.
    next: usize,
    /// Total cost of all frames that were written.
    written: u64,
    /// Total cost of the frames that the reader has read.
    consumed: u64,
    is_ended: bool,
}

#[derive(Debug)]
struct Part {
    item: Option<CallItem>,
    continued: bool,
    end: Option<CallEnd>,
    /// Total cost of all earlier frames.
    offset: u64,
}

impl Outbox {
    /// Queues at least one frame, whatever the credit is.
    pub fn write(&mut self, mut item: Option<CallItem>, end: Option<CallEnd>) {
        while let Some(mut first) = item.take_if(|item| item.data.len() > CALL_PART_BYTES) {
            item = Some(CallItem { data: first.data.split_off(CALL_PART_BYTES), ..Default::default() });
            self.push(Part { item: Some(first), continued: true, end: None, offset: self.written });
        }
        self.is_ended = end.is_some();
        self.push(Part { item, continued: false, end, offset: self.written });
    }

    /// Returns the next frame that the credit allows.
    pub fn next_frame(&mut self) -> Option<CallFrame> {
        let part = self.sendable()?;
        let frame = CallFrame {
            sequence: self.confirmed + self.next as u64 + 1,
            item: part.item.clone(),
            continued: part.continued,
            end: part.end.clone(),
            ..Default::default()
        };
        self.next += 1;
        Some(frame)
    }

    /// Applies the reader's cumulative report.
    pub fn confirm(&mut self, received: u64, consumed: u64) {
        while self.confirmed < received && self.unconfirmed.pop_front().is_some() {
            self.confirmed += 1;
            self.next = self.next.saturating_sub(1);
        }
        // Unconfirmed frames earn no credit, or a reader could make this queue grow without a bound.
        let confirmed_cost = self.unconfirmed.front().map_or(self.written, |part| part.offset);
        self.consumed = self.consumed.max(consumed.min(confirmed_cost));
    }

    /// Sends all unconfirmed frames again.
    pub fn rewind(&mut self) {
        self.next = 0;
    }

    pub fn clear(&mut self) {
        self.unconfirmed = VecDeque::new();
    }

    pub fn has_frame(&self) -> bool {
        self.sendable().is_some()
    }

    pub fn is_sent(&self) -> bool {
        self.next == self.unconfirmed.len()
    }

    pub fn has_credit(&self) -> bool {
        self.written < self.consumed + CALL_WINDOW_BYTES
    }

    /// True while every frame is still here, so that the call can go to another provider.
    pub fn is_complete(&self) -> bool {
        self.confirmed == 0
    }

    pub fn is_ended(&self) -> bool {
        self.is_ended
    }

    fn sendable(&self) -> Option<&Part> {
        let part = self.unconfirmed.get(self.next)?;
        (part.item.is_none() || part.offset < self.consumed + CALL_WINDOW_BYTES).then_some(part)
    }

    fn push(&mut self, part: Part) {
        self.written += part.item.as_ref().map_or(0, item_cost) as u64;
        self.unconfirmed.push_back(part);
    }
}
