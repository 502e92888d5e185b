//! Models one queue: the states of its items, and the rules that involve no other queue.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use conclave_types::Timestamp;

use crate::read::{ItemStatus, ItemView};
use crate::{DeadLetter, DeliveryResult, Failure, FailureKind, Overflow, QueueSettings, QueueState, QueueTotals};

#[derive(Debug, Clone, PartialEq)]
pub enum Place {
    Ready,
    /// Waiting for an earlier item of the same group.
    WaitingInGroup,
    Delayed(u64),
    Leased {
        deadline: u64,
        /// Duration that the lease was taken for, or last extended to.
        lease_ms: u64,
        consumer: String,
        receiver: u64,
        /// True if the item was suspected of having crashed a consumer when a unary receive call took this lease.
        is_suspect: bool,
        /// Set if the consumer's client has disconnected. Holds the kind of failure to record if this delivery fails.
        lost: Option<FailureKind>,
    },
}

#[derive(Debug, Clone)]
pub struct Item {
    pub body: Bytes,
    pub priority: u8,
    pub group: Option<Bytes>,
    pub expires: Option<u64>,
    pub dead: Option<DeadLetter>,
    pub place: Place,
    pub attempts: u32,
    /// Number of this item's deliveries that do not count as attempts. A delivery does not count if the consumer
    /// returned the item unprocessed, or crashed while holding several items.
    pub released: u32,
    pub send_time: u64,
    pub failures: Vec<Failure>,
}

#[derive(Debug, Clone, Default)]
pub struct Queue {
    pub settings: QueueSettings,
    pub items: BTreeMap<u64, Item>,
    pub last: u64,
    /// For each acknowledged item, by item number: the delivery attempt that was acknowledged, and the time of the
    /// acknowledgement.
    pub acked: BTreeMap<u64, (u32, u64)>,
    /// Items that may have crashed a consumer. Their redelivery is delayed, except to a consumer for which
    /// `may_receive_suspect` is true.
    pub suspects: BTreeSet<u64>,
    /// For each message id that is remembered for deduplication: the number of its item, and the time at which the id
    /// is forgotten.
    pub messages: BTreeMap<Bytes, (u64, u64)>,
    /// Deadlines and durations of expired leases, by consumer. May include consumers that no longer hold a lease.
    pub losses: BTreeMap<String, Vec<(u64, u64)>>,
    pub totals: QueueTotals,
}

impl Item {
    pub fn is_over(&self, now: u64) -> bool {
        self.expires.is_some_and(|expires| expires <= now)
    }

    /// True if the item's last failed delivery failed because its consumer crashed or disconnected.
    pub fn is_suspect(&self) -> bool {
        self.failures
            .last()
            .is_some_and(|last| [FailureKind::ConsumerLost, FailureKind::SharedLoss].contains(&last.kind))
    }

    /// Returns how long an item that is suspected of crashing a consumer is held back, waiting for an idle consumer
    /// that can process it alone.
    pub fn isolation_ms(&self) -> u64 {
        let together = self.failures.iter().filter(|failure| failure.kind == FailureKind::SharedLoss);
        together.fold(10_000, |wait, _| 2 * wait)
    }

    /// Asserts that the shard's view of the item matches the model.
    pub fn check(&self, number: u64, view: &ItemView) {
        let (mut due, mut held) = (None, None);
        let place = match &self.place {
            Place::Ready => ItemStatus::Ready,
            Place::WaitingInGroup => ItemStatus::Grouped,
            Place::Delayed(at) => {
                due = Some(Timestamp(*at));
                ItemStatus::Delayed
            }
            Place::Leased { deadline, consumer, .. } => {
                held = Some((consumer.clone(), Timestamp(*deadline)));
                ItemStatus::InFlight
            }
        };
        assert_eq!((view.number, view.place, view.due, &view.held), (number, place, due, &held));
        assert_eq!((&view.item, view.priority, view.attempts), (&self.body, self.priority, self.attempts));
        assert_eq!(view.uncounted, self.released);
        assert_eq!((&view.group, view.expires, &view.dead), (&self.group, self.expires.map(Timestamp), &self.dead));
    }
}

impl Queue {
    /// Ready items in the order of delivery.
    pub fn order(&self) -> Vec<u64> {
        let ready = self.items.iter().filter(|(_, item)| item.place == Place::Ready);
        let mut order: Vec<_> = ready.map(|(number, item)| (Reverse(item.priority), *number)).collect();
        order.sort();
        order.into_iter().map(|(_, number)| number).collect()
    }

    /// Returns the items that are suspected of crashing a consumer, in delivery order.
    pub fn isolated(&self) -> Vec<u64> {
        let mut order: Vec<u64> = self.suspects.iter().copied().collect();
        order.sort_by_key(|number| (Reverse(self.items[number].priority), *number));
        order
    }

    /// Items in flight, each with its consumer.
    pub fn leased(&self) -> impl Iterator<Item = (&u64, &Item, &str)> {
        self.items.iter().filter_map(|(number, item)| match &item.place {
            Place::Leased { consumer, .. } => Some((number, item, &consumer[..])),
            _ => None,
        })
    }

    pub fn waiting(&self) -> u64 {
        (self.items.len() - self.leased().count()) as u64
    }

    /// Returns the (item, attempt) pairs of the in-flight deliveries.
    pub fn deliveries(&self) -> Vec<(u64, u32)> {
        self.leased().map(|(number, item, _)| (*number, item.attempts)).collect()
    }

    /// Returns all future times at which a lease, a delay, an item or a remembered deduplication id expires.
    pub fn ends(&self, now: u64) -> Vec<u64> {
        let of_place = self.items.values().filter_map(|item| match item.place {
            Place::Leased { deadline, .. } => Some(deadline),
            Place::Delayed(due) => Some(due),
            Place::Ready | Place::WaitingInGroup => None,
        });
        let lives = self.items.values().filter_map(|item| item.expires);
        let all = of_place.chain(lives).chain(self.messages.values().map(|(_, until)| *until));
        all.filter(|end| *end >= now).collect()
    }

    /// Returns the items whose leases have expired, each with the kind of failure to record. Two expired leases of one
    /// consumer count as one crash if their deadlines differ by at most half the duration of the shorter lease.
    pub fn failure_kinds_of_expired_leases(&self, now: u64) -> BTreeMap<u64, FailureKind> {
        let mut ended = BTreeMap::new();
        for (number, item, consumer) in self.leased() {
            let Place::Leased { deadline, lease_ms, is_suspect, lost, .. } = item.place else { continue };
            if deadline >= now {
                continue;
            }
            let others = self.leased().filter(|(other, _, by)| *other != number && *by == consumer);
            let other_leases = others.filter_map(|(_, other, _)| match other.place {
                Place::Leased { deadline, lease_ms, .. } => Some((deadline, lease_ms)),
                _ => None,
            });
            let losses = self.losses.get(consumer).into_iter().flatten().copied();
            let is_close = |(other, other_ms): (u64, u64)| deadline.abs_diff(other) <= lease_ms.min(other_ms) / 2;
            let is_shared = other_leases.chain(losses).any(is_close);
            let kind = match lost {
                Some(kind) => kind,
                None if is_suspect => FailureKind::ConsumerLost,
                None if is_shared => FailureKind::SharedLoss,
                None => FailureKind::LeaseEnded,
            };
            ended.insert(*number, kind);
        }
        ended
    }

    /// Returns the number of items that wait for an earlier item of their group.
    pub fn behind(&self) -> usize {
        self.items.values().filter(|item| item.place == Place::WaitingInGroup).count()
    }

    /// True if this consumer has reached the lease limit per consumer.
    pub fn is_full(&self, consumer: &str) -> bool {
        let bound = self.settings.max_in_flight_per_consumer as usize;
        bound > 0 && self.leased().filter(|(_, _, by)| *by == consumer).count() >= bound
    }

    /// True if this consumer may receive an item that is suspected of having crashed a consumer. A streaming consumer
    /// may receive one only if it holds no lease at all. A unary receive call may receive one only if its consumer
    /// holds no other suspected item.
    pub fn may_receive_suspect(&self, consumer: &str, is_stream: bool) -> bool {
        let is_suspect = |item: &Item| matches!(item.place, Place::Leased { is_suspect: true, .. });
        !self.leased().any(|(_, item, by)| by == consumer && (is_stream || is_suspect(item)))
    }

    /// Forgets the history of expired leases for each consumer that currently holds no lease.
    pub fn forget_expired_leases_of_idle_consumers(&mut self) {
        let holders: BTreeSet<String> = self.leased().map(|(_, _, consumer)| consumer.to_owned()).collect();
        self.losses.retain(|consumer, _| holders.contains(consumer));
    }

    /// True if a receive call by this consumer could get an item.
    pub fn may_receive(&self, consumer: &str) -> bool {
        let suspects = if self.may_receive_suspect(consumer, false) { self.suspects.len() } else { 0 };
        self.settings.state == QueueState::Active
            && self.order().len() + suspects > 0
            && self.leased().count() < self.settings.max_in_flight as usize
            && !self.is_full(consumer)
    }

    /// Returns the expiry time of an item that becomes deliverable at `from` and has the given time to live.
    pub fn expiry_time(&self, from: u64, ttl_ms: Option<u64>) -> Option<u64> {
        ttl_ms.into_iter().chain(self.settings.retention_ms).min().map(|lives| from + lives)
    }

    /// Makes the first item of each item group ready for delivery, if all items of that group are waiting in it.
    pub fn make_first_item_of_each_group_ready(&mut self) {
        let heads = self.items.values().filter(|item| item.place != Place::WaitingInGroup);
        let mut seen: BTreeSet<Bytes> = heads.filter_map(|item| item.group.clone()).collect();
        for item in self.items.values_mut() {
            if let Some(group) = &item.group
                && seen.insert(group.clone())
                && item.place == Place::WaitingInGroup
            {
                item.place = Place::Ready;
            }
        }
    }

    /// Puts an item back in the queue, delayed by `wait` milliseconds. If `wait` is 0, the item becomes ready
    /// immediately, unless it may have crashed its consumer. Such an item is isolated for a limited time, during which
    /// only a consumer for which `may_receive_suspect` is true may receive it.
    pub fn requeue_after_failure(&mut self, number: u64, wait: u64, now: u64) {
        let item = self.items.get_mut(&number).unwrap();
        item.place = match wait {
            0 if item.is_suspect() => {
                self.suspects.insert(number);
                Place::Delayed(now + item.isolation_ms())
            }
            0 => Place::Ready,
            wait => Place::Delayed(now + wait),
        };
    }

    /// Takes the next item that is suspected of crashing a consumer, unless a ready item has a higher priority. Removes
    /// suspected items that have expired.
    pub fn take_next_crash_suspect(&mut self, now: u64, expired: &mut Vec<Bytes>) -> Option<u64> {
        loop {
            let number = *self.isolated().first()?;
            let item = &self.items[&number];
            let most_urgent = self.order().first().map_or(0, |first| self.items[first].priority);
            if most_urgent > item.priority {
                return None;
            }
            if !item.is_over(now) {
                self.suspects.remove(&number);
                return Some(number);
            }
            expired.push(self.remove(number).body);
        }
    }

    pub fn remove(&mut self, number: u64) -> Item {
        self.suspects.remove(&number);
        let item = self.items.remove(&number).unwrap();
        self.make_first_item_of_each_group_ready();
        item
    }

    /// Removes the message id of a removed item from the ids that are remembered for deduplication.
    pub fn forget_message_id(&mut self, number: u64, item: &Item) {
        let known_until = item.send_time + self.settings.deduplication_window_ms;
        self.messages.retain(|_, message| *message != (number, known_until));
    }

    pub fn add(&mut self, item: Item) {
        self.last += 1;
        self.add_as(self.last, item);
    }

    pub fn add_as(&mut self, number: u64, mut item: Item) {
        if item.group.is_some() && self.items.values().any(|other| other.group == item.group) {
            item.place = Place::WaitingInGroup;
        }
        self.totals.sent += 1;
        self.items.insert(number, item);
    }

    /// Drops items so that `more` new items fit, and returns the dropped bodies. Returns `None` if the new items cannot
    /// fit.
    pub fn drop_items_to_make_space(&mut self, more: usize) -> Option<Vec<Bytes>> {
        let too_many = (self.items.len() + more).saturating_sub(self.settings.max_items as usize);
        let mut dropped = Vec::new();
        for _ in 0..too_many {
            let lowest = |of: Vec<u64>| of.into_iter().min_by_key(|number| (self.items[number].priority, *number));
            let victim = lowest(self.order()).or_else(|| lowest(self.isolated()));
            let victim = victim.filter(|_| self.settings.overflow == Overflow::DropOldest)?;
            dropped.push(self.remove(victim).body);
        }
        self.totals.dropped += dropped.len() as u64;
        Some(dropped)
    }

    pub fn backoff(&self, attempts: u32) -> u64 {
        let mut wait = self.settings.backoff_ms;
        for _ in 1..attempts {
            wait = (wait * 2).min(self.settings.max_backoff_ms);
        }
        wait
    }

    pub fn expected_settle_result(&self, now: u64, delivery: (u64, u32)) -> Option<DeliveryResult> {
        let (number, attempt) = delivery;
        if number == 0 || number > self.last || attempt == 0 {
            return None;
        }
        if let Some(item) = self.items.get(&number) {
            return match &item.place {
                _ if attempt > item.attempts => None,
                Place::Leased { deadline, .. } if attempt == item.attempts && now <= *deadline => {
                    Some(DeliveryResult::Done)
                }
                _ => Some(DeliveryResult::Stale),
            };
        }
        match self.acked.get(&number) {
            Some((acked, _)) if attempt > *acked => None,
            Some((acked, _)) if attempt == *acked => Some(DeliveryResult::AlreadyDone),
            _ => Some(DeliveryResult::Stale),
        }
    }
}
