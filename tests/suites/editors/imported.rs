//! Tests the import of large existing documents: the first editor that opens one uploads its whole state.

use std::time::Instant;

use anyhow::{Context, Result, ensure};
use conclave_tests::editor::replay_trace_locally;
use conclave_tests::node::Protocol;
use conclave_tests::trace::{self, ConcurrentEditingTrace};
use conclave_workload::patience::eventually;

use crate::editors::scene::{Fixture, play_bulk};

/// Number of generated edits per document when the recorded traces are not available.
const STAND_IN_EDITS: usize = 20_000;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn first_editor_uploads_a_large_existing_document_completely() {
    play_bulk("first_editor_uploads_a_large_existing_document_completely", async |scene| {
        for (paper, protocol) in [("automerge-paper", Protocol::YWebsocket), ("sveltecomponent", Protocol::Hocuspocus)]
        {
            import(scene, paper, protocol, trace::load(paper, STAND_IN_EDITS)?.into()).await?;
        }
        let paper = "friendsforever";
        import(scene, paper, Protocol::Hocuspocus, trace::load_concurrent_trace(paper, STAND_IN_EDITS)?).await
    })
    .await;
}

async fn import(scene: &Fixture, paper: &str, protocol: Protocol, typed: ConcurrentEditingTrace) -> Result<()> {
    let document = replay_trace_locally(&typed)?;
    let folder = tempfile::tempdir()?;
    let state = folder.path().join(paper);
    std::fs::write(&state, &document)?;
    let state = state.to_str().context("a folder whose name is no text")?;

    let mut editor = scene.kit.start_editor_using_provider_release(
        protocol.newest(),
        scene.opening(protocol, paper),
        &["--state", state],
    )?;
    editor.event("synced").await?;
    let began = Instant::now();
    eventually("the whole text over gRPC", async || {
        let text = scene.text(paper).await?;
        ensure!(text == typed.end, "a program reads {} of {} characters", text.len(), typed.end.len());
        Ok(())
    })
    .await?;
    let (edits, took) = (typed.authors.iter().map(Vec::len).sum::<usize>(), began.elapsed());
    eprintln!("{paper}: {edits} edits, {} characters, imported by {} in {took:.1?}", typed.end.len(), protocol.name());
    let mut reader = scene.editor(protocol, paper).await?;
    reader.until("the same text", |state| state.text == typed.end).await?;
    reader.end().await?;
    editor.end().await
}
