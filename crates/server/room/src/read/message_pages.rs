//! Reads one page of a room's numbered messages, oldest or newest first.
//!
//! Messages are keyed by revision, so a search over revisions finds the start of a page. The search cannot use messages
//! that store no number. A page counts its way through those, and may end before it has listed anything.

use conclave_types::limits::MAX_PAGE_BYTES;
use conclave_types::{Revision, RoomUid, ShardId};

use super::messages::{StoredMessage, decode_message, log};
use crate::keys::Keys;
use crate::{ReverseReads, TableError};

/// Maximum number of messages that one page reads, including those that it skips.
const MAX_EXAMINED_MESSAGES: usize = 10_000;
/// Maximum size of the messages that one page reads, including those that it skips.
const MAX_EXAMINED_BYTES: usize = 2 * MAX_PAGE_BYTES;

/// A place between two messages. The messages up to `revision` have the numbers up to `number`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct MessageCursor {
    pub revision: u64,
    pub number: u64,
}

impl MessageCursor {
    /// Returns the place in front of the message that ends at this place.
    fn previous(self) -> MessageCursor {
        MessageCursor { revision: self.revision.saturating_sub(1), number: self.number.saturating_sub(1) }
    }
}

/// The order and the bounds of a listing. All bounds are exclusive.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct MessageQuery {
    pub newest_first: bool,
    pub after_number: u64,
    pub after_revision: u64,
    pub before_number: Option<u64>,
    pub before_revision: Option<u64>,
    /// The place where the previous page ended.
    pub cursor: Option<MessageCursor>,
}

impl MessageQuery {
    fn is_too_old(&self, message: MessageCursor) -> bool {
        message.number <= self.after_number || message.revision <= self.after_revision
    }

    fn is_too_new(&self, message: MessageCursor) -> bool {
        self.before_number.is_some_and(|before| message.number >= before)
            || self.before_revision.is_some_and(|before| message.revision >= before)
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct MessagePageEnd {
    /// The start of the next page; `None` after the last page.
    pub next: Option<MessageCursor>,
    pub stored_count: u64,
    pub last_number: u64,
}

/// Passes the selected messages with their numbers to `take`. If `take` returns false, the page ends in front of that
/// message.
pub fn message_page(
    reads: &dyn ReverseReads,
    shard: ShardId,
    room: RoomUid,
    query: &MessageQuery,
    take: &mut dyn FnMut(u64, StoredMessage) -> Result<bool, TableError>,
) -> Result<MessagePageEnd, TableError> {
    let keys = Keys::new(shard);
    let summary = log(reads, &keys, room)?;
    let first = MessageCursor { revision: summary.trimmed_to.0, number: summary.trimmed_count.unwrap_or(0) };
    let last = MessageCursor { revision: summary.last.0, number: first.number + summary.count };
    let log = Log { reads, keys, room, first, last };
    let end = |next| Ok(MessagePageEnd { next, stored_count: summary.count, last_number: last.number });

    let mut cursor = log.start_of(query)?;
    let pairs = match query.newest_first {
        true => reads.scan_back(&log.key_after(first.revision), &log.key_after(cursor.revision)),
        false => reads.scan(&log.key_after(cursor.revision), &log.key_after(last.revision)),
    };
    let mut bytes = 0;
    for (examined, pair) in pairs.enumerate() {
        let (key, value) = pair?;
        bytes += value.len();
        let (stored_number, message) = decode_message(&key, value)?;
        let counted = if query.newest_first { cursor.number } else { cursor.number.saturating_add(1) };
        let place = MessageCursor { revision: message.revision.0, number: stored_number.unwrap_or(counted) };
        let (is_skipped, is_past_end, next) = match query.newest_first {
            true => (query.is_too_new(place), query.is_too_old(place), place.previous()),
            false => (query.is_too_old(place), query.is_too_new(place), place),
        };
        if is_past_end {
            break;
        }
        let is_spent = examined >= MAX_EXAMINED_MESSAGES || bytes > MAX_EXAMINED_BYTES;
        if is_spent || !(is_skipped || take(place.number, message)?) {
            return end(Some(cursor));
        }
        cursor = next;
    }
    end(None)
}

/// The stored messages of one room, which lie between `first` and `last`.
struct Log<'a> {
    reads: &'a dyn ReverseReads,
    keys: Keys,
    room: RoomUid,
    first: MessageCursor,
    last: MessageCursor,
}

impl Log<'_> {
    fn start_of(&self, query: &MessageQuery) -> Result<MessageCursor, TableError> {
        Ok(match query.cursor {
            Some(cursor) if cursor.revision <= self.first.revision => self.first,
            Some(cursor) if cursor.revision >= self.last.revision => self.last,
            Some(cursor) => cursor,
            None if query.newest_first => self.search(&|message| !query.is_too_new(message))?.1,
            None => {
                let (lower, upper) = self.search(&|message| query.is_too_old(message))?;
                if query.is_too_old(upper) { upper } else { lower }
            }
        })
    }

    /// Returns the nearest known places below and above the point where `is_earlier` turns false. The search starts at
    /// the newest messages, which are asked for most, and doubles its steps until it can bisect.
    fn search(&self, is_earlier: &dyn Fn(MessageCursor) -> bool) -> Result<(MessageCursor, MessageCursor), TableError> {
        let (mut lower, mut upper) = (self.first, self.last);
        if is_earlier(upper) {
            return Ok((upper, upper));
        }
        if !is_earlier(MessageCursor { revision: lower.revision + 1, number: lower.number + 1 }) {
            return Ok((lower, lower));
        }
        // The revisions above `from` and up to `to` are still to be searched.
        let (mut from, mut to, mut step) = (lower.revision, upper.revision, 1u64);
        while from < to {
            let probe = to.saturating_sub(step).max(from.midpoint(to));
            step = step.saturating_mul(2);
            let Some(pair) = self.reads.scan(&self.key_after(probe), &self.key_after(to)).next() else {
                to = probe;
                continue;
            };
            let (key, value) = pair?;
            let (number, StoredMessage { revision: Revision(revision), .. }) = decode_message(&key, value)?;
            match number.map(|number| MessageCursor { revision, number }) {
                Some(place) if is_earlier(place) => (lower, from) = (place, revision),
                Some(place) => (upper, to) = (MessageCursor { revision: probe, ..place.previous() }, probe),
                None => from = revision,
            }
        }
        Ok((lower, upper))
    }

    fn key_after(&self, revision: u64) -> Vec<u8> {
        self.keys.message_key_range_after_revision(self.room, Revision(revision)).start
    }
}
