//! Sends the requests of guides with curl: without a content type, and without encoding the query.

use anyhow::{Result, ensure};
use conclave_tests::cluster::Cluster;
use serde_json::{Value, json};
use tokio::process::Command;

use super::client::text;

pub async fn requests_of_the_original_guide_work(cluster: &Cluster) -> Result<()> {
    let send = async |token: &str, request: &str| {
        anyhow::Ok(serde_json::from_str::<Value>(&curl(cluster, token, request).await?)?)
    };
    let created = send("", r#"POST /rooms { "id": "my-room" }"#).await?;
    let admin = text(&created, "token")?;
    let set_up = r#"POST /rooms/my-room/actions/_batch_set_state/invoke { "params": { "writes": [
        { "scope": "_shared", "key": "phase", "value": "lobby" },
        { "scope": "_shared", "key": "turn", "value": 0 } ]}}"#;
    send(admin, set_up).await?;
    let join = r#"POST /rooms/my-room/agents { "id": "alice", "name": "Alice", "role": "player",
        "state": { "health": 100, "inventory": ["sword"] }, "public_keys": ["health"],
        "views": [{ "id": "alice-combat", "expr": "state[\"alice\"][\"health\"] > 50 ? \"ready\" : \"wounded\"" }]}"#;
    let joined = send("", join).await?;
    let alice = text(&joined, "token")?;
    let context = send(alice, "GET /rooms/my-room/context").await?;
    ensure!(context["views"] == json!({"alice.health": 100, "alice-combat": "ready"}), "{context}");
    ensure!(context["messages"] == json!({"count": 0, "unread": 0, "recent": []}), "{context}");

    let invoke = "POST /rooms/my-room/actions";
    send(alice, &format!(r#"{invoke}/_send_message/invoke {{ "params": {{ "body": "Hello everyone!" }} }}"#)).await?;
    let params = r#"{ "params": { "key": "health", "value": 85, "public": true } }"#;
    send(alice, &format!("{invoke}/_set_state/invoke {params}")).await?;
    for condition in ["messages.unread>0", r#"state._shared.phase=="lobby"&&views["alice.health"]<90"#] {
        let woken = send(alice, &format!("GET /rooms/my-room/wait?condition={condition}")).await?;
        ensure!(woken["triggered"] == true && woken["condition"] == condition, "{woken}");
        ensure!(woken["context"]["messages"]["recent"][0]["body"] == "Hello everyone!", "{woken}");
    }
    let granted = send(admin, r#"PATCH /rooms/my-room/agents/alice { "grants": ["_shared"] }"#).await?;
    ensure!(granted["grants"] == r#"["_shared"]"#, "{granted}");
    Ok(())
}

pub async fn requests_of_the_served_guide_work(cluster: &Cluster) -> Result<()> {
    let guide = curl(cluster, "", "GET /SKILL.md").await?;
    let mut token = String::new();
    let mut reply = Value::Null;
    for request in guide.lines().filter_map(|line| line.strip_prefix("    ")) {
        reply = serde_json::from_str(&curl(cluster, &token, request).await?)?;
        ensure!(reply["triggered"] != false && reply["value"]["_error"].is_null(), "{request}: {reply}");
        token = reply["token"].as_str().map_or(token, str::to_owned);
    }
    ensure!(reply["value"] == true, "the guide's last request gave {reply}");
    Ok(())
}

/// Sends `METHOD PATH [BODY]`, which must succeed.
async fn curl(cluster: &Cluster, token: &str, request: &str) -> Result<String> {
    let (method, rest) = request.split_once(' ').unwrap_or_default();
    let (path, body) = rest.trim().split_once(' ').unwrap_or((rest.trim(), ""));
    let mut command = Command::new("curl");
    command.args(["-q", "-sSg", "--noproxy", "*", "--fail-with-body", "--max-time", "60", "-X", method]);
    if !token.is_empty() {
        command.args(["-H", &format!("Authorization: Bearer {token}")]);
    }
    if !body.is_empty() {
        command.args(["-d", body]);
    }
    let output = command.arg(format!("{}/parc{path}", cluster.address())).output().await?;
    ensure!(output.status.success(), "{request}: {output:?}");
    Ok(String::from_utf8(output.stdout)?)
}
