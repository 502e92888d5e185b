//! Kills the leader of a busy queue that uses delays, groups, dead letters and a streaming consumer. No item may be
//! lost, acked twice or delivered too early.

use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use conclave_client::{Client, ClientError, Session, UpdateKind};
use conclave_proto::v1::ack_deliveries_response::Result as AckResult;
use conclave_proto::v1::dead_letter::Reason;
use conclave_proto::v1::event::Kind;
use conclave_proto::v1::{
    AckDeliveriesRequest, CreateQueueRequest, Delivery, GetQueueRequest, ListItemsRequest, NackDeliveriesRequest,
    NewItem, QueueItem, QueueSettings, SendItemsRequest, Subscribe,
};
use conclave_tests::fixture::with_cluster;
use conclave_workload::patience::POLL;
use futures::future::BoxFuture;
use futures::stream::FuturesUnordered;
use futures::{FutureExt, StreamExt};
use tokio::sync::oneshot;
use tokio::time::{Instant, sleep, timeout};

const ROOM: &str = "works";
const QUEUE: &str = "rooms/works/queues/jobs";
const DEAD: &str = "rooms/works/queues/jobs.dead";
const ITEMS: u64 = 600;
const GROUPS: u64 = 3;
/// Number of items acked before the leader is killed.
const KILL_AFTER: usize = 120;
const MAX_ATTEMPTS: u32 = 3;
const DELAY: Duration = Duration::from_secs(4);
/// Maximum time by which a delayed item may be delivered early. The clocks of the old and the new leader are allowed to
/// differ by this much.
const EARLY_AT_MOST: Duration = Duration::from_secs(2);
/// Lease duration of a delivery. If a delivery is lost when the leader dies, the queue delivers the item again only
/// after the lease expires. The lease is short, so that this happens within the test.
const LEASE: Duration = Duration::from_secs(5);
const WINDOW: u32 = 32;
/// Timeout of one send attempt, after which the same request is sent again.
const ATTEMPT: Duration = Duration::from_secs(5);
const ALL_WITHIN: Duration = Duration::from_secs(50);

/// The way in which the test sends and processes an item. The item's number determines its kind.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum ItemKind {
    Plain,
    Late,
    /// The item is sent in the item group with this number.
    Grouped(u64),
    /// The consumer nacks every delivery of the item.
    Poison,
}

fn like(number: u64) -> ItemKind {
    match number % 10 {
        0 | 1 => ItemKind::Late,
        2..=4 => ItemKind::Grouped(number % GROUPS),
        5 if number % 50 == 5 => ItemKind::Poison,
        _ => ItemKind::Plain,
    }
}

fn item(number: u64) -> NewItem {
    let plain = NewItem { body: number.to_string().into(), ..Default::default() };
    match like(number) {
        ItemKind::Plain | ItemKind::Poison => plain,
        ItemKind::Late => NewItem { delay: DELAY.try_into().ok(), ..plain },
        ItemKind::Grouped(group) => NewItem { group: group.to_string(), ..plain },
    }
}

/// Sends the items in order, retrying each until it is acknowledged. Returns the send time of each delayed item.
async fn send(client: Client) -> Result<BTreeMap<u64, Instant>> {
    let mut began = BTreeMap::new();
    for number in 0..ITEMS {
        if like(number) == ItemKind::Late {
            began.insert(number, Instant::now());
        }
        let (parent, request_id) = (QUEUE.to_owned(), number.to_string());
        let request = SendItemsRequest { parent, items: vec![item(number)], request_id, ..Default::default() };
        let until = Instant::now() + ALL_WITHIN;
        while !matches!(timeout(ATTEMPT, client.send_items(request.clone())).await, Ok(Ok(_))) {
            ensure!(Instant::now() < until, "item {number} is not acknowledged");
            sleep(POLL).await;
        }
    }
    Ok(began)
}

/// An ack or nack in flight. The future yields the item's number and the result, which is true only for an ack that
/// took effect.
type Settling = BoxFuture<'static, (u64, Result<bool, ClientError>)>;

/// A streaming consumer that processes several items concurrently.
#[derive(Default)]
struct Worker {
    settling: FuturesUnordered<Settling>,
    /// Number of successful acks, by item.
    counted: BTreeMap<u64, u32>,
    /// Time of the first delivery, by item.
    came: BTreeMap<u64, Instant>,
    /// Items of each group, in delivery order.
    groups: BTreeMap<u64, Vec<u64>>,
}

impl Worker {
    /// Consumes until the queue is empty. After `KILL_AFTER` items are acked, signals on `enough` that the test can
    /// kill the leader.
    async fn work(mut self, client: Client, enough: oneshot::Sender<()>) -> Result<Worker> {
        let session = Session::open(&client, &format!("rooms/{ROOM}")).await?;
        let (resource, consumer) = (QUEUE.to_owned(), "worker".to_owned());
        let subscribe = Subscribe { resource, consumer, window: WINDOW, ..Default::default() };
        let mut deliveries = session.subscribe(subscribe).await?;
        let (good, mut enough) = (item_numbers_with_matching_kind(|kind| kind != ItemKind::Poison).len(), Some(enough));
        let mut look = tokio::time::interval(POLL);
        loop {
            tokio::select! {
                update = deliveries.next() => {
                    let UpdateKind::Events(batch) = update.context("the subscription ended")??.kind else { continue };
                    for event in batch.events()? {
                        let Some(Kind::Delivery(delivery)) = event.kind else { continue };
                        self.take(&session, &delivery)?;
                    }
                }
                Some((number, counted)) = self.settling.next() => {
                    if counted.with_context(|| format!("item {number}"))? {
                        *self.counted.entry(number).or_default() += 1;
                    }
                    if self.counted.len() >= KILL_AFTER && let Some(enough) = enough.take() {
                        // Signal that the leader can be killed. Ignore the error that occurs if the receiver was
                        // already dropped.
                        let _ = enough.send(());
                    }
                }
                _ = look.tick(), if self.counted.len() == good => {
                    // All items that can be processed are acked. The remaining items always fail: keep nacking them
                    // until they are dead-lettered and the queue is empty.
                    let queue = client.get_queue(GetQueueRequest { name: QUEUE.into(), ..Default::default() }).await?;
                    if queue.queue.context("no queue")?.size == 0 {
                        break;
                    }
                }
            }
        }
        ensure!(session.resumes() == 0, "the worker's own stream was lost");
        session.close().await;
        Ok(self)
    }

    fn take(&mut self, session: &Session, delivery: &Delivery) -> Result<()> {
        let number: u64 = std::str::from_utf8(&delivery.body)?.parse()?;
        if let Entry::Vacant(first) = self.came.entry(number) {
            first.insert(Instant::now());
            if let ItemKind::Grouped(group) = like(number) {
                self.groups.entry(group).or_default().push(number);
            }
        }
        let (parent, deliveries) = (QUEUE.to_owned(), delivery.id.into_iter().collect());
        let settling = if like(number) == ItemKind::Poison {
            let nack = NackDeliveriesRequest { parent, deliveries, reason: "poison".into(), ..Default::default() };
            let reply = session.nack_deliveries(nack);
            async move { (number, reply.await.map(|_| false)) }.boxed()
        } else {
            let reply = session.ack_deliveries(AckDeliveriesRequest { parent, deliveries, ..Default::default() });
            async move { (number, reply.await.map(|reply| reply.results().eq([AckResult::Acked]))) }.boxed()
        };
        self.settling.push(settling);
        Ok(())
    }
}

fn item_numbers_with_matching_kind(which: impl Fn(ItemKind) -> bool) -> BTreeSet<u64> {
    (0..ITEMS).filter(|number| which(like(*number))).collect()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn delays_groups_and_dead_letters_survive_a_leader_kill() {
    with_cluster(|cluster| async move {
        let client = cluster.lock().await.client_with_room("worker", ROOM).await?;
        let settings =
            QueueSettings { max_attempts: Some(MAX_ATTEMPTS), lease: Some(LEASE.try_into()?), ..Default::default() };
        let create = CreateQueueRequest { name: QUEUE.into(), settings: Some(settings), ..Default::default() };
        client.create_queue(create).await?;

        let work = async {
            let sending = tokio::spawn(send(client.clone()));
            let (enough, killing) = oneshot::channel();
            let working = tokio::spawn(Worker::default().work(client.clone(), enough));
            if killing.await.is_ok() {
                let mut cluster = cluster.lock().await;
                let leader = cluster.leader_of(ROOM).await?;
                cluster.kill_host(leader)?;
                eprintln!("host {leader} killed");
                cluster.start_host(leader)?;
            }
            let began = sending.await??;
            anyhow::Ok((working.await??, began))
        };
        let (worker, began) = timeout(ALL_WITHIN, work).await.context("the work took too long")??;

        let good = item_numbers_with_matching_kind(|kind| kind != ItemKind::Poison);
        ensure!(worker.counted.keys().copied().collect::<BTreeSet<_>>() == good, "not the items that were sent");
        let twice: Vec<_> = worker.counted.iter().filter(|(_, count)| **count != 1).collect();
        ensure!(twice.is_empty(), "acknowledged more than once: {twice:?}");
        for (number, began) in &began {
            let waited = worker.came[number].duration_since(*began);
            ensure!(waited >= DELAY - EARLY_AT_MOST, "item {number} came after {waited:?} instead of {DELAY:?}");
        }
        for (group, items) in &worker.groups {
            ensure!(items.is_sorted(), "group {group} came in another order: {items:?}");
        }
        check_queue_and_dead_letters(&client).await?;
        let panics = cluster.lock().await.panics();
        ensure!(panics.is_empty(), "{panics:?}");
        Ok(())
    })
    .await;
}

/// Checks that the queue is empty and that each poison item is in the dead-letter queue exactly once.
async fn check_queue_and_dead_letters(client: &Client) -> Result<()> {
    let (good, poison) = (
        item_numbers_with_matching_kind(|kind| kind != ItemKind::Poison),
        item_numbers_with_matching_kind(|kind| kind == ItemKind::Poison),
    );
    let queue = client.get_queue(GetQueueRequest { name: QUEUE.into(), ..Default::default() }).await?;
    let queue = queue.queue.context("no queue")?;
    let totals = queue.totals.context("no totals")?;
    let (sent, acked, dead) = (totals.sent, totals.acked, totals.dead);
    ensure!(queue.size == 0 && sent == ITEMS, "{} of {sent} items are left", queue.size);
    ensure!((acked, dead) == (good.len() as u64, poison.len() as u64), "{acked} acknowledged, {dead} dead");

    let list = ListItemsRequest { parent: DEAD.into(), page_size: 1_000, ..Default::default() };
    let letters: Vec<QueueItem> = client.list_items(list).await?.items;
    ensure!(letters.len() == poison.len(), "{} dead letters", letters.len());
    let mut dead_lettered = BTreeSet::new();
    for letter in letters {
        let body = letter.content.context("no content")?.body;
        dead_lettered.insert(std::str::from_utf8(&body)?.parse::<u64>()?);
        let dead_letter_record = letter.dead_letter.context("no dead-letter record")?;
        let told = (dead_letter_record.reason(), dead_letter_record.attempts, dead_letter_record.failures.len());
        ensure!(told == (Reason::TooManyAttempts, MAX_ATTEMPTS, MAX_ATTEMPTS as usize), "{dead_letter_record:?}");
    }
    ensure!(dead_lettered == poison, "not the poison: {dead_lettered:?}");
    Ok(())
}
