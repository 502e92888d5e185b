//! Defines packs. A pack stores a batch of items in two records, instead of in separate records for each item.
//!
//! A pack holds items that were sent in the same log entry and have no priority, delay, expiry time or group. One
//! record holds the item bodies and is written once. A second, small record tracks which items were never delivered and
//! which are leased. So sending a hundred items costs two RocksDB puts, and delivering them all to one receive call
//! costs one more.
//!
//! Nearly all items are delivered once and acknowledged, and never need a record of their own. If anything else happens
//! to an item, such as a failed delivery, the item moves into its own record ([`super::packed`]). Invariant: a pack has
//! at least one waiting or leased item. Both records of a pack are deleted when its last item is removed.

use std::ops::Range;
use std::sync::Arc;

use bytes::Bytes;
use conclave_types::{ParticipantName, Revision, Timestamp};
use smallvec::SmallVec;

use super::item::{DisconnectMark, read_receiver_and_lease_fields, write_receiver_and_lease_fields};
use super::{DeliveryHistory, InFlightRecord, Item};
use crate::codec::{Reader, Record, Writer};
use crate::{Receiver, TableError};

/// Maximum number of items in a pack (a batch of items stored together). Equals the maximum number of items per receive
/// call, and the number of bits in [`PackItemSet`].
pub(crate) const MAX_PACK_ITEMS: u64 = 128;
/// Attempt number of every leased item in a pack (a batch of items stored together). An item moves out of its pack when
/// its first delivery fails, so a pack never holds an item on a later attempt.
pub(crate) const FIRST_ATTEMPT: u32 = 1;
/// Maximum total size of the items that are stored together in one record (a pack). The limit is low because receiving
/// one item reads the whole record.
const MAX_PACK_BYTES: usize = 32 << 10;

/// Set of items within one pack (a batch of items stored together). Bit `n` is set if the set contains the item at
/// index `n`.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct PackItemSet(u128);

impl PackItemSet {
    pub fn first(count: u32) -> PackItemSet {
        PackItemSet(u128::MAX.checked_shr(128 - count).unwrap_or_default())
    }

    pub fn one(place: u32) -> PackItemSet {
        PackItemSet(1 << place)
    }

    pub fn has(self, place: u32) -> bool {
        self.0 >> place & 1 == 1
    }

    pub fn is_empty(self) -> bool {
        self.0 == 0
    }

    pub fn count(self) -> u32 {
        self.0.count_ones()
    }

    pub fn with(self, others: PackItemSet) -> PackItemSet {
        PackItemSet(self.0 | others.0)
    }

    pub fn without(self, others: PackItemSet) -> PackItemSet {
        PackItemSet(self.0 & !others.0)
    }

    /// Returns the intersection of the two sets.
    pub fn among(self, others: PackItemSet) -> PackItemSet {
        PackItemSet(self.0 & others.0)
    }

    pub fn is_superset_of(self, others: PackItemSet) -> bool {
        others.without(self).is_empty()
    }

    /// Returns the positions of this set's items within their shared record (pack), in ascending order.
    pub fn iter(self) -> impl Iterator<Item = u32> {
        let mut left = self.0;
        std::iter::from_fn(move || {
            let place = (left != 0).then(|| left.trailing_zeros())?;
            left &= left - 1;
            Some(place)
        })
    }

    /// Splits this set of item indices into ranges of consecutive indices. Returns the ranges in ascending order.
    fn runs(self) -> impl Iterator<Item = Range<u32>> {
        let mut left = self.0;
        std::iter::from_fn(move || {
            let first = (left != 0).then(|| left.trailing_zeros())?;
            let end = first + (left >> first).trailing_ones();
            left &= u128::MAX.checked_shl(end).unwrap_or_default();
            Some(first..end)
        })
    }

    fn write(self, writer: &mut Writer) {
        writer.u8(self.runs().count() as u8);
        self.runs().for_each(|run| {
            writer.u8(run.start as u8);
            writer.u8((run.end - run.start) as u8);
        });
    }

    fn read(reader: &mut Reader) -> Result<PackItemSet, TableError> {
        let mut places = PackItemSet::default();
        for _ in 0..reader.u8()? {
            let (first, count) = (u32::from(reader.u8()?), u32::from(reader.u8()?));
            if first + count > MAX_PACK_ITEMS as u32 {
                return Err(reader.damaged("a place behind the last"));
            }
            places = places.with(PackItemSet(PackItemSet::first(count).0 << first));
        }
        Ok(places)
    }
}

/// Delivery state of a pack: a batch of items that are stored together in one record.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Pack {
    /// Size in bytes of each item as it was sent.
    pub sizes: Arc<[u32]>,
    /// Items that wait for their first delivery.
    pub fresh: PackItemSet,
    /// Leases on items of the pack. Each lease has at least one item, and no item is in two leases.
    pub leases: Vec<ItemBatchLease>,
}

/// Lease that one receive call holds on some items of a pack (a batch of items in one record). The lease always belongs
/// to the items' first delivery.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct ItemBatchLease {
    pub places: PackItemSet,
    /// The last time at which an acknowledgement is accepted.
    pub deadline: Timestamp,
    /// Duration of the lease, as set by the receive call or the last extension. Always 0 if the lease was taken while
    /// the cluster was at feature level 1.
    pub lease_ms: u64,
    pub consumer: Arc<str>,
    pub receiver: Receiver,
    pub loss_mark: DisconnectMark,
}

impl ItemBatchLease {
    pub fn is_over(&self, clock: Timestamp) -> bool {
        self.deadline < clock
    }

    /// Builds the in-flight record for one item of this lease, in the form used for individually stored items. `bytes`
    /// is the size of the item.
    pub fn in_flight(&self, bytes: u32) -> InFlightRecord {
        InFlightRecord {
            deadline: self.deadline,
            lease_ms: self.lease_ms,
            consumer: self.consumer.to_string(),
            receiver: self.receiver.clone(),
            loss_mark: self.loss_mark,
            has_options: false,
            bytes: bytes.into(),
            history: DeliveryHistory { attempts: FIRST_ATTEMPT, ..DeliveryHistory::default() },
        }
    }
}

impl Pack {
    pub fn items(&self) -> u32 {
        self.sizes.len() as u32
    }

    pub fn is_empty(&self) -> bool {
        self.fresh.is_empty() && self.leases.is_empty()
    }

    /// Returns the index of the item with the number `item` in this pack (a batch of items stored together). `first` is
    /// the number of the pack's first item.
    pub fn place(&self, first: u64, item: u64) -> Option<u32> {
        let place = item.checked_sub(first)?;
        (place < self.sizes.len() as u64).then_some(place as u32)
    }

    pub fn total_size_of_items(&self, places: PackItemSet) -> u64 {
        if places == PackItemSet::first(self.items()) {
            return self.sizes.iter().copied().map(u64::from).sum();
        }
        places.iter().map(|place| u64::from(self.sizes[place as usize])).sum()
    }

    /// Returns the index in `leases` of the lease that holds the item at position `place` of this batch.
    pub fn index_of_lease_holding_item(&self, place: u32) -> Option<usize> {
        self.leases.iter().position(|lease| lease.places.has(place))
    }

    /// Returns the set of leased items.
    pub fn leased(&self) -> PackItemSet {
        self.leases.iter().fold(PackItemSet::default(), |places, lease| places.with(lease.places))
    }

    /// Removes items from a lease, and drops the lease if no item is left.
    pub fn release(&mut self, lease: usize, places: PackItemSet) {
        let of_lease = &mut self.leases[lease].places;
        debug_assert!(of_lease.is_superset_of(places));
        *of_lease = of_lease.without(places);
        if of_lease.is_empty() {
            self.leases.remove(lease);
        }
    }

    /// Adds a lease to this pack (a record shared by several items). If an existing lease differs from the new one only
    /// in its items, adds the new items to the existing lease instead.
    pub fn lease(&mut self, lease: ItemBatchLease) {
        let same = |other: &&mut ItemBatchLease| {
            other.deadline == lease.deadline
                && other.lease_ms == lease.lease_ms
                && other.consumer == lease.consumer
                && other.receiver == lease.receiver
                && other.loss_mark == lease.loss_mark
        };
        match self.leases.iter_mut().find(same) {
            Some(other) => other.places = other.places.with(lease.places),
            None => self.leases.push(lease),
        }
    }
}

impl Record for Pack {
    const NAME: &'static str = "pack of items";

    fn write(&self, writer: &mut Writer) {
        let alike = self.sizes.chunk_by(|one, next| one == next);
        writer.u8(self.sizes.len() as u8);
        alike.for_each(|sizes| {
            writer.u8(sizes.len() as u8);
            writer.varint(sizes[0].into());
        });
        self.fresh.write(writer);
        for lease in &self.leases {
            lease.places.write(writer);
            writer.time(lease.deadline);
            writer.bytes(lease.consumer.as_bytes());
            write_receiver_and_lease_fields(&lease.receiver, lease.loss_mark, lease.lease_ms, writer);
        }
    }

    fn read(reader: &mut Reader) -> Result<Self, TableError> {
        let items = usize::from(reader.u8()?);
        let mut sizes = Vec::with_capacity(items);
        while sizes.len() < items {
            let (alike, size) = (reader.u8()?, reader.u32()?);
            if alike == 0 {
                return Err(reader.damaged("no items of a size"));
            }
            sizes.extend(std::iter::repeat_n(size, alike.into()));
        }
        if sizes.len() != items || !(1..=MAX_PACK_ITEMS as usize).contains(&items) {
            return Err(reader.damaged("number of items"));
        }
        let fresh = PackItemSet::read(reader)?;
        let (mut leases, mut seen) = (Vec::new(), fresh);
        while !reader.is_at_end() {
            let places = PackItemSet::read(reader)?;
            if places.is_empty() || !seen.among(places).is_empty() {
                return Err(reader.damaged("an item is in two places"));
            }
            seen = seen.with(places);
            let (deadline, consumer) = (reader.time()?, reader.text()?.into());
            let (receiver, loss_mark, lease_ms) = read_receiver_and_lease_fields(reader)?;
            leases.push(ItemBatchLease { places, deadline, lease_ms, consumer, receiver, loss_mark });
        }
        if !PackItemSet::first(items as u32).is_superset_of(seen) {
            return Err(reader.damaged("a place behind the last"));
        }
        Ok(Pack { sizes: sizes.into(), fresh, leases })
    }
}

/// Bodies of a batch of queue items that are stored together (a pack). This record is never rewritten, so it still
/// holds the bodies of items that have left the pack, for example because they were acknowledged.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Bodies {
    sender: ParticipantName,
    send_time: Timestamp,
    /// Body of each item, with the revision at which the item was sent.
    items: Vec<(Revision, Bytes)>,
}

impl Bodies {
    pub fn item(&self, place: u32) -> Option<Item> {
        let (revision, item) = self.items.get(place as usize)?;
        Some(Item {
            sender: self.sender.clone(),
            send_time: self.send_time,
            revision: *revision,
            priority: 0,
            expires: None,
            group: None,
            dead: None,
            is_tracked: false,
            keeps_job: false,
            origin: None,
            files: Vec::new(),
            item: item.clone(),
        })
    }
}

impl Record for Bodies {
    const NAME: &'static str = "bodies of items";

    /// Encodes all items at once. The result must be the same bytes that [`PackBuilder`] produces when it adds the
    /// items one by one.
    fn write(&self, writer: &mut Writer) {
        write_sender_and_send_time(&self.sender, self.send_time, writer);
        let mut before = Revision(0);
        for (revision, item) in &self.items {
            write_revision_delta_and_body(before, *revision, item, writer);
            before = *revision;
        }
    }

    fn read(reader: &mut Reader) -> Result<Self, TableError> {
        let (sender, send_time) = (reader.participant()?, reader.time()?);
        let (mut items, mut revision) = (Vec::new(), 0u64);
        while !reader.is_at_end() {
            let step = reader.varint()?;
            revision = revision.checked_add(step).ok_or_else(|| reader.damaged("revision"))?;
            items.push((Revision(revision), reader.bytes()?));
        }
        Ok(Bodies { sender, send_time, items })
    }
}

fn write_sender_and_send_time(sender: &ParticipantName, send_time: Timestamp, writer: &mut Writer) {
    writer.bytes(sender.as_bytes());
    writer.time(send_time);
}

fn write_revision_delta_and_body(before: Revision, revision: Revision, item: &[u8], writer: &mut Writer) {
    writer.varint(revision.0 - before.0);
    writer.bytes(item);
}

/// A record of several items (a pack) that is still being filled in memory. The items come from one command or from
/// consecutive sends. Each item's body is encoded when the item is added.
pub(crate) struct PackBuilder {
    pub first: u64,
    sender: ParticipantName,
    send_time: Timestamp,
    /// The room's revision at which the most recently added item was sent.
    revision: Revision,
    sizes: SmallVec<[u32; 4]>,
    bodies: Writer,
}

impl PackBuilder {
    pub fn new(first: u64, sender: &ParticipantName, send_time: Timestamp) -> PackBuilder {
        // Start with a small buffer. A pack (a record shared by several items) usually holds a few dozen items, but may
        // hold just one, and should then not waste memory.
        let mut bodies = Writer::with_capacity(512);
        bodies.u8(Bodies::VERSION);
        write_sender_and_send_time(sender, send_time, &mut bodies);
        PackBuilder { first, sender: sender.clone(), send_time, revision: Revision(0), sizes: SmallVec::new(), bodies }
    }

    /// True if the item can be appended to this pack (a batch of items that are stored together). The item's number
    /// must follow that of the pack's last item. The item must also have the pack's sender and send time, and must fit
    /// within the pack's limits.
    pub fn takes(&self, number: u64, sender: &ParticipantName, send_time: Timestamp, item: &[u8]) -> bool {
        number == self.first + self.sizes.len() as u64
            && (self.sizes.len() as u64) < MAX_PACK_ITEMS
            && self.bodies.len() + item.len() <= MAX_PACK_BYTES
            && *sender == self.sender
            && send_time == self.send_time
    }

    pub fn add(&mut self, revision: Revision, item: &[u8]) {
        write_revision_delta_and_body(self.revision, revision, item, &mut self.bodies);
        self.revision = revision;
        self.sizes.push(item.len() as u32);
    }

    /// Returns the two records that store this batch of items. The first holds the delivery state, with all items
    /// undelivered. The second holds the encoded item bodies.
    pub fn close(self) -> (Pack, Writer) {
        let fresh = PackItemSet::first(self.sizes.len() as u32);
        (Pack { sizes: self.sizes[..].into(), fresh, leases: Vec::new() }, self.bodies)
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn places(of: &[u32]) -> PackItemSet {
        of.iter().fold(PackItemSet::default(), |places, place| places.with(PackItemSet::one(*place)))
    }

    #[test]
    fn pack_encoding_is_stable() {
        let mut open = PackBuilder::new(7, &"ann".parse().unwrap(), Timestamp(5));
        open.add(Revision(300), b"one");
        open.add(Revision(301), b"two");
        open.add(Revision(301), b"three");
        let (mut pack, bodies) = open.close();
        let bodies = bodies.finish();
        assert_eq!(&bodies[..], b"\x01\x03ann\x05\xac\x02\x03one\x01\x03two\x00\x05three");
        let decoded = Bodies::decode(bodies.clone()).unwrap();
        assert_eq!((decoded.encode(), &decoded.item(2).unwrap().item[..]), (bodies, &b"three"[..]));
        assert_eq!(decoded.item(3), None);

        assert_eq!(&pack.encode()[..], [1, 3, 2, 3, 1, 5, 1, 0, 3]);
        pack.fresh = places(&[2]);
        let (receiver, loss_mark) = (Receiver::Unnamed, DisconnectMark::Unmarked);
        pack.lease(ItemBatchLease {
            places: places(&[0]),
            deadline: Timestamp(9),
            lease_ms: 0,
            consumer: "c".into(),
            receiver,
            loss_mark,
        });
        assert_eq!(&pack.encode()[..], [1, 3, 2, 3, 1, 5, 1, 2, 1, 1, 0, 1, 9, 1, b'c', 1], "as at feature level 1");
        assert_eq!(Pack::decode(pack.encode()), Ok(pack.clone()));
        pack.leases[0].lease_ms = 4;
        assert_eq!(&pack.encode()[..], [1, 3, 2, 3, 1, 5, 1, 2, 1, 1, 0, 1, 9, 1, b'c', 0x81, 4]);
        assert_eq!(Pack::decode(pack.encode()), Ok(pack));
    }

    proptest! {
        #[test]
        fn pack_item_set_behaves_like_an_ordered_set_and_round_trips(ones in prop::collection::btree_set(0..128u32, 0..128), count in 0..=128u32) {
            let set = places(&ones.iter().copied().collect::<Vec<_>>());
            prop_assert_eq!(set.iter().collect::<Vec<_>>(), ones.iter().copied().collect::<Vec<_>>());
            prop_assert_eq!(set.count() as usize, ones.len());
            prop_assert_eq!(PackItemSet::first(count).iter().collect::<Vec<_>>(), (0..count).collect::<Vec<_>>());
            let mut writer = Writer::default();
            set.write(&mut writer);
            prop_assert_eq!(PackItemSet::read(&mut Reader::inner(writer.finish(), "places")), Ok(set));
        }

        #[test]
        fn decoding_arbitrary_bytes_never_panics(bytes: Vec<u8>) {
            let bytes = Bytes::from(bytes);
            if let Ok(pack) = Pack::decode(bytes.clone()) {
                let _ = (pack.total_size_of_items(pack.fresh), pack.leased());
            }
            let _ = Bodies::decode(bytes);
        }
    }
}
