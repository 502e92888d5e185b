//! Records the writes submitted to one room and their acknowledgements.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::time::{Duration, Instant};

use bytes::Bytes;

use conclave_workload::dice::Dice;

/// Maximum number of random padding bytes in the body of a write. A body without padding holds only the write's number,
/// its kind and the room name.
const MAX_PADDING: usize = 400;
/// Interval, in writes, between two large writes. The interval is odd, so that both messages and items are large.
const LARGE_EVERY: u64 = 21;
/// Size of a large write. A host stores a value of this size in a blob file.
const LARGE_BYTES: usize = 20 << 10;

/// Sizes of the bodies that a writer sends.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Sizes {
    Small,
    /// About one write in twenty is large.
    Mixed,
}

/// Kind of write: a room message or a queue item.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Kind {
    Message,
    Item,
}

#[derive(Debug)]
pub struct Book {
    room: String,
    sizes: Sizes,
    /// Number of the last write submitted. Writes are numbered 1, 2, 3, …, whether they are messages or queue items.
    asked: u64,
    /// Highest write number that the cluster has acknowledged.
    acknowledged: u64,
    /// Revision of each acknowledged message, keyed by the message's write number.
    pub messages: BTreeMap<u64, u64>,
    /// Queue position of each acknowledged item, keyed by the item's write number.
    pub items: BTreeMap<u64, u64>,
    /// Write number of each item received so far, keyed by the item's queue position.
    pub received: BTreeMap<u64, u64>,
    /// Queue positions of the items that were received and acked, and whose ack succeeded.
    pub done: BTreeSet<u64>,
    pub unknown: u64,
    pub refused: u64,
    pub reads: u64,
    pub stale_reads: Vec<String>,
    highest_revision: u64,
    last_at: Instant,
    longest_pause: Duration,
}

impl Book {
    pub fn new(room: String, sizes: Sizes) -> Book {
        Book {
            room,
            sizes,
            asked: 0,
            acknowledged: 0,
            messages: BTreeMap::new(),
            items: BTreeMap::new(),
            received: BTreeMap::new(),
            done: BTreeSet::new(),
            unknown: 0,
            refused: 0,
            reads: 0,
            stale_reads: Vec::new(),
            highest_revision: 0,
            last_at: Instant::now(),
            longest_pause: Duration::ZERO,
        }
    }

    pub fn room(&self) -> &str {
        &self.room
    }

    pub fn queue(&self) -> String {
        format!("{}/queues/jobs", self.room)
    }

    pub fn asked(&self) -> u64 {
        self.asked
    }

    pub fn acknowledged(&self) -> u64 {
        self.acknowledged
    }

    /// Returns the highest revision seen in any response.
    pub fn highest_revision(&self) -> u64 {
        self.highest_revision
    }

    /// Assigns the next sequence number to a new test write. Returns the number and the body to send for that write.
    pub fn ask(&mut self, kind: Kind) -> (u64, Bytes) {
        self.asked += 1;
        (self.asked, self.body(kind, self.asked))
    }

    /// Generates the payload of the test write that has sequence number `number`. The same arguments always give the
    /// same payload.
    pub fn body(&self, kind: Kind, number: u64) -> Bytes {
        let mut dice = Dice::new(number);
        let letters = (0..dice.roll(MAX_PADDING)).map(|_| char::from(b'a' + dice.roll(26) as u8));
        let padding: String = letters.collect();
        let body = format!("{number} {kind:?} {} {padding}", self.room);
        if self.sizes == Sizes::Mixed && number % LARGE_EVERY == 1 {
            return body.repeat(LARGE_BYTES.div_ceil(body.len())).into();
        }
        body.into()
    }

    /// Parses the write number at the start of a body. Returns `None` if the body differs from the body generated for
    /// that write.
    pub fn parse_write_number(&self, kind: Kind, body: &Bytes) -> Option<u64> {
        let text = std::str::from_utf8(body).ok()?;
        let number = text.split_once(' ')?.0.parse().ok()?;
        (self.body(kind, number) == body).then_some(number)
    }

    pub fn record_acknowledged_message(&mut self, number: u64, revision: u64) {
        self.messages.insert(number, revision);
        self.note(number, revision);
    }

    pub fn record_acknowledged_item(&mut self, number: u64, place: u64, revision: u64) {
        self.items.insert(number, place);
        self.note(number, revision);
    }

    /// Records a read that returned `revision`. `known` is the highest revision acknowledged before the read began.
    pub fn record_read_and_check_staleness(&mut self, known: u64, revision: u64) {
        self.reads += 1;
        if revision < known {
            self.stale_reads.push(format!("{}: read revision {revision} after {known}", self.room));
        }
        self.highest_revision = self.highest_revision.max(revision);
    }

    pub fn take_longest_pause_between_writes(&mut self) -> Duration {
        std::mem::take(&mut self.longest_pause)
    }

    fn note(&mut self, number: u64, revision: u64) {
        self.acknowledged = self.acknowledged.max(number);
        self.highest_revision = self.highest_revision.max(revision);
        self.longest_pause = self.longest_pause.max(self.last_at.elapsed());
        self.last_at = Instant::now();
    }
}

impl fmt::Display for Book {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (asked, acknowledged) = (self.asked, self.messages.len() + self.items.len());
        write!(f, "{} ({asked} asked, {acknowledged} acknowledged, {} unknown)", self.room, self.unknown)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parse_write_number_rejects_a_modified_body() {
        let mut book = Book::new("rooms/a".to_owned(), Sizes::Small);
        let (number, body) = book.ask(Kind::Message);
        assert_eq!(book.parse_write_number(Kind::Message, &body), Some(number));
        assert_eq!(book.parse_write_number(Kind::Item, &body), None);
        assert_eq!(Book::new("rooms/b".to_owned(), Sizes::Small).parse_write_number(Kind::Message, &body), None);
        for at in 0..body.len() {
            let mut wrong = body.to_vec();
            wrong[at] ^= 1;
            assert_eq!(book.parse_write_number(Kind::Message, &wrong.into()), None, "byte {at}");
        }
    }

    #[test]
    fn read_is_stale_if_its_revision_is_below_one_seen_earlier() {
        let mut book = Book::new("rooms/a".to_owned(), Sizes::Small);
        book.record_acknowledged_message(1, 5);
        book.record_read_and_check_staleness(5, 5);
        book.record_read_and_check_staleness(4, 9);
        assert!(book.stale_reads.is_empty());
        book.record_read_and_check_staleness(book.highest_revision(), 8);
        assert_eq!(book.stale_reads.len(), 1);
    }
}
