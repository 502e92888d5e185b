mod limits;
mod settings;

use std::collections::BTreeSet;
use std::time::Duration;

use anyhow::Result;
use conclave_client::Client;
use conclave_proto::time::duration_of_ms;
use conclave_proto::v1::*;
use serde_json::{Value, json};
use tokio::time::timeout;
use tonic::Streaming;

use crate::{MINUTE, TestCluster};

const MOMENT: Duration = Duration::from_millis(50);

struct Worker(Streaming<ConsumePoolResponse>);

impl Worker {
    async fn start(client: &Client, consumer: &str, rooms: &str, window: u32) -> Result<Worker> {
        let (name, lease) = ("pools/q".into(), Some(duration_of_ms(600_000)));
        let request = ConsumePoolRequest {
            name,
            rooms: rooms.into(),
            consumer: consumer.into(),
            window,
            lease,
            held_only: false,
        };
        Ok(Worker(client.stream(request).await?))
    }

    /// Returns all that comes until the cluster rests, as `ROOM ITEM.ATTEMPT`.
    async fn got(&mut self) -> Result<Vec<String>> {
        let mut all = Vec::new();
        while let Some(response) = timeout(MINUTE / 30, self.0.message()).await.unwrap_or(Ok(None))? {
            for PoolDelivery { room, delivery, .. } in response.deliveries {
                let id = delivery.unwrap().id.unwrap();
                all.push(format!("{room} {}.{}", id.item, id.attempt));
            }
        }
        all.sort();
        Ok(all)
    }
}

async fn send(client: &Client, room: &str, count: usize) -> Result<()> {
    let (parent, items) = (format!("rooms/{room}/queues/q"), vec![NewItem::default(); count]);
    Ok(client.call(SendItemsRequest { parent, items, ..Default::default() }).await.map(drop)?)
}

/// Returns the queue and the id of a delivery from [`Worker::got`].
fn parse(got: &str) -> Result<(String, DeliveryId)> {
    let parts: Vec<_> = got.split([' ', '.']).collect();
    Ok((format!("rooms/{}/queues/q", parts[0]), DeliveryId { item: parts[1].parse()?, attempt: parts[2].parse()? }))
}

async fn ack(client: &Client, got: &str) -> Result<()> {
    let (parent, id) = parse(got)?;
    Ok(client.call(AckDeliveriesRequest { parent, deliveries: vec![id], ..Default::default() }).await.map(drop)?)
}

#[tokio::test]
async fn item_is_among_the_next_two_beside_100_000_of_another_room() -> Result<()> {
    let cluster = TestCluster::start().await?;
    let owner = cluster.add_room("busy").await?;
    for _ in 0..800 {
        send(&owner, "busy", 125).await?;
    }
    let mut worker = Worker::start(&owner, "w", "", 1).await?;
    let mut got = worker.got().await?;
    send(&cluster.add_room("quiet").await?, "quiet", 1).await?;
    let pool = cluster.get("pools/q").await?;
    assert_eq!(
        [&pool["total"]["readyCount"], &pool["total"]["leasedCount"], &pool["rooms"][0]["room"]],
        ["100000", "1", "busy"]
    );
    for turn in 0..2 {
        ack(&owner, &got[turn]).await?;
        got.extend(worker.got().await?);
    }
    assert_eq!(got, ["busy 1.1", "busy 2.1", "quiet 1.1"]);
    Ok(())
}

#[tokio::test]
async fn room_gets_a_longer_turn_after_short_jobs() -> Result<()> {
    assert_eq!(deliveries_after_jobs_of(Duration::ZERO).await?, ["a 1.1", "a 2.1", "a 3.1"]);
    Ok(())
}

#[tokio::test]
async fn rooms_get_one_item_each_after_long_jobs() -> Result<()> {
    assert_eq!(deliveries_after_jobs_of(MINUTE).await?, ["a 1.1", "b 1.1", "c 1.1"]);
    Ok(())
}

/// Returns what a worker gets from three rooms with a backlog, once it has settled its window of three.
async fn deliveries_after_jobs_of(job_time: Duration) -> Result<Vec<String>> {
    let cluster = TestCluster::start().await?;
    let owner = cluster.add_room("first").await?;
    // Only a room that keeps an item shows the pace of its jobs.
    cluster.must("POST rooms/first/queues/q/items", json!({"items": [{}, {}, {}, {"delay": "3600s"}]})).await?;
    let mut worker = Worker::start(&owner, "w", "", 3).await?;
    let mut deliveries = Vec::new();
    while deliveries.len() < 3 {
        let response = worker.0.message().await?.unwrap();
        deliveries.extend(response.deliveries.into_iter().map(|one| one.delivery.unwrap().id.unwrap()));
    }
    for room in ["a", "b", "c"] {
        send(&cluster.add_room(room).await?, room, 9).await?;
    }
    crate::advance(job_time).await;
    let parent = "rooms/first/queues/q".into();
    owner.call(AckDeliveriesRequest { parent, deliveries, ..Default::default() }).await?;
    worker.got().await
}

#[tokio::test]
async fn pool_has_only_the_rooms_of_its_project_pattern_and_token() -> Result<()> {
    let cluster = TestCluster::start().await?;
    let other = cluster.add_project("other").await?;
    other.call(CreateRoomRequest { name: "rooms/chat-x".into(), ..Default::default() }).await?;
    for room in ["chat-a", "chat-b", "chats"] {
        send(&cluster.add_room(room).await?, room, 1).await?;
    }
    let token = cluster.scoped_token("w", "chat-*", &["queues.receive=q", "queues.list=q"])?;
    for (path, status) in [
        ("q?rooms=*", 403),
        ("q?rooms=chat*", 403),
        ("q?rooms=chats", 403),
        ("r", 403),
        ("q?rooms=*-a", 400),
        ("q?rooms=chat-a*", 200),
    ] {
        assert_eq!(cluster.status(&token, &format!("pools/{path}")).await?, status, "{path}");
    }
    for (query, status) in [("rooms=*", 403), ("window=1001", 400), ("lease=0.1s", 400)] {
        assert_eq!(cluster.status(&token, &format!("pools/q:consume?{query}")).await?, status, "{query}");
    }
    send(&other, "chat-x", 1).await?;
    let mut worker = Worker::start(&cluster.gateways[0].client(&token)?, "w", "", 9).await?;
    assert_eq!(worker.got().await?, ["chat-a 1.1", "chat-b 1.1"]);

    cluster.must("POST projects/default/rooms:revoke", json!({"room": "chat-b", "participant": "w"})).await?;
    let _ = worker.got().await;
    let mut again = Worker::start(&cluster.gateways[0].client(&token)?, "v", "", 9).await?;
    send(&other, "chat-x", 1).await?;
    for room in ["chat-a", "chat-b", "chats"] {
        send(&cluster.owner(crate::PROJECT)?, room, 1).await?;
    }
    assert_eq!(again.got().await?, ["chat-a 2.1"]);
    assert_eq!(cluster.get("pools/q?rooms=chat-b").await?["total"]["readyCount"], "1");
    Ok(())
}

#[tokio::test]
async fn window_spans_rooms_and_gateways_and_is_freed_by_a_deleted_room() -> Result<()> {
    let mut cluster = TestCluster::start().await?;
    cluster.add_gateway().await?;
    let mut worker = Worker::start(&cluster.owner(crate::PROJECT)?, "w", "", 2).await?;
    assert!(worker.got().await?.is_empty());
    for room in ["a", "b", "c"] {
        send(&cluster.add_room(room).await?, room, 1).await?;
    }
    assert_eq!(worker.got().await?, ["a 1.1", "b 1.1"]);
    drop(worker);
    let second = cluster.gateways[1].client(&cluster.owner_token(crate::PROJECT)?)?;
    let mut worker = Worker::start(&second, "w", "", 2).await?;
    assert_eq!(worker.got().await?, ["a 1.1", "b 1.1"]);
    cluster.must("DELETE rooms/a", Value::Null).await?;
    assert_eq!(worker.got().await?, ["c 1.1"]);
    drop(worker);
    crate::advance(11 * MINUTE).await;
    assert_eq!(Worker::start(&second, "v", "", 9).await?.got().await?, ["b 1.2", "c 1.2"]);
    Ok(())
}

#[tokio::test]
async fn worker_that_reconnects_gets_the_lease_that_was_being_written() -> Result<()> {
    let cluster = TestCluster::start().await?;
    let owner = cluster.add_room("a").await?;
    for (item, held_only) in [(1, false), (2, true)] {
        send(&owner, "a", 1).await?;
        let reconnect = async {
            let first = Worker::start(&owner, "w", "", 9).await?;
            crate::run_for(MOMENT).await;
            drop(first);
            let (name, consumer, client) = ("pools/q".into(), "w".into(), owner.clone());
            let request = ConsumePoolRequest { name, consumer, held_only, ..Default::default() };
            let second = tokio::spawn(async move { client.stream(request).await });
            crate::run_for(MOMENT).await;
            anyhow::Ok(second)
        };
        let mut second = Worker(cluster.with_paused_disk(reconnect).await?.await??);
        let expected = format!("a {item}.1");
        assert_eq!(second.got().await?, [expected.as_str()]);
        ack(&owner, &expected).await?;
        drop(second);
        crate::run_for(MOMENT).await;
    }
    Ok(())
}

#[tokio::test]
async fn worker_that_lets_a_lease_expire_gets_no_more_until_it_calls_again() -> Result<()> {
    let cluster = TestCluster::start().await?;
    let owner = cluster.add_room("a").await?;
    let (name, lease) = ("pools/q".into(), Some(duration_of_ms(5_000)));
    let mut frozen = Worker(owner.stream(ConsumePoolRequest { name, lease, ..Default::default() }).await?);
    send(&owner, "a", 1).await?;
    assert_eq!(frozen.got().await?, ["a 1.1"]);
    crate::run_for(MINUTE / 2).await;
    assert_eq!(Worker::start(&owner, "w", "", 1).await?.got().await?, ["a 1.2"]);
    assert_eq!(frozen.0.message().await.unwrap_err().code(), tonic::Code::Unavailable);
    Ok(())
}

#[tokio::test]
async fn only_pools_with_workers_count_towards_the_limit() -> Result<()> {
    let cluster = TestCluster::start().await?;
    let owner = cluster.add_room("a").await?;
    let guest = cluster.scoped_token("guest", "a", &["queues.list"])?;
    let mut first = Worker::start(&owner, "first", "a*", 1).await?;
    for number in 0..300 {
        assert_eq!(cluster.status(&guest, &format!("pools/q{number}")).await?, 200);
    }
    let mut second = Worker::start(&owner, "second", "a", 1).await?;
    send(&owner, "a", 2).await?;
    assert_eq!([first.got().await?.len(), second.got().await?.len()], [1, 1]);
    Ok(())
}

#[tokio::test]
async fn pools_of_one_user_displace_neither_workers_nor_other_users() -> Result<()> {
    let cluster = TestCluster::start().await?;
    let owner = cluster.add_room("a").await?;
    let token = |name| cluster.scoped_token(name, "a*", &["queues.receive", "queues.list"]);
    let (ada, bob) = (token("ada")?, token("bob")?);
    let (client, mut held) = (cluster.gateways[0].client(&ada)?, Vec::new());
    // A token for a group of rooms can vary the pattern as well as the queue.
    for number in 0..256 {
        let (name, rooms) = (format!("pools/q{}", number / 16), format!("a{}", number % 16));
        held.push(client.stream(ConsumePoolRequest { name, rooms, ..Default::default() }).await?);
    }
    tokio::time::sleep(MOMENT).await;
    let (status, refusal) = cluster.ask(&ada, "GET pools/r", Value::Null).await?;
    assert!(status == 429 && refusal.to_string().contains("256"), "{refusal}");
    assert_eq!(cluster.status(&bob, "pools/r").await?, 200);
    let mut worker = Worker::start(&owner, "w", "", 1).await?;
    send(&owner, "a", 1).await?;
    assert_eq!(worker.got().await?, ["a 1.1"]);
    Ok(())
}

#[tokio::test]
async fn each_of_many_rooms_can_have_a_pool_of_its_own() -> Result<()> {
    let cluster = TestCluster::start().await?;
    let owner = cluster.add_room("b29").await?;
    let mut workers = Vec::new();
    for number in 0..300 {
        workers.push(Worker::start(&cluster.owner(crate::PROJECT)?, "w", &format!("b{number}"), 1).await?);
    }
    tokio::time::sleep(MOMENT).await;
    cluster.get("pools/r").await?;
    send(&owner, "b29", 2).await?;
    assert_eq!(
        [workers[2].got().await?.len(), workers[29].got().await?.len(), workers[299].got().await?.len()],
        [0, 1, 0]
    );
    Ok(())
}

#[tokio::test]
async fn pool_obeys_groups_delays_and_pauses() -> Result<()> {
    let cluster = TestCluster::start().await?;
    let owner = cluster.add_room("a").await?;
    let mut worker = Worker::start(&owner, "w", "", 9).await?;
    let set = async |state: &str| cluster.must("PATCH rooms/a/queues/q", json!({"settings": {"state": state}})).await;
    cluster
        .must("POST rooms/a/queues/q/items", json!({"items": [{"group": "g"}, {"group": "g"}, {"delay": "60s"}]}))
        .await?;
    assert_eq!(worker.got().await?, ["a 1.1"]);
    crate::advance(MINUTE).await;
    assert_eq!(worker.got().await?, ["a 3.1"]);
    set("STATE_PAUSED").await?;
    ack(&owner, "a 1.1").await?;
    assert!(worker.got().await?.is_empty());
    assert_eq!(cluster.get("pools/q").await?["total"]["blockedCount"], "1");
    set("STATE_ACTIVE").await?;
    assert_eq!(worker.got().await?, ["a 2.1"]);
    Ok(())
}

#[tokio::test]
async fn full_workers_keep_no_item_from_a_free_one() -> Result<()> {
    let cluster = TestCluster::start().await?;
    let owner = cluster.add_room("a").await?;
    let mut workers = Vec::new();
    for name in ["u", "v", "w", "x"] {
        workers.push(Worker::start(&owner, name, "", 1).await?);
    }
    let mut got = BTreeSet::new();
    for sent in 1..=5 {
        send(&owner, "a", 1).await?;
        for worker in &mut workers {
            got.extend(worker.got().await?);
        }
        assert_eq!(got.len(), sent.min(4));
    }
    Ok(())
}

#[tokio::test]
async fn item_that_kills_its_workers_makes_no_other_a_dead_letter() -> Result<()> {
    let cluster = TestCluster::start().await?;
    let owner = cluster.owner(crate::PROJECT)?;
    for room in ["a", "deadly", "z"] {
        send(&cluster.add_room(room).await?, room, 1).await?;
    }
    for life in 0..13 {
        let got = Worker::start(&owner, &life.to_string(), "", 9).await?.got().await?;
        for one in got.iter().filter(|_| !got.concat().contains("deadly")) {
            ack(&owner, one).await?;
        }
        crate::advance(11 * MINUTE).await;
    }
    let (left, dead) = (cluster.get("pools/q").await?, cluster.get("pools/q.dead").await?);
    assert_eq!([&left["roomCount"], &dead["roomCount"], &dead["rooms"][0]["room"]], ["0", "1", "deadly"]);
    Ok(())
}
