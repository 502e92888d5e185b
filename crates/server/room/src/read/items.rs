//! Reads the items of a queue by state: ready, in flight, delayed, or waiting in a group.
//!
//! Several items can share one record, called a pack. An item in a pack has no key of its own in the ready or in-flight
//! index. This module computes the index key that the item would have outside a pack. Packed and unpacked items can
//! then be listed together in key order, with one kind of page cursor.

use std::iter::Peekable;

use bytes::Bytes;
use conclave_types::{ParticipantName, QueueName, Revision, RoomUid, ShardId, Timestamp};

use super::named;
use super::queues::find;
use crate::codec::{Record, damaged};
use crate::keys::{Keys, QueueNumber};
use crate::queue::consumer::ConsumerRecord;
use crate::queue::item::DelayedUntil;
use crate::queue::pack::{Bodies, Pack};
use crate::queue::packed::{lowest_possible_pack_start, packs_that_may_have_leases, scan_packs_from_item_number};
use crate::queue::{DeliveryHistory, InFlightRecord, Item, QueueHeader};
use crate::room::RoomHeader;
use crate::state::load;
use crate::{DeadLetter, DeliveredItem, RoomState, TableError, TableReads};

/// State of an item in its queue.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ItemStatus {
    Ready,
    InFlight,
    Delayed,
    /// Waiting for an earlier item of the same group.
    Grouped,
}

/// An item with its current state.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ItemView {
    pub number: u64,
    pub place: ItemStatus,
    /// The item as it was sent.
    pub item: Bytes,
    pub sender: ParticipantName,
    pub send_time: Timestamp,
    pub revision: Revision,
    pub priority: u8,
    pub group: Option<Bytes>,
    pub expires: Option<Timestamp>,
    /// Deliveries so far.
    pub attempts: u32,
    /// Number of those that do not count as attempts.
    pub uncounted: u32,
    /// The room from which the item was copied.
    pub origin: Option<RoomUid>,
    /// Time at which a delayed item becomes ready.
    pub due: Option<Timestamp>,
    /// Consumer and lease deadline of an in-flight item.
    pub held: Option<(String, Timestamp)>,
    pub dead: Option<DeadLetter>,
}

impl ItemView {
    /// Returns the bytes that this item adds to a page of results. For a dead letter, the size includes the texts of
    /// the recorded failures, which may be larger than the item itself.
    pub fn page_bytes(&self) -> usize {
        let failures = self.dead.iter().flat_map(|dead| &dead.failures);
        self.item.len() + failures.map(|failure| failure.consumer.len() + failure.reason.len()).sum::<usize>()
    }
}

/// A page of items, and the cursor of the page's last item, after which the next page starts.
pub type ItemsPage = (Vec<ItemView>, Option<Vec<u8>>);

/// An item's key and value in the index for the item's state, such as the index of ready items. An item that shares its
/// record (a pack) with other items has no stored index entry, so its key and value are computed.
struct IndexEntry {
    key: Bytes,
    value: Bytes,
    number: u64,
    /// The item's content, if it was read from a record shared with other items (a pack).
    packed: Option<Item>,
}

impl IndexEntry {
    /// Returns the item's content, or `None` if its room is being deleted.
    fn item(
        &mut self,
        reads: &(impl TableReads + ?Sized),
        keys: &Keys,
        (room, queue): (RoomUid, QueueNumber),
    ) -> Result<Option<Item>, TableError> {
        match self.packed.take() {
            Some(item) => Ok(Some(item)),
            None => named(reads, keys, room, &keys.item(room, queue, self.number)),
        }
    }
}

type IndexEntries<'r> = Box<dyn Iterator<Item = Result<IndexEntry, TableError>> + 'r>;

/// Returns a page of those items of a queue that have the status `place`. The page starts after the position `after`,
/// and holds at most `limit` items and about `max_bytes`. Also returns the position of the page's last item.
pub fn items(
    reads: &(impl TableReads + ?Sized),
    shard: ShardId,
    room: RoomUid,
    name: &QueueName,
    place: ItemStatus,
    after: Option<&[u8]>,
    (limit, max_bytes): (usize, usize),
) -> Result<Option<ItemsPage>, TableError> {
    let Some(mut items) = scan_items(reads, shard, room, name, place, after)? else { return Ok(None) };
    let (mut views, mut bytes, mut last) = (Vec::new(), 0, None);
    while views.len() < limit && bytes < max_bytes {
        let Some((view, position)) = items.next().transpose()? else { break };
        last = Some(position);
        bytes += view.page_bytes();
        views.push(view);
    }
    Ok(Some((views, last)))
}

/// Items, each with the position after which a later scan can continue.
pub type ItemScan<'r> = Box<dyn Iterator<Item = Result<(ItemView, Vec<u8>), TableError>> + 'r>;

/// Iterates over the items that have the status `place`, starting after the position `after`. Returns `None` if the
/// queue does not exist.
pub fn scan_items<'r>(
    reads: &'r (impl TableReads + ?Sized),
    shard: ShardId,
    room: RoomUid,
    name: &QueueName,
    place: ItemStatus,
    after: Option<&[u8]>,
) -> Result<Option<ItemScan<'r>>, TableError> {
    let keys = Keys::new(shard);
    let Some((number, header)) = find(reads, &keys, room, name)? else { return Ok(None) };
    let id = (room, number);
    let prefix = key_range_of_items_in_state(&keys, id, place).start.len();
    let items = standing(reads, &keys, id, &header, place, after).map(move |entry| {
        let mut entry = entry?;
        let Some(item) = entry.item(reads, &keys, id)? else { return Ok(None) };
        let position = entry.key.get(prefix..).unwrap_or_default().to_vec();
        view(entry.number, place, item, &entry.key, entry.value).map(|view| Some((view, position)))
    });
    Ok(Some(Box::new(items.map_while(Result::transpose))))
}

/// Returns one item in any state, or `None` if the queue or the item does not exist.
/// The cost does not depend on the length of the queue. `reads` must be a snapshot.
pub fn item(
    reads: &(impl TableReads + ?Sized),
    shard: ShardId,
    room: RoomUid,
    name: &QueueName,
    number: u64,
) -> Result<Option<ItemView>, TableError> {
    let keys = Keys::new(shard);
    let Some((queue, _)) = find(reads, &keys, room, name)? else { return Ok(None) };
    let Some(item) = load::<Item>(reads, &keys.item(room, queue, number))? else {
        return find_item_in_packs(reads, &keys, (room, queue), number);
    };
    view_in_current_state(reads, &keys, (room, queue), number, item)
}

/// Finds the state of an item that has a record of its own. Returns `None` if the room is being deleted.
pub(super) fn view_in_current_state(
    reads: &(impl TableReads + ?Sized),
    keys: &Keys,
    (room, queue): (RoomUid, QueueNumber),
    number: u64,
    item: Item,
) -> Result<Option<ItemView>, TableError> {
    let due: Option<DelayedUntil> = load(reads, &keys.item_delay_end_key(room, queue, number))?;
    let candidates = [
        Some((ItemStatus::Ready, keys.ready(room, queue, item.priority, number))),
        Some((ItemStatus::InFlight, keys.in_flight(room, queue, number))),
        due.map(|DelayedUntil(due)| (ItemStatus::Delayed, keys.delayed(room, queue, due, number))),
        item.group.as_ref().map(|group| (ItemStatus::Grouped, keys.grouped(room, queue, group, number))),
    ];
    for (place, key) in candidates.into_iter().flatten() {
        if let Some(value) = reads.get(&key)? {
            return view(number, place, item, &key, value).map(Some);
        }
    }
    // The item's record exists, but the item is in none of the state indexes. An unindexed item is valid only while its
    // room is being deleted.
    match load::<RoomHeader>(reads, &keys.room_header_key(room))? {
        Some(header) if header.state == RoomState::Active => Err(damaged(Item::NAME, "it has no state")),
        _ => Ok(None),
    }
}

/// Looks for a ready or leased item in the packs (records that each hold several items). Scans only the packs whose
/// range of item numbers could include `number`, which are at most 128.
fn find_item_in_packs(
    reads: &(impl TableReads + ?Sized),
    keys: &Keys,
    (room, queue): (RoomUid, QueueNumber),
    number: u64,
) -> Result<Option<ItemView>, TableError> {
    let start = keys.pack(room, queue, lowest_possible_pack_start(number));
    let end = keys.pack(room, queue, number.saturating_add(1));
    let last = reads.scan(&start, &end).try_fold(None, |_, pair| pair.map(Some))?;
    let Some((key, value)) = last else { return Ok(None) };
    let first = Keys::parse_trailing_number(&key)?;
    let pack = Pack::decode(value)?;
    let Some(index) = pack.place(first, number) else { return Ok(None) };
    let place = if pack.fresh.has(index) { ItemStatus::Ready } else { ItemStatus::InFlight };
    let next = index_entries_of_pack(reads, keys, (room, queue), place, first, &pack, number)?.into_iter().next();
    let Some(IndexEntry { key, value, packed, .. }) = next.filter(|next| next.number == number) else {
        return Ok(None);
    };
    packed.map(|item| view(number, place, item, &key, value)).transpose()
}

fn key_range_of_items_in_state(
    keys: &Keys,
    (room, queue): (RoomUid, QueueNumber),
    place: ItemStatus,
) -> std::ops::Range<Vec<u8>> {
    match place {
        ItemStatus::Ready => keys.ready_items_key_range(room, queue),
        ItemStatus::InFlight => keys.in_flight_items_key_range(room, queue),
        ItemStatus::Delayed => keys.delayed_items_key_range(room, queue),
        ItemStatus::Grouped => keys.grouped_items_key_range(room, queue),
    }
}

/// Iterates over the items whose state is `place`, in the order of that state's index. Starts after the index position
/// `after`, if given.
fn standing<'r>(
    reads: &'r (impl TableReads + ?Sized),
    keys: &Keys,
    (room, queue): (RoomUid, QueueNumber),
    header: &QueueHeader,
    place: ItemStatus,
    after: Option<&[u8]>,
) -> IndexEntries<'r> {
    let range = key_range_of_items_in_state(keys, (room, queue), place);
    let behind = after.map_or_else(Vec::new, |position| [&range.start[..], position, &[0]].concat());
    let from = match (after, place) {
        (Some(_), _) => behind.clone(),
        // Start the scan at the first ready item. The keys before that item were deleted on delivery, and scanning
        // their RocksDB tombstones is slow.
        (None, ItemStatus::Ready) => match header.priorities_with_ready_items().next() {
            Some((priority, level)) => keys.ready(room, queue, priority, level.from),
            None => keys.ready(room, queue, 0, 0),
        },
        (None, _) => range.start,
    };
    let keyed: IndexEntries<'r> = Box::new(reads.scan(&from, &range.end).map(|pair| {
        let (key, value) = pair?;
        Ok(IndexEntry { number: Keys::parse_trailing_number(&key)?, key, value, packed: None })
    }));
    let packed = packed(reads, *keys, (room, queue), header, place, behind);
    Box::new(Merged { one: keyed.peekable(), other: packed.peekable() })
}

/// Iterates over the items that have the status `place` and are stored in packs (records shared by several items).
/// Starts at the index key `from`, or at the first item if `from` is empty.
fn packed<'r>(
    reads: &'r (impl TableReads + ?Sized),
    keys: Keys,
    (room, queue): (RoomUid, QueueNumber),
    header: &QueueHeader,
    place: ItemStatus,
    from: Vec<u8>,
) -> IndexEntries<'r> {
    // Work out the item number to start at. It is the number in the cursor `from`, or 0 if the cursor sorts before
    // `first_of_place`. Items that share a record (a pack) always have the lowest priority, 0. So for ready items,
    // `first_of_place` is the first key of priority 0.
    let first_of_place = match place {
        ItemStatus::Ready => keys.ready(room, queue, 0, 0),
        ItemStatus::InFlight => keys.in_flight(room, queue, 0),
        ItemStatus::Delayed | ItemStatus::Grouped => return Box::new(std::iter::empty()),
    };
    let next = from.get(..first_of_place.len()).filter(|from| **from > first_of_place[..]);
    let next = next.map_or(Ok(0), Keys::parse_trailing_number).unwrap_or_default();
    let packs: Box<dyn Iterator<Item = Result<(u64, Pack), TableError>> + 'r> = match place {
        ItemStatus::Ready if header.fresh.count == 0 => return Box::new(std::iter::empty()),
        ItemStatus::Ready => {
            let first = header.fresh.from.max(lowest_possible_pack_start(next));
            Box::new(scan_packs_from_item_number(reads, &keys, (room, queue), first))
        }
        _ => {
            let first = lowest_possible_pack_start(next.max(header.leased_from));
            Box::new(packs_that_may_have_leases(reads, &keys, (room, queue), header, first..u64::MAX))
        }
    };
    let items = packs.flat_map(move |pack| {
        let standing = pack
            .and_then(|(first, pack)| index_entries_of_pack(reads, &keys, (room, queue), place, first, &pack, next));
        standing.map_or_else(|error| vec![Err(error)], |standing| standing.into_iter().map(Ok).collect())
    });
    Box::new(items.filter(move |standing| standing.as_ref().map_or(true, |standing| standing.key[..] >= from[..])))
}

/// Returns the oldest item that was never delivered, among the items sent without options such as a priority or a
/// delay.
pub(super) fn oldest_undelivered_item_without_options(
    reads: &(impl TableReads + ?Sized),
    keys: &Keys,
    id: (RoomUid, QueueNumber),
    header: &QueueHeader,
) -> Result<Option<Item>, TableError> {
    let first = packed(reads, *keys, id, header, ItemStatus::Ready, Vec::new()).next().transpose()?;
    Ok(first.and_then(|standing| standing.packed))
}

/// Returns those items of one pack (a record shared by several items) that have the status `place` and an item number
/// of at least `next`.
fn index_entries_of_pack(
    reads: &(impl TableReads + ?Sized),
    keys: &Keys,
    (room, queue): (RoomUid, QueueNumber),
    place: ItemStatus,
    first: u64,
    pack: &Pack,
    next: u64,
) -> Result<Vec<IndexEntry>, TableError> {
    let places = if place == ItemStatus::Ready { pack.fresh } else { pack.leased() };
    let places: Vec<u32> = places.iter().filter(|place| first + u64::from(*place) >= next).collect();
    if places.is_empty() {
        return Ok(Vec::new());
    }
    // The record with the item bodies can be missing only while the room is being deleted.
    let Some(bodies) = load::<Bodies>(reads, &keys.bodies(room, queue, first))? else { return Ok(Vec::new()) };
    let stand = |at: u32| {
        let number = first + u64::from(at);
        let (key, value) = match pack.index_of_lease_holding_item(at) {
            None => (keys.ready(room, queue, 0, number), DeliveryHistory::default().encode()),
            Some(lease) => {
                let in_flight = pack.leases[lease].in_flight(pack.sizes[at as usize]);
                (keys.in_flight(room, queue, number), in_flight.encode())
            }
        };
        IndexEntry { key: key.into(), value, number, packed: bodies.item(at) }
    };
    Ok(places.into_iter().map(stand).collect())
}

/// Merges two sorted iterators into one sorted iterator.
struct Merged<'r> {
    one: Peekable<IndexEntries<'r>>,
    other: Peekable<IndexEntries<'r>>,
}

impl Iterator for Merged<'_> {
    type Item = Result<IndexEntry, TableError>;

    fn next(&mut self) -> Option<Self::Item> {
        let other_first = match (self.one.peek(), self.other.peek()) {
            (Some(Ok(one)), Some(Ok(other))) => other.key < one.key,
            (Some(_), _) => false,
            (None, _) => true,
        };
        if other_first { self.other.next() } else { self.one.next() }
    }
}

fn view(number: u64, place: ItemStatus, item: Item, key: &[u8], value: Bytes) -> Result<ItemView, TableError> {
    let (history, due, held) = match place {
        ItemStatus::Ready => (DeliveryHistory::decode(value)?, None, None),
        ItemStatus::Delayed => (DeliveryHistory::decode(value)?, Some(Keys::parse_time_and_item(key)?.0), None),
        ItemStatus::InFlight => {
            let in_flight = InFlightRecord::decode(value)?;
            (in_flight.history, None, Some((in_flight.consumer, in_flight.deadline)))
        }
        ItemStatus::Grouped => (DeliveryHistory::of_grouped_item(value)?, None, None),
    };
    let Item { sender, send_time, revision, priority, expires, group, dead, origin, item, .. } = item;
    Ok(ItemView {
        number,
        place,
        item,
        sender,
        send_time,
        revision,
        priority,
        group,
        expires,
        attempts: history.attempts,
        uncounted: history.released,
        origin,
        due,
        held,
        dead,
    })
}

/// Returns the unexpired deliveries that are leased to one consumer of a participant, starting after item number
/// `after`. Stops once the total size of the returned items reaches `max_bytes`.
#[expect(clippy::too_many_arguments, reason = "a queue, a consumer, and where to go on")]
pub fn held(
    reads: &(impl TableReads + ?Sized),
    shard: ShardId,
    room: RoomUid,
    name: &QueueName,
    participant: &ParticipantName,
    consumer: &str,
    after: u64,
    (limit, max_bytes): (usize, usize),
) -> Result<Vec<DeliveredItem>, TableError> {
    let keys = Keys::new(shard);
    let clock = super::clock(reads, shard)?;
    let Some((number, header)) = find(reads, &keys, room, name)? else { return Ok(Vec::new()) };
    let record: Option<ConsumerRecord> = load(reads, &keys.consumer(room, number, consumer))?;
    let ranges = record.map(|record| record.ranges(&header)).unwrap_or_default();
    let (id, mut held, mut bytes) = ((room, number), Vec::new(), 0);
    for items in ranges.into_iter().filter(|items| items.end > after.saturating_add(1)) {
        let position = after.max(items.start.saturating_sub(1)).to_be_bytes();
        for standing in standing(reads, &keys, id, &header, ItemStatus::InFlight, Some(&position)) {
            if held.len() >= limit || bytes >= max_bytes {
                return Ok(held);
            }
            let mut standing = standing?;
            if standing.number >= items.end {
                break;
            }
            let in_flight = InFlightRecord::decode(standing.value.clone())?;
            let is_its = in_flight.consumer == consumer && in_flight.receiver.belongs_to(participant, consumer);
            if !is_its || in_flight.is_over(clock) {
                continue;
            }
            if let Some(item) = standing.item(reads, &keys, id)? {
                bytes += item.item.len();
                held.push(in_flight.delivered(standing.number, item));
            }
        }
    }
    Ok(held)
}

/// Returns the attempt number of an item's current delivery, or `None` if the item is not in flight.
pub fn attempt_number_if_in_flight(
    reads: &(impl TableReads + ?Sized),
    shard: ShardId,
    room: RoomUid,
    name: &QueueName,
    item: u64,
) -> Result<Option<u32>, TableError> {
    let keys = Keys::new(shard);
    let Some((number, header)) = find(reads, &keys, room, name)? else { return Ok(None) };
    let position = item.saturating_sub(1).to_be_bytes();
    let next = standing(reads, &keys, (room, number), &header, ItemStatus::InFlight, Some(&position)).next();
    let found = next.transpose()?.filter(|standing| standing.number == item);
    found.map(|standing| InFlightRecord::decode(standing.value).map(|in_flight| in_flight.attempt())).transpose()
}
