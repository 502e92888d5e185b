//! Tests the streams on which a host pushes queue items to a consumer. Covers delivery, the limit on unacknowledged
//! deliveries (the window), and reconnecting under the same consumer name.

use std::collections::BTreeMap;

use conclave_auth::{Claims, Rights};
use conclave_proto::status::reason_of_frame;
use conclave_proto::v1::queue_settings::{Overflow, State};
use conclave_proto::v1::server_frame::Body;
use conclave_proto::v1::{self, ErrorReason};

use super::*;
use crate::calls::{Stream, bodies, ids, refusal, send};
use crate::cluster::THREE_HOSTS;

pub fn subscribe(consumer: &str, window: u32) -> v1::Subscribe {
    let v1::ConsumeItemsRequest { parent, consumer, window, lease } = consume(consumer, window);
    v1::Subscribe { resource: parent, consumer, window, lease, ..Default::default() }
}

impl Stream {
    /// Subscribes to a queue and returns the deliveries that the consumer already held.
    pub async fn begin_consuming(
        &mut self,
        sequence: u64,
        subscription: u64,
        asked: v1::Subscribe,
    ) -> Vec<v1::Delivery> {
        self.send_subscription_frame(sequence, subscription, Asked::Subscribe(asked));
        let frame = self.next().await.unwrap();
        assert_eq!((frame.reply_to, frame.subscription), (sequence, subscription), "{frame:?}");
        assert!(matches!(frame.body, Some(Body::Subscribed(_))), "{frame:?}");
        self.held(subscription).await
    }

    pub async fn held(&mut self, subscription: u64) -> Vec<v1::Delivery> {
        let mut held = Vec::new();
        loop {
            let frame = self.next().await.unwrap();
            assert_eq!((frame.reply_to, frame.subscription, frame.revision), (0, subscription, 0), "{frame:?}");
            match frame.body {
                Some(Body::EventBatch(batch)) => held.extend(deliveries(batch.events().unwrap())),
                Some(Body::Live(_)) => return held,
                other => panic!("{other:?}"),
            }
        }
    }

    /// Reads exactly `count` deliveries of a subscription.
    pub async fn delivered(&mut self, subscription: u64, count: usize) -> Vec<v1::Delivery> {
        let mut delivered = Vec::new();
        while delivered.len() < count {
            let frame = self.next().await.unwrap();
            assert_eq!((frame.reply_to, frame.subscription), (0, subscription), "{frame:?}");
            let Some(Body::EventBatch(batch)) = frame.body else { panic!("{frame:?}") };
            delivered.extend(deliveries(batch.events().unwrap()));
        }
        assert_eq!(delivered.len(), count, "more came than were to come");
        delivered
    }
}

#[tokio::test]
async fn delivery_stream_receives_items_as_they_are_sent() {
    let (_cluster, ada) = start_cluster_with_queue_settings(default_settings()).await;
    ada.send(batch(JOBS, vec![item("before")])).await.unwrap();
    let mut consuming = ada.consume(consume("worker", 0)).await.unwrap();
    assert!(consuming.held.is_empty());
    let first = consuming.next().await;
    assert_eq!((ids(&first), bodies(&first)), (vec![(1, 1)], vec!["before"]));
    for number in 2..=5 {
        let body = number.to_string();
        ada.send(batch(JOBS, vec![item(&body)])).await.unwrap();
        let next = consuming.next().await;
        assert_eq!((ids(&next), bodies(&next)), (vec![(number, 1)], vec![body.as_str()]));
    }
    ada.send(batch(JOBS, vec![item("one of many"); 40])).await.unwrap();
    let many = consuming.take(40).await;
    assert_eq!(ids(&many), (6..=45).map(|number| (number, 1)).collect::<Vec<_>>());
    let consumers = ada.stats(JOBS).await.unwrap().consumers;
    assert_eq!((consumers[0].consumer.as_str(), consumers[0].leased_count), ("worker", 45));
}

#[tokio::test]
async fn consumer_never_holds_more_unacked_deliveries_than_it_asked_for() {
    const WINDOW: usize = 4;
    let (_cluster, ada) = start_cluster_with_queue_settings(default_settings()).await;
    ada.send(batch(JOBS, vec![item("work"); 40])).await.unwrap();
    let mut consuming = ada.consume(consume("worker", WINDOW as u32)).await.unwrap();
    let (mut held, mut seen) = (Vec::new(), 0);
    while seen < 40 {
        let next = consuming.next().await;
        seen += next.len();
        held.extend(next);
        let leased = ada.queue(JOBS).await.unwrap().leased_count;
        assert!(held.len() <= WINDOW && leased <= WINDOW as u64, "{} came, {leased} are leased", held.len());
        // Ack only half of the held deliveries, so that the consumer keeps reaching its limit of unacked deliveries.
        let settled: Vec<_> = held.drain(..held.len().div_ceil(2)).collect();
        ada.ack_all(&settled).await;
    }
    assert_eq!(ada.queue(JOBS).await.unwrap().totals.unwrap().delivered, 40);
}

#[tokio::test]
async fn consumer_at_its_delivery_limit_gets_another_item_after_a_nack_or_lease_expiry() {
    let (_cluster, ada) = start_cluster_with_queue_settings(default_settings()).await;
    ada.send(batch(JOBS, vec![item("work"); 2])).await.unwrap();
    let lease = Some(SHORT_LEASE.try_into().unwrap());
    let mut consuming = ada.consume(v1::ConsumeItemsRequest { lease, ..consume("worker", 1) }).await.unwrap();
    let first = consuming.next().await;
    let later = v1::NackDeliveriesRequest { delay: milliseconds(60_000), ..nack(&first) };
    ada.nack(later).await.unwrap();
    assert_eq!(ids(&consuming.next().await), [(2, 1)]);
    assert_eq!(ids(&consuming.next().await), [(2, 2)], "its lease ended");
}

#[tokio::test]
async fn credit_frame_lets_a_subscription_hold_more_deliveries() {
    let (_cluster, ada) = start_cluster_with_queue_settings(default_settings()).await;
    ada.send(batch(JOBS, vec![item("work"); 10])).await.unwrap();
    let mut session = ada.begin("lab").await.unwrap();
    assert!(session.begin_consuming(1, 3, subscribe("worker", 1)).await.is_empty());
    assert_eq!(ids(&session.delivered(3, 1).await), [(1, 1)]);
    session.settle(2, JOBS).await;
    session.send_subscription_frame(0, 3, Asked::Credit(v1::Credit { events: 2 }));
    assert_eq!(ids(&session.delivered(3, 2).await), [(2, 1), (3, 1)]);
    session.settle(4, JOBS).await;
    // Only subscription 3 exists. `Credit` frames that name another subscription number (4 or 0) must not let it
    // receive more items.
    session.send_subscription_frame(0, 4, Asked::Credit(v1::Credit { events: 9 }));
    session.send_subscription_frame(0, 0, Asked::Credit(v1::Credit { events: 9 }));
    session.settle(5, JOBS).await;
    session.send_subscription_frame(0, 3, Asked::Credit(v1::Credit { events: u32::MAX }));
    assert_eq!(session.delivered(3, 7).await.len(), 7);
}

#[tokio::test]
async fn flow_control_credit_sent_right_after_subscribe_is_not_lost() {
    let (_cluster, ada) = start_cluster_with_queue_settings(default_settings()).await;
    ada.send(batch(JOBS, vec![item("work"); 10])).await.unwrap();
    let mut session = ada.begin("lab").await.unwrap();
    session.send_subscription_frame(1, 3, Asked::Subscribe(subscribe("worker", 1)));
    session.send_subscription_frame(0, 3, Asked::Credit(v1::Credit { events: 2 }));
    assert!(matches!(session.reply(1).await, Body::Subscribed(_)));
    assert!(session.held(3).await.is_empty());
    assert_eq!(ids(&session.delivered(3, 3).await), [(1, 1), (2, 1), (3, 1)]);
    // A gateway that resumes a subscription sends `Subscribe` and `Credit` back to back, both with sequence number 0.
    // The host must apply the `Credit` frame in this case too.
    session.send_subscription_frame(0, 4, Asked::Subscribe(subscribe("another", 1)));
    session.send_subscription_frame(0, 4, Asked::Credit(v1::Credit { events: 1 }));
    assert!(session.held(4).await.is_empty());
    assert_eq!(ids(&session.delivered(4, 2).await), [(4, 1), (5, 1)]);
}

#[tokio::test]
async fn session_can_consume_and_ack_items_that_it_sent_itself() {
    let (_cluster, ada) = start_cluster_with_queue_settings(default_settings()).await;
    let mut session = ada.begin("lab").await.unwrap();
    session.begin_consuming(1, 1, subscribe("worker", 1)).await;
    for number in 1..=20 {
        session.ask(2 * number, send(JOBS, "its own"));
        // The reply to the send and the delivery of the sent item may arrive in either order.
        let frames = [session.next().await.unwrap(), session.next().await.unwrap()];
        let [reply, event] = if frames[0].reply_to > 0 {
            frames
        } else {
            let [event, reply] = frames;
            [reply, event]
        };
        assert_eq!((reply.reply_to, event.subscription), (2 * number, 1));
        let Some(Body::EventBatch(batch)) = event.body else { panic!("{event:?}") };
        let delivered = deliveries(batch.events().unwrap());
        assert_eq!(ids(&delivered), [(number, 1)]);
        let ack =
            v1::AckDeliveriesRequest { parent: JOBS.into(), deliveries: vec![id(&delivered[0])], ..Default::default() };
        session.ask(2 * number + 1, Asked::AckDeliveries(ack));
        assert!(matches!(session.reply(2 * number + 1).await, Body::AckDeliveries(_)));
    }
}

#[tokio::test]
async fn reconnecting_consumer_gets_its_unacked_deliveries_again_under_the_same_lease() {
    let (cluster, ada) = start_cluster_with_queue_settings(default_settings()).await;
    ada.send(batch(JOBS, vec![item("work"); 5])).await.unwrap();
    let mut first = ada.consume(consume("worker", 3)).await.unwrap();
    let taken = first.take(3).await;
    ada.ack_all(&taken[..1]).await;
    let more = first.take(1).await;
    drop(first);

    let mut other = ada.consume(consume("another", 10)).await.unwrap();
    assert!(other.held.is_empty(), "what the first held is not others'");
    assert_eq!(ids(&other.take(1).await), [(5, 1)]);
    let again = ada.consume(consume("worker", 3)).await.unwrap();
    assert_eq!(ids(&again.held), [ids(&taken[1..]), ids(&more)].concat());
    assert_eq!(bodies(&again.held), ["work"; 3]);
    let mut session = ada.begin("lab").await.unwrap();
    let held = session.begin_consuming(1, 1, subscribe("worker", 3)).await;
    assert_eq!(ids(&held), ids(&again.held), "by a subscription as by a call");
    let queue = ada.queue(JOBS).await.unwrap();
    assert_eq!((queue.leased_count, queue.totals.unwrap().delivered), (4, 5));
    let thief = ada.claiming(cluster.claims("thief"));
    assert!(thief.consume(consume("worker", 3)).await.unwrap().held.is_empty(), "the name alone is not enough");
}

#[tokio::test]
async fn large_unacked_deliveries_are_resent_in_several_batches_on_reconnect() {
    const ITEM_BYTES: usize = 200 << 10;
    let (_cluster, ada) = start_cluster_with_queue_settings(default_settings()).await;
    for _ in 0..5 {
        ada.send(batch(JOBS, vec![item(&"x".repeat(ITEM_BYTES)); 2])).await.unwrap();
    }
    let mut first = ada.consume(consume("worker", 20)).await.unwrap();
    first.take(10).await;
    drop(first);
    let mut session = ada.begin("lab").await.unwrap();
    let held = session.begin_consuming(1, 1, subscribe("worker", 20)).await;
    assert_eq!(ids(&held), (1..=10).map(|number| (number, 1)).collect::<Vec<_>>());
}

#[tokio::test]
async fn consumer_keeps_its_deliveries_across_a_leader_change() {
    let mut cluster = Cluster::start(THREE_HOSTS).await;
    let (leader, term, ada) = cluster.with_room("lab", "ada").await;
    ada.send(batch(JOBS, vec![item("work"); 5])).await.unwrap();
    let mut session = ada.begin("lab").await.unwrap();
    session.begin_consuming(1, 1, subscribe("of the session", 1)).await;
    session.send_subscription_frame(0, 1, Asked::Credit(v1::Credit { events: 1 }));
    let of_session = session.delivered(1, 2).await;
    let mut consuming = ada.consume(consume("of the call", 2)).await.unwrap();
    let of_call = consuming.take(2).await;
    let before = ada.queue(JOBS).await.unwrap();

    cluster.kill(leader).await;
    cluster.wait_for_next_leader("lab", term).await;
    let token = session.token().clone();
    let (ada, resumed) =
        cluster.retry_on_current_leader("lab", "ada", async |ada| ada.resume("lab", &token, 1).await).await;
    let mut resumed = resumed.unwrap();
    // Resume the subscription as a gateway does: resend `Subscribe` with the flow-control credit that the client
    // granted earlier.
    let asked = v1::Subscribe { credit: 1, ..subscribe("of the session", 1) };
    resumed.send_subscription_frame(0, 1, Asked::Subscribe(asked));
    assert_eq!(ids(&resumed.held(1).await), ids(&of_session));
    let again = ada.consume(consume("of the call", 2)).await.unwrap();
    assert_eq!(ids(&again.held), ids(&of_call));
    assert_eq!(ada.queue(JOBS).await.unwrap(), before, "nothing was leased twice");
    ada.ack_all(&of_session).await;
    assert_eq!(ids(&resumed.delivered(1, 1).await), [(5, 1)]);
}

#[tokio::test]
async fn deliveries_stay_leased_until_expiry_after_their_stream_closes() {
    let (_cluster, ada) = start_cluster_with_queue_settings(default_settings()).await;
    ada.send(batch(JOBS, vec![item("work"); 3])).await.unwrap();
    let lease = Some(SHORT_LEASE.try_into().unwrap());
    let mut consuming = ada.consume(v1::ConsumeItemsRequest { lease, ..consume("worker", 2) }).await.unwrap();
    consuming.take(2).await;
    drop(consuming);
    assert_eq!(ids(&ada.receive_one_item_as_consumer("another").await), [(3, 1)]);
    assert_eq!(ada.queue(JOBS).await.unwrap().leased_count, 3);
    let back = ada.receive(receive_request(JOBS, LONG, LONG_LEASE)).await.unwrap();
    assert_eq!(back[0].id.unwrap().attempt, 2);
}

/// A consumer's stream may close while the command that leases an item for it still waits behind other writes. The host
/// must deliver that item on the consumer's next stream.
#[tokio::test]
async fn repeatedly_reconnecting_consumer_misses_no_delivery() {
    const ROUNDS: u64 = 20;
    const BUSY: usize = 8;
    let (_cluster, ada) = start_cluster_with_queue_settings(default_settings()).await;
    let settings =
        v1::QueueSettings { max_items: Some(10), overflow: Some(Overflow::DropOldest.into()), ..default_settings() };
    ada.create_queue(OTHER, settings).await.unwrap();
    let heavy = item(&"x".repeat(200 << 10));
    let busy: Vec<_> = (0..BUSY)
        .map(|_| {
            let (sender, heavy) = (ada.clone(), heavy.clone());
            tokio::spawn(async move {
                loop {
                    sender.send(batch(OTHER, vec![heavy.clone()])).await.unwrap();
                }
            })
        })
        .collect();
    let mut consuming = ada.consume(consume("worker", 8)).await.unwrap();
    for round in 1..=ROUNDS {
        ada.send(batch(JOBS, vec![item("work")])).await.unwrap();
        drop(consuming);
        // Reconnect, and check that the item reaches the new stream. Leases last longer than this test, so the item
        // cannot arrive merely because its lease expired.
        consuming = ada.consume(consume("worker", 8)).await.unwrap();
        let mut taken = std::mem::take(&mut consuming.held);
        if taken.is_empty() {
            taken = consuming.next().await;
        }
        assert_eq!(ids(&taken), [(round, 1)]);
        ada.ack_all(&taken).await;
    }
    busy.iter().for_each(tokio::task::JoinHandle::abort);
    assert_eq!(ada.queue(JOBS).await.unwrap().size, 0);
}

#[tokio::test]
async fn waiting_consumers_receive_items_round_robin() {
    const ITEMS: usize = 60;
    let (_cluster, ada) = start_cluster_with_queue_settings(default_settings()).await;
    let (taken, mut counts) = tokio::sync::mpsc::channel(ITEMS);
    for name in ["one", "two", "three"] {
        let mut consuming = ada.consume(consume(name, 100)).await.unwrap();
        let taken = taken.clone();
        tokio::spawn(async move {
            loop {
                for _ in consuming.next().await {
                    taken.send(name).await.unwrap();
                }
            }
        });
    }
    let mut by_name = BTreeMap::<_, usize>::new();
    for _ in 0..ITEMS {
        ada.send(batch(JOBS, vec![item("work")])).await.unwrap();
        *by_name.entry(counts.recv().await.unwrap()).or_default() += 1;
    }
    let least = by_name.values().min().copied().unwrap_or_default();
    assert!(by_name.len() == 3 && least >= ITEMS / 6, "{by_name:?}");
}

#[tokio::test]
async fn consumer_at_its_delivery_limit_does_not_block_other_consumers() {
    let (_cluster, ada) = start_cluster_with_queue_settings(default_settings()).await;
    let mut full = ada.consume(consume("full", 1)).await.unwrap();
    ada.send(batch(JOBS, vec![item("work")])).await.unwrap();
    let held = full.take(1).await;
    let mut free = ada.consume(consume("free", 10)).await.unwrap();
    for number in 2..=6 {
        ada.send(batch(JOBS, vec![item("work")])).await.unwrap();
        assert_eq!(ids(&free.next().await), [(number, 1)]);
    }
    // Wait until the host has noticed the end of the stream. Until then, it would lease the next item to that stream.
    ada.wait_for_waiting_receiver_count(1).await;
    drop(free);
    ada.wait_for_waiting_receiver_count(0).await;
    ada.send(batch(JOBS, vec![item("work")])).await.unwrap();
    ada.ack_all(&held).await;
    assert_eq!(ids(&full.next().await), [(7, 1)]);
}

#[tokio::test]
async fn paused_queue_delivers_nothing_to_streams_until_resumed() {
    let (_cluster, ada) = start_cluster_with_queue_settings(v1::QueueSettings {
        state: Some(State::Paused.into()),
        ..default_settings()
    })
    .await;
    let mut consuming = ada.consume(consume("worker", 10)).await.unwrap();
    ada.send(batch(JOBS, vec![item("work")])).await.unwrap();
    assert_eq!(ada.queue(JOBS).await.unwrap().leased_count, 0);
    ada.set_jobs_queue_state(State::Active).await;
    assert_eq!(ids(&consuming.next().await), [(1, 1)]);
}

#[tokio::test]
async fn unsubscribed_consumer_leases_no_more_items() {
    let (_cluster, ada) = start_cluster_with_queue_settings(default_settings()).await;
    let mut session = ada.begin("lab").await.unwrap();
    session.begin_consuming(1, 1, subscribe("worker", 10)).await;
    session.send_subscription_frame(0, 1, Asked::Unsubscribe(v1::Unsubscribe {}));
    session.settle(2, JOBS).await;
    ada.send(batch(JOBS, vec![item("work")])).await.unwrap();
    assert_eq!(ids(&ada.receive_one_item_as_consumer("another").await), [(1, 1)]);
}

#[tokio::test]
async fn deleting_a_room_ends_its_delivery_streams_with_room_not_found() {
    let (_cluster, ada) = start_cluster_with_queue_settings(default_settings()).await;
    let mut idle = ada.consume(consume("idle", 10)).await.unwrap();
    ada.send(batch(JOBS, vec![item("work")])).await.unwrap();
    idle.take(1).await;
    let mut full = ada.consume(consume("full", 1)).await.unwrap();
    ada.send(batch(JOBS, vec![item("work"); 2])).await.unwrap();
    // Delete the room while both consumers' streams are open. Both streams must end, whether or not their consumer has
    // reached its limit of deliveries.
    ada.delete_room("lab").await.unwrap();
    for consuming in [&mut idle, &mut full] {
        let end = loop {
            if let Err(status) = consuming.element().await {
                break status;
            }
        };
        assert_eq!(crate::calls::reason(&end), ErrorReason::RoomNotFound);
    }
}

#[tokio::test]
async fn losing_leadership_ends_delivery_streams_with_not_leader() {
    let cluster = Cluster::start(THREE_HOSTS).await;
    let (leader, term, ada) = cluster.with_room("lab", "ada").await;
    let mut idle = ada.consume(consume("idle", 10)).await.unwrap();
    ada.send(batch(JOBS, vec![item("work")])).await.unwrap();
    idle.take(1).await;
    let mut full = ada.consume(consume("full", 1)).await.unwrap();
    cluster.drain(leader).await;
    cluster.wait_for_next_leader("lab", term).await;
    for consuming in [&mut idle, &mut full] {
        assert_eq!(crate::calls::reason(&consuming.element().await.unwrap_err()), ErrorReason::NotLeader);
    }
}

#[tokio::test]
async fn invalid_or_unauthorized_consume_request_is_refused() {
    let (cluster, ada) = start_cluster_with_queue_settings(default_settings()).await;
    let refused = async |caller: &Caller, request: v1::ConsumeItemsRequest| refusal(caller.consume(request).await);
    assert_eq!(refused(&ada, consume("worker", 1_001)).await, ErrorReason::FieldInvalid);
    assert_eq!(refused(&ada, consume("a/b", 1)).await, ErrorReason::NameInvalid);
    let short = v1::ConsumeItemsRequest { lease: milliseconds(999), ..consume("worker", 1) };
    assert_eq!(refused(&ada, short).await, ErrorReason::FieldInvalid);
    let guest = ada.claiming(Claims { rights: Rights::default(), ..cluster.claims("guest") });
    assert_eq!(refused(&guest, consume("guest", 1)).await, ErrorReason::ScopeMissing);

    let mut session = ada.begin("lab").await.unwrap();
    let missing = v1::Subscribe { create: Some(false), resource: OTHER.into(), ..subscribe("worker", 1) };
    for (sequence, asked, reason) in [
        (1, missing.clone(), ErrorReason::QueueNotFound),
        (2, subscribe("worker", 1_001), ErrorReason::FieldInvalid),
        (3, subscribe("a/b", 1), ErrorReason::NameInvalid),
    ] {
        session.send_subscription_frame(sequence, 1, Asked::Subscribe(asked));
        assert_eq!(session.refused(sequence).await, reason, "{sequence}");
    }
    // A gateway uses sequence number 0 when it resends a `Subscribe` after a failover. The host answers such a
    // `Subscribe` only if it fails.
    session.send_subscription_frame(0, 1, Asked::Subscribe(missing));
    let frame = session.next().await.unwrap();
    let Some(Body::Status(status)) = &frame.body else { panic!("{frame:?}") };
    assert_eq!((frame.reply_to, frame.subscription), (0, 1));
    assert_eq!(reason_of_frame(status), Some(ErrorReason::QueueNotFound));
    // A missing queue is created unless the request sets `create` to false.
    let made = v1::Subscribe { resource: OTHER.into(), ..subscribe("worker", 1) };
    assert!(session.begin_consuming(4, 1, made).await.is_empty());
    let made = async { while is_second_test_queue_missing(&ada).await {} };
    timeout(PATIENCE, made).await.expect("the queue is never made");
}

async fn is_second_test_queue_missing(ada: &Caller) -> bool {
    ada.queue(OTHER).await.is_err_and(|status| crate::calls::reason(&status) == ErrorReason::QueueNotFound)
}
