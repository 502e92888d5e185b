//! Tests the MCP tool `wait`: the ways in which a call ends, and how a call confirms earlier messages. Also tests the
//! event stream.

use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use conclave_tests::mesh::Events;
use http::Method;
use serde_json::json;
use tokio::time::timeout;

use crate::mesh::fixture::{
    AT_ONCE, Fixture, PendingWaitCall, expect_messages, list, send, texts, wait_for_agent_status,
};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn no_message_is_lost_however_a_wait_call_ends() -> Result<()> {
    let fixture = Fixture::start().await?;
    run_checks!(
        &fixture,
        [
            cancellation_through_another_gateway_ends_the_wait,
            newer_wait_on_either_gateway_supersedes_the_older_one,
            takeover_ends_previous_editors_wait,
            editor_that_dies_during_a_wait_gets_its_messages_later,
            wait_blocks_if_its_only_message_was_already_delivered_twice,
            lost_answers_neither_reorder_nor_hold_back_messages,
            wait_tool_does_not_mark_undelivered_messages_as_confirmed,
            event_stream_resumes_after_a_revision_and_then_delivers_new_events,
            recent_events_begin_after_a_jump_of_the_revisions,
        ]
    )
}

async fn cancellation_through_another_gateway_ends_the_wait(fixture: &Fixture) -> Result<()> {
    let [alice, bob] = fixture.team("cancelled", ["alice", "bob"]).await?;
    let bob = bob.with_mcp_version("2025-06-18");
    let wait = PendingWaitCall::start(&bob, 77);
    wait_for_agent_status(&bob, |status| status == "waiting").await?;
    let cancellation = json!({"requestId": 77});
    fixture
        .copy_using_second_gateway(&bob)
        .rpc(None, "notifications/cancelled", cancellation)
        .await?
        .expect_status(202)?;
    // MCP does not specify whether a cancelled request gets an answer, so the test checks only that the HTTP response
    // ends.
    wait.end().await?;
    wait_for_agent_status(&bob, |status| status != "waiting").await?;
    send(&alice, "bob", "still there?").await?;
    expect_messages(&bob, &["still there?"]).await
}

async fn newer_wait_on_either_gateway_supersedes_the_older_one(fixture: &Fixture) -> Result<()> {
    let [alice, bob] = fixture.team("superseded", ["alice", "bob"]).await?;
    let mut wait = PendingWaitCall::begin(&bob).await?;
    for (id, window) in [(2, bob.clone()), (3, fixture.copy_using_second_gateway(&bob))] {
        let older = std::mem::replace(&mut wait, PendingWaitCall::start(&window, id));
        let answer = older.answer().await.with_context(|| format!("after wait {id} began"))?;
        ensure!(answer["superseded"] == true && list(&answer["messages"]).is_empty(), "{answer}");
    }
    send(&alice, "bob", "for the newest wait").await?;
    let answer = wait.answer().await?;
    ensure!(texts(list(&answer["messages"])) == ["for the newest wait"], "{answer}");
    Ok(())
}

async fn takeover_ends_previous_editors_wait(fixture: &Fixture) -> Result<()> {
    let [alice, bob] = fixture.team("taken-over", ["alice", "bob"]).await?;
    let bob = bob.with_header("conclave-client", "first-editor");
    let wait = PendingWaitCall::begin(&bob).await?;
    let successor = fixture.copy_using_second_gateway(&fixture.window("taken-over", "bob"));
    let taken = successor.call("take_over", json!({})).await?;
    ensure!(taken["taken_from"]["client"] == "first-editor", "{taken}");
    wait.assert_ends_with_error("agent_live_elsewhere").await?;
    send(&alice, "bob", "for the new window").await?;
    bob.refused("wait", json!({"seconds": 0}), "agent_live_elsewhere").await?;
    expect_messages(&successor, &["for the new window"]).await
}

async fn editor_that_dies_during_a_wait_gets_its_messages_later(fixture: &Fixture) -> Result<()> {
    let [alice, bob] = fixture.team("dying", ["alice", "bob"]).await?;
    drop(PendingWaitCall::begin(&bob).await?);
    wait_for_agent_status(&bob, |status| status != "waiting").await?;
    // In the second case, the editor dies after a message was sent to it, but before it reads the response to its
    // `wait` call.
    let wait = PendingWaitCall::begin(&bob).await?;
    send(&alice, "bob", "never read").await?;
    drop(wait);
    let restarted = fixture.copy_using_second_gateway(&fixture.window("dying", "bob"));
    restarted.call("take_over", json!({})).await?;
    expect_messages(&restarted, &["never read"]).await
}

async fn wait_blocks_if_its_only_message_was_already_delivered_twice(fixture: &Fixture) -> Result<()> {
    let [alice, bob] = fixture.team("spinning", ["alice", "bob"]).await?;
    send(&alice, "bob", "old").await?;
    PendingWaitCall::start(&bob, 1).answer().await?;
    let second = PendingWaitCall::start(&fixture.copy_using_second_gateway(&bob), 2).answer().await?;
    ensure!(second["messages"][0]["again"] == true, "{second}");

    let begun = Instant::now();
    let third = bob.call("wait", json!({"seconds": 1})).await?;
    ensure!(begun.elapsed() > Duration::from_millis(900), "the wait ended after {:?}", begun.elapsed());
    ensure!(third["timed_out"] == true && texts(list(&third["messages"])) == ["old"], "{third}");

    send(&alice, "bob", "new").await?;
    let fourth = PendingWaitCall::start(&bob, 4).answer().await?;
    ensure!(texts(list(&fourth["messages"])) == ["old", "new"], "{fourth}");
    Ok(())
}

async fn lost_answers_neither_reorder_nor_hold_back_messages(fixture: &Fixture) -> Result<()> {
    let [alice, bob] = fixture.team("lossy", ["alice", "bob"]).await?;
    let idle = bob.call("wait", json!({"after": 0, "seconds": 1})).await?;
    ensure!(idle["after"] != 0, "an editor would take the equal calls of an idle agent for a loop");
    let sent: Vec<String> = (0..25).map(|number| number.to_string()).collect();
    for text in &sent {
        send(&alice, "bob", text).await?;
    }
    for _ in 0..2 {
        bob.call("wait", json!({"after": idle["after"]})).await?;
    }
    timeout(2 * AT_ONCE, expect_messages(&bob, &sent)).await.context("the messages were held back")?
}

async fn wait_tool_does_not_mark_undelivered_messages_as_confirmed(fixture: &Fixture) -> Result<()> {
    let [alice, bob] = fixture.team("beyond", ["alice", "bob"]).await?;
    for text in ["one", "two"] {
        let unseen = send(&alice, "bob", text).await?["id"].clone();
        let answer = bob.call("wait", json!({"after": unseen, "seconds": 0})).await?;
        ensure!(texts(list(&answer["messages"])) == [text], "{answer}");
    }
    bob.refused("wait", json!({"after": 1_000_000, "seconds": 0}), "invalid_arguments").await?;
    Ok(())
}

async fn event_stream_resumes_after_a_revision_and_then_delivers_new_events(fixture: &Fixture) -> Result<()> {
    let [alice, _] = fixture.team("events", ["alice", "bob"]).await?;
    let first = send(&alice, "bob", "already seen").await?;
    send(&alice, "bob", "missed meanwhile").await?;
    let path = format!("/mesh/v1/meshworks/events/events?after={}", first["id"]);
    let response = fixture.copy_using_second_gateway(&fixture.owner).open(Method::GET, &path, String::new()).await?;
    ensure!(response.status() == 200, "{response:?}");
    let mut events = Events::new(response);
    let mut seen = read_events_until_text_appears(&mut events, "missed meanwhile").await?;
    send(&alice, "bob", "sent live").await?;
    seen += &read_events_until_text_appears(&mut events, "sent live").await?;
    ensure!(!seen.contains("already seen"), "{seen}");
    Ok(())
}

async fn recent_events_begin_after_a_jump_of_the_revisions(fixture: &Fixture) -> Result<()> {
    let [alice, _] = fixture.team("reborn", ["alice", "bob"]).await?;
    send(&alice, "bob", "of the first team").await?;
    fixture.owner.delete("/meshworks/reborn").await?.expect_status(200)?;
    fixture.team("reborn", ["alice", "bob"]).await?;
    for number in 0..5 {
        send(&alice, "bob", &format!("number {number}")).await?;
    }
    let response =
        fixture.owner.open(Method::GET, "/mesh/v1/meshworks/reborn/events?recent=5000", String::new()).await?;
    ensure!(response.status() == 200, "{response:?}");
    let seen = read_events_until_text_appears(&mut Events::new(response), "number 4").await?;
    ensure!(seen.contains("number 0") && !seen.contains("of the first team"), "{seen}");
    Ok(())
}

/// Reads events until one contains `words`, and returns the data of all these events.
async fn read_events_until_text_appears(events: &mut Events, words: &str) -> Result<String> {
    let mut seen = String::new();
    while !seen.contains(words) {
        let event = timeout(AT_ONCE, events.next()).await.with_context(|| format!("no {words:?} in {seen}"))??;
        seen += &event.context("the stream of events ended")?.1;
    }
    Ok(seen)
}
