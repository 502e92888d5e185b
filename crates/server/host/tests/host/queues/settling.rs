//! Tests how deliveries are settled: nacks, lease extensions, at-most-once receives, and late acks.

use std::time::Instant;

use conclave_proto::v1::ErrorReason;
use futures::future::join_all;

use super::*;
use crate::calls::{bodies, ids, refusal};

/// Allowed difference between the test's clock and the host's.
const CLOCK_SLACK: Duration = Duration::from_millis(50);

#[tokio::test]
async fn nacked_item_is_redelivered_at_once_or_after_its_delay() {
    let (_cluster, ada) = start_cluster_with_queue_settings(default_settings()).await;
    ada.send(batch(JOBS, vec![item("work")])).await.unwrap();
    let first = ada.receive_one_item_as_consumer("ada").await;
    assert_eq!(ada.nack(nack(&first)).await.unwrap(), [AckResult::Acked]);
    let second = ada.receive_one_item_as_consumer("ada").await;
    assert_eq!((ids(&second), bodies(&second)), (vec![(1, 2)], vec!["work"]));

    let delay = Duration::from_millis(400);
    let began = Instant::now();
    let later = v1::NackDeliveriesRequest { delay: Some(delay.try_into().unwrap()), ..nack(&second) };
    assert_eq!(ada.nack(later).await.unwrap(), [AckResult::Acked]);
    let third = ada.receive(receive_request(JOBS, LONG, LONG_LEASE)).await.unwrap();
    assert_eq!(ids(&third), [(1, 3)]);
    assert!(began.elapsed() >= delay - CLOCK_SLACK, "it came after {:?}", began.elapsed());
    let queue = ada.queue(JOBS).await.unwrap();
    assert_eq!((queue.leased_count, queue.delayed_count, queue.totals.unwrap().failed), (1, 0, 2));
}

#[tokio::test]
async fn redelivery_backoff_grows_with_each_failure_up_to_its_maximum() {
    let settings =
        v1::QueueSettings { backoff: milliseconds(200), max_backoff: milliseconds(500), ..default_settings() };
    let (_cluster, ada) = start_cluster_with_queue_settings(settings).await;
    ada.send(batch(JOBS, vec![item("work")])).await.unwrap();
    let mut taken = ada.receive_one_item_as_consumer("ada").await;
    for (attempt, waits_ms) in [(2, 200), (3, 400), (4, 500)] {
        let (began, waits) = (Instant::now(), Duration::from_millis(waits_ms));
        ada.nack(nack(&taken)).await.unwrap();
        taken = ada.receive(receive_request(JOBS, LONG, LONG_LEASE)).await.unwrap();
        assert_eq!(ids(&taken), [(1, attempt)]);
        assert!(began.elapsed() >= waits - CLOCK_SLACK, "attempt {attempt} came after {:?}", began.elapsed());
    }
}

#[tokio::test]
async fn delayed_item_arrives_after_its_delay_and_does_not_block_later_items() {
    let (_cluster, ada) = start_cluster_with_queue_settings(default_settings()).await;
    let (began, delay) = (Instant::now(), Duration::from_millis(600));
    let late = v1::NewItem { delay: Some(delay.try_into().unwrap()), ..item("late") };
    ada.send(batch(JOBS, vec![late, item("at once")])).await.unwrap();
    assert_eq!(bodies(&ada.receive(receive_request_with_max_items(JOBS, 2)).await.unwrap()), ["at once"]);
    let second = ada.receive(receive_request(JOBS, LONG, LONG_LEASE)).await.unwrap();
    assert_eq!((ids(&second), bodies(&second)), (vec![(1, 1)], vec!["late"]));
    assert!(began.elapsed() >= delay - CLOCK_SLACK, "it came after {:?}", began.elapsed());
}

#[tokio::test]
async fn extending_a_lease_can_move_its_expiry_later_or_earlier() {
    let (cluster, ada) = start_cluster_with_queue_settings(default_settings()).await;
    ada.send(batch(JOBS, vec![item("longer"), item("shorter")])).await.unwrap();
    let longer = ada.receive(receive_request(JOBS, NO_WAIT, SHORT_LEASE)).await.unwrap();
    let shorter = ada.receive_one_item_as_consumer("ada").await;
    assert_eq!(ada.extend(extend(&longer, LONG)).await.unwrap(), [AckResult::Acked]);
    assert_eq!(ada.extend(extend(&shorter, SHORT_LEASE)).await.unwrap(), [AckResult::Acked]);
    let again = ada.receive(receive_request(JOBS, LONG, LONG_LEASE)).await.unwrap();
    assert_eq!((ids(&again), bodies(&again)), (vec![(2, 2)], vec!["shorter"]));
    cluster.clock(0).advance(LEASE);
    assert_eq!(ada.ack(JOBS, &[id(&longer[0])]).await.unwrap(), [AckResult::Acked]);
}

#[tokio::test]
async fn at_most_once_receive_removes_the_item_on_delivery() {
    let (_cluster, ada) = start_cluster_with_queue_settings(default_settings()).await;
    ada.send(batch(JOBS, vec![item("gone"), item("stays")])).await.unwrap();
    let take = v1::ReceiveItemsRequest { parent: JOBS.into(), take: true, ..Default::default() };
    let taken = ada.receive(take.clone()).await.unwrap();
    assert_eq!((ids(&taken), bodies(&taken)), (vec![(1, 1)], vec!["gone"]));
    assert_eq!(taken[0].lease_remaining, milliseconds(0));
    let queue = ada.queue(JOBS).await.unwrap();
    assert_eq!((queue.size, queue.leased_count, queue.totals.unwrap().acked), (1, 0, 1));
    assert_eq!(ada.ack(JOBS, &[id(&taken[0])]).await.unwrap(), [AckResult::Stale]);
    assert_eq!(bodies(&ada.receive(take.clone()).await.unwrap()), ["stays"]);
    assert!(ada.receive(take.clone()).await.unwrap().is_empty());
    let leased = v1::ReceiveItemsRequest { lease: milliseconds(1_000), ..take };
    assert_eq!(refusal(ada.receive(leased).await), ErrorReason::FieldInvalid);
}

#[tokio::test]
async fn ack_nack_or_lease_extension_after_expiry_returns_stale_and_changes_nothing() {
    let (cluster, ada) = start_cluster_with_queue_settings(default_settings()).await;
    ada.send(batch(JOBS, vec![item("work")])).await.unwrap();
    let taken = ada.receive(receive_request(JOBS, NO_WAIT, LEASE)).await.unwrap();
    let before = ada.queue(JOBS).await.unwrap();
    cluster.clock(0).advance(LEASE + Duration::from_millis(1));
    let stale = [AckResult::Stale];
    assert_eq!(ada.extend(extend(&taken, LONG)).await.unwrap(), stale);
    assert_eq!(ada.nack(nack(&taken)).await.unwrap(), stale);
    assert_eq!(ada.nack(reject(&taken, "too late")).await.unwrap(), stale);
    assert_eq!(ada.ack(JOBS, &[id(&taken[0])]).await.unwrap(), stale);
    assert_eq!(ada.queue(JOBS).await.unwrap(), before);
    assert_eq!(refusal(ada.queue(DEAD).await), ErrorReason::QueueNotFound);
}

#[tokio::test]
async fn ack_or_nack_of_an_earlier_attempt_does_not_affect_the_current_delivery() {
    let (_cluster, ada) = start_cluster_with_queue_settings(default_settings()).await;
    ada.send(batch(JOBS, vec![item("work")])).await.unwrap();
    let first = ada.receive(receive_request(JOBS, NO_WAIT, SHORT_LEASE)).await.unwrap();
    let second = ada.receive(receive_request(JOBS, LONG, LONG_LEASE)).await.unwrap();
    assert_eq!(ids(&second), [(1, 2)]);
    let stale = [AckResult::Stale];
    assert_eq!(ada.nack(nack(&first)).await.unwrap(), stale);
    assert_eq!(ada.nack(reject(&first, "too late")).await.unwrap(), stale);
    assert_eq!(ada.extend(extend(&first, SHORT_LEASE)).await.unwrap(), stale);
    assert_eq!(ada.ack(JOBS, &[id(&first[0])]).await.unwrap(), stale);
    assert_eq!(ada.queue(JOBS).await.unwrap().leased_count, 1);
    ada.ack_all(&second).await;
}

#[tokio::test]
async fn item_is_not_delivered_after_its_time_to_live() {
    let (cluster, ada) = start_cluster_with_queue_settings(default_settings()).await;
    let mortal = |body: &str| v1::NewItem { time_to_live: milliseconds(30_000), ..item(body) };
    ada.send(batch(JOBS, vec![mortal("held"), mortal("waits"), item("stays")])).await.unwrap();
    let held = ada.receive_one_item_as_consumer("ada").await;
    cluster.clock(0).advance(LEASE + Duration::from_millis(1));
    assert_eq!(bodies(&ada.receive(receive_request_with_max_items(JOBS, 10)).await.unwrap()), ["stays"]);
    // The time to live of the item in `held` ended while the item was leased. The consumer may still ack or nack the
    // item. A nack deletes the expired item instead of requeuing it.
    assert_eq!(ada.nack(nack(&held)).await.unwrap(), [AckResult::Acked]);
    assert!(ada.receive(receive_request_with_max_items(JOBS, 10)).await.unwrap().is_empty());
    let queue = ada.queue(JOBS).await.unwrap();
    assert_eq!((queue.size, queue.totals.unwrap().expired), (1, 2));
}

#[tokio::test]
async fn exactly_one_of_several_concurrent_receivers_gets_an_item() {
    let (cluster, ada) = start_cluster_with_queue_settings(default_settings()).await;
    let workers: Vec<Caller> = (0..4).map(|worker| ada.claiming(cluster.claims(&format!("worker-{worker}")))).collect();
    for round in 1..=50 {
        ada.send(batch(JOBS, vec![item("contested")])).await.unwrap();
        let receives = workers.iter().map(|worker| worker.receive(receive_request(JOBS, NO_WAIT, LONG_LEASE)));
        let got: Vec<v1::Delivery> = join_all(receives).await.into_iter().flat_map(Result::unwrap).collect();
        assert_eq!(ids(&got), [(round, 1)], "round {round}");
        let delivery = [id(&got[0])];
        let mut acks: Vec<_> = join_all(workers.iter().map(|worker| worker.ack(JOBS, &delivery)))
            .await
            .into_iter()
            .flat_map(Result::unwrap)
            .collect();
        acks.sort_unstable();
        assert_eq!(acks[..2], [AckResult::Acked, AckResult::AlreadyAcked], "round {round}");
        assert!(acks[1..].iter().all(|ack| *ack == AckResult::AlreadyAcked), "round {round}: {acks:?}");
    }
    assert_eq!(ada.queue(JOBS).await.unwrap().totals.unwrap().acked, 50);
}
