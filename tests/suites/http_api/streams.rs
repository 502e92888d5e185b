//! Follows server-sent events as a browser's `EventSource` does.

use anyhow::{Context, Result};
use conclave_tests::cluster::Cluster;
use conclave_tests::mesh::Events;
use conclave_tests::web::Web;
use conclave_workload::patience::eventually;
use serde_json::{Value, json};

pub async fn resume_after_the_gateway_dies(cluster: &mut Cluster, token: &str) -> Result<()> {
    let (writer, browser) = (Web::new(&cluster.address(), token), Web::new(&cluster.address(), ""));
    let post = async |text: &str| {
        writer.call("POST", "/v1/rooms/lab/messages", &json!({"message": {"type": "chat", "text": text}})).await
    };
    let url = format!("/v1/rooms/lab/messages:watch?values=text&access_token={token}");
    post("stored").await?;
    let mut events = browser.events(browser.request("GET", &url)).await?;
    post("live\n\nid: 0").await?;
    let (id, texts) = read_messages(&mut events, 2).await?;
    assert_eq!(texts, ["stored", "live\n\nid: 0"]);

    post("missed").await?;
    cluster.restart_gateway()?;
    eventually("the new gateway", || writer.get("/v1/rooms/lab")).await?;
    let mut events = browser.events(browser.request("GET", &url).header("last-event-id", id)).await?;
    post("later").await?;
    assert_eq!(read_messages(&mut events, 2).await?.1, ["missed", "later"]);

    writer.call("DELETE", "/v1/rooms/lab", &Value::Null).await?;
    let mut last = String::new();
    while let Some((_, data)) = events.next().await? {
        last = data;
    }
    assert!(last.contains("ROOM_NOT_FOUND"), "{last}");
    Ok(())
}

/// Reads at least `count` messages. Returns the last event id and their texts.
async fn read_messages(events: &mut Events, count: usize) -> Result<(String, Vec<Value>)> {
    let (mut last_id, mut texts) = (None, Vec::new());
    while texts.len() < count {
        let (id, data) = events.next().await?.context("the stream ended")?;
        let response: Value = serde_json::from_str(&data)?;
        let batch = response["eventBatch"]["events"].as_array().into_iter().flatten();
        texts.extend(batch.map(|event| event["message"]["text"].clone()));
        last_id = id.or(last_id);
    }
    Ok((last_id.context("no event had an id")?, texts))
}
