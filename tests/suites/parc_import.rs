//! Tests `conclave parc import`, from a second cluster and from a stand-in for the original server.

use std::collections::BTreeMap;

use anyhow::{Context, Result};
use conclave_tests::claims::{says, within};
use conclave_tests::cluster::Cluster;
use conclave_tests::web::Web;
use serde_json::{Value, json};
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};
use tokio::net::TcpListener;
use tokio::task::JoinSet;

/// A cluster on which only an admin may create parc rooms.
struct Server {
    cluster: Cluster,
    admin_token: String,
}

#[tokio::test(flavor = "multi_thread")]
async fn room_is_copied_completely_or_not_at_all() -> Result<()> {
    within(async {
        let (source, destination) = tokio::try_join!(Box::pin(Server::start()), Box::pin(Server::start()))?;
        copy_from_conclave(&source, &destination).await?;
        copy_from_a_server_without_pages(&destination).await
    })
    .await
}

async fn copy_from_conclave(source: &Server, destination: &Server) -> Result<()> {
    let room = json!({"id": "game", "meta": {"title": "Game"}});
    let created = source.client("", &source.admin_token).call("POST", "", &room).await?;
    let (room_token, view_token) = (text(&created["token"])?, text(&created["view_token"])?);
    let original = source.client("/game", room_token);
    let agent = json!({"id": "alice", "role": "scout", "state": {"health": 80}, "public_keys": ["health"]});
    let joined = original.call("POST", "/agents", &agent).await?;
    let old_token = text(&joined["token"])?;
    original.call("PATCH", "/agents/alice", &json!({"grants": ["_shared"]})).await?;
    invoke(&source.client("/game", old_token), "_send_message", json!({"body": "hello"})).await?;
    // More entries than one page of `/poll` holds.
    for batch in 0..26 {
        let writes: Vec<Value> = (0..20).map(|row| json!({"key": format!("k {batch}&{row}"), "value": "12"})).collect();
        invoke(&original, "_batch_set_state", json!({"writes": writes})).await?;
    }
    invoke(&original, "_set_state", json!({"key": "turn", "value": 0})).await?;
    invoke(&original, "_set_state", json!({"key": "big", "value": u64::MAX / 2})).await?;
    invoke(&original, "_set_state", json!({"key": "prize", "value": 1, "enabled": "state._shared.turn > 1"})).await?;
    let writes = json!([{"scope": "_shared", "key": "turn", "increment": 1}]);
    invoke(&original, "_register_action", json!({"id": "play", "writes": writes})).await?;
    invoke(&original, "play", json!({})).await?;

    let from = format!("{}/parc/", source.cluster.address());
    let tokens = destination.import(&from, view_token, "copy")?;
    let copy = destination.client("/copy", &tokens["view copy"]);
    let context = "/context?include=_audit,_messages";
    let (before, after) = (original.get(context).await?, copy.get(context).await?);
    for part in ["/state", "/views", "/actions", "/messages/recent", "/agents/alice/role"] {
        assert_eq!(after.pointer(part).context(part)?, before.pointer(part).context(part)?, "{part}");
    }
    assert_eq!(copy.get("").await?["meta"], created["meta"]);
    // This write needs the agent's grant and the entry's version, and reveals the hidden entry.
    let alice = destination.client("/copy", &tokens["agent alice"]);
    invoke(&alice, "_set_state", json!({"scope": "_shared", "key": "turn", "value": 2, "if_version": 2})).await?;
    assert_eq!(alice.get("/context").await?["state"]["_shared"]["prize"], 1);
    says(&destination.client("/copy", old_token).get("/context").await.unwrap_err().to_string(), &["401"])?;

    for (token, expected) in [(room_token, "--as"), (old_token, "room_ or view_"), ("room_wrong", "invalid_token")] {
        says(&destination.import(&from, token, "copy").unwrap_err().to_string(), &[expected])?;
    }
    invoke(&alice, "play", json!({})).await.context("a refused import must leave the existing room alone").map(drop)
}

async fn copy_from_a_server_without_pages(destination: &Server) -> Result<()> {
    let mut servers = JoinSet::new();
    let mut start = async |value: Value| {
        let listener = TcpListener::bind("127.0.0.1:0").await?;
        let url = format!("http://{}", listener.local_addr()?);
        servers.spawn(serve_like_the_original(listener, value));
        anyhow::Ok(url)
    };
    let too_large = start(json!("x".repeat(600 << 10))).await?;
    says(
        &destination.import(&too_large, "room_a", "old").unwrap_err().to_string(),
        &["nothing was imported", "state"],
    )?;

    let tokens = destination.import(&start(json!("second")).await?, "room_a", "old")?;
    let copy = destination.client("/old", &tokens["room old"]);
    invoke(&copy, "_set_state", json!({"scope": "_tasks", "append": true, "value": "third"})).await?;
    let context = copy.get("/context").await?;
    assert_eq!(context["state"]["_tasks"], json!({"1": "first", "2": "second", "3": "third"}));
    let messages = context["messages"]["recent"].as_array().context("no messages")?;
    assert_eq!(messages.iter().map(|message| message["body"].clone()).collect::<Vec<_>>(), Vec::from_iter(1..=11));
    Ok(())
}

/// Serves a room whose `/poll` stops after the first entry and the first message, as the original's does in a large
/// room. `value` is the second entry.
async fn serve_like_the_original(listener: TcpListener, value: Value) -> Result<()> {
    let message = |number: u32| json!({"from": "bob", "kind": "chat", "body": number});
    let messages: BTreeMap<String, Value> = (1..=11).map(|number| (number.to_string(), message(number))).collect();
    let row = |scope: &str, value: Value| {
        json!({"scope": scope, "key": "1", "sort_key": 1, "value": value, "version": 1, "timer_json": null,
            "enabled_expr": null, "updated_at": "2026-03-01 12:00:00"})
    };
    loop {
        let mut connection = BufReader::new(listener.accept().await?.0);
        let mut head = String::new();
        while connection.read_line(&mut head).await? > "\r\n".len() {}
        let answer = match head.split([' ', '?']).nth(1) {
            Some("/rooms/game/poll") => json!({
                "state": [row("_tasks", json!("first"))], "messages": [row("_messages", message(1))],
                "agents": [], "actions": [], "views": [], "audit": [],
            }),
            Some("/rooms/game/context") => {
                json!({"state": {"_tasks": {"1": "first", "2": value}, "_messages": messages}})
            }
            _ => json!({"id": "game", "meta": "{}"}),
        };
        connection.write_all(format!("HTTP/1.1 200 OK\r\nconnection: close\r\n\r\n{answer}").as_bytes()).await?;
    }
}

impl Server {
    async fn start() -> Result<Server> {
        let (cluster, admin_token) = crate::http_api::start().await?;
        Ok(Server { cluster, admin_token })
    }

    fn client(&self, room_path: &str, token: &str) -> Web {
        Web::new(&format!("{}/parc/rooms{room_path}", self.cluster.address()), token)
    }

    /// Imports the room `game` as `id`. Returns the printed tokens by kind and id, such as `agent alice`.
    fn import(&self, from: &str, token: &str, id: &str) -> Result<BTreeMap<String, String>> {
        let import = ["parc", "import", "game", "--from", from, "--from-token", token, "--as", id];
        let client = ["--address", &self.cluster.address(), "--token", &self.admin_token, "--output", "json"];
        let rows: Vec<BTreeMap<String, String>> =
            serde_json::from_str(&self.cluster.run(&[&import[..], &client].concat())?)?;
        Ok(rows.iter().map(|row| (format!("{} {}", row["kind"], row["id"]), row["token"].clone())).collect())
    }
}

async fn invoke(caller: &Web, action: &str, params: Value) -> Result<Value> {
    caller.call("POST", &format!("/actions/{action}/invoke"), &json!({"params": params})).await
}

fn text(value: &Value) -> Result<&str> {
    value.as_str().context("the answer has no token")
}
