//! Tests that consumers share a queue fairly and never receive each other's deliveries.

use conclave_proto::envelope::STREAM_HEADER;
use conclave_proto::status::reason_of_frame;
use conclave_proto::v1::ErrorReason;
use conclave_proto::v1::server_frame::Body;

use super::consuming::subscribe;
use super::*;
use crate::calls::{ids, reason};

impl Caller {
    /// Opens a `ConsumeItems` stream without a consumer name. Sets the stream id header to `stream`, as a gateway does.
    async fn consume_with_stream_id(&self, stream: &'static str, window: u32) -> Consuming {
        let mut request = self.request(consume("", window));
        request.metadata_mut().insert(STREAM_HEADER, stream.parse().unwrap());
        Consuming::begin(self.queues().consume_items(request).await.unwrap().into_inner()).await.unwrap()
    }
}

#[tokio::test]
async fn workers_that_share_an_access_token_do_not_get_each_others_deliveries() {
    let (_cluster, ada) = start_cluster_with_queue_settings(default_settings()).await;
    ada.send(batch(JOBS, vec![item("work"); 6])).await.unwrap();
    let mut first = ada.consume(consume("", 2)).await.unwrap();
    assert_eq!(ids(&first.take(2).await), [(1, 1), (2, 1)]);
    let mut second = ada.consume(consume("", 2)).await.unwrap();
    assert!(second.held.is_empty());
    assert_eq!(ids(&second.take(2).await), [(3, 1), (4, 1)]);
    let mut session = ada.begin("lab").await.unwrap();
    for subscription in 1..=2 {
        let held = session.begin_consuming(subscription, subscription, subscribe("", 1)).await;
        assert!(held.is_empty());
        assert_eq!(ids(&session.delivered(subscription, 1).await), [(4 + subscription, 1)]);
    }
    // Items leased by a unary `ReceiveItems` call do not reduce the number of deliveries that a stream may hold.
    ada.send(batch(JOBS, vec![item("work"); 8])).await.unwrap();
    assert_eq!(ada.receive(receive_request_with_max_items(JOBS, 7)).await.unwrap().len(), 7);
    assert_eq!(ids(&ada.consume(consume("", 2)).await.unwrap().take(1).await), [(14, 1)]);
    let names = ada.stats(JOBS).await.unwrap().consumers;
    assert!(names.iter().all(|consumer| consumer.consumer.starts_with("ada")), "{names:?}");
    assert_eq!(names.len(), 6);
}

#[tokio::test]
async fn unnamed_consumer_keeps_its_deliveries_when_its_stream_resumes() {
    let (_cluster, ada) = start_cluster_with_queue_settings(default_settings()).await;
    ada.send(batch(JOBS, vec![item("work"); 9])).await.unwrap();
    let taken = ada.consume_with_stream_id("1f", 2).await.take(2).await;
    assert!(ada.consume_with_stream_id("2f", 2).await.held.is_empty());
    assert_eq!(ids(&ada.consume_with_stream_id("1f", 2).await.held), ids(&taken));

    let mut session = ada.begin("lab").await.unwrap();
    session.begin_consuming(1, 7, subscribe("", 1)).await;
    let taken = session.delivered(7, 1).await;
    let mut resumed = ada.resume("lab", session.token(), 1).await.unwrap();
    resumed.send_subscription_frame(0, 7, Asked::Subscribe(subscribe("", 1)));
    assert_eq!(ids(&resumed.held(7).await), ids(&taken));
}

#[tokio::test]
async fn opening_a_second_stream_for_a_consumer_ends_its_first_stream() {
    let (cluster, ada) = start_cluster_with_queue_settings(default_settings()).await;
    ada.send(batch(JOBS, vec![item("work"); 3])).await.unwrap();
    let mut first = ada.consume(consume("worker", 2)).await.unwrap();
    let taken = first.take(2).await;
    let bob = ada.claiming(cluster.claims("bob"));
    let mut namesake = bob.consume(consume("worker", 9)).await.unwrap();
    assert_eq!(ids(&namesake.take(1).await), [(3, 1)], "of another participant");

    let mut session = ada.begin("lab").await.unwrap();
    assert_eq!(ids(&session.begin_consuming(1, 1, subscribe("worker", 2)).await), ids(&taken));
    let end = first.element().await.unwrap_err();
    assert_eq!((end.code(), reason(&end)), (tonic::Code::Aborted, ErrorReason::Superseded));
    assert!(end.message().contains("worker"), "{end:?}");

    let second = ada.consume(consume("worker", 2)).await.unwrap();
    assert_eq!(ids(&second.held), ids(&taken));
    let frame = session.next().await.unwrap();
    let Some(Body::Status(status)) = &frame.body else { panic!("{frame:?}") };
    assert_eq!((frame.subscription, reason_of_frame(status)), (1, Some(ErrorReason::Superseded)));
    // Only the subscription has ended. The session stays open and may subscribe again.
    assert_eq!(ids(&session.begin_consuming(2, 1, subscribe("worker", 2)).await), ids(&taken));
    ada.send(batch(JOBS, vec![item("work")])).await.unwrap();
    assert_eq!(ids(&namesake.next().await), [(4, 1)], "nobody has ended it");
}

#[tokio::test]
async fn burst_of_items_is_shared_among_waiting_consumers() {
    const CONSUMERS: usize = 10;
    const ITEMS: usize = 60;
    let (_cluster, ada) = start_cluster_with_queue_settings(default_settings()).await;
    let mut idle = Vec::new();
    for _ in 0..CONSUMERS {
        idle.push(ada.consume(consume("", 0)).await.unwrap());
    }
    let all_wait = async { while ada.stats(JOBS).await.unwrap().waiting_receivers < CONSUMERS as u32 {} };
    timeout(PATIENCE, all_wait).await.expect("they never wait");
    ada.send(batch(JOBS, vec![item("work"); ITEMS])).await.unwrap();
    let all_taken = async { while ada.queue(JOBS).await.unwrap().ready_count > 0 {} };
    timeout(PATIENCE, all_taken).await.expect("somebody takes them");
    let held: Vec<_> = ada.stats(JOBS).await.unwrap().consumers.iter().map(|one| one.leased_count).collect();
    assert_eq!((held.len(), held.iter().sum::<u64>()), (CONSUMERS, ITEMS as u64), "{held:?}");
    assert!(held.iter().all(|count| *count <= 2 * (ITEMS / CONSUMERS) as u64), "{held:?}");
}

#[tokio::test]
async fn consumer_at_its_in_flight_limit_gets_more_items_when_the_limit_is_raised() {
    let most = |count| v1::QueueSettings { max_in_flight_per_consumer: Some(count), ..default_settings() };
    let (_cluster, ada) = start_cluster_with_queue_settings(most(1)).await;
    ada.send(batch(JOBS, vec![item("work"); 3])).await.unwrap();
    let mut consuming = ada.consume(consume("worker", 10)).await.unwrap();
    assert_eq!(ids(&consuming.take(1).await), [(1, 1)]);
    let is_full = async { while ada.stats(JOBS).await.unwrap().waiting_receivers > 0 {} };
    timeout(PATIENCE, is_full).await.expect("it stays in line");
    ada.update_queue(JOBS, most(3)).await.unwrap();
    assert_eq!(ids(&consuming.take(2).await), [(2, 1), (3, 1)]);
}

#[tokio::test]
async fn items_from_unary_receives_count_toward_the_limit_of_a_stream_with_the_same_consumer_name() {
    let (_cluster, ada) = start_cluster_with_queue_settings(default_settings()).await;
    ada.send(batch(JOBS, vec![item("work"); 8])).await.unwrap();
    let named =
        v1::ReceiveItemsRequest { request_id: "once".into(), ..by("worker", receive_request_with_max_items(JOBS, 2)) };
    let received = [ada.receive(by("worker", receive_request_with_max_items(JOBS, 2))).await, ada.receive(named).await]
        .map(Result::unwrap);
    let mut consuming = ada.consume(consume("worker", 4)).await.unwrap();
    assert_eq!(ids(&consuming.held), ids(&received.concat()), "they fill its window");
    ada.ack_all(&consuming.held).await;
    assert_eq!(ids(&consuming.take(4).await), [(5, 1), (6, 1), (7, 1), (8, 1)], "and is full again");

    // Lease two items with unary receive calls that name no consumer. A stream that is opened later must not get these
    // two deliveries, even if it uses the participant's name as its consumer name.
    ada.send(batch(JOBS, vec![item("work"); 3])).await.unwrap();
    let unnamed = v1::ReceiveItemsRequest { request_id: "again".into(), ..receive_request_with_max_items(JOBS, 1) };
    assert_eq!(
        ada.receive(unnamed).await.unwrap().len()
            + ada.receive(receive_request_with_max_items(JOBS, 1)).await.unwrap().len(),
        2
    );
    assert!(ada.consume(consume("ada", 4)).await.unwrap().held.is_empty());
}
