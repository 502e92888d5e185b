//! Acknowledges deliveries.
//!
//! The delivery id (item, attempt) is the fencing token. Lease deadlines are compared with the timestamp in the Raft
//! log entry, so all replicas agree on whether a lease has expired. Invariant: an acked item is never delivered again.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use conclave_types::{DeliveryId, ParticipantName, QueueName, RoomUid};

use super::pack::{FIRST_ATTEMPT, PackItemSet};
use super::{DeliveryHistory, DisconnectMark, InFlightRecord, Packed, Queue};
use crate::state::{State, load};
use crate::transaction::{Apply, ApplyError, Target};
use crate::{DeliveryResult, Outcome, Receiver, Refusal, TableError, TableReads, Tables, job};

/// Acknowledges deliveries, which removes their items.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct AckDeliveries {
    pub room: RoomUid,
    pub queue: QueueName,
    pub deliveries: Vec<DeliveryId>,
}

impl Apply for AckDeliveries {
    fn target(&self) -> Target<'_> {
        Target::Child(self.room, self.queue.as_bytes())
    }

    fn payload_bytes(&self) -> usize {
        self.deliveries.len() * 16
    }

    fn apply(self, state: &mut State<'_>) -> Result<Outcome, ApplyError> {
        let AckDeliveries { room, queue: ref name, ref deliveries } = self;
        let mut queue = Queue::find(state, room, name)?;
        let CheckedDeliveries { results, current } = check_deliveries(state, &queue, deliveries)?;
        if current.is_empty() {
            let revision = state.revision(room)?;
            return Ok(Outcome::Settled { results, revision });
        }
        let mut consumers: BTreeMap<&str, Vec<u64>> = BTreeMap::new();
        let mut remembered = Vec::with_capacity(current.len());
        for (item, held) in &current {
            remembered.push((*item, held.attempt()));
            consumers.entry(held.consumer()).or_default().push(*item);
        }
        remove_acked_items(state, &mut queue, &current)?;
        queue.remember_acked(state, &remembered)?;
        for (consumer, items) in consumers {
            queue.remove_consumer_leases(state, consumer, &items)?;
        }
        let (acked, clock) = (current.len() as u64, state.clock());
        queue.header.totals.acked += acked;
        queue.header.meter.at(clock).acked += acked;
        Ok(Outcome::Settled { results, revision: queue.store(state)? })
    }
}

/// Result of checking the deliveries that a command lists.
pub(crate) struct CheckedDeliveries {
    /// One result per delivery in the command. If a delivery is listed twice, only the first is
    /// [`DeliveryResult::Done`].
    pub results: Vec<DeliveryResult>,
    /// Item number and lease of each delivery whose lease is still valid.
    pub current: Vec<(u64, Held)>,
}

/// The lease of an item.
#[derive(Debug, Clone)]
pub(crate) enum Held {
    Alone(Arc<InFlightRecord>),
    Packed(Packed),
}

impl Held {
    fn attempt(&self) -> u32 {
        match self {
            Held::Alone(in_flight) => in_flight.attempt(),
            Held::Packed(_) => FIRST_ATTEMPT,
        }
    }

    /// Returns the size in bytes that the item had when it was sent to the queue.
    pub fn bytes(&self) -> usize {
        match self {
            Held::Alone(in_flight) => in_flight.bytes as usize,
            Held::Packed(packed) => packed.pack.sizes[packed.place as usize] as usize,
        }
    }

    pub fn consumer(&self) -> &str {
        match self {
            Held::Alone(in_flight) => &in_flight.consumer,
            Held::Packed(packed) => packed.lease().map_or("", |lease| &lease.consumer),
        }
    }

    /// Returns the duration of the lease. Returns 0 if the lease was taken while the cluster was at feature level 1,
    /// which does not store the duration.
    pub fn lease_ms(&self) -> u64 {
        match self {
            Held::Alone(in_flight) => in_flight.lease_ms,
            Held::Packed(packed) => packed.lease().map_or(0, |lease| lease.lease_ms),
        }
    }

    pub fn disconnect_mark(&self) -> DisconnectMark {
        match self {
            Held::Alone(in_flight) => in_flight.loss_mark,
            Held::Packed(packed) => packed.lease().map_or(DisconnectMark::Unmarked, |lease| lease.loss_mark),
        }
    }

    /// Returns the receive call that took the lease. Returns `None` if `self` refers to an item in a shared record (a
    /// pack) that has no lease.
    pub fn receiver(&self) -> Option<&Receiver> {
        match self {
            Held::Alone(in_flight) => Some(&in_flight.receiver),
            Held::Packed(packed) => packed.lease().map(|lease| &lease.receiver),
        }
    }

    /// True if the lease belongs to the consumer named `consumer` of `participant`. The consumer may have taken the
    /// lease on a stream or in a unary call.
    pub fn belongs_to(&self, participant: &ParticipantName, consumer: &str) -> bool {
        let is_its = |receiver: &Receiver| receiver.belongs_to(participant, consumer);
        self.consumer() == consumer && self.receiver().is_some_and(is_its)
    }
}

/// Checks all delivery ids of a command without changing any state. Refuses the whole command if any id was never
/// issued by the queue.
pub(crate) fn check_deliveries(
    state: &mut State<'_>,
    queue: &Queue,
    deliveries: &[DeliveryId],
) -> Result<CheckedDeliveries, ApplyError> {
    let mut checked = CheckedDeliveries { results: Vec::with_capacity(deliveries.len()), current: Vec::new() };
    let mut settled = BTreeSet::new();
    for (delivery, index) in deliveries.iter().zip(0..) {
        let result = match check_delivery(state, queue, *delivery)? {
            DeliveryStatus::Unknown => return Err(Refusal::DeliveryUnknown { index }.into()),
            DeliveryStatus::Current(_) if !settled.insert(delivery.item) => DeliveryResult::AlreadyDone,
            DeliveryStatus::Current(held) => {
                checked.current.push((delivery.item, held));
                DeliveryResult::Done
            }
            DeliveryStatus::Known(result) => result,
        };
        checked.results.push(result);
    }
    Ok(checked)
}

enum DeliveryStatus {
    /// The delivery is in flight and its lease has not expired.
    Current(Held),
    Known(DeliveryResult),
    /// The queue never issued this delivery.
    Unknown,
}

fn check_delivery(state: &mut State<'_>, queue: &Queue, delivery: DeliveryId) -> Result<DeliveryStatus, TableError> {
    let DeliveryId { item, attempt } = delivery;
    if item == 0 || attempt == 0 || item > queue.header.last_item {
        return Ok(DeliveryStatus::Unknown);
    }
    let against =
        |issued: u32, result| if attempt > issued { DeliveryStatus::Unknown } else { DeliveryStatus::Known(result) };

    if let Some(held) = held(state, queue, item)? {
        let (issued, is_over) = match &held {
            Held::Alone(in_flight) => (in_flight.attempt(), in_flight.is_over(state.clock())),
            Held::Packed(packed) => (FIRST_ATTEMPT, packed.lease().is_none_or(|lease| lease.is_over(state.clock()))),
        };
        let holds = issued == attempt && !is_over;
        return Ok(if holds { DeliveryStatus::Current(held) } else { against(issued, DeliveryResult::Stale) });
    }
    if let Some(acked) = state.attempt_number_of_ack(queue.room, queue.number, item)? {
        let result = if acked == attempt { DeliveryResult::AlreadyDone } else { DeliveryResult::Stale };
        return Ok(against(acked, result));
    }
    if let Some(history) = queue.delivery_history_of_waiting_item(state, item)? {
        return Ok(against(history.attempts, DeliveryResult::Stale));
    }
    // The item is no longer in the queue. Either the record of its acknowledgement has expired, or the item was removed
    // without an ack.
    Ok(DeliveryStatus::Known(DeliveryResult::Stale))
}

/// Returns the lease of an item, if any. Checks three places, the likeliest first:
///
/// - The cached records of in-flight (leased) items.
/// - The item's pack: a record that the item may share with other items.
/// - The stored record of this item's own lease.
pub(crate) fn held(state: &mut State<'_>, queue: &Queue, item: u64) -> Result<Option<Held>, TableError> {
    let (room, number) = (queue.room, queue.number);
    if let Some(in_flight) = state.cached_in_flight(room, number, item) {
        return Ok(Some(Held::Alone(in_flight)));
    }
    if let Some(packed) = state.packed(room, number, item)?.filter(|packed| packed.lease().is_some()) {
        return Ok(Some(Held::Packed(packed)));
    }
    Ok(state.in_flight(room, number, item)?.map(Held::Alone))
}

impl Queue {
    /// Returns the delivery history of an item that waits for its next delivery in this queue, or `None` if there is no
    /// such item.
    fn delivery_history_of_waiting_item(
        &self,
        state: &mut State<'_>,
        number: u64,
    ) -> Result<Option<DeliveryHistory>, TableError> {
        if state.packed(self.room, self.number, number)?.is_some_and(|packed| packed.is_undelivered()) {
            return Ok(Some(DeliveryHistory::default()));
        }
        let Some(item) = self.find_item(state, number)? else { return Ok(None) };
        let ready = state.keys.ready(self.room, self.number, item.priority, number);
        if let Some(history) = load(&state.overlay, &ready)? {
            return Ok(Some(history));
        }
        if let Some(history) = self.delivery_history_of_delayed_item(state, number)? {
            return Ok(Some(history));
        }
        let key = item.group.map(|group| state.keys.grouped(self.room, self.number, &group, number));
        let value = key.map(|key| state.overlay.get(&key)).transpose()?.flatten();
        DeliveryHistory::of_grouped_item(value.unwrap_or_default()).map(Some)
    }
}

/// Removes acknowledged items. If consecutive items share a record (a pack), that record is written only once.
fn remove_acked_items(state: &mut State<'_>, queue: &mut Queue, current: &[(u64, Held)]) -> Result<(), TableError> {
    let pack_of = |held: &Held| match held {
        Held::Alone(_) => None,
        Held::Packed(packed) => Some(packed.first),
    };
    for settled in current.chunk_by(|(_, one), (_, next)| pack_of(one).is_some() && pack_of(one) == pack_of(next)) {
        match &settled[0] {
            (item, Held::Alone(in_flight)) => settle(state, queue, *item, in_flight)?,
            (_, Held::Packed(packed)) => {
                let place = |(item, _): &(u64, Held)| PackItemSet::one((item - packed.first) as u32);
                queue.remove_acked_items_from_pack(
                    state,
                    packed.first,
                    settled.iter().map(place).fold(PackItemSet::default(), PackItemSet::with),
                )?;
            }
        }
        for (item, _) in settled {
            queue.advance_lease_scan_start(*item);
        }
    }
    Ok(())
}

fn settle(state: &mut State<'_>, queue: &mut Queue, item: u64, in_flight: &InFlightRecord) -> Result<(), TableError> {
    let (room, number) = (queue.room, queue.number);
    state.set_in_flight_record(room, number, item, None);
    if in_flight.has_options {
        let record = queue.item(state, item)?;
        if record.is_tracked {
            job::conclude(state, room, &queue.job_id(item), job::Ending::Acked { attempt: in_flight.attempt() })?;
        }
        return queue.remove(state, item, &record);
    }
    state.overlay.delete(state.keys.item(room, number, item));
    queue.header.subtract_item_bytes(in_flight.bytes)
}
