//! Checks the tools for the room's files and documents.

use anyhow::{Result, ensure};
use conclave_proto::v1::DescribeDocumentRequest;
use conclave_tests::mesh::Window;
use serde_json::{Value, json};

use crate::mesh::fixture::{Fixture, text};
use crate::mesh::pages::{SMALL_ANSWER_BYTES, all_pages};

pub async fn agents_share_files(fixture: &Fixture) -> Result<()> {
    let [alice, bob] = fixture.team("sharing", ["alice", "bob"]).await?;
    let bob = fixture.copy_using_second_gateway(&bob).with_answer_bytes(SMALL_ANSWER_BYTES);
    let content = "€".repeat(2_000);
    let written = alice.call("write_file", json!({"path": "api.md", "text": content})).await?;
    let (mut read, mut offset) = (String::new(), json!(0));
    while !offset.is_null() {
        let part = bob.call("files", json!({"path": "api.md", "offset": offset})).await?;
        ensure!(part["by"] == "alice", "{part}");
        read += text(&part["text"])?;
        offset = part["next_offset"].clone();
    }
    ensure!(read == content, "the parts differ from the file");

    let replacement = json!({"path": "api.md", "text": "new", "if_etag": written["etag"]});
    bob.call("write_file", replacement.clone()).await?;
    for (arguments, code) in [
        (replacement, "version_conflict"),
        (json!({"path": "../a", "text": ""}), "invalid_arguments"),
        (json!({"path": "a", "text": "!", "base64": true}), "invalid_arguments"),
        (json!({"path": "a", "text": "x".repeat(257 << 10)}), "value_too_long"),
        (json!({"path": "api.md/below", "text": ""}), "name_taken"),
    ] {
        alice.refused("write_file", arguments, code).await?;
    }
    let paths: Vec<String> = (0..10).map(|number| format!("logs/{number:0200}")).collect();
    for path in &paths {
        alice.call("write_file", json!({"path": path, "text": ""})).await?;
    }
    ensure!(all_pages(&bob, "files", json!({"prefix": "logs/"}), "files", "path").await? == paths);
    ensure!(bob.call("delete_file", json!({"path": "api.md"})).await?["found"] == true);
    alice.refused("files", json!({"path": "api.md"}), "not_found").await.map(drop)
}

pub async fn agents_edit_one_document(fixture: &Fixture) -> Result<()> {
    let [alice, bob] = fixture.team("writing", ["alice", "bob"]).await?;
    let call = alice.with_header("conclave-call", "answer-was-lost");
    for window in [fixture.copy_using_second_gateway(&call), call] {
        window.call("edit_document", json!({"path": "plan", "new": "🙂 parse, test"})).await?;
    }
    tokio::try_join!(
        alice.call("edit_document", json!({"path": "plan", "old": "parse", "new": "lex"})),
        bob.call("edit_document", json!({"path": "plan", "old": "test", "new": "release"})),
    )?;
    for old in ["e", "absent"] {
        bob.refused("edit_document", json!({"path": "plan", "old": old}), "invalid_arguments").await?;
    }
    let patch = json!([{"op": "add", "path": "/owners/lex", "value": "alice"}]).to_string();
    bob.call("edit_document", json!({"path": "plan", "patch": patch})).await?;

    let expected = json!({"text": "🙂 lex, release", "owners": {"lex": "alice"}});
    let read = alice.call("documents", json!({"path": "plan"})).await?;
    ensure!(read["content"] == expected, "{read}");
    let client = fixture.cluster.connect(&fixture.cluster.token("administrator").await?).await?;
    let request = DescribeDocumentRequest { name: "rooms/writing/documents/plan".into(), ..Default::default() };
    ensure!(serde_json::from_str::<Value>(&client.call(request).await?.json)? == expected);
    ensure!(alice.call("documents", json!({})).await?["documents"][0]["path"] == "plan");
    agents_edit_rich_text(&alice, &bob.with_answer_bytes(SMALL_ANSWER_BYTES)).await?;
    alice.call("delete_file", json!({"path": "plan"})).await?;
    bob.refused("documents", json!({"path": "plan"}), "not_found").await.map(drop)
}

async fn agents_edit_rich_text(alice: &Window, bob: &Window) -> Result<()> {
    let mut blocks = vec!["# Plan".to_owned(), "a".repeat(SMALL_ANSWER_BYTES / 2), "b".repeat(SMALL_ANSWER_BYTES / 2)];
    alice.call("edit_document", json!({"path": "plan", "markdown": blocks.join("\n\n")})).await?;
    let read = json!({"path": "plan", "markdown": true, "schema": "bold=strong"});
    let heading = bob.call("documents", read.clone()).await?["blocks"][0]["id"].clone();
    blocks[0] = "# **Plan**".to_owned();
    let replacement = json!({
        "path": "plan", "block": heading, "place": "replace", "old": "# Plan", "markdown": blocks[0],
        "schema": "bold=strong",
    });
    alice.call("edit_document", replacement.clone()).await?;
    for (arguments, code) in [
        (replacement, "version_conflict"),
        (json!({"path": "plan", "block": "1-1", "place": "delete"}), "not_found"),
        (json!({"path": "plan", "block": heading, "markdown": "a"}), "invalid_arguments"),
        (json!({"path": "plan", "markdown": "![](a.png)"}), "invalid_arguments"),
    ] {
        alice.refused("edit_document", arguments, code).await?;
    }
    ensure!(all_pages(bob, "documents", read, "blocks", "markdown").await? == blocks);
    let pointer = "/$tree/default/children/0/children/0/delta/0/attributes";
    let marks = bob.call("documents", json!({"path": "plan", "pointer": pointer})).await?;
    ensure!(marks["value"] == json!({"strong": {}}), "{marks}");
    Ok(())
}
