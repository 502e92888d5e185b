//! Tests that one caller cannot use up a gateway's memory or its places, whether it stops sending or stops reading.

use std::convert::Infallible;
use std::time::Duration;

use bytes::Bytes;
use conclave_budget::{Held, Memory};
use conclave_client::{Client, UpdateKind};
use conclave_gateway::{Gateway, GatewayOptions, HttpService};
use conclave_proto::status::{metadata_of, reason_of};
use conclave_proto::v1::{
    ClientFrame, ErrorReason, FollowMessagesRequest, GetRoomRequest, GetRoomResponse, Hello, ReceiveItemsRequest,
    ServerFrame, client_frame,
};
use futures::{StreamExt, stream};
use http::{Request, Response};
use http_body::Frame;
use http_body_util::StreamBody;
use tokio::io::AsyncWriteExt;
use tokio::net::TcpStream;
use tonic::Status;
use tonic::body::Body;
use tower::{ServiceExt, service_fn};

use crate::front::{Front, open_session_stream_on_channel, token, token_of};
use crate::scripted::{Call, ScriptedHost, framed};
use crate::streams::messages;
use crate::subscriptions::welcome;
use crate::{await_with_timeout, end, hello};

const MIB: usize = 1 << 20;
/// One participant may take 10 MiB of this.
const MEMORY_BYTES: usize = 16 * MIB;
const GET_ROOM: &str = "/conclave.v1.RoomService/GetRoom";

/// A gateway whose service at `/endless` never stops sending.
struct Scene {
    front: Front,
    host: ScriptedHost,
    memory: Memory,
}

impl Scene {
    async fn start() -> Scene {
        let host = ScriptedHost::start().await;
        let endless = service_fn(async |_: Request<Body>| {
            let piece = Bytes::from(vec![0; 3 * MIB]);
            let pieces = stream::repeat(piece).map(|piece| Ok::<_, Infallible>(Frame::data(piece)));
            Ok(Response::new(Body::new(StreamBody::new(pieces))))
        });
        let mut memory = None;
        let prepare = |gateway: &mut Gateway| {
            gateway.mount("/endless", HttpService::new(endless));
            memory = Some(gateway.memory());
        };
        let options = GatewayOptions { memory_bytes: MEMORY_BYTES, max_calls: 4, ..Default::default() };
        let options = GatewayOptions { max_waiting_calls: 6, ..options };
        let front = Front::start_with_gateway_setup(prepare, vec![host.address.clone()], options).await;
        front.answer();
        Scene { front, host, memory: memory.unwrap() }
    }

    async fn until(&self, condition: impl Fn(&Memory) -> bool) {
        let mut checks = tokio::time::interval(Duration::from_millis(2));
        await_with_timeout(async {
            while !condition(&self.memory) {
                checks.tick().await;
            }
        })
        .await;
    }

    /// Starts a call of `ada` whose body stays open after `start`. The result is the status in its headers.
    async fn unfinished(&self, path: &str, encoding: &str, start: Bytes) -> tokio::task::JoinHandle<Option<Status>> {
        let frames = stream::iter([Ok::<_, Infallible>(Frame::data(start))]).chain(stream::pending());
        let request = Request::post(path)
            .header("content-type", "application/grpc")
            .header("grpc-encoding", encoding)
            .header("authorization", format!("Bearer {}", token()));
        let call = self.front.channel().await.oneshot(request.body(Body::new(StreamBody::new(frames))).unwrap());
        tokio::spawn(async { Status::from_header_map(call.await.unwrap().headers()) })
    }

    /// Checks that a call of this participant passes, with a request of 1 MiB.
    async fn assert_serves(&mut self, participant: &str) {
        let client = Client::connect(&self.front.address, &token_of(participant)).await.unwrap();
        let name = format!("rooms/lab/{}", "x".repeat(MIB));
        let answering = async {
            let mut call = self.host.call().await;
            call.read::<GetRoomRequest>().await;
            call.send(&GetRoomResponse::default()).await;
            call.end(Status::ok("")).await;
        };
        let calling = async { client.get_room(GetRoomRequest { name, ..Default::default() }).await.unwrap() };
        tokio::join!(calling, answering);
    }

    /// Makes `ada` hold so much that one more stalled stream is too many.
    fn use_up_the_share(&self) -> Held {
        self.memory.budget().share("demo", "ada").charge(MEMORY_BYTES / 4 * 3 - (300 << 10))
    }

    /// Sends numbered messages until the gateway has cut a request, and checks that it drops the call.
    async fn send_until_cut(&self, call: &mut Call, message: impl Fn(u64) -> Bytes) {
        let mut number = 1;
        while call.send_unless_left(message(number)).await {
            number += 1;
            assert!(number < 200, "the gateway reads without a bound");
        }
        assert_eq!(self.memory.cuts(), 1);
    }
}

/// Returns the prefix of a gRPC message of `announced` bytes, followed by `sent` bytes.
fn start_of_message(flag: u8, announced: usize, sent: usize) -> Bytes {
    [&[flag][..], &(announced as u32).to_be_bytes(), &vec![0; sent]].concat().into()
}

fn assert_share_is_used(status: &Status, limit: &str) {
    let metadata = metadata_of(status);
    assert_eq!((reason_of(status), metadata["holder"].as_str()), (Some(ErrorReason::Overloaded), "participant"));
    assert!(metadata["limit"].contains(limit) && status.message().contains(limit), "{status}");
}

#[tokio::test]
async fn unfinished_requests_are_refused_beyond_their_share_and_others_are_served() {
    // A plain request counts by its announced size, and a compressed one by what has arrived.
    for (encoding, flag, sent) in [("identity", 0, 0), ("gzip", 1, 3 * MIB)] {
        let mut scene = Scene::start().await;
        let mut held = Vec::new();
        for count in 1..=3 {
            held.push(scene.unfinished(GET_ROOM, encoding, start_of_message(flag, 3 * MIB + 1, sent)).await);
            scene.until(|memory| memory.budget().used() >= count * 3 * MIB).await;
        }
        let refused = scene.unfinished(GET_ROOM, encoding, start_of_message(flag, 3 * MIB + 1, sent)).await;
        assert_share_is_used(&await_with_timeout(refused).await.unwrap().unwrap(), "gateway.memory_mib");
        scene.assert_serves("bob").await;
    }
}

#[tokio::test]
async fn padded_request_of_a_stream_or_a_session_is_too_large() {
    let scene = Scene::start().await;
    scene.front.raise_feature_level().await;
    for path in ["/conclave.v1.StateService/WatchEntries", "/conclave.v1.PoolService/ConsumePool"] {
        let refused = scene.unfinished(path, "identity", start_of_message(0, (64 << 10) + 1, 0)).await;
        let status = await_with_timeout(refused).await.unwrap().unwrap();
        assert_eq!(reason_of(&status), Some(ErrorReason::TooLarge), "{path}: {status}");
    }
    let padded = Hello { room: "rooms/lab".into(), resume_token: vec![0; 64 << 10].into(), ..Default::default() };
    let padded = ClientFrame { body: Some(client_frame::Body::Hello(padded)), ..Default::default() };
    let (_frames, mut stream) = scene.front.stream(padded).await;
    assert_eq!(reason_of(&end(&mut stream).await), Some(ErrorReason::TooLarge));
}

#[tokio::test]
async fn waiting_receives_have_their_own_limit_and_leave_the_places_of_other_calls() {
    let mut scene = Scene::start().await;
    let receive = |participant: &str| {
        let (address, token) = (scene.front.address.clone(), token_of(participant));
        let request = ReceiveItemsRequest { parent: "rooms/lab/queues/jobs".into(), ..Default::default() };
        tokio::spawn(async move { Client::connect(&address, &token).await.unwrap().receive_items(request).await })
    };
    let mut waiting = Vec::new();
    for participant in ["ada"; 6].into_iter().chain(["bob"]) {
        waiting.push((receive(participant), scene.host.call().await));
    }
    let refused = await_with_timeout(receive("ada")).await.unwrap().unwrap_err();
    assert_eq!(refused.reason, Some(ErrorReason::Overloaded));
    assert_eq!(refused.metadata["limit"], "waiting calls at a gateway");
    scene.assert_serves("ada").await;
}

#[tokio::test]
async fn stalled_stream_is_cut_and_then_resumes_without_missing_an_event() {
    let mut scene = Scene::start().await;
    let client = Client::connect(&scene.front.address, &token()).await.unwrap();
    let request = FollowMessagesRequest { parent: "rooms/lab".to_owned(), after_revision: 0 };
    let mut stream = client.follow_messages(request).await.unwrap().reconnecting(Duration::from_secs(20));
    let mut first = scene.host.call().await;
    let message = |revision| framed(&messages(revision, vec![0; 100_000].into()));
    let share = scene.use_up_the_share();
    scene.send_until_cut(&mut first, message).await;
    drop(share);
    scene.until(|memory| memory.budget().used() == 0).await;

    let serving = async {
        let mut second = scene.host.call().await;
        let resumed_after = second.read::<FollowMessagesRequest>().await.after_revision;
        for revision in resumed_after + 1..=40 {
            second.send_bytes(message(revision)).await;
        }
        second.end(Status::ok("")).await;
    };
    let reading = async {
        let mut revisions = Vec::new();
        while let Some(update) = await_with_timeout(stream.next()).await {
            let update = update.unwrap();
            assert!(matches!(update.kind, UpdateKind::Events(_)));
            revisions.push(update.revision);
        }
        revisions
    };
    assert_eq!(tokio::join!(reading, serving).0, Vec::from_iter(1..=40));
}

#[tokio::test]
async fn stalled_session_is_cut_without_its_connection() {
    let mut scene = Scene::start().await;
    let channel = scene.front.channel().await;
    let (_frames, mut stalled, _) = open_session_stream_on_channel(channel.clone(), hello()).await;
    let mut call = welcome(&mut scene.host).await;
    let (_other_frames, mut other, _) = open_session_stream_on_channel(channel, hello()).await;
    let mut other_call = welcome(&mut scene.host).await;
    let _share = scene.use_up_the_share();
    let event = |revision| ServerFrame { subscription: 1, revision, ..Default::default() };
    let padding = [&[0xa2, 0x06, 0x80, 0x80, 0x04][..], &[0; 64 << 10]].concat();
    let padded = |revision| {
        let message = [&framed(&event(revision))[5..], &padding].concat();
        [&start_of_message(0, message.len(), 0)[..], &message].concat().into()
    };
    scene.send_until_cut(&mut call, padded).await;
    assert_eq!(end(&mut stalled).await.code(), tonic::Code::Cancelled);
    other_call.send(&event(7)).await;
    crate::next(&mut other).await;
    assert_eq!(crate::next(&mut other).await, event(7));
}

#[tokio::test]
async fn unread_responses_of_a_mounted_service_are_cut_until_there_is_room_again() {
    let scene = Scene::start().await;
    let mut connections = Vec::new();
    for count in 1..=4 {
        let mut connection = TcpStream::connect(&scene.front.address).await.unwrap();
        connection.write_all(b"GET /endless HTTP/1.1\r\nhost: gateway\r\n\r\n").await.unwrap();
        scene.until(|memory| memory.cuts() > 0 || memory.budget().used() >= count * 3 * MIB).await;
        connections.push(connection);
    }
    scene.until(|memory| memory.cuts() > 0 && !memory.budget().is_tight()).await;
    assert!(scene.memory.budget().used() > 0, "the others stay");
}
