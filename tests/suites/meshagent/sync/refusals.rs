//! Requests and updates that the toolkit `sync` refuses.

use anyhow::{Result, ensure};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use conclave_document::encode_state_vector;
use conclave_document::tree::Snapshot;
use conclave_proto::v1::DeleteDocumentRequest;
use serde_json::json;

use super::{CALL, Editor, board, card, schema, start};
use crate::meshagent::fixture::{Fixture, ROOM_PATH};
use crate::meshagent::socket::check_error;

pub async fn bad_requests(fixture: &Fixture) -> Result<()> {
    let mut socket = fixture.join("alice").await?;
    socket.invoke("sync", "create", json!({"path": ".schemas/kind.json", "schema": schema()})).await?;
    socket.invoke("sync", "create", json!({"path": "a.kind", "json": board("first")})).await?;
    for (input, code, words) in [
        (json!({"path": "a.kind"}), 1004, "exists"),
        (json!({"path": "a/../b", "schema": schema()}), 1002, "path"),
        (json!({"path": "", "schema": schema()}), 1002, "path"),
        (json!({"path": "b.other"}), 1007, "pass schema"),
        (json!({"path": "b", "schema_path": "none.json"}), 1003, "schema_path"),
        (json!({"path": "b", "schema": {"type": "object"}}), 1002, "$defs"),
        (json!({"path": "b", "schema_path": "a.kind", "json": {"board": {"cards": [7]}}}), 1002, "/board/cards/0"),
    ] {
        socket.refused("sync", "create", input, code, words).await?;
    }
    socket.refused("sync", "describe", json!({"path": "b"}), 1003, "").await?;
    socket.refused("sync", "open", json!({"path": "b"}), 1002, "stream").await?;
    check_error(&start(&mut socket, json!({"path": "a.kind", "vector": "?"})).await?, 1002, "vector")?;

    let unknown_deletion = STANDARD.encode([0, 1, 9, 1, 0, 1]);
    for (text, words) in [("not base64", "base64"), ("/////w==", "Yjs update"), (&unknown_deletion, "lacks")] {
        let mut editor = Editor::open(fixture.join("bob").await?, "a.kind").await?;
        editor.send_text(text.as_bytes()).await?;
        check_error(&editor.socket.next_chunk(CALL).await?.0, 1002, words)?;
        ensure!(editor.socket.invoke("sync", "describe", json!({"path": "a.kind"})).await?["json"] == board("first"));
    }
    Ok(())
}

pub async fn grants(fixture: &Fixture) -> Result<()> {
    let mut owner = Editor::open(fixture.join("owner").await?, "rules/a").await?;
    let paths = json!([{"path": "rules/*", "read_only": true}, {"path": "own/*"}]);
    let mut guest = fixture.join_with("guest", json!({"sync": {"paths": paths}})).await?;
    guest.invoke("sync", "create", json!({"path": "own/a", "schema": schema()})).await?;
    guest.refused("sync", "create", json!({"path": "rules/b", "schema": schema()}), 1001, "read_only").await?;
    guest.refused("sync", "describe", json!({"path": "other"}), 1001, "sync").await?;
    check_error(
        &start(&mut fixture.join_with("stranger", json!({})).await?, json!({"path": "own/a"})).await?,
        1001,
        "sync",
    )?;

    let mut guest = Editor::open(guest, "rules/a").await?;
    guest.send(&card(1, "dropped")?).await?;
    owner.send(&card(2, "kept")?).await?;
    ensure!(guest.receive_and_echo().await? == card(2, "kept")?);
    let status = guest.socket.next("room.status").await?.header.to_string();
    ensure!(status.contains("was not stored"), "{status}");
    guest.socket.send_chunk(CALL, json!({"type": "control", "method": "close"}), &[]).await?;
    check_error(&guest.socket.next_chunk(CALL).await?.0, 1001, "read_only")?;
    let mut viewer =
        Editor::open(fixture.join_with("viewer", json!({"sync": {"paths": paths}})).await?, "rules/a").await?;
    viewer.send(&card(2, "kept")?).await?;
    viewer.close().await?;
    let described = guest.socket.invoke("sync", "describe", json!({"path": "rules/a"})).await?.to_string();
    ensure!(described.contains("kept") && !described.contains("dropped"), "{described}");
    owner.close().await
}

/// A deletion ends the streams. An old copy neither brings the document back nor joins its successor.
pub async fn deleted_document(fixture: &Fixture) -> Result<()> {
    let mut editor = Editor::open(fixture.join("alice").await?, "gone").await?;
    let name = format!("{ROOM_PATH}/documents/gone");
    fixture.client.delete_document(DeleteDocumentRequest { name, ..Default::default() }).await?;
    check_error(&editor.socket.next_chunk(CALL).await?.0, 1003, "")?;
    let vector = STANDARD.encode(encode_state_vector(&Snapshot::load(&[editor.state])?.clocks()?));
    for words in ["", "another document"] {
        let reopen = json!({"path": "gone", "schema": schema(), "vector": vector});
        let mut old = Editor::open_with(fixture.join("alice").await?, reopen).await?;
        check_error(&old.socket.next_chunk(CALL).await?.0, 1003, words)?;
        Editor::open(fixture.join("bob").await?, "gone").await?.close().await?;
    }
    Ok(())
}
