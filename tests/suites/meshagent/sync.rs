//! Tests documents: echoes, durability, grants, bad input, the commands that check them, and the SDKs' edits.

mod commands;
mod refusals;

use std::time::Duration;

use anyhow::{Result, ensure};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use conclave_document::tree::{ROOT, Schema, Snapshot, build};
use conclave_proto::v1::{GetRoomRequest, ListDocumentsRequest};
use conclave_tests::status::{expect_no_extra_entries, highest_log_index};
use conclave_types::YjsClient;
use futures::future::try_join_all;
use serde_json::{Value, json};
use tokio::time::timeout;

use super::fixture::{Fixture, ROOM, ROOM_PATH, with_cluster, with_sdks};
use super::sdk::Sdk;
use super::socket::Socket;

/// The id of the call that has the document open.
const CALL: &str = "document";

#[test]
fn ten_edits_among_100_clients_are_stored_and_sent_once() {
    with_cluster(1, async |fixture| {
        expect_no_extra_entries(async |attempt| edit_among_100_clients(fixture, &format!("plan-{attempt}")).await).await
    });
}

/// Returns the number of log entries that did not change the room.
async fn edit_among_100_clients(fixture: &Fixture, path: &str) -> Result<u64> {
    let mut author = Editor::open(fixture.join("author").await?, path).await?;
    let readers = (1..100).map(|_| async { Editor::open(fixture.join("reader").await?, path).await });
    let mut readers = try_join_all(readers).await?;
    let before = counters(fixture).await?;
    for edit in 1..=10 {
        // Every other edit deletes the previous card, because a host cannot tell that a deletion is repeated.
        let update = if edit % 2 == 1 { card(edit, "new")? } else { vec![0, 1, edit - 1, 1, 0, 3].into() };
        author.send(&update).await?;
        let received = try_join_all(readers.iter_mut().map(Editor::receive_and_echo)).await?;
        ensure!(received.iter().all(|received| *received == update), "edit {edit} arrived as {received:?}");
    }
    try_join_all(readers.iter_mut().chain([&mut author]).map(Editor::close)).await?;
    let after = counters(fixture).await?;
    let [updates, revisions, entries] = [0, 1, 2].map(|index| after[index] - before[index]);
    ensure!(updates == 10, "{updates} updates");
    // The edge renews the room's run id once a minute, which takes a revision and an entry.
    Ok(entries.abs_diff(revisions))
}

#[test]
fn edits_are_seen_only_when_durable_and_go_on_after_the_leader_dies() {
    with_cluster(3, async |fixture| {
        let mut alice = Editor::open(fixture.join("alice").await?, "plan").await?;
        let mut bob = Editor::open(fixture.join("bob").await?, "plan").await?;
        let leader = fixture.cluster.leader_of(ROOM).await?;
        let followers = [1, 2].map(|step| (leader + step) % 3);
        followers.iter().try_for_each(|host| fixture.cluster.pause_host(*host))?;
        alice.send(&card(1, "during")?).await?;
        let early = timeout(Duration::from_millis(300), bob.receive_and_echo()).await;
        ensure!(early.is_err(), "an edit was seen without a majority: {early:?}");
        fixture.cluster.kill_host(leader)?;
        followers.iter().try_for_each(|host| fixture.cluster.resume_host(*host))?;
        ensure!(bob.receive_and_echo().await? == card(1, "during")?);
        bob.send(&card(2, "after")?).await?;
        ensure!(alice.receive_and_echo().await? == card(2, "after")?);
        alice.close().await?;
        bob.close().await
    });
}

#[test]
fn documents_are_created_once_guarded_and_checked() {
    with_cluster(1, async |fixture| {
        Box::pin(racing_openers_create_one_document(fixture)).await?;
        Box::pin(refusals::bad_requests(fixture)).await?;
        Box::pin(refusals::grants(fixture)).await?;
        Box::pin(refusals::deleted_document(fixture)).await?;
        Box::pin(commands::validate_and_grep(fixture)).await?;
        Box::pin(commands::lists(fixture)).await
    });
}

#[test]
fn sdks_keep_to_the_schema_outlive_lost_edits_and_meet_yjs_editors() {
    with_sdks(1, async |fixture| {
        let token = fixture.cluster.token("editor").await?;
        let arguments = [token.as_str()];
        let (python, node) = tokio::try_join!(
            Sdk::NewestPython.run(fixture, "meshagent/documents.py", &[]),
            Sdk::TypeScript.run(fixture, "meshagent/documents.mjs", &arguments),
        )?;
        ensure!(python.contains("4 passed") && node.contains("passed"), "{python}{node}");
        Ok(())
    });
}

async fn racing_openers_create_one_document(fixture: &Fixture) -> Result<()> {
    // The second content is too large for the commit that creates a document.
    for (path, title) in [("Zürich/A plan", "first".to_owned()), ("large", "x".repeat(600_000))] {
        let start = json!({"path": format!("./{path}"), "schema": schema(), "initial_json": board(&title)});
        let openers = (0..3).map(|_| async { Editor::open_with(fixture.join("racer").await?, start.clone()).await });
        for editor in try_join_all(openers).await? {
            let seen = Snapshot::load(&[editor.state])?.tree_json(ROOT, Some(&Schema::from_json(schema())?))?;
            ensure!(
                seen == board(&title) && editor.headers == json!({"kind": "state", "path": path, "schema": schema()})
            );
        }
    }
    Ok(())
}

/// Returns the number of the only document's updates, the room's revision and the shard's last log index.
async fn counters(fixture: &Fixture) -> Result<[u64; 3]> {
    let list = ListDocumentsRequest { parent: ROOM_PATH.into(), ..Default::default() };
    let updates = fixture.client.list_documents(list).await?.documents.iter().map(|found| found.update_count).sum();
    let room = fixture.client.get_room(GetRoomRequest { name: ROOM_PATH.into(), ..Default::default() }).await?;
    Ok([updates, room.revision, highest_log_index(&fixture.cluster).await?])
}

fn schema() -> Value {
    schema_with_title("string")
}

fn schema_with_title(kind: &str) -> Value {
    let cards = json!({"type": "array", "items": {"anyOf": [{"$ref": "#/$defs/card"}]}});
    json!({"$root_tag_ref": "#/$defs/board", "$defs": {
        "board": {"properties": {"board": {"properties": {"cards": cards}}}},
        "card": {"properties": {"card": {"properties": {"title": {"type": kind}}}}},
    }})
}

fn board(title: &str) -> Value {
    json!({"board": {"cards": [{"card": {"title": title}}]}})
}

/// Returns the update in which a new Yjs client adds a card with three clocks.
fn card(client: u8, title: &str) -> Result<Bytes> {
    Ok(build(&Schema::from_json(schema())?, &board(title), YjsClient(client.into()), &|| client.to_string())?)
}

/// Starts `sync.open`, and returns its answer.
async fn start(socket: &mut Socket, mut headers: Value) -> Result<Value> {
    let request = socket.start_stream("sync", "open", CALL).await?;
    headers["kind"] = "start".into();
    socket.send_chunk(CALL, json!({"type": "binary", "headers": headers}), &[]).await?;
    Ok(socket.answer(request).await?.header)
}

/// A client with an open document. Like the SDKs, it sends back what it receives.
struct Editor {
    socket: Socket,
    /// The headers and the update of the first chunk.
    headers: Value,
    state: Bytes,
}

impl Editor {
    async fn open(socket: Socket, path: &str) -> Result<Editor> {
        Editor::open_with(socket, json!({"path": path, "schema": schema(), "initial_json": board("first")})).await
    }

    async fn open_with(mut socket: Socket, headers: Value) -> Result<Editor> {
        let answer = start(&mut socket, headers).await?;
        ensure!(answer["method"] == "open", "{answer}");
        let (mut chunk, data) = socket.next_chunk(CALL).await?;
        let mut editor = Editor { socket, headers: chunk["headers"].take(), state: STANDARD.decode(&data)?.into() };
        editor.send_text(&data).await?;
        Ok(editor)
    }

    async fn send(&mut self, update: &[u8]) -> Result<()> {
        self.send_text(STANDARD.encode(update).as_bytes()).await
    }

    async fn send_text(&mut self, data: &[u8]) -> Result<()> {
        self.socket.send_chunk(CALL, json!({"type": "binary", "headers": {"kind": "sync"}}), data).await
    }

    async fn receive_and_echo(&mut self) -> Result<Bytes> {
        let (chunk, data) = self.socket.next_chunk(CALL).await?;
        ensure!(chunk["headers"] == json!({"kind": "sync", "path": self.headers["path"]}), "{chunk}");
        self.send_text(&data).await?;
        Ok(STANDARD.decode(data)?.into())
    }

    /// Closes the input. The output must close too, without a further update.
    async fn close(&mut self) -> Result<()> {
        self.socket.send_chunk(CALL, json!({"type": "control", "method": "close"}), &[]).await?;
        let (chunk, _) = self.socket.next_chunk(CALL).await?;
        ensure!(chunk["method"] == "close", "{chunk}");
        Ok(())
    }
}
