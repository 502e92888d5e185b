//! Workers that receive a queue item and then make one commit. The commit stores the item's result, sends a new item,
//! and acknowledges the received item.
//!
//! A worker sometimes deliberately commits a delivery whose lease is no longer valid, in two ways:
//!
//! - It keeps some deliveries until their leases have expired, and only then commits.
//! - When it receives an item that was delivered before, it first tries to commit with the outdated id of the previous
//!   delivery.

use std::collections::VecDeque;
use std::time::Duration;

use conclave_proto::v1::ReceiveItemsRequest;
use tokio::time::{Instant, timeout};

use super::requests::commit_by_unary_call;
use super::{QUEUE_NAME, parse_commit_number, wait_for_next_action};
use crate::history::{Commit, CommitReply, CommitWrite, Delivery, WorkerDelivery, result_key};
use crate::load::actor::{ANSWER_WITHIN, Actor};
use crate::load::state::wait_until_state_is_served;

/// The shortest lease that the API allows.
const LEASE: Duration = Duration::from_secs(1);
/// Number of items in the queue. It stays constant, because a worker sends one new item for each item that it
/// processes.
const ITEMS: usize = 4;
/// Percentage of deliveries that a worker holds for longer than their lease.
const LATE_PERCENT: usize = 12;
/// Maximum time for which a worker deliberately holds a delivery after its lease has expired.
const MAX_LATENESS: Duration = Duration::from_millis(500);

/// Sends the workers' first items in one commit, and retries until the commit succeeds. A retry after an unknown
/// outcome may add extra items to the queue, which does no harm.
pub async fn send_first_items(mut actor: Actor) {
    let mut writes = vec![CommitWrite::SendItem; ITEMS];
    writes.push(CommitWrite::PostMessage);
    let commit = Commit { writes, ..Commit::default() };
    while !matches!(commit_by_unary_call(&mut actor, commit.clone()).await, CommitReply::Committed { .. })
        && wait_for_next_action(&mut actor).await
    {}
}

pub async fn work(mut actor: Actor) {
    wait_until_state_is_served(&mut actor).await;
    let mut held: VecDeque<(Instant, Delivery)> = VecDeque::new();
    while wait_for_next_action(&mut actor).await {
        if let Some((_, delivery)) = held.pop_front_if(|(due, _)| *due <= Instant::now()) {
            commit_by_unary_call(&mut actor, completion(delivery)).await;
            continue;
        }
        let Some(delivery) = receive(&actor).await else { continue };
        if delivery.attempt > 1 {
            commit_by_unary_call(&mut actor, completion(Delivery { attempt: delivery.attempt - 1, ..delivery })).await;
        }
        if actor.dice.roll(100) < LATE_PERCENT {
            held.push_back((Instant::now() + LEASE + actor.dice.time(MAX_LATENESS), delivery));
        } else {
            commit_by_unary_call(&mut actor, completion(delivery)).await;
        }
    }
}

/// Builds the commit that completes a delivery. The acknowledgement, which fails if the lease is lost, is deliberately
/// the last write. Its failure then forces the room to undo all other writes.
fn completion(delivery: Delivery) -> Commit {
    let result = CommitWrite::AddOne { key: result_key(delivery.item) };
    let writes = vec![result, CommitWrite::SendItem, CommitWrite::PostMessage, CommitWrite::Ack(delivery)];
    Commit { writes, ..Commit::default() }
}

/// Receives one item and records its delivery. Returns `None` if no item is ready or the call fails.
async fn receive(actor: &Actor) -> Option<Delivery> {
    let request = ReceiveItemsRequest {
        parent: QUEUE_NAME.to_owned(),
        max_items: 1,
        lease: LEASE.try_into().ok(),
        consumer: format!("worker-{}", actor.number),
        ..Default::default()
    };
    let response = timeout(ANSWER_WITHIN, actor.client.receive_items(request)).await.ok()?.ok()?;
    let received = response.deliveries.first()?;
    let delivery = received.id.map(|id| Delivery { item: id.item, attempt: id.attempt })?;
    let record = WorkerDelivery {
        delivery,
        sent_by: parse_commit_number(&received.body),
        sent_revision: received.revision,
        lease_revision: response.revision,
        lease_ms: LEASE.as_millis() as u64,
    };
    actor.recorder.with_commit_history(|history| history.deliveries.push(record));
    Some(delivery)
}
