//! Tests editors that misbehave, by mistake or on purpose. A misbehaving editor gets an error, and other editors are
//! not affected.

use anyhow::{Result, ensure};
use conclave_document::Replica;
use conclave_proto::v1::PushUpdateRequest;
use conclave_tests::node::{Editor, Protocol, State};
use conclave_types::YjsClient;
use conclave_types::limits::{MAX_DOCUMENT_BYTES, MAX_UPDATE_BYTES, UPDATE_PART_BYTES};

use crate::editors::scene::{Fixture, name_of, play_bulk};
use Protocol::{Hocuspocus, YWebsocket};

/// Size of each text that the test inserts to fill a document. With 64 bytes of encoding overhead, each update takes
/// `UPDATE_PART_BYTES`. The document's size limit is a multiple of that size, so such updates fill the document
/// exactly.
const FILLING_BYTES: usize = UPDATE_PART_BYTES - 64;
/// Number of bytes sent to an editor that does not read: more than the buffers between two processes hold.
const UNREAD_BYTES: usize = 16 << 20;
const PASTE_BYTES: usize = 256 << 10;

async fn two_editors(scene: &Fixture, protocol: Protocol, document: &str) -> Result<[Editor; 2]> {
    Ok([scene.editor(protocol, document).await?, scene.editor(protocol, document).await?])
}

/// Waits until an editor is told why its edit was refused. A Hocuspocus editor gets the reason as a `stateless` event,
/// other editors as a `denied` event.
async fn wait_for_denial_reason(protocol: Protocol, editor: &mut Editor) -> Result<()> {
    let (event, field) = if protocol == Hocuspocus { ("stateless", "payload") } else { ("denied", "reason") };
    let denied = editor.event(event).await?;
    ensure!(denied[field].as_str().is_some_and(|reason| !reason.is_empty()), "no reason: {denied}");
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_invalid_or_oversized_update_is_denied_and_editing_continues() {
    play_bulk("an_invalid_or_oversized_update_is_denied_and_editing_continues", async |scene| {
        for protocol in Protocol::ALL {
            let document = format!("notes/denied-{}", protocol.name());
            let [mut ada, mut bob] = two_editors(scene, protocol, &document).await?;
            ada.append("a;").await?;
            bob.until("the first word", |state| state.text == "a;").await?;
            ada.send_document_as_v2_update().await?;
            wait_for_denial_reason(protocol, &mut ada).await?;
            ada.append("b;").await?;
            bob.until("a word after it", |state| state.text == "a;b;").await?;
            let is_unsynced = |state: &State| protocol == YWebsocket || state.look.unsynced > Some(0);
            ada.until("what was refused to stay unsynced", is_unsynced).await?;
            // Insert one value that exceeds the update size limit. A single value cannot be split into smaller updates.
            ada.embed(MAX_UPDATE_BYTES + 1).await?;
            wait_for_denial_reason(protocol, &mut ada).await?;
            bob.append("c;").await?;
            ada.until("what others write", |state| state.text == "a;b;c;").await?;
            // Check that an edit made after the refused oversized value is still stored.
            ada.append("d;").await?;
            bob.until("a word after the value", |state| state.text == "a;b;c;d;").await?;
            // In Yjs, the edit "d;" depends on the oversized value, which the server refused. Because that dependency
            // is missing, the server asks the editor for its full state, and stores all of it except the oversized
            // value.
            let is_synced = |state: &State| state.text == "a;b;c;d;" && state.look.unsynced.unwrap_or(0) == 0;
            let state = ada.until("all but the value to be synced", is_synced).await?;
            ensure!(state.look.connects == 1, "{} connections", state.look.connects);
        }
        Ok(())
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_document_at_its_size_limit_allows_reads_and_deletions() {
    play_bulk("a_document_at_its_size_limit_allows_reads_and_deletions", async |scene| {
        let document = "notes/full";
        let mut writer = scene.editor(YWebsocket, document).await?;
        writer.append("text").await?;
        let (mut filler, filling) = (Replica::new(YjsClient(9)), "x".repeat(FILLING_BYTES));
        for _ in 0..MAX_DOCUMENT_BYTES as usize / UPDATE_PART_BYTES {
            // Insert at the start, because Yjs would merge appended texts, and copy the whole text each time.
            let update = filler.insert("filling", 0, &filling)?;
            scene
                .client
                .push_update(PushUpdateRequest { name: name_of(document), update, ..Default::default() })
                .await?;
        }
        let mut reader = scene.editor(YWebsocket, document).await?;
        reader.until("the text", |state| state.text == "text").await?;
        reader.append(&"more".repeat(4 << 10)).await?;
        wait_for_denial_reason(YWebsocket, &mut reader).await?;
        reader.delete(0, 2).await?;
        writer.until("the deletion, and nothing else", |state| state.text == "xt").await?;
        Ok(())
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_editor_that_never_reads_does_not_block_others() {
    play_bulk("an_editor_that_never_reads_does_not_block_others", async |scene| {
        for protocol in Protocol::ALL {
            let document = format!("notes/unread-{}", protocol.name());
            let mut lazy = scene.editor(protocol, &document).await?;
            lazy.stop_reading().await?;
            let [mut writer, mut reader] = two_editors(scene, protocol, &document).await?;
            let paste = "x".repeat(PASTE_BYTES);
            for _ in 0..UNREAD_BYTES / PASTE_BYTES {
                writer.insert(0, &paste).await?;
            }
            reader.wait_for_status("all that is pasted", |look| look.length == UNREAD_BYTES).await?;
            let told = lazy.look().await?;
            ensure!(told.length < UNREAD_BYTES, "it did read");
        }
        Ok(())
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn after_an_awareness_flood_other_editors_see_the_newest_state() {
    play_bulk("after_an_awareness_flood_other_editors_see_the_newest_state", async |scene| {
        for protocol in Protocol::ALL {
            let document = format!("notes/flood-{}", protocol.name());
            let [mut ada, mut bob] = two_editors(scene, protocol, &document).await?;
            let ada_is = ada.read().await?.client;
            let updates: u32 = 20_000;
            ada.flood(updates).await?;
            ada.append("typed behind it").await?;
            let has_all = |state: &State| {
                let newest = state.awareness_of(ada_is).is_some_and(|shown| shown["time"] == updates);
                newest && state.text == "typed behind it"
            };
            bob.until("the newest, and the text", has_all).await?;
        }
        Ok(())
    })
    .await;
}
