//! Checks the invariant *leases of an item do not overlap*, despite clock faults and leader changes.
//!
//! - Each redelivery has a higher attempt number and a higher revision than the previous delivery.
//! - No two consumers hold the same delivery attempt.
//! - An ack takes effect only for the item's newest delivery attempt.
//! - A lease does not expire early.
//!
//! A nack ends a lease, and an extension moves the lease's expiry. If a nack or extension has an unknown outcome, the
//! check accepts both the old and the new end of the lease. A lease may also end when the consumer closes its stream
//! and opens another.

use std::collections::BTreeMap;

use super::deliveries::{self, Kind, ObservedDelivery, Settlement};
use super::order::told;
use crate::history::{AckResult, History};

/// Timing error that the checks tolerate: leader changes and clock faults may make a lease expire this much too early
/// or too late (`docs/design/replication.md`).
pub const ALLOWANCE_US: u64 = 2_000_000;

/// The leases of one item, and the calls that acked, nacked or extended them.
#[derive(Default)]
struct Item<'a> {
    /// Sorted by attempt number.
    leases: Vec<Lease<'a>>,
    settlements: Vec<Settlement<'a>>,
}

/// One delivery attempt, held by one consumer.
#[derive(Clone, Copy)]
struct Lease<'a> {
    attempt: u32,
    /// The first delivery that a client received with this attempt number. Messages about violations describe it.
    got: ObservedDelivery<'a>,
    since: u64,
    until: u64,
    revision: Option<u64>,
}

pub fn check(history: &History, room: usize) -> Vec<String> {
    let complaints = items(history, room).into_iter().flat_map(|((_, number), item)| {
        let found =
            [item.overlaps(), item.find_calls_accepted_after_redelivery(), item.find_premature_stale_refusals()]
                .concat();
        found.into_iter().map(move |what| format!("item {number}: {what}"))
    });
    complaints.collect()
}

/// Groups a room's deliveries, acks, nacks and extensions by queue and item number.
fn items(history: &History, room: usize) -> BTreeMap<(u16, u64), Item<'_>> {
    let mut items: BTreeMap<(u16, u64), Item<'_>> = BTreeMap::new();
    for got in deliveries::all(history, room) {
        items.entry((got.queue, got.received.delivery.item)).or_default().take(got);
    }
    for settlement in deliveries::settlements(history, room) {
        items.entry((settlement.queue, settlement.delivery.item)).or_default().settlements.push(settlement);
    }
    items.values_mut().for_each(|item| item.leases.sort_by_key(|lease| lease.attempt));
    items
}

/// Returns the shortest time from a lease's expiry to the next delivery of its item, in microseconds. A negative value
/// means that a lease expired early; up to `ALLOWANCE_US` early is not a violation. Returns `None` if no item was
/// redelivered.
pub fn soonest(history: &History, room: usize) -> Option<i64> {
    let items = items(history, room);
    let pairs = items.values().flat_map(|item| item.leases.windows(2).map(move |pair| (item, &pair[0], &pair[1])));
    pairs.map(|(item, earlier, later)| later.until as i64 - item.earliest_possible_lease_end(earlier) as i64).min()
}

impl<'a> Item<'a> {
    /// Adds a delivery. A stream may repeat a delivery that its consumer already holds; the repetition is merged into
    /// the existing lease.
    fn take(&mut self, got: ObservedDelivery<'a>) {
        let attempt = got.attempt();
        let same = self
            .leases
            .iter_mut()
            .find(|lease| lease.attempt == attempt && got.consumer.is_some() && lease.got.consumer == got.consumer);
        match same {
            Some(lease) => {
                lease.since = lease.since.max(got.since);
                lease.until = lease.until.min(got.at);
                lease.revision = lease.revision.or(got.revision);
            }
            None => {
                let ObservedDelivery { since, at: until, revision, .. } = got;
                self.leases.push(Lease { attempt, got, since, until, revision });
            }
        }
    }

    /// Returns the earliest time at which the lease may have ended. The result does not include the tolerance for
    /// timing errors (`ALLOWANCE_US`).
    fn earliest_possible_lease_end(&self, lease: &Lease<'_>) -> u64 {
        let mine = || self.settlements.iter().filter(|settlement| settlement.delivery.attempt == lease.attempt);
        let extended = |settlement: &Settlement<'_>| match settlement.kind {
            Kind::Extend { lease_us } => Some(settlement.operation.invoked.saturating_add(lease_us)),
            _ => None,
        };
        // The last successful lease extension sets the lease's expiry. A consumer waits for each reply before its next
        // call, so the cluster applied the extensions in the order in which the history records them.
        let counted = mine().filter(|settlement| settlement.counted()).filter_map(extended).next_back();
        let mut end = counted.unwrap_or(lease.since.saturating_add(lease.got.lease_us));
        end = end.min(lease.got.next_asked.unwrap_or(u64::MAX));
        for settlement in mine().filter(|settlement| settlement.may_have_taken_effect()) {
            match settlement.kind {
                Kind::Nack { .. } | Kind::Reject => end = end.min(settlement.operation.invoked),
                Kind::Extend { lease_us } if !settlement.counted() => {
                    end = end.min(settlement.operation.invoked.saturating_add(lease_us));
                }
                Kind::Ack | Kind::Extend { .. } => {}
            }
        }
        end
    }

    fn overlaps(&self) -> Vec<String> {
        let mut found = Vec::new();
        for pair in self.leases.windows(2) {
            let [earlier, later] = pair else { continue };
            let (first, second) = (earlier.attempt, later.attempt);
            let words = || (earlier.got.told(), later.got.told());
            if first == second {
                let (earlier, later) = words();
                found.push(format!("attempt {first} was delivered by {earlier} and by {later}"));
            } else if earlier.revision.zip(later.revision).is_some_and(|(earlier, later)| later <= earlier) {
                let (earlier, later) = words();
                found.push(format!("attempt {second} by {later} is not behind attempt {first} by {earlier}"));
            }
            if first != second && later.until.saturating_add(ALLOWANCE_US) < self.earliest_possible_lease_end(earlier) {
                let ms = earlier.got.lease_us / 1_000;
                let (earlier, later) = words();
                found.push(format!("a lease of {ms} ms had {earlier}, and soon {later}"));
            }
        }
        found
    }

    /// Finds acks, nacks and extensions that took effect although the queue had already redelivered the item.
    fn find_calls_accepted_after_redelivery(&self) -> Vec<String> {
        let mut found = Vec::new();
        for settlement in self.settlements.iter().filter(|settlement| settlement.counted()) {
            let Some(revision) = settlement.operation.revision() else { continue };
            let attempt = settlement.delivery.attempt;
            // A lease extension creates no revision; its reply carries the room's current revision. A redelivery that
            // has this same revision therefore happened before the extension.
            let is_extension = matches!(settlement.kind, Kind::Extend { .. });
            let newer = self.leases.iter().find(|newer| {
                let is_before = |made: u64| made < revision || is_extension && made == revision;
                newer.attempt > attempt && newer.revision.is_some_and(is_before)
            });
            if let Some(newer) = newer {
                found.push(format!(
                    "attempt {attempt}: {} counted after attempt {} by {}",
                    told(settlement.operation),
                    newer.attempt,
                    newer.got.told()
                ));
            }
        }
        found
    }

    /// Finds acks, nacks and extensions that the server refused as `Stale` although the delivery's lease had not
    /// expired.
    fn find_premature_stale_refusals(&self) -> Vec<String> {
        let mut found = Vec::new();
        for settlement in self.settlements.iter().filter(|settlement| settlement.result == Some(AckResult::Stale)) {
            let attempt = settlement.delivery.attempt;
            let Some(lease) = self.leases.iter().find(|lease| lease.attempt == attempt) else { continue };
            let asked_until = settlement.operation.answered.unwrap_or(u64::MAX);
            if asked_until.saturating_add(ALLOWANCE_US) < self.earliest_possible_lease_end(lease) {
                let ms = lease.got.lease_us / 1_000;
                let (delivery, late) = (lease.got.told(), told(settlement.operation));
                found.push(format!("attempt {attempt}: a lease of {ms} ms had {delivery}, and {late}"));
            }
        }
        found
    }
}

#[cfg(test)]
mod tests {
    use super::super::builder::{HistoryBuilder, delivery, extend, nack, refused, unknown, value};
    use super::*;

    /// Returns a history with one item under a 5 s lease.
    fn held() -> HistoryBuilder {
        HistoryBuilder::begin().send(1, 1, 1, 1).receive(value(1, 1), delivery(1, 1), 1, 2)
    }

    fn again(builder: HistoryBuilder, attempt: u32, revision: u64) -> HistoryBuilder {
        builder.receive(value(1, 1), delivery(1, attempt), 1, revision)
    }

    #[test]
    fn consecutive_leases_are_valid() {
        let builder = again(held().wait_ms(5_100), 2, 4).ack(delivery(1, 1), AckResult::Stale, 5);
        let builder = builder.ack(delivery(1, 2), AckResult::Acked, 6);
        assert_eq!(check(&builder.end(), 0), Vec::<String>::new());
    }

    #[test]
    fn overlapping_leases_are_a_violation() {
        assert_eq!(check(&again(held().wait_ms(6_000), 1, 4).end(), 0).len(), 1, "the same attempt");
        assert_eq!(check(&again(held().wait_ms(6_000), 2, 2).end(), 0).len(), 1, "no later revision");
        assert_eq!(check(&again(held(), 2, 4).end(), 0).len(), 1, "before the first lease can have ended");
    }

    #[test]
    fn successful_ack_of_a_superseded_delivery_is_a_violation() {
        let builder = again(held().wait_ms(6_000), 2, 4).ack(delivery(1, 1), AckResult::Acked, 5);
        assert_eq!(check(&builder.end(), 0).len(), 1);
    }

    #[test]
    fn lease_that_expires_early_is_a_violation() {
        let stale = || held().ack(delivery(1, 1), AckResult::Stale, 3);
        assert_eq!(check(&stale().end(), 0).len(), 1);
        assert!(check(&held().wait_ms(4_000).ack(delivery(1, 1), AckResult::Stale, 3).end(), 0).is_empty());
    }

    /// Adds a delivery through a newly opened stream of consumer 7.
    fn with_stream_delivery(builder: HistoryBuilder, attempt: u32, revision: Option<u64>) -> HistoryBuilder {
        builder.handed(7, value(1, 1), delivery(1, attempt), 1, revision)
    }

    #[test]
    fn shortest_gap_from_lease_expiry_to_redelivery_is_reported() {
        assert_eq!(soonest(&held().end(), 0), None);
        // The lease lasts 5 s and the test waits 6 s, so the redelivery comes about 1 s after the expiry.
        // `HistoryBuilder` advances its clock by 1 ms for each request and each reply, which adds 3 ms.
        assert_eq!(soonest(&again(held().wait_ms(6_000), 2, 4).end(), 0), Some(1_003_000));
        assert_eq!(soonest(&again(held().wait_ms(4_000), 2, 4).end(), 0), Some(-997_000));
    }

    #[test]
    fn nacked_item_may_be_redelivered_immediately() {
        let nacked = || held().nack(delivery(1, 1), None, AckResult::Acked, 3);
        assert_eq!(check(&again(nacked(), 2, 4).end(), 0), Vec::<String>::new());
        let unheard = held().then(nack(delivery(1, 1), None), unknown());
        assert_eq!(check(&again(unheard, 2, 4).end(), 0), Vec::<String>::new());
        // A stale or refused nack does not end the lease, so an immediate redelivery is a violation.
        let stale = held().wait_ms(100).nack(delivery(1, 1), None, AckResult::Stale, 3);
        assert_eq!(check(&again(stale, 2, 4).end(), 0).len(), 2);
        let refused = held().then(nack(delivery(1, 1), None), refused("OVERLOADED"));
        assert_eq!(check(&again(refused, 2, 4).end(), 0).len(), 1);
        let after = again(nacked(), 2, 4).nack(delivery(1, 1), None, AckResult::Acked, 5);
        assert_eq!(check(&after.end(), 0).len(), 1, "nacked by a consumer that does not hold it");
    }

    #[test]
    fn extended_lease_expires_at_its_new_deadline() {
        let extended = |ms| held().wait_ms(3_000).extend(delivery(1, 1), ms, AckResult::Acked, 2);
        assert_eq!(check(&again(extended(5_000).wait_ms(5_000), 2, 4).end(), 0), Vec::<String>::new());
        assert_eq!(check(&again(extended(5_000).wait_ms(2_500), 2, 4).end(), 0).len(), 1, "as if not extended");
        assert_eq!(check(&again(extended(60_000).wait_ms(9_000), 2, 4).end(), 0).len(), 1);
        let unheard = held().wait_ms(3_000).then(extend(delivery(1, 1), 60_000), unknown()).wait_ms(2_500);
        assert_eq!(check(&again(unheard, 2, 4).end(), 0), Vec::<String>::new());
        let shorter = held().extend(delivery(1, 1), 1_000, AckResult::Acked, 2).wait_ms(1_000);
        assert_eq!(check(&again(shorter, 2, 4).end(), 0), Vec::<String>::new());
        let acked = extended(5_000).wait_ms(4_000).ack(delivery(1, 1), AckResult::Acked, 4);
        assert_eq!(check(&acked.end(), 0), Vec::<String>::new());
        let lost = extended(9_000).wait_ms(3_000).ack(delivery(1, 1), AckResult::Stale, 4);
        assert_eq!(check(&lost.end(), 0).len(), 1);
        let late = again(held().wait_ms(6_000), 2, 4).extend(delivery(1, 1), 5_000, AckResult::Acked, 4);
        assert_eq!(check(&late.end(), 0).len(), 2, "extended by who does not hold it");
    }

    #[test]
    fn stream_may_repeat_a_delivery_only_to_the_consumer_holding_it() {
        let sent = || HistoryBuilder::begin().send(1, 1, 1, 1);
        let twice = with_stream_delivery(with_stream_delivery(sent(), 1, Some(2)), 1, None);
        assert_eq!(check(&twice.end(), 0), Vec::<String>::new());
        let other = with_stream_delivery(sent(), 1, Some(2)).handed(8, value(1, 1), delivery(1, 1), 1, None);
        assert_eq!(check(&other.end(), 0).len(), 1);
        assert_eq!(check(&again(with_stream_delivery(sent(), 1, Some(2)), 1, 3).end(), 0).len(), 1);
        // The consumer opens its stream at the start. A send 10 s later gets revision 5, and the lease of item 1 gets
        // revision 6. The lease therefore began after that send, not when the stream opened, and cannot have expired
        // yet. An immediate redelivery is a violation.
        let late = HistoryBuilder::begin().send(1, 1, 1, 1).wait_ms(10_000).send(1, 2, 2, 5);
        let soon = again(late.add_stream_delivery(1, 7, value(1, 1), delivery(1, 1), 1, Some(6)), 2, 7);
        assert_eq!(check(&soon.end(), 0).len(), 1);
    }

    #[test]
    fn early_redelivery_is_valid_if_the_consumer_has_opened_another_stream() {
        let sent = HistoryBuilder::begin().send(1, 1, 1, 1);
        let mut history = again(with_stream_delivery(sent, 1, Some(2)), 2, 4).end();
        assert_eq!(check(&history, 0).len(), 1);
        let consumption = &mut history.consumptions[0];
        consumption.streams.push(consumption.handed[0].at + 1);
        assert_eq!(check(&history, 0), Vec::<String>::new());
    }
}
