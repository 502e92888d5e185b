//! Checks queues between MeshAgent's clients and gRPC workers.

use anyhow::{Context, Result, ensure};
use conclave_proto::v1::{GetQueueStatsRequest, NewItem, Queue, QueueStats, ReceiveItemsRequest, SendItemsRequest};
use conclave_workload::patience::eventually;
use serde_json::json;

use super::fixture::{Fixture, ROOM_PATH, with_cluster};

#[test]
fn queues_are_shared_with_grpc_and_no_item_goes_to_a_lost_receiver() {
    with_cluster(1, async |fixture| {
        items_cross_protocols(fixture).await?;
        lost_receiver_stops_waiting(fixture).await?;
        unwritten_answer_returns_its_item(fixture).await?;
        drain_empties_a_long_queue(fixture).await
    });
}

async fn send(fixture: &Fixture, queue: &str, body: &str, count: usize) -> Result<()> {
    let items = vec![NewItem { body: body.to_owned().into(), ..Default::default() }; count];
    let request = SendItemsRequest { parent: format!("{ROOM_PATH}/queues/{queue}"), items, ..Default::default() };
    Ok(fixture.client.send_items(request).await.map(drop)?)
}

async fn wait_until(fixture: &Fixture, queue: &str, holds: fn(&Queue, &QueueStats) -> bool) -> Result<Queue> {
    eventually(queue, || async {
        let request = GetQueueStatsRequest { name: format!("{ROOM_PATH}/queues/{queue}"), ..Default::default() };
        let response = fixture.client.get_queue_stats(request).await?;
        let (queue, stats) = response.queue.zip(response.stats).context("no queue")?;
        ensure!(holds(&queue, &stats), "{queue:?} {stats:?}");
        Ok(queue)
    })
    .await
}

async fn items_cross_protocols(fixture: &Fixture) -> Result<()> {
    let name = "My Jobs 仕事";
    let mut ann = fixture.join("ann").await?;
    let sent = ann.invoke("queues", "send", json!({"name": name, "message": {"a": null}, "create": null})).await?;
    assert_eq!(sent, json!({"type": "empty"}));
    assert_eq!(ann.invoke("queues", "list", json!({})).await?["json"], json!({"queues": [{"name": name, "size": 1}]}));
    let request =
        ReceiveItemsRequest { parent: format!("{ROOM_PATH}/queues/{name}"), take: true, ..Default::default() };
    let item = fixture.client.receive_items(request).await?.deliveries.remove(0);
    assert_eq!(
        (str::from_utf8(&item.body)?, &*item.content_type, &*item.sender),
        (r#"{"a":null}"#, "application/json", "ann")
    );

    send(fixture, name, "plain", 1).await?;
    assert_eq!(ann.invoke("queues", "receive", json!({"name": name})).await?, json!({"type": "text", "text": "plain"}));
    wait_until(fixture, name, |queue, _| queue.size == 0).await.map(drop)
}

async fn lost_receiver_stops_waiting(fixture: &Fixture) -> Result<()> {
    let mut lost = fixture.join_with("lost", json!({"queues": {"send": []}})).await?;
    lost.start("queues", "receive", json!({"name": "waits"})).await?;
    wait_until(fixture, "waits", |_, stats| stats.waiting_receivers == 1).await?;
    // The waiting receive does not hold up the next request.
    lost.invoke("queues", "open", json!({"name": "waits"})).await?;
    drop(lost);
    wait_until(fixture, "waits", |_, stats| stats.waiting_receivers == 0).await?;
    send(fixture, "waits", "next", 1).await?;
    let answer =
        fixture.join("bob").await?.invoke("queues", "receive", json!({"name": "waits", "wait": false})).await?;
    assert_eq!(answer["text"], "next");
    Ok(())
}

/// The receiver asks for more than the socket's buffers hold, reads nothing, and disappears.
async fn unwritten_answer_returns_its_item(fixture: &Fixture) -> Result<()> {
    const LARGE_ITEMS: u64 = 40;
    let mut stuck = fixture.join("stuck").await?;
    for _ in 0..LARGE_ITEMS {
        // JSON needs six bytes for this character.
        send(fixture, "ballast", &"\u{1}".repeat(64 << 10), 1).await?;
        stuck.start("queues", "receive", json!({"name": "ballast"})).await?;
    }
    wait_until(fixture, "ballast", |queue, _| queue.ready_count == 0).await?;
    send(fixture, "work", "precious", 1).await?;
    stuck.start("queues", "receive", json!({"name": "work"})).await?;
    wait_until(fixture, "work", |queue, _| queue.ready_count == 0).await?;
    // Once this item is stored, the gateway has had a round trip's time to get the delivery.
    stuck.start("queues", "send", json!({"name": "marks", "message": {}})).await?;
    wait_until(fixture, "marks", |queue, _| queue.size == 1).await?;
    drop(stuck);
    let answer = fixture.join("bob").await?.invoke("queues", "receive", json!({"name": "work"})).await?;
    assert_eq!(answer["text"], "precious");
    Ok(())
}

async fn drain_empties_a_long_queue(fixture: &Fixture) -> Result<()> {
    for _ in 0..17 {
        send(fixture, "long", "x", 128).await?;
    }
    fixture.join("ann").await?.invoke("queues", "drain", json!({"name": "long"})).await?;
    assert_eq!(wait_until(fixture, "long", |_, _| true).await?.size, 0);
    Ok(())
}
