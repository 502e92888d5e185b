//! Tests that a refused editor gets the refusal and its reason in the form that its protocol defines.

use anyhow::{Context, Result, ensure};
use conclave_auth::{Rights, TokenKey};
use conclave_proto::v1::{DeleteDocumentRequest, EditTextRequest, RenameDocumentRequest, TextEdit};
use conclave_tests::node::{Editor, EditorOptions, Protocol};
use conclave_types::{FeatureLevel, Timestamp};
use conclave_workload::news::ROOT;
use conclave_workload::patience::eventually;
use futures::future::try_join_all;

use crate::editors::scene::{Fixture, HOUR, minted, name_of, now, play, rights_for_one_path, text_consists_of_words};
use Protocol::{Hocuspocus, Pycrdt, YWebsocket};

/// Waits until the gateway refuses an editor access to its document. For y-websocket, the gateway closes the socket
/// with `code`. A Hocuspocus socket may carry several documents, so the gateway leaves it open. The gateway instead
/// sends a "denied" message or closes just that document.
async fn refusal(protocol: Protocol, code: u16, editor: &mut Editor) -> Result<()> {
    /// Code that Hocuspocus reports when a single document is closed.
    const CLOSED: u16 = 1000;
    let code = match (protocol, code) {
        (YWebsocket | Pycrdt, code) => code,
        (Hocuspocus, 4404) => CLOSED,
        (Hocuspocus, _) => {
            let denied = editor.event("denied").await?;
            ensure!(denied["reason"].as_str().is_some_and(|reason| !reason.is_empty()), "no reason: {denied}");
            return Ok(());
        }
    };
    let closed = editor.event("closed").await?;
    ensure!(closed["code"] == code, "{closed}, not {code}");
    ensure!(closed["reason"].as_str().is_some_and(|reason| !reason.is_empty()), "no reason: {closed}");
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_refused_editor_gets_an_error_code_and_reason() {
    play("a_refused_editor_gets_an_error_code_and_reason", async |scene| {
        let long_ago = Timestamp(now()?.0 - 2 * HOUR.as_millis() as u64);
        let expired = minted(&scene.key, Rights::admin(), long_ago)?;
        let forged_by = TokenKey { secret: [7; 32].into(), ..scene.key.clone() };
        let forged = minted(&forged_by, Rights::admin(), now()?)?;
        let elsewhere = minted(&scene.key, rights_for_one_path("elsewhere/*", false), now()?)?;
        let reader = minted(&scene.key, rights_for_one_path("notes/*", true), now()?)?;
        for protocol in Protocol::ALL {
            let proper = scene.opening(protocol, "notes/a");
            // Use a document path that contains `..`. Where the path is part of the URL, escape the slash, or the
            // client would resolve the `..` before sending it.
            let untidy = match protocol {
                YWebsocket | Pycrdt => "notes/..%2Fa",
                Hocuspocus => "notes/../a",
            };
            let mut cases = vec![
                ("no token", 4401, EditorOptions { token: "", ..proper }),
                ("a token that is none", 4401, EditorOptions { token: "nonsense", ..proper }),
                ("a forged token", 4401, EditorOptions { token: &forged, ..proper }),
                ("an expired token", 4401, EditorOptions { token: &expired, ..proper }),
                ("a token for another path", 4403, EditorOptions { token: &elsewhere, ..proper }),
                ("a room that is not there", 4404, EditorOptions { room: "nowhere", ..proper }),
                ("a name that no room has", 4400, EditorOptions { room: "No-Room", ..proper }),
                ("a document that a reader cannot make", 4404, EditorOptions { token: &reader, ..proper }),
                ("a path that goes up", 4400, EditorOptions { document: untidy, ..proper }),
                ("a path with an empty segment", 4400, EditorOptions { document: "notes//a", ..proper }),
            ];
            if protocol == YWebsocket {
                cases.push(("a document not to be made", 4404, EditorOptions { create: Some(false), ..proper }));
            }
            // Run the cases concurrently to save time. Each case takes a few seconds, because the socket of a refused
            // editor stays open that long.
            let refused = cases.into_iter().map(|(what, code, opening)| async move {
                let mut editor = scene.kit.open(opening)?;
                let refused = refusal(protocol, code, &mut editor).await;
                refused.with_context(|| format!("{}: {what}", protocol.name()))
            });
            try_join_all(refused).await?;
        }
        ensure!(!scene.has_document("notes/a").await?, "a refused editor made a document");
        Ok(())
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_read_only_editor_cannot_change_the_document() {
    play("a_read_only_editor_cannot_change_the_document", async |scene| {
        let reading = minted(&scene.key, rights_for_one_path("notes/*", true), now()?)?;
        for protocol in Protocol::ALL {
            let document = format!("notes/read-{}", protocol.name());
            let mut writer = scene.editor(protocol, &document).await?;
            writer.append("kept;").await?;
            let opening = EditorOptions { token: &reading, ..scene.opening(protocol, &document) };
            let mut reader = scene.kit.open(opening)?;
            if protocol == Hocuspocus {
                ensure!(reader.event("authenticated").await?["scope"] == "readonly", "another scope");
            }
            reader.until("the text", |state| state.is_settled() && state.text == "kept;").await?;
            reader.append("not this;").await?;
            if protocol == YWebsocket {
                reader.event("denied").await?;
            }
            // The read-only editor stays connected and receives other editors' edits. Other editors do not receive the
            // read-only editor's edits.
            writer.append("more;").await?;
            let expected = ["kept;", "not this;", "more;"].map(str::to_owned);
            let state = reader.until("what is written", |state| text_consists_of_words(&state.text, &expected)).await?;
            ensure!(state.look.connects == 1, "{} connections", state.look.connects);
            ensure!(protocol == YWebsocket || state.look.unsynced > Some(0), "what was refused counts as synced");
            let text = scene.text(&document).await?;
            ensure!(text == "kept;more;" && writer.read().await?.text == text, "the text is {text:?}");
        }
        Ok(())
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn deleting_a_document_closes_it_in_its_editors() {
    play("deleting_a_document_closes_it_in_its_editors", async |scene| {
        for protocol in Protocol::ALL {
            let document = format!("notes/deleted-{}", protocol.name());
            let mut editor = scene.editor(protocol, &document).await?;
            editor.append("x").await?;
            eventually("the text is there", || async {
                ensure!(scene.text(&document).await? == "x", "not yet");
                Ok(())
            })
            .await?;
            let request = DeleteDocumentRequest { name: name_of(&document), ..Default::default() };
            scene.client.delete_document(request).await?;
            refusal(protocol, 4404, &mut editor).await.with_context(|| protocol.name())?;
        }
        Ok(())
    })
    .await;
}

/// A change made to a document while one of its editors is offline.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Meanwhile {
    Deleted,
    Renamed,
    /// The document is deleted, and a new one is created at the same path.
    Replaced,
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_offline_editor_does_not_recreate_a_deleted_or_renamed_document() {
    play("an_offline_editor_does_not_recreate_a_deleted_or_renamed_document", async |scene| {
        eventually("the feature level that remembers documents", || async {
            let table = scene.cluster.lock().await.table().await?;
            ensure!(table.feature_level == FeatureLevel::LATEST, "not yet");
            Ok(())
        })
        .await?;
        let cases = Protocol::ALL.into_iter().flat_map(|protocol| {
            [Meanwhile::Deleted, Meanwhile::Renamed, Meanwhile::Replaced].map(|meanwhile| (protocol, meanwhile))
        });
        // Run the cases concurrently, because the socket of a refused editor stays open for a few seconds.
        let refused = cases.map(|(protocol, meanwhile)| async move {
            let refused = check_offline_editor_does_not_recreate_document(scene, protocol, meanwhile).await;
            refused.with_context(|| format!("{}: {meanwhile:?}", protocol.name()))
        });
        try_join_all(refused).await?;
        Ok(())
    })
    .await;
}

async fn check_offline_editor_does_not_recreate_document(
    scene: &Fixture,
    protocol: Protocol,
    meanwhile: Meanwhile,
) -> Result<()> {
    let document = format!("notes/{meanwhile:?}-{}", protocol.name());
    let elsewhere = format!("{document}-elsewhere");
    let mut editor = scene.editor(protocol, &document).await?;
    append_over_grpc(scene, &document, "program;").await?;
    editor.until("what a program wrote", |state| state.text == "program;").await?;
    editor.append("editor;").await?;
    let old_text = "program;editor;";
    eventually("the text is there", || async {
        ensure!(scene.text(&document).await? == old_text, "not yet");
        Ok(())
    })
    .await?;
    go_offline(&mut editor).await?;
    editor.append("offline;").await?;

    if meanwhile == Meanwhile::Renamed {
        let (name, new_name) = (name_of(&document), name_of(&elsewhere));
        scene.client.rename_document(RenameDocumentRequest { name, new_name, ..Default::default() }).await?;
    } else {
        let request = DeleteDocumentRequest { name: name_of(&document), ..Default::default() };
        scene.client.delete_document(request).await?;
    }
    if meanwhile == Meanwhile::Replaced {
        append_over_grpc(scene, &document, "new;").await?;
    }

    editor.connect().await?;
    refusal(protocol, 4404, &mut editor).await?;
    match meanwhile {
        Meanwhile::Deleted => ensure!(!scene.has_document(&document).await?, "it is back"),
        Meanwhile::Renamed => {
            ensure!(!scene.has_document(&document).await?, "it is back under its old name");
            let text = scene.text(&elsewhere).await?;
            ensure!(text == old_text, "under its new name, the text is {text:?}");
        }
        Meanwhile::Replaced => {
            let text = scene.text(&document).await?;
            ensure!(text == "new;", "the text of the new document is {text:?}");
        }
    }
    Ok(())
}

async fn append_over_grpc(scene: &Fixture, document: &str, text: &str) -> Result<()> {
    let edits = vec![TextEdit { insert: text.into(), ..Default::default() }];
    let request = EditTextRequest { name: name_of(document), root: ROOT.into(), edits, ..Default::default() };
    scene.client.edit_text(request).await?;
    Ok(())
}

/// Disconnects an editor and discards the resulting `closed` events.
async fn go_offline(editor: &mut Editor) -> Result<()> {
    editor.disconnect().await?;
    // Query the editor process once and wait for its response. The process prints the response after all its `closed`
    // events, so none of those events can arrive later.
    editor.look().await?;
    while editor.told("closed") {
        editor.event("closed").await?;
    }
    Ok(())
}
