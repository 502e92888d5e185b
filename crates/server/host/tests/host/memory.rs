//! Tests that a participant who uses up its share of a host's memory leaves room for others.

use std::time::Duration;

use conclave_auth::Claims;
use conclave_proto::status::metadata_of;
use conclave_proto::v1::client_frame::Body as Asked;
use conclave_proto::v1::{self, ErrorReason};
use tonic::Status;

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
