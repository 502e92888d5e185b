//! Tests that all editors of a document converge to the same text, and that text reported as synced is durable.

use anyhow::{Result, ensure};
use conclave_tests::node::{Editor, EditorOptions, Protocol};
use conclave_workload::dice::choose_and_print_seed;
use conclave_workload::patience::eventually;
use futures::future::try_join;
use serde_json::json;
use tokio::sync::Mutex;

use crate::editors::scene::{Fixture, play, text_consists_of_words, words};
use Protocol::{Hocuspocus, YWebsocket};

/// Number of words that each concurrent writer types.
const WORDS: usize = 100;
/// Number of random edits per editor.
const EDITS: u32 = 200;

async fn type_at_end(editor: &mut Editor, words: &[String]) -> Result<()> {
    for word in words {
        editor.append(word).await?;
    }
    Ok(())
}

async fn type_at_start(editor: &mut Editor, words: &[String]) -> Result<()> {
    for word in words {
        editor.insert(0, word).await?;
    }
    Ok(())
}

/// Two editors and a gRPC client write to one document concurrently, and the editors see each other's awareness state.
async fn check_concurrent_writers_converge(scene: &Fixture, protocol: Protocol) -> Result<()> {
    let document = "notes/café 1";
    let mut ada = scene.editor(protocol, document).await?;
    let mut bob = scene.editor(protocol, document).await?;
    let [by_ada, by_bob, by_program] = ["a", "b", "p"].map(|writer| words(writer, WORDS));
    let editing = try_join(type_at_end(&mut ada, &by_ada), type_at_start(&mut bob, &by_bob));
    try_join(editing, scene.write(document, &by_program)).await?;
    let all: Vec<String> = [by_ada, by_bob, by_program].concat();
    let seen =
        ada.until("everybody's words", |state| state.is_settled() && text_consists_of_words(&state.text, &all)).await?;
    let same = bob.until("ada's text", |state| state.is_settled() && state.text == seen.text).await?;
    ensure!(same.state_vector.len() == seen.state_vector.len(), "the editors know different clients");
    eventually("the same text over gRPC", || async {
        let text = scene.text(document).await?;
        ensure!(text == seen.text, "a program reads {text:?}");
        Ok(())
    })
    .await?;

    ada.show(json!({"user": {"name": "Ada"}})).await?;
    let (ada_is, shown) = (seen.client, json!({"user": {"name": "Ada"}}));
    bob.until("ada", |state| state.awareness_of(ada_is) == Some(&shown)).await?;
    let mut late = scene.editor(protocol, document).await?;
    late.until("ada, who was there before", |state| state.awareness_of(ada_is) == Some(&shown)).await?;
    ada.end().await?;
    bob.until("ada is gone", |state| state.awareness_of(ada_is).is_none()).await?;
    late.until("ada is gone", |state| state.awareness_of(ada_is).is_none()).await?;

    // Give the editor `late` an awareness state, and then kill the editor. A killed editor cannot clear its own state,
    // so the server must do it.
    late.show(json!({"user": {"name": "Eve"}})).await?;
    let late_is = late.read().await?.client;
    bob.until("the late one", |state| state.awareness_of(late_is).is_some()).await?;
    drop(late);
    bob.until("the late one is gone", |state| state.awareness_of(late_is).is_none()).await?;
    bob.end().await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn y_websocket_editors_and_a_grpc_client_converge() {
    play("y_websocket_editors_and_a_grpc_client_converge", async |scene| {
        check_concurrent_writers_converge(scene, YWebsocket).await
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn hocuspocus_editors_and_a_grpc_client_converge() {
    play("hocuspocus_editors_and_a_grpc_client_converge", async |scene| {
        check_concurrent_writers_converge(scene, Hocuspocus).await
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn edits_that_hocuspocus_reports_as_synced_are_durable() {
    play("edits_that_hocuspocus_reports_as_synced_are_durable", async |scene| {
        let mut editor = scene.editor(Hocuspocus, "notes/synced").await?;
        let mut typed = String::new();
        for word in words("w", 20) {
            editor.append(&word).await?;
            typed.push_str(&word);
            editor.until("nothing is unsynced", |state| state.look.unsynced == Some(0)).await?;
            // The editor reports that all its changes are synced, so a single read must return them. Do not retry the
            // read.
            let text = scene.text("notes/synced").await?;
            ensure!(text == typed, "{typed:?} is synced, and a program reads {text:?}");
        }
        editor.end().await
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn stateless_messages_reach_only_other_editors_of_the_document() {
    play("stateless_messages_reach_only_other_editors_of_the_document", async |scene| {
        let [here, there] = ["notes/here", "notes/there"];
        let mut one = scene.editor(Hocuspocus, here).await?;
        let mut two = scene.editor(Hocuspocus, here).await?;
        let mut three = scene.editor(Hocuspocus, there).await?;
        let mut four = scene.editor(Hocuspocus, there).await?;
        one.say("to here").await?;
        ensure!(two.event("stateless").await?["payload"] == "to here", "another payload");
        three.say("to there").await?;
        let first = four.event("stateless").await?;
        ensure!(first["payload"] == "to there", "who has another document open was told {first}");
        two.say("back").await?;
        let first = one.event("stateless").await?;
        ensure!(first["payload"] == "back", "the sender was told {first}");
        Ok(())
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn random_edits_through_two_gateways_converge() {
    play("random_edits_through_two_gateways_converge", async |scene| {
        let document = "notes/random";
        let second = scene.cluster.lock().await.start_extra_gateway()?;
        let seed = choose_and_print_seed("editors");
        let mut editors = Vec::new();
        for gateway in [&scene.gateway, &second.address] {
            for protocol in Protocol::ALL {
                editors.push(scene.kit.open(EditorOptions { gateway, ..scene.opening(protocol, document) })?);
            }
        }
        for editor in &mut editors {
            editor.event("synced").await?;
        }
        for (editor, seed) in editors.iter_mut().zip(seed..) {
            editor.scribble(seed as u32, EDITS).await?;
        }
        for editor in &mut editors {
            editor.event("scribbled").await?;
        }
        // Open one new editor per client library. A new editor must load the stored document, so the comparison below
        // also checks that Yjs and pycrdt load it correctly.
        for protocol in scene.protocols() {
            editors.push(scene.editor(protocol, document).await?);
        }
        let editors = Mutex::new(editors);
        eventually("the same text everywhere", || async {
            let text = scene.text(document).await?;
            let mut clocks = None;
            for editor in editors.lock().await.iter_mut() {
                let state = editor.read().await?;
                ensure!(state.text == text, "an editor holds {:?}, a program reads {text:?}", state.text);
                let known = clocks.get_or_insert(state.state_vector.len());
                ensure!(*known == state.state_vector.len(), "an editor knows other clients");
            }
            Ok(())
        })
        .await
    })
    .await;
}
