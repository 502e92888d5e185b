//! Consumes `OPTIONS_QUEUE` through a `ConsumeItems` stream. The consumer keeps the same name for the whole run.
//!
//! The consumer sometimes drops its stream and opens a new one. If the gateway notifies the queue of the disconnect,
//! the consumer's unacked deliveries count as failed. Otherwise, the new stream repeats those deliveries.

use conclave_client::{ClientError, EventStream, Update, UpdateKind};
use conclave_proto::v1::ConsumeItemsRequest;
use conclave_proto::v1::event::Kind;
use tokio::time::timeout;

use super::actor::{ANSWER_WITHIN, Actor};
use super::consumer::{LEASE, delivery, delivery_to_history_record};
use super::delivery_actions::DeliveryActions;
use super::queue_name;
use super::queues::OPTIONS_QUEUE;
use super::recorder::Consuming;
use crate::history::StreamDelivery;

/// Maximum number of deliveries that the consumer holds without having acked or nacked them.
const WINDOW: u32 = 6;
/// Chance in percent, on each timer tick, that the consumer drops its stream and opens a new one.
const LEAVING: usize = 4;

pub async fn consume(mut actor: Actor) {
    let consuming = actor.recorder.consume(actor.number, actor.room, OPTIONS_QUEUE, LEASE);
    let mut actions = DeliveryActions::default();
    while actor.turn().await {
        let asked = actor.recorder.record_stream_opened(&consuming);
        let opened = timeout(ANSWER_WITHIN, actor.client.consume_items(request(&actor))).await;
        let Ok(Ok(mut stream)) = opened else { continue };
        while next(&mut actor, &mut stream, &consuming, asked, &mut actions).await {}
    }
}

fn request(actor: &Actor) -> ConsumeItemsRequest {
    ConsumeItemsRequest {
        parent: queue_name(&actor.name, OPTIONS_QUEUE),
        consumer: format!("stream-{}", actor.number),
        window: WINDOW,
        lease: LEASE.try_into().ok(),
    }
}

/// Waits for the stream's next response or the next tick of this workload client's timer. For a response, records its
/// deliveries. For a tick, sends the acks, nacks and lease extensions that are due. Returns false when the stream
/// should be closed.
async fn next(
    actor: &mut Actor,
    stream: &mut EventStream<ConsumeItemsRequest>,
    consuming: &Consuming,
    asked: u64,
    actions: &mut DeliveryActions,
) -> bool {
    tokio::select! {
        is_turn = actor.turn() => {
            if !is_turn {
                return false;
            }
            // `settle` acks or nacks deliveries, and records the outcomes in the history. A failed ack or nack needs no
            // retry, because the queue redelivers the item.
            actions.settle(actor, None).await;
            actor.dice.roll(100) >= LEAVING
        }
        told = stream.next() => take(actor, told, consuming, asked, actions),
    }
}

/// Records the deliveries in one message from the stream. Returns false if the stream has ended.
fn take(
    actor: &mut Actor,
    told: Option<Result<Update, ClientError>>,
    consuming: &Consuming,
    asked: u64,
    actions: &mut DeliveryActions,
) -> bool {
    let Some(Ok(update)) = told else { return false };
    let UpdateKind::Events(batch) = update.kind else { return true };
    // If the batch cannot be decoded, the consumer never acks its deliveries. The test still notices the failure,
    // because the checker reports items that remain in the queue at the end of the run.
    let Ok(events) = batch.events() else { return false };
    for event in events {
        let Some(Kind::Delivery(delivered)) = event.kind else { continue };
        let (at, received) = (actor.recorder.now(), delivery_to_history_record(&delivered));
        let revision = (event.revision > 0).then_some(event.revision);
        actor.recorder.hand(consuming, StreamDelivery { asked, at, revision, received });
        actions.decide(actor, delivery(&delivered));
    }
    true
}
