//! Checks the invariant *acknowledged items are delivered, and never after their acknowledgement*. Once the server has
//! acknowledged a send, it must deliver each item with its original body and revision. After an item was acked by a
//! consumer or dead-lettered, the server must not deliver it again.
//!
//! The workload drains every queue at the end of the run. An item that is still neither acked nor dead-lettered after
//! the drain has been lost. If the server reports a sent item as a duplicate by message id, the original item must
//! exist.

use std::collections::{BTreeMap, BTreeSet};

use super::deliveries::{self, Kind, ObservedDelivery, Settlement};
use super::order::told;
use crate::history::{AckResult, Answer, Call, History, Operation, Value, numbered};

/// The recorded send, deliveries and acks of one item.
#[derive(Default)]
struct Item<'a> {
    /// The value that the test put into the item, and the revision at which the item was sent. `None` if the server did
    /// not acknowledge the send.
    sent: Option<(Value, u64)>,
    deliveries: Vec<ObservedDelivery<'a>>,
    /// Successful acks of the item's deliveries.
    acked: Vec<Settlement<'a>>,
    nacked: Vec<Settlement<'a>>,
    /// True if an ack of the item has an unknown outcome.
    maybe_acked: bool,
    is_dead: bool,
}

pub fn check(history: &History, room: usize) -> Vec<String> {
    let mut found = Vec::new();
    for (queue, left) in history.endings[room].left_in_queues.iter().enumerate() {
        if *left > 0 {
            found.push(format!("{left} items of queue {queue} could not be taken out when all was healed"));
        }
    }
    let mut items: BTreeMap<(u16, u64), Item<'_>> = BTreeMap::new();
    let mut repeated = Vec::new();
    for operation in history.of_room(room) {
        found.extend(record_sent_items(operation, &mut items, &mut repeated));
    }
    for got in deliveries::all(history, room) {
        items.entry((got.queue, got.received.delivery.item)).or_default().deliveries.push(got);
    }
    for settlement in deliveries::settlements(history, room) {
        items.entry((settlement.queue, settlement.delivery.item)).or_default().settle(settlement);
    }
    for letter in &history.endings[room].dead_letters {
        items.entry((letter.of, letter.item)).or_default().is_dead = true;
    }
    let is_empty: BTreeSet<u16> = emptied(history, room);
    for ((queue, number), item) in &items {
        found
            .extend(item.complaints(is_empty.contains(queue)).into_iter().map(|what| format!("item {number}: {what}")));
    }
    found.extend(find_wrongly_deduplicated_items(history, room, &items, &repeated, &is_empty));
    found
}

fn emptied(history: &History, room: usize) -> BTreeSet<u16> {
    let left = history.endings[room].left_in_queues.iter().zip(0..);
    left.filter(|(left, _)| **left == 0).map(|(_, queue)| queue).collect()
}

/// Records a send's new items in `items`, and the items that the server skipped as duplicates in `repeated`. Returns a
/// violation for each item number that was assigned twice.
fn record_sent_items<'a>(
    operation: &'a Operation,
    items: &mut BTreeMap<(u16, u64), Item<'a>>,
    repeated: &mut Vec<(u16, Value, &'a Operation)>,
) -> Vec<String> {
    let (Call::Send { queue, values, .. }, Some(Answer::Sent { first_item, duplicates })) =
        (&operation.call, operation.answer())
    else {
        return Vec::new();
    };
    let mut found = Vec::new();
    for (value, number) in numbered(values, *first_item, duplicates) {
        let item = items.entry((*queue, number)).or_default();
        if let Some((other, _)) = item.sent.replace((value, operation.revision().unwrap_or_default())) {
            found.push(format!("item {number} is {other} and {value}"));
        }
    }
    let left_out = duplicates.iter().filter_map(|index| values.get(*index as usize));
    repeated.extend(left_out.map(|value| (*queue, *value, operation)));
    found
}

/// Finds items that deduplication lost. The server dropped such an item as a duplicate, but the history shows no
/// original item with the same value.
fn find_wrongly_deduplicated_items(
    history: &History,
    room: usize,
    items: &BTreeMap<(u16, u64), Item<'_>>,
    repeated: &[(u16, Value, &Operation)],
    is_empty: &BTreeSet<u16>,
) -> Vec<String> {
    let sent = items.iter().filter_map(|((queue, _), item)| Some((*queue, item.sent?.0)));
    let delivered = items
        .iter()
        .flat_map(|((queue, _), item)| item.deliveries.iter().filter_map(|got| Some((*queue, got.received.value?))));
    let dead = history.endings[room].dead_letters.iter().filter_map(|letter| Some((letter.of, letter.value?)));
    let known: BTreeSet<(u16, Value)> = sent.chain(delivered).chain(dead).collect();
    let lost =
        repeated.iter().filter(|(queue, value, _)| is_empty.contains(queue) && !known.contains(&(*queue, *value)));
    lost.map(|(_, value, send)| format!("{value} was left out as known by {} and is nowhere", told(send))).collect()
}

impl<'a> Item<'a> {
    fn settle(&mut self, settlement: Settlement<'a>) {
        match (settlement.kind, settlement.result) {
            (Kind::Ack, None) => self.maybe_acked = true,
            (Kind::Ack, Some(AckResult::Acked | AckResult::AlreadyAcked)) => self.acked.push(settlement),
            (Kind::Nack { .. } | Kind::Reject, Some(AckResult::Acked)) => self.nacked.push(settlement),
            _ => {}
        }
    }

    fn complaints(&self, queue_is_empty: bool) -> Vec<String> {
        let mut found = self.find_deliveries_that_differ_from_the_send();
        if queue_is_empty && !self.is_dead && self.deliveries.is_empty() && self.sent.is_some() {
            found.push("acknowledged to its sender and delivered to nobody".to_owned());
        }
        let is_settled = !self.acked.is_empty() || self.maybe_acked || self.is_dead;
        if queue_is_empty && !is_settled && !self.deliveries.is_empty() {
            found.push("gone, and nobody acknowledged it".to_owned());
        }
        let by_us = self.acked.iter().filter(|ack| ack.counted()).count();
        if by_us > 1 {
            found.push(format!("{by_us} acknowledgements were the one that counted"));
        }
        for ack in self.acked.iter().map(|ack| ack.operation) {
            let after = |got: &ObservedDelivery<'_>| Some(got.asked) > ack.answered || got.revision >= ack.revision();
            let later = self.deliveries.iter().filter(|got| after(got));
            found.extend(later.map(|got| format!("{} although {}", got.told(), told(ack))));
            let after = |back: &Operation| Some(back.invoked) > ack.answered || back.revision() >= ack.revision();
            let later = self.nacked.iter().filter(|back| after(back.operation));
            found.extend(later.map(|back| format!("{} although {}", told(back.operation), told(ack))));
        }
        found
    }

    /// Finds deliveries that differ from the acknowledged send, in the item's body or in the revision at which it was
    /// sent.
    fn find_deliveries_that_differ_from_the_send(&self) -> Vec<String> {
        let Some((sent, revision)) = self.sent else { return Vec::new() };
        let mut found = Vec::new();
        for got in &self.deliveries {
            let (attempt, received) = (got.attempt(), got.received);
            if received.value != Some(sent) {
                let what = super::named(received.value);
                found.push(format!("attempt {attempt} is {what}, and {sent} was sent"));
            } else if received.sent_revision != revision {
                let said = received.sent_revision;
                found.push(format!("attempt {attempt} says it was sent at {said}, its sender was told {revision}"));
            }
        }
        found
    }
}

#[cfg(test)]
mod tests {
    use super::super::builder::{HistoryBuilder, delivery, single_item_send_call, unknown, value};
    use super::*;
    use crate::history::{DeadLetterReason, ItemOptions};

    fn sent() -> HistoryBuilder {
        HistoryBuilder::begin().send(1, 1, 1, 1)
    }

    fn delivered() -> HistoryBuilder {
        sent().receive(value(1, 1), delivery(1, 1), 1, 2)
    }

    #[test]
    fn delivered_and_acknowledged_item_is_valid() {
        let acked = delivered().ack(delivery(1, 1), AckResult::Acked, 3).left(0);
        assert_eq!(check(&acked.end(), 0), Vec::<String>::new());
        let again = delivered().receive(value(1, 1), delivery(1, 2), 1, 3).ack(delivery(1, 2), AckResult::Acked, 4);
        assert_eq!(check(&again.left(0).end(), 0), Vec::<String>::new());
        let doubtful = delivered().ack_with_unknown_outcome(delivery(1, 1)).left(0);
        assert_eq!(check(&doubtful.end(), 0), Vec::<String>::new());
    }

    #[test]
    fn lost_item_is_a_violation() {
        assert_eq!(check(&sent().left(0).end(), 0).len(), 1, "never delivered");
        assert_eq!(check(&delivered().left(0).end(), 0).len(), 1, "gone without an acknowledgement");
        assert_eq!(check(&sent().left(1).end(), 0).len(), 1, "stuck");
    }

    #[test]
    fn redelivery_after_an_ack_is_a_violation() {
        let acked = || delivered().ack(delivery(1, 1), AckResult::Acked, 3);
        let back = acked().receive(value(1, 1), delivery(1, 2), 1, 4).left(0);
        assert!(!check(&back.end(), 0).is_empty());
        let twice = acked().ack(delivery(1, 1), AckResult::Acked, 4).left(0);
        assert_eq!(check(&twice.end(), 0).len(), 1);
        let repeated = acked().ack(delivery(1, 1), AckResult::AlreadyAcked, 3).left(0);
        assert_eq!(check(&repeated.end(), 0), Vec::<String>::new());
    }

    #[test]
    fn delivery_that_differs_from_the_send_is_a_violation() {
        let acked = |builder: HistoryBuilder| builder.ack(delivery(1, 1), AckResult::Acked, 3).left(0).end();
        let other = sent().receive(value(2, 2), delivery(1, 1), 1, 2);
        assert_eq!(check(&acked(other), 0).len(), 1);
        let elsewhere = sent().receive(value(1, 1), delivery(1, 1), 7, 8);
        let acked_later = elsewhere.ack(delivery(1, 1), AckResult::Acked, 9).left(0).end();
        assert_eq!(check(&acked_later, 0).len(), 1);
        let numbered_twice = HistoryBuilder::begin().send(1, 1, 1, 1).send(1, 2, 1, 2);
        assert!(!check(&numbered_twice.left(1).end(), 0).is_empty());
    }

    #[test]
    fn lost_items_and_redelivery_after_ack_are_also_detected_on_streams() {
        let handed = |revision| sent().handed(7, value(1, 1), delivery(1, 1), 1, revision);
        assert_eq!(check(&handed(Some(2)).left(0).end(), 0).len(), 1, "gone without an acknowledgement");
        let acked = |builder: HistoryBuilder| builder.ack(delivery(1, 1), AckResult::Acked, 3).left(0);
        assert_eq!(check(&acked(handed(Some(2))).end(), 0), Vec::<String>::new());
        let back = acked(handed(Some(2))).handed(7, value(1, 1), delivery(1, 1), 1, None);
        assert_eq!(check(&back.end(), 0).len(), 1, "a new stream hands out what was acknowledged");
        // A stream that was opened before the ack may repeat the acked delivery, because the server may have resent the
        // delivery before the ack arrived.
        let on_its_way = acked(handed(Some(2))).add_stream_delivery(1, 7, value(1, 1), delivery(1, 1), 1, None);
        assert_eq!(check(&on_its_way.end(), 0), Vec::<String>::new());
    }

    #[test]
    fn dead_lettered_item_does_not_count_as_lost() {
        let dead = |builder: HistoryBuilder| {
            builder.dead(value(1, 1), delivery(1, 2), DeadLetterReason::TooManyAttempts, 3).left(0)
        };
        assert_eq!(check(&dead(delivered()).end(), 0), Vec::<String>::new());
        assert_eq!(check(&dead(sent()).end(), 0), Vec::<String>::new(), "nobody heard of its deliveries");
    }

    #[test]
    fn successful_nack_after_an_ack_is_a_violation() {
        let nacked = || delivered().nack(delivery(1, 1), None, AckResult::Acked, 3);
        let again = nacked().receive(value(1, 1), delivery(1, 2), 1, 4).ack(delivery(1, 2), AckResult::Acked, 5);
        assert_eq!(check(&again.left(0).end(), 0), Vec::<String>::new());
        let both = delivered().ack(delivery(1, 1), AckResult::Acked, 3).nack(delivery(1, 1), None, AckResult::Acked, 4);
        assert_eq!(check(&both.left(0).end(), 0).len(), 1);
        let known = delivered().ack(delivery(1, 1), AckResult::Acked, 3);
        let known = known.nack(delivery(1, 1), None, AckResult::AlreadyAcked, 4);
        assert_eq!(check(&known.left(0).end(), 0), Vec::<String>::new());
        assert_eq!(check(&nacked().left(0).end(), 0).len(), 1, "nacked is not acknowledged");
    }

    #[test]
    fn deduplicated_send_without_an_original_item_is_a_violation() {
        let named = ItemOptions { named: true, ..ItemOptions::default() };
        let doubtful = || {
            HistoryBuilder::begin().then(single_item_send_call(named, value(1, 1)), unknown()).duplicate(
                named,
                value(1, 1),
                1,
                2,
            )
        };
        let there = doubtful().receive(value(1, 1), delivery(1, 1), 1, 3).ack(delivery(1, 1), AckResult::Acked, 4);
        assert_eq!(check(&there.left(0).end(), 0), Vec::<String>::new());
        assert_eq!(check(&doubtful().left(0).end(), 0).len(), 1);
    }
}
