//! Tests that no typed text is lost when a host or the gateway is killed, or when an editor is offline.

use std::time::Duration;

use anyhow::{Result, ensure};
use conclave_tests::fixture::{kill_and_restart_leader, reach};
use conclave_tests::node::{Editor, Protocol, State};
use conclave_tests::progress::Progress;
use futures::future::{try_join, try_join_all};
use tokio::sync::watch;
use tokio::time::interval;

use crate::editors::scene::{ROOM, play, text_consists_of_words};

/// Interval between keystrokes. It is short, so that many edits are in flight when a process is killed.
const KEYSTROKE: Duration = Duration::from_millis(10);
/// Size of the pasted text: several times the size of one stored update.
const PASTED_BYTES: usize = 3 << 20;

/// Types words until `stop` is set, and returns them.
async fn keep_typing(editor: &mut Editor, writer: String, mut stop: watch::Receiver<bool>) -> Result<Vec<String>> {
    let (mut pace, mut typed) = (interval(KEYSTROKE), Vec::new());
    while !*stop.borrow_and_update() {
        pace.tick().await;
        let word = format!("{writer}-{};", typed.len());
        editor.append(&word).await?;
        typed.push(word);
    }
    Ok(typed)
}

/// Makes all editors type until the future `losing` completes, and returns the typed words. The future `losing` injects
/// a fault and waits until the cluster has recovered.
async fn type_during_fault(
    editors: &mut [Editor],
    act: &str,
    losing: impl Future<Output = Result<()>>,
) -> Result<Vec<String>> {
    let (stop, stopped) = watch::channel(false);
    let losing = async {
        losing.await?;
        stop.send_replace(true);
        Ok(())
    };
    let typing = editors.iter_mut().enumerate();
    let typing = typing.map(|(writer, editor)| keep_typing(editor, format!("{act}{writer}"), stopped.clone()));
    let (typed, ()) = try_join(try_join_all(typing), losing).await?;
    Ok(typed.concat())
}

/// Waits until every editor holds exactly these words, all in the same order.
async fn wait_until_editors_show_words(editors: &mut [Editor], words: &[String]) -> Result<Vec<State>> {
    let mut states = Vec::new();
    for editor in editors {
        states.push(
            editor.until("all words", |state| state.is_settled() && text_consists_of_words(&state.text, words)).await?,
        );
    }
    ensure!(states.iter().all(|state| state.text == states[0].text), "the editors hold different texts");
    Ok(states)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn no_edit_is_lost_when_the_leader_or_gateway_is_killed() {
    play("no_edit_is_lost_when_the_leader_or_gateway_is_killed", async |scene| {
        let document = "notes/through";
        let mut editors = Vec::new();
        for protocol in scene.protocols() {
            editors.push(scene.editor(protocol, document).await?);
        }
        let progress = Progress::begin();
        let typing = async {
            let losing = async {
                kill_and_restart_leader(scene.cluster.clone(), ROOM, &progress, 300).await?;
                reach(&progress, progress.events() + 200).await;
                Ok(())
            };
            let mut typed = type_during_fault(&mut editors, "host", losing).await?;
            for State { look, .. } in wait_until_editors_show_words(&mut editors, &typed).await? {
                ensure!(look.connects == 1, "the loss of a host was seen by an editor: {} connections", look.connects);
            }
            let losing = async {
                reach(&progress, progress.events() + 100).await;
                scene.cluster.lock().await.restart_gateway()?;
                // Wait for 300 more document updates, which shows that the editors have reconnected.
                reach(&progress, progress.events() + 300).await;
                Ok(())
            };
            typed.extend(type_during_fault(&mut editors, "gateway", losing).await?);
            let states = wait_until_editors_show_words(&mut editors, &typed).await?;
            ensure!(states.iter().all(|state| state.look.connects > 1), "the gateway's end was not seen by an editor");
            let text = scene.text(document).await?;
            ensure!(text == states[0].text, "a program reads another text: {text:?}");
            eprintln!("{} words by {} editors", typed.len(), editors.len());
            Ok(())
        };
        tokio::select! {
            typed = typing => typed,
            ended = scene.follow(document, &progress) => ended,
        }
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn offline_edits_sync_after_reconnecting() {
    play("offline_edits_sync_after_reconnecting", async |scene| {
        for protocol in Protocol::ALL {
            let document = format!("notes/offline-{}", protocol.name());
            let mut away = scene.editor(protocol, &document).await?;
            let mut here = scene.editor(protocol, &document).await?;
            away.append("first;").await?;
            here.until("the first word", |state| state.text == "first;").await?;
            away.disconnect().await?;
            away.append("away;").await?;
            away.delete(0, 2).await?;
            here.append("here;").await?;
            here.until("a word of its own", |state| state.is_settled()).await?;
            away.connect().await?;
            let words = ["rst;", "away;", "here;"].map(str::to_owned);
            let seen =
                here.until("what was typed offline", |state| text_consists_of_words(&state.text, &words)).await?;
            let back =
                away.until("what the other typed", |state| state.is_settled() && state.text == seen.text).await?;
            ensure!(back.look.connects == 2, "{} connections", back.look.connects);
            let text = scene.text(&document).await?;
            ensure!(text == seen.text, "a program reads {text:?}");
        }
        Ok(())
    })
    .await;
}

/// Returns a large text with characters of one to four UTF-8 bytes, and of one or two UTF-16 units.
fn pasted() -> String {
    let lines = (0..).map(|line| format!("{line}: Grüße, 世界 😀\n"));
    let within = |bytes: &mut usize, line: String| {
        *bytes += line.len();
        (*bytes <= PASTED_BYTES).then_some(line)
    };
    lines.scan(0, within).collect()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_3_mib_offline_paste_syncs_after_reconnecting() {
    play("a_3_mib_offline_paste_syncs_after_reconnecting", async |scene| {
        let pasted = pasted();
        for protocol in Protocol::ALL {
            let document = format!("notes/pasted-{}", protocol.name());
            let mut away = scene.editor(protocol, &document).await?;
            let mut here = scene.editor(protocol, &document).await?;
            away.disconnect().await?;
            away.append(&pasted).await?;
            away.connect().await?;
            here.until("what was pasted", |state| state.text == pasted).await?;
            let settled = away.until("to be settled", |state| state.is_settled()).await?;
            ensure!(settled.look.connects == 2, "{}: {} connections", protocol.name(), settled.look.connects);
            ensure!(scene.text(&document).await? == pasted, "a program reads another text");
            // Check that editing still works after the large paste.
            away.append("end").await?;
            here.until("what follows", |state| state.text.ends_with("end")).await?;
        }
        Ok(())
    })
    .await;
}
