//! The receiving half of a call: drops repeated frames, joins the parts of items, and grants credit as they are read.

use std::collections::VecDeque;

use conclave_proto::status::ApiError;
use conclave_proto::v1::{CallFrame, CallItem};
use conclave_types::limits::{CALL_WINDOW_BYTES, MAX_CALL_ITEM_BYTES};

use crate::item_cost;

/// New credit is sent in a frame of its own once it reaches this amount. Smaller amounts travel with other frames.
const REPORT_BYTES: u64 = CALL_WINDOW_BYTES / 4;

/// The result of reading from a call.
#[derive(Debug, PartialEq)]
pub struct Read {
    /// `None` at the end of the stream.
    pub item: Option<CallItem>,
    /// True at the end, and for an item that was sent together with the end.
    pub is_last: bool,
}

#[derive(Debug, Default)]
pub struct Inbox {
    unread: VecDeque<Part>,
    /// The first part of an incomplete item, and the data that has been read of that item.
    joining: Option<(CallItem, Vec<u8>)>,
    /// Size of the parts that have arrived of an incomplete item.
    item_bytes: usize,
    /// Sequence number of the last accepted frame.
    received: u64,
    /// Total costs of the frames that have arrived, that were read, and that the writer knows to be read.
    arrived: u64,
    consumed: u64,
    reported: u64,
    owes_report: bool,
    /// True once the stream has ended successfully.
    is_ended: bool,
}

#[derive(Debug)]
struct Part {
    item: CallItem,
    continued: bool,
    is_last: bool,
}

impl Inbox {
    /// Takes the item of `frame` and returns true, if the frame is the next one. Fails if the writer breaks a limit.
    pub fn accept(&mut self, frame: &mut CallFrame) -> Result<bool, ApiError> {
        if frame.sequence != self.received + 1 || self.is_ended {
            self.owes_report |= (1..=self.received).contains(&frame.sequence);
            return Ok(false);
        }
        let is_last = frame.end.as_ref().is_some_and(|end| end.failure == 0);
        if let Some(item) = frame.item.take() {
            if self.arrived >= self.consumed + CALL_WINDOW_BYTES {
                return Err(ApiError::field_invalid("item", "was sent without credit"));
            }
            let item_bytes = self.item_bytes + item.data.len();
            if item_bytes > MAX_CALL_ITEM_BYTES {
                return Err(ApiError::too_large("item.data", MAX_CALL_ITEM_BYTES, item_bytes));
            }
            self.item_bytes = if frame.continued { item_bytes } else { 0 };
            self.arrived += item_cost(&item) as u64;
            self.unread.push_back(Part { item, continued: frame.continued, is_last });
        }
        if is_last && self.item_bytes > 0 {
            return Err(ApiError::field_invalid("end", "came inside an item"));
        }
        self.received += 1;
        self.is_ended = is_last;
        Ok(true)
    }

    /// Returns the next complete item or the successful end, if one has arrived.
    pub fn read(&mut self) -> Option<Read> {
        while let Some(Part { mut item, continued, is_last }) = self.unread.pop_front() {
            self.consumed += item_cost(&item) as u64;
            if continued || self.joining.is_some() {
                let part = std::mem::take(&mut item.data);
                let (first, mut data) = self.joining.take().unwrap_or((item, Vec::new()));
                data.extend_from_slice(&part);
                if continued {
                    self.joining = Some((first, data));
                    continue;
                }
                item = CallItem { data: data.into(), ..first };
            }
            return Some(Read { item: Some(item), is_last });
        }
        self.is_ended.then_some(Read { item: None, is_last: true })
    }

    /// Drops the unread items and grants their credit.
    pub fn discard(&mut self) {
        self.unread.clear();
        self.joining = None;
        self.consumed = self.arrived;
    }

    /// Writes the cumulative confirmation and credit into an outgoing frame.
    pub fn report(&mut self, frame: &mut CallFrame) {
        frame.received = self.received;
        frame.consumed = self.consumed;
        self.reported = self.consumed;
        self.owes_report = false;
    }

    pub fn request_report(&mut self) {
        self.owes_report = true;
    }

    pub fn is_report_due(&self) -> bool {
        self.owes_report || (!self.is_ended && self.consumed - self.reported >= REPORT_BYTES)
    }

    /// Returns the cost of the frames that the writer may still be keeping.
    pub fn unreported_bytes(&self) -> usize {
        (self.arrived - self.reported) as usize
    }

    pub fn buffered_bytes(&self) -> usize {
        (self.arrived - self.consumed) as usize + self.joining.as_ref().map_or(0, |(_, data)| data.len())
    }
}
