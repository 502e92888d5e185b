//! Implements the queue operations on items that are stored together in one record (a pack).

use std::ops::Range;
use std::sync::Arc;

use bytes::Bytes;
use conclave_types::{ParticipantName, Revision, RoomUid};

use super::pack::{Bodies, ItemBatchLease, MAX_PACK_ITEMS, Pack, PackBuilder, PackItemSet};
use super::place::{PositionInSharedRecord, ReadyItem};
use super::{DeliveryHistory, InFlightRecord, Item, Queue, QueueHeader};
use crate::codec::{Record, damaged};
use crate::keys::{Keys, QueueNumber, Tag};
use crate::state::{State, load};
use crate::{TableError, TableReads};

/// Reference to an item that shares a record (a pack) with other items.
#[derive(Debug, Clone)]
pub(crate) struct Packed {
    /// Number of the pack's first item, which identifies the pack.
    pub first: u64,
    pub place: u32,
    pub pack: Arc<Pack>,
}

impl Packed {
    pub fn is_undelivered(&self) -> bool {
        self.pack.fresh.has(self.place)
    }

    pub fn lease(&self) -> Option<&ItemBatchLease> {
        self.pack.index_of_lease_holding_item(self.place).map(|lease| &self.pack.leases[lease])
    }
}

impl Queue {
    /// Adds the queue's newest item to the in-memory batch of items that will share one record (a pack). The item must
    /// have no options, such as a priority or a delay. The pack is written at the latest when the queue's changes are
    /// stored.
    pub fn pack(&mut self, state: &mut State<'_>, sender: &ParticipantName, revision: Revision, item: &[u8]) {
        let (number, clock) = (self.header.last_item, state.clock());
        if !self.open.as_ref().is_some_and(|open| open.takes(number, sender, clock, item)) {
            self.write_pending_pack(state);
        }
        let open = self.open.get_or_insert_with(|| PackBuilder::new(number, sender, clock));
        open.add(revision, item);
        let fresh = &mut self.header.fresh;
        fresh.from = if fresh.count == 0 { open.first } else { fresh.from };
        fresh.count += 1;
        self.header.bytes += item.len() as u64;
        self.wake();
    }

    pub fn write_pending_pack(&mut self, state: &mut State<'_>) {
        let Some(open) = self.open.take() else { return };
        let first = open.first;
        let (pack, bodies) = open.close();
        state.overlay.put_encoded(state.keys.inline_item(self.room, Tag::Bodies, self.number, first), bodies);
        state.set_pack(self.room, self.number, first, pack);
    }

    /// Returns up to `most` items that were never delivered and share a record (a pack) with other items. Stops once
    /// the total size of the returned items reaches `max_bytes`.
    pub fn undelivered_items(
        &self,
        state: &State<'_>,
        most: usize,
        max_bytes: usize,
    ) -> Result<Vec<ReadyItem>, TableError> {
        debug_assert!(self.open.is_none(), "an item is looked for before all are stored");
        let wanted = most.min(usize::try_from(self.header.fresh.count).unwrap_or(usize::MAX));
        let (mut candidates, mut bytes) = (Vec::with_capacity(wanted), 0);
        if wanted == 0 {
            return Ok(candidates);
        }
        for found in
            scan_packs_from_item_number(&state.overlay, &state.keys, (self.room, self.number), self.header.fresh.from)
        {
            let (first, pack) = found?;
            for place in pack.fresh.iter() {
                let in_pack = PositionInSharedRecord { first, place, bytes: pack.sizes[place as usize] };
                bytes += in_pack.bytes as usize;
                let number = first + u64::from(place);
                candidates.push(ReadyItem {
                    priority: 0,
                    number,
                    history: DeliveryHistory::default(),
                    pack: Some(in_pack),
                });
                if candidates.len() >= wanted || bytes >= max_bytes {
                    return Ok(candidates);
                }
            }
        }
        Err(damaged("fresh items", "there are fewer than the queue's header says"))
    }

    /// Adds never-delivered items to `lease`, or deletes them if `lease` is `None`. Groups the items by the record
    /// (pack) that holds them, and calls [`Self::lease_or_delete_items_of_pack`] once per pack.
    pub fn lease_or_delete_packed_items(
        &mut self,
        state: &mut State<'_>,
        items: impl Iterator<Item = PositionInSharedRecord>,
        lease: Option<&ItemBatchLease>,
    ) -> Result<(), TableError> {
        let mut packs: Vec<(u64, PackItemSet)> = Vec::new();
        for PositionInSharedRecord { first, place, .. } in items {
            match packs.last_mut().filter(|(last, _)| *last == first) {
                Some((_, places)) => *places = places.with(PackItemSet::one(place)),
                None => packs.push((first, PackItemSet::one(place))),
            }
        }
        for (first, places) in packs {
            // Items are taken in order, so the records (packs) before this one have no undelivered item left. Later
            // scans for undelivered items can skip those records.
            self.header.fresh.from = self.lease_or_delete_items_of_pack(state, first, places, lease)?;
        }
        Ok(())
    }

    /// Leases or deletes items of one pack (a record shared by several items) that have never been delivered. Adds the
    /// items to `lease`, or deletes them if `lease` is `None`. Returns the item number at which the next search for
    /// such items should start.
    pub fn lease_or_delete_items_of_pack(
        &mut self,
        state: &mut State<'_>,
        first: u64,
        places: PackItemSet,
        lease: Option<&ItemBatchLease>,
    ) -> Result<u64, TableError> {
        let mut pack = self.load_pack_starting_at(state, first)?;
        if !pack.fresh.is_superset_of(places) {
            return Err(damaged(Pack::NAME, "an item that was delivered waits for its first delivery"));
        }
        pack.fresh = pack.fresh.without(places);
        self.header.decrease_undelivered_count(places.count().into())?;
        let next = if pack.fresh.is_empty() { first + u64::from(pack.items()) } else { first };
        match lease {
            Some(lease) => pack.lease(ItemBatchLease { places, ..lease.clone() }),
            None => self.header.subtract_item_bytes(pack.total_size_of_items(places))?,
        }
        self.store_pack(state, first, pack);
        Ok(next)
    }

    /// Removes acknowledged items from the record (pack) that they share with other items.
    pub fn remove_acked_items_from_pack(
        &mut self,
        state: &mut State<'_>,
        first: u64,
        places: PackItemSet,
    ) -> Result<(), TableError> {
        let mut pack = self.load_pack_starting_at(state, first)?;
        self.header.subtract_item_bytes(pack.total_size_of_items(places))?;
        let mut left = places;
        while let Some(place) = left.iter().next() {
            let lease = pack
                .index_of_lease_holding_item(place)
                .ok_or_else(|| damaged(Pack::NAME, "an item is under no lease"))?;
            let of_lease = left.among(pack.leases[lease].places);
            pack.release(lease, of_lease);
            left = left.without(of_lease);
        }
        self.store_pack(state, first, pack);
        Ok(())
    }

    /// Changes the lease of one item that is stored in a pack (a record that holds several items). Loads the pack
    /// again, because the leases of its other items may have changed since `packed` was read.
    pub fn change_lease_of_packed_item(
        &mut self,
        state: &mut State<'_>,
        packed: &Packed,
        change: impl FnOnce(ItemBatchLease) -> ItemBatchLease,
    ) -> Result<(), TableError> {
        let (mut pack, places) = (self.load_pack_starting_at(state, packed.first)?, PackItemSet::one(packed.place));
        let lease = pack
            .index_of_lease_holding_item(packed.place)
            .ok_or_else(|| damaged(Pack::NAME, "an item is under no lease"))?;
        let changed = change(ItemBatchLease { places, ..pack.leases[lease].clone() });
        pack.release(lease, places);
        pack.lease(changed);
        self.store_pack(state, packed.first, pack);
        Ok(())
    }

    /// Moves an item whose delivery failed out of its shared record (pack) into its own record. Returns the item's
    /// lease. The caller must requeue, dead-letter or delete the item.
    pub fn move_leased_item_to_own_record(
        &mut self,
        state: &mut State<'_>,
        packed: &Packed,
    ) -> Result<InFlightRecord, TableError> {
        let mut pack = self.load_pack_starting_at(state, packed.first)?;
        let lease = pack
            .index_of_lease_holding_item(packed.place)
            .ok_or_else(|| damaged(Pack::NAME, "an item is under no lease"))?;
        let in_flight = pack.leases[lease].in_flight(pack.sizes[packed.place as usize]);
        pack.release(lease, PackItemSet::one(packed.place));
        self.write_item_to_own_record(state, packed)?;
        self.store_pack(state, packed.first, pack);
        Ok(in_flight)
    }

    /// Moves a never-delivered item out of its shared record (pack) into its own record, where the item stays ready.
    /// Does nothing for any other item. Rare operations, such as cancel and move, call this function first so that they
    /// need not handle packs.
    pub fn move_undelivered_item_to_own_record(
        &mut self,
        state: &mut State<'_>,
        number: u64,
    ) -> Result<(), TableError> {
        let Some(packed) = state.packed(self.room, self.number, number)?.filter(Packed::is_undelivered) else {
            return Ok(());
        };
        self.write_item_to_own_record(state, &packed)?;
        self.lease_or_delete_items_of_pack(state, packed.first, PackItemSet::one(packed.place), None)?;
        self.header.bytes += u64::from(packed.pack.sizes[packed.place as usize]);
        // `mark_item_ready` sets the `wakes` flag, which wakes waiting consumers. Restore the flag's old value, because
        // the item was already ready.
        let wakes = self.wakes;
        self.mark_item_ready(state, number, 0, &DeliveryHistory::default())?;
        self.wakes = wakes;
        Ok(())
    }

    fn write_item_to_own_record(&self, state: &mut State<'_>, packed: &Packed) -> Result<(), TableError> {
        let item = item_at_pack_index(&self.bodies(state, packed.first)?, packed.place)?;
        let number = packed.first + u64::from(packed.place);
        state.overlay.put(state.keys.item(self.room, self.number, number), item.encode());
        Ok(())
    }

    pub fn bodies(&self, state: &State<'_>, first: u64) -> Result<Bodies, TableError> {
        let bodies = load(&state.overlay, &state.keys.bodies(self.room, self.number, first))?;
        bodies.ok_or_else(|| damaged(Bodies::NAME, "missing for a pack"))
    }

    fn load_pack_starting_at(&self, state: &mut State<'_>, first: u64) -> Result<Pack, TableError> {
        let packed = state.packed(self.room, self.number, first)?.filter(|packed| packed.first == first);
        packed.map(|packed| Arc::unwrap_or_clone(packed.pack)).ok_or_else(|| damaged(Pack::NAME, "missing"))
    }

    fn store_pack(&self, state: &mut State<'_>, first: u64, pack: Pack) {
        if pack.is_empty() {
            state.remove_pack(self.room, self.number, first);
        } else {
            state.set_pack(self.room, self.number, first, pack);
        }
    }
}

/// Reads the content of ready items. The bodies of consecutive items are usually stored together in one record, so the
/// reader caches the last such record.
#[derive(Default)]
pub(crate) struct ItemReader {
    last: Option<(u64, Bodies)>,
}

impl ItemReader {
    pub fn read_ready_item(
        &mut self,
        state: &State<'_>,
        queue: &Queue,
        ready_item: &ReadyItem,
    ) -> Result<Item, TableError> {
        match ready_item.pack {
            Some(PositionInSharedRecord { first, place, .. }) => self.packed(state, queue, first, place),
            None => queue.item(state, ready_item.number),
        }
    }

    pub fn packed(&mut self, state: &State<'_>, queue: &Queue, first: u64, place: u32) -> Result<Item, TableError> {
        let bodies = match self.last.take() {
            Some((of, bodies)) if of == first => bodies,
            _ => queue.bodies(state, first)?,
        };
        item_at_pack_index(&self.last.insert((first, bodies)).1, place)
    }
}

fn item_at_pack_index(bodies: &Bodies, place: u32) -> Result<Item, TableError> {
    bodies.item(place).ok_or_else(|| damaged(Bodies::NAME, "there are fewer than items"))
}

/// Iterates over a queue's packs (batches of items stored together) that begin at item number `first` or later.
pub(crate) fn scan_packs_from_item_number<'r, R: TableReads + ?Sized>(
    reads: &'r R,
    keys: &Keys,
    (room, queue): (RoomUid, QueueNumber),
    first: u64,
) -> impl Iterator<Item = Result<(u64, Pack), TableError>> + use<'r, R> {
    let range = Keys::key_range_from_item_onwards(keys.pack(room, queue, first));
    reads.scan(&range.start, &range.end).map(|pair: Result<(Bytes, Bytes), TableError>| {
        let (key, value) = pair?;
        Ok((Keys::parse_trailing_number(&key)?, Pack::decode(value)?))
    })
}

/// Returns the packs (batches of items stored together) that may contain leased items. Includes only packs whose first
/// item number is in `firsts`. Items are delivered in order, so the scan stops after the first pack that still has a
/// never-delivered item.
pub(crate) fn packs_that_may_have_leases<'r, R: TableReads + ?Sized>(
    reads: &'r R,
    keys: &Keys,
    id: (RoomUid, QueueNumber),
    header: &QueueHeader,
    firsts: Range<u64>,
) -> impl Iterator<Item = Result<(u64, Pack), TableError>> + use<'r, R> {
    let last = if header.fresh.count == 0 { u64::MAX } else { header.fresh.from };
    scan_packs_from_item_number(reads, keys, id, firsts.start)
        .take_while(move |pack| pack.as_ref().map_or(true, |(first, _)| *first <= last && *first < firsts.end))
}

/// Returns the lowest item number at which a record of several items (a pack) could start and still contain `item`.
pub(crate) fn lowest_possible_pack_start(item: u64) -> u64 {
    item.saturating_sub(MAX_PACK_ITEMS - 1)
}
