//! Leases ready items to a consumer, by priority and oldest first.
//!
//! When a client retries a receive call, the client gets the items that are still leased to the first call, with the
//! same attempt numbers. So a lost reply causes no second delivery. A receive call is identified by its session and
//! sequence number, or by its request id. The outcome of a receive call contains item bodies and is too large to store
//! for retries. Instead, each lease stores the id of its receive call, and every call with a request id first searches
//! the leases for that id. Invariant: an item has at most one lease, and each new lease of the item has a higher
//! attempt number.
//!
//! A receive call with `take` (at-most-once delivery) creates no lease and deletes the delivered items.
//!
//! An item that is [suspected](super::suspects) of crashing a consumer is delivered alone. A stream gets such an item
//! only if the stream's consumer holds no delivery. A unary receive call gets such an item only if its consumer holds
//! no other suspected item.

use std::sync::Arc;

use conclave_types::limits::MAX_BATCH_ITEMS;
use conclave_types::{DeliveryId, FeatureLevel, QueueName, RoomUid, Timestamp};

use super::lost_lease::stored_lease_ms;
use super::pack::{FIRST_ATTEMPT, ItemBatchLease, PackItemSet};
use super::packed::{ItemReader, lowest_possible_pack_start, packs_that_may_have_leases};
use super::place::ReadyItem;
use super::{DeliveryHistory, DisconnectMark, InFlightRecord, Item, Queue, QueueState};
use crate::codec::Record;
use crate::keys::{Keys, QueueTimer};
use crate::state::State;
use crate::transaction::{Apply, ApplyError, Target};
use crate::{DeliveredItem, Outcome, Receiver, TableError, TableReads};

/// Maximum total size of the items that one lease command delivers. A single larger item is still delivered. The limit
/// is low so that a response, with item headers and failure histories added, fits the default 4 MiB message limit of
/// gRPC clients. All replicas must use the same value.
const MAX_LEASE_BYTES: usize = 704 << 10;
/// Maximum total size of the items that one unary receive call leases. Applies once the cluster has reached feature
/// level 2. It is higher than `MAX_LEASE_BYTES`, so that a consumer that receives large items by unary calls can keep
/// up with the sender.
const MAX_CALL_BYTES: usize = 2 << 20;
/// Maximum number of expired items that one lease command deletes. The expiry timer deletes the rest.
const MAX_EXPIRED: usize = 256;

/// Leases ready items to a consumer. The host proposes this command on behalf of the consumer.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LeaseItems {
    pub room: RoomUid,
    pub queue: QueueName,
    pub create: bool,
    pub max_items: u32,
    /// Lease duration, or 0 for the queue's default.
    pub lease_ms: u64,
    pub consumer: String,
    pub receiver: Receiver,
    /// True if this command retries an earlier receive call. The deliveries that the earlier call leased and still
    /// holds are returned first, with the same attempt numbers.
    pub again: bool,
    /// Requests at-most-once delivery: the delivered items are deleted immediately.
    pub take: bool,
    /// Maximum number of deliveries that the consumer may hold, including the new ones. 0 means no limit.
    pub window: u32,
}

impl Apply for LeaseItems {
    fn target(&self) -> Target<'_> {
        Target::Child(self.room, self.queue.as_bytes())
    }

    fn apply(self, state: &mut State<'_>) -> Result<Outcome, ApplyError> {
        let queue = Queue::find_or_optionally_create(state, self.room, &self.queue, self.create)?;
        let deliveries = if self.may_be_retry() { self.held(state, &queue)? } else { Vec::new() };
        if !deliveries.is_empty() {
            return Ok(self.unchanged(state, deliveries)?);
        }
        match self.most(state, &queue)? {
            0 if !queue.is_new => Ok(self.unchanged(state, Vec::new())?),
            0 => Ok(Outcome::Leased { deliveries: Vec::new(), revision: queue.store(state)? }),
            most => Ok(self.take(state, queue, most)?),
        }
    }
}

impl LeaseItems {
    fn may_be_retry(&self) -> bool {
        match self.receiver {
            Receiver::Unnamed | Receiver::Consumer { .. } => false,
            Receiver::Session { .. } => self.again,
            Receiver::Request { .. } => true,
        }
    }

    /// Returns the maximum number of items that this command may deliver.
    fn most(&self, state: &mut State<'_>, queue: &Queue) -> Result<usize, TableError> {
        let settings = &queue.header.settings;
        if settings.state != QueueState::Active {
            return Ok(0);
        }
        let available = queue.header.ready() + self.count_deliverable_crash_suspects(state, queue)?;
        let mut most = available.min(u64::from(self.max_items)).min(MAX_BATCH_ITEMS as u64);
        if self.take {
            return Ok(most as usize);
        }
        most = most.min(u64::from(settings.max_in_flight).saturating_sub(queue.header.leased));
        let bounds = [self.window, settings.max_in_flight_per_consumer];
        if let Some(bound) = bounds.into_iter().filter(|bound| *bound > 0).min()
            && most > 0
        {
            most = most.min(u64::from(bound).saturating_sub(queue.held_by(state, &self.consumer)?));
        }
        Ok(most as usize)
    }

    /// Returns the number of items in the queue that are suspected of crashing a consumer. Returns 0 if this command's
    /// consumer may not receive a suspected item now.
    fn count_deliverable_crash_suspects(&self, state: &mut State<'_>, queue: &Queue) -> Result<u64, TableError> {
        let suspects = queue.header.suspects.len() as u64;
        if suspects == 0 || self.take {
            return Ok(0);
        }
        let record = queue.consumer(state, &self.consumer)?;
        let may_receive = record.is_none_or(|record| record.may_receive_suspect(self.is_for_streaming_consumer()));
        Ok(if may_receive { suspects } else { 0 })
    }

    fn max_lease_bytes(&self, level: FeatureLevel) -> usize {
        if self.is_for_streaming_consumer() || level < FeatureLevel(2) { MAX_LEASE_BYTES } else { MAX_CALL_BYTES }
    }

    fn is_for_streaming_consumer(&self) -> bool {
        self.window > 0
    }

    /// Builds the outcome of a lease command that created no new lease. The outcome carries the room's current
    /// revision.
    fn unchanged(&self, state: &mut State<'_>, deliveries: Vec<DeliveredItem>) -> Result<Outcome, TableError> {
        let revision = state.revision(self.room)?;
        Ok(Outcome::Leased { deliveries, revision })
    }

    /// Returns the deliveries that an earlier attempt of this receive call leased, unless their leases have expired.
    /// Scans all leases of the queue, which is cheap because a queue has few leases.
    fn held(&self, state: &State<'_>, queue: &Queue) -> Result<Vec<DeliveredItem>, TableError> {
        let (mut held, mut reader, clock) = (Vec::new(), ItemReader::default(), state.clock());
        if queue.header.leased == 0 {
            return Ok(held);
        }
        let range =
            Keys::key_range_from_item_onwards(state.keys.in_flight(self.room, queue.number, queue.header.leased_from));
        for pair in state.overlay.scan(&range.start, &range.end) {
            let (key, value) = pair?;
            let in_flight = InFlightRecord::decode(value)?;
            if in_flight.receiver == self.receiver && !in_flight.is_over(clock) {
                let item = Keys::parse_trailing_number(&key)?;
                held.push(in_flight.delivered(item, queue.item(state, item)?));
            }
        }
        let firsts = lowest_possible_pack_start(queue.header.leased_from)..u64::MAX;
        for pack in
            packs_that_may_have_leases(&state.overlay, &state.keys, (self.room, queue.number), &queue.header, firsts)
        {
            let (first, pack) = pack?;
            for lease in pack.leases.iter().filter(|lease| lease.receiver == self.receiver && !lease.is_over(clock)) {
                for place in lease.places.iter() {
                    let item = reader.packed(state, queue, first, place)?;
                    held.push(delivered(first + u64::from(place), item, FIRST_ATTEMPT, lease.deadline));
                }
            }
        }
        held.sort_by_key(|delivered| delivered.delivery.item);
        Ok(held)
    }

    fn take(self, state: &mut State<'_>, mut queue: Queue, most: usize) -> Result<Outcome, TableError> {
        let (clock, revision) = (state.clock(), state.next_revision(self.room)?);
        let lease_ms = if self.lease_ms == 0 { queue.header.settings.lease_ms } else { self.lease_ms };
        let deadline = if self.take { clock } else { clock.plus_ms(lease_ms) };
        let suspect = match self.count_deliverable_crash_suspects(state, &queue)? {
            0 => None,
            _ => queue.take_next_crash_suspect(state)?,
        };
        let isolation_ms = suspect.as_ref().map_or(0, |(ready_item, _)| ready_item.history.isolation_ms());
        let suspect_of_call =
            suspect.as_ref().map(|(ready_item, _)| ready_item.number).filter(|_| !self.is_for_streaming_consumer());
        let lease = ItemBatchLease {
            places: PackItemSet::default(),
            deadline,
            lease_ms: stored_lease_ms(state.level, lease_ms),
            consumer: self.consumer.as_str().into(),
            receiver: self.receiver.clone(),
            loss_mark: DisconnectMark::Unmarked,
        };
        let chosen = match suspect {
            Some((ready_item, item)) => vec![Chosen { ready_item, item: Some(item) }],
            None => {
                let most = DeliveryBatchLimits { items: most, bytes: self.max_lease_bytes(state.level) };
                choose(state, &mut queue, most, (!self.take).then_some(&lease))?
            }
        };
        let items: Vec<u64> = chosen.iter().map(|chosen| chosen.ready_item.number).collect();
        let taken = items.len() as u64;
        if let Some(first) = items.iter().copied().min().filter(|_| !self.take) {
            let header = &mut queue.header;
            header.leased_from = if header.leased == 0 { first } else { header.leased_from.min(first) };
        }
        let mut deliveries = Vec::with_capacity(chosen.len());
        for Chosen { ready_item, item } in chosen {
            let attempt = ready_item.history.attempts.saturating_add(1);
            let uncounted = ready_item.history.released;
            if let (None, Some(record)) = (ready_item.pack, &item) {
                if self.take {
                    queue.remove(state, ready_item.number, record)?;
                } else {
                    queue.announce_job(state, ready_item.number, record);
                    let history = DeliveryHistory { attempts: attempt, ..ready_item.history };
                    let in_flight = self.in_flight(&lease, record, history);
                    state.set_in_flight_record(self.room, queue.number, ready_item.number, Some(Arc::new(in_flight)));
                }
            }
            deliveries.extend(item.map(|record| {
                let delivered = delivered(ready_item.number, record, attempt, deadline);
                DeliveredItem { isolation_ms, uncounted, ..delivered }
            }));
        }
        queue.header.totals.delivered += taken;
        queue.header.meter.at(clock).delivered += taken;
        if self.take {
            queue.header.totals.acked += taken;
            queue.header.meter.at(clock).acked += taken;
        } else if taken > 0 {
            queue.add_leases_to_consumer_record(state, &self.consumer, &items, suspect_of_call)?;
            queue.watch(state, QueueTimer::Leases, deadline.plus_ms(1));
        }
        queue.store_at_revision(state, revision)?;
        Ok(Outcome::Leased { deliveries, revision })
    }

    /// Builds the record of an item's lease, for an item that does not share its stored record with other items.
    fn in_flight(&self, lease: &ItemBatchLease, record: &Item, history: DeliveryHistory) -> InFlightRecord {
        InFlightRecord {
            deadline: lease.deadline,
            lease_ms: lease.lease_ms,
            consumer: self.consumer.clone(),
            receiver: self.receiver.clone(),
            loss_mark: lease.loss_mark,
            has_options: record.has_options(),
            bytes: record.item.len() as u64,
            history,
        }
    }
}

/// Maximum number of items, and of bytes, that one lease command delivers.
#[derive(Clone, Copy)]
struct DeliveryBatchLimits {
    items: usize,
    bytes: usize,
}

/// An item that was selected for delivery and no longer counts as ready.
struct Chosen {
    ready_item: ReadyItem,
    /// The item's content, or `None` if the content was not read. Only the replica that replies to the consumer needs
    /// the content. The other replicas skip the read if the item is stored in one record together with other items (a
    /// pack).
    item: Option<Item>,
}

/// Selects the next ready items for delivery, up to the item and byte limits. Deletes any expired items that the search
/// finds.
///
/// A selected item may be stored in a pack, a record that holds several items. This function leases each such item
/// right away, under `lease`. If `lease` is `None`, it deletes the item instead.
fn choose(
    state: &mut State<'_>,
    queue: &mut Queue,
    most: DeliveryBatchLimits,
    lease: Option<&ItemBatchLease>,
) -> Result<Vec<Chosen>, TableError> {
    let (mut chosen, mut bytes, mut expired, mut reader) =
        (Vec::with_capacity(most.items), 0, 0, ItemReader::default());
    let mut is_full = false;
    while chosen.len() < most.items && queue.header.ready() > 0 && !is_full {
        let before = chosen.len();
        for ready_item in queue.ready_items(state, most.items - chosen.len(), most.bytes)? {
            let item = match ready_item.pack {
                Some(_) if !state.is_awaited => None,
                _ => Some(reader.read_ready_item(state, queue, &ready_item)?),
            };
            if let Some(over) = item.as_ref().filter(|item| item.is_over(state.clock())) {
                queue.remove_from_ready_index(state, &ready_item)?;
                queue.abandon(state, ready_item.number, over)?;
                queue.header.totals.expired += 1;
                state.endings.expiries += 1;
                expired += 1;
                if over.group.is_some() {
                    // Deleting the expired item made the next item of the same group ready. The newly ready item may
                    // come before the remaining items of this scan, so start a new scan.
                    break;
                }
                continue;
            }
            bytes += match (&item, ready_item.pack) {
                (_, Some(in_pack)) => in_pack.bytes as usize,
                (item, None) => item.as_ref().map_or(0, |item| item.item.len()),
            };
            if bytes > most.bytes && !chosen.is_empty() {
                is_full = true;
                break;
            }
            if ready_item.pack.is_none() {
                queue.remove_from_ready_index(state, &ready_item)?;
            }
            chosen.push(Chosen { ready_item, item });
        }
        queue.lease_or_delete_packed_items(
            state,
            chosen[before..].iter().filter_map(|chosen| chosen.ready_item.pack),
            lease,
        )?;
        // Scan again only if this scan deleted expired items, because only then can another scan find more. Each
        // deleted item lets the scan reach one item further into the queue, and makes the next item of its group ready.
        if expired == 0 {
            break;
        }
        if expired > MAX_EXPIRED {
            // This command has reached its limit on deleting expired items. Ready items may remain, so wake the waiting
            // consumers to try again.
            queue.wake();
            break;
        }
    }
    Ok(chosen)
}

impl InFlightRecord {
    /// Describes the delivery that this lease belongs to.
    pub fn delivered(&self, item: u64, record: Item) -> DeliveredItem {
        DeliveredItem { uncounted: self.history.released, ..delivered(item, record, self.attempt(), self.deadline) }
    }
}

fn delivered(item: u64, record: Item, attempt: u32, deadline: Timestamp) -> DeliveredItem {
    DeliveredItem {
        delivery: DeliveryId { item, attempt },
        item: record.item,
        sender: record.sender,
        send_time: record.send_time,
        revision: record.revision,
        deadline,
        priority: record.priority,
        group: record.group,
        dead: record.dead,
        uncounted: 0,
        origin: record.origin,
        isolation_ms: 0,
    }
}
