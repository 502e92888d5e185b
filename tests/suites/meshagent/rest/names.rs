//! Checks that a name leads to one room, and that a token opens only the room that has its name now.

use anyhow::Result;
use conclave_proto::v1::GetRoomRequest;
use conclave_tests::web::Web;
use serde_json::{Value, json};

use super::{Fixture, Socket, all_apis, column, refused, text};

pub async fn check(fixture: &Fixture, api: &Web) -> Result<()> {
    Box::pin(data_follows_a_renamed_room(fixture, api)).await?;
    Box::pin(similar_names_are_different_rooms(fixture, api)).await?;
    for round in 0..10 {
        Box::pin(race_for(api, &format!("race-{round}"))).await?;
    }
    Ok(())
}

async fn data_follows_a_renamed_room(fixture: &Fixture, api: &Web) -> Result<()> {
    let path = create(api, "draft").await?;
    let mut early = join(fixture, "draft", "draft").await?;
    refused(api, &format!("PUT {path}"), json!({"name": "lab"}), 409, "choose another").await?;
    for (old, new) in [("draft", "final"), ("final", "Final 2"), ("Final 2", "draft"), ("draft", "final")] {
        api.call("PUT", &path, &json!({"name": new, "annotations": {"from": old}})).await?;
        early.invoke("queues", "send", json!({"name": "q", "message": {"to": new}})).await?;
        let mut late = join(fixture, new, new).await?;
        assert_eq!(late.room["room_name"], new);
        assert_eq!(late.invoke("queues", "receive", json!({"name": "q"})).await?["json"]["to"], new);
        assert!(join(fixture, new, old).await.is_err(), "a token for {old} opens {new}");
        refused(api, &format!("GET /rooms/{}", old.replace(' ', "%20")), Value::Null, 404, "not found").await?;
    }
    assert!(join(fixture, "draft", "draft").await.is_err());
    for name in ["draft", "final"] {
        refused(api, "POST /rooms", json!({"name": name}), 409, "choose another").await?;
    }
    let native = fixture.client.call(GetRoomRequest { name: "rooms/draft".into(), ..Default::default() }).await?;
    assert_eq!(native.room.unwrap_or_default().annotations["meshagent.name"], "final");

    let dated = api.call("POST", "/rooms/final/connect", &json!({})).await?;
    api.call("PUT", &path, &json!({"enabled": false})).await?;
    refused(api, "POST /rooms/final/connect", json!({}), 423, "disabled").await?;
    assert!(join(fixture, "final", "final").await.is_err());

    api.call("DELETE", &path, &Value::Null).await?;
    for name in ["draft", "final", "Final 2"] {
        assert_ne!(create(api, name).await?, path);
    }
    let former = Box::pin(Socket::join(&fixture.cluster.address(), "final", &text(&dated["jwt"])?)).await;
    assert!(former.is_err(), "a token for the deleted room opens the next room of its name");
    refused(api, &format!("DELETE {path}"), Value::Null, 404, "not found").await
}

async fn similar_names_are_different_rooms(fixture: &Fixture, api: &Web) -> Result<()> {
    let names = ["Team a", "Team_a", "_system-team", "team-a"];
    for name in names {
        join(fixture, name, name).await?;
    }
    let sorted = api.get("/rooms?filter=team&offset=1&limit=2").await?;
    assert_eq!(column(&sorted["rooms"], "name"), ["Team_a", "_system-team"]);
    let first = api.get("/rooms?filter=team&page_size=3").await?;
    let token: String = text(&first["continuation_token"])?.bytes().map(|byte| format!("%{byte:02x}")).collect();
    let second = api.get(&format!("/rooms?filter=team&continuation_token={token}")).await?;
    let mut listed = [column(&first["rooms"], "name"), column(&second["rooms"], "name")].concat();
    listed.sort_by_key(Value::to_string);
    assert_eq!(listed, names);
    Ok(())
}

/// Lets two renamings and a creation ask for one name at the same time.
async fn race_for(api: &Web, prefix: &str) -> Result<()> {
    let one = create(api, &format!("{prefix}-a")).await?;
    let other = create(api, &format!("{prefix}-b")).await?;
    let body = json!({"name": format!("{prefix}-prize")});
    let results =
        tokio::join!(api.call("PUT", &one, &body), api.call("PUT", &other, &body), api.call("POST", "/rooms", &body));
    let winners: Vec<Value> = <[_; 3]>::from(results).into_iter().flatten().collect();
    assert!(winners.len() <= 1, "{winners:?}");
    assert_eq!(api.get(&format!("/rooms?filter={prefix}-prize")).await?["rooms"], json!(winners));
    Ok(())
}

/// Creates a room, and returns the path with its id.
async fn create(api: &Web, name: &str) -> Result<String> {
    Ok(format!("/rooms/{}", text(&api.call("POST", "/rooms", &json!({"name": name})).await?["id"])?))
}

async fn join(fixture: &Fixture, room: &str, granted: &str) -> Result<Socket> {
    let token =
        fixture.sign("ann", json!([{"name": "room", "scope": granted}, {"name": "api", "scope": all_apis()}]))?;
    Box::pin(Socket::join(&fixture.cluster.address(), &room.replace(' ', "%20"), &token)).await
}
