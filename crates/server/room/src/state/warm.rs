//! Keeps decoded records cached from one batch of log entries to the next.
//!
//! Consecutive log entries mostly touch the same room, session and queue. A finished batch has written all its changes,
//! so the cached records equal the stored records. The next batch can therefore read from the cache instead of storage.

use std::sync::Arc;

use conclave_types::{DocumentNumber, DocumentPath, QueueName, RoomUid, SessionId, YjsClient};

use super::{Effects, ShardHeader};
use crate::cache::{Cache, Undo};
use crate::document::changes::PathChangeSummary;
use crate::document::{DocumentMetadata, YjsClientClock};
use crate::entry::StateHeader;
use crate::keys::QueueNumber;
use crate::message::MessageLogSummary;
use crate::overlay::Buffers;
use crate::queue::consumer::ConsumerRecord;
use crate::queue::{AckedBlock, InFlightRecord, Pack, QueueHeader};
use crate::request::RequestFilter;
use crate::room::RoomHeader;
use crate::session::SessionRecord;
use crate::{QueueView, RoomState};

/// Number of cached records allowed in addition to [`MAX_IN_FLIGHT`] and [`MAX_PACKS`]. If the cache exceeds the sum of
/// the three limits after a batch of log entries is applied, the whole cache is cleared. A cache of that size covers
/// many different rooms, so its records are unlikely to be reused soon.
const MAX_RECORDS: usize = 512;
/// Maximum number of records of in-flight (leased) items that stay cached after a batch of log entries is applied. The
/// limit is about twice the 1,000 in-flight items that a queue allows by default.
const MAX_IN_FLIGHT: usize = 2_048;
/// Maximum number of packs (records shared by several queue items) that stay cached after a batch of log entries. The
/// limit is enough for 1,000 in-flight items with one item per pack, or for 32,000 with 32 items per pack.
const MAX_PACKS: usize = 1_024;
/// Number of batches after which the whole cache is cleared. Otherwise the records of deleted documents, ended sessions
/// and past editors would fill the cache of every shard up to its limit.
const MAX_BATCHES: usize = 1_024;

/// Decoded records that stay cached after a shard has applied a batch of log entries. The default value is empty.
///
/// The cache is valid only for the state right after that batch of log entries. Replace it with an empty cache if
/// anything else changed the state, or if the batch's changes were not written to storage.
#[derive(Default)]
pub struct Warm {
    pub(super) shard: Option<ShardHeader>,
    pub(super) records: Records,
    pub requests: RequestFilter,
    /// Empty buffers, kept for their memory.
    pub(super) buffers: Buffers,
    pub(super) unscheduled_requests: Vec<u8>,
    pub(super) effects: Effects,
}

impl Warm {
    /// Returns a queue of an active room, as the last batch left it. Returns `None` if that would need a read.
    pub fn queue(&self, room: RoomUid, name: &QueueName) -> Option<QueueView> {
        self.records.rooms.peek(&room).filter(|header| header.state == RoomState::Active)?;
        let number = self.records.queue_numbers.peek(&(room, name.clone()))?;
        self.records.queues.peek(&(room, *number)).cloned().map(QueueView::of)
    }
}

/// The caches of decoded records, one per record type.
#[derive(Default)]
pub(super) struct Records {
    pub rooms: Cache<RoomUid, RoomHeader>,
    pub queue_numbers: Cache<(RoomUid, QueueName), QueueNumber>,
    pub queues: Cache<(RoomUid, QueueNumber), QueueHeader>,
    pub document_numbers: Cache<(RoomUid, DocumentPath), DocumentNumber>,
    pub documents: Cache<(RoomUid, DocumentNumber), DocumentMetadata>,
    pub clocks: Cache<(RoomUid, DocumentNumber, YjsClient), YjsClientClock>,
    pub document_changes: Cache<RoomUid, PathChangeSummary>,
    pub message_logs: Cache<RoomUid, MessageLogSummary>,
    pub state_headers: Cache<RoomUid, StateHeader>,
    pub sessions: Cache<(RoomUid, SessionId), SessionRecord>,
    pub acked: Cache<(RoomUid, QueueNumber, u64), AckedBlock>,
    /// Leases of in-flight queue items. Scans for leases read the write buffer (the overlay) and not this cache. A
    /// changed lease is therefore also written to the write buffer immediately.
    pub in_flight: Cache<(RoomUid, QueueNumber, u64), Arc<InFlightRecord>>,
    /// Packs (records shared by several queue items), keyed by the number of each pack's first item. This cache is
    /// write-through: each change to a pack also goes to the current batch's pending writes at once.
    pub packs: Cache<(RoomUid, QueueNumber, u64), Arc<Pack>>,
    /// Records of the consumers of queues. This cache is write-through too.
    pub consumers: Cache<(RoomUid, QueueNumber, Arc<str>), ConsumerRecord>,
    /// Number of batches that have finished since the caches were last cleared.
    batches: usize,
}

impl Records {
    /// Returns the records that stay cached for the next batch. There must be no unwritten changes.
    pub fn trimmed(mut self) -> Self {
        self.in_flight.evict_entries_for_absent_records();
        self.packs.evict_entries_for_absent_records();
        self.consumers.evict_entries_for_absent_records();
        if self.in_flight.len() > MAX_IN_FLIGHT {
            self.in_flight.clear();
        }
        if self.packs.len() > MAX_PACKS {
            self.packs.clear();
        }
        self.batches += 1;
        if self.len() > MAX_RECORDS + MAX_IN_FLIGHT + MAX_PACKS || self.batches >= MAX_BATCHES {
            self.clear();
        }
        self
    }

    fn all(&mut self) -> [&mut dyn Undo; 14] {
        [
            &mut self.rooms,
            &mut self.queue_numbers,
            &mut self.queues,
            &mut self.document_numbers,
            &mut self.documents,
            &mut self.clocks,
            &mut self.document_changes,
            &mut self.message_logs,
            &mut self.state_headers,
            &mut self.sessions,
            &mut self.acked,
            &mut self.in_flight,
            &mut self.packs,
            &mut self.consumers,
        ]
    }

    pub fn savepoint(&mut self) {
        self.all().into_iter().for_each(Undo::savepoint);
    }

    pub fn keep(&mut self) {
        self.all().into_iter().for_each(Undo::keep);
    }

    pub fn rollback(&mut self) {
        self.all().into_iter().for_each(Undo::rollback);
    }

    /// Clears all caches. All changed records must have been written before this call.
    pub fn clear(&mut self) {
        self.all().into_iter().for_each(Undo::clear);
        self.batches = 0;
    }

    fn len(&mut self) -> usize {
        self.all().iter().map(|cache| cache.len()).sum()
    }
}

#[cfg(test)]
mod tests {
    use conclave_types::{RoomNumber, Slot};

    use super::*;

    #[test]
    fn record_that_no_batch_uses_leaves_the_cache_in_time() {
        let finish_batch = |records: Records, _| records.trimmed();
        let mut records = Records::default();
        for _ in 0..2 {
            records.rooms.follow(RoomUid { slot: Slot(1), number: RoomNumber(1) }, None);
            records = (1..MAX_BATCHES).fold(records, finish_batch);
            assert_eq!(records.len(), 1);
            records = finish_batch(records, MAX_BATCHES);
            assert_eq!(records.len(), 0);
        }
    }
}
