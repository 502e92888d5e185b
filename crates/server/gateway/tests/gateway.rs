//! Tests the gateway with real clients, and with hosts that crash, step down or reject calls.

#[path = "../../../base/client/tests/support/cluster.rs"]
#[expect(dead_code, reason = "shared with the client's tests, which use the rest")]
mod cluster;

#[path = "gateway/bulk.rs"]
mod bulk;
#[path = "gateway/bundles.rs"]
mod bundles;
#[path = "gateway/compression.rs"]
mod compression;
#[path = "gateway/connections.rs"]
mod connections;
#[path = "gateway/ends.rs"]
mod ends;
#[path = "gateway/front.rs"]
mod front;
#[path = "gateway/health.rs"]
mod health;
#[path = "gateway/limits.rs"]
mod limits;
#[path = "gateway/logs.rs"]
mod logs;
#[path = "gateway/memory.rs"]
mod memory;
#[path = "gateway/mounts.rs"]
mod mounts;
#[path = "gateway/outages.rs"]
mod outages;
#[path = "gateway/pages.rs"]
mod pages;
#[path = "gateway/receives.rs"]
mod receives;
#[path = "gateway/reflection.rs"]
mod reflection;
#[path = "gateway/scripted.rs"]
mod scripted;
#[path = "gateway/shared_streams.rs"]
mod shared_streams;
#[path = "gateway/socket_calls.rs"]
mod socket_calls;
#[path = "gateway/streams.rs"]
mod streams;
#[path = "gateway/subscriptions.rs"]
mod subscriptions;
#[path = "gateway/tokens.rs"]
mod tokens;
#[path = "gateway/web.rs"]
mod web;
#[path = "gateway/websockets.rs"]
mod websockets;

use std::ops::Deref;
use std::sync::Arc;
use std::time::Duration;

use cluster::{Cluster, Host, PATIENCE, body, send};
use conclave_client::{Client, ClientError, Session};
use conclave_gateway::{GatewayOptions, RESUME_TOKEN_TRAILER};
use conclave_proto::status::reason_of;
use conclave_proto::v1::queue_service_client::QueueServiceClient;
use conclave_proto::v1::room_service_client::RoomServiceClient;
use conclave_proto::v1::{
    ClientFrame, ErrorReason, GetRoomRequest, Hello, ListRoomsRequest, Ping, ReceiveItemsRequest, SendItemsRequest,
    ServerFrame, WatchRoomRequest, client_frame, server_frame,
};
use conclave_types::limits::MAX_FRAME_BYTES;
use front::{Front, request_with_valid_token, signed, token};
use tonic::{Code, Status, Streaming};

/// Three hosts of one cluster behind one gateway.
struct Edge {
    cluster: Arc<Cluster>,
    hosts: Vec<Host>,
    front: Front,
}

impl Deref for Edge {
    type Target = Front;

    fn deref(&self) -> &Front {
        &self.front
    }
}

impl Edge {
    async fn start() -> Edge {
        let cluster = Cluster::new();
        let hosts: Vec<_> = (0..3).map(|_| Host::start(&cluster)).collect();
        let addresses = hosts.iter().map(|host| host.address.clone()).collect();
        let front = Front::start(addresses, GatewayOptions::default()).await;
        Edge { cluster, hosts, front }
    }

    async fn client(&self) -> Client {
        Client::connect(&self.address, &token()).await.unwrap()
    }

    async fn session(&self) -> Session {
        await_with_timeout(Session::open(&self.client().await, "rooms/lab")).await.unwrap()
    }
}

fn hello() -> ClientFrame {
    let hello = Hello { room: "rooms/lab".to_owned(), ..Default::default() };
    ClientFrame { body: Some(client_frame::Body::Hello(hello)), ..Default::default() }
}

fn frame(sequence: u64) -> ClientFrame {
    let body = Some(client_frame::Body::SendItems(send(body(sequence as usize))));
    ClientFrame { sequence, body, ..Default::default() }
}

async fn await_with_timeout<T>(work: impl Future<Output = T>) -> T {
    tokio::time::timeout(PATIENCE, work).await.expect("it ends in time")
}

async fn next(stream: &mut Streaming<ServerFrame>) -> ServerFrame {
    await_with_timeout(stream.message()).await.unwrap().expect("a frame")
}

async fn end(stream: &mut Streaming<ServerFrame>) -> Status {
    loop {
        match await_with_timeout(stream.message()).await {
            Ok(Some(_)) => {}
            Ok(None) => panic!("the stream ended without a reason"),
            Err(status) => return status,
        }
    }
}

fn reason<T: std::fmt::Debug>(result: Result<T, ClientError>) -> Option<ErrorReason> {
    result.unwrap_err().reason
}

#[tokio::test]
async fn a_client_does_not_notice_that_its_host_is_killed() {
    const FRAMES: usize = 2_000;
    let mut edge = Edge::start().await;
    let session = edge.session().await;
    edge.cluster.stop_replying_above_item_count(500);
    let replies: Vec<_> = (0..FRAMES).map(|number| session.send_items(send(body(number)))).collect();
    let receive = session.receive_items(ReceiveItemsRequest::default());
    edge.cluster.until(|seen| seen.applied >= 800).await;
    edge.hosts[0].kill().await;
    edge.cluster.lead(1);
    edge.cluster.unmute();
    for (number, reply) in replies.into_iter().enumerate() {
        assert_eq!(await_with_timeout(reply).await.unwrap().first_item, number as u64 + 1);
    }
    await_with_timeout(receive).await.unwrap();
    assert_eq!(edge.cluster.items(), (0..FRAMES).map(body).collect::<Vec<_>>());
    assert_eq!(session.resumes(), 0, "the gateway alone took the session up again");
    assert_eq!(edge.cluster.violations(), Vec::<String>::new());
    let hello = edge.cluster.hellos().pop().unwrap();
    assert!(hello.unanswered && hello.sent_sequence >= 800 && !hello.resume_token.is_empty(), "{hello:?}");
    await_with_timeout(session.close()).await;
    assert_eq!(edge.cluster.stored_response_count(), 0, "the client's last acknowledgement arrived");
}

#[tokio::test]
async fn frames_dropped_by_a_deposed_leader_are_resent_in_order_to_the_new_leader() {
    const FRAMES: usize = 1_000;
    let edge = Edge::start().await;
    let session = edge.session().await;
    edge.cluster.step_down_after_item_count(300);
    let replies: Vec<_> = (0..FRAMES).map(|number| session.send_items(send(body(number)))).collect();
    for reply in replies {
        await_with_timeout(reply).await.unwrap();
    }
    assert_eq!(edge.cluster.items(), (0..FRAMES).map(body).collect::<Vec<_>>());
    assert_eq!((session.resumes(), edge.cluster.hellos().len()), (0, 2), "the hint was followed");
}

#[tokio::test]
async fn session_moves_from_a_hung_host_to_the_newly_announced_leader() {
    let edge = Edge::start().await;
    edge.announce(0, 1);
    let session = edge.session().await;
    await_with_timeout(session.send_items(send(body(0)))).await.unwrap();
    edge.cluster.hang(0);
    let reply = session.send_items(send(body(1)));
    edge.cluster.lead(1);
    edge.announce(1, 2);
    assert_eq!(await_with_timeout(reply).await.unwrap().first_item, 2);
    assert_eq!((session.resumes(), edge.cluster.hellos().len()), (0, 2));
    assert_eq!(edge.cluster.violations(), Vec::<String>::new());
}

#[tokio::test]
async fn go_away_from_a_host_is_not_forwarded_to_the_client() {
    let edge = Edge::start().await;
    let (frames, mut stream) = edge.stream(hello()).await;
    let first = next(&mut stream).await;
    frames.send(frame(1)).await.unwrap();
    assert_eq!(next(&mut stream).await.reply_to, 1);
    edge.cluster.farewell();
    let second = next(&mut stream).await;
    let token = |frame: ServerFrame| match frame.body {
        Some(server_frame::Body::Welcome(welcome)) => welcome.resume_token,
        other => panic!("not a Welcome: {other:?}"),
    };
    assert_ne!(token(first), token(second), "the client is given the newest token");
    frames.send(frame(2)).await.unwrap();
    assert_eq!(next(&mut stream).await.reply_to, 2);
    drop(frames);
    assert!(
        await_with_timeout(stream.message()).await.unwrap().is_none(),
        "a session that the client closes ends well"
    );
}

#[tokio::test]
async fn session_stream_replaced_by_a_newer_one_ends_and_gateway_does_not_reconnect_it() {
    let mut edge = Edge::start().await;
    let (frames, mut stream) = edge.stream(hello()).await;
    next(&mut stream).await;
    frames.send(frame(1)).await.unwrap();
    next(&mut stream).await;
    edge.cluster.supersede_all_session_streams();
    edge.cluster.lead(1);
    let status = end(&mut stream).await;
    assert_eq!((status.code(), reason_of(&status)), (Code::Aborted, Some(ErrorReason::Superseded)));
    assert!(status.metadata().get_bin(RESUME_TOKEN_TRAILER).is_none());
    edge.hosts[0].kill().await;
}

#[tokio::test]
async fn frames_sent_after_hello_are_held_until_welcome() {
    let mut edge = Edge::start().await;
    edge.hosts[0].kill().await;
    edge.cluster.lead(2);
    let (frames, mut stream) = edge.stream(hello()).await;
    for sequence in 1..=3 {
        frames.send(frame(sequence)).await.unwrap();
    }
    assert!(matches!(next(&mut stream).await.body, Some(server_frame::Body::Welcome(_))));
    for sequence in 1..=3 {
        assert_eq!(next(&mut stream).await.reply_to, sequence);
    }
    assert_eq!(edge.cluster.items(), [body(1), body(2), body(3)]);
}

#[tokio::test]
async fn gateway_that_shuts_down_sends_go_away_and_the_resume_token() {
    let edge = Edge::start().await;
    let (_frames, mut stream) = edge.stream(hello()).await;
    let Some(server_frame::Body::Welcome(welcome)) = next(&mut stream).await.body else { panic!("no Welcome") };
    edge.stop.cancel();
    assert!(matches!(next(&mut stream).await.body, Some(server_frame::Body::GoAway(_))));
    let status = end(&mut stream).await;
    assert_eq!((status.code(), reason_of(&status)), (Code::Unavailable, Some(ErrorReason::Draining)));
    let token = status.metadata().get_bin(RESUME_TOKEN_TRAILER).unwrap().to_bytes().unwrap();
    assert_eq!(token, welcome.resume_token);
    drop(stream);
    await_with_timeout(edge.front.served).await.unwrap();
}

#[tokio::test]
async fn invalid_first_frame_ends_the_session_with_the_matching_reason() {
    let edge = Edge::start().await;
    let room = |room: &str| {
        let hello = Hello { room: room.to_owned(), ..Default::default() };
        ClientFrame { body: Some(client_frame::Body::Hello(hello)), ..Default::default() }
    };
    let ping = ClientFrame { body: Some(client_frame::Body::Ping(Ping::default())), ..Default::default() };
    let rows = [
        (ping, ErrorReason::HelloExpected),
        (frame(1), ErrorReason::HelloExpected),
        (room("labs/x"), ErrorReason::NameInvalid),
        (room("rooms/Not A Room"), ErrorReason::NameInvalid),
        (room("rooms/none"), ErrorReason::RoomNotFound),
    ];
    for (first, expected) in rows {
        let (_frames, mut stream) = edge.stream(first.clone()).await;
        assert_eq!(reason_of(&end(&mut stream).await), Some(expected), "{first:?}");
    }
    let (frames, mut stream) = edge.stream(hello()).await;
    next(&mut stream).await;
    let mut large = frame(1);
    large.body = Some(client_frame::Body::SendItems(send(vec![0; MAX_FRAME_BYTES])));
    frames.send(large).await.unwrap();
    let status = end(&mut stream).await;
    assert_eq!((status.code(), reason_of(&status)), (Code::ResourceExhausted, Some(ErrorReason::TooLarge)));
    assert!(status.message().contains(&MAX_FRAME_BYTES.to_string()), "{}", status.message());
}

#[tokio::test]
async fn unary_calls_reach_the_new_leader_after_a_leader_change() {
    let mut edge = Edge::start().await;
    let client = edge.client().await;
    let get = || client.get_room(GetRoomRequest { name: "rooms/lab".to_owned(), ..Default::default() });
    assert_eq!(await_with_timeout(get()).await.unwrap().revision, 7);
    edge.cluster.lead(2);
    assert_eq!(await_with_timeout(get()).await.unwrap().revision, 7);
    let calls = edge.cluster.calls();
    assert_eq!(await_with_timeout(get()).await.unwrap().revision, 7);
    assert_eq!(edge.cluster.calls(), calls + 1, "the leader is remembered");
    edge.hosts[2].kill().await;
    edge.cluster.lead(1);
    assert_eq!(await_with_timeout(get()).await.unwrap().revision, 7);
}

#[tokio::test]
async fn interrupted_write_is_retried_only_if_it_has_a_request_id() {
    let edge = Edge::start().await;
    let client = edge.client().await;
    edge.cluster.apply_next_write_but_lose_its_reply();
    let blind = await_with_timeout(client.send_items(send("blind"))).await;
    assert_eq!(reason(blind), Some(ErrorReason::OutcomeUnknown));
    edge.cluster.apply_next_write_but_lose_its_reply();
    let named = SendItemsRequest { request_id: "once".to_owned(), ..send("named") };
    edge.cluster.lead(0);
    assert_eq!(await_with_timeout(client.send_items(named)).await.unwrap().first_item, 2);
    edge.cluster.apply_next_write_but_lose_its_reply();
    let client = client.with_request_ids();
    assert_eq!(await_with_timeout(client.send_items(send("given an id"))).await.unwrap().first_item, 3);
    assert_eq!(edge.cluster.items(), ["blind", "named", "given an id"]);
}

#[tokio::test]
async fn unknown_outcome_of_a_write_disables_grpc_retry() {
    let edge = Edge::start().await;
    let mut queues = QueueServiceClient::new(edge.channel().await);
    edge.cluster.apply_next_write_but_lose_its_reply();
    let status = await_with_timeout(queues.send_items(request_with_valid_token(send("blind")))).await.unwrap_err();
    assert_eq!(reason_of(&status), Some(ErrorReason::OutcomeUnknown));
    assert_eq!(status.metadata().get("grpc-retry-pushback-ms").unwrap(), "-1");
}

#[tokio::test]
async fn stream_refused_by_its_host_gets_no_response_headers() {
    let edge = Edge::start().await;
    let mut rooms = RoomServiceClient::new(edge.channel().await);
    let request = WatchRoomRequest { name: "rooms/lab".to_owned(), ..Default::default() };
    // If the gateway had sent response headers, the call would succeed and the error would arrive on the stream.
    let refused = await_with_timeout(rooms.watch_room(request_with_valid_token(request))).await.unwrap_err();
    assert_eq!(reason_of(&refused), Some(ErrorReason::RoomNotFound));
}

#[tokio::test]
async fn rooms_of_all_shards_are_listed_page_by_page() {
    let edge = Edge::start().await;
    let client = edge.client().await;
    let expected: Vec<_> = (0..4).flat_map(|shard| (0..2).map(move |room| format!("rooms/{shard}-{room}"))).collect();
    for page_size in [1, 3, 8, 100] {
        let (mut listed, mut page_token) = (Vec::new(), String::new());
        loop {
            let request = ListRoomsRequest { page_size, page_token, ..Default::default() };
            let page = await_with_timeout(client.list_rooms(request)).await.unwrap();
            assert!(page.rooms.len() <= page_size as usize);
            listed.extend(page.rooms.into_iter().map(|room| room.name));
            page_token = page.next_page_token;
            if page_token.is_empty() {
                break;
            }
        }
        assert_eq!(listed, expected, "pages of {page_size}");
    }
    let foreign = ListRoomsRequest { page_token: "who knows".to_owned(), ..Default::default() };
    assert_eq!(reason(client.list_rooms(foreign).await), Some(ErrorReason::FieldInvalid));
}

#[tokio::test]
async fn calls_with_bad_tokens_are_rejected_before_reaching_a_host() {
    let edge = Edge::start().await;
    let get = |token: String| {
        let address = edge.address.clone();
        async move {
            let client = Client::connect(&address, &token).await.unwrap();
            client.get_room(GetRoomRequest { name: "rooms/lab".to_owned(), ..Default::default() }).await
        }
    };
    assert!(get(token()).await.is_ok());
    let before = edge.cluster.calls();
    assert_eq!(reason(get(String::new()).await), Some(ErrorReason::TokenMissing));
    assert_eq!(reason(get("x".to_owned()).await), Some(ErrorReason::TokenInvalid));
    assert_eq!(reason(get(signed(7, Duration::from_secs(3_600))).await), Some(ErrorReason::TokenInvalid));
    assert_eq!(reason(get(signed(6, Duration::from_secs(1))).await), Some(ErrorReason::TokenExpired));
    assert_eq!(edge.cluster.calls(), before, "no host saw any of it");
}

#[tokio::test]
async fn bad_calls_are_refused_with_their_reason() {
    let edge = Edge::start().await;
    let client = edge.client().await;
    let room = |name: &str| client.get_room(GetRoomRequest { name: name.to_owned(), ..Default::default() });
    assert_eq!(reason(room("").await), Some(ErrorReason::NameInvalid));
    assert_eq!(reason(room("rooms/Lab").await), Some(ErrorReason::NameInvalid));
    let large = client.send_items(send(vec![0; 5 << 20])).await.unwrap_err();
    assert_eq!((large.code, large.reason), (Code::ResourceExhausted, Some(ErrorReason::TooLarge)));
    assert!(large.message.contains("4194304") && large.message.contains("52429"), "{}", large.message);
}
