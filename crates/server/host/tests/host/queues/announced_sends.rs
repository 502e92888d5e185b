//! Tests that a send and its delivery to a waiting consumer share one log entry.

use super::*;
use crate::calls::{ids, receive};

/// Returns the index of the last entry in the log of the room's shard, once that entry is applied.
async fn last_log_index(cluster: &Cluster, ada: &Caller) -> u64 {
    // A linearizable read waits until the group's status shows all earlier entries as applied.
    ada.stats(JOBS).await.unwrap();
    cluster.group(0, "lab").status().last.unwrap()
}

#[tokio::test]
async fn waiting_receive_gets_its_item_with_the_log_entry_of_the_send() {
    let (cluster, ada) = start_cluster_with_queue_settings(default_settings()).await;
    let mut session = ada.begin("lab").await.unwrap();
    session.ask(1, receive(JOBS, LONG, LONG_LEASE));
    ada.wait_for_waiting_receiver_count(1).await;
    let before = last_log_index(&cluster, &ada).await;
    ada.send(batch(JOBS, vec![item("work")])).await.unwrap();
    assert_eq!(ids(&session.received(1).await), [(1, 1)]);
    assert_eq!(last_log_index(&cluster, &ada).await, before + 1);
}

#[tokio::test]
async fn idle_stream_gets_a_batch_with_the_log_entry_of_the_send() {
    let (cluster, ada) = start_cluster_with_queue_settings(default_settings()).await;
    let mut stream = ada.consume(consume("worker", 10)).await.unwrap();
    ada.wait_for_waiting_receiver_count(1).await;
    let before = last_log_index(&cluster, &ada).await;
    ada.send(batch(JOBS, vec![item("work"); 3])).await.unwrap();
    assert_eq!(ids(&stream.next().await), [(1, 1), (2, 1), (3, 1)]);
    assert_eq!(last_log_index(&cluster, &ada).await, before + 1);
}

#[tokio::test]
async fn receive_keeps_waiting_in_its_place_if_the_announced_item_is_not_ready() {
    let (_cluster, ada) = start_cluster_with_queue_settings(default_settings()).await;
    let mut sessions = Vec::new();
    for waiting in 1..=2 {
        let session = ada.begin("lab").await.unwrap();
        session.ask(1, receive(JOBS, LONG, LONG_LEASE));
        ada.wait_for_waiting_receiver_count(waiting).await;
        sessions.push(session);
    }
    let delayed = v1::NewItem { delay: milliseconds(3_600_000), ..item("later") };
    ada.send(batch(JOBS, vec![delayed])).await.unwrap();
    for (number, session) in (2..).zip(&mut sessions) {
        ada.send(batch(JOBS, vec![item("now")])).await.unwrap();
        assert_eq!(ids(&session.received(1).await), [(number, 1)]);
    }
}
