//! Tests that a token for a group of rooms lists, follows and deletes these rooms and no others.

use std::time::Duration;

use anyhow::{Context, Result};
use conclave_client::{Client, ClientError};
use conclave_proto::v1::{
    CreateRoomRequest, DeleteRoomsRequest, ErrorReason, ListRoomsRequest, PutEntryRequest, Room, RoomOrder,
    WatchRoomsRequest, WatchRoomsResponse,
};
use futures::{StreamExt, TryStreamExt, stream};
use serde_json::{Value, json};
use tokio::time::timeout;
use tonic::Streaming;

use crate::{MINUTE, PROJECT, TestCluster, run_for};

const SECOND: Duration = Duration::from_secs(1);
const ORDERS: [RoomOrder; 4] = [RoomOrder::Unspecified, RoomOrder::Name, RoomOrder::Activity, RoomOrder::Id];

impl TestCluster {
    fn user(&self, rooms: &str, scopes: &[&str]) -> Result<Client> {
        self.gateways.last().context("a gateway")?.client(&self.scoped_token("ada", rooms, scopes)?)
    }

    /// Creates rooms at once.
    async fn add_rooms(&self, names: impl IntoIterator<Item = String>) -> Result<()> {
        let owner = &self.owner(PROJECT)?;
        let create = |name| owner.call(CreateRoomRequest { name: format!("rooms/{name}"), ..Default::default() });
        Ok(stream::iter(names).map(create).buffer_unordered(128).try_for_each(async |_| Ok(())).await?)
    }

    /// Creates a room later than all before it.
    async fn add_annotated(&self, name: &str, annotations: Value) -> Result<()> {
        run_for(SECOND).await;
        self.must(&format!("POST rooms/{name}"), json!({"annotations": annotations})).await.map(drop)
    }

    async fn write_in(&self, room: &str) -> Result<()> {
        let put = PutEntryRequest { name: format!("rooms/{room}/state/a"), ..Default::default() };
        Ok(self.owner(PROJECT)?.call(put).await.map(drop)?)
    }
}

fn by(order: RoomOrder) -> ListRoomsRequest {
    ListRoomsRequest { order: order.into(), ..Default::default() }
}

fn names(rooms: &[Room]) -> String {
    rooms.iter().map(|room| room.name.trim_start_matches("rooms/")).collect::<Vec<_>>().join(" ")
}

async fn list(client: &Client, request: ListRoomsRequest) -> Result<String, ClientError> {
    Ok(names(&client.list_all(request, |page| page.rooms).await?))
}

/// Waits for an answer, but not until an idle stream repeats itself.
async fn next(watch: &mut Streaming<WatchRoomsResponse>) -> Result<String> {
    Ok(names(&timeout(2 * SECOND, watch.message()).await??.context("the end of the stream")?.rooms))
}

#[tokio::test]
async fn group_token_lists_its_rooms_in_each_order_with_any_page_size() -> Result<()> {
    let cluster = TestCluster::start().await?;
    for (name, id, is_pinned) in [("ada-c", "1", true), ("ada-a", "10", false), ("ada-d", "1 a", true)] {
        cluster.add_annotated(name, json!({"id": id, "pinned": is_pinned.to_string()})).await?;
    }
    for name in ["ada-b", "ada", "adam-a", "bob-a"] {
        cluster.add_annotated(name, json!({})).await?;
    }
    cluster.write_in("ada-c").await?;
    let ada = cluster.user("ada-*", &["rooms.list"])?;
    let expected =
        ["ada-a ada-b ada-c ada-d", "ada-a ada-b ada-c ada-d", "ada-c ada-b ada-d ada-a", "ada-c ada-d ada-a ada-b"];
    for (order, expected) in ORDERS.into_iter().zip(expected) {
        for page_size in 0..=4 {
            let request = ListRoomsRequest { page_size, ..by(order) };
            assert_eq!(list(&ada, request.clone()).await?, expected, "{order:?}, {page_size}");
            let pinned = ListRoomsRequest { annotations: vec!["pinned=true".into()], with_summary: true, ..request };
            assert_eq!(list(&ada, pinned).await?, "ada-c ada-d", "{order:?}, {page_size}");
        }
    }
    let latest = ada.call(by(RoomOrder::Activity)).await?.rooms.remove(0);
    assert_eq!(latest.activity_time.map(|time| time.seconds), Some(cluster.now().0 as i64 / 1_000));
    assert_eq!(list(&cluster.owner(PROJECT)?, by(RoomOrder::Name)).await?, "ada ada-a ada-b ada-c ada-d adam-a bob-a");
    Ok(())
}

#[tokio::test]
async fn token_sees_no_room_that_it_does_not_cover() -> Result<()> {
    let cluster = TestCluster::start().await?;
    cluster.add_rooms(["ada-a", "ada-b", "ada-c", "bob-a", "bob-b"].map(String::from)).await?;
    let other_project = cluster.add_project("other").await?;
    other_project.call(CreateRoomRequest { name: "rooms/ada-z".into(), ..Default::default() }).await?;
    let ada = cluster.user("ada-*", &["admin"])?;
    for order in ORDERS {
        for (prefix, expected) in [("a", "ada-b"), ("ada-b", "ada-b"), ("b", ""), ("bob-", ""), ("_system", "")] {
            let request = ListRoomsRequest { name_prefix: prefix.into(), name_contains: "b".into(), ..by(order) };
            assert_eq!(list(&ada, request).await?, expected, "{order:?}, {prefix}");
        }
        assert_eq!(list(&cluster.user("cy-*", &["admin"])?, by(order)).await?, "");
        for refused in [cluster.user("ada-a", &["admin"])?, cluster.user("ada-*", &["rooms.read", "rooms.write"])?] {
            assert_eq!(refused.call(by(order)).await.unwrap_err().reason, Some(ErrorReason::ScopeMissing));
            let watch = ClientError::from(refused.stream(WatchRoomsRequest::default()).await.unwrap_err());
            assert_eq!(watch.reason, Some(ErrorReason::ScopeMissing));
        }
    }
    let system = ListRoomsRequest { name_prefix: "_".into(), ..by(RoomOrder::Name) };
    assert_eq!(list(&cluster.owner(PROJECT)?, system).await?, "");

    // Another user's page token only moves the start.
    let first = ListRoomsRequest { page_size: 1, ..by(RoomOrder::Name) };
    let page_token = ada.call(first.clone()).await?.next_page_token;
    let bob = cluster.user("bob-*", &["rooms.list"])?;
    assert_eq!(list(&bob, ListRoomsRequest { page_token: page_token.clone(), ..first.clone() }).await?, "bob-a bob-b");
    let reordered = ada.call(ListRoomsRequest { page_token, ..by(RoomOrder::Activity) }).await.unwrap_err();
    assert_eq!(reordered.metadata["field"], "page_token");
    let unknown = ada.call(ListRoomsRequest { order: 9, ..Default::default() }).await.unwrap_err();
    assert_eq!(unknown.metadata["field"], "order");

    cluster.must("POST projects/default/rooms:revoke", json!({"participant": "ada", "room": "ada-a"})).await?;
    run_for(SECOND).await;
    let page = ada.call(first.clone()).await?;
    assert_eq!((names(&page.rooms).as_str(), page.next_page_token.contains("ada-a")), ("ada-b", false));
    assert_eq!(list(&cluster.user("*", &["rooms.list"])?, Default::default()).await?, "ada-b ada-c bob-a bob-b");
    Ok(())
}

#[tokio::test]
async fn listing_fifty_rooms_reads_as_much_beside_very_many_others_as_beside_a_hundred() -> Result<()> {
    let mut cluster = TestCluster::start().await?;
    cluster.workers.clear();
    cluster.add_rooms((0..50).map(|number| format!("m-ada-{number}"))).await?;
    let ada = cluster.user("m-ada-*", &["rooms.list"])?;
    let (mut others, mut costs) = (0, Vec::new());
    for goal in [100, if std::env::var_os("CONCLAVE_FULL").is_some() { 100_000 } else { 2_200 }] {
        cluster.add_rooms((others..goal).map(|number| format!("{}-{number}", ["a", "m-ad", "z"][number % 3]))).await?;
        others = goal;
        // The first listing of a leader's term builds the index. The gateway's meter reads too, but not each time.
        let mut least = [u64::MAX; ORDERS.len()];
        for (index, order) in [ORDERS; 3].as_flattened().iter().enumerate() {
            let before = cluster.reads();
            assert_eq!(ada.call(by(*order)).await?.rooms.len(), 50);
            least[index % ORDERS.len()] = least[index % ORDERS.len()].min(cluster.reads() - before);
        }
        eprintln!("reads beside {others} rooms, by {ORDERS:?}: {least:?}");
        costs.push(least);
    }
    assert!(costs[0] == costs[1] && costs[0].iter().all(|reads| (50..=1_000).contains(reads)), "{costs:?}");

    // A filter that rejects more rooms than a page examines, and more rooms than a watcher registers for.
    cluster.add_annotated("zz", json!({"pinned": ""})).await?;
    let (owner, annotations) = (cluster.owner(PROJECT)?, vec!["pinned".to_owned()]);
    let pinned = ListRoomsRequest { annotations: annotations.clone(), ..by(RoomOrder::Name) };
    assert_eq!(names(&owner.call(pinned.clone()).await?.rooms), "");
    assert_eq!(list(&owner, pinned).await?, "zz");
    let request = WatchRoomsRequest { annotations, ..Default::default() };
    let mut watch = owner.stream(request).await?;
    assert_eq!(next(&mut watch).await?, "zz");
    run_for(2 * SECOND).await;
    cluster.must("PATCH rooms/z-2", json!({"annotations": {"pinned": ""}})).await?;
    assert_eq!(next(&mut watch).await?, "z-2 zz");
    Ok(())
}

#[tokio::test]
async fn watch_at_another_gateway_shows_each_change_and_reads_nothing_for_other_rooms() -> Result<()> {
    let mut cluster = TestCluster::start().await?;
    cluster.workers.clear();
    cluster.add_gateway().await?;
    let ada = cluster.user("ada-*", &["rooms.list"])?;
    let request = WatchRoomsRequest { order: RoomOrder::Activity.into(), page_size: 2, ..Default::default() };
    let mut watch = ada.stream(request).await?;
    assert_eq!(next(&mut watch).await?, "");
    for (name, expected) in [("ada-a", "ada-a"), ("ada-b", "ada-b ada-a"), ("ada-c", "ada-c ada-b")] {
        cluster.add_annotated(name, json!({})).await?;
        assert_eq!(next(&mut watch).await?, expected);
    }
    run_for(2 * SECOND).await;
    cluster.write_in("ada-a").await?;
    assert_eq!(next(&mut watch).await?, "ada-a ada-c");
    cluster.must("DELETE rooms/ada-c", Value::Null).await?;
    assert_eq!(next(&mut watch).await?, "ada-a ada-b");

    cluster.add_annotated("bob-a", json!({})).await?;
    cluster.write_in("bob-a").await?;
    assert!(next(&mut watch).await.is_err(), "another user's rooms have caused an answer");
    let reads_of_write = async |room| {
        let mut least = u64::MAX;
        for _ in 0..3 {
            let before = cluster.reads();
            cluster.write_in(room).await?;
            run_for(SECOND).await;
            least = least.min(cluster.reads() - before);
        }
        anyhow::Ok(least)
    };
    let beside_watch = reads_of_write("bob-a").await?;
    let repeated = timeout(MINUTE, watch.message()).await??.context("an idle stream's answer")?;
    assert_eq!(names(&repeated.rooms), "ada-a ada-b");
    cluster.must("POST projects/default/participants:revoke", json!({"participant": "ada"})).await?;
    assert_eq!(ClientError::from(watch.message().await.unwrap_err()).reason, Some(ErrorReason::TokenRevoked));
    assert_eq!(reads_of_write("bob-a").await?, beside_watch);
    Ok(())
}

#[tokio::test]
async fn one_call_deletes_a_group_except_its_locked_rooms_and_can_be_repeated() -> Result<()> {
    let cluster = TestCluster::start().await?;
    cluster.add_rooms((0..150).map(|number| format!("ada-{number}")).chain(["ada", "bob-1"].map(String::from))).await?;
    cluster.must("POST rooms/ada-7:lock", json!({})).await?;
    let delete = |prefix: &str| DeleteRoomsRequest { name_prefix: prefix.into(), ..Default::default() };
    let both = ["rooms.list", "rooms.write"];
    for (rooms, scopes, prefix, reason) in [
        ("ada-*", &both[..1], "ada-", ErrorReason::ScopeMissing),
        ("ada-*", &both[1..], "ada-", ErrorReason::ScopeMissing),
        ("ada-*", &both, "ada", ErrorReason::ScopeMissing),
        ("ada-*", &both, "bob-", ErrorReason::ScopeMissing),
        ("ada-1", &both, "ada-1", ErrorReason::ScopeMissing),
        ("*", &both, "", ErrorReason::FieldInvalid),
        ("*", &both, "Org:42/", ErrorReason::FieldInvalid),
        ("*", &both, "_system-runs", ErrorReason::FieldInvalid),
    ] {
        let error = cluster.user(rooms, scopes)?.call(delete(prefix)).await.unwrap_err();
        assert_eq!(error.reason, Some(reason), "{rooms}, {scopes:?}, {prefix}");
    }
    let ada = cluster.user("ada-*", &both)?;
    for count in [149, 0] {
        let done = ada.call(delete("ada-")).await?;
        assert_eq!((done.deleted_count, done.deleted.len() as u64), (count, count));
        assert_eq!((done.locked_count, done.locked), (1, vec!["rooms/ada-7".to_owned()]));
    }
    assert_eq!(list(&cluster.owner(PROJECT)?, by(RoomOrder::Name)).await?, "ada ada-7 bob-1");
    Ok(())
}
