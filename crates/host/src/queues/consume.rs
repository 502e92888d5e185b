//! Hands a consumer of a queue its deliveries as they come: streaming instead of asking again and again.
//!
//! The credit is the consumer's window: how many deliveries it may hold at once. The state machine keeps what it holds
//! and enforces the window, so the credit survives a change of leaders, and each delivery that is settled makes room
//! for another without a frame of its own. Who comes back under its name first gets what it still holds, with the same
//! attempts, and ends the stream that it had before. Deliveries of a [crashed client](crate::queues::stream_events) go back to
//! the queue instead.
//!
//! Consumers take turns: each takes its share of what is ready, then stands at the end of the line again. A consumer
//! that received a suspect (an item that may crash its consumer) receives nothing else until it settles that.
//!
//! Bounds: two elements that wait to be sent, each of at most 704 KiB or one item; deliveries in them are leased already
//! and count in the window.

use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;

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

use crate::events::feed::element::Element;
use crate::events::feed::place::FeedPlace;
use crate::faults::{self, Fault};
use crate::queues::consumers::{ConsumerId, Standing};
use crate::queues::outlook::{Outlook, Taker};
use crate::queues::receive::{freed, propose_lease, tell_what_is_left};
use crate::queues::stream_events;
use crate::shard::leadership::Leading;
use crate::shard::{Shard, broken};

/// Most deliveries that a consumer may hold.
pub const MAX_WINDOW: u32 = 1_000;
/// Elements that wait to be sent.
const ELEMENTS: usize = 2;
/// Most items of one turn.
const TURN_ITEMS: u32 = 64;
/// Deliveries, and their bytes, of one element with what a consumer held before.
const HELD_PAGE: (usize, usize) = (128, 512 << 10);

/// What a stream of deliveries asks for.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Consume {
    pub queue: QueueName,
    pub create: bool,
    pub consumer: String,
    pub window: u32,
    /// 0 for the queue's.
    pub lease_ms: u64,
    pub stream: ClientStream,
}

/// Identity of a delivery stream on the client's side.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ClientStream {
    /// Unique name that the gateway or session gave the stream.
    pub name: String,
    /// Whether the client had this stream before, on another connection.
    pub is_resumed: bool,
}

/// The name of a consumer that was given none: nobody else's, because no client can choose one with a slash. `stream`
/// tells it apart from the participant's others, and stays the same wherever it goes on.
pub fn own_name(participant: &ParticipantName, stream: &str) -> String {
    format!("{participant}/{stream}")
}

/// The deliveries of one consumer on one stream. Dropping it ends the consuming; what it holds stays leased.
pub struct Deliveries {
    elements: mpsc::Receiver<Result<Element, Fault>>,
    window: Arc<Window>,
    task: AbortHandle,
    id: ConsumerId,
    stream: String,
    /// Cancelled once a newer stream has what this one held.
    superseded: CancellationToken,
    shard: Arc<Shard>,
    /// Counts it among its streams.
    leading: Arc<Leading>,
}

/// How many deliveries the consumer may hold; may grow.
struct Window {
    size: AtomicU32,
    grown: Notify,
}

impl Deliveries {
    /// Begins to consume. `wake` is notified whenever there may be an element.
    pub fn begin(at: FeedPlace, asked: Consume, wake: Arc<Notify>) -> Self {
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
        let standing = leading.consumers.begin(id.clone(), &stream);
        let superseded = standing.superseded.clone();
        let consuming =
            Consumer { at, asked, id: id.clone(), standing, window: window.clone(), out: Out { sender, wake } };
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
        // What still waits to be sent is the newer stream's.
        if self.superseded.is_cancelled() {
            return Err(superseded(&self.id.name));
        }
        self.elements.try_recv().ok().transpose()
    }

    /// Lets the consumer hold more.
    pub fn widen(&self, by: u32) {
        let grown = |size: u32| Some(size.saturating_add(by).min(MAX_WINDOW));
        let _ = self.window.size.fetch_update(Ordering::Relaxed, Ordering::Relaxed, grown);
        self.window.grown.notify_one();
    }
}

impl Drop for Deliveries {
    fn drop(&mut self) {
        self.task.abort();
        self.leading.delivery_streams.fetch_sub(1, Ordering::Relaxed);
    }
}

/// How many of the ready items one takes of all who wait, itself among them: a burst is everybody's.
fn share(ready: u64, waiting: usize) -> u32 {
    let share = ready.div_ceil((waiting as u64).max(1));
    u32::try_from(share).unwrap_or(TURN_ITEMS).clamp(1, TURN_ITEMS)
}

fn superseded(consumer: &str) -> Fault {
    let why = format!("a newer stream of the consumer {consumer} has begun and was given what this one held");
    Fault::new(ErrorReason::Superseded, why)
}

struct Consumer {
    at: FeedPlace,
    asked: Consume,
    id: ConsumerId,
    standing: Standing,
    window: Arc<Window>,
    out: Out,
}

struct Out {
    sender: mpsc::Sender<Result<Element, Fault>>,
    wake: Arc<Notify>,
}

impl Out {
    /// Returns whether anybody still wants it.
    async fn send(&self, element: Result<Element, Fault>) -> bool {
        let sent = self.sender.send(element).await.is_ok();
        self.wake.notify_one();
        sent
    }
}

impl Consumer {
    async fn run(self) {
        tokio::select! {
            biased;
            // The stream says so itself once it looks.
            () = self.standing.superseded.cancelled() => self.out.wake.notify_one(),
            ended = self.consume() => if let Err(fault) = ended {
                self.out.send(Err(fault)).await;
            }
        }
    }

    async fn consume(&self) -> Result<(), Fault> {
        let _alone = self.standing.alone().await;
        // Makes the queue if it is missing; one that is missing later was deleted. Takes nothing, and stands behind all that
        // an earlier stream of this consumer was about to take when it was left: that is held as well.
        self.lease(0, self.taker().window, self.asked.create).await?;
        stream_events::record_start(&self.at.shard, &self.at.leading, &self.id, self.asked.stream.is_resumed).await?;
        if !self.send_held().await? || !self.out.send(Ok(Element::live(Revision(0), bytes::Bytes::new()))).await {
            return Ok(());
        }
        let (shard, leading) = (&self.at.shard, &self.at.leading);
        // Join before looking: a send in between wakes this consumer.
        let join = || leading.waiters.join(self.at.room, &self.asked.queue);
        let mut place = join();
        loop {
            let taker = self.taker();
            match taker.outlook(shard)? {
                Outlook::Some { ready } => {
                    let share = share(ready, leading.waiters.waiting(self.at.room, &self.asked.queue));
                    let (deliveries, revision) = self.lease(share, taker.window, false).await?;
                    let is_empty = deliveries.is_empty();
                    let isolation_ms = deliveries.iter().map(|delivered| delivered.isolation_ms).max();
                    tell_what_is_left(shard, &taker, &mut place)?;
                    drop(place);
                    if !is_empty && !self.out.send(self.element(deliveries, revision)).await {
                        return Ok(());
                    }
                    if let Some(ms @ 1..) = isolation_ms {
                        self.wait_until_free(ms).await?;
                        // Checks the queue without waiting for a wake-up. The waiters in line may be busy and skip
                        // suspects.
                        place = join();
                        continue;
                    }
                    place = join();
                    // Where there is plenty, nobody has to wait for a turn.
                    if share < TURN_ITEMS && !place.is_alone {
                        tokio::select! {
                            biased;
                            () = place.woken() => {}
                            () = leading.ended.cancelled() => return Err(shard.not_leader()),
                        }
                    }
                }
                Outlook::Nothing => {
                    taker.room_is_there(shard)?;
                    place.left_nothing();
                    tokio::select! {
                        biased;
                        () = place.woken() => {}
                        () = leading.ended.cancelled() => return Err(shard.not_leader()),
                    }
                }
                Outlook::OnlySuspects => {
                    let mut freed = leading.waiters.while_full(self.at.room, &self.asked.queue, &self.asked.consumer);
                    if taker.outlook(shard)? != Outlook::OnlySuspects {
                        continue;
                    }
                    place.pass_on();
                    tokio::select! {
                        biased;
                        () = place.woken() => {}
                        () = freed.freed() => {}
                        () = leading.ended.cancelled() => return Err(shard.not_leader()),
                    }
                }
                Outlook::ConsumerIsFull => {
                    // Not in the line: it would only pass on what others can use.
                    drop(place);
                    tokio::select! {
                        biased;
                        () = self.window.grown.notified() => {}
                        is_free = freed(shard, leading, &taker, far_away()) => drop(is_free?),
                    }
                    place = join();
                }
            }
        }
    }

    /// Waits until the consumer holds no delivery, but not longer than `ms`.
    async fn wait_until_free(&self, ms: u64) -> Result<(), Fault> {
        let FeedPlace { shard, leading, room, .. } = &self.at;
        let Consume { queue, consumer, .. } = &self.asked;
        let until = Instant::now() + Duration::from_millis(ms);
        loop {
            let mut freed = leading.waiters.while_full(*room, queue, consumer);
            let held = read::held_by(&shard.tables(), shard.group_id(), *room, queue, consumer);
            if held.map_err(broken)? == 0 {
                return Ok(());
            }
            tokio::select! {
                biased;
                () = freed.freed() => {}
                () = leading.ended.cancelled() => return Err(shard.not_leader()),
                () = tokio::time::sleep_until(until) => return Ok(()),
            }
        }
    }

    fn taker(&self) -> Taker {
        let Consume { queue, consumer, .. } = &self.asked;
        let window = self.window.size.load(Ordering::Relaxed);
        Taker { room: self.at.room, queue: queue.clone(), consumer: consumer.clone(), take: false, window }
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

    /// What the consumer took on an earlier stream and still holds. Returns whether anybody still wants it.
    async fn send_held(&self) -> Result<bool, Fault> {
        let (shard, Consume { queue, consumer, .. }) = (&self.at.shard, &self.asked);
        let participant = &self.at.claims.participant;
        let mut after = 0;
        loop {
            let (group, room) = (shard.group_id(), self.at.room);
            let held =
                read::held(&shard.snapshot_tables(), group, room, queue, participant, consumer, after, HELD_PAGE);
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
                revision: revision.0,
                time: Some(time),
                participant: delivery.sender.clone(),
                kind: Some(v1::event::Kind::Delivery(delivery)),
            }));
        }
        Ok(Element::events(revision, batch))
    }
}

/// No receive waits so long.
fn far_away() -> Instant {
    Instant::now() + Duration::from_secs(365 * 24 * 60 * 60)
}
