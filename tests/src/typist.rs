//! Provides a client that sends a recorded sequence of text edits to a queue, and consumers that receive the edits and
//! rebuild the text.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use conclave_client::{Client, ClientError, Session};
use conclave_proto::v1::ack_deliveries_response::Result as AckResult;
use conclave_proto::v1::{
    AckDeliveriesRequest, AckDeliveriesResponse, Delivery, NewItem, ReceiveItemsRequest, SendItemsRequest,
    SendItemsResponse,
};
use futures::StreamExt;
use futures::stream::{FuturesOrdered, FuturesUnordered};
use tokio::sync::mpsc;

use crate::progress::Progress;
use crate::trace::{Patch, Text, Transaction};

/// Maximum number of items per receive.
const RECEIVE_ITEMS: u32 = 128;
/// Maximum time for which one `ReceiveItems` call waits for items.
const RECEIVE_WAIT: Duration = Duration::from_secs(1);
/// Lease duration of a delivery. The lease is longer than any injected fault, so no lease expires during a test. A
/// second delivery of an item is therefore a bug.
const LEASE: Duration = Duration::from_secs(300);

/// Sends each transaction (one recorded edit) as one queue item, with as many sends in flight as the session allows.
/// Checks that the items get consecutive positions in the queue.
pub async fn send_transactions_as_items(
    session: &Session,
    queue: &str,
    transactions: &[Transaction],
    progress: &Progress,
) -> Result<()> {
    let mut replies = FuturesOrdered::new();
    let mut remaining = transactions.iter();
    let mut next_item = 1;
    while remaining.len() > 0 || !replies.is_empty() {
        tokio::select! {
            Some(reply) = replies.next(), if !replies.is_empty() => {
                let reply: SendItemsResponse = Result::context(reply, "a send failed")?;
                next_item = check_queue_position_and_return_next(reply.first_item, next_item)?;
                progress.note(1);
            }
            () = session.ready(), if remaining.len() > 0 => {
                let Some(transaction) = remaining.next() else { continue };
                let body = serde_json::to_vec(&transaction.patches)?.into();
                replies.push_back(session.send_items(SendItemsRequest {
                    parent: queue.to_owned(),
                    items: vec![NewItem { body, ..Default::default() }],
                    ..Default::default()
                }));
            }
        }
    }
    Ok(())
}

fn check_queue_position_and_return_next(got: u64, expected: u64) -> Result<u64> {
    ensure!(got == expected, "a send got position {got} instead of {expected}: an item was lost, doubled or reordered");
    Ok(expected + 1)
}

/// Receives and acks items until `stop` is set, and forwards the items to `deliveries`. Checks that each item has a
/// higher queue position than the previous one.
pub async fn consume(
    session: &Session,
    queue: &str,
    deliveries: mpsc::Sender<Delivery>,
    progress: &Progress,
    stop: &AtomicBool,
) -> Result<()> {
    let mut acks = FuturesUnordered::new();
    let counted = |acked: Result<AckDeliveriesResponse, ClientError>| {
        check_and_count_acks(acked.context("an acknowledgement failed")?, progress)
    };
    let mut last = 0;
    while !stop.load(Ordering::Relaxed) {
        let receive = session.receive_items(ReceiveItemsRequest {
            parent: queue.to_owned(),
            max_items: RECEIVE_ITEMS,
            wait: Some(RECEIVE_WAIT.try_into()?),
            lease: Some(LEASE.try_into()?),
            ..Default::default()
        });
        // The receive blocks while the queue is empty. Meanwhile, keep processing the responses to earlier acks.
        let mut receive = std::pin::pin!(receive);
        let received = loop {
            tokio::select! {
                received = &mut receive => break received.context("a receive failed")?.deliveries,
                Some(acked) = acks.next(), if !acks.is_empty() => counted(acked)?,
            }
        };
        let ids: Vec<_> = received.iter().filter_map(|delivery| delivery.id).collect();
        for id in &ids {
            ensure!(id.item > last, "item {} was delivered after item {last}", id.item);
            ensure!(id.attempt == 1, "item {} was delivered {} times", id.item, id.attempt);
            last = id.item;
        }
        if !ids.is_empty() {
            let request = AckDeliveriesRequest { parent: queue.to_owned(), deliveries: ids, ..Default::default() };
            acks.push(session.ack_deliveries(request));
        }
        for delivery in received {
            deliveries.send(delivery).await.context("nobody rebuilds the text")?;
        }
    }
    while let Some(acked) = acks.next().await {
        counted(acked)?;
    }
    Ok(())
}

fn check_and_count_acks(acked: AckDeliveriesResponse, progress: &Progress) -> Result<()> {
    let good = i32::from(AckResult::Acked);
    ensure!(acked.results.iter().all(|result| *result == good), "acknowledgements did not count: {:?}", acked.results);
    progress.note(acked.results.len() as u64);
    Ok(())
}

/// Rebuilds the text from the edits in `deliveries`, which arrive from several consumers in any order. Checks that each
/// queue item arrives exactly once.
pub async fn rebuild(mut deliveries: mpsc::Receiver<Delivery>, count: usize) -> Result<String> {
    let mut text = Text::default();
    let mut early: BTreeMap<u64, Delivery> = BTreeMap::new();
    let mut next = 1;
    while next <= count as u64 {
        let delivery = deliveries.recv().await.context("the consumers ended before the text was complete")?;
        let item = delivery.id.context("a delivery has no id")?.item;
        ensure!(item >= next && !early.contains_key(&item), "item {item} was delivered twice");
        early.insert(item, delivery);
        while let Some(delivery) = early.remove(&next) {
            let patches: Vec<Patch> = serde_json::from_slice(&delivery.body)?;
            patches.iter().try_for_each(|patch| text.apply(patch))?;
            next += 1;
        }
    }
    ensure!(early.is_empty(), "items beyond the last one were delivered");
    Ok(text.as_str().to_owned())
}

/// Sends the edits in `transactions` to a queue through one session, while `consumers` other sessions receive them.
/// Returns the text that results from applying the received edits.
pub async fn send_edits_and_rebuild_text(
    client: &Client,
    room: &str,
    queue: &str,
    transactions: Arc<Vec<Transaction>>,
    consumers: usize,
    sent: Arc<Progress>,
    acked: Arc<Progress>,
) -> Result<String> {
    let room = format!("rooms/{room}");
    let queue = format!("{room}/queues/{queue}");
    let (deliver, deliveries) = mpsc::channel(4_096);
    let stop = Arc::new(AtomicBool::new(false));
    let mut consuming = Vec::new();
    for _ in 0..consumers {
        let session = Session::open(client, &room).await.context("open a consumer's session")?;
        let (queue, deliver, acked, stop) = (queue.clone(), deliver.clone(), acked.clone(), stop.clone());
        consuming.push(tokio::spawn(async move {
            let consumed = consume(&session, &queue, deliver, &acked, &stop).await;
            session.close().await;
            consumed
        }));
    }
    drop(deliver);
    let count = transactions.len();
    let typing = tokio::spawn({
        let session = Session::open(client, &room).await.context("open the sender's session")?;
        async move {
            let typed = send_transactions_as_items(&session, &queue, &transactions, &sent).await;
            session.close().await;
            typed
        }
    });
    let text = rebuild(deliveries, count).await;
    stop.store(true, Ordering::Relaxed);
    // If a consumer or the sender failed, return its error first. Such a failure also leaves the text incomplete, but
    // the error about the text would not show the cause.
    for consumer in consuming {
        consumer.await??;
    }
    typing.await??;
    text
}
