//! Tests server streams with hosts that crash, step down or reject the call, and with slow or disconnected clients.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use bytes::Bytes;
use conclave_gateway::GatewayOptions;
use conclave_proto::events::EventBatch;
use conclave_proto::status::{ApiError, reason_of, requested_retry_delay};
use conclave_proto::v1::document_service_client::DocumentServiceClient;
use conclave_proto::v1::messaging_service_client::MessagingServiceClient;
use conclave_proto::v1::queue_service_client::QueueServiceClient;
use conclave_proto::v1::{
    ConsumeItemsRequest, ConsumeItemsResponse, Delivery, DeliveryId, ErrorReason, Event, FollowMessagesRequest,
    FollowMessagesResponse, Gap, Live, Message, OpenDocumentRequest, OpenDocumentResponse, ReceiveEphemeralRequest,
    ReceiveEphemeralResponse, consume_items_response, event, follow_messages_response, open_document_response,
    receive_ephemeral_response,
};
use tonic::transport::Channel;
use tonic::{Code, Status, Streaming};

use crate::await_with_timeout;
use crate::front::{Front, request_with_valid_token};
use crate::scripted::{Call, ScriptedHost, framed};

pub struct Fixture {
    pub hosts: [ScriptedHost; 3],
    front: Front,
}

impl Fixture {
    pub async fn set() -> Fixture {
        Fixture::with(GatewayOptions::default()).await
    }

    async fn with(options: GatewayOptions) -> Fixture {
        let hosts = [ScriptedHost::start().await, ScriptedHost::start().await, ScriptedHost::start().await];
        let front = Front::start(hosts.iter().map(|host| host.address.clone()).collect(), options).await;
        Fixture { hosts, front }
    }

    async fn messaging(&self) -> MessagingServiceClient<Channel> {
        MessagingServiceClient::new(self.front.channel().await).max_decoding_message_size(8 << 20)
    }

    pub async fn follow(&self, after_revision: u64) -> Streaming<FollowMessagesResponse> {
        let request = FollowMessagesRequest { parent: "rooms/lab".to_owned(), after_revision };
        await_with_timeout(self.messaging().await.follow_messages(request_with_valid_token(request)))
            .await
            .unwrap()
            .into_inner()
    }
}

pub fn messages(revision: u64, body: Bytes) -> FollowMessagesResponse {
    let message = Message { body, ..Default::default() };
    let events = [Event { revision, kind: Some(event::Kind::Message(message)), ..Default::default() }];
    let body = Some(follow_messages_response::Body::EventBatch(EventBatch::of(&events)));
    FollowMessagesResponse { revision, body }
}

pub fn live(revision: u64) -> FollowMessagesResponse {
    let live = Live { revision, ..Default::default() };
    FollowMessagesResponse { revision, body: Some(follow_messages_response::Body::Live(live)) }
}

pub async fn next<T>(stream: &mut Streaming<T>) -> T {
    await_with_timeout(stream.message()).await.unwrap().expect("an element")
}

pub async fn end<T: std::fmt::Debug>(stream: &mut Streaming<T>) -> Status {
    await_with_timeout(stream.message()).await.expect_err("a status")
}

#[tokio::test]
async fn stream_resumes_on_the_next_leader_after_the_last_delivered_revision() {
    let mut fixture = Fixture::set().await;
    let mut stream = fixture.follow(3).await;
    let mut first = fixture.hosts[0].call().await;
    assert_eq!(first.path, "/conclave.v1.MessagingService/FollowMessages");
    let asked: FollowMessagesRequest = first.read().await;
    assert_eq!((asked.parent.as_str(), asked.after_revision), ("rooms/lab", 3));
    let gap = Gap { dropped_count: 1, ..Default::default() };
    let unplaced = FollowMessagesResponse { revision: 0, body: Some(follow_messages_response::Body::Gap(gap)) };
    let given = [messages(5, "five".into()), live(7), unplaced];
    for element in &given {
        first.send(element).await;
        assert_eq!(next(&mut stream).await, *element);
    }
    let [_, second_host, third_host] = &mut fixture.hosts;
    first.follow(second_host).await;

    let mut second = second_host.call().await;
    let asked: FollowMessagesRequest = second.read().await;
    assert_eq!((asked.parent.as_str(), asked.after_revision), ("rooms/lab", 7));
    let element = messages(9, "nine".into());
    second.send(&element).await;
    assert_eq!(next(&mut stream).await, element);
    // Break the connection in the middle of the response with revision 11. The gateway must resume after revision 9.
    second.send_bytes(framed(&messages(11, vec![1; 100].into())).slice(..50)).await;
    second.cut().await;

    let mut third = third_host.call().await;
    let asked: FollowMessagesRequest = third.read().await;
    assert_eq!(asked.after_revision, 9);
    third.send(&live(12)).await;
    assert_eq!(next(&mut stream).await, live(12));
    third.end(Status::ok("")).await;
    assert!(await_with_timeout(stream.message()).await.unwrap().is_none(), "a stream that ends well ends well");
}

#[tokio::test]
async fn failover_before_the_first_response_reopens_the_stream_with_the_original_request() {
    let mut fixture = Fixture::set().await;
    let mut stream = fixture.follow(3).await;
    let [first_host, second_host, _] = &mut fixture.hosts;
    let mut first = first_host.call().await;
    first.read::<FollowMessagesRequest>().await;
    first.follow(second_host).await;
    let mut second = second_host.call().await;
    assert_eq!(second.read::<FollowMessagesRequest>().await.after_revision, 3);
    second.send(&live(4)).await;
    assert_eq!(next(&mut stream).await, live(4));
}

#[tokio::test]
async fn ephemeral_message_stream_is_reopened_with_the_original_request_after_failover() {
    let mut fixture = Fixture::set().await;
    let request = ReceiveEphemeralRequest { parent: "rooms/lab".to_owned(), participant_uid: "uid".to_owned() };
    let mut messaging = fixture.messaging().await;
    let listening = messaging.receive_ephemeral(request_with_valid_token(request.clone()));
    let mut stream = await_with_timeout(listening).await.unwrap().into_inner();
    let body = Some(receive_ephemeral_response::Body::Live(Live::default()));
    let element = ReceiveEphemeralResponse { revision: 0, body };
    let [first_host, second_host, _] = &mut fixture.hosts;
    let mut first = first_host.call().await;
    assert_eq!(first.read::<ReceiveEphemeralRequest>().await, request);
    first.send(&element).await;
    assert_eq!(next(&mut stream).await, element);
    first.follow(second_host).await;
    let mut second = second_host.call().await;
    assert_eq!(second.read::<ReceiveEphemeralRequest>().await, request);
    second.send(&element).await;
    assert_eq!(next(&mut stream).await, element, "the client sees that it began anew");
}

#[tokio::test]
async fn gateway_reopens_consume_stream_with_the_same_stream_id_after_failover() {
    let mut fixture = Fixture::set().await;
    let request = ConsumeItemsRequest {
        parent: "rooms/lab/queues/jobs".to_owned(),
        consumer: String::new(),
        window: 7,
        lease: Some(prost_types::Duration { seconds: 60, nanos: 0 }),
    };
    let delivery = |revision, attempt| {
        let id = Some(DeliveryId { item: 4, attempt });
        let kind = Some(event::Kind::Delivery(Delivery { id, ..Default::default() }));
        let batch = EventBatch::of(&[Event { revision, kind, ..Default::default() }]);
        ConsumeItemsResponse { revision, body: Some(consume_items_response::Body::EventBatch(batch)) }
    };
    let live = || {
        let body = Some(consume_items_response::Body::Live(Live::default()));
        ConsumeItemsResponse { revision: 0, body }
    };
    let mut queues = QueueServiceClient::new(fixture.front.channel().await);
    let mut stream =
        await_with_timeout(queues.consume_items(request_with_valid_token(request.clone()))).await.unwrap().into_inner();
    let [first_host, second_host, third_host] = &mut fixture.hosts;
    let mut first = first_host.call().await;
    assert_eq!(first.path, "/conclave.v1.QueueService/ConsumeItems");
    assert_eq!(first.read::<ConsumeItemsRequest>().await, request);
    for element in [live(), delivery(300, 1)] {
        first.send(&element).await;
        assert_eq!(next(&mut stream).await, element);
    }
    first.follow(second_host).await;
    let mut second = second_host.call().await;
    assert_eq!(second.read::<ConsumeItemsRequest>().await, request, "no cursor is made up");
    assert!(first.stream.is_some());
    assert_eq!(second.stream, first.stream);
    // The consumer's stream has moved to the second host. That host delivers the consumer's unacknowledged item again,
    // with the same attempt number. The gateway must forward all responses unchanged.
    for element in [delivery(0, 1), live(), delivery(310, 2)] {
        second.send(&element).await;
        assert_eq!(next(&mut stream).await, element);
    }
    second.cut().await;
    let mut third = third_host.call().await;
    assert_eq!(third.read::<ConsumeItemsRequest>().await, request);
    assert_eq!(third.stream, first.stream);
    third.send(&live()).await;
    assert_eq!(next(&mut stream).await, live());
    third.end(ApiError::new(ErrorReason::Superseded, "a newer stream has begun").into()).await;
    assert_eq!(reason_of(&end(&mut stream).await), Some(ErrorReason::Superseded));
    let _another = await_with_timeout(queues.consume_items(request_with_valid_token(request))).await.unwrap();
    assert_ne!(third_host.call().await.stream, first.stream, "another stream is another consumer");
}

/// Opens a `ConsumeItems` stream and reads its first response, the `Live` marker.
async fn consumed(fixture: &mut Fixture) -> (ConsumeItemsRequest, Streaming<ConsumeItemsResponse>, Call) {
    let (parent, consumer) = ("rooms/lab/queues/jobs".to_owned(), "worker".to_owned());
    let request = ConsumeItemsRequest { parent, consumer, window: 7, lease: None };
    let mut queues = QueueServiceClient::new(fixture.front.channel().await);
    let mut stream =
        await_with_timeout(queues.consume_items(request_with_valid_token(request.clone()))).await.unwrap().into_inner();
    let mut call = fixture.hosts[0].call().await;
    let live = consume_items_response::Body::Live(Live::default());
    let element = ConsumeItemsResponse { revision: 0, body: Some(live) };
    call.send(&element).await;
    assert_eq!(next(&mut stream).await, element);
    (request, stream, call)
}

#[tokio::test]
async fn gateway_tells_the_leader_when_a_queue_consumer_disconnects() {
    let mut fixture = Fixture::set().await;
    let (request, stream, mut call) = consumed(&mut fixture).await;
    drop(stream);
    call.left().await;
    let [first_host, second_host, _] = &mut fixture.hosts;
    let mut first_report = first_host.call().await;
    assert_eq!(first_report.path, "/conclave.internal.v1.ConsumerService/ReportDisconnect");
    assert_eq!(first_report.read::<ConsumeItemsRequest>().await, request);
    assert_eq!(first_report.stream, call.stream);
    first_report.follow(second_host).await;
    let mut second_report = second_host.call().await;
    assert_eq!(second_report.read::<ConsumeItemsRequest>().await, request, "the report follows the leader");
    assert_eq!(second_report.stream, call.stream);
}

#[tokio::test]
async fn gateway_shutdown_does_not_report_queue_consumers_as_disconnected() {
    let mut fixture = Fixture::set().await;
    let (_, mut stream, mut call) = consumed(&mut fixture).await;
    fixture.front.stop.cancel();
    assert_eq!(reason_of(&end(&mut stream).await), Some(ErrorReason::Draining));
    call.left().await;
    drop(stream);
    await_with_timeout(fixture.front.served).await.unwrap();
    assert!(fixture.hosts.iter().all(ScriptedHost::is_idle));
}

#[tokio::test]
async fn document_deleted_during_failover_is_not_recreated() {
    let mut fixture = Fixture::set().await;
    let request = OpenDocumentRequest { name: "rooms/lab/documents/notes".to_owned(), ..Default::default() };
    let mut documents = DocumentServiceClient::new(fixture.front.channel().await);
    let mut stream = await_with_timeout(documents.open_document(request_with_valid_token(request.clone())))
        .await
        .unwrap()
        .into_inner();
    let [first_host, second_host, _] = &mut fixture.hosts;
    let mut first = first_host.call().await;
    assert_eq!(first.read::<OpenDocumentRequest>().await, request);
    let body = Some(open_document_response::Body::Live(Live::default()));
    let element = OpenDocumentResponse { revision: 300, body };
    first.send(&element).await;
    assert_eq!(next(&mut stream).await, element);
    first.follow(second_host).await;
    let mut second = second_host.call().await;
    let expected = OpenDocumentRequest { after_revision: 300, create: Some(false), ..request };
    assert_eq!(second.read::<OpenDocumentRequest>().await, expected);
    second.end(ApiError::new(ErrorReason::DocumentNotFound, "the document does not exist").into()).await;
    assert_eq!(reason_of(&end(&mut stream).await), Some(ErrorReason::DocumentNotFound));
}

#[tokio::test]
async fn host_error_on_a_stream_is_forwarded_to_the_client() {
    let mut fixture = Fixture::set().await;
    let refusal = || Status::from(ApiError::new(ErrorReason::RoomNotFound, "the room does not exist"));
    let mut stream = fixture.follow(0).await;
    fixture.hosts[0].call().await.end(refusal()).await;
    let status = end(&mut stream).await;
    assert_eq!((status.code(), status.details()), (refusal().code(), refusal().details()));
    // The host's error must also reach the client if the stream has already delivered a response.
    let mut stream = fixture.follow(0).await;
    let mut call = fixture.hosts[0].call().await;
    call.send(&live(4)).await;
    call.end(refusal()).await;
    assert_eq!(next(&mut stream).await, live(4));
    assert_eq!(reason_of(&end(&mut stream).await), Some(ErrorReason::RoomNotFound));
}

#[tokio::test]
async fn invalid_stream_requests_are_rejected_by_the_gateway() {
    let fixture = Fixture::set().await;
    for (parent, reason) in [("", ErrorReason::NameInvalid), ("rooms/No Room", ErrorReason::NameInvalid)] {
        let request = FollowMessagesRequest { parent: parent.to_owned(), after_revision: 0 };
        let mut messaging = fixture.messaging().await;
        let refused =
            await_with_timeout(messaging.follow_messages(request_with_valid_token(request))).await.unwrap_err();
        assert_eq!(reason_of(&refused), Some(reason), "{parent:?}");
    }
}

#[tokio::test]
async fn server_stream_moves_from_a_hung_host_to_the_newly_announced_leader() {
    let mut fixture = Fixture::set().await;
    fixture.front.announce(0, 1);
    let mut stream = fixture.follow(0).await;
    let mut hanging = fixture.hosts[0].call().await;
    hanging.send(&live(4)).await;
    assert_eq!(next(&mut stream).await, live(4));
    fixture.front.announce(1, 2);
    let mut second = fixture.hosts[1].call().await;
    assert_eq!(second.read::<FollowMessagesRequest>().await.after_revision, 4);
    hanging.left().await;
    second.send(&live(5)).await;
    assert_eq!(next(&mut stream).await, live(5));
}

#[tokio::test]
async fn idle_stream_gets_empty_batches_as_keep_alives() {
    let options = GatewayOptions { max_stream_idle: Duration::from_millis(50), ..Default::default() };
    let mut fixture = Fixture::with(options).await;
    let mut stream = fixture.follow(0).await;
    let mut call = fixture.hosts[0].call().await;
    call.send(&live(4)).await;
    // Skip any empty keep-alive batches, which the gateway sends first if the host was slow.
    while next(&mut stream).await != live(4) {}
    let body = Some(follow_messages_response::Body::EventBatch(EventBatch::default()));
    let empty_batch = FollowMessagesResponse { revision: 4, body };
    for _ in 0..2 {
        assert_eq!(next(&mut stream).await, empty_batch);
    }
}

#[tokio::test]
async fn keep_alive_before_any_host_response_carries_the_revision_from_the_request() {
    let options = GatewayOptions { max_stream_idle: Duration::from_millis(50), ..Default::default() };
    let mut fixture = Fixture::with(options).await;
    let mut stream = fixture.follow(3).await;
    let _silent = fixture.hosts[0].call().await;
    let body = Some(follow_messages_response::Body::EventBatch(EventBatch::default()));
    assert_eq!(next(&mut stream).await, FollowMessagesResponse { revision: 3, body });
}

#[tokio::test]
async fn client_disconnect_ends_the_server_stream_on_the_host() {
    let mut fixture = Fixture::set().await;
    let mut stream = fixture.follow(0).await;
    let mut call = fixture.hosts[0].call().await;
    call.send(&live(4)).await;
    assert_eq!(next(&mut stream).await, live(4));
    drop(stream);
    call.left().await;
}

#[tokio::test]
async fn slow_client_applies_backpressure_only_to_its_own_stream() {
    const ELEMENTS: u64 = 1_000;
    const ELEMENT_BYTES: usize = 64 << 10;
    /// Generous upper bound on the number of responses that the host can send while the client reads none. These
    /// responses fit in the HTTP/2 flow-control windows and buffers.
    const WITHIN_REACH: usize = 128;
    let mut fixture = Fixture::set().await;
    let mut begin = async |taken: Arc<AtomicUsize>| {
        let stream = fixture.follow(0).await;
        let mut call = fixture.hosts[0].call().await;
        let sending = tokio::spawn(async move {
            for revision in 1..=ELEMENTS {
                call.send(&messages(revision, vec![7; ELEMENT_BYTES].into())).await;
                taken.fetch_add(1, Ordering::Relaxed);
            }
            call.end(Status::ok("")).await;
        });
        (stream, sending)
    };
    let (slow_taken, fast_taken) = (Arc::new(AtomicUsize::new(0)), Arc::new(AtomicUsize::new(0)));
    let (mut slow, slow_sending) = begin(slow_taken.clone()).await;
    let (mut fast, fast_sending) = begin(fast_taken.clone()).await;
    let read_all = async |stream: &mut Streaming<FollowMessagesResponse>| {
        for revision in 1..=ELEMENTS {
            assert_eq!(next(stream).await.revision, revision);
        }
        assert!(await_with_timeout(stream.message()).await.unwrap().is_none());
    };
    read_all(&mut fast).await;
    await_with_timeout(fast_sending).await.unwrap();
    let taken = slow_taken.load(Ordering::Relaxed);
    assert!(taken < WITHIN_REACH, "{taken} elements were taken from the host while nobody read");
    read_all(&mut slow).await;
    await_with_timeout(slow_sending).await.unwrap();
}

#[tokio::test]
async fn stopping_gateway_ends_streams_with_a_retry_delay() {
    let mut fixture = Fixture::set().await;
    let mut stream = fixture.follow(0).await;
    let mut call = fixture.hosts[0].call().await;
    call.send(&live(4)).await;
    assert_eq!(next(&mut stream).await, live(4));
    fixture.front.stop.cancel();
    let status = end(&mut stream).await;
    assert_eq!((status.code(), reason_of(&status)), (Code::Unavailable, Some(ErrorReason::Draining)));
    assert!(requested_retry_delay(&status).expect("a time") < Duration::from_secs(1));
    call.left().await;
    drop(stream);
    await_with_timeout(fixture.front.served).await.unwrap();
}

#[tokio::test]
async fn server_streams_and_unary_calls_have_separate_concurrency_limits() {
    let mut fixture = Fixture::with(GatewayOptions { max_streams: 2, max_calls: 1, ..Default::default() }).await;
    let mut open = Vec::new();
    for _ in 0..2 {
        let mut stream = fixture.follow(0).await;
        let mut call = fixture.hosts[0].call().await;
        call.send(&live(4)).await;
        assert_eq!(next(&mut stream).await, live(4), "open streams are not among the calls in work");
        open.push((stream, call));
    }
    let request = FollowMessagesRequest { parent: "rooms/lab".to_owned(), after_revision: 0 };
    let mut messaging = fixture.messaging().await;
    let refused =
        await_with_timeout(messaging.follow_messages(request_with_valid_token(request.clone()))).await.unwrap_err();
    assert_eq!((refused.code(), reason_of(&refused)), (Code::ResourceExhausted, Some(ErrorReason::Overloaded)));
    let (stream, mut call) = open.pop().unwrap();
    drop(stream);
    call.left().await;
    // The closed stream counts against the gateway's stream limit for a moment longer, so retry until a new stream is
    // accepted.
    let mut again = await_with_timeout(async {
        loop {
            match messaging.follow_messages(request_with_valid_token(request.clone())).await {
                Ok(stream) => return stream.into_inner(),
                Err(_) => tokio::task::yield_now().await,
            }
        }
    })
    .await;
    fixture.hosts[0].call().await.send(&live(5)).await;
    assert_eq!(next(&mut again).await, live(5));
}
