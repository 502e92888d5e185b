//! Checks the invariant *a group's items are delivered one after the other*. Queue items with the same group name must
//! be delivered in send order. An item may be delivered only after the group's previous item was acked or
//! dead-lettered.
//!
//! The check orders events by their room revisions. It ignores an item if its send has an unknown outcome and no
//! consumer received it.

use std::collections::BTreeMap;

use super::deliveries::{self, Kind, ObservedDelivery, Settlement};
use crate::history::{AckResult, Answer, Call, History, Value, numbered};

/// The recorded deliveries and acks of one item in a group.
#[derive(Default)]
struct Item<'a> {
    deliveries: Vec<ObservedDelivery<'a>>,
    acks: Vec<Settlement<'a>>,
    /// Revision at which the item was dead-lettered.
    died: Option<u64>,
}

pub fn check(history: &History, room: usize) -> Vec<String> {
    let groups = Groups::of(history, room);
    let mut items: BTreeMap<(u16, u64), Item<'_>> = BTreeMap::new();
    for got in deliveries::all(history, room) {
        items.entry((got.queue, got.received.delivery.item)).or_default().deliveries.push(got);
    }
    for settlement in deliveries::settlements(history, room) {
        if settlement.kind == Kind::Ack && settlement.result != Some(AckResult::Stale) {
            items.entry((settlement.queue, settlement.delivery.item)).or_default().acks.push(settlement);
        }
    }
    for letter in &history.endings[room].dead_letters {
        items.entry((letter.of, letter.item)).or_default().died = Some(letter.revision);
    }
    let mut turns: BTreeMap<(u16, u16), Vec<(u64, Item<'_>)>> = BTreeMap::new();
    for ((queue, number), group) in groups.items {
        let item = items.remove(&(queue, number)).unwrap_or_default();
        turns.entry((queue, group)).or_default().push((number, item));
    }
    turns.iter().flat_map(|((_, group), items)| complaints(*group, items)).collect()
}

/// Maps each item that was sent in an item group to that group. The key is the queue index and the item number.
struct Groups {
    items: BTreeMap<(u16, u64), u16>,
}

impl Groups {
    fn of(history: &History, room: usize) -> Groups {
        let mut asked: BTreeMap<Value, u16> = BTreeMap::new();
        let mut items: BTreeMap<(u16, u64), u16> = BTreeMap::new();
        for operation in history.of_room(room) {
            let Call::Send { queue, values, options } = &operation.call else { continue };
            let grouped = values.iter().zip(options).filter_map(|(value, options)| Some((*value, options.group?)));
            asked.extend(grouped);
            if let Some(Answer::Sent { first_item, duplicates }) = operation.answer() {
                let numbers = numbered(values, *first_item, duplicates);
                items.extend(numbers.filter_map(|(value, number)| Some(((*queue, number), *asked.get(&value)?))));
            }
        }
        let delivered = deliveries::all(history, room);
        let delivered = delivered.iter().map(|got| (got.queue, got.received.delivery.item, got.received.value));
        let dead = history.endings[room].dead_letters.iter().map(|letter| (letter.of, letter.item, letter.value));
        items.extend(
            delivered.chain(dead).filter_map(|(queue, number, value)| Some(((queue, number), *asked.get(&value?)?))),
        );
        Groups { items }
    }
}

/// Returns the ordering violations among one group's `items`, which are sorted by item number.
fn complaints(group: u16, items: &[(u64, Item<'_>)]) -> Vec<String> {
    let mut found = Vec::new();
    for neighbours in items.windows(2) {
        let [(before, earlier), (number, later)] = neighbours else { continue };
        let turn = || format!("item {number} of group {group}");
        let Some(first) = later.first() else { continue };
        let Some(revision) = first.revision else { continue };
        let not_behind = earlier.deliveries.iter().find(|got| got.revision >= Some(revision));
        found.extend(
            not_behind.map(|got| format!("{} by {}, and item {before} by {}", turn(), first.told(), got.told())),
        );
        if !earlier.may_be_acked_or_dead_lettered_before(revision, first.at) {
            let by = first.told();
            found.push(format!("{} by {by}, and item {before} was neither acknowledged nor dead by then", turn()));
        }
    }
    found
}

impl Item<'_> {
    /// Returns the item's earliest delivery, ignoring deliveries whose revision is unknown.
    fn first(&self) -> Option<&ObservedDelivery<'_>> {
        self.deliveries.iter().filter(|got| got.revision.is_some()).min_by_key(|got| got.revision)
    }

    /// Returns true if the item was, or may have been, acknowledged or dead-lettered before `revision`. If the revision
    /// of an ack is unknown, the ack counts if it was sent before the time `at`.
    fn may_be_acked_or_dead_lettered_before(&self, revision: u64, at: u64) -> bool {
        let died = self.died.is_some_and(|died| died < revision);
        died || self.acks.iter().any(|ack| match ack.operation.revision() {
            // The reply to a repeated ack carries the room's current revision, which does not show when the original
            // ack took effect. For a repeated ack, compare times instead of revisions.
            Some(acked) => acked < revision || !ack.counted() && ack.operation.invoked < at,
            None => ack.operation.invoked < at,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::super::builder::{HistoryBuilder, delivery, single_item_send_call, unknown, value};
    use super::*;
    use crate::history::{DeadLetterReason, ItemOptions};

    const GROUPED: ItemOptions =
        ItemOptions { priority: 0, delay_ms: 0, group: Some(4), named: false, again: false, large_bytes: None };

    /// Returns a history with two items in one group, of which the first has been delivered.
    fn begun() -> HistoryBuilder {
        let sent =
            HistoryBuilder::begin().send_with_options(GROUPED, 1, 1, 1, 1).send_with_options(GROUPED, 1, 2, 2, 2);
        sent.receive(value(1, 1), delivery(1, 1), 1, 3)
    }

    fn second(builder: HistoryBuilder, revision: u64) -> HistoryBuilder {
        builder.receive(value(1, 2), delivery(2, 1), 2, revision)
    }

    #[test]
    fn delivering_a_groups_next_item_is_valid_once_the_previous_is_acked_or_dead_lettered() {
        let acked = second(begun().ack(delivery(1, 1), AckResult::Acked, 4), 5);
        assert_eq!(check(&acked.end(), 0), Vec::<String>::new());
        let dead = second(begun(), 5).dead(value(1, 1), delivery(1, 2), DeadLetterReason::TooManyAttempts, 4);
        assert_eq!(check(&dead.end(), 0), Vec::<String>::new());
        let doubtful = second(begun().ack_with_unknown_outcome(delivery(1, 1)), 5);
        assert_eq!(check(&doubtful.end(), 0), Vec::<String>::new());
        let others =
            HistoryBuilder::begin().send(1, 1, 1, 1).send(1, 2, 2, 2).receive(value(1, 1), delivery(1, 1), 1, 3);
        assert_eq!(check(&second(others, 4).end(), 0), Vec::<String>::new(), "items without a group");
    }

    #[test]
    fn two_items_of_a_group_in_flight_are_a_violation() {
        assert_eq!(check(&second(begun(), 4).end(), 0).len(), 1);
        assert_eq!(check(&second(begun().ack(delivery(1, 1), AckResult::Stale, 4), 5).end(), 0).len(), 1);
        let late = second(begun(), 4).ack(delivery(1, 1), AckResult::Acked, 5);
        assert_eq!(check(&late.end(), 0).len(), 1);
        let later_dead = second(begun(), 4).dead(value(1, 1), delivery(1, 1), DeadLetterReason::Rejected, 5);
        assert_eq!(check(&later_dead.end(), 0).len(), 1);
        let streamed = begun().handed(7, value(1, 2), delivery(2, 1), 2, Some(4));
        assert_eq!(check(&streamed.end(), 0).len(), 1);
    }

    #[test]
    fn group_items_delivered_out_of_order_are_a_violation() {
        let sent =
            || HistoryBuilder::begin().send_with_options(GROUPED, 1, 1, 1, 1).send_with_options(GROUPED, 1, 2, 2, 2);
        let swapped = second(sent(), 3).ack(delivery(2, 1), AckResult::Acked, 4);
        let swapped = swapped.receive(value(1, 1), delivery(1, 1), 1, 5).ack(delivery(1, 1), AckResult::Acked, 6);
        assert_eq!(check(&swapped.end(), 0).len(), 2);
        let again = begun().ack(delivery(1, 1), AckResult::Acked, 4);
        let again = second(again, 5).receive(value(1, 1), delivery(1, 2), 1, 6);
        assert_eq!(check(&again.end(), 0).len(), 1, "the first comes back");
    }

    #[test]
    fn delivering_a_groups_items_out_of_order_is_a_violation_even_if_a_send_outcome_is_unknown() {
        let builder = || {
            HistoryBuilder::begin()
                .then(single_item_send_call(GROUPED, value(1, 1)), unknown())
                .send_with_options(GROUPED, 1, 2, 2, 2)
        };
        let fine = second(builder(), 3).ack(delivery(2, 1), AckResult::Acked, 4);
        assert_eq!(check(&fine.end(), 0), Vec::<String>::new());
        let overtaken = second(builder(), 3).receive(value(1, 1), delivery(1, 1), 1, 4);
        assert!(!check(&overtaken.end(), 0).is_empty());
    }
}
