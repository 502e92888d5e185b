//! Tests the client's session against host failures.

#[path = "../support/cluster.rs"]
#[expect(dead_code, reason = "shared with the gateway's tests, which use the rest")]
mod cluster;

use std::time::Duration;

use cluster::{Cluster, Host, PATIENCE, body, send};
use conclave_client::{Client, Session, SessionOptions, UpdateKind};
use conclave_proto::v1::{
    ConsumeItemsRequest, ErrorReason, GetRoomRequest, ReceiveItemsRequest, UpdateRoomRequest, event,
};
use conclave_types::limits::MAX_FRAME_BYTES;
use tonic::Code;

async fn await_with_timeout<T>(work: impl Future<Output = T>) -> T {
    tokio::time::timeout(PATIENCE, work).await.expect("it ends in time")
}

async fn session(host: &Host) -> Session {
    let client = Client::connect(&host.address, "token").await.unwrap();
    await_with_timeout(Session::open(&client, "rooms/lab")).await.unwrap()
}

#[tokio::test]
async fn replies_are_matched_to_their_calls() {
    let cluster = Cluster::new();
    let host = Host::start(&cluster);
    let session = session(&host).await;
    let replies: Vec<_> = (0..100).map(|number| session.send_items(send(body(number)))).collect();
    for (number, reply) in replies.into_iter().enumerate() {
        assert_eq!(await_with_timeout(reply).await.unwrap().first_item, number as u64 + 1);
    }
    assert_eq!(session.room_uid(), "uid");
}

#[tokio::test]
async fn frames_are_applied_once_and_in_order_although_the_host_is_killed() {
    const FRAMES: usize = 1_000;
    let cluster = Cluster::new();
    let mut host = Host::start(&cluster);
    let session = session(&host).await;
    cluster.stop_replying_above_item_count(400);
    let replies: Vec<_> = (0..FRAMES).map(|number| session.send_items(send(body(number)))).collect();
    let receive = session.receive_items(ReceiveItemsRequest::default());
    cluster.until(|seen| seen.applied >= 700).await;
    host.kill().await;
    cluster.unmute();
    host.restart(&cluster);
    for (number, reply) in replies.into_iter().enumerate() {
        assert_eq!(await_with_timeout(reply).await.unwrap().first_item, number as u64 + 1);
    }
    await_with_timeout(receive).await.unwrap();
    assert_eq!(cluster.items(), (0..FRAMES).map(body).collect::<Vec<_>>());
    assert_eq!(session.resumes(), 1);
    assert_eq!(cluster.violations(), Vec::<String>::new());
    let hello = cluster.hellos().pop().unwrap();
    assert!(hello.unanswered && hello.sent_sequence >= 700 && !hello.resume_token.is_empty(), "{hello:?}");
}

#[tokio::test]
async fn frames_in_flight_never_exceed_the_clusters_limit() {
    let cluster = Cluster::new();
    let host = Host::start(&cluster);
    let session = session(&host).await;
    let replies: Vec<_> = (0..5_000).map(|number| session.send_items(send(body(number)))).collect();
    for reply in replies {
        await_with_timeout(reply).await.unwrap();
    }
    assert_eq!(cluster.violations(), Vec::<String>::new());
    assert_eq!(cluster.items().len(), 5_000);
}

#[tokio::test]
async fn closing_waits_for_replies_and_acknowledges_them() {
    let cluster = Cluster::new();
    let host = Host::start(&cluster);
    let session = session(&host).await;
    let reply = session.send_items(send(body(0)));
    await_with_timeout(session.close()).await;
    assert!(await_with_timeout(reply).await.is_ok());
    assert_eq!(cluster.stored_response_count(), 0);
}

#[tokio::test]
async fn session_taken_over_by_another_stream_fails_instead_of_reconnecting() {
    let cluster = Cluster::new();
    let mut host = Host::start(&cluster);
    let session = session(&host).await;
    cluster.stop_replying_above_item_count(0);
    let reply = session.send_items(send(body(0)));
    cluster.until(|seen| seen.applied == 1).await;
    cluster.supersede_all_session_streams();
    host.kill().await;
    host.restart(&cluster);
    // The host applied the send but never replied, so the client must report OUTCOME_UNKNOWN.
    let error = await_with_timeout(reply).await.unwrap_err();
    assert_eq!((error.code, error.reason), (Code::Unavailable, Some(ErrorReason::OutcomeUnknown)), "{error}");
    let later = await_with_timeout(session.send_items(send(body(1)))).await.unwrap_err();
    assert_eq!((later.code, later.reason), (Code::Aborted, Some(ErrorReason::Superseded)));
}

#[tokio::test]
async fn reconnect_timeout_reports_outcome_unknown_only_for_frames_already_sent() {
    let cluster = Cluster::new();
    let mut host = Host::start(&cluster);
    let client = Client::connect(&host.address, "token").await.unwrap();
    let options = SessionOptions { reconnect_for: Duration::from_millis(100), window: 1 };
    let session = await_with_timeout(Session::open_with(&client, "rooms/lab", options)).await.unwrap();
    cluster.stop_replying_above_item_count(0);
    let (sent, waiting) = (session.send_items(send(body(0))), session.send_items(send(body(1))));
    cluster.until(|seen| seen.applied == 1).await;
    host.kill().await;
    assert_eq!(await_with_timeout(sent).await.unwrap_err().reason, Some(ErrorReason::OutcomeUnknown));
    let waiting = await_with_timeout(waiting).await.unwrap_err();
    assert_eq!((waiting.code, waiting.reason), (Code::Unavailable, None), "{waiting}");
}

#[tokio::test]
async fn session_reconnects_when_the_server_sends_a_go_away_frame() {
    let cluster = Cluster::new();
    let host = Host::start(&cluster);
    let session = session(&host).await;
    await_with_timeout(session.send_items(send(body(0)))).await.unwrap();
    cluster.farewell();
    cluster.until(|seen| seen.attached == 2).await;
    await_with_timeout(session.send_items(send(body(1)))).await.unwrap();
    assert_eq!(cluster.items(), [body(0), body(1)]);
}

#[tokio::test]
async fn consumer_stream_reopens_with_the_same_request_after_its_host_restarts() {
    let cluster = Cluster::new();
    let mut host = Host::start(&cluster);
    let client = Client::connect(&host.address, "token").await.unwrap();
    for number in 0..3 {
        await_with_timeout(client.send_items(send(body(number)))).await.unwrap();
    }
    let parent = "rooms/lab/queues/jobs".to_owned();
    let request = ConsumeItemsRequest { parent, consumer: "worker".to_owned(), window: 9, lease: None };
    let mut consuming = await_with_timeout(client.consume_items(request.clone())).await.unwrap().reconnecting(PATIENCE);
    let mut bodies = async || {
        let update = await_with_timeout(consuming.next()).await.expect("an update").expect("no error");
        let UpdateKind::Events(batch) = update.kind else { panic!("{:?}", update.kind) };
        let delivered = batch.events().unwrap().into_iter().filter_map(|event| match event.kind {
            Some(event::Kind::Delivery(delivery)) => Some(delivery.body),
            _ => None,
        });
        delivered.collect::<Vec<_>>()
    };
    assert_eq!(bodies().await, [body(0), body(1), body(2)]);
    host.kill().await;
    host.restart(&cluster);
    assert_eq!(bodies().await, [body(0), body(1), body(2)], "what it holds comes again");
    assert_eq!(cluster.consumed(), [request.clone(), request]);
}

#[tokio::test]
async fn reconnecting_stream_retries_opening_until_the_shard_has_a_leader() {
    let cluster = Cluster::new();
    let host = Host::start(&cluster);
    let client = Client::connect(&host.address, "token").await.unwrap();
    await_with_timeout(client.send_items(send(body(0)))).await.unwrap();
    cluster.lead(1);
    let open = || client.consume_items(ConsumeItemsRequest::default());
    let mut impatient = await_with_timeout(open()).await.unwrap();
    let error = await_with_timeout(impatient.next()).await.expect("a reason").unwrap_err();
    assert_eq!(error.reason, Some(ErrorReason::NotLeader));
    let mut patient = await_with_timeout(open()).await.unwrap().reconnecting(PATIENCE);
    cluster.lead(0);
    assert!(matches!(await_with_timeout(patient.next()).await, Some(Ok(_))));
}

#[tokio::test]
async fn reconnecting_stream_tries_again_if_the_server_refuses_to_open_it_as_overloaded() {
    let cluster = Cluster::new();
    let host = Host::start(&cluster);
    let client = Client::connect(&host.address, "token").await.unwrap();
    await_with_timeout(client.send_items(send(body(0)))).await.unwrap();
    cluster.refuse_next_consumer();
    let stream = await_with_timeout(client.consume_items(ConsumeItemsRequest::default())).await.unwrap();
    let mut stream = stream.reconnecting(PATIENCE);
    assert!(matches!(await_with_timeout(stream.next()).await, Some(Ok(_))));
}

#[tokio::test]
async fn client_errors_expose_their_grpc_code_and_error_reason() {
    let cluster = Cluster::new();
    let host = Host::start(&cluster);
    let client = Client::connect(&host.address, "token").await.unwrap();
    let room = client.get_room(GetRoomRequest { name: "rooms/lab".to_owned(), ..Default::default() }).await.unwrap();
    assert_eq!(room.revision, 7);
    let error = client.update_room(UpdateRoomRequest::default()).await.unwrap_err();
    assert_eq!((error.code, error.reason), (Code::NotFound, Some(ErrorReason::RoomNotFound)));
    let error = await_with_timeout(Session::open(&client, "rooms/none")).await.unwrap_err();
    assert_eq!(error.reason, Some(ErrorReason::RoomNotFound));
    let session = session(&host).await;
    let error = await_with_timeout(session.update_room(UpdateRoomRequest::default())).await.unwrap_err();
    assert_eq!(error.code, Code::Unimplemented, "a frame's refusal leaves the session as it was");
    await_with_timeout(session.send_items(send(body(0)))).await.unwrap();
    let error = await_with_timeout(session.send_items(send(vec![0; MAX_FRAME_BYTES]))).await.unwrap_err();
    assert_eq!(error.reason, Some(ErrorReason::TooLarge));
    drop(host);
    let error = Client::connect("127.0.0.1:1", "token").await.unwrap_err();
    assert_eq!(error.code, Code::Unavailable);
}
