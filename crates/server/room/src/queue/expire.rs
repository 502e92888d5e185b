//! Handles a queue's timers: ends delays, and expires leases, items, acknowledgement records and message ids.

use std::collections::VecDeque;
use std::ops::Range;
use std::sync::Arc;

use bytes::Bytes;
use conclave_types::{FeatureLevel, Revision, RoomUid, Timestamp};

use super::ack::Held;
use super::lost_lease::{ExpiredLease, flag_leases_sharing_a_crash};
use super::nack::FailedDelivery;
use super::packed::{lowest_possible_pack_start, packs_that_may_have_leases};
use super::place::Left;
use super::{AckedBlock, DeliveryHistory, InFlightRecord, Packed, Queue, ack_block_number_of_item};
use crate::advance::Budget;
use crate::codec::{Record, damaged};
use crate::keys::{Keys, QueueNumber, QueueTimer};
use crate::state::State;
use crate::{TableError, TableReads, Tables};

/// Minimum interval between two scans of a queue's leases or of another time-ordered index. Each scan costs a Raft log
/// entry and perhaps a thousand reads. An expiry can therefore be late by up to this interval. That is acceptable,
/// because deadlines are not guaranteed to the millisecond.
const SPACING_MS: u64 = 20;

/// Returns the time of the next scan for expired entries in an index that is sorted by deadline. `head` is the earliest
/// deadline in the index.
fn next_index_scan_time(head: Timestamp, clock: Timestamp) -> Timestamp {
    if head <= clock { head } else { head.max(clock.plus_ms(SPACING_MS)) }
}

/// Entries of a time index whose deadlines have passed.
#[derive(Default)]
pub(crate) struct ExpiredIndexEntries {
    /// Deadline, key and value of each entry, earliest first.
    pairs: VecDeque<(Timestamp, Bytes, Bytes)>,
    /// Time at which the index must be scanned again. The value is final only after `take` has returned `None`.
    pub next: Option<Timestamp>,
}

impl ExpiredIndexEntries {
    /// Removes the next expired index entry from this list, and returns its key and value. Returns `None` if no entry
    /// is left or `budget`, the command's work limit, is used up. The caller must deduct each returned entry from the
    /// budget.
    pub fn take(&mut self, budget: &Budget) -> Option<(Bytes, Bytes)> {
        let (time, key, value) = self.pairs.pop_front()?;
        if budget.left() == 0 {
            self.pairs.clear();
            self.next = Some(time);
            return None;
        }
        Some((key, value))
    }
}

/// Returns the expired entries of an index that is sorted by deadline, up to the number that `budget` allows. Also
/// returns the time at which to scan the index again.
pub(crate) fn expired_index_entries(
    state: &State<'_>,
    range: &Range<Vec<u8>>,
    time_of: impl Fn(&[u8]) -> Result<Timestamp, TableError>,
    budget: &Budget,
) -> Result<ExpiredIndexEntries, TableError> {
    let (clock, mut over) = (state.clock(), ExpiredIndexEntries::default());
    for pair in state.overlay.scan(&range.start, &range.end) {
        let (key, value) = pair?;
        let time = time_of(&key)?;
        if time > clock || over.pairs.len() >= budget.left() {
            over.next = Some(next_index_scan_time(time, clock));
            break;
        }
        over.pairs.push_back((time, key, value));
    }
    Ok(over)
}

/// Returns the time at which to start scanning an index that is ordered by time, once the index's timer has fired. The
/// timer may be set for up to `SPACING_MS` after the index's earliest entry. So the scan starts `SPACING_MS` before the
/// timer's `deadline`.
pub(crate) fn index_scan_start_time(deadline: Timestamp) -> Timestamp {
    deadline.minus_ms(SPACING_MS)
}

/// Handles one timer of a queue that has become due. Returns true if the timer caused a change that participants can
/// see. Such a change gets the room revision `revision`.
pub(crate) fn fire(
    state: &mut State<'_>,
    timer: QueueTimer,
    deadline: Timestamp,
    room: RoomUid,
    number: QueueNumber,
    budget: &mut Budget,
    revision: Revision,
) -> Result<bool, TableError> {
    let mut queue = Queue::open(state, room, number)?;
    queue.fired(state, timer, deadline)?;
    let is_seen = match timer {
        QueueTimer::Leases => queue.fail_expired_leases(state, budget, revision)?,
        QueueTimer::Delayed => queue.requeue_items_after_delay(state, deadline, budget)?,
        QueueTimer::Expiry => queue.expire_items(state, deadline, budget)?,
        QueueTimer::Acked => {
            queue.delete_expired_ack_records(state, budget)?;
            false
        }
        QueueTimer::Deduplication => {
            queue.delete_expired_message_ids(state, deadline, budget)?;
            false
        }
    };
    if queue.is_deleted_and_timers_done()
        && let Some(mut header) = state.room(room)?
    {
        let left = header.deleted_queues.checked_sub(1);
        header.deleted_queues = left.ok_or_else(|| damaged("room header", "it counts fewer deleted queues"))?;
        state.set_room(room, Some(header));
    }
    match is_seen {
        true => queue.store_at_revision(state, revision)?,
        false => queue.store_without_increasing_revision(state),
    }
    Ok(is_seen)
}

struct Leases {
    /// The expired leases that this scan found. The scan stops early when the command has reached its work limit.
    over: Vec<ExpiredLease>,
    /// The lowest number of an item that stays leased after the scan for expired leases.
    first_left: Option<u64>,
    /// Time of the next scan for expired leases.
    next_end: Option<Timestamp>,
}

impl Queue {
    /// Ends expired leases and handles their items as failed deliveries.
    fn fail_expired_leases(
        &mut self,
        state: &mut State<'_>,
        budget: &mut Budget,
        revision: Revision,
    ) -> Result<bool, TableError> {
        let leases = self.scan_leases(state, budget)?;
        let is_seen = !leases.over.is_empty();
        state.endings.leases += leases.over.len() as u64;
        for lost in leases.over {
            let kind = self.record_expired_lease(state, &lost)?;
            let in_flight = self.end_lease(state, lost.item, lost.held)?;
            let failed = FailedDelivery { kind, reason: String::new(), delay_ms: None, spare: false };
            self.handle_failed_delivery(state, lost.item, in_flight, failed, revision)?;
        }
        self.header.leased_from = leases.first_left.unwrap_or(self.header.last_item + 1);
        if let Some(ends) = leases.next_end {
            self.watch(state, QueueTimer::Leases, ends);
        }
        Ok(is_seen)
    }

    /// Finds the expired leases by scanning all leases of the queue. A full scan is cheap, because a queue has few
    /// leases.
    fn scan_leases(&self, state: &State<'_>, budget: &mut Budget) -> Result<Leases, TableError> {
        let clock = state.clock();
        let mut leases = Leases { over: Vec::new(), first_left: None, next_end: None };
        let mut all = self.leased_items_with_deadlines(state)?;
        // `are_close` marks the leases that were probably lost in one crash of their consumer. Feature level 1 marks
        // none: it handles expired leases in item order, and treats each as a separate failure.
        let mut are_close = vec![false; all.len()];
        if state.level >= FeatureLevel(2) && all.iter().any(|(_, deadline, _)| *deadline < clock) {
            all.sort_by_key(|(_, deadline, _)| *deadline);
            are_close = flag_leases_sharing_a_crash(&all);
        }
        for ((item, deadline, held), is_close_to_later) in all.into_iter().zip(are_close) {
            let next_scan = match deadline < clock {
                true if budget.left() > 0 => {
                    budget.charge_item_to_budget(held.bytes());
                    leases.over.push(ExpiredLease { item, deadline, held, is_close_to_later });
                    continue;
                }
                true => clock,
                false => deadline.plus_ms(1).max(clock.plus_ms(SPACING_MS)),
            };
            leases.first_left = Some(leases.first_left.map_or(item, |other| other.min(item)));
            leases.next_end = Some(leases.next_end.map_or(next_scan, |other| other.min(next_scan)));
        }
        Ok(leases)
    }

    /// Returns all in-flight items in item order, with their lease deadlines.
    pub fn leased_items_with_deadlines(&self, state: &State<'_>) -> Result<Vec<(u64, Timestamp, Held)>, TableError> {
        let items = self.header.leased_from..self.header.last_item + 1;
        let first_pack = lowest_possible_pack_start(items.start);
        self.leases_in_item_range(state, items, first_pack)
    }

    /// Returns the leases of the items in the range `items`, like [`Self::leased_items_with_deadlines`].
    ///
    /// Several items can share one record (a pack), which is keyed by its first item number. A pack that starts below
    /// `items.start` may therefore hold items of the range. The scan of packs starts at the item number `first_pack`,
    /// which must be low enough to include every such pack.
    pub fn leases_in_item_range(
        &self,
        state: &State<'_>,
        items: Range<u64>,
        first_pack: u64,
    ) -> Result<Vec<(u64, Timestamp, Held)>, TableError> {
        let (mut leases, firsts) = (Vec::new(), first_pack..items.end);
        for pack in
            packs_that_may_have_leases(&state.overlay, &state.keys, (self.room, self.number), &self.header, firsts)
        {
            let (first, pack) = pack?;
            let pack = Arc::new(pack);
            for lease in &pack.leases {
                let places = lease.places.iter().filter(|place| items.contains(&(first + u64::from(*place))));
                leases.extend(places.map(|place| {
                    let packed = Packed { first, place, pack: pack.clone() };
                    (first + u64::from(place), lease.deadline, Held::Packed(packed))
                }));
            }
        }
        let [from, to] = [items.start, items.end].map(|item| state.keys.in_flight(self.room, self.number, item));
        for pair in state.overlay.scan(&from, &to) {
            let (key, value) = pair?;
            let in_flight = Arc::new(InFlightRecord::decode(value)?);
            leases.push((Keys::parse_trailing_number(&key)?, in_flight.deadline, Held::Alone(in_flight)));
        }
        leases.sort_by_key(|(item, ..)| *item);
        Ok(leases)
    }

    /// Makes delayed items ready once their delay has ended.
    fn requeue_items_after_delay(
        &mut self,
        state: &mut State<'_>,
        deadline: Timestamp,
        budget: &mut Budget,
    ) -> Result<bool, TableError> {
        let range = state.keys.later_delayed_items_key_range(self.room, self.number, index_scan_start_time(deadline));
        let mut over = expired_index_entries(state, &range, |key| Ok(Keys::parse_time_and_item(key)?.0), budget)?;
        let mut is_seen = false;
        while let Some((key, value)) = over.take(budget) {
            let (number, history) = (Keys::parse_trailing_number(&key)?, DeliveryHistory::decode(value)?);
            state.overlay.delete(key.into());
            state.overlay.delete(state.keys.item_delay_end_key(self.room, self.number, number));
            self.header.decrease_delayed_count()?;
            let was_isolated = self.remove_crash_suspect(number);
            let item = self.item(state, number)?;
            budget.charge_item_to_budget(item.item.len());
            if history.is_suspect() && !was_isolated {
                self.add_crash_suspect(state, number, item.priority, &history)?;
            } else {
                self.mark_item_ready(state, number, item.priority, &history)?;
            }
            is_seen = true;
        }
        if let Some(at) = over.next {
            self.watch(state, QueueTimer::Delayed, at);
        }
        Ok(is_seen)
    }

    /// Deletes items whose time to live has ended. If such an item is currently leased, it stays for now, and is
    /// deleted if its delivery fails.
    fn expire_items(
        &mut self,
        state: &mut State<'_>,
        deadline: Timestamp,
        budget: &mut Budget,
    ) -> Result<bool, TableError> {
        let range = state.keys.expiry_keys_from_time(self.room, self.number, index_scan_start_time(deadline));
        let mut over = expired_index_entries(state, &range, |key| Ok(Keys::parse_time_and_item(key)?.0), budget)?;
        let mut expired = 0;
        while let Some((key, _)) = over.take(budget) {
            let number = Keys::parse_trailing_number(&key)?;
            let item = self.item(state, number)?;
            budget.charge_item_to_budget(item.item.len());
            match self.leave(state, number, &item)? {
                // The item is leased, so it stays in the queue. Delete only its key in the expiry index. If the
                // delivery fails, the queue checks the item's expiry time again.
                Left::InFlight => state.overlay.delete(key.into()),
                Left::Waiting(_) => {
                    self.abandon(state, number, &item)?;
                    expired += 1;
                }
            }
        }
        self.header.totals.expired += expired;
        state.endings.expiries += expired;
        if let Some(at) = over.next {
            self.watch(state, QueueTimer::Expiry, at);
        }
        Ok(expired > 0)
    }

    /// Deletes expired acknowledgement records in order of item number. Stops at the first record that has not expired.
    fn delete_expired_ack_records(&mut self, state: &mut State<'_>, budget: &mut Budget) -> Result<(), TableError> {
        let clock = state.clock();
        let range = Keys::key_range_from_item_onwards(state.keys.acked(self.room, self.number, self.header.acked_from));
        let (mut forgotten, mut next) = (Vec::new(), None);
        for pair in state.overlay.scan(&range.start, &range.end) {
            let (key, value) = pair?;
            let forget_at = AckedBlock::decode(value)?.expiry_time_of_record();
            let is_old = forget_at <= clock;
            if !is_old || forgotten.len() >= budget.left() {
                let look_at = if is_old { clock } else { forget_at.max(clock.plus_ms(SPACING_MS)) };
                next = Some((Keys::parse_trailing_number(&key)?, look_at));
                break;
            }
            forgotten.push(Keys::parse_trailing_number(&key)?);
        }
        budget.spend(forgotten.len());
        forgotten.into_iter().for_each(|block| state.set_acked_block(self.room, self.number, block, None));
        self.header.acked_from = next.map_or(ack_block_number_of_item(self.header.last_item) + 1, |(block, _)| block);
        if let Some((_, look_at)) = next {
            self.watch(state, QueueTimer::Acked, look_at);
        }
        Ok(())
    }
}
