//! Consumes the queue with item options through a delivery stream, under one consumer name for the whole run.
//!
//! The consumer sometimes drops its stream and opens a new one. If the gateway reported the disconnect, the deliveries
//! that the consumer held count as failed. Otherwise the new stream repeats them.

use conclave_client::{ClientError, EventStream, Update, UpdateKind};
use conclave_proto::v1::ConsumeItemsRequest;
use conclave_proto::v1::event::Kind;
use tokio::time::timeout;

use super::actor::{ANSWER_WITHIN, Actor};
use super::consumer::{LEASE, delivery, delivery_record};
use super::delivery_actions::DeliveryActions;
use super::queue_name;
use super::queues::OPTIONS_QUEUE;
use super::recorder::Consuming;
use crate::history::StreamDelivery;

/// Maximum number of unsettled deliveries that the consumer holds.
const WINDOW: u32 = 6;
/// Percentage of turns on which the consumer drops its stream and opens a new one.
const LEAVING: usize = 4;

pub async fn consume(mut actor: Actor) {
    let consuming = actor.recorder.consume(actor.number, actor.room, OPTIONS_QUEUE, LEASE);
    let mut actions = DeliveryActions::default();
    while actor.turn().await {
        let asked = actor.recorder.open_stream(&consuming);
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

/// Waits for the next stream element or the actor's timer. Handles the element, or on the timer sends the acks, nacks
/// and extensions that are due. Returns false when the stream should be closed.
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
            // The outcomes are recorded, and items whose call had no effect are redelivered.
            actions.settle(actor, None).await;
            actor.dice.roll(100) >= LEAVING
        }
        told = stream.next() => take(actor, told, consuming, asked, actions),
    }
}

/// Records the deliveries in one element of the stream. Returns false if the stream has ended.
fn take(
    actor: &mut Actor,
    told: Option<Result<Update, ClientError>>,
    consuming: &Consuming,
    asked: u64,
    actions: &mut DeliveryActions,
) -> bool {
    let Some(Ok(update)) = told else { return false };
    let UpdateKind::Events(batch) = update.kind else { return true };
    // Deliveries that cannot be decoded are never acked. The failure is not hidden: the checker reports the items left
    // in the queue at the end.
    let Ok(events) = batch.events() else { return false };
    for event in events {
        let Some(Kind::Delivery(delivered)) = event.kind else { continue };
        let (at, received) = (actor.recorder.now(), delivery_record(&delivered));
        let revision = (event.revision > 0).then_some(event.revision);
        actor.recorder.hand(consuming, StreamDelivery { asked, at, revision, received });
        actions.decide(actor, delivery(&delivered));
    }
    true
}
