//! Checks the invariant *an item is not delivered before its time*. A send or a nack can specify a delay, and the queue
//! must not deliver the item until the delay has passed.
//!
//! The check allows the same timing error as for leases (`ALLOWANCE_US`), because the cluster measures delays and
//! leases with the same clock.

use std::collections::BTreeMap;

use super::deliveries::{self, Kind};
use super::leases::ALLOWANCE_US;
use super::order::told;
use crate::history::{Call, History, Operation, Value};

pub fn check(history: &History, room: usize) -> Vec<String> {
    let sent = delayed(history, room);
    let mut nacked: BTreeMap<(u16, u64), Vec<Wait<'_>>> = BTreeMap::new();
    for settlement in deliveries::settlements(history, room).into_iter().filter(|settlement| settlement.counted()) {
        if let Kind::Nack { delay_us: Some(delay) } = settlement.kind {
            let ready = settlement.operation.invoked.saturating_add(delay);
            let waits = nacked.entry((settlement.queue, settlement.delivery.item)).or_default();
            waits.push(Wait { attempt: settlement.delivery.attempt, ready, nack: settlement.operation });
        }
    }
    let mut found = Vec::new();
    for got in deliveries::all(history, room) {
        let (number, is_early) = (got.received.delivery.item, |ready: u64| got.at.saturating_add(ALLOWANCE_US) < ready);
        if let Some((ready, send)) =
            got.received.value.and_then(|value| sent.get(&value)).filter(|(at, _)| is_early(*at))
        {
            let ready = *ready as f64 / 1e6;
            found.push(format!("item {number} by {} before {ready:.3} s, as {} asked", got.told(), told(send)));
        }
        let waits = nacked.get(&(got.queue, number)).into_iter().flatten();
        let early = waits.filter(|wait| wait.attempt < got.attempt() && is_early(wait.ready));
        found.extend(early.map(|wait| {
            let ready = wait.ready as f64 / 1e6;
            format!("item {number} by {} before {ready:.3} s, as {} asked", got.told(), told(wait.nack))
        }));
    }
    found
}

/// A nacked delivery attempt, and the earliest time at which the item may be delivered again.
struct Wait<'a> {
    attempt: u32,
    ready: u64,
    nack: &'a Operation,
}

/// Returns, for each value that the workload sent with options, the earliest time at which its item may be delivered:
/// the send time plus the delay. If a value was sent several times under one message id, any of the sends may have
/// created the item. The first send gives the earliest time, so it is the one that counts.
fn delayed(history: &History, room: usize) -> BTreeMap<Value, (u64, &Operation)> {
    let mut ready: BTreeMap<Value, (u64, &Operation)> = BTreeMap::new();
    for operation in history.of_room(room) {
        let Call::Send { values, options, .. } = &operation.call else { continue };
        for (value, options) in values.iter().zip(options) {
            let at = operation.invoked.saturating_add(options.delay_ms * 1_000);
            // If the value was sent before, keep the time computed from the first send. A resend starts later and has
            // the same delay, so it cannot make the item ready earlier.
            ready.entry(*value).or_insert((at, operation));
        }
    }
    ready
}

#[cfg(test)]
mod tests {
    use super::super::builder::{HistoryBuilder, delivery, nack, refused, single_item_send_call, unknown, value};
    use super::*;
    use crate::history::{AckResult, ItemOptions};

    const LATER: ItemOptions =
        ItemOptions { priority: 0, delay_ms: 6_000, group: None, named: true, again: false, large_bytes: None };

    fn received(builder: HistoryBuilder, attempt: u32) -> Vec<String> {
        check(&builder.receive(value(1, 1), delivery(1, attempt), 1, 9).end(), 0)
    }

    #[test]
    fn delivery_before_the_send_delay_ends_is_a_violation() {
        let sent = || HistoryBuilder::begin().send_with_options(LATER, 1, 1, 1, 1);
        assert!(received(sent().wait_ms(6_000), 1).is_empty());
        assert!(received(sent().wait_ms(4_000), 1).is_empty(), "within the allowance");
        assert_eq!(received(sent().wait_ms(3_000), 1).len(), 1);
        let streamed = sent().wait_ms(3_000).handed(7, value(1, 1), delivery(1, 1), 1, Some(2));
        assert_eq!(check(&streamed.end(), 0).len(), 1);
        let unheard = || HistoryBuilder::begin().then(single_item_send_call(LATER, value(1, 1)), unknown());
        assert_eq!(received(unheard().wait_ms(1_000), 1).len(), 1, "sent or not, it is not ready");
        // The first send has an unknown outcome, and the item is resent 3 s later. The first send may have created the
        // item, so the item's delivery delay may count from the first send instead of the second.
        assert!(received(unheard().wait_ms(3_000).send_with_options(LATER, 1, 1, 1, 1).wait_ms(1_500), 1).is_empty());
    }

    #[test]
    fn delivery_before_the_nack_delay_ends_is_a_violation() {
        let sent = || HistoryBuilder::begin().send(1, 1, 1, 1).receive(value(1, 1), delivery(1, 1), 1, 2);
        let back = |result| sent().nack(delivery(1, 1), Some(6_000), result, 3);
        assert!(received(back(AckResult::Acked).wait_ms(6_000), 2).is_empty());
        assert_eq!(received(back(AckResult::Acked).wait_ms(3_000), 2).len(), 1);
        assert!(received(back(AckResult::Stale).wait_ms(3_000), 2).is_empty(), "it was not heard");
        assert!(received(sent().then(nack(delivery(1, 1), Some(6_000)), unknown()), 2).is_empty());
        assert!(received(sent().then(nack(delivery(1, 1), Some(6_000)), refused("OVERLOADED")), 2).is_empty());
        let at_once = sent().nack(delivery(1, 1), None, AckResult::Acked, 3);
        assert!(received(at_once, 2).is_empty());
    }
}
