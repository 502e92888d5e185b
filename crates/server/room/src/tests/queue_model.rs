//! Compares queues with a simple model. Checks that no item is lost, no finished item is redelivered, attempt numbers
//! only grow, an item has at most one lease, and waiting consumers are woken when an item is available.

mod plain;

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use conclave_types::Sequence;
use proptest::prelude::*;
use proptest::sample::{Index, select};

use super::audit::audit;
use super::harness::*;
use crate::codec::Record;
use crate::keys::{Keys, QueueNumber};
use crate::operation::LeaseItems;
use crate::queue::{AckedBlock, QueueHeader, ack_block_number_of_item};
use crate::read::{self, ItemStatus, ItemView};
use crate::{
    ConsumerStreamEvent, EarliestDelivery, Effect, ItemOptions, Operation, Outcome, Overflow, QueueState, Receiver,
    SettingsPatch, TableReads,
};

use plain::{Model, Receive, STREAM, Settlement};

/// Names of the queues in the test. `graves` can be configured as the dead-letter queue of the other queues.
const QUEUES: [&str; 4] = ["graves", "jobs", "other", "jobs.dead"];
const CONSUMERS: [&str; 2] = ["a", "b"];
const EVENTS: [ConsumerStreamEvent; 4] = [
    ConsumerStreamEvent::Disconnected,
    ConsumerStreamEvent::Disconnected,
    ConsumerStreamEvent::Started,
    ConsumerStreamEvent::Resumed,
];

#[derive(Debug, Clone)]
enum Step {
    Send(Vec<ItemOptions>),
    Lease(Receive),
    /// Acks, nacks or extends randomly picked deliveries, which may be in flight or already finished. If `forged` is
    /// set, the command also includes that delivery id, which the queue never issued.
    Settle {
        how: Settlement,
        picks: Vec<(bool, Index)>,
        forged: Option<(u64, u32)>,
    },
    /// Tells the queue that the client of a streaming consumer started, resumed or disconnected.
    ConsumerStreamEvent(&'static str, ConsumerStreamEvent),
    Cancel(Vec<u64>),
    Move {
        to: Option<&'static str>,
        most: u32,
    },
    Purge(u32),
    Delete,
    Configure {
        is_new: bool,
        patch: SettingsPatch,
    },
    Wait(u64),
    /// Picks one of the future deadlines, such as the end of a lease or delay. Waits until the given number of
    /// milliseconds after that deadline.
    WaitForEnd(Index, u64),
    Advance(u32),
}

/// Kind of scenario that a random test run generates.
#[derive(Debug, Clone, Copy, PartialEq)]
enum Scenario {
    /// Runs on one queue, to test delivery order, leases, delays, expiry, deduplication and limits.
    One,
    /// Runs on several queues, to test item groups, dead letters and moves between queues.
    Many,
}

fn options(scenario: Scenario) -> impl Strategy<Value = ItemOptions> {
    let not_before = prop_oneof![
        6 => Just(EarliestDelivery::Now),
        1 => (0..400u64).prop_map(EarliestDelivery::After),
        1 => (0..2_000u64).prop_map(|ms| EarliestDelivery::At(conclave_types::Timestamp(START + ms))),
    ];
    let priority = prop_oneof![2 => Just(0u8), 1 => Just(4), 1 => Just(9)];
    let ttl_ms = prop::option::weighted(0.2, 1..600u64);
    let group = match scenario {
        Scenario::One => Just(None).boxed(),
        Scenario::Many => prop::option::weighted(0.7, select(vec!["g", "h", ""]).prop_map(Bytes::from)).boxed(),
    };
    let message_id = prop::option::weighted(0.2, select(vec!["m", "n", "o"]).prop_map(Bytes::from));
    (priority, not_before, ttl_ms, group, message_id).prop_map(|(priority, not_before, ttl_ms, group, message_id)| {
        ItemOptions {
            keep_result_ms: None,
            files: Vec::new(),
            priority,
            // Never delay an item that belongs to a group. The delay would block all later items of the group.
            not_before: if group.is_some() { EarliestDelivery::Now } else { not_before },
            ttl_ms,
            group,
            message_id,
        }
    })
}

fn receive() -> impl Strategy<Value = Receive> {
    let bound = || prop_oneof![3 => Just(0u32), 1 => 1..4u32];
    let numbers = (0..6u32, 1..400u64, 1..=STREAM, bound());
    (numbers, select(&CONSUMERS[..]), any::<bool>(), prop::bool::weighted(0.1)).prop_map(
        |((most, lease_ms, receiver, window), consumer, again, take)| Receive {
            most,
            lease_ms,
            consumer: consumer.to_owned(),
            receiver,
            again,
            take,
            window,
        },
    )
}

fn patch() -> impl Strategy<Value = SettingsPatch> {
    let none = SettingsPatch::default;
    let state = select(vec![QueueState::Active, QueueState::Active, QueueState::Paused, QueueState::Closed]);
    let graves = select(vec![None, Some("graves"), Some("jobs"), Some("other")]);
    prop_oneof![
        1 => state.prop_map(move |state| SettingsPatch { state: Some(state), ..none() }),
        1 => (0..4u32).prop_map(move |most| SettingsPatch { max_attempts: Some(most), ..none() }),
        1 => (0..80u64, 0..300u64).prop_map(move |(wait, most)| SettingsPatch {
            backoff_ms: Some(wait),
            max_backoff_ms: Some(most.max(wait)),
            ..none()
        }),
        1 => (1..12u64, any::<bool>()).prop_map(move |(most, drops)| SettingsPatch {
            max_items: Some(most),
            overflow: Some(if drops { Overflow::DropOldest } else { Overflow::Reject }),
            ..none()
        }),
        // Change the limits on in-flight deliveries more often than other settings. A run tests the wake-up of a
        // blocked consumer only if it changes the consumer's limit twice: first down, later up.
        5 => (1..8u32, 0..4u32).prop_map(move |(all, one)| SettingsPatch {
            max_in_flight: Some(all),
            max_in_flight_per_consumer: Some(one),
            ..none()
        }),
        1 => prop_oneof![Just(0), 1..500u64]
            .prop_map(move |window| SettingsPatch { deduplication_window_ms: Some(window), ..none() }),
        1 => prop::option::of(50..900u64)
            .prop_map(move |retention| SettingsPatch { retention_ms: Some(retention), ..none() }),
        1 => graves.prop_map(move |graves| SettingsPatch {
            dead_letter_queue: Some(graves.map(|name| name.parse().unwrap())),
            ..none()
        }),
        1 => Just(none()),
    ]
}

fn step(scenario: Scenario) -> impl Strategy<Value = Step> {
    // Returns how often to generate a kind of step: `one` in the scenario with one queue, `many` in the scenario with
    // several queues.
    let weight = |one, many| if scenario == Scenario::One { one } else { many };
    let how = prop_oneof![
        weight(4, 3) => Just(Settlement::Ack),
        3 => prop::option::weighted(0.4, 0..200u64).prop_map(Settlement::Nack),
        1 => prop::option::weighted(0.4, 0..200u64).prop_map(Settlement::Release),
        weight(1, 4) => Just(Settlement::Reject),
        2 => (1..400u64).prop_map(Settlement::Extend),
    ];
    let picks = prop::collection::vec((prop::bool::weighted(0.8), any::<Index>()), 1..5);
    let forged = prop::option::weighted(0.1, (0..12u64, 0..4u32));
    let to = prop::option::weighted(0.5, select(&QUEUES[..]));
    prop_oneof![
        6 => prop::collection::vec(options(scenario), 1..5).prop_map(Step::Send),
        7 => receive().prop_map(Step::Lease),
        7 => (how, picks, forged).prop_map(|(how, picks, forged)| Step::Settle { how, picks, forged }),
        2 => (select(&CONSUMERS[..]), select(&EVENTS[..]))
            .prop_map(|(consumer, event)| Step::ConsumerStreamEvent(consumer, event)),
        1 => prop::collection::vec(1..20u64, 1..4).prop_map(Step::Cancel),
        weight(1, 3) => (to, 1..5u32).prop_map(|(to, most)| Step::Move { to, most }),
        1 => (1..6u32).prop_map(Step::Purge),
        1 => Just(Step::Delete),
        2 => (prop::bool::weighted(0.1), patch()).prop_map(|(is_new, patch)| Step::Configure { is_new, patch }),
        4 => prop_oneof![9 => 0..300u64, 1 => Just(11 * MINUTE)].prop_map(Step::Wait),
        1 => (any::<Index>(), 0..2u64).prop_map(|(index, more)| Step::WaitForEnd(index, more)),
        4 => (1..8u32).prop_map(Step::Advance),
    ]
}

fn steps(scenario: Scenario) -> impl Strategy<Value = Vec<(&'static str, Step)>> {
    let queue = match scenario {
        Scenario::One => Just("jobs").boxed(),
        Scenario::Many => prop_oneof![5 => Just("jobs"), 3 => Just("other"), 3 => select(&QUEUES[..])].boxed(),
    };
    prop::collection::vec((queue, step(scenario)), 1..60)
}

/// A shard and its model, to which the same steps are applied.
struct ShardAndModel {
    shard: Shard,
    plain: Model,
    /// All deliveries that were ever issued, by queue.
    issued: BTreeMap<String, Vec<(u64, u32)>>,
    /// Number of unique item bodies that the test has generated. The field `items` counts only those that a queue
    /// accepted.
    bodies: usize,
    items: usize,
}

type Seen = BTreeMap<String, BTreeMap<u64, ItemView>>;

impl ShardAndModel {
    fn new() -> Self {
        let shard = Shard::with_room();
        let revision = shard.revision();
        let plain = Model { now: shard.now, revision, ..Model::default() };
        ShardAndModel { shard, plain, issued: BTreeMap::new(), bodies: 0, items: 0 }
    }

    /// Reads every item of every queue from the shard, with its state.
    fn look(&self) -> Seen {
        let tables = &self.shard.tables;
        let mut seen = Seen::new();
        for queue in read::list_queues(tables, SHARD, ROOM, None, 99).unwrap() {
            let items = seen.entry(queue.name.to_string()).or_default();
            for place in [ItemStatus::Ready, ItemStatus::InFlight, ItemStatus::Delayed, ItemStatus::Grouped] {
                for view in self.page(queue.name.as_str(), place, None, 999).0 {
                    assert!(items.insert(view.number, view).is_none());
                }
            }
        }
        seen
    }

    fn page(
        &self,
        name: &str,
        place: ItemStatus,
        after: Option<&[u8]>,
        limit: usize,
    ) -> (Vec<ItemView>, Option<Vec<u8>>) {
        let (tables, name) = (&self.shard.tables, name.parse().unwrap());
        read::items(tables, SHARD, ROOM, &name, place, after, (limit, usize::MAX)).unwrap().unwrap()
    }

    /// Returns the numbers of the ready items, read in small pages.
    fn ready(&self, name: &str) -> Vec<u64> {
        let (mut ready, mut after) = (Vec::new(), None);
        loop {
            let (some, position) = self.page(name, ItemStatus::Ready, after.as_deref(), 2);
            ready.extend(some.iter().map(|view| view.number));
            match position {
                Some(position) => after = Some(position),
                None => return ready,
            }
        }
    }

    /// Asserts that the shard and the model are in the same state.
    fn compare(&self) {
        let seen = self.look();
        assert!(seen.keys().eq(self.plain.queues.keys()), "{:?}", seen.keys());
        for (name, queue) in &self.plain.queues {
            assert!(seen[name].keys().eq(queue.items.keys()), "{name}: {:?} and {:?}", seen[name], queue.items);
            queue.items.iter().for_each(|(number, item)| item.check(*number, &seen[name][number]));
            assert_eq!(self.ready(name), queue.order(), "{name}: the order of delivery");
            let view = self.shard.view(name);
            assert_eq!((view.totals, &view.settings), (queue.totals, &queue.settings), "{name}");
        }
        assert_eq!(self.shard.revision(), self.plain.revision);
        audit(&self.shard.tables);
    }

    /// Returns the (queue, consumer) pairs that could receive an item now.
    fn receivers(&self) -> BTreeSet<(String, String)> {
        let all = self.plain.queues.iter().flat_map(|(name, queue)| CONSUMERS.map(|consumer| (name, queue, consumer)));
        all.filter(|(_, queue, consumer)| queue.may_receive(consumer))
            .map(|(name, _, consumer)| (name.clone(), consumer.to_owned()))
            .collect()
    }

    /// Runs a step on the shard and the model. Checks that the step wakes every consumer that can receive an item now
    /// but could not before. A consumer that held its maximum number of leases needs an effect of its own: one
    /// reporting that the consumer is below the maximum again, or that the maximum was raised. For any other consumer,
    /// the queue's `QueueReady` effect is enough.
    fn run(&mut self, name: &str, step: Step) {
        let (before, queues) = (self.receivers(), self.plain.queues.clone());
        let effects = self.apply_step_to_shard_and_model(name, step);
        self.compare();
        let (told, all_told) = (freed(effects.clone()), queues_with_raised_consumer_limit(&effects));
        let woken = wakes(effects);
        for (queue, consumer) in self.receivers().difference(&before) {
            let hears = match queues.get(queue).is_some_and(|queue| queue.is_full(consumer)) {
                true => told.contains(&(queue.clone(), consumer.clone())) || all_told.contains(queue),
                false => woken.contains(queue),
            };
            assert!(hears, "{consumer} waits for {queue}, which has something");
        }
    }

    fn apply_step_to_shard_and_model(&mut self, name: &str, step: Step) -> Vec<Effect> {
        match step {
            Step::Wait(ms) => {
                self.shard.wait(ms);
                self.plain.now = self.shard.now;
                Vec::new()
            }
            Step::WaitForEnd(index, more) => {
                let ends = self.plain.queues.get(name).map(|queue| queue.ends(self.plain.now)).unwrap_or_default();
                let wait = if ends.is_empty() { 0 } else { index.get(&ends) + more - self.plain.now };
                self.apply_step_to_shard_and_model(name, Step::Wait(wait))
            }
            Step::Advance(limit) => self.advance(limit).0,
            Step::Send(options) => {
                let bodies: Vec<String> = options.iter().map(|_| self.next_unique_item_body()).collect();
                let items: Vec<_> = bodies.iter().map(String::as_str).zip(options).collect();
                let plain = items.iter().map(|(body, options)| (Bytes::from(body.to_string()), options.clone()));
                let expected = self.plain.send(name, &plain.collect::<Vec<_>>());
                if let Outcome::Sent { duplicates, .. } = &expected {
                    self.items += items.len() - duplicates.len();
                }
                self.expect(on(name, send_with_options_per_item(&items)), expected)
            }
            Step::Lease(receive) => self.lease(name, &receive),
            Step::Settle { how, picks, forged } => self.settle(name, &how, &picks, forged),
            Step::ConsumerStreamEvent(consumer, event) => {
                let expected = self.plain.record_stream_event(name, consumer, event);
                self.expect(on(name, stream_event(consumer, event)), expected)
            }
            Step::Cancel(items) => {
                let expected = self.plain.cancel(name, &items);
                self.expect(on(name, cancel(&items)), expected)
            }
            Step::Move { to, most } => {
                let expected = self.plain.move_ready_items(name, to, most);
                self.expect(on(name, move_items(to, most)), expected)
            }
            Step::Purge(most) => {
                let mut applied = self.shard.entry(vec![on(name, purge(most)).into()]);
                let seen = self.look();
                let expected = self.plain.purge(name, most, seen.get(name).unwrap_or(&BTreeMap::new()));
                assert_eq!(applied.outcomes.remove(0), expected);
                applied.effects
            }
            Step::Delete => {
                let expected = self.plain.delete(name);
                self.expect(on(name, delete_queue()), expected)
            }
            Step::Configure { is_new, patch } => {
                let expected = self.plain.configure(name, is_new, patch.clone());
                self.expect(on(name, if is_new { make(patch) } else { configure(patch) }), expected)
            }
        }
    }

    fn next_unique_item_body(&mut self) -> String {
        self.bodies += 1;
        format!("item {}", self.bodies)
    }

    fn expect(&mut self, operation: Operation, expected: Outcome) -> Vec<Effect> {
        let mut applied = self.shard.entry(vec![operation.clone().into()]);
        assert_eq!(applied.outcomes.remove(0), expected, "{operation:?}");
        applied.effects
    }

    fn lease(&mut self, name: &str, receive: &Receive) -> Vec<Effect> {
        let Receive { most, lease_ms, receiver, again, .. } = *receive;
        let receiver = match receiver {
            STREAM => Receiver::Consumer { participant: "ann".parse().unwrap() },
            call => Receiver::Session { session: SESSION, sequence: Sequence(call) },
        };
        let mut operation = on(name, lease_command_for_receiver(most, receiver, again, lease_ms));
        if let Operation::LeaseItems(LeaseItems { consumer, take, window, .. }) = &mut operation {
            (*consumer, *take, *window) = (receive.consumer.clone(), receive.take, receive.window);
        }
        let done: BTreeSet<Bytes> = self.plain.item_ends.keys().cloned().collect();
        let expected = self.plain.lease(name, receive);
        let applied = self.shard.entry(vec![operation.into()]);
        let deliveries = leased(applied.outcomes[0].clone());
        assert_eq!(ids(&deliveries), expected);
        for delivery in &deliveries {
            assert!(!done.contains(&delivery.item), "{delivery:?} was done with before");
        }
        self.issued.entry(name.to_owned()).or_default().extend(expected);
        applied.effects
    }

    fn settle(
        &mut self,
        name: &str,
        how: &Settlement,
        picks: &[(bool, Index)],
        forged: Option<(u64, u32)>,
    ) -> Vec<Effect> {
        let out = self.plain.queues.get(name).map(|queue| queue.deliveries()).unwrap_or_default();
        let ever = self.issued.get(name).cloned().unwrap_or_default();
        let pick = |(is_out, index): &(bool, Index)| {
            let from = if *is_out { &out } else { &ever };
            (!from.is_empty()).then(|| *index.get(from))
        };
        let of: Vec<_> = picks.iter().filter_map(pick).chain(forged).collect();
        let expected = self.plain.settle(name, &deliveries(&of), how);
        let operation = match how {
            Settlement::Ack => ack(&of),
            Settlement::Nack(delay) => nack(&of, *delay),
            Settlement::Release(delay) => release(&of, *delay),
            Settlement::Reject => reject(&of),
            Settlement::Extend(ms) => extend(&of, *ms),
        };
        self.expect(on(name, operation), expected)
    }

    /// Applies one `Advance` command, which runs the timers that are due. Returns the command's effects, and true if no
    /// due timer remains.
    fn advance(&mut self, limit: u32) -> (Vec<Effect>, bool) {
        let applied = self.shard.entry(vec![advance(limit).into()]);
        let is_done = applied.outcomes == [Outcome::Advanced { more: false }];
        self.plain.follow(&self.look(), is_done);
        let (tables, keys) = (&self.shard.tables, Keys::new(SHARD));
        for name in self.plain.queues.keys().cloned().collect::<Vec<_>>() {
            let number = tables.get(&keys.queue_directory_key(ROOM, &name.parse().unwrap())).unwrap().unwrap();
            let number = QueueNumber::decode(number).unwrap();
            let is_remembered = |item| {
                let block = tables.get(&keys.acked(ROOM, number, ack_block_number_of_item(item))).unwrap();
                block.is_some_and(|block| AckedBlock::decode(block).unwrap().acked_attempt_of_item(item).is_some())
            };
            self.plain.forget_acks_that_shard_forgot(&name, is_remembered);
            let header = tables.get(&keys.queue_header(ROOM, number)).unwrap().unwrap();
            let suspects = QueueHeader::decode(header).unwrap().suspects;
            let suspects: Vec<u64> = suspects.into_iter().map(|suspect| suspect.item).collect();
            assert_eq!(suspects, self.plain.queues[&name].isolated(), "{name}: suspects");
        }
        (applied.effects, is_done)
    }

    fn run_all_due_timers(&mut self) {
        while !self.advance(512).1 {}
        self.compare();
    }

    /// Receives and acks all remaining items. Checks that the queues are then empty and that every item was removed
    /// exactly once.
    fn drain(mut self) {
        // Wait twice: first until all leases expire, then until the redelivery delays of their items have passed.
        for _ in 0..2 {
            self.run("jobs", Step::Wait(20 * MINUTE));
            self.run_all_due_timers();
        }
        let open = SettingsPatch {
            state: Some(QueueState::Active),
            max_in_flight: Some(1_000),
            max_in_flight_per_consumer: Some(0),
            ..SettingsPatch::default()
        };
        for name in self.plain.queues.keys().cloned().collect::<Vec<_>>() {
            self.run(&name, Step::Configure { is_new: false, patch: open.clone() });
            while !self.plain.queues[&name].items.is_empty() {
                let before = self.plain.queues[&name].items.len();
                let consumer = "a".to_owned();
                let receive =
                    Receive { most: 128, lease_ms: 1_000, consumer, receiver: 9, again: false, take: false, window: 0 };
                self.run(&name, Step::Lease(receive));
                let all = self.plain.queues[&name].deliveries();
                let expected = self.plain.settle(&name, &deliveries(&all), &Settlement::Ack);
                self.expect(on(&name, ack(&all)), expected);
                self.compare();
                assert!(self.plain.queues[&name].items.len() < before, "{name} hands out nothing");
            }
        }
        assert_eq!(self.plain.item_ends.len(), self.items, "an item met no end");
        // Check that the queues' remaining records, such as remembered acks and message ids, expire and leave no timer
        // behind.
        self.run("jobs", Step::Wait(20 * MINUTE));
        self.run_all_due_timers();
        assert_eq!(self.shard.next_due(), None);
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(400))]
    #[test]
    fn a_queue_behaves_like_its_model(steps in steps(Scenario::One)) {
        let mut both = ShardAndModel::new();
        steps.into_iter().for_each(|(name, step)| both.run(name, step));
        both.drain();
    }

    #[test]
    fn item_groups_and_dead_letters_behave_like_the_reference_model(steps in steps(Scenario::Many)) {
        let mut both = ShardAndModel::new();
        steps.into_iter().for_each(|(name, step)| both.run(name, step));
        both.drain();
    }
}
