//! Tests that a participant who uses up its share of a host's memory leaves room for others.

use std::time::Duration;

use conclave_auth::Claims;
use conclave_proto::codec::MessageCodec;
use conclave_proto::methods::Call;
use conclave_proto::status::{metadata_of, reason_of_frame};
use conclave_proto::time::duration_of_ms;
use conclave_proto::v1::client_frame::Body as Asked;
use conclave_proto::v1::server_frame::Body;
use conclave_proto::v1::{self, ErrorReason};
use futures::StreamExt;
use futures::stream::FuturesUnordered;
use tonic::client::Grpc;
use tonic::transport::Endpoint;
use tonic::{Status, Streaming};

use crate::calls::{Caller, items, reason, receive};
use crate::cluster::Cluster;

const LAB: &str = "rooms/lab";
const JOBS: &str = "rooms/lab/queues/jobs";

/// Starts a host on which a lone participant has 240 KiB for connections. Returns that participant, another one, and
/// one of another project. Both projects have the room `lab`.
async fn start() -> (Cluster, [Caller; 3]) {
    let cluster = Cluster::with_memory(1 << 20).await;
    let (_, _, ada) = cluster.with_room("lab", "ada").await;
    let bob = ada.claiming(cluster.claims("bob"));
    let other = ada.claiming(Claims { project: "other".parse().unwrap(), ..cluster.claims("ada") });
    other.create_room("lab").await.unwrap();
    (cluster, [ada, bob, other])
}

/// Opens things until one is refused for lack of memory, and returns those that were opened.
async fn open_all<T>(expected: ErrorReason, open: impl AsyncFn(usize) -> Result<T, Status>) -> Vec<T> {
    let mut opened = Vec::new();
    while opened.len() < 300 {
        match open(opened.len()).await {
            Ok(one) => opened.push(one),
            Err(status) => {
                assert_eq!((reason(&status), &*metadata_of(&status)["field"]), (expected, "host.memory_mib"));
                return opened;
            }
        }
    }
    panic!("nothing was refused");
}

#[tokio::test]
async fn sessions_of_one_participant_leave_room_for_others_and_for_its_own_calls() {
    let (_cluster, [ada, bob, other]) = start().await;
    let sessions = open_all(ErrorReason::Overloaded, async |_| ada.begin("lab").await).await;
    assert_eq!(sessions.len(), 30);
    let _others = [bob.begin("lab").await.unwrap(), other.begin("lab").await.unwrap()];
    ada.send(items(JOBS, &["a"])).await.unwrap();
}

#[tokio::test]
async fn streams_of_one_participant_leave_room_for_others() {
    let (_cluster, [ada, bob, other]) = start().await;
    let watch = async |caller: &Caller| {
        let request = v1::WatchRoomRequest { name: LAB.into(), ..Default::default() };
        caller.rooms().watch_room(caller.request(request)).await
    };
    let streams = open_all(ErrorReason::Overloaded, async |_| watch(&ada).await).await;
    assert_eq!(streams.len(), 26);
    let _others = [watch(&bob).await.unwrap(), watch(&other).await.unwrap()];
}

#[tokio::test]
async fn participants_of_one_token_leave_room_for_others() {
    let (_cluster, [ada, bob, other]) = start().await;
    let attach = async |caller: &Caller, participant: String| {
        let attributes = [("note".to_owned(), "a".repeat(4_000))].into();
        let request =
            v1::AttachParticipantRequest { parent: LAB.into(), participant, attributes, ..Default::default() };
        caller.call(request).await
    };
    open_all(ErrorReason::ParticipantLimit, async |number| attach(&ada, format!("ada#{number}")).await).await;
    attach(&bob, String::new()).await.unwrap();
    attach(&other, String::new()).await.unwrap();
}

#[tokio::test]
async fn receives_and_toolkits_beyond_the_share_are_refused_and_the_session_goes_on() {
    let (_cluster, [ada, ..]) = start().await;
    let mut session = ada.begin("lab").await.unwrap();
    let toolkit = v1::Toolkit { name: "kit".into(), description: "a".repeat(300 << 10), ..Default::default() };
    let request = v1::RegisterToolkitRequest { parent: LAB.into(), toolkit: Some(toolkit) };
    session.ask(1, Asked::RegisterToolkit(request));
    assert_eq!(session.refused(1).await, ErrorReason::CallLimit);

    let minute = Duration::from_secs(60);
    (2..=250).for_each(|sequence| session.ask(sequence, receive(JOBS, minute, minute)));
    let first_refused = session.next().await.unwrap().reply_to;
    assert!((200..240).contains(&first_refused), "{first_refused}");
    for sequence in first_refused + 1..=250 {
        assert_eq!(session.refused(sequence).await, ErrorReason::Overloaded);
    }
    ada.send(items(JOBS, &["a"])).await.unwrap();
    assert!(session.next().await.unwrap().reply_to < first_refused, "a waiting receive gets the item");
}

fn wait_for_toolkit() -> v1::GetToolkitRequest {
    let wait = Some(duration_of_ms(60_000));
    v1::GetToolkitRequest { parent: LAB.into(), toolkit: "kit".into(), wait, ..Default::default() }
}

/// Eight answers with this toolkit fill the 160 KiB that a lone participant has for output.
fn register_toolkit() -> Asked {
    let toolkit = v1::Toolkit { name: "kit".into(), description: "a".repeat(20 << 10), ..Default::default() };
    Asked::RegisterToolkit(v1::RegisterToolkitRequest { parent: LAB.into(), toolkit: Some(toolkit) })
}

#[tokio::test]
async fn reads_that_end_together_are_refused_once_their_answers_fill_the_share() {
    let (cluster, [ada, bob, _]) = start().await;
    // Nearly all of each answer stays on the host, because the window is small and only the head is read.
    let endpoint = Endpoint::from_shared(format!("http://{}", cluster.address(0))).unwrap();
    let channel = endpoint.initial_stream_window_size(1 << 10).connect().await.unwrap();
    let read_head = async || -> Result<Streaming<v1::GetToolkitResponse>, Status> {
        let (mut grpc, path) = (Grpc::new(channel.clone()), v1::GetToolkitRequest::METHOD.path.parse().unwrap());
        grpc.ready().await.unwrap();
        Ok(grpc.server_streaming(ada.request(wait_for_toolkit()), path, MessageCodec::default()).await?.into_inner())
    };
    let mut reads: FuturesUnordered<_> = (0..30).map(|_| read_head()).collect();
    assert_eq!(reason(&reads.next().await.unwrap().unwrap_err()), ErrorReason::Overloaded, "all the others wait");

    let provider = bob.begin("lab").await.unwrap();
    provider.ask(1, register_toolkit());
    let reads: Vec<_> = reads.collect().await;

    let answers = reads.iter().flatten().count();
    assert!((1..=8).contains(&answers), "{answers}");
    assert!(
        reads.iter().filter_map(|read| read.as_ref().err()).all(|status| reason(status) == ErrorReason::Overloaded)
    );
    bob.call(wait_for_toolkit()).await.unwrap();
}

#[tokio::test]
async fn reads_that_end_together_in_a_session_are_refused_and_the_session_goes_on() {
    let (_cluster, [ada, bob, _]) = start().await;
    ada.send(items(JOBS, &["a"])).await.unwrap();
    let mut session = ada.begin("lab").await.unwrap();
    (1..=12).for_each(|sequence| session.ask(sequence, Asked::GetToolkit(wait_for_toolkit())));
    session.settle(13, JOBS).await;

    let provider = bob.begin("lab").await.unwrap();
    provider.ask(1, register_toolkit());
    let mut refusals = Vec::new();
    for _ in 1..=12 {
        if let Some(Body::Status(status)) = session.next().await.unwrap().body {
            refusals.extend(reason_of_frame(&status));
        }
    }

    assert_eq!(refusals, [ErrorReason::Overloaded; 12 - 8]);
    session.ask(14, Asked::GetToolkit(wait_for_toolkit()));
    assert!(matches!(session.reply(14).await, Body::GetToolkit(_)));
}
