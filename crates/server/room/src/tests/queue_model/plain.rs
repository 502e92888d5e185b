//! A simple reference model of queues. The model keeps each queue's items in memory, and finds an item by scanning from
//! the front.
//!
//! The model predicts everything except the exact millisecond at which a timer fires. Instead, [`Model::follow`]
//! observes what the real shard's timers did, checks that those timers were due, and copies their effects into the
//! model.

mod queue;
mod time;

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use conclave_types::{DeliveryId, Revision, Timestamp};

use crate::read::ItemView;
use crate::{
    CancelResult, ConsumerStreamEvent, DeadLetter, DeadLetterReason, DeliveryResult, EarliestDelivery, Failure,
    FailureKind, ItemOptions, Outcome, QueueSettings, QueueState, Refusal, RetryOrigins, SettingsPatch,
};

pub use queue::{Item, Place, Queue};

/// Value of `Receive::receiver` that stands for a streaming consumer. Every other value stands for a unary receive
/// call.
pub const STREAM: u64 = 4;

/// The way in which an item was finally removed. Each item ends exactly once.
#[derive(Debug, Clone, Copy, PartialEq)]
pub enum ItemRemovalReason {
    Acked,
    Taken,
    Expired,
    Dropped,
    Cancelled,
    Purged,
}

#[derive(Debug, Clone, Default)]
pub struct Model {
    pub queues: BTreeMap<String, Queue>,
    pub item_ends: BTreeMap<Bytes, ItemRemovalReason>,
    pub now: u64,
    pub revision: u64,
    /// The highest item number that any deleted queue has used. A new queue numbers its items after this number.
    pub last_item: u64,
}

#[derive(Debug, Clone)]
pub struct Receive {
    pub most: u32,
    pub lease_ms: u64,
    pub consumer: String,
    pub receiver: u64,
    pub again: bool,
    pub take: bool,
    pub window: u32,
}

#[derive(Debug, Clone)]
pub enum Settlement {
    Ack,
    Nack(Option<u64>),
    Release(Option<u64>),
    Reject,
    Extend(u64),
}

impl Model {
    fn next_revision(&mut self, is_seen: bool) -> Revision {
        self.revision += u64::from(is_seen);
        Revision(self.revision)
    }

    /// Returns a newly created queue.
    fn made(&self) -> Queue {
        Queue { last: self.last_item, ..Queue::default() }
    }

    fn record_item_removal(&mut self, body: Bytes, item_end: ItemRemovalReason) {
        assert_eq!(self.item_ends.insert(body, item_end), None, "an item ends once");
    }

    pub fn send(&mut self, name: &str, items: &[(Bytes, ItemOptions)]) -> Outcome {
        let (now, is_new) = (self.now, !self.queues.contains_key(name));
        let made = self.made();
        let queue = self.queues.entry(name.to_owned()).or_insert(made);
        let QueueSettings { state, deduplication_window_ms: window, .. } = queue.settings.clone();
        if state == QueueState::Closed {
            return Outcome::Refused(Refusal::QueueClosed);
        }
        let (mut duplicates, mut ids) = (Vec::new(), BTreeSet::new());
        for (index, (_, options)) in (0..).zip(items) {
            let Some(id) = options.message_id.as_ref().filter(|_| window > 0) else { continue };
            if queue.messages.get(id).is_some_and(|(_, until)| *until > now) || !ids.insert(id) {
                duplicates.push(index);
            }
        }
        let fresh = items.len() - duplicates.len();
        if fresh == 0 {
            queue.totals.duplicates += duplicates.len() as u64;
            let first_item = queue.messages[items[0].1.message_id.as_ref().unwrap()].0;
            return Outcome::Sent { first_item, revision: Revision(self.revision), duplicates };
        }
        let mut roomy = queue.clone();
        let Some(dropped) = roomy.drop_items_to_make_space(fresh) else { return Outcome::Refused(Refusal::QueueFull) };
        assert!(!is_new || dropped.is_empty());
        *queue = roomy;
        queue.totals.duplicates += duplicates.len() as u64;
        let first_item = queue.last + 1;
        for (index, (body, options)) in (0..).zip(items) {
            if duplicates.contains(&index) {
                continue;
            }
            let due = match options.not_before {
                EarliestDelivery::Now => 0,
                EarliestDelivery::After(ms) => now + ms,
                EarliestDelivery::At(time) => time.0,
            };
            queue.add(Item {
                body: body.clone(),
                priority: options.priority,
                group: options.group.clone(),
                expires: queue.expiry_time(now.max(due), options.ttl_ms),
                dead: None,
                place: if due > now { Place::Delayed(due) } else { Place::Ready },
                attempts: 0,
                released: 0,
                send_time: now,
                failures: Vec::new(),
            });
            if let Some(id) = options.message_id.as_ref().filter(|_| window > 0) {
                queue.messages.insert(id.clone(), (queue.last, now + window));
            }
        }
        dropped.into_iter().for_each(|body| self.record_item_removal(body, ItemRemovalReason::Dropped));
        Outcome::Sent { first_item, revision: self.next_revision(true), duplicates }
    }

    pub fn lease(&mut self, name: &str, receive: &Receive) -> Vec<(u64, u32)> {
        let now = self.now;
        if !self.queues.contains_key(name) {
            self.queues.insert(name.to_owned(), self.made());
            self.revision += 1;
            return Vec::new();
        }
        let queue = self.queues.get_mut(name).unwrap();
        queue.forget_expired_leases_of_idle_consumers();
        let holds = |item: &Item| match &item.place {
            Place::Leased { deadline, receiver, .. } => *receiver == receive.receiver && now <= *deadline,
            _ => false,
        };
        let held = queue.items.iter().filter(|(_, item)| holds(item));
        let held: Vec<_> = held.map(|(number, item)| (*number, item.attempts)).collect();
        if receive.again && receive.receiver != STREAM && !held.is_empty() {
            return held;
        }
        if queue.settings.state != QueueState::Active {
            return Vec::new();
        }
        let by_consumer = queue.leased().filter(|(_, _, by)| *by == receive.consumer).count();
        let is_stream = receive.window > 0;
        let may_receive_suspect = !receive.take && queue.may_receive_suspect(&receive.consumer, is_stream);
        let suspects = if may_receive_suspect { queue.suspects.len() } else { 0 };
        let mut most = (receive.most as usize).min(queue.order().len() + suspects);
        if !receive.take {
            most = most.min((queue.settings.max_in_flight as usize).saturating_sub(queue.leased().count()));
            for bound in [receive.window, queue.settings.max_in_flight_per_consumer] {
                most = if bound == 0 { most } else { most.min((bound as usize).saturating_sub(by_consumer)) };
            }
        }
        let (mut taken, mut expired) = (Vec::new(), Vec::new());
        let suspect = if most > 0 && suspects > 0 { queue.take_next_crash_suspect(now, &mut expired) } else { None };
        let is_suspect = suspect.is_some() && !is_stream;
        most = if suspect.is_some() { 1 } else { most };
        while taken.len() < most
            && let Some(number) = suspect.or_else(|| queue.order().first().copied())
        {
            let item = queue.items.get_mut(&number).unwrap();
            if item.is_over(now) {
                expired.push(queue.remove(number).body);
                continue;
            }
            item.attempts += 1;
            let (deadline, consumer) = (now + receive.lease_ms, receive.consumer.clone());
            let (lease_ms, receiver, lost) = (receive.lease_ms, receive.receiver, None);
            item.place = Place::Leased { deadline, lease_ms, consumer, receiver, is_suspect, lost };
            taken.push((number, item.attempts));
        }
        queue.totals.delivered += taken.len() as u64;
        queue.totals.expired += expired.len() as u64;
        let mut gone = Vec::new();
        if receive.take {
            queue.totals.acked += taken.len() as u64;
            gone.extend(taken.iter().map(|(number, _)| queue.remove(*number).body));
        }
        self.next_revision(!taken.is_empty() || !expired.is_empty());
        expired.into_iter().for_each(|body| self.record_item_removal(body, ItemRemovalReason::Expired));
        gone.into_iter().for_each(|body| self.record_item_removal(body, ItemRemovalReason::Taken));
        taken
    }

    pub fn settle(&mut self, name: &str, deliveries: &[DeliveryId], how: &Settlement) -> Outcome {
        let now = self.now;
        let Some(queue) = self.queues.get_mut(name) else { return Outcome::Refused(Refusal::QueueNotFound) };
        let (mut results, mut current) = (Vec::new(), Vec::new());
        for (index, delivery) in (0..).zip(deliveries) {
            match queue.expected_settle_result(now, (delivery.item, delivery.attempt)) {
                None => return Outcome::Refused(Refusal::DeliveryUnknown { index }),
                Some(DeliveryResult::Done) if current.contains(&delivery.item) => {
                    results.push(DeliveryResult::AlreadyDone);
                }
                Some(result) => {
                    current.extend((result == DeliveryResult::Done).then_some(delivery.item));
                    results.push(result);
                }
            }
        }
        let is_seen = !matches!(how, Settlement::Extend(_)) && !current.is_empty();
        for number in current {
            match how {
                Settlement::Extend(ms) => {
                    let item = self.queues.get_mut(name).unwrap().items.get_mut(&number).unwrap();
                    let Place::Leased { deadline, lease_ms, .. } = &mut item.place else {
                        panic!("the item should be leased")
                    };
                    (*deadline, *lease_ms) = (now + ms, *ms);
                }
                Settlement::Ack => {
                    let queue = self.queues.get_mut(name).unwrap();
                    let item = queue.remove(number);
                    queue.acked.insert(number, (item.attempts, now));
                    queue.totals.acked += 1;
                    self.record_item_removal(item.body, ItemRemovalReason::Acked);
                }
                Settlement::Nack(delay) => self.fail(name, number, FailureKind::Nacked, *delay, None),
                Settlement::Release(delay) => {
                    self.requeue_without_counting_attempt(name, number, delay.unwrap_or_default())
                }
                Settlement::Reject => self.fail(name, number, FailureKind::Rejected, None, None),
            }
        }
        Outcome::Settled { results, revision: self.next_revision(is_seen) }
    }

    /// Records that the client of a streaming consumer started, resumed or disconnected.
    pub fn record_stream_event(&mut self, name: &str, consumer: &str, event: ConsumerStreamEvent) -> Outcome {
        let Some(queue) = self.queues.get_mut(name) else { return Outcome::Refused(Refusal::QueueNotFound) };
        let mut held = Vec::new();
        for (number, item) in &mut queue.items {
            if let Place::Leased { consumer: by, receiver: STREAM, is_suspect, lost, .. } = &mut item.place
                && by == consumer
            {
                held.push((*number, *is_suspect, lost));
            }
        }
        let is_single = held.len() == 1;
        let mut failed = Vec::new();
        for (number, is_suspect, lost) in held {
            let is_cause = is_single || is_suspect;
            let kind = if is_cause { FailureKind::ConsumerLost } else { FailureKind::SharedLoss };
            match event {
                ConsumerStreamEvent::Disconnected => *lost = Some(kind),
                ConsumerStreamEvent::Resumed => *lost = None,
                ConsumerStreamEvent::Started => failed.extend(lost.map(|kind| (number, kind))),
            }
        }
        self.next_revision(!failed.is_empty());
        for (number, kind) in failed {
            self.fail(name, number, kind, None, None);
        }
        Outcome::Advanced { more: false }
    }

    /// Handles a failed delivery of the item `number`. If the item moves to the dead-letter queue and `letter` is set,
    /// the item gets the number `letter` there.
    fn fail(&mut self, name: &str, number: u64, kind: FailureKind, delay: Option<u64>, letter: Option<u64>) {
        let now = self.now;
        let queue = self.queues.get_mut(name).unwrap();
        queue.totals.failed += 1;
        let item = queue.items.get_mut(&number).unwrap();
        let Place::Leased { consumer, .. } = item.place.clone() else { panic!("item {number} is not leased") };
        let shared_losses = item.failures.iter().filter(|failure| failure.kind == FailureKind::SharedLoss).count();
        let kind = if kind == FailureKind::SharedLoss && shared_losses == 8 { FailureKind::ConsumerLost } else { kind };
        item.released += u32::from(kind == FailureKind::SharedLoss);
        let reason = match kind {
            FailureKind::LeaseEnded | FailureKind::ConsumerLost | FailureKind::SharedLoss => "",
            FailureKind::Nacked => "not now",
            FailureKind::Rejected => "no use",
        };
        let (attempt, reason) = (item.attempts, reason.to_owned());
        item.failures.push(Failure { attempt, consumer, time: Timestamp(now), kind, reason });
        item.failures = item.failures.split_off(item.failures.len().saturating_sub(8));
        if item.is_over(now) {
            queue.totals.expired += 1;
            let body = queue.remove(number).body;
            return self.record_item_removal(body, ItemRemovalReason::Expired);
        }
        let own = format!("{name}.dead");
        let graves = queue.settings.dead_letter_queue.as_ref().map_or(own, |graves| graves.to_string());
        let most = queue.settings.max_attempts;
        let tries = attempt - item.released;
        let tried_enough = kind != FailureKind::SharedLoss && most > 0 && tries >= most;
        let dies = kind == FailureKind::Rejected || tried_enough;
        if dies && item.dead.is_none() && graves != name {
            queue.totals.dead += 1;
            let item = queue.remove(number);
            let reason = if kind == FailureKind::Rejected {
                DeadLetterReason::Rejected
            } else {
                DeadLetterReason::TooManyAttempts
            };
            return self.dead_letter(name, number, item, reason, &graves, letter);
        }
        let wait = match kind {
            FailureKind::ConsumerLost => queue.backoff(tries).max(1_000),
            FailureKind::SharedLoss => 0,
            _ => delay.unwrap_or(queue.backoff(tries)),
        };
        queue.requeue_after_failure(number, wait, now);
    }

    /// Requeues an item that its consumer returned unprocessed. The delivery does not count towards the item's limit on
    /// attempts.
    fn requeue_without_counting_attempt(&mut self, name: &str, number: u64, wait: u64) {
        let (now, queue) = (self.now, self.queues.get_mut(name).unwrap());
        let item = queue.items.get_mut(&number).unwrap();
        item.released += 1;
        if item.is_over(now) {
            queue.totals.expired += 1;
            let body = queue.remove(number).body;
            return self.record_item_removal(body, ItemRemovalReason::Expired);
        }
        queue.requeue_after_failure(number, wait, now);
    }

    fn dead_letter(
        &mut self,
        name: &str,
        number: u64,
        item: Item,
        reason: DeadLetterReason,
        graves: &str,
        letter: Option<u64>,
    ) {
        let settings = QueueSettings { max_attempts: 0, ..QueueSettings::default() };
        let made = Queue { settings, ..self.made() };
        let graves = self.queues.entry(graves.to_owned()).or_insert(made);
        let dead = DeadLetter {
            queue: name.parse().unwrap(),
            item: number,
            time: Timestamp(self.now),
            reason,
            attempts: item.attempts,
            group: item.group,
            failures: item.failures,
        };
        let dead = Item {
            group: None,
            expires: graves.expiry_time(self.now, None),
            dead: Some(dead),
            place: Place::Ready,
            attempts: 0,
            released: 0,
            failures: Vec::new(),
            ..item
        };
        graves.totals.sent += 1;
        let number = letter.unwrap_or(graves.last + 1);
        graves.last = graves.last.max(number);
        graves.items.insert(number, dead);
    }

    pub fn cancel(&mut self, name: &str, items: &[u64]) -> Outcome {
        let Some(queue) = self.queues.get_mut(name) else { return Outcome::Refused(Refusal::QueueNotFound) };
        let (mut results, mut bodies) = (Vec::new(), Vec::new());
        for number in items {
            results.push(match queue.items.get(number).map(|item| &item.place) {
                None => CancelResult::Gone,
                Some(Place::Leased { .. }) => CancelResult::InFlight,
                Some(_) => {
                    let item = queue.remove(*number);
                    queue.forget_message_id(*number, &item);
                    bodies.push(item.body);
                    CancelResult::Cancelled
                }
            });
        }
        queue.totals.removed += bodies.len() as u64;
        let revision = self.next_revision(!bodies.is_empty());
        bodies.into_iter().for_each(|body| self.record_item_removal(body, ItemRemovalReason::Cancelled));
        Outcome::ItemsCancelled { results, revision }
    }

    pub fn move_ready_items(&mut self, from: &str, to: Option<&str>, most: u32) -> Outcome {
        if to == Some(from) {
            return Outcome::Refused(Refusal::SameQueue);
        }
        let (mut queues, now) = (self.queues.clone(), self.now);
        let Some(source) = queues.get(from) else { return Outcome::Refused(Refusal::QueueNotFound) };
        let (mut moved, mut dropped, mut refusal) = (0, Vec::new(), None);
        for number in source.order() {
            let item = queues[from].items[&number].clone();
            let origin = item.dead.as_ref().map(|dead| dead.queue.to_string());
            let Some(name) = to.map(str::to_owned).or(origin).filter(|target| target != from) else { continue };
            if moved >= u64::from(most) {
                break;
            }
            let mut target = queues.get(&name).cloned().unwrap_or_else(|| self.made());
            let has_room = target.items.len() < target.settings.max_items as usize;
            let refused = match target.settings.state {
                QueueState::Closed => Some(Refusal::QueueClosed),
                _ if to.is_none() => (!has_room).then_some(Refusal::QueueFull),
                _ => match target.drop_items_to_make_space(1) {
                    Some(gone) => {
                        dropped.extend(gone);
                        None
                    }
                    None => Some(Refusal::QueueFull),
                },
            };
            match refused {
                Some(refused) if to.is_some() => return Outcome::Refused(refused),
                Some(refused) => {
                    refusal.get_or_insert(refused);
                    continue;
                }
                None => moved += 1,
            }
            let kept_to = target.expiry_time(now, None);
            let returning =
                item.dead.as_ref().filter(|dead| dead.queue.as_str() == name).map(|dead| (dead.item, dead.attempts));
            let (group, expires) = match item.dead {
                Some(dead) => (dead.group, kept_to),
                None => (item.group, item.expires.into_iter().chain(kept_to).min()),
            };
            let (place, failures) = (Place::Ready, Vec::new());
            let item = Item { group, expires, dead: None, place, attempts: 0, released: 0, failures, ..item };
            match returning {
                Some((number, attempts)) => target.add_as(number, Item { attempts, released: attempts, ..item }),
                None => target.add(item),
            }
            queues.insert(name, target);
            queues.get_mut(from).unwrap().remove(number);
        }
        if let Some(refusal) = refusal.filter(|_| moved == 0) {
            return Outcome::Refused(refusal);
        }
        let source = queues.get_mut(from).unwrap();
        source.totals.removed += moved;
        let left = (source.order().len() + source.behind()) as u64;
        self.queues = queues;
        dropped.into_iter().for_each(|body| self.record_item_removal(body, ItemRemovalReason::Dropped));
        Outcome::ItemsMoved { moved, left, revision: self.next_revision(moved > 0) }
    }

    /// Follows a purge that the real shard has run: removes the same items from the model, and checks that a purge may
    /// discard those items.
    pub fn purge(&mut self, name: &str, most: u32, seen: &BTreeMap<u64, ItemView>) -> Outcome {
        let Some(queue) = self.queues.get_mut(name) else { return Outcome::Refused(Refusal::QueueNotFound) };
        let gone: Vec<u64> = queue.items.keys().filter(|number| !seen.contains_key(number)).copied().collect();
        let waited = queue.waiting();
        let mut bodies = Vec::new();
        for number in gone {
            let item = queue.remove(number);
            assert!(!matches!(item.place, Place::Leased { .. }), "item {number} is held, and purged");
            queue.forget_message_id(number, &item);
            bodies.push(item.body);
        }
        let purged = bodies.len() as u64;
        assert!(purged <= u64::from(most) && (purged > 0 || waited == 0), "a purge of {purged} among {waited}");
        queue.totals.removed += purged;
        let left = queue.waiting();
        bodies.into_iter().for_each(|body| self.record_item_removal(body, ItemRemovalReason::Purged));
        Outcome::ItemsPurged { purged, left, revision: self.next_revision(purged > 0) }
    }

    pub fn configure(&mut self, name: &str, is_new: bool, patch: SettingsPatch) -> Outcome {
        match (self.queues.contains_key(name), is_new) {
            (true, true) => return Outcome::Refused(Refusal::QueueExists),
            (false, false) => return Outcome::Refused(Refusal::QueueNotFound),
            _ => {}
        }
        if patch.dead_letter_queue.as_ref().is_some_and(|graves| graves.as_ref().is_some_and(|to| to.as_str() == name))
        {
            return Outcome::Refused(Refusal::SameQueue);
        }
        let made = self.made();
        let settings = &mut self.queues.entry(name.to_owned()).or_insert(made).settings;
        // A retry setting that is set to its default is pinned, so that no pool replaces it.
        let (defaults, mut pinned) = (QueueSettings::default(), settings.origins.pinned_names());
        for (setting, is_default) in [
            ("max_attempts", patch.max_attempts.map(|value| value == defaults.max_attempts)),
            ("backoff", patch.backoff_ms.map(|value| value == defaults.backoff_ms)),
            ("max_backoff", patch.max_backoff_ms.map(|value| value == defaults.max_backoff_ms)),
        ] {
            let Some(is_default) = is_default else { continue };
            pinned.retain(|other| other != setting);
            pinned.extend(is_default.then(|| setting.to_owned()));
        }
        settings.origins = RetryOrigins::pinning(&pinned);
        patch.apply(settings);
        Outcome::QueueConfigured { revision: self.next_revision(true) }
    }

    pub fn delete(&mut self, name: &str) -> Outcome {
        match self.queues.get(name) {
            None => return Outcome::Refused(Refusal::QueueNotFound),
            Some(queue) if !queue.items.is_empty() => return Outcome::Refused(Refusal::QueueNotEmpty),
            Some(queue) => self.last_item = self.last_item.max(queue.last),
        }
        self.queues.remove(name);
        Outcome::QueueDeleted { revision: self.next_revision(true) }
    }
}
