//! Tests the REST API, the names of rooms and the login, on one cluster with two gateways.

mod accounts;
mod hooks;
mod login;
mod names;

use anyhow::{Context, Result, ensure};
use conclave_tests::web::Web;
use serde_json::{Value, json};

use super::fixture::{Fixture, ROOM, all_apis, with_cluster};
use super::socket::Socket;

const PROJECTS: &str = "/meshagent/accounts/projects";

#[test]
fn keys_and_logins_manage_their_projects_at_any_gateway() {
    with_cluster(1, async |fixture| {
        let second = fixture.cluster.start_extra_gateway()?;
        fixture.wait_for_gateway(&second.address).await?;
        let api = project(&second.address, "default", &fixture.key);
        Box::pin(bad_requests_are_refused(fixture, &api)).await.context("bad requests")?;
        Box::pin(only_operators_reach_other_projects(fixture)).await.context("projects")?;
        Box::pin(secrets_are_listed_without_values(&api)).await.context("secrets")?;
        Box::pin(accounts::only_full_keys_read_secrets_and_make_keys(fixture, &api)).await.context("accounts")?;
        Box::pin(session_is_shown_and_ended(fixture, &api)).await.context("sessions")?;
        Box::pin(hooks::called_service_gets_no_more_than_its_caller_has(fixture)).await.context("room.call")?;
        Box::pin(names::check(fixture, &api)).await.context("names")?;
        Box::pin(hooks::task_keeps_its_spec_and_moves_to_another_room(&api)).await.context("tasks")?;
        Box::pin(login::check(fixture, &second.address)).await.context("login")
    });
}

async fn bad_requests_are_refused(fixture: &Fixture, api: &Web) -> Result<()> {
    let misspelled = json!({"name": "a", "room_name": ROOM, "api": {"sync": {"path": []}}});
    for (line, body, status, words) in [
        ("POST /rooms", json!({}), 400, "name is missing"),
        ("POST /rooms", json!({"name": 1}), 400, "body is invalid"),
        ("POST /rooms", json!({"name": "a/b"}), 400, "128 bytes"),
        ("POST /rooms", json!({"name": "a", "annotations": {"meshagent.name": ROOM}}), 400, "reserved"),
        ("POST /rooms", json!({"name": "a", "metadata": {"k": "v".repeat(5_000)}}), 400, "metadata"),
        ("POST /rooms", json!({"name": "a".repeat(600_000)}), 413, "larger"),
        ("GET /rooms?page_size=0", Value::Null, 400, "page_size"),
        ("GET /rooms?offset=-1", Value::Null, 400, "offset"),
        ("GET /rooms/_system-meshagent", Value::Null, 404, "not found"),
        ("DELETE /rooms/lab.0", Value::Null, 404, "not found"),
        ("POST /participant-tokens", misspelled, 400, "api.sync.path"),
        ("POST /secrets", json!({"name": "a", "type": "docker", "data": {}}), 400, "server"),
        ("PUT /secrets/absent", json!({"name": "a", "type": "keys", "data": {}}), 404, "not found"),
    ] {
        refused(api, line, body, status, words).await?;
    }
    for (credential, status) in [(String::new(), 401), (fixture.token("ann", all_apis())?, 403)] {
        let stranger = project(&fixture.cluster.address(), "default", &credential);
        refused(&stranger, "GET /secrets", Value::Null, status, "API key").await?;
    }
    Ok(())
}

async fn only_operators_reach_other_projects(fixture: &Fixture) -> Result<()> {
    let address = fixture.cluster.address();
    let projects = |key: &str| Web::new(&format!("{address}{PROJECTS}"), key);
    let key = fixture.manage(&["keys", "create", "--operator"])?;
    let id = text(&projects(&key).call("POST", "", &json!({"name": "My shop"})).await?["id"])?;
    refused(&projects(&key), "POST ", json!({"name": "My shop"}), 409, "exists").await?;
    let shop = project(&address, &id, &key);
    for _ in 0..2 {
        let way = shop.call("POST", "/rooms/till/connect", &json!({})).await?;
        Socket::join(&address, "till", &text(&way["jwt"])?).await?;
    }
    assert_eq!(column(&shop.get("/rooms").await?["rooms"], "name"), ["till"]);
    let created = shop.call("POST", "/api-keys", &json!({"name": "a", "description": "Zoë's"})).await?;
    assert_eq!(column(&shop.get("/api-keys").await?["keys"], "description"), ["", "Zoë's"]);

    let tenant = projects(&text(&created["value"])?);
    assert_eq!(column(&tenant.get("").await?["projects"], "name"), ["My shop"]);
    refused(&tenant, "POST ", json!({"name": "more"}), 403, "--operator").await?;
    for line in ["GET /default/rooms", "POST /default/rooms/lab/connect", "GET /absent/secrets"] {
        refused(&tenant, line, Value::Null, 403, "another project").await?;
    }
    Ok(())
}

async fn secrets_are_listed_without_values(api: &Web) -> Result<()> {
    for name in ["a", "b"] {
        api.call("POST", "/secrets", &json!({"name": name, "type": "keys", "data": {"K": "value"}})).await?;
    }
    let first = api.get("/secrets?page_size=1").await?;
    let second = api.get(&format!("/secrets?continuation_token={}", text(&first["continuation_token"])?)).await?;
    assert_eq!(column(&second["secrets"], "data"), [json!({"K": ""})]);
    assert_ne!(first["secrets"], second["secrets"]);
    let path = format!("/secrets/{}", text(&first["secrets"][0]["id"])?);
    assert_eq!(api.get(&path).await?["data"]["K"], "value");
    api.call("DELETE", &path, &Value::Null).await?;
    assert_eq!(api.get("/secrets").await?, second);
    Ok(())
}

async fn session_is_shown_and_ended(fixture: &Fixture, api: &Web) -> Result<()> {
    assert_eq!(api.get("/rooms/lab/status").await?["status"], "Unallocated");
    let ann = fixture.join("ann").await?;
    let id = text(&ann.room["session_id"])?;
    let room_id = text(&api.get("/rooms/lab").await?["id"])?;
    let active = api.get(&format!("/sessions/active?room_id={room_id}")).await?;
    assert_eq!(column(&active["sessions"], "id"), [id.as_str()]);
    assert_eq!(api.get("/rooms/lab/status").await?["status"], "Allocated");
    api.call("POST", &format!("/sessions/{id}/terminate"), &Value::Null).await?;
    assert_eq!(api.get(&format!("/sessions/{id}")).await?["is_active"], false);
    assert_eq!(api.get(&format!("/sessions/{id}/events")).await?["events"][0]["type"], "run.started");
    assert_eq!(column(&api.get("/rooms/lab/events").await?["events"], "type"), ["room.ended", "room.started"]);
    Ok(())
}

fn project(address: &str, id: &str, credential: &str) -> Web {
    Web::new(&format!("{address}{PROJECTS}/{id}"), credential)
}

/// Makes the request `METHOD PATH`, which must fail with `status` and a text that contains `words`.
async fn refused(api: &Web, line: &str, body: Value, status: u16, words: &str) -> Result<()> {
    let (method, path) = line.split_once(' ').context("no method")?;
    let body = if body.is_null() { String::new() } else { body.to_string() };
    let answer = api.send(api.request(method, path), body.into()).await?;
    ensure!(answer.status == status && answer.text.contains(words), "{line}: {} {}", answer.status, answer.text);
    Ok(())
}

fn text(value: &Value) -> Result<String> {
    value.as_str().map(str::to_owned).with_context(|| format!("{value} is not a text"))
}

fn column(rows: &Value, field: &str) -> Vec<Value> {
    rows.as_array().into_iter().flatten().map(|row| row[field].clone()).collect()
}
