//! Tests that a replica that finds a broken invariant stops and reports why, while the other replicas continue.

use std::time::Duration;

use conclave_storage::{Engine, EngineView, Family, KeyRange, WriteBatch};
use conclave_types::ShardId;
use tonic::Code;

use crate::calls::{items, receive_request};
use crate::cluster::{Cluster, PATIENCE, THREE_HOSTS};

const JOBS: &str = "rooms/lab/queues/jobs";
const LEASE: Duration = Duration::from_secs(30);
/// Byte offset of the record type in a storage key. The record type follows the shard (2 bytes), key class (1),
/// hash slot (2) and room number (8).
const AFTER_ROOM: usize = 2 + 1 + 2 + 8;

/// Waits until a host's replica stores queue items, then corrupts the records that hold them (packs of several items
/// each). The test chooses these records because the host reads them from the store to deliver an item. The host would
/// not notice the corruption of a record that it has cached.
async fn corrupt_stored_items(cluster: &Cluster, host: usize, shard: ShardId) {
    let [high, low] = shard.key_prefix();
    let rooms = KeyRange { from: vec![high, low, 0x02], to: vec![high, low, 0x03] };
    let is_pack = |key: &[u8]| key.get(AFTER_ROOM) == Some(&0x3e);
    let engine = cluster.engine(host);
    let looks = async {
        loop {
            let keys = engine.scan(Family::State, rooms.clone()).map(|pair| pair.expect("a memory engine").0);
            let packs: Vec<_> = keys.filter(|key| is_pack(key)).collect();
            if !packs.is_empty() {
                return packs;
            }
            tokio::task::yield_now().await;
        }
    };
    let mut batch = WriteBatch::new();
    for key in tokio::time::timeout(PATIENCE, looks).await.expect("nothing was sent") {
        batch.put(Family::State, key, *b"not a pack");
    }
    engine.write(batch).expect("a memory engine");
}

/// Waits until the host reports that its replica of the only shard has stopped, and returns the reason.
async fn stopped_reason(cluster: &Cluster, host: usize) -> String {
    let looks = async {
        loop {
            let status = cluster.status(host).await;
            if let Some(reason) = status.shards.into_iter().next().and_then(|shard| shard.stopped_reason) {
                return reason;
            }
            tokio::task::yield_now().await;
        }
    };
    tokio::time::timeout(PATIENCE, looks).await.expect("the replica never stops")
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn corrupt_follower_stops_and_reports_why_while_the_shard_keeps_serving() {
    let cluster = Cluster::start(THREE_HOSTS).await;
    let (leader, _, ada) = cluster.with_room("lab", "ada").await;
    let broken = (leader + 1) % 3;
    ada.send(items(JOBS, &["one"])).await.expect("served");
    corrupt_stored_items(&cluster, broken, cluster.shard_of("lab")).await;
    let leased = ada.receive(receive_request(JOBS, Duration::ZERO, LEASE)).await.expect("two of three are enough");
    assert_eq!(leased.len(), 1);
    let reason = stopped_reason(&cluster, broken).await;
    assert!(!reason.is_empty());
    let status = cluster.status(broken).await;
    assert!(!status.shards[0].leading && status.metadata.is_some_and(|metadata| metadata.stopped_reason.is_none()));

    let refused = cluster.caller(broken, "ada").await.send(items(JOBS, &["two"])).await.expect_err("it is stopped");
    assert_eq!(refused.code(), Code::Unavailable);
    ada.send(items(JOBS, &["three"])).await.expect("the others go on");
    let queue = ada.queue(JOBS).await.expect("a read");
    assert_eq!((queue.size, queue.leased_count), (2, 1));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn corrupt_leader_is_replaced_by_another_replica() {
    let cluster = Cluster::start(THREE_HOSTS).await;
    let (leader, _, ada) = cluster.with_room("lab", "ada").await;
    ada.send(items(JOBS, &["before"])).await.expect("served");
    corrupt_stored_items(&cluster, leader, cluster.shard_of("lab")).await;
    let unanswered = ada.receive(receive_request(JOBS, Duration::ZERO, LEASE)).await;
    assert!(unanswered.is_err(), "answered by what it could not apply: {unanswered:?}");
    stopped_reason(&cluster, leader).await;
    let (_, sent) =
        cluster.retry_on_current_leader("lab", "ada", async |ada| ada.send(items(JOBS, &["after"])).await).await;
    sent.expect("another leads");
    let (caller, queue) = cluster.retry_on_current_leader("lab", "ada", async |ada| ada.queue(JOBS).await).await;
    // The failed receive above may or may not have leased an item. In both cases the queue must hold both items.
    let queue = queue.expect("a read");
    assert!(queue.size == 2 && queue.leased_count <= 1, "{queue:?}");
    drop(caller);
}
