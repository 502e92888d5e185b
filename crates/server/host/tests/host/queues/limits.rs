//! Tests what controls delivery: queue states, limits, priorities, groups and deduplication.

use conclave_proto::v1::queue_settings::{Overflow, State};
use conclave_proto::v1::{self, ErrorReason};
use conclave_types::limits::MAX_ITEM_BYTES;

use super::*;
use crate::calls::{Stream, bodies, ids, receive, refusal};

/// Starts a session and sends a receive request that stays waiting for items.
async fn waiting(caller: &Caller) -> Stream {
    let mut session = caller.begin("lab").await.unwrap();
    session.ask(1, receive(JOBS, LONG, LONG_LEASE));
    session.settle(2, JOBS).await;
    session
}

#[tokio::test]
async fn paused_queue_accepts_sends_but_delivers_nothing_until_resumed() {
    let (_cluster, ada) = start_cluster_with_queue_settings(default_settings()).await;
    ada.send(batch(JOBS, vec![item("before")])).await.unwrap();
    let held = ada.receive_one_item_as_consumer("ada").await;
    ada.set_jobs_queue_state(State::Paused).await;
    let mut waiting = waiting(&ada).await;
    ada.send(batch(JOBS, vec![item("meanwhile")])).await.unwrap();
    ada.nack(nack(&held)).await.unwrap();
    assert!(ada.receive(receive_request(JOBS, NO_WAIT, LEASE)).await.unwrap().is_empty());
    waiting.settle(3, JOBS).await;
    ada.set_jobs_queue_state(State::Active).await;
    assert_eq!(bodies(&waiting.received(1).await), ["before"]);
    assert_eq!(bodies(&ada.receive_one_item_as_consumer("ada").await), ["meanwhile"]);
}

#[tokio::test]
async fn closed_queue_refuses_sends_but_accepts_acks() {
    let (_cluster, ada) = start_cluster_with_queue_settings(default_settings()).await;
    ada.send(batch(JOBS, vec![item("held"), item("waits")])).await.unwrap();
    let held = ada.receive_one_item_as_consumer("ada").await;
    ada.set_jobs_queue_state(State::Closed).await;
    assert_eq!(refusal(ada.send(batch(JOBS, vec![item("late")])).await), ErrorReason::QueueClosed);
    assert!(ada.receive(receive_request(JOBS, NO_WAIT, LEASE)).await.unwrap().is_empty());
    let mut waiting = waiting(&ada).await;
    ada.ack_all(&held).await;
    waiting.settle(3, JOBS).await;
    ada.set_jobs_queue_state(State::Active).await;
    assert_eq!(bodies(&waiting.received(1).await), ["waits"]);
}

#[tokio::test]
async fn consumer_at_its_delivery_limit_gets_no_item_until_it_acks_one() {
    let settings = v1::QueueSettings { max_in_flight_per_consumer: Some(1), ..default_settings() };
    let (cluster, ada) = start_cluster_with_queue_settings(settings).await;
    let bob = ada.claiming(cluster.claims("bob"));
    ada.send(batch(JOBS, vec![item("one")])).await.unwrap();
    let held = ada.receive(receive_request_with_max_items(JOBS, 10)).await.unwrap();
    assert_eq!(ids(&held), [(1, 1)]);
    // Ada starts to wait before Bob. Ada already holds the maximum number of deliveries per consumer, so Bob must get
    // the next item.
    let mut full = waiting(&ada).await;
    let mut free = waiting(&bob).await;
    ada.send(batch(JOBS, vec![item("two"), item("three")])).await.unwrap();
    assert_eq!(bodies(&free.received(1).await), ["two"]);
    full.settle(3, JOBS).await;
    let stats = ada.stats(JOBS).await.unwrap();
    assert_eq!(stats.waiting_receivers, 0, "it only would pass on what others can use");
    let held_by: Vec<_> = stats.consumers.iter().map(|held| (held.consumer.as_str(), held.leased_count)).collect();
    assert_eq!(held_by, [("ada", 1), ("bob", 1)]);
    ada.ack_all(&held).await;
    assert_eq!(bodies(&full.received(1).await), ["three"]);
}

#[tokio::test]
async fn lease_expiry_lets_a_consumer_at_its_limit_receive_again() {
    let settings = v1::QueueSettings { max_in_flight_per_consumer: Some(1), ..default_settings() };
    let (_cluster, ada) = start_cluster_with_queue_settings(settings).await;
    ada.send(batch(JOBS, vec![item("one")])).await.unwrap();
    let held = ada.receive(receive_request(JOBS, NO_WAIT, SHORT_LEASE)).await.unwrap();
    assert_eq!(ids(&held), [(1, 1)]);
    let again = ada.receive(receive_request(JOBS, LONG, LONG_LEASE)).await.unwrap();
    assert_eq!(ids(&again), [(1, 2)]);
}

#[tokio::test]
async fn receivers_wait_at_the_max_in_flight_limit_until_deliveries_are_acked() {
    let (_cluster, ada) =
        start_cluster_with_queue_settings(v1::QueueSettings { max_in_flight: Some(2), ..default_settings() }).await;
    ada.send(batch(JOBS, vec![item("work"); 5])).await.unwrap();
    let held = ada.receive(receive_request_with_max_items(JOBS, 10)).await.unwrap();
    assert_eq!(ids(&held), [(1, 1), (2, 1)]);
    assert!(ada.receive(by("another", receive_request_with_max_items(JOBS, 10))).await.unwrap().is_empty());
    let (mut first, mut second) = (waiting(&ada).await, waiting(&ada).await);
    ada.ack_all(&held).await;
    assert_eq!(ids(&first.received(1).await), [(3, 1)]);
    assert_eq!(ids(&second.received(1).await), [(4, 1)]);
    ada.update_queue(JOBS, v1::QueueSettings { max_in_flight: Some(3), ..default_settings() }).await.unwrap();
    assert_eq!(ids(&ada.receive_one_item_as_consumer("another").await), [(5, 1)]);
}

/// Like a default gRPC client, the test client rejects any response larger than 4 MiB.
#[tokio::test]
async fn largest_possible_receive_response_fits_the_default_grpc_message_limit() {
    const RECEIVED_AT_ONCE: usize = 128;
    let (_cluster, ada) =
        start_cluster_with_queue_settings(v1::QueueSettings { max_attempts: Some(8), ..default_settings() }).await;

    // Create the largest possible dead letters: nack each item 8 times, with a consumer name and a reason of maximum
    // length.
    ada.send(batch(JOBS, vec![item(&"x".repeat(5 << 10)); RECEIVED_AT_ONCE])).await.unwrap();
    let consumer = "c".repeat(128);
    for _ in 0..8 {
        let held = ada.receive(by(&consumer, receive_request_with_max_items(JOBS, 128))).await.unwrap();
        assert_eq!(held.len(), RECEIVED_AT_ONCE);
        let failed = v1::NackDeliveriesRequest { delay: milliseconds(0), reason: "r".repeat(256), ..nack(&held) };
        ada.nack(failed).await.unwrap();
    }
    let dead = ada.receive(receive_request_with_max_items(DEAD, 128)).await.unwrap();
    let failures = |delivery: &v1::Delivery| delivery.dead_letter.as_ref().map_or(0, |dead| dead.failures.len());
    assert_eq!(dead.iter().map(failures).collect::<Vec<_>>(), [8; RECEIVED_AT_ONCE]);

    // Send more than 4 MiB of items of maximum size.
    let mut left = 20;
    for _ in 0..2 {
        ada.send(batch(JOBS, vec![item(&"x".repeat(MAX_ITEM_BYTES)); 10])).await.unwrap();
    }
    while left > 0 {
        let received = ada.receive(receive_request_with_max_items(JOBS, 128)).await.unwrap();
        assert!(!received.is_empty(), "{left} items are left");
        left -= received.len();
    }
}

#[tokio::test]
async fn higher_priority_items_are_delivered_before_older_ones() {
    let (_cluster, ada) = start_cluster_with_queue_settings(default_settings()).await;
    let of = |priority, body: &str| v1::NewItem { priority, ..item(body) };
    ada.send(batch(JOBS, vec![of(0, "a"), of(5, "b"), of(9, "c"), of(5, "d")])).await.unwrap();
    let first = ada.receive(receive_request_with_max_items(JOBS, 2)).await.unwrap();
    assert_eq!(bodies(&first), ["c", "b"]);
    ada.send(batch(JOBS, vec![of(9, "e"), of(0, "f")])).await.unwrap();
    // A nacked item returns to its original position in the delivery order.
    ada.nack(nack(&first[1..])).await.unwrap();
    assert_eq!(
        bodies(&ada.receive(receive_request_with_max_items(JOBS, 10)).await.unwrap()),
        ["e", "b", "d", "a", "f"]
    );
}

#[tokio::test]
async fn items_of_a_group_are_delivered_one_at_a_time_across_consumers() {
    let (cluster, ada) = start_cluster_with_queue_settings(default_settings()).await;
    let bob = ada.claiming(cluster.claims("bob"));
    let first = item_in_group("g", "g1");
    ada.send(batch(JOBS, vec![first, item_in_group("g", "g2"), item_in_group("h", "h1"), item("single")]))
        .await
        .unwrap();
    ada.send(batch(JOBS, vec![v1::NewItem { priority: 9, ..item_in_group("g", "g3") }])).await.unwrap();
    let of_ada = ada.receive(receive_request_with_max_items(JOBS, 10)).await.unwrap();
    assert_eq!(bodies(&of_ada), ["g1", "h1", "single"]);
    let mut waiting = waiting(&bob).await;
    ada.ack_all(&of_ada[..1]).await;
    let of_bob = waiting.received(1).await;
    assert_eq!(bodies(&of_bob), ["g2"]);
    // A nacked item blocks the later items of its item group, even while it waits for its redelivery delay.
    let later = v1::NackDeliveriesRequest { delay: milliseconds(300), ..nack(&of_bob) };
    bob.nack(later).await.unwrap();
    assert!(ada.receive(receive_request_with_max_items(JOBS, 10)).await.unwrap().is_empty());
    let again = ada.receive(receive_request(JOBS, LONG, LONG_LEASE)).await.unwrap();
    assert_eq!((ids(&again), bodies(&again)), (vec![(2, 2)], vec!["g2"]));
    // Reject "g2", which moves it to the dead-letter queue. The next item of the same item group can then be delivered.
    ada.nack(reject(&again, "no use")).await.unwrap();
    assert_eq!(bodies(&bob.receive(receive_request_with_max_items(JOBS, 10)).await.unwrap()), ["g3"]);
}

#[tokio::test]
async fn duplicate_message_id_is_skipped_and_reported() {
    let (cluster, ada) = start_cluster_with_queue_settings(default_settings()).await;
    let named = |message_id: &str| v1::NewItem { message_id: message_id.into(), ..item(message_id) };
    let first = ada.send(batch(JOBS, vec![named("m")])).await.unwrap();
    assert_eq!((first.first_item, first.duplicates), (1, vec![]));
    let again = ada.send(batch(JOBS, vec![named("m")])).await.unwrap();
    assert_eq!((again.first_item, again.duplicates), (1, vec![0]));
    let mixed = ada.send(batch(JOBS, vec![named("m"), named("n"), item("plain"), named("n")])).await.unwrap();
    assert_eq!((mixed.first_item, mixed.duplicates), (2, vec![0, 3]));
    let mut session = ada.begin("lab").await.unwrap();
    session.ask(1, Asked::SendItems(batch(JOBS, vec![item("plain"), named("n")])));
    let sent = session.sent(1).await;
    assert_eq!((sent.first_item, sent.duplicates), (4, vec![1]));

    // Within the deduplication window, the queue detects a repeated message id even after the original item was acked.
    let all = ada.receive(receive_request_with_max_items(JOBS, 10)).await.unwrap();
    assert_eq!(bodies(&all), ["m", "n", "plain", "plain"]);
    ada.ack_all(&all).await;
    assert_eq!(ada.send(batch(JOBS, vec![named("m")])).await.unwrap().duplicates, [0]);
    assert_eq!(ada.queue(JOBS).await.unwrap().totals.unwrap().duplicates, 5);
    cluster.clock(0).advance(Duration::from_secs(5 * 60 + 1));
    let anew = ada.send(batch(JOBS, vec![named("m")])).await.unwrap();
    assert_eq!((anew.first_item, anew.duplicates), (5, vec![]));
}

#[tokio::test]
async fn send_to_a_full_queue_is_refused_or_drops_the_oldest_item() {
    let settings = v1::QueueSettings { max_items: Some(2), ..default_settings() };
    let (_cluster, ada) = start_cluster_with_queue_settings(settings).await;
    let urgent = v1::NewItem { priority: 1, ..item("urgent") };
    ada.send(batch(JOBS, vec![urgent, item("old")])).await.unwrap();
    assert_eq!(refusal(ada.send(batch(JOBS, vec![item("new")])).await), ErrorReason::QueueFull);
    assert_eq!(ada.queue(JOBS).await.unwrap().size, 2, "all or none");
    let dropping = v1::QueueSettings { overflow: Some(Overflow::DropOldest.into()), ..default_settings() };
    ada.update_queue(JOBS, dropping).await.unwrap();
    ada.send(batch(JOBS, vec![item("new")])).await.unwrap();
    assert_eq!(bodies(&ada.receive(receive_request_with_max_items(JOBS, 10)).await.unwrap()), ["urgent", "new"]);
    assert_eq!(ada.queue(JOBS).await.unwrap().totals.unwrap().dropped, 1);
    // Leased items are never dropped to make space.
    assert_eq!(refusal(ada.send(batch(JOBS, vec![item("newest")])).await), ErrorReason::QueueFull);
    let by_bytes = v1::QueueSettings { max_items: Some(100), max_bytes: Some(30), ..default_settings() };
    ada.update_queue(JOBS, by_bytes).await.unwrap();
    assert_eq!(refusal(ada.send(batch(JOBS, vec![item(&"x".repeat(30))])).await), ErrorReason::QueueFull);
}

#[tokio::test]
async fn unary_calls_and_session_frames_are_refused_with_the_same_errors() {
    let (_cluster, ada) = start_cluster_with_queue_settings(v1::QueueSettings {
        state: Some(State::Closed.into()),
        ..default_settings()
    })
    .await;
    ada.create_queue(OTHER, v1::QueueSettings { max_items: Some(1), ..default_settings() }).await.unwrap();
    let missing = "rooms/lab/queues/missing";
    let unknown = || vec![v1::Delivery { id: Some(v1::DeliveryId { item: 9, attempt: 1 }), ..Default::default() }];
    let to = |queue: &str, count: usize| Asked::SendItems(batch(queue, vec![item("work"); count]));
    let named = |name: &str, settings| {
        (v1::CreateQueueRequest { name: name.into(), settings: Some(settings), ..Default::default() }, name.to_owned())
    };
    let create = |name: &str, settings| Asked::CreateQueue(named(name, settings).0);
    let update = |name: &str, settings: v1::QueueSettings| {
        Asked::UpdateQueue(v1::UpdateQueueRequest { name: name.into(), settings: Some(settings), ..Default::default() })
    };
    let own_grave = |name: &str| v1::QueueSettings { dead_letter_queue: Some(name.into()), ..default_settings() };
    let cancel = |queue: &str| {
        Asked::CancelItems(v1::CancelItemsRequest { parent: queue.into(), items: vec![1], ..Default::default() })
    };
    let purge = |queue: &str| Asked::PurgeItems(v1::PurgeItemsRequest { parent: queue.into(), ..Default::default() });
    let delete = |queue: &str| Asked::DeleteQueue(v1::DeleteQueueRequest { name: queue.into(), ..Default::default() });
    ada.send(batch(DEAD, vec![item("work")])).await.unwrap();
    let carry = |from: &str, to: &str| {
        let (parent, destination) = (from.into(), to.into());
        Asked::MoveItems(v1::MoveItemsRequest { parent, destination, ..Default::default() })
    };
    let look = |queue: &str| Asked::ListItems(v1::ListItemsRequest { parent: queue.into(), ..Default::default() });
    let stats =
        |queue: &str| Asked::GetQueueStats(v1::GetQueueStatsRequest { name: queue.into(), ..Default::default() });
    let elsewhere = |request: v1::NackDeliveriesRequest| {
        Asked::NackDeliveries(v1::NackDeliveriesRequest { parent: missing.into(), ..request })
    };
    let extended = |parent: &str| {
        Asked::ExtendLeases(v1::ExtendLeasesRequest { parent: parent.into(), ..extend(&unknown(), LONG) })
    };
    let cases = [
        (to(JOBS, 1), ErrorReason::QueueClosed),
        (to(OTHER, 2), ErrorReason::QueueFull),
        (create(JOBS, default_settings()), ErrorReason::QueueExists),
        (update(missing, default_settings()), ErrorReason::QueueNotFound),
        (update(JOBS, own_grave("jobs")), ErrorReason::FieldInvalid),
        (create(missing, own_grave("missing")), ErrorReason::FieldInvalid),
        (cancel(missing), ErrorReason::QueueNotFound),
        (purge(missing), ErrorReason::QueueNotFound),
        (delete(missing), ErrorReason::QueueNotFound),
        (delete(DEAD), ErrorReason::QueueNotEmpty),
        (carry(missing, OTHER), ErrorReason::QueueNotFound),
        (carry(OTHER, OTHER), ErrorReason::FieldInvalid),
        (look(missing), ErrorReason::QueueNotFound),
        (stats(missing), ErrorReason::QueueNotFound),
        (elsewhere(nack(&unknown())), ErrorReason::QueueNotFound),
        (extended(missing), ErrorReason::QueueNotFound),
        (Asked::NackDeliveries(nack(&unknown())), ErrorReason::DeliveryUnknown),
        (extended(JOBS), ErrorReason::DeliveryUnknown),
    ];
    let mut session = ada.begin("lab").await.unwrap();
    for (sequence, (asked, expected)) in (1..).zip(cases) {
        session.ask(sequence, asked.clone());
        assert_eq!(session.refused(sequence).await, expected, "{asked:?}");
        assert_eq!(refusal(ada.unary(asked.clone()).await), expected, "{asked:?}");
    }
    assert_eq!(refusal(ada.queue(missing).await), ErrorReason::QueueNotFound, "nothing was made");
}

#[tokio::test]
async fn cancel_and_purge_skip_leased_items() {
    let (_cluster, ada) = start_cluster_with_queue_settings(default_settings()).await;
    let late = v1::NewItem { delay: milliseconds(60_000), ..item("late") };
    let grouped = [item_in_group("g", "head"), item_in_group("g", "next")];
    let all = [vec![item("held"), item("ready"), late], grouped.to_vec()].concat();
    ada.send(batch(JOBS, all)).await.unwrap();
    let held = ada.receive_one_item_as_consumer("ada").await;
    let cancel = |items: Vec<u64>| v1::CancelItemsRequest { parent: JOBS.into(), items, ..Default::default() };
    let request = ada.request(cancel(vec![1, 2, 3, 4, 4, 99]));
    let results: Vec<_> = ada.queues().cancel_items(request).await.unwrap().into_inner().results().collect();
    use v1::cancel_items_response::Result::{Cancelled, Gone, Leased};
    assert_eq!(results, [Leased, Cancelled, Cancelled, Cancelled, Gone, Gone]);
    let queue = ada.queue(JOBS).await.unwrap();
    assert_eq!((queue.ready_count, queue.leased_count, queue.size), (1, 1, 2), "the next of the group has its turn");
    let mut left = u64::MAX;
    while left > 0 {
        let purge = v1::PurgeItemsRequest { parent: JOBS.into(), ..Default::default() };
        left = ada.queues().purge_items(ada.request(purge)).await.unwrap().into_inner().remaining_count;
    }
    assert_eq!(ada.queue(JOBS).await.unwrap().size, 1);
    ada.ack_all(&held).await;
}

#[tokio::test]
async fn waiting_receive_fails_when_its_room_is_deleted() {
    let settings = v1::QueueSettings { max_in_flight_per_consumer: Some(1), ..default_settings() };
    let (_cluster, ada) = start_cluster_with_queue_settings(settings).await;
    ada.send(batch(JOBS, vec![item("work")])).await.unwrap();
    ada.receive_one_item_as_consumer("full").await;
    let [idle, full] = ["idle", "full"].map(|consumer| {
        let (ada, request) = (ada.clone(), by(consumer, receive_request(JOBS, LONG, LONG_LEASE)));
        tokio::spawn(async move { ada.receive(request).await })
    });
    let waits = async { while ada.stats(JOBS).await.unwrap().waiting_receivers == 0 {} };
    timeout(PATIENCE, waits).await.expect("nobody waits");
    ada.delete_room("lab").await.unwrap();
    for waiting in [idle, full] {
        let end = timeout(PATIENCE, waiting).await.expect("it waits for what cannot come").unwrap();
        assert_eq!(refusal(end), ErrorReason::RoomNotFound);
    }
}

#[tokio::test]
async fn waiting_receive_fails_when_its_queue_is_deleted() {
    let (_cluster, ada) = start_cluster_with_queue_settings(default_settings()).await;
    let waiting = {
        let (ada, request) = (ada.clone(), by("idle", receive_request(JOBS, LONG, LONG_LEASE)));
        tokio::spawn(async move { ada.receive(request).await })
    };
    let waits = async { while ada.stats(JOBS).await.unwrap().waiting_receivers == 0 {} };
    timeout(PATIENCE, waits).await.expect("nobody waits");
    let delete = v1::DeleteQueueRequest { name: JOBS.into(), ..Default::default() };
    ada.unary(Asked::DeleteQueue(delete)).await.unwrap();
    let end = timeout(PATIENCE, waiting).await.expect("it waits for what cannot come").unwrap();
    assert_eq!(refusal(end), ErrorReason::QueueNotFound);
    assert_eq!(refusal(ada.queue(JOBS).await), ErrorReason::QueueNotFound, "and does not make it again");
}
