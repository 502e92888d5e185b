//! Workers that crash while they process an item.

use std::collections::BTreeMap;

use conclave_proto::envelope::STREAM_HEADER;
use conclave_proto::internal::v1::ReportDisconnectRequest;
use conclave_proto::v1::{self, ErrorReason};
use conclave_types::FeatureLevel;

use super::consuming::subscribe;
use super::*;
use crate::calls::{bodies, ids, refusal};
use crate::cluster::eventually;

const WORKER: &str = "worker";

/// Creates a queue as [`start_cluster_with_queue_settings`] does, and waits until the cluster uses the latest feature
/// level.
async fn start_cluster_with_attempt_limit(max_attempts: u32) -> (Cluster, Caller) {
    let (cluster, ada) =
        start_cluster_with_queue_settings(v1::QueueSettings { max_attempts: Some(max_attempts), ..default_settings() })
            .await;
    let is_newest = || cluster.table_of(0).is_some_and(|table| table.feature_level == FeatureLevel::LATEST);
    eventually("the newest feature level", is_newest).await;
    (cluster, ada)
}

impl Caller {
    /// Builds a request whose `STREAM_HEADER` is `stream`. A gateway sets this header to identify a client's stream.
    fn request_with_stream_name<T>(&self, stream: &str, message: T) -> tonic::Request<T> {
        let mut request = self.request(message);
        request.metadata_mut().insert(STREAM_HEADER, stream.parse().unwrap());
        request
    }

    async fn start_worker(&self, stream: &str, window: u32) -> Consuming {
        let request = self.request_with_stream_name(stream, consume(WORKER, window));
        Consuming::begin(self.queues().consume_items(request).await.unwrap().into_inner()).await.unwrap()
    }

    /// Simulates a worker crash: drops the worker's stream and reports the disconnect to the host, as a gateway does.
    async fn crash(&self, stream: &str, consuming: Consuming) {
        drop(consuming);
        let request = ReportDisconnectRequest { parent: JOBS.into(), consumer: WORKER.into() };
        self.consumers().report_disconnect(self.request_with_stream_name(stream, request)).await.unwrap();
    }

    /// Runs a worker until the queue is empty, and restarts the worker after each crash. Returns the bodies of the
    /// processed items in order, and the number of crashes that each poison item caused.
    async fn process_queue_until_empty(&self, window: u32) -> (Vec<String>, BTreeMap<String, u32>) {
        let (mut done, mut crashes) = (Vec::new(), BTreeMap::new());
        for start in 0..100 {
            let stream = format!("start {start}");
            let mut worker = self.start_worker(&stream, window).await;
            assert!(worker.held.is_empty(), "a new client does not receive deliveries of a crashed one");
            if self.process_items(&mut worker, &mut done, &mut crashes).await {
                return (done, crashes);
            }
            self.crash(&stream, worker).await;
        }
        panic!("the worker never finishes: {crashes:?}");
    }

    /// Processes items until the queue is empty (returns true) or the worker crashes (returns false).
    async fn process_items(
        &self,
        worker: &mut Consuming,
        done: &mut Vec<String>,
        crashes: &mut BTreeMap<String, u32>,
    ) -> bool {
        while self.queue(JOBS).await.unwrap().size > 0 {
            for delivery in worker.next().await {
                let body = bodies(std::slice::from_ref(&delivery))[0].to_owned();
                if body.starts_with("deadly") {
                    *crashes.entry(body).or_default() += 1;
                    return false;
                }
                self.ack_all(&[delivery]).await;
                done.push(body);
            }
        }
        true
    }

    /// Returns the body and attempts of each dead letter.
    async fn dead(&self) -> Vec<(String, u32)> {
        let letters = self.receive(receive_request_with_max_items(DEAD, 100)).await.unwrap();
        let attempts = letters.iter().map(|letter| letter.dead_letter.as_ref().unwrap().attempts);
        bodies(&letters).into_iter().map(str::to_owned).zip(attempts).collect()
    }

    /// Waits until the queue's statistics show exactly `count` waiting receivers, including streaming consumers.
    pub(super) async fn wait_for_waiting_receiver_count(&self, count: u32) {
        let waits = async { while self.stats(JOBS).await.unwrap().waiting_receivers != count {} };
        timeout(PATIENCE, waits).await.expect("the number of waiting receivers");
    }
}

#[tokio::test]
async fn worker_taking_one_item_at_a_time_finishes_all_but_the_poison_item_which_is_dead_lettered() {
    let (_cluster, ada) = start_cluster_with_attempt_limit(3).await;
    ada.send(batch(JOBS, ["one", "deadly", "two", "three"].map(item).to_vec())).await.unwrap();
    let (done, crashes) = ada.process_queue_until_empty(1).await;
    assert_eq!(done, ["one", "two", "three"]);
    assert_eq!(crashes, BTreeMap::from([("deadly".to_owned(), 3)]));
    assert_eq!(ada.dead().await, [("deadly".to_owned(), 3)]);
}

#[tokio::test]
async fn only_items_that_crash_the_worker_are_dead_lettered() {
    let (_cluster, ada) = start_cluster_with_attempt_limit(1).await;
    let all = ["1", "2", "deadly 3", "4", "5", "6", "7", "deadly 8", "9", "10"];
    ada.send(batch(JOBS, all.map(item).to_vec())).await.unwrap();
    let (mut done, crashes) = ada.process_queue_until_empty(10).await;
    done.sort_by_key(|body| body.parse::<u32>().unwrap());
    assert_eq!(done, ["1", "2", "4", "5", "6", "7", "9", "10"]);
    // Item 3 crashes the worker twice, although only one attempt is allowed. The first crash does not count as an
    // attempt, because the worker held several items and any of them could have been the cause.
    assert_eq!(crashes, BTreeMap::from([("deadly 3".to_owned(), 2), ("deadly 8".to_owned(), 1)]));
    let dead: Vec<_> = ada.dead().await.into_iter().map(|(body, _)| body).collect();
    assert_eq!(dead, ["deadly 3", "deadly 8"]);
    assert_eq!(ada.queue(JOBS).await.unwrap().totals.unwrap().acked, 8);
}

#[tokio::test]
async fn items_of_a_group_stay_in_order_across_worker_crashes() {
    let (_cluster, ada) = start_cluster_with_attempt_limit(1).await;
    let all = [("a", "deadly a"), ("a", "a2"), ("b", "b1"), ("b", "b2"), ("a", "a3"), ("b", "b3")];
    ada.send(batch(JOBS, all.map(|(group, body)| item_in_group(group, body)).to_vec())).await.unwrap();
    let (done, _) = ada.process_queue_until_empty(10).await;
    for group in ["a", "b"] {
        let of_group: Vec<_> = done.iter().filter(|body| body.starts_with(group)).collect();
        assert!(of_group.is_sorted(), "{done:?}");
    }
    assert_eq!(done.len(), 5);
    assert_eq!(ada.dead().await.len(), 1);
}

#[tokio::test]
async fn consumer_crash_counts_as_a_failed_attempt_only_if_the_gateway_reports_the_disconnect() {
    let (_cluster, ada) = start_cluster_with_attempt_limit(1).await;
    ada.send(batch(JOBS, vec![item("deadly")])).await.unwrap();
    let mut first = ada.start_worker("first", 1).await;
    assert_eq!(ids(&first.take(1).await), [(1, 1)]);
    // Simulate a crash of both the worker and its gateway: the stream is dropped, and no disconnect is reported.
    drop(first);
    let second = ada.start_worker("second", 1).await;
    assert_eq!(ids(&second.held), [(1, 1)], "same attempt");
    ada.crash("second", second).await;
    assert!(ada.start_worker("third", 1).await.held.is_empty());
    assert_eq!(ada.dead().await, [("deadly".to_owned(), 1)]);
}

#[tokio::test]
async fn late_disconnect_report_of_an_older_stream_is_ignored() {
    let (_cluster, ada) = start_cluster_with_attempt_limit(1).await;
    ada.send(batch(JOBS, vec![item("work")])).await.unwrap();
    let mut first = ada.start_worker("first", 1).await;
    first.take(1).await;
    let second = ada.start_worker("second", 1).await;
    ada.crash("first", first).await;
    assert_eq!(ids(&ada.start_worker("third", 1).await.held), ids(&second.held));
    ada.ack_all(&second.held).await;
}

#[tokio::test]
async fn host_restart_does_not_count_as_a_failed_delivery_attempt() {
    let (mut cluster, ada) = start_cluster_with_attempt_limit(1).await;
    ada.send(batch(JOBS, vec![item("work"); 3])).await.unwrap();
    let taken = ada.start_worker("1f", 3).await.take(3).await;
    for _ in 0..2 {
        let (_, term) = cluster.leader("lab").await;
        cluster.kill(0).await;
        cluster.start_host(0).await;
        cluster.wait_for_next_leader("lab", term).await;
        cluster.active(0).await;
        let ada = cluster.caller_at_leader("lab", "ada").await;
        assert_eq!(ids(&ada.start_worker("1f", 3).await.held), ids(&taken));
    }
    cluster.caller_at_leader("lab", "ada").await.ack_all(&taken).await;
}

#[tokio::test]
async fn consumer_keeps_deliveries_in_a_resumed_session_but_loses_them_in_a_new_session() {
    let (_cluster, ada) = start_cluster_with_attempt_limit(2).await;
    ada.send(batch(JOBS, vec![item("work")])).await.unwrap();
    let mut session = ada.begin("lab").await.unwrap();
    session.begin_consuming(1, 1, subscribe(WORKER, 2)).await;
    assert_eq!(ids(&session.delivered(1, 1).await), [(1, 1)]);
    ada.wait_for_waiting_receiver_count(1).await;
    let token = session.token().clone();
    session.reset();
    ada.wait_for_waiting_receiver_count(0).await;

    let mut resumed = ada.resume("lab", &token, 1).await.unwrap();
    resumed.send_subscription_frame(0, 1, Asked::Subscribe(subscribe(WORKER, 2)));
    assert_eq!(ids(&resumed.held(1).await), [(1, 1)]);
    ada.wait_for_waiting_receiver_count(1).await;
    resumed.reset();
    ada.wait_for_waiting_receiver_count(0).await;

    let mut another = ada.begin("lab").await.unwrap();
    assert!(another.begin_consuming(1, 1, subscribe(WORKER, 2)).await.is_empty());
    assert_eq!(ids(&another.delivered(1, 1).await), [(1, 2)]);
}

#[tokio::test]
async fn item_suspected_of_crashing_a_consumer_is_leased_but_not_given_to_an_at_most_once_receive() {
    let (_cluster, ada) = start_cluster_with_attempt_limit(2).await;
    ada.send(batch(JOBS, vec![item("work"); 2])).await.unwrap();
    let both = v1::ReceiveItemsRequest { max_items: 2, ..receive_request(JOBS, NO_WAIT, SHORT_LEASE) };
    assert_eq!(ada.receive(both).await.unwrap().len(), 2);
    let take = v1::ReceiveItemsRequest { take: true, lease: None, ..receive_request(JOBS, LONG, SHORT_LEASE) };
    let lease = async {
        ada.wait_for_waiting_receiver_count(1).await;
        // When both leases expire, the host suspects both items of having crashed their consumer, for the next 20
        // seconds. The timeout here is shorter than that, so this call succeeds only if it gets an item that is still
        // suspected.
        timeout(Duration::from_secs(10), ada.receive(receive_request(JOBS, LONG, LONG_LEASE))).await
    };
    tokio::select! {
        taken = ada.receive(take) => panic!("{taken:?} was taken while it was isolated"),
        leased = lease => assert_eq!(ids(&leased.expect("an item").unwrap()), [(1, 2)]),
    }
}

#[tokio::test]
async fn crash_of_a_consumer_holding_items_of_several_unary_receives_counts_no_failed_attempt() {
    let (_cluster, ada) = start_cluster_with_attempt_limit(1).await;
    ada.send(batch(JOBS, vec![item("work"); 3])).await.unwrap();
    // The host attributes expired leases to one crash if their deadlines are at most half a lease duration apart. Use a
    // long lease, so that the three deadlines are that close even if the receive calls are slow.
    let lease = 3 * SHORT_LEASE;
    for thread in 1..=3 {
        let taken = ada.receive(by(WORKER, receive_request(JOBS, NO_WAIT, lease))).await.unwrap();
        assert_eq!(ids(&taken), [(thread, 1)]);
    }
    // Simulate the restarted worker: three threads each receive and ack one item.
    let next = async || {
        let receive = ada.receive(by(WORKER, receive_request(JOBS, LONG, LONG_LEASE)));
        let taken = timeout(PATIENCE, receive).await.expect("an item in time").unwrap();
        assert_eq!(taken.len(), 1);
        ada.ack_all(&taken).await;
    };
    tokio::join!(next(), next(), next());
    assert_eq!(ada.queue(JOBS).await.unwrap().totals.unwrap().acked, 3);
}

#[tokio::test]
async fn receive_with_the_restarted_flag_marks_the_consumers_earlier_deliveries_as_failed() {
    let (_cluster, ada) = start_cluster_with_attempt_limit(1).await;
    ada.send(batch(JOBS, vec![item("work"); 3])).await.unwrap();
    ada.receive_one_item_as_consumer(WORKER).await;
    ada.receive_one_item_as_consumer(WORKER).await;
    ada.receive_one_item_as_consumer("another").await;
    let anew = || v1::ReceiveItemsRequest { restarted: true, ..by(WORKER, receive_request(JOBS, NO_WAIT, LONG_LEASE)) };
    let again = ada.receive(anew()).await.unwrap();
    assert_eq!(ids(&again), [(1, 2)], "items of a shared loss are delivered one at a time");
    ada.ack_all(&again).await;
    assert_eq!(ids(&ada.receive_one_item_as_consumer(WORKER).await), [(2, 2)]);
    assert_eq!(ada.queue(JOBS).await.unwrap().leased_count, 2, "the other consumer keeps its delivery");
    for wrong in [
        v1::ReceiveItemsRequest { consumer: String::new(), ..anew() },
        v1::ReceiveItemsRequest { request_id: "once".into(), ..anew() },
    ] {
        assert_eq!(refusal(ada.receive(wrong).await), ErrorReason::FieldInvalid);
    }
}
