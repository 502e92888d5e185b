//! Serves a `ReceiveItems` call: leases ready items to the consumer, or waits until items are ready.
//!
//! Leases are replicated, so they survive the loss of this host. A waiting call exists only in the leader's memory. If
//! the host is lost, the gateway retries the call on the new leader. Each lease records the call that created it. The
//! retry can therefore find and return the items that the lost host had already leased for this call.

use std::sync::Arc;
use std::time::Duration;

use conclave_faults::{Point, reached};
use conclave_proto::v1;
use conclave_room::operation::LeaseItems;
use conclave_room::{Command, DeliveredItem, Operation, Origin, Outcome, Receiver};
use conclave_room_wire::items;
use conclave_room_wire::refusal::refused;
use conclave_telemetry::trace;
use conclave_types::{ParticipantName, QueueName, Revision, RoomUid, Timestamp};
use tokio::time::Instant;

use crate::faults::{self, Fault};
use crate::queues::availability::{Availability, ConsumerAskingForItems};
use crate::queues::consumers::ConsumerId;
use crate::queues::stream_events;
use crate::queues::waiters::WaitListEntry;
use crate::shard::Shard;
use crate::shard::leadership::LeaderState;

pub struct Receive {
    pub room: RoomUid,
    pub queue: QueueName,
    pub create: bool,
    pub max_items: u32,
    pub lease_ms: u64,
    pub wait: Duration,
    pub consumer: String,
    pub participant: ParticipantName,
    pub receiver: Receiver,
    /// True if the request repeats an earlier request. The deliveries that the earlier request leased are returned
    /// first.
    pub again: bool,
    /// True for at-most-once delivery: items are removed as they are delivered.
    pub take: bool,
    /// True if the consumer's process restarted and no longer knows which deliveries it holds.
    pub restarted: bool,
}

/// Serves one `ReceiveItems` call. Returns no deliveries if no item becomes available within the request's wait time.
pub async fn receive(
    shard: &Shard,
    leading: &Arc<LeaderState>,
    mut request: Receive,
) -> Result<v1::ReceiveItemsResponse, Fault> {
    let until = Instant::now() + request.wait;
    if request.restarted && !request.again {
        stream_events::record_consumer_restart(shard, leading, &request.consumer_id()).await?;
    }
    let mut must_ask = request.again || matches!(request.receiver, Receiver::Request { .. });
    let taker = request.taker();
    // Join the wait list before checking the queue, so that a concurrent send wakes this receive.
    let mut place = leading.waiters.join(request.room, &request.queue);
    loop {
        let availability = taker.availability(shard)?.with_announced_items(place.take_announced_items());
        if must_ask || matches!(availability, Availability::Some { .. }) {
            let leased = lease(leading, &request).await?;
            if !leased.0.is_empty() {
                wake_next_waiter_on_drop_if_items_remain(shard, &taker, &mut place)?;
                return response(leased, leading.time.stamp());
            }
            must_ask = false;
        }
        // The queue exists at this point. If the loop later finds the queue missing, the queue was deleted during the
        // wait, and this call must not recreate it.
        request.create = false;
        if availability == Availability::ConsumerIsFull {
            // Leave the wait list. A consumer at its delivery limit cannot take items, so it would only pass each
            // wake-up on to the next consumer.
            drop(place);
            if !freed(shard, leading, &taker, until).await? {
                let place = leading.waiters.join(request.room, &request.queue);
                return empty(shard, leading, &request, &taker, place).await;
            }
            place = leading.waiters.join(request.room, &request.queue);
            continue;
        }
        taker.check_room_exists(shard)?;
        if availability == Availability::OnlySuspects {
            place.forward_wakeup();
        } else {
            place.record_queue_found_empty();
        }
        tokio::select! {
            biased;
            () = place.woken() => {}
            () = leading.ended.cancelled() => return Err(shard.not_leader_error()),
            () = tokio::time::sleep_until(until) => return empty(shard, leading, &request, &taker, place).await,
        }
    }
}

/// Waits until the consumer holds fewer deliveries than its limit allows. Returns false if `until` passes first.
pub async fn freed(
    shard: &Shard,
    leading: &LeaderState,
    taker: &ConsumerAskingForItems,
    until: Instant,
) -> Result<bool, Fault> {
    loop {
        let mut full = leading.waiters.watch_for_free_delivery_slot(taker.room, &taker.queue, &taker.consumer);
        if taker.availability(shard)? != Availability::ConsumerIsFull {
            return Ok(true);
        }
        taker.check_room_exists(shard)?;
        tokio::select! {
            biased;
            () = full.freed() => {}
            () = leading.ended.cancelled() => return Err(shard.not_leader_error()),
            () = tokio::time::sleep_until(until) => return Ok(false),
        }
    }
}

/// Finishes a receive call whose wait has timed out. An empty response claims that no item was ready, but a deposed
/// leader may not know the newest items. This function therefore confirms leadership first, and then leases any items
/// that became ready meanwhile.
async fn empty(
    shard: &Shard,
    leading: &LeaderState,
    request: &Receive,
    taker: &ConsumerAskingForItems,
    mut place: WaitListEntry<'_>,
) -> Result<v1::ReceiveItemsResponse, Fault> {
    shard.read_barrier().await?;
    let leased = match taker.availability(shard)? {
        Availability::Some { .. } => lease(leading, request).await?,
        Availability::Nothing | Availability::OnlySuspects | Availability::ConsumerIsFull => {
            (Vec::new(), shard.room_revision(request.room)?)
        }
    };
    wake_next_waiter_on_drop_if_items_remain(shard, taker, &mut place)?;
    response(leased, leading.time.stamp())
}

/// Checks whether the queue still has items after a waiting consumer has leased some. `place` is that consumer's entry
/// in the queue's wait list. Dropping `place` will wake the next waiter only if items remain.
///
/// A needless wake-up could break the first-come-first-served order. A woken waiter is out of the wait list until its
/// task runs. Meanwhile, a waiter that arrived after it could take newly sent items.
pub fn wake_next_waiter_on_drop_if_items_remain(
    shard: &Shard,
    taker: &ConsumerAskingForItems,
    place: &mut WaitListEntry<'_>,
) -> Result<(), Fault> {
    place.take_pending_wakeup();
    match taker.availability(shard)? {
        // The queue may still have items for other waiting consumers, even if this consumer cannot receive them. So
        // wake the next waiter.
        Availability::Some { .. } | Availability::OnlySuspects | Availability::ConsumerIsFull => {
            place.wake_next_waiter_on_drop()
        }
        Availability::Nothing => place.record_queue_found_empty(),
    }
    Ok(())
}

impl Receive {
    fn consumer_id(&self) -> ConsumerId {
        ConsumerId {
            room: self.room,
            queue: self.queue.clone(),
            participant: self.participant.clone(),
            name: self.consumer.clone(),
        }
    }

    fn taker(&self) -> ConsumerAskingForItems {
        ConsumerAskingForItems {
            room: self.room,
            queue: self.queue.clone(),
            consumer: self.consumer.clone(),
            take: self.take,
            window: 0,
        }
    }
}

async fn lease(leading: &LeaderState, request: &Receive) -> Result<(Vec<DeliveredItem>, Revision), Fault> {
    let operation = Operation::LeaseItems(LeaseItems {
        room: request.room,
        queue: request.queue.clone(),
        create: request.create,
        max_items: request.max_items,
        lease_ms: request.lease_ms,
        consumer: request.consumer.clone(),
        receiver: request.receiver.clone(),
        again: request.again,
        take: request.take,
        window: 0,
    });
    propose_lease(leading, request.participant.clone(), operation).await
}

/// Proposes a command that leases items, and returns the resulting deliveries and the room's revision.
pub async fn propose_lease(
    leading: &LeaderState,
    participant: ParticipantName,
    operation: Operation,
) -> Result<(Vec<DeliveredItem>, Revision), Fault> {
    let origin = Origin::Call { participant };
    match leading.proposer.propose_when_queue_has_space(Command { origin, operation }).await? {
        Outcome::Leased { deliveries, revision } => {
            if !deliveries.is_empty() {
                reached(Point::LeaseCommitted);
            }
            Ok((deliveries, revision))
        }
        Outcome::Refused(refusal) => Err(refused(refusal)),
        other => Err(faults::unexpected_outcome("receive", &other)),
    }
}

fn response(
    (deliveries, revision): (Vec<DeliveredItem>, Revision),
    now: Timestamp,
) -> Result<v1::ReceiveItemsResponse, Fault> {
    let deliveries = deliveries.into_iter().map(|delivered| items::delivery(delivered, now));
    let deliveries: Vec<v1::Delivery> =
        deliveries.collect::<Result<_, _>>().map_err(|reason| faults::unreadable(&reason))?;
    deliveries.iter().for_each(|delivery| trace::delivered(&delivery.headers));
    Ok(v1::ReceiveItemsResponse { deliveries, revision: revision.0 })
}
