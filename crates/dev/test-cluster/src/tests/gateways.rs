use anyhow::Result;
use conclave_auth::{AccessibleRooms, NewTokenContents, Rights, Role};
use conclave_proto::v1::{ErrorReason, GetEntryRequest, GetRoomRequest, PutEntryRequest};
use http::{Request, Response};
use serde_json::{Value, json};

use crate::{HOUR, MINUTE, PROJECT, TestCluster, WebServer, advance, in_real_time, run_for};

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

/// Makes a request of an edge as the owner, and returns the status and the body.
async fn ask_edge(cluster: &TestCluster, method: &str, path: &str, body: Value) -> Result<(u16, Value)> {
    let request = Request::builder().method(method).uri(path).header("content-type", "application/json");
    let request = request.header("authorization", format!("Bearer {}", cluster.owner_token(PROJECT)?));
    let body = if body.is_null() { String::new() } else { body.to_string() };
    let response = cluster.gateways[0].http(request.body(body)?).await?;
    Ok((response.status().as_u16(), serde_json::from_slice(response.body())?))
}

#[tokio::test]
async fn parc_wait_sees_a_short_lived_value_beyond_the_mirror() -> Result<()> {
    let cluster = TestCluster::with_settings(&[("CONCLAVE_GATEWAY_MIRROR_MIB", "1")]).await?;
    assert_eq!(ask_edge(&cluster, "POST", "/parc/rooms", json!({"id": "lab"})).await?.0, 201);
    for key in 0..6 {
        let params = json!({"params": {"key": key, "value": {"text": "x".repeat(220_000), "light": "red"}}});
        assert_eq!(ask_edge(&cluster, "POST", "/parc/rooms/lab/actions/_set_state/invoke", params).await?.0, 200);
    }
    let (owner, name) = (cluster.owner(PROJECT)?, "rooms/lab/state/parc/data/state/_shared/5");
    let red = owner.call(GetEntryRequest { name: name.into(), ..Default::default() }).await?.entry.unwrap().value;
    let show = async |light: &str, delay| {
        run_for(delay).await;
        let value = String::from_utf8_lossy(&red).replace(r#""red""#, &format!("{light:?}")).into();
        owner.call(PutEntryRequest { name: name.into(), value, ..Default::default() }).await
    };
    // Both writes become durable at once.
    let blink = async {
        run_for(MINUTE / 60).await;
        let mut writes =
            std::pin::pin!(async { tokio::try_join!(show("green", MINUTE / 6_000), show("off", MINUTE / 3_000)) });
        let _ = cluster.with_paused_disk(tokio::time::timeout(MINUTE / 600, &mut writes)).await;
        writes.await
    };
    let path = "/parc/rooms/lab/wait?condition=state._shared%5B'5'%5D.light=='green'&include=state._shared";
    let (woken, written) = tokio::join!(ask_edge(&cluster, "GET", path, Value::Null), blink);
    written?;
    let woken = woken?.1;
    assert_eq!((&woken["triggered"], &woken["state"]["5"]["light"]), (&json!(true), &json!("green")));
    Ok(())
}

#[tokio::test]
async fn model_request_may_load_only_what_the_proxy_has_returned_to_its_project() -> Result<()> {
    let provider = WebServer::start().await?;
    let cluster = TestCluster::with_settings(&[("CONCLAVE_GATEWAY_OPENAI_URL", &provider.url)]).await?;
    let ask = async |mut request: Value| {
        request["model"] = json!("small");
        anyhow::Ok(ask_edge(&cluster, "POST", "/models/openai/v1/responses", request).await?.0)
    };
    for request in [json!({"previous_response_id": "resp_1"}), json!({"tools": [{"vector_store_ids": ["vs_1"]}]})] {
        assert_eq!(ask(request).await?, 403);
    }
    for request in [json!({"input": [{"role": "user", "id": "mine"}]}), json!({"previous_response_id": "resp_1"})] {
        let answer = Response::builder().header("content-type", "application/json");
        let answer = answer.body(r#"{"object": "response", "id": "resp_1"}"#)?;
        assert_eq!(in_real_time(async { tokio::try_join!(ask(request), provider.answer(answer)) }).await?.0, 200);
    }
    Ok(())
}
