//! Tests listing and deleting rooms, and the effect of a deletion on sessions and data.

use std::collections::BTreeMap;
use std::time::Duration;

use conclave_proto::v1::{CreateRoomRequest, ErrorReason, ListRoomsRequest};
use conclave_types::limits::{MAX_LABEL_VALUE_BYTES, MAX_LABELS, MAX_PAGE_SIZE};

use crate::calls::{items, receive, refusal, send};
use crate::cluster::{Cluster, ONE_HOST};

const JOBS: &str = "rooms/lab/queues/jobs";

#[tokio::test]
async fn deleting_a_room_ends_its_streams_and_frees_its_name() {
    let cluster = Cluster::start(ONE_HOST).await;
    let ada = cluster.caller_at_leader("lab", "ada").await;
    let old = ada.create_room("lab").await.unwrap().room.unwrap();
    assert_eq!(refusal(ada.create_room("lab").await), ErrorReason::RoomExists);
    ada.send(items(JOBS, &["of the old room"])).await.unwrap();
    let mut idle = ada.begin("lab").await.unwrap();
    let mut busy = ada.begin("lab").await.unwrap();
    busy.ask(1, receive("rooms/lab/queues/other", Duration::from_secs(60), Duration::from_secs(30)));
    busy.settle(2, JOBS).await;

    ada.delete_room("lab").await.unwrap();
    assert_eq!(idle.end().await, ErrorReason::RoomNotFound);
    assert_eq!(busy.end().await, ErrorReason::RoomNotFound);
    assert_eq!(refusal(ada.get_room("lab").await), ErrorReason::RoomNotFound);
    assert_eq!(refusal(ada.begin("lab").await), ErrorReason::RoomNotFound);

    let new = ada.create_room("lab").await.unwrap().room.unwrap();
    assert_ne!(new.uid, old.uid);
    assert_eq!(refusal(ada.queue(JOBS).await), ErrorReason::QueueNotFound);
    assert_eq!(refusal(ada.resume("lab", idle.token(), 0).await), ErrorReason::ResumeTokenInvalid);
    let mut session = ada.begin("lab").await.unwrap();
    session.ask(1, send(JOBS, "of the new room"));
    session.sent(1).await;
    assert_eq!(ada.queue(JOBS).await.unwrap().totals.unwrap().sent, 1);
}

#[tokio::test]
async fn deleting_a_room_does_not_affect_other_rooms() {
    let cluster = Cluster::start(ONE_HOST).await;
    let ada = cluster.caller_at_leader("lab", "ada").await;
    ada.create_room("lab").await.unwrap();
    let office = cluster.caller_at_leader("office", "ada").await;
    office.create_room("office").await.unwrap();
    let mut session = office.begin("office").await.unwrap();
    ada.delete_room("lab").await.unwrap();
    session.ask(1, send("rooms/office/queues/jobs", "goes on"));
    session.sent(1).await;
}

#[tokio::test]
async fn pages_of_rooms_with_the_largest_labels_stay_below_4_mib() {
    const ROOMS: usize = 20;
    let cluster = Cluster::start(ONE_HOST).await;
    let labels: BTreeMap<_, _> =
        (0..MAX_LABELS).map(|number| (number.to_string(), "x".repeat(MAX_LABEL_VALUE_BYTES))).collect();
    for number in 0..ROOMS {
        let room = format!("room-{number}");
        let leader = cluster.caller_at_leader(&room, "ada").await;
        let request = CreateRoomRequest {
            name: format!("rooms/{room}"),
            metadata: labels.clone(),
            annotations: labels.clone(),
            ..Default::default()
        };
        leader.rooms().create_room(leader.request(request)).await.unwrap();
    }
    let ada = cluster.caller_at_leader("room-0", "ada").await;
    let mut listed = 0;
    let mut page_token = String::new();
    loop {
        let request = ListRoomsRequest { page_size: MAX_PAGE_SIZE, page_token, ..Default::default() };
        // The test client accepts at most 4 MiB per message, the default of gRPC, so this call fails if a page is
        // larger.
        let page = ada.rooms().list_rooms(ada.request(request)).await.unwrap().into_inner();
        listed += page.rooms.len();
        page_token = page.next_page_token;
        if page_token.is_empty() {
            break;
        }
    }
    assert_eq!(listed, ROOMS);
}

#[tokio::test]
async fn etag_of_a_deleted_room_does_not_match_a_new_room_of_the_same_name() {
    let cluster = Cluster::start(ONE_HOST).await;
    let ada = cluster.caller_at_leader("lab", "ada").await;
    let old = ada.create_room("lab").await.unwrap().room.unwrap();
    ada.delete_room("lab").await.unwrap();
    let new = ada.create_room("lab").await.unwrap().room.unwrap();
    assert_eq!(refusal(ada.delete_room_if_etag_matches("lab", &old.etag).await), ErrorReason::EtagMismatch);
    ada.delete_room_if_etag_matches("lab", &new.etag).await.unwrap();
}

#[tokio::test]
async fn hosts_filter_rooms_by_name_and_annotations() {
    let cluster = Cluster::start(ONE_HOST).await;
    for (room, key, value) in [("team-a", "kind", "chat"), ("team-b", "kind", ""), ("my-team", "a=b", "c")] {
        let annotations = BTreeMap::from([(key.to_owned(), value.to_owned())]);
        let request = CreateRoomRequest { name: format!("rooms/{room}"), annotations, ..Default::default() };
        cluster.caller_at_leader(room, "ada").await.call(request).await.unwrap();
    }
    let ada = cluster.caller_at_leader("team-a", "ada").await;
    for (prefix, part, annotations, expected) in [
        ("team", "", "", "team-a team-b"),
        ("", "team", "", "my-team team-a team-b"),
        ("", "room", "", ""),
        ("", "", "kind", "team-a team-b"),
        ("", "", "kind=", "team-b"),
        ("", "", "a=b=c", "my-team"),
        ("team", "-", "kind kind=chat", "team-a"),
        ("", "", "kind a=b", ""),
    ] {
        let mut request = ListRoomsRequest {
            name_prefix: prefix.into(),
            name_contains: part.into(),
            annotations: annotations.split_whitespace().map(String::from).collect(),
            page_size: 1,
            ..Default::default()
        };
        let mut names = Vec::new();
        loop {
            let page = ada.call(request.clone()).await.unwrap();
            names.extend(page.rooms.iter().map(|room| room.name.replace("rooms/", "")));
            request.page_token = page.next_page_token;
            if request.page_token.is_empty() {
                break;
            }
        }
        names.sort();
        assert_eq!(names.join(" "), expected, "{request:?}");
    }
}
