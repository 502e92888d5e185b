//! Finds the item that crashes a consumer, by redelivering the suspects one at a time. A suspect is an item that a
//! consumer held when it crashed.
//!
//! A crashed consumer loses all of its deliveries, and any of the delivered items may have caused the crash. The queue
//! therefore redelivers those items one at a time. If a consumer crashes while it holds a single item, that item is the
//! cause.
//!
//! - The queue keeps a suspect among its delayed items, and lists it in the queue's header record.
//! - A streaming consumer receives a suspect only while the consumer holds no other delivery.
//! - A unary receive call gets a suspect only if no other call under the same consumer name holds a suspect. Ordinary
//!   items held under that name do not prevent this, because several threads or workers may share the name.
//! - If no idle consumer receives a suspect before the suspect's delay ends, the suspect becomes ready for all
//!   consumers.

use std::cmp::Reverse;

use super::place::{Left, ReadyItem};
use super::{DeliveryHistory, Item, Queue};
use crate::TableError;
use crate::advance::Budget;
use crate::codec::{Record, damaged};
use crate::state::State;

/// Maximum number of items that a queue holds back at one time because they may have crashed a consumer. Suspected
/// items beyond this limit become ready immediately.
pub(crate) const MAX_SUSPECTS: usize = 128;

/// An element of the queue header's list of items that may have crashed their consumer.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Suspect {
    pub priority: u8,
    pub item: u64,
}

impl Suspect {
    /// Returns a key that sorts suspected items in delivery order: highest priority first, then oldest first.
    pub fn order(&self) -> (Reverse<u8>, u64) {
        (Reverse(self.priority), self.item)
    }
}

impl Queue {
    /// Records an item as suspected of having crashed its consumer, and delays the item's next delivery. The item must
    /// not be ready, delayed or leased already.
    pub fn add_crash_suspect(
        &mut self,
        state: &mut State<'_>,
        number: u64,
        priority: u8,
        history: &DeliveryHistory,
    ) -> Result<(), TableError> {
        if self.header.suspects.len() >= MAX_SUSPECTS {
            return self.mark_item_ready(state, number, priority, history);
        }
        let suspect = Suspect { priority, item: number };
        let index = self.header.suspects.partition_point(|other| other.order() < suspect.order());
        self.header.suspects.insert(index, suspect);
        self.wake();
        let isolation_end = state.clock().plus_ms(history.isolation_ms());
        self.delay(state, number, isolation_end, history)
    }

    /// Removes an item from the list of items that are suspected of crashing a consumer. Returns whether it was in the
    /// list.
    pub fn remove_crash_suspect(&mut self, number: u64) -> bool {
        let index = self.header.suspects.iter().position(|suspect| suspect.item == number);
        index.map(|index| self.header.suspects.remove(index)).is_some()
    }

    /// Returns the next item to deliver among the items suspected of crashing a consumer, and removes that item from
    /// the index of delayed items. Returns `None` if a ready item has a higher priority than the next suspected item.
    /// Discards suspected items that have expired.
    pub fn take_next_crash_suspect(&mut self, state: &mut State<'_>) -> Result<Option<(ReadyItem, Item)>, TableError> {
        while let Some(Suspect { priority, item: number }) = self.header.suspects.first().copied() {
            if self.header.priorities_with_ready_items().next().is_some_and(|(ready, _)| ready > priority) {
                return Ok(None);
            }
            let item = self.item(state, number)?;
            let Left::Waiting(history) = self.leave(state, number, &item)? else {
                return Err(damaged(Item::NAME, "a suspect is in flight"));
            };
            if !item.is_over(state.clock()) {
                return Ok(Some((ReadyItem { priority, number, history, pack: None }, item)));
            }
            self.abandon(state, number, &item)?;
            self.header.totals.expired += 1;
            state.endings.expiries += 1;
        }
        Ok(None)
    }

    /// Discards one of the items that are suspected of crashing a consumer. Chooses the item with the lowest priority,
    /// and the oldest in case of a tie. Returns false if no item is suspected.
    pub fn discard_lowest_priority_crash_suspect(
        &mut self,
        state: &mut State<'_>,
        budget: &mut Budget,
    ) -> Result<bool, TableError> {
        let suspects = &self.header.suspects;
        let lowest = suspects.last().map(|last| last.priority);
        let Some(number) = suspects.iter().find(|suspect| Some(suspect.priority) == lowest).map(|oldest| oldest.item)
        else {
            return Ok(false);
        };
        let item = self.item(state, number)?;
        budget.charge_item_to_budget(item.item.len());
        self.leave(state, number, &item)?;
        self.abandon(state, number, &item)?;
        Ok(true)
    }
}
