//! Calls in a healthy cluster.

use anyhow::{Result, ensure};
use conclave_client::{CallSender, ToolCall};
use conclave_proto::v1::*;
use conclave_tests::status::{expect_no_extra_entries, highest_log_index};
use conclave_types::limits::CALL_WINDOW_BYTES;
use futures::FutureExt;
use tokio::{join, try_join};

use super::{ROOM, Scene, echo_once, item, refused, run, streaming, toolkit, unary};

const ITEM_BYTES: usize = 64 << 10;

pub async fn calls_return_results_and_errors(scene: &Scene) -> Result<()> {
    expect_no_extra_entries(async |_| call_in_every_way(scene).await).await
}

/// Returns the number of entries by which the log grew.
async fn call_in_every_way(scene: &Scene) -> Result<u64> {
    let log_index = highest_log_index(&scene.cluster).await?;
    let (provider, mut offer) = scene.provide("echo").await?;
    for input in [item(""), item("hello"), CallItem { metadata: "m".into(), ..item(b"large".repeat(400_000)) }] {
        let (output, ()) = try_join!(scene.caller.call_tool(run("echo"), input.clone()), echo_once(&mut offer))?;
        ensure!(output == input);
        let request = CallToolRequest { input: Some(input), ..unary("echo") };
        let (response, ()) = try_join!(scene.ada.call_tool(request), echo_once(&mut offer))?;
        ensure!(response.output == Some(output));
    }
    let fail = offer.next().map(|call| call.map(|call| call.output.fail(42, &"ü".repeat(9_000))));
    let error = refused(join!(scene.ada.call_tool(unary("echo")), fail).0, ErrorReason::ToolFailed)?;
    ensure!(error.metadata["code"] == "42" && error.message.starts_with("üü"), "{error:?}");
    let finish = offer.next().map(|call| call.map(|call| call.output.finish()));
    let (mut empty, ()) = try_join!(scene.ada.stream_tool(streaming("echo")), finish)?;
    ensure!(empty.next().await?.is_none());
    refused(scene.caller.call_tool(ToolCall::new("echo", "walk"), item("")).await, ErrorReason::ToolNotFound)?;

    let answered = scene.caller.stream_tool(run("echo"), item("last"))?;
    let unanswered = scene.caller.stream_tool(run("echo"), item(""))?;
    echo_once(&mut offer).await?;
    let _running = offer.next().await?;
    provider.close().await;
    ensure!(answered.last().await? == item("last"));
    refused(unanswered.last().await, ErrorReason::OutcomeUnknown)?;
    refused(scene.ada.call_tool(unary("echo")).await, ErrorReason::ToolUnavailable)?;
    Ok(highest_log_index(&scene.cluster).await? - log_index)
}

pub async fn toolkits_are_listed_until_they_are_withdrawn(scene: &Scene) -> Result<()> {
    let (provider, mut first) = scene.provide("a").await?;
    let second = provider.offer(toolkit("b-2 / Б")).await?;
    let mut private = provider.offer(Toolkit { private: true, ..toolkit("c") }).await?;
    ensure!(list(scene, "").await? == ["a", "b-2 / Б"] && list(scene, "bob#a").await? == ["a", "b-2 / Б", "c"]);
    refused(scene.ada.call_tool(unary("c")).await, ErrorReason::ToolUnavailable)?;
    try_join!(
        scene.ada.call_tool(CallToolRequest { provider: "bob#a".into(), ..unary("c") }),
        echo_once(&mut private)
    )?;
    second.withdraw().await;
    ensure!(list(scene, "").await? == ["a"]);
    let name = format!("{ROOM}/participants/bob#a");
    provider.detach_participant(DetachParticipantRequest { name, ..Default::default() }).await?;
    refused(first.next().await, ErrorReason::ParticipantNotFound)?;
    ensure!(list(scene, "bob#a").await?.is_empty());
    Ok(())
}

pub async fn stopped_reader_slows_only_its_own_writer(scene: &Scene) -> Result<()> {
    let (_provider, mut offer) = scene.provide("flood").await?;
    let (mut input, mut output) = scene.caller.open_call(run("flood"))?;
    let mut stopped = offer.next().await?;
    let credit = CALL_WINDOW_BYTES as usize / ITEM_BYTES;
    ensure!([fill(&mut input), fill(&mut stopped.output)] == [credit; 2]);
    // The same two sessions exchange more than all buffers between them hold.
    for _ in 0..100 {
        try_join!(scene.caller.call_tool(run("flood"), item(vec![1; ITEM_BYTES])), echo_once(&mut offer))?;
    }
    ensure!([fill(&mut input), fill(&mut stopped.output)] == [0; 2], "a writer got credit without a read");
    for _ in 0..credit {
        try_join!(output.next(), stopped.input.next())?;
    }
    try_join!(input.send(item("in")), stopped.output.send(item("out")))?;
    ensure!(try_join!(stopped.input.next(), output.next())? == (Some(item("in")), Some(item("out"))));
    Ok(())
}

/// Sends items until the sender would wait, and returns their number.
fn fill(sender: &mut CallSender) -> usize {
    (0..100).take_while(|_| sender.send(item(vec![0; ITEM_BYTES])).now_or_never().is_some()).count()
}

/// Lists toolkits in pages of one.
async fn list(scene: &Scene, provider: &str) -> Result<Vec<String>> {
    let mut request =
        ListToolkitsRequest { parent: ROOM.into(), provider: provider.into(), page_size: 1, ..Default::default() };
    let mut names = Vec::new();
    loop {
        let page = scene.ada.list_toolkits(request.clone()).await?;
        names.extend(page.toolkits.into_iter().map(|toolkit| toolkit.name));
        if page.next_page_token.is_empty() {
            return Ok(names);
        }
        request.page_token = page.next_page_token;
    }
}
