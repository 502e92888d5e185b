use anyhow::Result;
use conclave_auth::{AccessibleRooms, NewTokenContents, Rights, Role};
use conclave_proto::v1::{ErrorReason, GetRoomRequest};
use http::Request;
use serde_json::Value;

use crate::{HOUR, MINUTE, PROJECT, TestCluster, advance};

fn get_lab() -> GetRoomRequest {
    GetRoomRequest { name: "rooms/lab".into(), ..Default::default() }
}

#[tokio::test]
async fn second_gateway_serves_a_room_over_http_to_its_project_only() -> Result<()> {
    let mut cluster = TestCluster::start().await?;
    cluster.add_room("lab").await?;
    cluster.add_gateway().await?;
    cluster.gateways.remove(0).stop().await?;

    let bearer = format!("Bearer {}", cluster.owner_token(PROJECT)?);
    let request = Request::get("/v1/rooms/lab").header("authorization", bearer).body("")?;
    let answer: Value = serde_json::from_slice(cluster.gateways[0].http(request).await?.body())?;
    assert_eq!(answer["room"]["name"], "rooms/lab", "{answer}");
    let stranger = cluster.add_project("other").await?;
    assert_eq!(stranger.call(get_lab()).await.unwrap_err().reason, Some(ErrorReason::RoomNotFound));
    Ok(())
}

#[tokio::test]
async fn token_ends_when_the_clock_passes_its_expiry() -> Result<()> {
    let cluster = TestCluster::start().await?;
    cluster.add_room("lab").await?;
    let contents = NewTokenContents {
        participant: "ann".parse()?,
        role: Role::User,
        rooms: AccessibleRooms::All,
        rights: Rights::owner(),
        lifetime: HOUR,
    };
    let ann = cluster.gateways[0].client(&cluster.token(PROJECT, &contents)?)?;
    advance(59 * MINUTE).await;
    ann.call(get_lab()).await?;
    advance(3 * MINUTE).await;
    assert_eq!(ann.call(get_lab()).await.unwrap_err().reason, Some(ErrorReason::TokenExpired));
    Ok(())
}
