//! Tests tool calls that a client sends again, mostly through a different gateway than the first time.

use std::time::Duration;

use anyhow::{Result, ensure};
use futures::future::try_join_all;
use serde_json::json;
use tokio::time::timeout;

use crate::mesh::fixture::{
    Fixture, expect_messages, history, list, receive, retry_tool_while_unavailable, send, texts,
};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn repeated_call_takes_effect_only_once() -> Result<()> {
    let fixture = Fixture::start().await?;
    run_checks!(
        &fixture,
        [
            repeated_text_is_a_duplicate_until_the_agent_sends_or_receives_another_message,
            adding_the_same_task_twice_creates_one_task,
            concurrent_sends_with_one_idempotency_key_on_two_gateways_store_one_message,
            message_arrives_once_if_an_interrupted_send_is_repeated,
            message_that_two_gateways_forward_to_another_team_arrives_once,
            claim_task_repeated_with_the_same_conclave_call_header_returns_the_same_task,
            retry_with_the_same_call_id_does_not_undo_a_later_write,
        ]
    )
}

async fn repeated_text_is_a_duplicate_until_the_agent_sends_or_receives_another_message(
    fixture: &Fixture,
) -> Result<()> {
    let [alice, bob] = fixture.team("same-words", ["alice", "bob"]).await?;
    let first = send(&alice, "bob", "yes").await?;
    let second = send(&fixture.copy_using_second_gateway(&alice), "bob", "yes").await?;
    ensure!(second["id"] == first["id"] && second["duplicate"] == true, "{first}, then {second}");

    send(&bob, "alice", "and the tests?").await?;
    expect_messages(&alice, &["and the tests?"]).await?;
    for text in ["yes", "no", "yes"] {
        let sent = send(&alice, "bob", text).await?;
        ensure!(sent["duplicate"] == false, "{text}: {sent}");
    }
    expect_messages(&bob, &["yes", "yes", "no", "yes"]).await
}

async fn adding_the_same_task_twice_creates_one_task(fixture: &Fixture) -> Result<()> {
    let [alice] = fixture.team("same-task", ["alice"]).await?;
    let first = alice.call("add_task", json!({"title": "test"})).await?;
    let second = fixture.copy_using_second_gateway(&alice).call("add_task", json!({"title": "test"})).await?;
    ensure!(second["task"]["id"] == first["task"]["id"] && second["duplicate"] == true, "{first}, then {second}");
    let tasks = alice.call("tasks", json!({})).await?;
    ensure!(list(&tasks["tasks"]).len() == 1, "{tasks}");
    Ok(())
}

async fn concurrent_sends_with_one_idempotency_key_on_two_gateways_store_one_message(fixture: &Fixture) -> Result<()> {
    let [alice, bob] = fixture.team("same-key", ["alice", "bob"]).await?;
    let windows = [fixture.copy_using_second_gateway(&alice), alice];
    let message = json!({"to": "bob", "text": "deploy", "key": "k"});
    let calls = (0..6).map(|number| retry_tool_while_unavailable(&windows[number % 2], "send", message.clone()));
    let outcomes = try_join_all(calls).await?;
    let ids: Vec<Option<u64>> = outcomes.iter().map(|outcome| outcome.as_ref().ok()?["id"].as_u64()).collect();
    ensure!(ids.iter().all(|id| id.is_some() && *id == ids[0]), "{outcomes:?}");
    windows[0].refused("send", json!({"to": "bob", "text": "do not deploy", "key": "k"}), "key_reused").await?;
    expect_messages(&bob, &["deploy"]).await
}

async fn message_arrives_once_if_an_interrupted_send_is_repeated(fixture: &Fixture) -> Result<()> {
    let [alice, bob] = fixture.team("cut-off", ["alice", "bob"]).await?;
    let texts: Vec<String> = (0..12).map(|number| format!("message {number}")).collect();
    for (lifetime_ms, text) in (0..).zip(&texts) {
        let message = json!({"to": "bob", "text": text, "key": text});
        // Simulate an editor that dies during the call, a little later in each iteration. Ignore the result, because a
        // dead editor would never read it.
        let _ = timeout(
            Duration::from_millis(lifetime_ms),
            alice.call_tool_without_checking_status("send", message.clone()),
        )
        .await;
        fixture.copy_using_second_gateway(&alice).call("send", message).await?;
    }
    expect_messages(&bob, &texts).await
}

/// Checks that a message to another meshwork (team of agents) arrives only once. Such messages wait in the sending
/// team's outbox, and each `send` to the other team tries to deliver the whole outbox. Concurrent calls therefore try
/// to deliver the same messages.
async fn message_that_two_gateways_forward_to_another_team_arrives_once(fixture: &Fixture) -> Result<()> {
    let [a, b, c, d] = fixture.team("near", ["a", "b", "c", "d"]).await?;
    let [bob] = fixture.team("far", ["bob"]).await?;
    a.call("link", json!({"target_meshwork": "far"})).await?;
    let senders = [a, b, fixture.copy_using_second_gateway(&c), fixture.copy_using_second_gateway(&d)];
    let mut sent = Vec::new();
    for round in 0..10 {
        let batch = [0, 1, 2, 3].map(|sender| format!("{round}.{sender}"));
        try_join_all(senders.iter().zip(&batch).map(|(sender, text)| send(sender, "far/bob", text))).await?;
        sent.extend(batch);
    }
    receive(&bob, sent.len()).await?;
    let arrived = history(&bob).await?;
    let mut arrived = texts(&arrived);
    arrived.sort_unstable();
    ensure!(arrived == sent, "{arrived:?}");
    Ok(())
}

async fn claim_task_repeated_with_the_same_conclave_call_header_returns_the_same_task(fixture: &Fixture) -> Result<()> {
    let [alice] = fixture.team("repeated-claim", ["alice"]).await?;
    for title in ["first", "second"] {
        alice.call("add_task", json!({"title": title})).await?;
    }
    let call = alice.with_header("conclave-call", "call-1");
    for window in [call.clone(), fixture.copy_using_second_gateway(&call)] {
        let claimed = window.call("claim_task", json!({})).await?;
        ensure!(claimed["task"]["id"] == "t1" && claimed["task"]["attempt"] == 1, "{claimed}");
    }
    let open = alice.call("tasks", json!({"state": "open"})).await?;
    ensure!(list(&open["tasks"]).len() == 1, "{open}");
    let next = alice.with_header("conclave-call", "call-2").call("claim_task", json!({})).await?;
    ensure!(next["task"]["id"] == "t2", "{next}");
    Ok(())
}

async fn retry_with_the_same_call_id_does_not_undo_a_later_write(fixture: &Fixture) -> Result<()> {
    let [alice, bob] = fixture.team("repeated-write", ["alice", "bob"]).await?;
    let call = alice.with_header("conclave-call", "call-1");
    let write = json!({"key": "plan", "value": "by alice"});
    let first = call.call("scratchpad_set", write.clone()).await?;
    // Bob sends the same call id as Alice in the `conclave-call` header. He is a different agent, so his call does not
    // count as a retry of hers.
    let later = json!({"key": "plan", "value": "by bob"});
    bob.with_header("conclave-call", "call-1").call("scratchpad_set", later).await?;
    let second = fixture.copy_using_second_gateway(&call).call("scratchpad_set", write).await?;
    ensure!(second["version"] == first["version"], "{first}, then {second}");
    let entry = alice.call("scratchpad_get", json!({"key": "plan"})).await?;
    ensure!(entry["value"] == "by bob", "{entry}");
    Ok(())
}
