//! Checks that the real shard's timers fired on time, and copies their effects, such as expired leases, into the model.

use std::collections::BTreeMap;

use conclave_types::Timestamp;

use super::super::super::harness::MINUTE;
use super::{ItemRemovalReason, Model, Place};
use crate::read::{ItemStatus, ItemView};

/// Maximum time by which a queue's timer may fire after the deadline that it handles.
const SPACING_MS: u64 = 20;

impl Model {
    /// Copies into the model what the shard's timers did to items, such as ending a lease or a delay. Checks that no
    /// timer fired early. If `is_done`, also checks that no timer is overdue.
    pub fn follow(&mut self, seen: &BTreeMap<String, BTreeMap<u64, ItemView>>, is_done: bool) {
        let (now, mut is_seen) = (self.now, false);
        let must = |at: u64| is_done && at + SPACING_MS < now;
        let names: Vec<String> = self.queues.keys().cloned().collect();
        for name in names {
            let numbers: Vec<u64> = self.queues[&name].items.keys().copied().collect();
            let failures = self.queues[&name].failure_kinds_of_expired_leases(now);
            let mut losses = Vec::new();
            for number in numbers {
                let queue = self.queues.get_mut(&name).unwrap();
                let item = queue.items.get_mut(&number).unwrap();
                let place = seen[&name].get(&number).map(|view| view.place);
                let due_now = seen[&name].get(&number).and_then(|view| view.due);
                let is_leased = matches!(item.place, Place::Leased { .. });
                let stays = match (&item.place, place) {
                    (Place::Leased { deadline, .. }, Some(ItemStatus::InFlight)) => !must(*deadline),
                    (Place::Leased { deadline, lease_ms, consumer, .. }, _) => {
                        assert!(*deadline < now, "{name}: item {number} lost its lease too early");
                        losses.push((consumer.clone(), (*deadline, *lease_ms)));
                        let dead = |view: &&ItemView| view.item == item.body && view.dead.is_some();
                        let letter = seen.values().flat_map(BTreeMap::values).find(dead);
                        self.fail(&name, number, failures[&number], None, letter.map(|view| view.number));
                        is_seen = true;
                        continue;
                    }
                    (Place::Delayed(due), Some(ItemStatus::Ready)) => {
                        assert!(*due <= now, "{name}: item {number} is ready too early");
                        let was_isolated = queue.suspects.contains(&number);
                        assert!(was_isolated || !item.is_suspect(), "{name}: item {number} is not isolated");
                        queue.suspects.remove(&number);
                        item.place = Place::Ready;
                        is_seen = true;
                        true
                    }
                    (Place::Delayed(due), Some(ItemStatus::Delayed)) if due_now != Some(Timestamp(*due)) => {
                        let becomes_suspect = item.is_suspect() && !queue.suspects.contains(&number);
                        assert!(*due <= now && becomes_suspect, "{name}: item {number} became a suspect");
                        queue.suspects.insert(number);
                        item.place = Place::Delayed(now + item.isolation_ms());
                        is_seen = true;
                        true
                    }
                    (Place::Delayed(due), Some(_)) => !must(*due),
                    (_, Some(_)) => true,
                    (_, None) => {
                        assert!(item.is_over(now), "{name}: item {number} is lost");
                        let body = queue.remove(number).body;
                        queue.totals.expired += 1;
                        is_seen = true;
                        self.record_item_removal(body, ItemRemovalReason::Expired);
                        continue;
                    }
                };
                assert!(stays, "{name}: item {number} waits for ever");
                assert!(is_leased || !item.expires.is_some_and(must), "{name}: item {number} lives for ever");
            }
            let queue = self.queues.get_mut(&name).unwrap();
            for (consumer, loss) in losses {
                queue.losses.entry(consumer).or_default().push(loss);
            }
        }
        self.next_revision(is_seen);
    }

    /// Removes from the model the acknowledgements that the real shard no longer remembers. Checks that the shard
    /// remembered each of them for at least ten minutes.
    pub fn forget_acks_that_shard_forgot(&mut self, name: &str, is_remembered: impl Fn(u64) -> bool) {
        let (now, queue) = (self.now, self.queues.get_mut(name).unwrap());
        queue.acked.retain(|number, (_, time)| {
            let stays = is_remembered(*number);
            assert!(stays || *time + 10 * MINUTE <= now, "the acknowledgement of {number} is forgotten too early");
            stays
        });
    }
}
