//! Tests ListRooms pages that span several shards.

use std::collections::BTreeMap;

use conclave_gateway::GatewayOptions;
use conclave_proto::v1::room_service_client::RoomServiceClient;
use conclave_proto::v1::{ListRoomsRequest, ListRoomsResponse, Room};
use tonic::Status;

use crate::await_with_timeout;
use crate::front::{Front, request_with_valid_token};
use crate::scripted::ScriptedHost;

#[tokio::test]
async fn list_rooms_returns_two_pages_if_two_shards_together_exceed_the_message_size() {
    const MORE_THAN_HALF: usize = 3 << 20;
    let mut host = ScriptedHost::start().await;
    let front = Front::start(vec![host.address.clone()], GatewayOptions::default()).await;
    let rooms = RoomServiceClient::new(front.channel().await);
    // Each pair holds the page token that the client sends, and the page tokens that the gateway must then send to the
    // shards, in order.
    for (page_token, asked) in [("", &["", "1"][..]), ("1", &["1", "2"][..])] {
        let mut rooms = rooms.clone();
        let request = ListRoomsRequest { page_token: page_token.to_owned(), ..Default::default() };
        let listing = tokio::spawn(async move { rooms.list_rooms(request_with_valid_token(request)).await });
        for shard in asked {
            let mut call = host.call().await;
            assert_eq!(call.read::<ListRoomsRequest>().await.page_token, *shard);
            let annotations = BTreeMap::from([("text".to_owned(), "x".repeat(MORE_THAN_HALF))]);
            let room = Room { name: format!("rooms/{shard}"), annotations, ..Default::default() };
            let next = shard.parse().map_or(1, |shard: u16| shard + 1);
            call.send(&ListRoomsResponse {
                rooms: vec![room],
                next_page_token: next.to_string(),
                ..Default::default()
            })
            .await;
            call.end(Status::ok("")).await;
        }
        let page = await_with_timeout(listing).await.unwrap().unwrap().into_inner();
        let names: Vec<_> = page.rooms.into_iter().map(|room| room.name).collect();
        assert_eq!((names, page.next_page_token.as_str()), (vec![format!("rooms/{page_token}")], asked[1]));
    }
}

#[tokio::test]
async fn list_rooms_asks_shards_concurrently_and_passes_the_filter_on() {
    let mut host = ScriptedHost::start().await;
    let front = Front::start(vec![host.address.clone()], GatewayOptions::default()).await;
    let mut rooms = RoomServiceClient::new(front.channel().await);
    let request = ListRoomsRequest { name_contains: "team-".to_owned(), ..Default::default() };
    let listing = tokio::spawn(async move { rooms.list_rooms(request_with_valid_token(request)).await });
    for at_once in [1, 3] {
        let mut calls = Vec::new();
        for _ in 0..at_once {
            calls.push(host.call().await);
        }
        for mut call in calls.into_iter().rev() {
            let request = call.read::<ListRoomsRequest>().await;
            assert_eq!(request.name_contains, "team-");
            let shard: u16 = request.page_token.parse().unwrap_or(0);
            let rooms = ["team"].map(|name| Room { name: format!("rooms/{name}-{shard}"), ..Default::default() });
            let next_page_token = if shard < 3 { (shard + 1).to_string() } else { String::new() };
            call.send(&ListRoomsResponse { rooms: rooms.into(), next_page_token, ..Default::default() }).await;
            call.end(Status::ok("")).await;
        }
    }
    let page = await_with_timeout(listing).await.unwrap().unwrap().into_inner();
    let names: Vec<_> = page.rooms.into_iter().map(|room| room.name).collect();
    assert_eq!(names, ["rooms/team-0", "rooms/team-1", "rooms/team-2", "rooms/team-3"]);
    assert_eq!(page.next_page_token, "");
}
