//! Reads the sizes, settings, statistics and consumers of queues.

mod by_number;
mod overview;

use conclave_types::{DeliveryId, QueueName, Revision, RoomUid, ShardId, Timestamp};

use super::items::oldest_undelivered_item_without_options;
use super::named;
use crate::codec::Record;
use crate::keys::{Keys, QueueNumber};
use crate::queue::consumer::ConsumerRecord;
use crate::queue::dead_letter::dead_letter_queue_name;
use crate::queue::header::METER_MS;
use crate::queue::{InFlightRecord, Item, QueueHeader, QueueStatus};
use crate::state::load;
use crate::{FailureKind, QueueSettings, QueueState, QueueTotals, TableError, TableReads};

pub use by_number::*;
pub use overview::*;

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct QueueView {
    pub name: QueueName,
    pub create_time: Timestamp,
    pub settings: QueueSettings,
    /// Number of items that are ready for delivery.
    pub ready: u64,
    /// Number of leased items.
    pub leased: u64,
    /// Number of items whose delay has not ended.
    pub delayed: u64,
    /// Number of items that may have crashed their consumer. These items count as delayed, but an idle consumer may
    /// receive them before their delay ends.
    pub suspects: u64,
    /// Number of items that cannot be delivered until an earlier item with the same group name has left the queue.
    pub grouped: u64,
    /// Bytes of all items.
    pub bytes: u64,
    pub totals: QueueTotals,
    /// True if the queue was deleted. Only [`queues_changed_after`] returns deleted queues.
    pub is_deleted: bool,
}

impl QueueView {
    pub(crate) fn of(header: QueueHeader) -> Self {
        let (ready, suspects) = (header.ready(), header.suspects.len() as u64);
        let is_deleted = header.standing == QueueStatus::Deleted;
        let QueueHeader { name, create_time, settings, leased, delayed, grouped, bytes, totals, .. } = header;
        QueueView { name, create_time, settings, ready, leased, delayed, suspects, grouped, bytes, totals, is_deleted }
    }

    /// True if the queue is active, has an item to deliver and is below its in-flight limit.
    pub fn can_deliver(&self) -> bool {
        self.settings.state == QueueState::Active
            && self.ready + self.suspects > 0
            && self.leased < u64::from(self.settings.max_in_flight)
    }
}

/// Statistics of a queue, such as its rates and the send time of its oldest ready item. Excludes the queue's own item
/// counts and size in bytes.
#[derive(Debug, Clone, PartialEq)]
pub struct QueueStats {
    /// Send time of the oldest ready item.
    pub oldest: Option<Timestamp>,
    /// Items sent per second, in the last complete 10-second measuring period.
    pub sent_rate: f64,
    pub delivered_rate: f64,
    pub acked_rate: f64,
    /// Name of the dead-letter queue. `dead_letters` is the number of items in that queue.
    pub dead_letter_queue: QueueName,
    pub dead_letters: u64,
}

/// A consumer that holds at least one lease.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ConsumerView {
    pub name: String,
    pub leased: u64,
    pub last_lease: Timestamp,
}

/// Returns the item counts and settings of the queue with this name, or `None` if the queue does not exist.
pub fn queue(
    reads: &(impl TableReads + ?Sized),
    shard: ShardId,
    room: RoomUid,
    name: &QueueName,
) -> Result<Option<QueueView>, TableError> {
    let keys = Keys::new(shard);
    Ok(find(reads, &keys, room, name)?.map(|(_, header)| QueueView::of(header)))
}

pub(super) fn find(
    reads: &(impl TableReads + ?Sized),
    keys: &Keys,
    room: RoomUid,
    name: &QueueName,
) -> Result<Option<(QueueNumber, QueueHeader)>, TableError> {
    let number: Option<QueueNumber> = load(reads, &keys.queue_directory_key(room, name))?;
    let Some(number) = number else { return Ok(None) };
    Ok(named(reads, keys, room, &keys.queue_header(room, number))?.map(|header| (number, header)))
}

/// Returns a queue's statistics: the send time of the oldest ready item, the rates in items per second, and the number
/// of dead letters. `clock` is the current time, and must not be earlier than the shard's clock.
pub fn queue_stats(
    reads: &(impl TableReads + ?Sized),
    shard: ShardId,
    room: RoomUid,
    name: &QueueName,
    clock: Timestamp,
) -> Result<Option<QueueStats>, TableError> {
    let keys = Keys::new(shard);
    let Some((number, header)) = find(reads, &keys, room, name)? else { return Ok(None) };
    let mut oldest: Option<Timestamp> = None;
    for (priority, level) in header.priorities_with_ready_items() {
        let range = Keys::key_range_from_item_onwards(keys.ready(room, number, priority, level.from));
        if let Some(pair) = reads.scan(&range.start, &range.end).next() {
            let item: Option<Item> = load(reads, &keys.item(room, number, Keys::parse_trailing_number(&pair?.0)?))?;
            let sent = item.map(|item| item.send_time);
            oldest = oldest.into_iter().chain(sent).min();
        }
    }
    let fresh = oldest_undelivered_item_without_options(reads, &keys, (room, number), &header)?;
    oldest = oldest.into_iter().chain(fresh.map(|item| item.send_time)).min();
    let flow = header.meter.counts_of_previous_time_window(clock);
    let rate = |count: u64| count as f64 * 1_000.0 / METER_MS as f64;
    let dead_letter_queue = dead_letter_queue_name(&header)?;
    let dead_letters = queue(reads, shard, room, &dead_letter_queue)?;
    Ok(Some(QueueStats {
        oldest,
        sent_rate: rate(flow.sent),
        delivered_rate: rate(flow.delivered),
        acked_rate: rate(flow.acked),
        dead_letters: dead_letters.map_or(0, |view| view.ready + view.leased + view.delayed + view.grouped),
        dead_letter_queue,
    }))
}

/// Returns the number of leases in a row that an item has lost before this delivery, or 0 if the delivery has ended.
pub fn lost_leases(
    reads: &dyn TableReads,
    shard: ShardId,
    room: RoomUid,
    name: &QueueName,
    id: DeliveryId,
) -> Result<usize, TableError> {
    let keys = Keys::new(shard);
    let Some((queue, _)) = find(reads, &keys, room, name)? else { return Ok(0) };
    let lease = load::<InFlightRecord>(reads, &keys.in_flight(room, queue, id.item))?;
    let failures =
        lease.iter().filter(|lease| lease.history.attempts == id.attempt).flat_map(|lease| &lease.history.failures);
    Ok(failures
        .rev()
        .take_while(|failure| !matches!(failure.kind, FailureKind::Nacked | FailureKind::Rejected))
        .count())
}

/// Returns the number of leases that a consumer holds on a queue.
pub fn held_by(
    reads: &(impl TableReads + ?Sized),
    shard: ShardId,
    room: RoomUid,
    name: &QueueName,
    consumer: &str,
) -> Result<u64, TableError> {
    Ok(find_consumer(reads, shard, room, name, consumer)?.map_or(0, |record| record.leased))
}

/// Returns whether a consumer may receive an item that is suspected of having crashed a consumer. A consumer that holds
/// no leases always may. Any other consumer may only through a unary call, and only if it holds no such item yet.
pub fn may_receive_suspect(
    reads: &(impl TableReads + ?Sized),
    shard: ShardId,
    room: RoomUid,
    name: &QueueName,
    consumer: &str,
    is_stream: bool,
) -> Result<bool, TableError> {
    let record = find_consumer(reads, shard, room, name, consumer)?;
    Ok(record.is_none_or(|record| record.may_receive_suspect(is_stream)))
}

fn find_consumer(
    reads: &(impl TableReads + ?Sized),
    shard: ShardId,
    room: RoomUid,
    name: &QueueName,
    consumer: &str,
) -> Result<Option<ConsumerRecord>, TableError> {
    let keys = Keys::new(shard);
    let number: Option<QueueNumber> = load(reads, &keys.queue_directory_key(room, name))?;
    let Some(number) = number else { return Ok(None) };
    load(reads, &keys.consumer(room, number, consumer))
}

/// Returns up to `limit` consumers that hold leases on a queue, ordered by name.
pub fn consumers(
    reads: &(impl TableReads + ?Sized),
    shard: ShardId,
    room: RoomUid,
    name: &QueueName,
    limit: usize,
) -> Result<Vec<ConsumerView>, TableError> {
    let keys = Keys::new(shard);
    let number: Option<QueueNumber> = load(reads, &keys.queue_directory_key(room, name))?;
    let Some(number) = number else { return Ok(Vec::new()) };
    let range = keys.consumers(room, number);
    let pairs = reads.scan(&range.start, &range.end).take(limit);
    pairs
        .map(|pair| {
            let (key, value) = pair?;
            let ConsumerRecord { leased, last_lease, .. } = ConsumerRecord::decode(value)?;
            Ok(ConsumerView { name: keys.parse_consumer_name_from_key(&key)?, leased, last_lease })
        })
        .collect()
}

/// Returns up to `limit` queues of a room in name order, starting after the name `after`.
pub fn list_queues(
    reads: &(impl TableReads + ?Sized),
    shard: ShardId,
    room: RoomUid,
    after: Option<QueueName>,
    limit: usize,
) -> Result<Vec<QueueView>, TableError> {
    let keys = Keys::new(shard);
    let all = keys.queue_directory_key_range(room);
    let from = after.as_ref().map_or(all.start, |name| keys.queue_directory_key(room, name));
    let mut queues = Vec::new();
    for pair in reads.scan(&from, &all.end) {
        if queues.len() >= limit {
            break;
        }
        let (key, value) = pair?;
        if after.as_ref() != Some(&keys.queue_name_from_key(&key)?) {
            let header = keys.queue_header(room, QueueNumber::decode(value)?);
            queues.extend(named(reads, &keys, room, &header)?.map(QueueView::of));
        }
    }
    Ok(queues)
}

/// Returns the queues that changed after the revision `after`. Each queue comes with the revision of its last change,
/// and the list is sorted by that revision. A deleted queue is still listed for at least ten minutes after its
/// deletion.
pub fn queues_changed_after(
    reads: &(impl TableReads + ?Sized),
    shard: ShardId,
    room: RoomUid,
    after: Revision,
) -> Result<Vec<(Revision, QueueView)>, TableError> {
    let headers = Keys::new(shard).queue_headers_key_range(room);
    let mut changed = Vec::new();
    for pair in reads.scan(&headers.start, &headers.end) {
        let header = QueueHeader::decode(pair?.1)?;
        if header.changed > after {
            changed.push((header.changed, QueueView::of(header)));
        }
    }
    changed.sort_by_key(|(revision, _)| *revision);
    Ok(changed)
}
