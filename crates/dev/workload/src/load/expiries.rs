//! A workload that forces a given number of lease expiries. Consumers receive all ready items, and ack them only after
//! the lease has expired or not at all. At the end the queues are drained.
//!
//! Nothing is nacked or dead-lettered here, so each redelivery means that one lease has expired.

use std::collections::{BTreeMap, VecDeque};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use anyhow::{Context, Result};
use conclave_client::Client;
use conclave_proto::v1::{GetQueueRequest, QueueSettings, ReceiveItemsRequest};
use tokio::sync::Notify;
use tokio::time::{Instant, sleep};

use super::actor::{Actor, pace};
use super::batch::Batch;
use super::consumer::{ack, receive_request, received};
use super::queues::{DEFAULT_QUEUE, dead_letters, make, name};
use super::recorder::{Faults, Recorder};
use super::reply::CallResult;
use super::sender::sent;
use super::{Load, Workload, ending, queue_name};
use crate::history::{Answer, Call, Delivery, Ending, History, QueueRules, Value};
use crate::patience::eventually;

/// The shortest lease that the API allows.
const LEASE: Duration = Duration::from_secs(1);
const WAIT: Duration = Duration::from_millis(500);
const RECEIVE_ITEMS: u32 = 128;
/// Number of consumers per room that never ack.
const IDLE: usize = 3;
/// Items per receive for the consumer that acks too late on purpose. This consumer sends each ack at most `LATE_BY`
/// after the lease has expired.
const LATE_ITEMS: u32 = 8;
const LATE_BY: Duration = Duration::from_secs(2);
/// Items per send while filling the queue. Once the queue is filled, the sender adds one item per `NOW_AND_THEN`
/// interval, so that writes continue for the whole run.
const FILL: u32 = 100;
const NOW_AND_THEN: Duration = Duration::from_secs(1);
/// Interval between an actor's requests. A short interval causes no busy polling, because a receive call waits on the
/// server while no item is ready.
const PACE: Duration = Duration::from_millis(20);
/// Number of times that each item's lease should expire. The workload divides the wanted total of expiries by this
/// number to get the number of items to queue. With more items, the run would end too soon to include many leader
/// changes. With fewer items, the run would take too long.
const SHARE_OF_WANTED: u64 = 80;
const FEWEST_ITEMS: u64 = 20;
const MOST_ITEMS: u64 = 900;

/// A running workload in which consumers let their leases on queue items expire.
pub struct Expiries {
    workload: Workload,
    ended: Arc<ExpiryCounter>,
}

/// Result of the lease expiry workload.
pub struct Forced {
    pub history: History,
    /// Number of expired leases, counted from the attempt numbers of the deliveries: each redelivery means one expiry.
    pub ended: u64,
    /// Number of failed deliveries according to the queues' own counters.
    pub counted: u64,
}

/// Counts expired leases. In this workload an item is redelivered only after its lease has expired. The counter
/// therefore remembers each item's highest delivery attempt number, and counts every increase of that number as an
/// expiry.
pub struct ExpiryCounter {
    attempts: Mutex<BTreeMap<(usize, u64), u32>>,
    leases: AtomicU64,
    wanted: u64,
    enough: Notify,
}

impl ExpiryCounter {
    fn note(&self, room: usize, Delivery { item, attempt }: Delivery) {
        let mut attempts = self.attempts.lock().unwrap_or_else(PoisonError::into_inner);
        let newest = attempts.entry((room, item)).or_insert(1);
        let more = attempt.saturating_sub(*newest);
        *newest = attempt.max(*newest);
        if self.leases.fetch_add(more.into(), Ordering::Relaxed) + u64::from(more) >= self.wanted {
            self.enough.notify_one();
        }
    }

    /// Returns the number of leases that have expired so far.
    pub fn leases(&self) -> u64 {
        self.leases.load(Ordering::Relaxed)
    }

    fn have_enough_leases_expired(&self) -> bool {
        self.leases() >= self.wanted
    }

    /// Waits until as many leases have expired as the run requires. Only one task may wait at a time.
    pub async fn enough(&self) {
        while !self.have_enough_leases_expired() {
            self.enough.notified().await;
        }
    }
}

impl Expiries {
    /// Fills a queue in each room, and starts consumers that deliberately let their leases expire.
    pub async fn start(clients: Vec<Client>, load: Load, wanted: u64) -> Result<Expiries> {
        let rules = vec![QueueRules { name: name(DEFAULT_QUEUE), max_attempts: 0 }];
        let mut workload = Workload::prepare(clients, load, rules).await?;
        let ended = Arc::new(ExpiryCounter {
            attempts: Mutex::default(),
            leases: AtomicU64::new(0),
            wanted,
            enough: Notify::new(),
        });
        let rooms = workload.load.rooms.len();
        let items = (wanted / SHARE_OF_WANTED / rooms as u64).clamp(FEWEST_ITEMS, MOST_ITEMS) as u32;
        let stopped = workload.stop.subscribe();
        for room in 0..rooms {
            let settings = QueueSettings { max_attempts: Some(0), ..QueueSettings::default() };
            let actor = |workload: &Workload| Actor { pace: pace(PACE), ..workload.actor(room, &stopped) };
            let first = actor(&workload);
            make(&first.client, queue_name(&first.name, DEFAULT_QUEUE), settings).await?;
            workload.actors.spawn(fill(first, items));
            for _ in 0..IDLE {
                workload.actors.spawn(take(actor(&workload), ended.clone()));
            }
            workload.actors.spawn(receive_and_ack_late(actor(&workload), ended.clone()));
        }
        Ok(Expiries { workload, ended })
    }

    pub fn faults(&self) -> Faults {
        self.workload.faults()
    }

    pub fn ended(&self) -> Arc<ExpiryCounter> {
        self.ended.clone()
    }

    /// Stops the workload's clients and drains the queues. All hosts must be up.
    pub async fn finish(mut self) -> Result<Forced> {
        self.workload.stop_actors().await?;
        let client = self.workload.clients.first().context("a load needs a client")?.clone();
        let recorder = self.workload.recorder();
        let (mut endings, mut counted) = (Vec::new(), 0);
        for (room, name) in recorder.rooms().into_iter().enumerate() {
            let name = format!("rooms/{name}");
            let (ending, failed) =
                read(&client, &recorder, room, &name).await.with_context(|| format!("read {name}"))?;
            endings.push(ending);
            counted += failed;
        }
        let history = History { endings, ..recorder.take() };
        let mut newest: BTreeMap<(usize, u64), u32> = BTreeMap::new();
        for operation in &history.operations {
            let Some(Answer::Received { deliveries }) = operation.answer() else { continue };
            for Delivery { item, attempt } in deliveries.iter().map(|received| received.delivery) {
                let newest = newest.entry((operation.room, item)).or_insert(1);
                *newest = attempt.max(*newest);
            }
        }
        let ended = newest.values().map(|attempt| u64::from(attempt - 1)).sum();
        Ok(Forced { history, ended, counted })
    }
}

/// Returns a room's final state and its queue's count of failed deliveries.
async fn read(client: &Client, recorder: &Arc<Recorder>, room: usize, name: &str) -> Result<(Ending, u64)> {
    let left_in_queues = ending::drain(client, recorder, room, name, DEFAULT_QUEUE..DEFAULT_QUEUE + 1).await?;
    let dead_letters = eventually("dead letters", || dead_letters(client, name, DEFAULT_QUEUE)).await?;
    let queue = eventually("a queue's totals", || async {
        let request = GetQueueRequest { name: queue_name(name, DEFAULT_QUEUE), ..Default::default() };
        client.get_queue(request).await?.queue.context("a queue")
    });
    let failed = queue.await?.totals.context("totals")?.failed;
    let revision = ending::revision(client, name).await?;
    Ok((Ending { revision, left_in_queues, dead_letters, ..Ending::default() }, failed))
}

/// Fills the queue, then keeps sending single items at a low rate.
async fn fill(mut actor: Actor, items: u32) {
    let (writer, mut serial) = (actor.recorder.allocate_writer_number(), 0);
    while actor.turn().await {
        let count = items.saturating_sub(serial).clamp(1, FILL);
        let batch = Batch::plain((serial + 1..=serial + count).map(|serial| Value { writer, serial }));
        serial += count;
        let request = batch.request(&actor.name, DEFAULT_QUEUE, format!("fill-{writer}-{serial}"));
        // `ask` records the result in the history. A failed send needs no retry, because the exact number of queued
        // items does not matter.
        let _ = actor.ask(None, batch.call(DEFAULT_QUEUE), || actor.client.send_items(request), sent).await;
        if serial >= items {
            tokio::select! {
                () = sleep(NOW_AND_THEN) => {}
                () = actor.stopped() => {}
            }
        }
    }
}

/// Receives ready items through a session and never acks them.
async fn take(mut actor: Actor, ended: Arc<ExpiryCounter>) {
    let mut receives = 0;
    while !ended.have_enough_leases_expired() {
        let Some(attached) = actor.attach().await else { return };
        while !ended.have_enough_leases_expired() && actor.turn().await {
            receives += 1;
            let (request, call) = receive(&actor, receives, RECEIVE_ITEMS);
            let send = || attached.session.receive_items(request);
            let told = actor.ask(Some(attached.number), call, send, received).await;
            let CallResult::Done(response) = told else { break };
            deliveries(received(&response).1).for_each(|delivery| ended.note(actor.room, delivery));
        }
        attached.close().await;
    }
}

/// Receives a few items at a time and acks them after their leases have expired.
async fn receive_and_ack_late(mut actor: Actor, ended: Arc<ExpiryCounter>) {
    let mut late: VecDeque<(Instant, Vec<Delivery>)> = VecDeque::new();
    let mut receives = 0;
    while actor.turn().await {
        if let Some((_, deliveries)) = late.pop_front_if(|(due, _)| *due <= Instant::now()) {
            // The lease has expired, so the ack is expected to be answered as stale. `ack` records the result in the
            // history.
            let _ = ack(&actor, None, DEFAULT_QUEUE, deliveries).await;
        }
        if ended.have_enough_leases_expired() {
            continue;
        }
        receives += 1;
        let (request, call) = receive(&actor, receives, LATE_ITEMS);
        let told = actor.ask(None, call, || actor.client.receive_items(request), received).await;
        let CallResult::Done(response) = told else { continue };
        let taken: Vec<Delivery> = deliveries(received(&response).1).collect();
        taken.iter().for_each(|delivery| ended.note(actor.room, *delivery));
        if !taken.is_empty() {
            late.push_back((Instant::now() + LEASE + actor.dice.time(LATE_BY), taken));
        }
    }
}

/// Builds a receive request with a new consumer name each time. If all leases of one named consumer expired, the queue
/// would assume that the consumer had crashed. The queue would then redeliver that consumer's items one at a time.
fn receive(actor: &Actor, number: u64, most: u32) -> (ReceiveItemsRequest, Call) {
    let consumer = format!("{}-{number}", actor.number);
    let request = ReceiveItemsRequest { consumer, ..receive_request(&actor.name, DEFAULT_QUEUE, most, WAIT, LEASE) };
    (request, Call::Receive { queue: DEFAULT_QUEUE, lease_ms: LEASE.as_millis() as u64 })
}

fn deliveries(answer: Answer) -> impl Iterator<Item = Delivery> {
    let deliveries = match answer {
        Answer::Received { deliveries } => deliveries,
        _ => Vec::new(),
    };
    deliveries.into_iter().map(|received| received.delivery)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_redelivery_counts_as_one_expired_lease() {
        let ended =
            ExpiryCounter { attempts: Mutex::default(), leases: AtomicU64::new(0), wanted: 4, enough: Notify::new() };
        for (room, item, attempt) in [(0, 1, 1), (0, 1, 3), (0, 1, 2), (1, 1, 2), (0, 2, 1)] {
            ended.note(room, Delivery { item, attempt });
        }
        assert_eq!((ended.leases(), ended.have_enough_leases_expired()), (3, false));
        ended.note(0, Delivery { item: 2, attempt: 2 });
        assert!(ended.have_enough_leases_expired());
    }
}
