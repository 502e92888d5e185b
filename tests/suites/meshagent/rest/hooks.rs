//! Tests what the kit leaves out: tasks in the newest form, and the limits of the token of `room.call`.

use anyhow::{Result, ensure};
use conclave_auth::TokenId;
use conclave_client::Client;
use conclave_proto::v1::{ErrorReason, GetCallerRequest};
use conclave_tests::receiver::Receiver;
use conclave_tests::web::Web;
use conclave_workload::patience::eventually;
use serde_json::{Value, json};

use super::{column, refused, text};
use crate::meshagent::fixture::{Fixture, ROOM};
use crate::meshagent::socket::{Socket, check_error};

pub async fn task_keeps_its_spec_and_moves_to_another_room(api: &Web) -> Result<()> {
    let metadata = json!({"name": "Report", "annotations": {"a": "b"}});
    let queue = json!({"name": "q", "payload": {"n": 1}});
    let spec = json!({"metadata": metadata, "schedule": "2 hours", "active": true, "once": false, "queue": queue});
    let id = text(&api.call("POST", "/rooms/lab/scheduled-tasks", &json!({"spec": spec})).await?["task_id"])?;
    refused(api, "POST /rooms/lab/scheduled-tasks", json!({"id": id, "spec": spec}), 409, "another id").await?;
    api.call("POST", "/rooms", &json!({"name": "Night shift"})).await?;
    let path = format!("/scheduled-tasks/{id}");
    api.call("PUT", &path, &json!({"room_name": "Night shift"})).await?;
    let listed = api.get("/scheduled-tasks?filter=report").await?;
    assert_eq!(column(&listed["tasks"], "spec"), [spec]);
    assert_eq!(listed["tasks"][0]["room_name"], "Night shift");
    assert_eq!(api.get("/scheduled-tasks?offset=1").await?["tasks"], json!([]));
    assert_eq!(api.get(&format!("{path}/runs")).await?["total"], 0);
    api.call("DELETE", &path, &Value::Null).await?;
    refused(api, &format!("DELETE {path}"), Value::Null, 404, "not found").await
}

pub async fn called_service_gets_no_more_than_its_caller_has(fixture: &Fixture) -> Result<()> {
    let receiver = Receiver::start().await?;
    let api = json!({"queues": {}, "sync": {}, "secrets": {}});
    let call = |status: u16| json!({"name": "bob", "url": format!("{}/{status}", receiver.origin), "api": api});
    let mut eve = fixture.join_with("eve", json!({"agents": {"call": false}})).await?;
    check_error(&eve.request("room.call", call(200)).await?, 1001, "agents.call")?;

    let queues = json!({"send": ["a"], "receive": [], "list": false});
    let mut ann = fixture.join_with("annika", json!({"agents": {}, "secrets": {}, "queues": queues})).await?;
    check_error(&ann.request("room.call", call(500)).await?, 1008, "500")?;
    assert_eq!(ann.request("room.call", call(200)).await?["type"], "empty");
    let token = text(&receiver.wait_for("/200", 1).await?[0].json["data"]["token"])?;
    let client = Client::connect(&fixture.cluster.address(), &token).await?;
    let bob = client.call(GetCallerRequest {}).await?.caller.unwrap_or_default();
    assert_eq!(
        [bob.participant, bob.room, bob.scopes.join(" ")],
        ["bob (called by annika)", "rooms/lab", "queues.send=a"]
    );
    fixture.manage(&["participants", "revoke", "annika", "--project", "default"])?;
    wait_for_revocation(&client).await?;
    Box::pin(chain_of_services_ends_with_the_first_token(fixture, &receiver)).await
}

async fn chain_of_services_ends_with_the_first_token(fixture: &Fixture, receiver: &Receiver) -> Result<()> {
    let address = fixture.cluster.address();
    let mut token = fixture.token("chief", json!({"agents": {}, "admin": {}}))?;
    let first = TokenId::of(&token).to_string();
    for (name, path) in [("deputy", "/201"), ("clerk", "/202")] {
        let call = json!({"name": name, "url": format!("{}{path}", receiver.origin)});
        assert_eq!(Socket::join(&address, ROOM, &token).await?.request("room.call", call).await?["type"], "empty");
        token = text(&receiver.wait_for(path, 1).await?[0].json["data"]["token"])?;
    }
    let client = Client::connect(&address, &token).await?;
    assert_eq!(client.call(GetCallerRequest {}).await?.caller.unwrap_or_default().participant, "clerk");
    fixture.manage(&["token", "revoke", "--id", &first, "--project", "default"])?;
    wait_for_revocation(&client).await
}

async fn wait_for_revocation(client: &Client) -> Result<()> {
    eventually("the end of the service's token", || async {
        let reason = client.call(GetCallerRequest {}).await.err().and_then(|error| error.reason);
        ensure!(reason == Some(ErrorReason::TokenRevoked), "the call ends with {reason:?}");
        Ok(())
    })
    .await
}
