//! Receives items for a consumer: leases ready items, or waits for some.
//!
//! A lease is a replicated command, so it survives the loss of this host. The wait exists only in the leader's memory,
//! so the gateway retries a receive whose host is lost. The retry returns the deliveries of the first attempt, because
//! each lease records the receive that took it.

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
use crate::queues::availability::{Availability, LeaseCandidate};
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
    /// True for a retry. The deliveries leased by the earlier attempt are returned first.
    pub again: bool,
    /// True for at-most-once delivery: items are removed as they are delivered.
    pub take: bool,
    /// The consumer restarted and does not know its earlier deliveries.
    pub restarted: bool,
}

/// Runs a receive. Returns deliveries, an empty response after the wait, or an error.
pub async fn receive(
    shard: &Shard,
    leading: &Arc<LeaderState>,
    mut request: Receive,
) -> Result<v1::ReceiveItemsResponse, Fault> {
    let until = Instant::now() + request.wait;
    if request.restarted && !request.again {
        stream_events::record_restart(shard, leading, &request.consumer_id()).await?;
    }
    let mut must_ask = request.again || matches!(request.receiver, Receiver::Request { .. });
    let taker = request.taker();
    // Join the wait list before checking the queue, so that a concurrent send wakes this receive.
    let mut place = leading.waiters.join(request.room, &request.queue);
    loop {
        let availability = taker.availability(shard)?;
        if must_ask || matches!(availability, Availability::Some { .. }) {
            let leased = lease(leading, &request).await?;
            if !leased.0.is_empty() {
                update_wakeup_after_lease(shard, &taker, &mut place)?;
                return response(leased, leading.time.stamp());
            }
            must_ask = false;
        }
        // The queue exists at this point. If a later iteration finds it missing, it was deleted meanwhile, and this
        // receive must not recreate it.
        request.create = false;
        if availability == Availability::ConsumerIsFull {
            // Leave the wait list: a full consumer could only forward wake-ups to other consumers.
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
            place.mark_queue_empty();
        }
        tokio::select! {
            biased;
            () = place.woken() => {}
            () = leading.ended.cancelled() => return Err(shard.not_leader()),
            () = tokio::time::sleep_until(until) => return empty(shard, leading, &request, &taker, place).await,
        }
    }
}

/// Waits until the consumer is below its delivery limit. Returns false if `until` passes first.
pub async fn freed(
    shard: &Shard,
    leading: &LeaderState,
    taker: &LeaseCandidate,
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
            () = leading.ended.cancelled() => return Err(shard.not_leader()),
            () = tokio::time::sleep_until(until) => return Ok(false),
        }
    }
}

/// Finishes a receive whose wait has timed out. An empty response tells the client that no item was ready, which only
/// the current leader can know. So this first confirms leadership, and then leases any items that became ready
/// meanwhile.
async fn empty(
    shard: &Shard,
    leading: &LeaderState,
    request: &Receive,
    taker: &LeaseCandidate,
    mut place: WaitListEntry<'_>,
) -> Result<v1::ReceiveItemsResponse, Fault> {
    shard.read_barrier().await?;
    let leased = match taker.availability(shard)? {
        Availability::Some { .. } => lease(leading, request).await?,
        Availability::Nothing | Availability::OnlySuspects | Availability::ConsumerIsFull => {
            (Vec::new(), shard.room_revision(request.room)?)
        }
    };
    update_wakeup_after_lease(shard, taker, &mut place)?;
    response(leased, leading.time.stamp())
}

/// Decides, after items were leased, whether `place` wakes the next waiter when it is dropped: only if items remain.
///
/// A needless wake-up could break the waiters' order. While the woken waiter is on its way to check the queue, a later
/// waiter could take newly arrived items.
pub fn update_wakeup_after_lease(
    shard: &Shard,
    taker: &LeaseCandidate,
    place: &mut WaitListEntry<'_>,
) -> Result<(), Fault> {
    match taker.availability(shard)? {
        // Items may remain that other waiters can receive, even if this consumer cannot.
        Availability::Some { .. } | Availability::OnlySuspects | Availability::ConsumerIsFull => {
            place.wake_next_waiter_on_drop()
        }
        Availability::Nothing => place.mark_queue_empty(),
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

    fn taker(&self) -> LeaseCandidate {
        LeaseCandidate {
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

/// Proposes a lease and returns its deliveries.
pub async fn propose_lease(
    leading: &LeaderState,
    participant: ParticipantName,
    operation: Operation,
) -> Result<(Vec<DeliveredItem>, Revision), Fault> {
    let origin = Origin::Call { participant };
    match leading.proposer.propose_when_ready(Command { origin, operation }).await? {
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
