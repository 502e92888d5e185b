//! Tests the calls that read all shards, while the odd shards have no leader.

use std::time::Duration;

use conclave_client::Client;
use conclave_gateway::GatewayOptions;
use conclave_proto::internal::v1::{ListLedRoomsRequest, ListLedRoomsResponse, PositionedRoom, SurveyPoolResponse};
use conclave_proto::status::ApiError;
use conclave_proto::v1::{GetPoolRequest, GetPoolResponse, ListRoomsRequest, ListRoomsResponse, PoolBacklog, Room};
use tonic::Status;

use crate::await_with_timeout;
use crate::front::{Front, token};
use crate::scripted::{Call, ScriptedHost};

async fn start() -> (ScriptedHost, Front, Client) {
    let host = ScriptedHost::start().await;
    let front = Front::start(vec![host.address.clone()], GatewayOptions::default()).await;
    front.announce_only([0, 2], 0, 1);
    front.raise_feature_level().await;
    tokio::time::pause();
    tokio::time::advance(Duration::from_secs(5)).await;
    tokio::time::resume();
    let client = Client::connect(&front.address, &token()).await.unwrap();
    (host, front, client)
}

/// Answers with one room, and returns the shard that was asked.
async fn list_one_room(mut call: Call) -> u16 {
    let shard = call.read::<ListRoomsRequest>().await.page_token.parse::<u16>().unwrap_or(0);
    let rooms = vec![Room { name: format!("rooms/{shard}"), ..Default::default() }];
    let next_page_token = if shard < 3 { (shard + 1).to_string() } else { String::new() };
    call.send(&ListRoomsResponse { rooms, next_page_token, ..Default::default() }).await;
    call.end(Status::ok("")).await;
    shard
}

async fn count_one_item(mut call: Call, shards: &[u32]) {
    let pool = GetPoolResponse::of_room(PoolBacklog { ready_count: 1, ..Default::default() });
    call.send(&SurveyPoolResponse { shards: shards.into(), pool: Some(pool) }).await;
    call.end(Status::ok("")).await;
}

#[tokio::test]
async fn partial_listing_names_each_skipped_shard_once_and_does_not_ask_it() {
    let (mut host, _front, client) = start().await;
    for page_size in [1, 100] {
        let listing = async {
            let mut request = ListRoomsRequest { page_size, return_partial_success: true, ..Default::default() };
            let (mut rooms, mut unreachable) = (Vec::new(), Vec::new());
            loop {
                let page = client.call(request.clone()).await.unwrap();
                rooms.extend(page.rooms.into_iter().map(|room| room.name));
                unreachable.extend(page.unreachable);
                request.page_token = page.next_page_token;
                if request.page_token.is_empty() {
                    return [rooms, unreachable];
                }
            }
        };
        let answering = async { [list_one_room(host.call().await).await, list_one_room(host.call().await).await] };
        let (listed, asked) = tokio::join!(await_with_timeout(listing), answering);
        assert_eq!(listed, [["rooms/0", "rooms/2"], ["shards/1", "shards/3"]]);
        assert_eq!(asked, [0, 2]);
    }
}

#[tokio::test]
async fn listing_by_prefix_asks_again_for_missing_shards_and_counts_none_twice() {
    let (mut host, _front, client) = start().await;
    let request = ListRoomsRequest { name_prefix: "a".into(), return_partial_success: true, ..Default::default() };
    let answering = async {
        let answers: [(&[u32], &[u32], _); 3] =
            [(&[0, 1, 2, 3], &[2], "az"), (&[0, 1, 3], &[0, 2], "az"), (&[0, 1, 3], &[0], "aa")];
        for (asked, listed, name) in answers {
            let mut call = host.call().await;
            assert_eq!(call.read::<ListLedRoomsRequest>().await.shards, asked);
            let room = Some(Room { name: name.into(), ..Default::default() });
            let rooms = vec![PositionedRoom { position: name.into(), room }];
            call.send(&ListLedRoomsResponse { shards: listed.into(), rooms, reached: String::new() }).await;
            call.end(Status::ok("")).await;
        }
    };
    let page = tokio::join!(await_with_timeout(client.call(request)), answering).0.unwrap();
    assert_eq!(page.rooms.into_iter().map(|room| room.name).collect::<Vec<_>>(), ["aa", "az"]);
    assert_eq!(page.unreachable, ["shards/1", "shards/3"]);
}

#[tokio::test]
async fn listing_that_accepts_no_partial_answer_waits_for_the_shard() {
    let (mut host, _front, client) = start().await;
    let request = ListRoomsRequest { page_size: 1, page_token: "1".into(), ..Default::default() };
    let answering = async {
        host.call().await.end(ApiError::no_leader().into()).await;
        list_one_room(host.call().await).await
    };
    let (page, _) = tokio::join!(await_with_timeout(client.call(request)), answering);
    let page = page.unwrap();
    assert_eq!((page.rooms[0].name.as_str(), page.unreachable.len()), ("rooms/1", 0));
}

#[tokio::test]
async fn pool_lacks_only_shards_that_are_down_and_only_if_the_caller_accepts_that() {
    let (mut host, _front, client) = start().await;
    for (return_partial_success, answers, unreachable) in [
        (true, [&[0][..], &[0, 2][..]], &["shards/1", "shards/3"][..]),
        (false, [&[0, 2][..], &[0, 1, 2, 3][..]], &[][..]),
    ] {
        let request = GetPoolRequest { name: "pools/q".into(), return_partial_success, ..Default::default() };
        let answering = async {
            for shards in answers {
                count_one_item(host.call().await, shards).await;
            }
        };
        let (pool, ()) = tokio::join!(await_with_timeout(client.call(request)), answering);
        let pool = pool.unwrap();
        assert_eq!(pool.unreachable, unreachable);
        assert_eq!(pool.total.unwrap().ready_count, 1);
    }
}
