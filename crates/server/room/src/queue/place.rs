//! Moves items between the waiting states of a queue: ready, delayed, and waiting for earlier items of their group.
//!
//! This module mainly handles items that have their own record. A new item without priority, delay, expiry time or
//! group shares a record (a [pack](super::pack)) with other items. The queue header's field `fresh` counts the items in
//! packs that were never delivered. An item moves from its pack into its own record when its first delivery fails.

use std::sync::Arc;

use conclave_types::Timestamp;

use super::ack::Held;
use super::item::{DelayedUntil, ItemGroup};
use super::{DeliveryHistory, InFlightRecord, Item, Queue};
use crate::advance::Budget;
use crate::codec::{Record, damaged};
use crate::keys::{Keys, QueueTimer};
use crate::state::{State, load};
use crate::{TableError, TableReads, Tables, job};

/// A ready item.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct ReadyItem {
    pub priority: u8,
    pub number: u64,
    pub history: DeliveryHistory,
    /// Position of the item in the record that it shares with other items (its pack), or `None` if it has its own
    /// record. Only never-delivered items share a record.
    pub pack: Option<PositionInSharedRecord>,
}

/// Position and size of an item in the record that the item shares with other items (its pack).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct PositionInSharedRecord {
    /// Number of the pack's first item, which identifies the pack.
    pub first: u64,
    pub place: u32,
    /// Size of the item as it was sent.
    pub bytes: u32,
}

/// Result of [`Queue::leave`]: says whether the item was waiting or leased.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Left {
    /// The item was ready, delayed or waiting in its group. It has now been removed from the index that lists such
    /// items, so the caller may delete the item's record.
    Waiting(DeliveryHistory),
    /// The item is leased, so it was left unchanged.
    InFlight,
}

impl Queue {
    /// Writes the record of an item that enters the queue. The item becomes ready, is delayed, or waits behind the head
    /// of its group.
    pub fn place(
        &mut self,
        state: &mut State<'_>,
        number: u64,
        item: Item,
        not_before: Option<Timestamp>,
        history: &DeliveryHistory,
    ) -> Result<(), TableError> {
        let due = not_before.filter(|due| *due > state.clock());
        state.overlay.put(state.keys.item(self.room, self.number, number), item.encode());
        self.header.bytes += item.item.len() as u64;
        if let Some(expires) = item.expires {
            state.overlay.put(state.keys.expiry(self.room, self.number, expires, number), bytes::Bytes::new());
            self.watch(state, QueueTimer::Expiry, expires);
        }
        if let Some(group) = &item.group {
            let key = state.keys.item_group_key(self.room, self.number, group);
            if let Some(present) = load::<ItemGroup>(&state.overlay, &key)? {
                if number < present.redriven.unwrap_or(present.head) {
                    state.overlay.put(key, ItemGroup { redriven: Some(number), ..present }.encode());
                }
                let waiting = state.keys.grouped(self.room, self.number, group, number);
                state.overlay.put(waiting, history.encode_for_grouped_item());
                self.header.grouped += 1;
                return Ok(());
            }
            state.overlay.put(key, ItemGroup { head: number, redriven: None }.encode());
        }
        match due {
            Some(due) => self.delay(state, number, due, history),
            None => self.mark_item_ready(state, number, item.priority, history),
        }
    }

    pub fn mark_item_ready(
        &mut self,
        state: &mut State<'_>,
        number: u64,
        priority: u8,
        history: &DeliveryHistory,
    ) -> Result<(), TableError> {
        let level = self.header.level(priority)?;
        level.from = if level.count == 0 { number } else { level.from.min(number) };
        level.count += 1;
        state.overlay.put(state.keys.ready(self.room, self.number, priority, number), history.encode());
        self.wake();
        Ok(())
    }

    pub fn delay(
        &mut self,
        state: &mut State<'_>,
        number: u64,
        due: Timestamp,
        history: &DeliveryHistory,
    ) -> Result<(), TableError> {
        state.overlay.put(state.keys.delayed(self.room, self.number, due, number), history.encode());
        state.overlay.put(state.keys.item_delay_end_key(self.room, self.number, number), DelayedUntil(due).encode());
        self.header.delayed += 1;
        self.watch(state, QueueTimer::Delayed, due);
        Ok(())
    }

    pub fn delivery_history_of_delayed_item(
        &self,
        state: &State<'_>,
        number: u64,
    ) -> Result<Option<DeliveryHistory>, TableError> {
        let until = state.keys.item_delay_end_key(self.room, self.number, number);
        let Some(DelayedUntil(due)) = load(&state.overlay, &until)? else { return Ok(None) };
        load(&state.overlay, &state.keys.delayed(self.room, self.number, due, number))
    }

    /// Makes an item ready if it has been delayed since its delivery `attempt`. Returns false otherwise.
    pub fn end_delay(&mut self, state: &mut State<'_>, number: u64, attempt: u32) -> Result<bool, TableError> {
        let history = self.delivery_history_of_delayed_item(state, number)?;
        let Some(history) = history.filter(|history| history.attempts == attempt) else { return Ok(false) };
        let item = self.item(state, number)?;
        self.leave(state, number, &item)?;
        self.mark_item_ready(state, number, item.priority, &history)?;
        Ok(true)
    }

    /// Removes an item from the index that lists it as ready, delayed or waiting in its group. A leased item is left
    /// unchanged.
    pub fn leave(&mut self, state: &mut State<'_>, number: u64, item: &Item) -> Result<Left, TableError> {
        let (room, queue) = (self.room, self.number);
        let ready = state.keys.ready(room, queue, item.priority, number);
        if let Some(history) = load::<DeliveryHistory>(&state.overlay, &ready)? {
            state.overlay.delete(ready);
            self.header.decrease_ready_count(item.priority)?;
            return Ok(Left::Waiting(history));
        }
        if state.overlay.get(&state.keys.in_flight(room, queue, number))?.is_some() {
            return Ok(Left::InFlight);
        }
        let until = state.keys.item_delay_end_key(room, queue, number);
        if let Some(DelayedUntil(due)) = load(&state.overlay, &until)? {
            let delayed = state.keys.delayed(room, queue, due, number);
            let history = load(&state.overlay, &delayed)?
                .ok_or_else(|| damaged(DeliveryHistory::NAME, "missing where it waits"))?;
            state.overlay.delete(delayed);
            state.overlay.delete(until);
            self.header.decrease_delayed_count()?;
            self.remove_crash_suspect(number);
            return Ok(Left::Waiting(history));
        }
        let group = item.group.as_ref().ok_or_else(|| damaged(Item::NAME, "it stands nowhere"))?;
        let grouped = state.keys.grouped(room, queue, group, number);
        let value = state.overlay.get(&grouped)?.ok_or_else(|| damaged(Item::NAME, "it stands nowhere"))?;
        state.overlay.delete(grouped);
        self.header.decrease_grouped_count()?;
        Ok(Left::Waiting(DeliveryHistory::of_grouped_item(value)?))
    }

    /// Like [`Self::remove`], for an item that nobody will process. Its files go with it.
    pub fn abandon(&mut self, state: &mut State<'_>, number: u64, item: &Item) -> Result<(), TableError> {
        crate::file::attached::abandon(state, self.room, &item.files);
        self.remove(state, number, item)
    }

    /// Deletes an item's record. The caller must first remove the item from its state (ready, delayed, leased or
    /// waiting in a group). If the item was first in its group, the next item of the group becomes ready.
    pub fn remove(&mut self, state: &mut State<'_>, number: u64, item: &Item) -> Result<(), TableError> {
        if item.is_tracked {
            // A caller that knows a better cause has concluded the job already.
            let cause = if item.is_over(state.clock()) { "has expired" } else { "was purged, dropped, taken or moved" };
            job::conclude(state, self.room, &self.job_id(number), job::Ending::Removed(format!("the item {cause}")))?;
        }
        if item.keeps_job
            && let Some(failed) = item.origin_job()
        {
            job::conclude::release(state, self.room, &failed, &self.job_id(number))?;
        }
        state.overlay.delete(state.keys.item(self.room, self.number, number));
        self.header.subtract_item_bytes(item.item.len() as u64)?;
        if let Some(expires) = item.expires {
            state.overlay.delete(state.keys.expiry(self.room, self.number, expires, number));
        }
        match &item.group {
            Some(group) => self.release_next_item_of_group(state, number, group),
            None => Ok(()),
        }
    }

    fn release_next_item_of_group(
        &mut self,
        state: &mut State<'_>,
        number: u64,
        group: &[u8],
    ) -> Result<(), TableError> {
        let key = state.keys.item_group_key(self.room, self.number, group);
        let present: ItemGroup = load(&state.overlay, &key)?.ok_or_else(|| damaged(ItemGroup::NAME, "missing"))?;
        if present.head != number {
            return Ok(());
        }
        // Start the scan just after the group's current first item. All earlier items of the group are deleted, unless
        // they were redriven, and starting here skips their tombstones.
        let first = present.redriven.unwrap_or(number + 1);
        let waiting = Keys::key_range_from_item_onwards(state.keys.grouped(self.room, self.number, group, first));
        let next = state.overlay.scan(&waiting.start, &waiting.end).next().transpose()?;
        let Some((waiting, history)) = next else {
            state.overlay.delete(key);
            return Ok(());
        };
        let head = Keys::parse_trailing_number(&waiting)?;
        state.overlay.delete(waiting.into());
        self.header.decrease_grouped_count()?;
        state.overlay.put(key, ItemGroup { head, redriven: None }.encode());
        let priority = self.item(state, head)?.priority;
        self.mark_item_ready(state, head, priority, &DeliveryHistory::of_grouped_item(history)?)
    }

    /// Reads the record of an item. A missing record is reported as damage to the store.
    pub fn item(&self, state: &State<'_>, number: u64) -> Result<Item, TableError> {
        self.find_item(state, number)?.ok_or_else(|| damaged(Item::NAME, "missing for one that stands in its queue"))
    }

    pub fn find_item(&self, state: &State<'_>, number: u64) -> Result<Option<Item>, TableError> {
        load(&state.overlay, &state.keys.item(self.room, self.number, number))
    }

    /// Returns up to `most` ready items in delivery order. Items that share a storage record (a pack) are read only
    /// until their total size reaches `bytes`. Items with their own record do not count towards `bytes`.
    pub fn ready_items(&self, state: &State<'_>, most: usize, bytes: usize) -> Result<Vec<ReadyItem>, TableError> {
        let mut ready = Vec::new();
        for (priority, level) in self.header.priorities_with_ready_items() {
            let wanted = (most - ready.len()).min(usize::try_from(level.count).unwrap_or(usize::MAX));
            let range =
                Keys::key_range_from_item_onwards(state.keys.ready(self.room, self.number, priority, level.from));
            let before = ready.len();
            for pair in state.overlay.scan(&range.start, &range.end).take(wanted) {
                let (key, value) = pair?;
                let (number, history) = (Keys::parse_trailing_number(&key)?, DeliveryHistory::decode(value)?);
                ready.push(ReadyItem { priority, number, history, pack: None });
            }
            if ready.len() - before < wanted {
                return Err(damaged("ready index", "it holds less than its queue's header says"));
            }
        }
        // Add the items that are stored in shared records (packs). These items always have the lowest priority, 0. So
        // read only enough of them to fill the space that the higher-priority items leave.
        let above = ready.iter().filter(|ready_item| ready_item.priority > 0).count();
        ready.extend(self.undelivered_items(state, most - above, bytes)?);
        ready.sort_by_key(|ready_item| (std::cmp::Reverse(ready_item.priority), ready_item.number));
        ready.truncate(most);
        Ok(ready)
    }

    /// Removes an item from the index of ready items. The item must have its own record, and must be the oldest ready
    /// item of its priority in the index.
    pub fn remove_from_ready_index(&mut self, state: &mut State<'_>, ready_item: &ReadyItem) -> Result<(), TableError> {
        state.overlay.delete(state.keys.ready(self.room, self.number, ready_item.priority, ready_item.number));
        self.header.decrease_ready_count(ready_item.priority)?;
        self.header.level(ready_item.priority)?.from = ready_item.number + 1;
        Ok(())
    }

    /// Deletes the given ready items in order, and stops when `budget`, the command's work limit, is used up. Returns
    /// the number deleted.
    pub fn discard(
        &mut self,
        state: &mut State<'_>,
        candidates: &[ReadyItem],
        budget: &mut Budget,
    ) -> Result<usize, TableError> {
        let mut discarded = 0;
        for ready_item in candidates {
            if budget.left() == 0 {
                break;
            }
            match ready_item.pack {
                // This item shares a stored record with other items. Deleting the item does not read its body, so
                // charge `budget` for one record and for no bytes.
                Some(_) => budget.spend(1),
                None => {
                    let item = self.item(state, ready_item.number)?;
                    budget.charge_item_to_budget(item.item.len());
                    self.remove_from_ready_index(state, ready_item)?;
                    self.abandon(state, ready_item.number, &item)?;
                }
            }
            discarded += 1;
        }
        self.lease_or_delete_packed_items(
            state,
            candidates[..discarded].iter().filter_map(|ready_item| ready_item.pack),
            None,
        )?;
        Ok(discarded)
    }

    /// Call this when the lease of item `number` has ended. Scans for leased items start at the item `leased_from`. If
    /// that is this item, moves `leased_from` to the next item.
    pub fn advance_lease_scan_start(&mut self, number: u64) {
        if self.header.leased_from == number {
            self.header.leased_from = number + 1;
        }
    }

    /// Ends an item's lease. If the item shares a record (a pack) with other items, moves the item into its own record.
    /// The caller must requeue, dead-letter or delete the item.
    pub fn end_lease(&mut self, state: &mut State<'_>, number: u64, held: Held) -> Result<InFlightRecord, TableError> {
        let in_flight = match held {
            Held::Alone(in_flight) => {
                state.set_in_flight_record(self.room, self.number, number, None);
                Arc::unwrap_or_clone(in_flight)
            }
            Held::Packed(packed) => self.move_leased_item_to_own_record(state, &packed)?,
        };
        self.advance_lease_scan_start(number);
        self.remove_consumer_leases(state, &in_flight.consumer, &[number])?;
        Ok(in_flight)
    }
}

impl Queue {
    /// Finds the lowest priority that has ready items, and returns the oldest ready item of that priority.
    pub fn oldest_ready_item_of_lowest_priority(&self, state: &State<'_>) -> Result<Option<ReadyItem>, TableError> {
        let mut oldest = self.undelivered_items(state, 1, usize::MAX)?.pop();
        if let Some((priority, level)) = self.header.priorities_with_ready_items().next_back()
            && (priority == 0 || oldest.is_none())
        {
            let range =
                Keys::key_range_from_item_onwards(state.keys.ready(self.room, self.number, priority, level.from));
            let Some(pair) = state.overlay.scan(&range.start, &range.end).next() else {
                return Err(damaged("ready index", "it holds less than its queue's header says"));
            };
            let (key, value) = pair?;
            let (number, history) = (Keys::parse_trailing_number(&key)?, DeliveryHistory::decode(value)?);
            if oldest.as_ref().is_none_or(|fresh| number < fresh.number) {
                oldest = Some(ReadyItem { priority, number, history, pack: None });
            }
        }
        Ok(oldest)
    }
}
