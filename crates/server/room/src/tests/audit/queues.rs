//! Checks that the records and indexes of one queue are consistent with each other.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Debug;

use bytes::Bytes;
use conclave_types::{RoomUid, Timestamp};

use crate::codec::Record;
use crate::keys::{Keys, QueueNumber, QueueTimer, Tag};
use crate::queue::consumer::ConsumerRecord;
use crate::queue::delivery_history::MAX_FAILURES;
use crate::queue::item::{DelayedUntil, ItemGroup, MessageIdRecord};
use crate::queue::pack::{Bodies, Pack};
use crate::queue::suspects::{MAX_SUSPECTS, Suspect};
use crate::queue::{AckedBlock, DeliveryHistory, InFlightRecord, Item, QueueHeader};

/// Maximum time by which a queue's timer may be late for a deadline, such as the end of a lease.
const SPACING_MS: u64 = 20;

#[derive(Default)]
pub(super) struct QueueRecords {
    pub header: Option<QueueHeader>,
    items: BTreeMap<u64, Item>,
    packs: BTreeMap<u64, Pack>,
    bodies: BTreeMap<u64, Bodies>,
    /// Numbers of the items that were never delivered and are stored in packs (records shared by several items).
    fresh: BTreeSet<u64>,
    ready: BTreeMap<u64, (Vec<u8>, DeliveryHistory)>,
    in_flight: BTreeMap<u64, InFlightRecord>,
    delayed: BTreeMap<u64, (Timestamp, DeliveryHistory)>,
    delayed_until: BTreeMap<u64, Timestamp>,
    /// Storage keys of the items that wait for an earlier item of their group, by item number.
    grouped: BTreeMap<u64, Vec<u8>>,
    /// Maps the storage key of each item group to its record.
    groups: BTreeMap<Vec<u8>, ItemGroup>,
    acked: BTreeMap<u64, AckedBlock>,
    consumers: BTreeMap<String, ConsumerRecord>,
    expiries: BTreeMap<u64, Timestamp>,
    /// Records of the message ids that the queue remembers for deduplication, by storage key.
    messages: BTreeMap<Vec<u8>, MessageIdRecord>,
    to_forget: BTreeMap<Vec<u8>, Timestamp>,
}

/// Inserts into the map, and panics if the key is already present.
fn add<K: Ord + Clone + Debug, V>(map: &mut BTreeMap<K, V>, key: K, value: V) {
    assert!(map.insert(key.clone(), value).is_none(), "{key:?} is there twice");
}

impl QueueRecords {
    /// Decodes one stored record of the queue, and keeps it for the audit. Returns `false` if the key's tag shows that
    /// the record is not a queue record.
    pub fn collect_queue_record(
        &mut self,
        keys: &Keys,
        (room, queue): (RoomUid, QueueNumber),
        key: &[u8],
        value: Bytes,
    ) -> bool {
        let (tag, _) = keys.split_room_data_key(key).unwrap();
        let item = || Keys::parse_trailing_number(key).unwrap();
        if tag == Tag::QueueHeader as u8 {
            self.header = Some(QueueHeader::decode(value).unwrap());
        } else if tag == Tag::Item as u8 {
            add(&mut self.items, item(), Item::decode(value).unwrap());
        } else if tag == Tag::Pack as u8 {
            add(&mut self.packs, item(), Pack::decode(value).unwrap());
        } else if tag == Tag::Bodies as u8 {
            add(&mut self.bodies, item(), Bodies::decode(value).unwrap());
        } else if tag == Tag::Ready as u8 {
            add(&mut self.ready, item(), (key.to_vec(), DeliveryHistory::decode(value).unwrap()));
        } else if tag == Tag::InFlightRecord as u8 {
            add(&mut self.in_flight, item(), InFlightRecord::decode(value).unwrap());
        } else if tag == Tag::Delayed as u8 {
            let (due, item) = Keys::parse_time_and_item(key).unwrap();
            add(&mut self.delayed, item, (due, DeliveryHistory::decode(value).unwrap()));
        } else if tag == Tag::DelayedUntil as u8 {
            add(&mut self.delayed_until, item(), DelayedUntil::decode(value).unwrap().0);
        } else if tag == Tag::Grouped as u8 {
            assert_eq!(DeliveryHistory::of_grouped_item(value.clone()).unwrap().encode_for_grouped_item(), value);
            add(&mut self.grouped, item(), key.to_vec());
        } else if tag == Tag::ItemGroup as u8 {
            add(&mut self.groups, key.to_vec(), ItemGroup::decode(value).unwrap());
        } else if tag == Tag::Acked as u8 {
            add(&mut self.acked, item(), AckedBlock::decode(value).unwrap());
        } else if tag == Tag::Consumer as u8 {
            add(
                &mut self.consumers,
                keys.parse_consumer_name_from_key(key).unwrap(),
                ConsumerRecord::decode(value).unwrap(),
            );
        } else if tag == Tag::Expiry as u8 {
            assert!(value.is_empty());
            let (expires, item) = Keys::parse_time_and_item(key).unwrap();
            add(&mut self.expiries, item, expires);
        } else if tag == Tag::MessageIdRecord as u8 {
            add(&mut self.messages, key.to_vec(), MessageIdRecord::decode(value).unwrap());
        } else if tag == Tag::ForgetMessage as u8 {
            assert!(value.is_empty());
            let (at, message) = keys.parse_message_id_expiry_key(key).unwrap();
            add(&mut self.to_forget, keys.message_id_key(room, queue, &message), at);
        } else {
            return false;
        }
        true
    }

    pub fn audit(&mut self, keys: &Keys, id: (RoomUid, QueueNumber), clock: Timestamp) {
        self.unpack();
        let header = self.header.as_ref().expect("a queue without a header");
        self.audit_item_states(keys, id);
        self.audit_groups(keys, id);
        self.audit_header_counters(header);
        self.audit_scan_hints_skip_no_item(header);
        self.audit_message_id_expiry_index();
        self.audit_timers(header, clock);
    }

    /// Expands each pack (a record shared by several items): adds its items to `self` as if each had a record of its
    /// own.
    fn unpack(&mut self) {
        assert_eq!(numbers(&self.packs), numbers(&self.bodies), "packs without bodies, or bodies without a pack");
        for (first, pack) in std::mem::take(&mut self.packs) {
            assert!(!pack.is_empty(), "pack {first} is kept for nothing");
            let bodies = &self.bodies[&first];
            for place in pack.fresh.with(pack.leased()).iter() {
                let (item, number) = (bodies.item(place).unwrap(), first + u64::from(place));
                assert_eq!(item.item.len() as u32, pack.sizes[place as usize]);
                match pack.index_of_lease_holding_item(place) {
                    Some(lease) => {
                        let in_flight = pack.leases[lease].in_flight(pack.sizes[place as usize]);
                        add(&mut self.in_flight, number, in_flight);
                    }
                    None => assert!(self.fresh.insert(number)),
                }
                add(&mut self.items, number, item);
            }
        }
    }

    /// Checks that every item is in the index of exactly one state, such as ready or delayed. Also checks that the
    /// indexes list a ready item under its own priority, and a delayed item under the time at which its delay ends.
    fn audit_item_states(&self, keys: &Keys, (room, queue): (RoomUid, QueueNumber)) {
        let [ready, in_flight] = [numbers(&self.ready), numbers(&self.in_flight)];
        let places = [ready, in_flight, numbers(&self.delayed), numbers(&self.grouped), self.fresh.clone()];
        let stands: usize = places.iter().map(BTreeSet::len).sum();
        let all: BTreeSet<u64> = places.into_iter().flatten().collect();
        assert_eq!(all.len(), stands, "an item stands in two places");
        assert_eq!(all, numbers(&self.items), "every item stands somewhere, and nothing else does");
        assert!(numbers(&self.items).is_disjoint(&numbers(&self.acked)), "an acked item is still there");

        for (number, (key, _)) in &self.ready {
            assert_eq!(key, &keys.ready(room, queue, self.items[number].priority, *number), "priority of {number}");
        }
        let due: BTreeMap<u64, Timestamp> = self.delayed.iter().map(|(number, (due, _))| (*number, *due)).collect();
        assert_eq!(due, self.delayed_until);
        for (number, in_flight) in &self.in_flight {
            let item = &self.items[number];
            assert_eq!((in_flight.bytes, in_flight.has_options), (item.item.len() as u64, item.has_options()));
            assert!(in_flight.attempt() > 0);
        }
        let waiting =
            self.ready.values().map(|(_, history)| history).chain(self.delayed.values().map(|(_, history)| history));
        for history in waiting.chain(self.in_flight.values().map(|in_flight| &in_flight.history)) {
            let attempts = history.failures.len() - history.count_crashes_with_several_items();
            assert!(history.failures.len() <= MAX_FAILURES && attempts <= (history.tries() + history.spared) as usize);
            assert!(history.spared <= history.released && history.released <= history.attempts);
            assert!(history.failures.is_sorted_by(|a, b| a.attempt < b.attempt && a.time <= b.time));
            assert!(history.failures.iter().all(|failure| failure.attempt <= history.attempts));
        }
        for (number, item) in &self.items {
            match (item.expires, self.expiries.get(number)) {
                (Some(expires), Some(indexed)) => assert_eq!(expires, *indexed),
                // An item with a time to live must be in the expiry index, unless the item is leased. When a leased
                // item expires, the index key is removed, but the item stays until its delivery ends.
                (Some(_), None) => assert!(self.in_flight.contains_key(number), "nobody ends the life of {number}"),
                (None, indexed) => assert_eq!(indexed, None),
            }
        }
        assert!(
            self.expiries.keys().all(|number| self.items.contains_key(number)),
            "an expiry is indexed for an item that is gone"
        );
    }

    /// Checks that each item group has one head, and that the search for the next one finds all other items.
    fn audit_groups(&self, keys: &Keys, (room, queue): (RoomUid, QueueNumber)) {
        let (mut heads, mut behind) = (BTreeSet::new(), BTreeMap::new());
        for (number, item) in &self.items {
            let Some(group) = &item.group else { continue };
            assert_eq!(item.dead, None, "a dead letter waits for nobody");
            let key = keys.item_group_key(room, queue, group);
            let ItemGroup { head, redriven } = self.groups[&key];
            if *number == head {
                heads.insert(key);
            } else {
                assert!(*number >= redriven.unwrap_or(head), "item {number} is before the search in its group");
                behind.insert(*number, keys.grouped(room, queue, group, *number));
            }
        }
        assert_eq!((heads, &behind), (self.groups.keys().cloned().collect(), &self.grouped));
    }

    fn audit_header_counters(&self, header: &QueueHeader) {
        for (priority, level) in (0..).zip(&header.levels) {
            let of_level = self.ready.keys().filter(|number| self.items[number].priority == priority).count();
            assert_eq!(level.count, of_level as u64, "ready items of priority {priority}");
        }
        assert_eq!(header.fresh.count, self.fresh.len() as u64, "fresh items");
        let bytes: usize = self.items.values().map(|item| item.item.len()).sum();
        assert_eq!(header.bytes, bytes as u64);
        let sums = (header.leased, header.delayed, header.grouped);
        assert_eq!(sums, (self.in_flight.len() as u64, self.delayed.len() as u64, self.grouped.len() as u64));
        assert!(self.items.keys().all(|number| (1..=header.last_item).contains(number)));
        let suspects = &header.suspects;
        assert!(suspects.is_sorted_by(|a, b| a.order() < b.order()) && suspects.len() <= MAX_SUSPECTS, "{suspects:?}");
        for Suspect { priority, item } in suspects {
            assert!(self.delayed.get(item).is_some_and(|(_, history)| history.is_suspect()), "suspect {item}");
            assert_eq!(self.items[item].priority, *priority, "priority of suspect {item}");
        }

        let mut held: BTreeMap<String, u64> = BTreeMap::new();
        for in_flight in self.in_flight.values() {
            *held.entry(in_flight.consumer.clone()).or_default() += 1;
        }
        let recorded: BTreeMap<String, u64> =
            self.consumers.iter().map(|(name, record)| (name.clone(), record.leased)).collect();
        assert_eq!(recorded, held, "what consumers hold");
        for (number, in_flight) in &self.in_flight {
            let items = &self.consumers[&in_flight.consumer].items;
            let is_found = items.iter().any(|items| items.contains(number));
            assert!(is_found || items.is_empty(), "{} does not find item {number}", in_flight.consumer);
        }
        for (consumer, record) in &self.consumers {
            let holds = |item| self.in_flight.get(&item).is_some_and(|in_flight| in_flight.consumer == *consumer);
            assert!(record.suspect.is_none_or(holds), "{consumer} does not hold {:?}", record.suspect);
        }

        let totals = header.totals;
        let gone = totals.acked + totals.dead + totals.expired + totals.dropped + totals.removed;
        assert_eq!(totals.sent, self.items.len() as u64 + gone, "each item is there or went some way: {totals:?}");
        assert!(self.items.len() as u64 + totals.acked <= header.last_item, "only a dead letter has its number twice");
        // The other deliveries were released or cancelled. The model of a queue checks the exact numbers.
        assert!(totals.delivered >= totals.acked + totals.failed + header.leased, "no delivery ends twice: {totals:?}");
    }

    fn audit_scan_hints_skip_no_item(&self, header: &QueueHeader) {
        for number in self.ready.keys() {
            let level = header.levels[usize::from(self.items[number].priority)];
            assert!(level.from <= *number, "ready item {number} is before {}", level.from);
        }
        assert!(self.in_flight.keys().all(|number| *number >= header.leased_from), "leased hint");
        let first_pack = self.fresh.first().and_then(|fresh| self.bodies.range(..=fresh).next_back());
        assert!(first_pack.is_none_or(|(first, _)| *first >= header.fresh.from), "hint of fresh items");
        assert!(self.acked.keys().all(|block| *block >= header.acked_from), "acked hint");
        let gone = |item: u64| (1..=header.last_item).contains(&item) && !self.items.contains_key(&item);
        let acked = |(block, acked): (&u64, &AckedBlock)| acked.items(*block).all(|(item, _)| gone(item));
        assert!(self.acked.iter().all(acked), "acked items are gone");
    }

    fn audit_message_id_expiry_index(&self) {
        let forget_at: BTreeMap<_, _> =
            self.messages.iter().map(|(key, message)| (key.clone(), message.forget_at)).collect();
        assert_eq!(forget_at, self.to_forget, "messages are remembered just as long as it says");
    }

    /// Checks that each of the queue's timers is set no later than shortly after the earliest deadline that it handles.
    /// The timers for delays, item expiry and deduplication find their deadlines in an index. Such a timer starts its
    /// scan of the index shortly before the time that it was set for. If it were set too late, the scan would start
    /// past a deadline and miss it.
    fn audit_timers(&self, header: &QueueHeader, clock: Timestamp) {
        let delayed = self.delayed.values().map(|(due, _)| *due).min();
        let leases = self.in_flight.values().map(|in_flight| in_flight.deadline.plus_ms(1)).min();
        for (timer, first, by_index) in [
            (QueueTimer::Leases, leases, false),
            (QueueTimer::Delayed, delayed, true),
            (QueueTimer::Expiry, self.expiries.values().copied().min(), true),
            (QueueTimer::Deduplication, self.to_forget.values().copied().min(), true),
        ] {
            let Some(first) = first else { continue };
            let at = header.timers[timer as usize].unwrap_or_else(|| panic!("nobody looks at {timer:?}"));
            assert!(at <= first.max(clock.plus_ms(SPACING_MS)), "{timer:?} is looked at too late");
            assert!(!by_index || at <= first.plus_ms(SPACING_MS), "{timer:?} is looked at behind its head");
        }
        let acked = header.timers[QueueTimer::Acked as usize];
        assert!(self.acked.is_empty() || acked.is_some(), "acknowledgements that nobody forgets");
    }
}

fn numbers<V>(places: &BTreeMap<u64, V>) -> BTreeSet<u64> {
    places.keys().copied().collect()
}
