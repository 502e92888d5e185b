//! Tests that access ends with its maker.

mod chains;
mod model;

use anyhow::Result;
use conclave_edge::Transaction;
use serde_json::{Value, json};

use crate::{MINUTE, PROJECT, TestCluster, run_for};

/// No event reaches a webhook of these tests, so nothing connects to it.
const URL: &str = "http://127.0.0.1:9/";

fn text(value: &Value) -> String {
    value.as_str().unwrap_or_default().to_owned()
}

impl TestCluster {
    async fn must_as(&self, credential: &str, line: &str, body: Value) -> Result<Value> {
        let (status, answer) = self.ask(credential, line, body).await?;
        anyhow::ensure!(status == 200, "{line}: {answer}");
        Ok(answer)
    }

    /// Returns the name of each thing, and whether it has ended, room keys last. Each page visits one room.
    async fn made_by(&self, maker: &str) -> Result<Vec<(String, bool)>> {
        let mut request = conclave_proto::v1::ListMadeRequest { page_size: 1, ..Default::default() };
        (request.parent, request.maker) = ("projects/default".into(), maker.into());
        let mut made = self.owner(PROJECT)?.list_all(request, |page| page.made).await?;
        made.sort_by_key(|made| (made.name.contains("/keys/"), made.name.clone()));
        Ok(made.into_iter().map(|made| (made.name, made.ended)).collect())
    }
}

#[tokio::test]
async fn what_a_participant_made_is_listed_and_whoever_resumes_a_webhook_becomes_its_maker() -> Result<()> {
    let cluster = TestCluster::start().await?;
    let ada = cluster.scoped_token("ada", "lab*", &["admin", "keys"])?;
    let webhook = "rooms/lab1/webhooks/w";
    for room in ["lab1", "lab2"] {
        cluster.add_room(room).await?;
        cluster.must(&format!("POST rooms/{room}/keys"), json!({"participant": "other"})).await?;
        cluster.must_as(&ada, &format!("POST rooms/{room}/keys"), json!({"participant": "bot"})).await?;
    }
    cluster
        .must_as(&ada, &format!("POST {webhook}"), json!({"settings": {"url": URL, "events": ["run.ended"]}}))
        .await?;
    let all = |ended: [bool; 3]| {
        Vec::from_iter([webhook, "rooms/lab1/keys/2", "rooms/lab2/keys/2"].map(String::from).into_iter().zip(ended))
    };
    assert_eq!(cluster.made_by("participants/ada").await?, all([false; 3]));

    cluster.must("POST projects/default/rooms:revoke", json!({"room": "lab1", "participant": "ada"})).await?;
    assert_eq!(cluster.made_by("participants/ada").await?, all([true, true, false]));
    let relabelled =
        cluster.must(&format!("PATCH {webhook}"), json!({"settings": {"annotations": {"a": "b"}}})).await?;
    assert!(text(&relabelled["webhook"]["pauseReason"]).contains("maker is revoked"), "{relabelled}");
    let resumed = cluster.must(&format!("PATCH {webhook}"), json!({"settings": {}, "updateMask": "paused"})).await?;
    assert_ne!(resumed["webhook"]["settings"]["paused"], true);
    assert_eq!(cluster.made_by("participants/ada").await?, all([true, true, false])[1..]);
    Ok(())
}

#[tokio::test]
async fn webhook_of_an_earlier_release_is_listed_until_it_is_saved() -> Result<()> {
    let cluster = TestCluster::start().await?;
    let name = "rooms/-/webhooks/old";
    let field = |number: u8, value: &[u8]| [&[number << 3 | 2, value.len() as u8], value].concat();
    let settings = [field(1, URL.as_bytes()), field(2, b"run.ended")].concat();
    let value = [field(1, name.as_bytes()), field(2, b"uid"), field(5, &settings)].concat().into();
    let mut transaction = Transaction::default();
    transaction.put_entry(name, conclave_proto::v1::PutEntryRequest { value, ..Default::default() });
    transaction.commit(&cluster.workers[0].edge.project_room(PROJECT, "webhooks")).await?;
    assert_eq!(cluster.made_by("unknown").await?, [(name.to_owned(), false)]);
    cluster.must(&format!("PATCH {name}"), json!({"settings": {}, "updateMask": "paused"})).await?;
    assert_eq!(cluster.made_by("unknown").await?, []);
    Ok(())
}

#[tokio::test]
async fn room_that_meshagent_has_disabled_refuses_its_tokens_at_the_native_door() -> Result<()> {
    let cluster = TestCluster::start().await?;
    cluster.add_room("lab").await?;
    let created = cluster.must("POST projects/default/apiKeys", json!({"format": "API_KEY_FORMAT_MESHAGENT"})).await?;
    let key = text(&created["key"]);
    let request = json!({"participant": "ada", "room": "lab", "scopes": ["admin"]});
    let token = text(&cluster.must_as(&key, "POST projects/default/tokens", request).await?["token"]);
    for (annotations, status) in [(json!({"meshagent.disabled": "true"}), 401), (json!({}), 200)] {
        cluster.must("PATCH rooms/lab", json!({"annotations": annotations, "updateMask": "annotations"})).await?;
        run_for(MINUTE / 30).await;
        assert_eq!(
            [cluster.status(&token, "rooms/lab").await?, cluster.status(&key, "rooms/lab").await?],
            [status, 200]
        );
    }
    Ok(())
}
