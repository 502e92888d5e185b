//! Tests the toolkit `storage` and the files API.

use anyhow::{Result, ensure};
use conclave_proto::v1::{DescribeFilesRequest, PutFileRequest};
use conclave_workload::patience::eventually;
use serde_json::{Value, json};

use super::fixture::{Fixture, ROOM_PATH, with_sdks};
use super::sdk::Sdk;
use super::socket::Socket;

#[test]
fn files_and_documents_form_one_tree_that_keeps_to_grants_and_holds_no_partial_upload() {
    with_sdks(1, async |fixture| {
        let output = Sdk::NewestPython.run(fixture, "meshagent/room_files.py", &["--timeout", "60"]).await?;
        ensure!(output.contains("6 passed"), "{output}");
        Box::pin(native_file_is_announced_and_its_download_ends_without_a_further_pull(fixture)).await?;
        Box::pin(upload_of_a_lost_connection_leaves_nothing(fixture)).await
    });
}

async fn native_file_is_announced_and_its_download_ends_without_a_further_pull(fixture: &Fixture) -> Result<()> {
    let mut socket = fixture.join("alice").await?;
    let put = PutFileRequest { name: format!("{ROOM_PATH}/files/n.txt"), data: "abcd".into(), ..Default::default() };
    fixture.client.call(put).await?;
    let event = socket.find(&|message| message.header["path"] == "n.txt").await?;
    assert_eq!((event.kind.as_str(), &event.header["participant_id"]), ("storage.file.updated", &json!("native")));

    start(&mut socket, "download", json!({"kind": "start", "path": "n.txt", "chunk_size": 2})).await?;
    let described = json!({"kind": "start", "name": "n.txt", "mime_type": "text/plain", "size": 4});
    assert_eq!(socket.next_chunk("download").await?.0, binary(described));
    for expected in ["ab", "cd"] {
        socket.send_chunk("download", binary(json!({"kind": "pull"})), &[]).await?;
        assert_eq!(socket.next_chunk("download").await?.1, expected);
    }
    assert_eq!(socket.next_chunk("download").await?.0["status_code"], 1000);
    Ok(())
}

async fn upload_of_a_lost_connection_leaves_nothing(fixture: &Fixture) -> Result<()> {
    let mut socket = fixture.join("alice").await?;
    start(&mut socket, "upload", json!({"kind": "start", "path": "half"})).await?;
    socket.send_chunk("upload", binary(json!({"kind": "data"})), &vec![7; 1_500_000]).await?;
    wait_for_uploads(fixture, 1).await?;
    drop(socket);
    wait_for_uploads(fixture, 0).await?;
    let answer = fixture.join("bob").await?.invoke("storage", "exists", json!({"path": "half"})).await?;
    assert_eq!(answer["json"], json!({"exists": false}));
    Ok(())
}

/// Starts a stream whose call id is the tool's name.
async fn start(socket: &mut Socket, tool: &str, headers: Value) -> Result<()> {
    socket.start_stream("storage", tool, tool).await?;
    socket.send_chunk(tool, binary(headers), &[]).await
}

fn binary(headers: Value) -> Value {
    json!({"type": "binary", "headers": headers})
}

async fn wait_for_uploads(fixture: &Fixture, count: u64) -> Result<()> {
    eventually("the number of unfinished uploads", || async {
        let files =
            fixture.client.call(DescribeFilesRequest { parent: ROOM_PATH.into(), ..Default::default() }).await?;
        ensure!(files.upload_count == count, "{files:?}");
        Ok(())
    })
    .await
}
