//! Streams a queue's deliveries to a consumer, so that the consumer does not have to poll.
//!
//! The consumer's window limits the flow: the window is the number of unacknowledged deliveries that the consumer may
//! hold. The replicated state machine tracks the held deliveries and enforces the window, so flow control survives a
//! leader change. Each ack or nack makes room for another delivery; the client sends no separate flow-control frame.
//!
//! When a consumer reconnects under the same name, the new stream ends the previous stream. The new stream first
//! resends the deliveries that the consumer still holds, with the same attempt numbers. The deliveries of a [crashed
//! client](crate::queues::stream_events) are not resent; their items go back to the queue.
//!
//! Consumers are served round-robin: each consumer leases its share of the ready items, then moves to the end of the
//! wait list. An item that may have crashed an earlier consumer is delivered alone. Its new consumer receives nothing
//! else until it acks or nacks that item.
//!
//! A stream buffers at most two batches of deliveries for sending. A batch holds at most 704 KiB, or a single larger
//! item. Buffered deliveries are already leased, and count toward the consumer's limit on unacknowledged deliveries.

use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;

use conclave_admission::Held;
use conclave_proto::events::{EncodedEvent, EventBatch};
use conclave_proto::v1;
use conclave_proto::v1::ErrorReason;
use conclave_room::operation::LeaseItems;
use conclave_room::{DeliveredItem, Operation, Receiver, read};
use conclave_room_wire::items;
use conclave_telemetry::trace;
use conclave_types::{ParticipantName, QueueName, Revision};
use tokio::sync::{Notify, mpsc};
use tokio::task::AbortHandle;
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;
use tracing::debug;

use crate::events::feed::element::{ELEMENT_BYTES, Element, ElementBody};
use crate::events::feed::place::SubscriptionContext;
use crate::faults::{self, Fault};
use crate::memory::MemoryShare;
use crate::queues::availability::{Availability, ConsumerAskingForItems};
use crate::queues::consumers::{ConsumerId, ConsumerStreamRegistration};
use crate::queues::receive::{freed, propose_lease, wake_next_waiter_on_drop_if_items_remain};
use crate::queues::stream_events;
use crate::shard::leadership::LeaderState;
use crate::shard::{Shard, broken};

/// Maximum number of deliveries that a consumer may hold.
pub const MAX_WINDOW: u32 = 1_000;
/// Maximum number of delivery batches and other stream elements that are buffered for sending.
const ELEMENTS: usize = 2;
/// Maximum number of items that a consumer leases at once, before the next consumer gets its turn.
const TURN_ITEMS: u32 = 64;
/// Limits on one batch of resent deliveries, as (deliveries, bytes). A new stream starts by resending the deliveries
/// that its consumer already holds.
pub const HELD_PAGE: (usize, usize) = (128, 512 << 10);

/// Parameters of a delivery stream.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Consume {
    pub queue: QueueName,
    pub create: bool,
    pub consumer: String,
    pub window: u32,
    /// Lease duration; 0 means the queue's default.
    pub lease_ms: u64,
    pub stream: ClientStreamIdentity,
}

/// Identifies a client's stream of queue deliveries. The identity stays the same when the client resumes the stream on
/// another connection.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ClientStreamIdentity {
    /// Unique name that the gateway or session gave the stream.
    pub name: String,
    /// True if the client continues a stream that it started on another connection; false for a new stream.
    pub is_resumed: bool,
}

/// Returns the name for a consumer whose client chose none: `participant/stream`. Clients cannot choose names with a
/// slash, so the default name never collides with a chosen name. `stream` tells the consumers of one participant apart,
/// and stays the same when the stream moves to another host.
pub fn default_consumer_name(participant: &ParticipantName, stream: &str) -> String {
    format!("{participant}/{stream}")
}

/// One consumer's delivery stream. Dropping it stops consuming; deliveries that the consumer holds stay leased.
pub struct Deliveries {
    elements: mpsc::Receiver<(Result<Element, Fault>, Held)>,
    window: Arc<Window>,
    task: AbortHandle,
    id: ConsumerId,
    stream: String,
    /// Cancelled when a newer stream of the same consumer takes over its deliveries.
    superseded: CancellationToken,
    shard: Arc<Shard>,
    /// The state of this host's leadership of the shard. Its `delivery_streams` counter includes this stream.
    leading: Arc<LeaderState>,
}

/// Number of unacknowledged deliveries that the consumer may hold. The client can raise the number while the stream is
/// open.
struct Window {
    size: AtomicU32,
    grown: Notify,
}

impl Deliveries {
    /// Starts a task that leases items for the consumer. The task notifies `wake` whenever `next` may have something to
    /// return.
    pub fn begin(at: SubscriptionContext, asked: Consume, wake: Arc<Notify>) -> Self {
        let (sender, elements) = mpsc::channel(ELEMENTS);
        let window = Arc::new(Window { size: AtomicU32::new(asked.window), grown: Notify::new() });
        let (shard, leading, stream) = (at.shard.clone(), at.leading.clone(), asked.stream.name.clone());
        leading.delivery_streams.fetch_add(1, Ordering::Relaxed);
        let id = ConsumerId {
            room: at.room,
            queue: asked.queue.clone(),
            participant: at.claims.participant.clone(),
            name: asked.consumer.clone(),
        };
        let registration = leading.consumers.begin(id.clone(), &stream);
        let superseded = registration.superseded.clone();
        let out = Out { sender, wake, memory: at.read_ahead() };
        let consuming = Consumer { at, asked, id: id.clone(), registration, window: window.clone(), out };
        let task = tokio::spawn(async move { consuming.run().await }).abort_handle();
        Deliveries { elements, window, task, id, stream, superseded, shard, leading }
    }

    /// Ends the stream and records that its client disconnected.
    pub async fn disconnect(self) {
        let recorded =
            stream_events::record_disconnect(&self.shard, &self.leading, self.id.clone(), &self.stream).await;
        if let Err(fault) = recorded {
            debug!(reason = ?fault.reason, "disconnect of a consumer not recorded; a crash will not count as an attempt");
        }
    }

    pub fn is_pending(&self) -> bool {
        !self.elements.is_empty() || self.superseded.is_cancelled()
    }

    pub fn next(&mut self) -> Result<Option<Element>, Fault> {
        // If a newer stream of this consumer has taken over, do not return the buffered deliveries. The newer stream
        // resends them.
        if self.superseded.is_cancelled() {
            return Err(superseded(&self.id.name));
        }
        self.elements.try_recv().ok().map(|(element, _)| element).transpose()
    }

    /// Lets the consumer hold `by` more unacknowledged deliveries, up to [`MAX_WINDOW`].
    pub fn widen(&self, by: u32) {
        let grown = |size: u32| Some(size.saturating_add(by).min(MAX_WINDOW));
        let _ = self.window.size.try_update(Ordering::Relaxed, Ordering::Relaxed, grown);
        self.window.grown.notify_one();
    }
}

impl Drop for Deliveries {
    fn drop(&mut self) {
        self.task.abort();
        self.leading.delivery_streams.fetch_sub(1, Ordering::Relaxed);
    }
}

/// Returns how many of the `ready` items one consumer may lease, so that all `waiting` consumers get an equal share.
/// `waiting` includes this consumer.
fn share(ready: u64, waiting: usize) -> u32 {
    let share = ready.div_ceil((waiting as u64).max(1));
    u32::try_from(share).unwrap_or(TURN_ITEMS).clamp(1, TURN_ITEMS)
}

fn superseded(consumer: &str) -> Fault {
    let why = format!("a newer stream of the consumer {consumer} has begun and was given what this one held");
    Fault::new(ErrorReason::Superseded, why)
}

struct Consumer {
    at: SubscriptionContext,
    asked: Consume,
    id: ConsumerId,
    registration: ConsumerStreamRegistration,
    window: Arc<Window>,
    out: Out,
}

struct Out {
    sender: mpsc::Sender<(Result<Element, Fault>, Held)>,
    wake: Arc<Notify>,
    memory: MemoryShare,
}

impl Out {
    /// Sends an element to the stream. Returns false if the stream was dropped.
    async fn send(&self, element: Result<Element, Fault>) -> bool {
        let bytes = match &element {
            Ok(Element { body: ElementBody::Events(batch), .. }) => batch.len(),
            _ => 0,
        };
        let sent = self.sender.send((element, self.memory.charge(bytes))).await.is_ok();
        self.wake.notify_one();
        sent
    }
}

impl Consumer {
    async fn run(self) {
        tokio::select! {
            biased;
            // The same consumer has opened a newer stream, which replaces this one. Wake the task that reads this
            // stream, so that it gets the `Superseded` error from `Deliveries::next`.
            () = self.registration.superseded.cancelled() => self.out.wake.notify_one(),
            ended = self.consume() => if let Err(fault) = ended {
                self.out.send(Err(fault)).await;
            }
        }
    }

    async fn consume(&self) -> Result<(), Fault> {
        let _alone = self.registration.alone().await;
        // Before delivering anything, propose a command that leases zero items, for two reasons:
        //
        // - The command creates the queue if needed. So if the queue is missing later, this stream knows that it was
        //   deleted.
        // - The consumer's previous stream may still have a lease command in flight. The zero-item command is applied
        //   after that command, so `resend_held_deliveries` below finds every delivery of the previous stream.
        self.lease(0, self.taker().window, self.asked.create).await?;
        stream_events::record_stream_start(&self.at.shard, &self.at.leading, &self.id, self.asked.stream.is_resumed)
            .await?;
        if !self.resend_held_deliveries().await?
            || !self.out.send(Ok(Element::live(Revision(0), bytes::Bytes::new()))).await
        {
            return Ok(());
        }
        let (shard, leading) = (&self.at.shard, &self.at.leading);
        // Join the wait list before checking the queue, so that a concurrent send wakes this consumer.
        let join = || leading.waiters.join(self.at.room, &self.asked.queue);
        let mut place = join();
        loop {
            let taker = self.taker();
            match taker.availability(shard)?.with_announced_items(place.take_announced_items()) {
                Availability::Some { .. } if !self.out.memory.has_room(ELEMENT_BYTES) => {
                    // Leave the wait list, so that other consumers get the items meanwhile.
                    drop(place);
                    self.out.memory.wait_for_room(ELEMENT_BYTES).await;
                    place = join();
                }
                Availability::Some { ready } => {
                    let expected = self.out.memory.charge(ELEMENT_BYTES);
                    let share = share(ready, leading.waiters.waiting(self.at.room, &self.asked.queue));
                    let (deliveries, revision) = self.lease(share, taker.window, false).await?;
                    drop(expected);
                    let is_empty = deliveries.is_empty();
                    let isolation_ms = deliveries.iter().map(|delivered| delivered.isolation_ms).max();
                    wake_next_waiter_on_drop_if_items_remain(shard, &taker, &mut place)?;
                    drop(place);
                    if !is_empty && !self.out.send(self.element(deliveries, revision)).await {
                        return Ok(());
                    }
                    if let Some(ms @ 1..) = isolation_ms {
                        self.wait_until_no_delivery_is_held(ms).await?;
                        // Rejoin the wait list and check the queue at once, without waiting for a wake-up. An item that
                        // is suspected of crashing consumers goes only to a consumer that holds no deliveries. The
                        // consumers ahead in the list may still hold deliveries, so this consumer may be the only one
                        // that can take such an item.
                        place = join();
                        continue;
                    }
                    place = join();
                    // Wait until the consumers ahead in the wait list have taken their items. Skip the wait if no
                    // consumer is ahead, or if so many items are ready that every consumer can get `TURN_ITEMS` of
                    // them.
                    if share < TURN_ITEMS && !place.is_alone {
                        tokio::select! {
                            biased;
                            () = place.woken() => {}
                            () = leading.ended.cancelled() => return Err(shard.not_leader_error()),
                        }
                    }
                }
                Availability::Nothing => {
                    taker.check_room_exists(shard)?;
                    place.record_queue_found_empty();
                    tokio::select! {
                        biased;
                        () = place.woken() => {}
                        () = leading.ended.cancelled() => return Err(shard.not_leader_error()),
                    }
                }
                Availability::OnlySuspects => {
                    let mut freed = leading.waiters.watch_for_free_delivery_slot(
                        self.at.room,
                        &self.asked.queue,
                        &self.asked.consumer,
                    );
                    if taker.availability(shard)? != Availability::OnlySuspects {
                        continue;
                    }
                    place.forward_wakeup();
                    tokio::select! {
                        biased;
                        () = place.woken() => {}
                        () = freed.freed() => {}
                        () = leading.ended.cancelled() => return Err(shard.not_leader_error()),
                    }
                }
                Availability::ConsumerIsFull => {
                    // Leave the wait list. A consumer at its delivery limit cannot take items, so it would only pass
                    // each wake-up on to the next consumer.
                    drop(place);
                    tokio::select! {
                        biased;
                        () = self.window.grown.notified() => {}
                        has_free_permit = freed(shard, leading, &taker, far_future_deadline()) => drop(has_free_permit?),
                    }
                    place = join();
                }
            }
        }
    }

    /// Waits until the consumer holds no delivery, but at most `ms` milliseconds.
    async fn wait_until_no_delivery_is_held(&self, ms: u64) -> Result<(), Fault> {
        let SubscriptionContext { shard, leading, room, .. } = &self.at;
        let Consume { queue, consumer, .. } = &self.asked;
        let until = Instant::now() + Duration::from_millis(ms);
        loop {
            let mut freed = leading.waiters.watch_for_free_delivery_slot(*room, queue, consumer);
            let held = read::held_by(&shard.tables(), shard.id(), *room, queue, consumer);
            if held.map_err(broken)? == 0 {
                return Ok(());
            }
            tokio::select! {
                biased;
                () = freed.freed() => {}
                () = leading.ended.cancelled() => return Err(shard.not_leader_error()),
                () = tokio::time::sleep_until(until) => return Ok(()),
            }
        }
    }

    fn taker(&self) -> ConsumerAskingForItems {
        let Consume { queue, consumer, .. } = &self.asked;
        let window = self.window.size.load(Ordering::Relaxed);
        ConsumerAskingForItems {
            room: self.at.room,
            queue: queue.clone(),
            consumer: consumer.clone(),
            take: false,
            window,
        }
    }

    async fn lease(&self, max_items: u32, window: u32, create: bool) -> Result<(Vec<DeliveredItem>, Revision), Fault> {
        let Consume { queue, consumer, lease_ms, .. } = &self.asked;
        let participant = self.at.claims.participant.clone();
        let operation = Operation::LeaseItems(LeaseItems {
            room: self.at.room,
            queue: queue.clone(),
            create,
            max_items,
            lease_ms: *lease_ms,
            consumer: consumer.clone(),
            receiver: Receiver::Consumer { participant: participant.clone() },
            again: false,
            take: false,
            window,
        });
        propose_lease(&self.at.leading, participant, operation).await
    }

    /// Resends the unacknowledged deliveries that the consumer got on an earlier stream. Returns false if the current
    /// stream was dropped.
    async fn resend_held_deliveries(&self) -> Result<bool, Fault> {
        let (shard, Consume { queue, consumer, .. }) = (&self.at.shard, &self.asked);
        let participant = &self.at.claims.participant;
        let mut after = 0;
        loop {
            self.out.memory.wait_for_room(0).await;
            let (shard_id, room) = (shard.id(), self.at.room);
            let held =
                read::held(&shard.snapshot_tables(), shard_id, room, queue, participant, consumer, after, HELD_PAGE);
            let held = held.map_err(broken)?;
            let Some(last) = held.last() else { return Ok(true) };
            after = last.delivery.item;
            if !self.out.send(self.element(held, Revision(0))).await {
                return Ok(false);
            }
        }
    }

    fn element(&self, deliveries: Vec<DeliveredItem>, revision: Revision) -> Result<Element, Fault> {
        let now = self.at.leading.time.stamp();
        let mut batch = EventBatch::default();
        for delivered in deliveries {
            let time = conclave_proto::time::timestamp(delivered.send_time);
            let delivery = items::delivery(delivered, now).map_err(|reason| faults::unreadable(&reason))?;
            trace::delivered(&delivery.headers);
            batch.push(&EncodedEvent::of(&v1::Event {
                commit_revision: 0,
                revision: revision.0,
                time: Some(time),
                participant: delivery.sender.clone(),
                kind: Some(v1::event::Kind::Delivery(delivery)),
            }));
        }
        Ok(Element::events(revision, batch))
    }
}

/// Returns a deadline so far in the future that it is never reached.
fn far_future_deadline() -> Instant {
    Instant::now() + Duration::from_secs(365 * 24 * 60 * 60)
}
