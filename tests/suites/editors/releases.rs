//! Tests that every supported release of the Yjs providers stays connected, reconnects, and does not flood the gateway
//! with reconnects.
//!
//! One test leaves editors idle for half a minute. That test runs all releases concurrently, so that it waits only
//! once.

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use conclave_auth::Rights;
use conclave_tests::node::{Editor, EditorOptions, Protocol, Release, State};
use conclave_types::Timestamp;
use conclave_workload::patience::eventually;
use futures::future::{try_join, try_join_all};
use serde_json::json;

use crate::editors::scene::{Fixture, HOUR, minted, now, play, text_consists_of_words};
use Protocol::{Hocuspocus, Pycrdt, YWebsocket};

/// Time for which an idle editor must stay connected. It is longer than a Yjs provider's timeout: every 3 s, the
/// provider checks whether it has received a message in the last 30 s, and reconnects if not.
const QUIET: Duration = Duration::from_secs(36);
/// Delay of the Yjs provider's `token` callback, in milliseconds. The delay exceeds 10 s to catch a regression: an
/// earlier gateway version waited only 10 s for the token.
const SLOW_TOKEN: &str = "12000";
/// Remaining lifetime of a token that is meant to expire while an editor has a document open.
const SHORT: Duration = Duration::from_secs(15);
/// Sizes of two pictures as data URLs, in bytes. `PORTRAIT_BYTES` is within the size limit of an awareness state, and
/// `POSTER_BYTES` is over it.
const PORTRAIT_BYTES: usize = 6 << 10;
const POSTER_BYTES: usize = 100 << 10;

/// Opens one document with every tested release of the Yjs providers. The editors write, see each other's awareness
/// state, lose their connections and reconnect.
async fn check_all_provider_versions_interoperate(scene: &Fixture) -> Result<()> {
    let document = "notes/together";
    let opened = scene.releases().into_iter().map(|release: Release| async move {
        let mut editor =
            scene.kit.start_editor_using_provider_release(release, scene.opening(release.protocol, document), &[])?;
        editor.event("synced").await?;
        anyhow::Ok((release, editor))
    });
    let mut editors = try_join_all(opened).await?;
    let mut words = Vec::new();
    for (release, editor) in &mut editors {
        words.push(format!("{};", release.package));
        editor.append(&words[words.len() - 1]).await?;
    }
    wait_until_editors_show_words(&mut editors, &words).await?;

    // Skip pycrdt, which does not implement awareness.
    for (release, editor) in editors.iter_mut().filter(|(release, _)| release.protocol != Pycrdt) {
        let portrait = "x".repeat(PORTRAIT_BYTES);
        editor.show(json!({"user": {"name": release.package, "portrait": portrait}})).await?;
    }
    wait_for_all_user_portraits(&mut editors).await?;

    for (release, editor) in editors.iter_mut().filter(|(release, _)| release.protocol != Pycrdt) {
        editor.cut().await?;
        words.push(format!("{} without a line;", release.package));
        editor.append(&words[words.len() - 1]).await?;
    }
    for (release, state) in wait_until_editors_show_words(&mut editors, &words).await? {
        let expected = if release.protocol == Pycrdt { 1 } else { 2 };
        ensure!(state.look.connects == expected, "{}: {} connections", release.package, state.look.connects);
    }
    wait_for_all_user_portraits(&mut editors).await?;
    let text = scene.text(document).await?;
    ensure!(text_consists_of_words(&text, &words), "a program reads {text:?}");
    Ok(())
}

async fn wait_until_editors_show_words(
    editors: &mut [(Release, Editor)],
    words: &[String],
) -> Result<Vec<(Release, State)>> {
    let holding = editors.iter_mut().map(|(release, editor)| async move {
        let state =
            editor.until("all words", |state| state.is_settled() && text_consists_of_words(&state.text, words)).await?;
        anyhow::Ok((*release, state))
    });
    try_join_all(holding).await
}

async fn wait_for_all_user_portraits(editors: &mut [(Release, Editor)]) -> Result<()> {
    let seeing = editors.iter_mut().filter(|(release, _)| release.protocol != Pycrdt).map(|(_, editor)| async move {
        let sees_all = |state: &State| {
            Release::ALL.iter().all(|release| sees_user_with_profile_picture(state, release.package, PORTRAIT_BYTES))
        };
        editor.until("everybody with a portrait", sees_all).await
    });
    try_join_all(seeing).await.map(drop)
}

/// Returns true if the editor's awareness shows a user with this name whose profile picture has `portrait` bytes.
fn sees_user_with_profile_picture(state: &State, name: &str, portrait: usize) -> bool {
    state.awareness.values().any(|shown| {
        let seen = shown["user"]["portrait"].as_str().map_or(0, str::len);
        shown["user"]["name"] == name && seen == portrait
    })
}

/// With every release of the Yjs providers, an idle editor must stay connected. An edit that the editor makes after the
/// idle time must be stored.
async fn check_idle_editors_stay_connected(scene: &Fixture) -> Result<()> {
    let staying = scene.releases().into_iter().enumerate().map(|(number, release)| async move {
        let document = format!("notes/quiet-{number}");
        // Make the editor slow to fetch its token. Only Hocuspocus fetches the token through a callback, so the option
        // applies only there. y-websocket puts its token in the URL, and the pycrdt test program takes no options.
        let options: &[&str] = if release.protocol == Hocuspocus { &["--token-takes", SLOW_TOKEN] } else { &[] };
        let mut editor = scene.kit.start_editor_using_provider_release(
            release,
            scene.opening(release.protocol, &document),
            options,
        )?;
        editor.event("synced").await?;
        editor.assert_stays_connected(QUIET).await?;
        editor.append("still here").await?;
        eventually("what was typed after the pause", || async {
            ensure!(scene.text(&document).await? == "still here", "not yet");
            Ok(())
        })
        .await?;
        let look = editor.look().await?;
        ensure!(look.connects == 1, "{}: {} connections", release.package, look.connects);
        anyhow::Ok(())
    });
    try_join_all(staying).await.map(drop)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn each_yjs_provider_version_can_edit_reconnect_and_stay_connected_while_idle() {
    play("each_yjs_provider_version_can_edit_reconnect_and_stay_connected_while_idle", async |scene| {
        try_join(check_all_provider_versions_interoperate(scene), check_idle_editors_stay_connected(scene))
            .await
            .map(drop)
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn every_provider_release_reconnects_with_a_renewed_token() {
    play("every_provider_release_reconnects_with_a_renewed_token", async |scene| {
        let ends_soon = Timestamp(now()?.0 - (HOUR - SHORT).as_millis() as u64);
        let ending = &minted(&scene.key, Rights::admin(), ends_soon)?;
        let returning = Release::ALL.into_iter().enumerate().map(|(number, release)| async move {
            let document = format!("notes/renewed-{number}");
            let opening = EditorOptions { token: ending, ..scene.opening(release.protocol, &document) };
            let mut editor =
                scene.kit.start_editor_using_provider_release(release, opening, &["--renewed", &scene.token])?;
            editor.event("synced").await?;
            editor.event("closed").await?;
            editor.append("with a new token").await?;
            let state = editor.until("to be back", |state| state.is_settled() && state.look.connects > 1).await?;
            ensure!(state.look.connects == 2, "{}: {} connections", release.package, state.look.connects);
            eventually("what was typed meanwhile", || async {
                ensure!(scene.text(&document).await? == "with a new token", "not yet");
                Ok(())
            })
            .await
            .with_context(|| release.package)
        });
        try_join_all(returning).await.map(drop)
    })
    .await;
}

/// Guards against a reconnect loop: y-websocket before 3.1 reconnects immediately whenever the server closes its
/// socket.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_editor_with_an_invalid_token_does_not_reconnect_in_a_tight_loop() {
    play("an_editor_with_an_invalid_token_does_not_reconnect_in_a_tight_loop", async |scene| {
        let refused = Release::ALL.into_iter().map(|release| async move {
            let opening = EditorOptions { token: "nonsense", ..scene.opening(release.protocol, "notes/refused") };
            let mut editor = scene.kit.start_editor_using_provider_release(release, opening, &[])?;
            editor.event("denied").await?;
            if release.protocol == YWebsocket {
                let closed = editor.event("closed").await?;
                ensure!(closed["code"] == 4401, "{closed}");
            }
            let look = editor.look().await?;
            ensure!(look.connects == 1, "{}: {} connections", release.package, look.connects);
            anyhow::Ok(())
        });
        try_join_all(refused).await.map(drop)
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_oversized_picture_is_removed_from_the_awareness_state() {
    play("an_oversized_picture_is_removed_from_the_awareness_state", async |scene| {
        for protocol in Protocol::ALL {
            let document = format!("notes/poster-{}", protocol.name());
            let mut ada = scene.editor(protocol, &document).await?;
            let mut bob = scene.editor(protocol, &document).await?;
            ada.show(json!({"user": {"name": "ada", "portrait": "x".repeat(POSTER_BYTES)}})).await?;
            bob.until("ada without her picture", |state| sees_user_with_profile_picture(state, "ada", 0)).await?;
            // The oversized picture must also disappear from Ada's own copy of her awareness state.
            ada.until("that it is too large", |state| sees_user_with_profile_picture(state, "ada", 0)).await?;
            ensure!(protocol == Hocuspocus || ada.told("denied"), "y-websocket was not told the reason");
        }
        Ok(())
    })
    .await;
}
