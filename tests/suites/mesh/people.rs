//! Checks that people take part in a team through the management API.

use anyhow::{Result, ensure};
use conclave_tests::mesh::{Answer, Window, create_account_key};
use http::Method;
use serde_json::{Value, json};

use crate::mesh::fixture::{Fixture, PendingWaitCall, expect_messages, list, send, text, texts};
use crate::mesh::keys::join;

pub async fn agent_asks_a_person_and_gets_the_answer(fixture: &Fixture) -> Result<()> {
    let [alice] = fixture.team("asking", ["alice"]).await?;
    let max = add_max(fixture, "asking").await?;
    ensure!(alice.call("status", json!({})).await?["people"][1] == json!({"name": "@max", "role": "reviews"}));
    alice.refused("send", json!({"to": "@nobody", "text": "hello"}), "agent_unknown").await?;

    let inbox = "/meshworks/asking/inbox";
    let (heard, question) =
        tokio::try_join!(max.get("/meshworks/asking/inbox?seconds=20"), send(&alice, "@max", "ship?"))?;
    let heard = heard.expect_status(200)?;
    ensure!(texts(list(&heard["messages"])) == ["ship?"], "{heard}");
    ensure!(max.get(inbox).await?.json == heard, "looking has marked the message");
    ensure!(change(&max, Method::PUT, inbox, json!({"after": heard["after"]})).await?.json["unread"] == 0);

    let wait = PendingWaitCall::begin(&fixture.copy_using_second_gateway(&alice)).await?;
    for _ in 0..2 {
        let reply = json!({"to": "alice", "text": "yes", "reply_to": question["id"]});
        max.post("/meshworks/asking/messages", reply).await?.expect_status(201)?;
    }
    let reply = wait.answer().await?["messages"][0].take();
    ensure!(reply["from"] == "@max" && reply["reply_to"] == question["id"], "{reply}");
    expect_messages(&alice, &["yes", "yes"]).await
}

pub async fn person_steers_but_does_not_own_and_can_be_removed(fixture: &Fixture) -> Result<()> {
    let [alice] = fixture.team("staff", ["alice"]).await?;
    let max = add_max(fixture, "staff").await?;
    let guest = Window::new(&fixture.cluster.address(), text(&join(fixture, "staff", "designer").await?["key"])?);
    alice.call("add_task", json!({"title": "sign", "assignee": "@max"})).await?;
    for (method, route, body, status) in [
        (Method::PATCH, "tasks/t1", json!({"state": "done", "report": "Signed."}), 200),
        (Method::PUT, "agents/alice/memory", json!({"key": "style", "value": "tabs"}), 200),
        (Method::GET, "agents/alice/memory", json!({}), 200),
        (Method::POST, "messages", json!({"from": "alice", "to": "designer", "text": "as another"}), 403),
        (Method::POST, "invites", json!({"agent": "friend"}), 403),
        (Method::PUT, "people", json!({"name": "friend"}), 403),
        (Method::DELETE, "agents/alice", json!({}), 403),
        (Method::DELETE, "", json!({}), 403),
    ] {
        let path = format!("/meshworks/staff/{route}");
        change(&guest, method.clone(), &path, body.clone()).await?.expect_status(403)?;
        change(&max, method, &path, body).await?.expect_status(status)?;
    }
    expect_messages(&alice, &["Task t1 (sign) was closed as done. Signed."]).await?;
    ensure!(alice.call("recall", json!({"key": "style"})).await?["value"] == "tabs");
    ensure!(max.get("/meshworks?joined=true").await?.text.contains("staff"));

    fixture.owner.delete("/meshworks/staff/people?name=max").await?.expect_status(200)?;
    ensure!(!max.get("/meshworks?joined=true").await?.text.contains("staff"));
    max.get("/meshworks/staff/tasks").await?.expect_status(404).map(drop)
}

async fn add_max(fixture: &Fixture, mesh: &str) -> Result<Window> {
    let max = Window::new(&fixture.cluster.address(), &create_account_key(&fixture.cluster, "max").await);
    let people = format!("/meshworks/{mesh}/people");
    max.get(&people).await?.expect_status(404)?;
    for (name, status) in [("a/b", 400), ("@", 400), ("@owner", 400), ("max", 200)] {
        let person = json!({"name": name, "role": "reviews"});
        change(&fixture.owner, Method::PUT, &people, person).await?.expect_status(status)?;
    }
    Ok(max)
}

async fn change(window: &Window, method: Method, path: &str, body: Value) -> Result<Answer> {
    window.http(method, &format!("/mesh/v1{path}"), body.to_string()).await
}
