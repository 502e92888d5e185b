//! Queue consumers that poll with receive calls. A consumer acks most deliveries at once. To make leases expire, it
//! acks some deliveries too late and others never. On the queue whose items have options, `DeliveryActions` chooses
//! what the consumer does with each delivery.

use std::collections::VecDeque;
use std::time::Duration;

use conclave_proto::v1::ack_deliveries_response::Result as Acknowledged;
use conclave_proto::v1::{
    AckDeliveriesRequest, AckDeliveriesResponse, Delivery as Delivered, DeliveryId, ReceiveItemsRequest,
    ReceiveItemsResponse,
};
use tokio::time::Instant;

use super::actor::{Actor, Attached};
use super::delivery_actions::DeliveryActions;
use super::queue_name;
use super::queues::{DEFAULT_QUEUE, OPTIONS_QUEUE};
use super::reply::CallResult;
use crate::history::{AckResult, Answer, Call, Delivery, Received, Value};

/// Upper bound for the number of items per receive.
const RECEIVE_ITEMS: usize = 6;
/// Lease duration: much longer than an ack takes, but short enough that many leases expire in a run.
pub const LEASE: Duration = Duration::from_secs(5);
const WAIT: Duration = Duration::from_millis(500);
/// Percentage of deliveries that are never acked. `LATE` is the percentage that is acked only after the lease has
/// expired.
const FORGOTTEN: usize = 4;
const LATE: usize = 4;
/// Time for which a consumer holds a delivery that it acks late on purpose. It is longer than the lease.
pub const LATE_AFTER: Duration = Duration::from_secs(7);
/// Chance in percent, on each timer tick, that a consumer closes its session without acking the deliveries it holds.
const LEAVING: usize = 2;

pub async fn consume(mut actor: Actor) {
    let mut late: VecDeque<(Instant, Delivery)> = VecDeque::new();
    while let Some(attached) = actor.attach().await {
        while actor.turn().await {
            let CallResult::Done(received) = receive(&actor, &attached, DEFAULT_QUEUE).await else { break };
            let mut deliveries = Vec::new();
            for delivery in received.deliveries.iter().map(delivery) {
                match actor.dice.roll(100) {
                    roll if roll < FORGOTTEN => {}
                    roll if roll < FORGOTTEN + LATE => late.push_back((Instant::now() + LATE_AFTER, delivery)),
                    _ => deliveries.push(delivery),
                }
            }
            let mut lost = !deliveries.is_empty()
                && !ack(&actor, Some(&attached), DEFAULT_QUEUE, deliveries).await.has_known_outcome();
            if let Some((_, delivery)) = late.pop_front_if(|(due, _)| *due <= Instant::now()) {
                lost |= !ack(&actor, Some(&attached), DEFAULT_QUEUE, vec![delivery]).await.has_known_outcome();
            }
            if lost || actor.dice.roll(100) < LEAVING {
                break;
            }
        }
        attached.close().await;
    }
}

/// Receives items from the queue whose items have delivery options (priority, delay, group or message id).
pub async fn consume_items_with_options(mut actor: Actor) {
    let mut actions = DeliveryActions::default();
    while let Some(attached) = actor.attach().await {
        while actor.turn().await {
            let CallResult::Done(received) = receive(&actor, &attached, OPTIONS_QUEUE).await else { break };
            for delivered in &received.deliveries {
                actions.decide(&mut actor, delivery(delivered));
            }
            if !actions.settle(&mut actor, Some(&attached)).await || actor.dice.roll(100) < LEAVING {
                break;
            }
        }
        attached.close().await;
    }
}

async fn receive(actor: &Actor, attached: &Attached, queue: u16) -> CallResult<ReceiveItemsResponse> {
    let request = receive_request(&actor.name, queue, 1 + RECEIVE_ITEMS as u32 / 2, WAIT, LEASE);
    let call = Call::Receive { queue, lease_ms: LEASE.as_millis() as u64 };
    actor.ask(Some(attached.number), call, || attached.session.receive_items(request), received).await
}

/// Builds a receive request for one of a room's queues.
pub fn receive_request(room: &str, queue: u16, most: u32, wait: Duration, lease: Duration) -> ReceiveItemsRequest {
    ReceiveItemsRequest {
        parent: queue_name(room, queue),
        max_items: most,
        wait: wait.try_into().ok(),
        lease: lease.try_into().ok(),
        ..Default::default()
    }
}

/// Converts a receive response to its history record: the revision and the deliveries.
pub fn received(response: &ReceiveItemsResponse) -> (u64, Answer) {
    let deliveries = response.deliveries.iter().map(delivery_to_history_record).collect();
    (response.revision, Answer::Received { deliveries })
}

/// Converts one delivery to its history record.
pub fn delivery_to_history_record(delivered: &Delivered) -> Received {
    Received {
        delivery: delivery(delivered),
        value: Value::parse_from_body(&delivered.body),
        sent_revision: delivered.revision,
    }
}

pub fn delivery(delivered: &Delivered) -> Delivery {
    let DeliveryId { item, attempt } = delivered.id.unwrap_or_default();
    Delivery { item, attempt }
}

/// Acks deliveries through the session if one is given, otherwise by a unary call with a request id.
pub async fn ack(
    actor: &Actor,
    attached: Option<&Attached>,
    queue: u16,
    deliveries: Vec<Delivery>,
) -> CallResult<AckDeliveriesResponse> {
    let mut request = AckDeliveriesRequest {
        parent: queue_name(&actor.name, queue),
        deliveries: ids(&deliveries),
        ..Default::default()
    };
    let acked = |response: &AckDeliveriesResponse| settled(response.revision, response.results());
    match attached {
        Some(Attached { session, number }) => {
            let call = Call::Ack { queue, deliveries };
            actor.ask(Some(*number), call, || session.ack_deliveries(request), acked).await
        }
        None => {
            request.request_id = request_id(actor, "ack", queue, &deliveries);
            let call = Call::Ack { queue, deliveries };
            actor.ask(None, call, || actor.client.ack_deliveries(request), acked).await
        }
    }
}

pub fn ids(deliveries: &[Delivery]) -> Vec<DeliveryId> {
    deliveries.iter().map(|Delivery { item, attempt }| DeliveryId { item: *item, attempt: *attempt }).collect()
}

/// Returns the request id for an ack, nack or extension of `deliveries`. The id combines the actor, the kind of call,
/// the queue and the first delivery. The id is unique, because a consumer makes each kind of call only once per
/// delivery.
pub fn request_id(actor: &Actor, what: &str, queue: u16, deliveries: &[Delivery]) -> String {
    let Delivery { item, attempt } = deliveries.first().copied().unwrap_or_default();
    format!("{what}-{}-{queue}-{item}-{attempt}", actor.number)
}

/// Returns the history record for the server's response to an ack, nack or lease extension.
pub fn settled(revision: u64, results: impl Iterator<Item = Acknowledged>) -> (u64, Answer) {
    let results = results.map(|result| match result {
        Acknowledged::Acked => AckResult::Acked,
        Acknowledged::AlreadyAcked => AckResult::AlreadyAcked,
        Acknowledged::Stale => AckResult::Stale,
        Acknowledged::Unspecified => AckResult::Unspecified,
    });
    (revision, Answer::Acked { results: results.collect() })
}
