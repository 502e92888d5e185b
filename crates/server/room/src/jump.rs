//! Moves the counters of a restored shard past the values that lost writes may have used.
//!
//! Clients keep revisions, item numbers, room numbers (in uids and etags) and room key numbers. Issuing one of them
//! again would let an old fencing token, acknowledgement or room key act on new data. The offsets of streams
//! [follow](crate::stream::shift) the revisions.
//!
//! Counters jump to a value derived from the time. A fixed distance would repeat numbers when one backup is restored
//! twice. The jump is no log entry: it rewrites a stopped replica, from which all other replicas are then copied.

use conclave_types::{Revision, RoomKeyNumber, RoomUid, ShardId, Timestamp};

use crate::codec::Record;
use crate::keys::Keys;
use crate::queue::QueueHeader;
use crate::room::RoomHeader;
use crate::room::floor::Floor;
use crate::room_key::RoomKeyCounts;
use crate::state::{ShardHeader, load};
use crate::{RoomState, SkippedRevisions, TableError, TableReads, Writes, backup};

/// Start of 2025. An earlier time comes from a clock that was never set.
const EARLIEST: Timestamp = Timestamp(1_735_689_600_000);
/// Start of 2090. Until then, the seconds since [`EARLIEST`] fit a room key's number, and the microseconds since 1970
/// stay far below 2^53, up to which JavaScript represents integers exactly.
const LATEST: Timestamp = Timestamp(3_786_912_000_000);
/// Distance of the jump for a counter that is already ahead of the clock: a day at 50,000 writes per second.
const FALLBACK_DISTANCE: u64 = 1 << 32;
/// The same for room key numbers, which have only 31 bits.
const FALLBACK_KEY_DISTANCE: u32 = 1 << 16;

#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("the clock is not within the years 2025 to 2089, and new revisions derive from it: set the clock")]
pub struct ClockOutOfRange;

/// The values to which counters jump.
#[derive(Debug, Clone, Copy)]
pub struct Jump {
    /// Microseconds since 1970. No room sustains a million writes per second.
    number: u64,
    /// Seconds since [`EARLIEST`].
    key_number: u32,
}

impl Jump {
    pub fn at(now: Timestamp) -> Result<Jump, ClockOutOfRange> {
        if !(EARLIEST..LATEST).contains(&now) {
            return Err(ClockOutOfRange);
        }
        let key_number = u32::try_from(now.since_ms(EARLIEST) / 1_000).map_err(|_| ClockOutOfRange)?;
        Ok(Jump { number: now.0 * 1_000, key_number })
    }

    /// Moves the counters of a shard, which may be empty, and of all its rooms. `reads` must be a snapshot. Calls
    /// `store` once per room and once for the shard; each call must be atomic. Safe to repeat after an interruption.
    pub fn apply<E: From<TableError>>(
        self,
        reads: &impl TableReads,
        shard: ShardId,
        mut store: impl FnMut(Writes) -> Result<(), E>,
    ) -> Result<(), E> {
        let keys = Keys::new(shard);
        for room in backup::rooms(reads, shard)? {
            let header: Option<RoomHeader> = load(reads, &keys.room_header_key(room))?;
            if let Some(header) = header.filter(|header| header.state != RoomState::Deleting) {
                store(self.room_writes(reads, &keys, room, header)?)?;
            }
        }
        store(self.shard_writes(reads, &keys)?)
    }

    fn room_writes(
        self,
        reads: &impl TableReads,
        keys: &Keys,
        room: RoomUid,
        mut header: RoomHeader,
    ) -> Result<Writes, TableError> {
        let revision = Revision(self.past(header.revision.0));
        let skipped = SkippedRevisions::load(reads, keys, room)?.with(header.revision.next()..revision);
        let mut writes = vec![(keys.skipped_revisions(room), Some(skipped.encode()))];
        header.revision = revision;
        header.last_item = self.past(header.last_item);

        let queues = keys.queue_headers_key_range(room);
        for pair in reads.scan(&queues.start, &queues.end) {
            let (key, value) = pair?;
            let mut queue = QueueHeader::decode(value)?;
            queue.last_item = self.past(queue.last_item);
            header.last_item = header.last_item.max(queue.last_item);
            writes.push((key.into(), Some(queue.encode())));
        }
        writes.insert(0, (keys.room_header_key(room), Some(header.encode())));

        let mut counts: RoomKeyCounts = load(reads, &keys.key_of_room_key_counts(room))?.unwrap_or_default();
        counts.created = self.past_key(counts.created);
        writes.push((keys.key_of_room_key_counts(room), Some(counts.encode())));
        Ok(writes)
    }

    fn shard_writes(self, reads: &impl TableReads, keys: &Keys) -> Result<Writes, TableError> {
        let mut shard = ShardHeader::load(reads, keys)?;
        shard.next_room = self.past(shard.next_room);
        let floors = keys.floors();
        let mut highest = Floor::default();
        for pair in reads.scan(&floors.start, &floors.end) {
            highest = highest.max(Floor::decode(pair?.1)?);
        }
        let floor = Floor { revision: Revision(self.past(highest.revision.0)), item: self.past(highest.item) };
        Ok(vec![(keys.shard(), Some(shard.encode())), (keys.shard_floor(), Some(floor.encode()))])
    }

    fn past(self, counter: u64) -> u64 {
        past(counter, self.number)
    }

    fn past_key(self, counter: u32) -> u32 {
        match counter < self.key_number {
            true => self.key_number,
            false => counter.saturating_add(FALLBACK_KEY_DISTANCE).min(RoomKeyNumber::MAX.0),
        }
    }
}

/// Returns the value to which a counter jumps at a time in microseconds.
pub(crate) fn past(counter: u64, microseconds: u64) -> u64 {
    if counter < microseconds { microseconds } else { counter.saturating_add(FALLBACK_DISTANCE) }
}
