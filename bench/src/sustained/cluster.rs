//! Clients for sustained load on Conclave: one sender and one consumer per room.
//!
//! All calls are unary and go through the gateway. The calls have no `request_id` by which a retry could be recognised.
//! If a leader is lost during a call, the client therefore cannot tell whether the call took effect.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use anyhow::{Context, Result};
use bytes::Bytes;
use conclave_client::Client;
use conclave_proto::v1::{AckDeliveriesRequest, DeliveryId, NewItem, ReceiveItemsRequest, SendItemsRequest};
use futures::TryFutureExt;
use parking_lot::Mutex;
use tokio::sync::mpsc;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep};

use super::calls::{Calls, Failure, call};
use super::phase::BatchSender;
use super::work::ROOMS;
use crate::bench::Bench;
use crate::receive::BATCH;

const QUEUE: &str = "items";
/// Maximum time that a receive call waits for an item when the queue is empty.
const RECEIVE_WAIT: prost_types::Duration = prost_types::Duration { seconds: 1, nanos: 0 };
/// Delay after a failed receive.
const AFTER_FAILURE: Duration = Duration::from_millis(100);
/// Time limit for retrying an ack that is rejected with `OVERLOADED`. After this time the lease on the received item
/// has expired, so another retry would be pointless.
const ACK_WITHIN: Duration = Duration::from_secs(30);

/// The rooms used by one workload.
pub struct Rooms {
    names: Vec<String>,
    /// Two clients per room: a sender and a consumer.
    clients: Vec<[Client; 2]>,
}

impl Rooms {
    pub async fn create(bench: &Bench) -> Result<Rooms> {
        let names: Vec<String> = (0..ROOMS).map(|index| format!("sustained-{index}")).collect();
        let mut clients = Vec::with_capacity(ROOMS);
        for name in &names {
            let pair = bench.clients(name, 2).await?;
            clients.push(pair.try_into().ok().context("two clients")?);
        }
        Ok(Rooms { names, clients })
    }

    pub fn senders(&self) -> Vec<Sender> {
        let sender =
            |(name, [client, _]): (&String, &[Client; 2])| Sender { client: client.clone(), queue: queue(name) };
        self.names.iter().zip(&self.clients).map(sender).collect()
    }

    pub fn consumers(&self) -> Consumers {
        let counts = Arc::new(Counts::default());
        let mut tasks = JoinSet::new();
        for (name, [_, client]) in self.names.iter().zip(&self.clients) {
            tasks.spawn(consume(client.clone(), queue(name), Arc::clone(&counts)));
        }
        Consumers { counts, _tasks: tasks }
    }
}

fn queue(room: &str) -> String {
    format!("rooms/{room}/queues/{QUEUE}")
}

/// A client that sends batches to the queue of one room.
pub struct Sender {
    client: Client,
    queue: String,
}

impl BatchSender for Sender {
    async fn send(&self, items: Vec<Bytes>) -> Result<(), Failure> {
        let items = items.into_iter().map(|body| NewItem { body, ..Default::default() }).collect();
        let request = SendItemsRequest { parent: self.queue.clone(), items, ..Default::default() };
        self.client.send_items(request).await?;
        Ok(())
    }
}

/// One consumer task per room. Dropping this value stops the tasks.
pub struct Consumers {
    counts: Arc<Counts>,
    _tasks: JoinSet<()>,
}

#[derive(Default)]
struct Counts {
    acks: Mutex<Calls>,
    items: AtomicU64,
}

/// Ack results and item count of all consumers together, over one measured period.
pub struct Consumed {
    /// Results of all ack calls. Receive calls that failed are counted here too.
    pub acks: Calls,
    /// Number of acknowledged items.
    pub items: u64,
}

impl Consumers {
    /// Returns the consumers' counts of items and acks, and resets the counts to zero.
    pub fn take(&self) -> Consumed {
        let Counts { acks, items } = &*self.counts;
        Consumed { acks: std::mem::take(&mut *acks.lock()), items: items.swap(0, Ordering::Relaxed) }
    }
}

/// Receives and acknowledges items until the future is dropped.
///
/// The consumer receives the next batch while it acks the previous one. Receiving and acking in sequence would take two
/// round trips per batch, whereas the sender needs only one. The consumer would then fall behind the sender, and the
/// benchmark would report a send rate that cannot be sustained.
async fn consume(client: Client, queue: String, counts: Arc<Counts>) {
    let (received, mut unacknowledged) = mpsc::channel(1);
    let receiving = async {
        while let Ok(room) = received.reserve().await {
            room.send(receive(&client, &queue, &counts).await);
        }
    };
    let acknowledging = async {
        while let Some(deliveries) = unacknowledged.recv().await {
            if !deliveries.is_empty() {
                ack(&client, &queue, deliveries, &counts).await;
            }
        }
    };
    tokio::join!(receiving, acknowledging);
}

async fn receive(client: &Client, queue: &str, counts: &Counts) -> Vec<DeliveryId> {
    let request = ReceiveItemsRequest {
        parent: queue.to_owned(),
        max_items: BATCH as u32,
        wait: Some(RECEIVE_WAIT),
        ..Default::default()
    };
    let begun = Instant::now();
    match client.receive_items(request).await {
        Ok(received) => received.deliveries.into_iter().filter_map(|delivery| delivery.id).collect(),
        Err(error) => {
            counts.acks.lock().fail(begun.elapsed(), error.into());
            sleep(AFTER_FAILURE).await;
            Vec::new()
        }
    }
}

async fn ack(client: &Client, queue: &str, deliveries: Vec<DeliveryId>, counts: &Counts) {
    let items = deliveries.len() as u64;
    let request = AckDeliveriesRequest { parent: queue.to_owned(), deliveries, ..Default::default() };
    let attempt = || client.ack_deliveries(request.clone()).map_err(Failure::from);
    let now = Instant::now();
    if call(&counts.acks, now, now + ACK_WITHIN, attempt).await.is_some() {
        counts.items.fetch_add(items, Ordering::Relaxed);
    }
}
