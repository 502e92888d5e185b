//! Tests a meshwork (a team of agents) at its limits: the most agents, the longest texts, and a full inbox.

use anyhow::{Context, Result, ensure};
use conclave_tests::mesh::Window;
use serde_json::{Value, json};

use crate::mesh::fixture::{Fixture, PendingWaitCall, expect_messages, history, list, send, text, texts};

const MAX_AGENTS: usize = 200;
const MAX_ANSWER_BYTES: usize = 64 << 10;
const MAX_UNCONFIRMED: usize = 1_000;
const HISTORY: usize = 1_000;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn agent_team_at_its_size_limits_still_works_and_tool_answers_stay_below_64_kib() -> Result<()> {
    let fixture = Fixture::start().await?;
    run_checks!(
        &fixture,
        [
            broadcast_reaches_200_agents_and_the_next_agent_is_refused,
            answers_with_the_longest_messages_stay_below_64_kib,
            answers_with_the_longest_notes_and_tasks_stay_below_64_kib,
            full_inbox_refuses_messages_and_history_keeps_only_the_newest_messages,
        ]
    )
}

async fn broadcast_reaches_200_agents_and_the_next_agent_is_refused(fixture: &Fixture) -> Result<()> {
    let [alice] = fixture.team("largest", ["alice"]).await?;
    let others: Vec<String> = (1..MAX_AGENTS).map(|number| format!("agent-{number:057}")).collect();
    for name in &others {
        alice.call("add_agent", json!({"name": name, "role": "\"".repeat(1024)})).await?;
    }
    alice.refused("add_agent", json!({"name": "one-more", "role": "waits"}), "limit_reached").await?;

    let wait =
        PendingWaitCall::begin(&fixture.copy_using_second_gateway(&fixture.window("largest", &others[0]))).await?;
    let sent = send(&alice, "*", "stand-up").await?;
    ensure!(list(&sent["to"]).len() == others.len(), "{sent}");
    let answer = wait.answer().await?;
    ensure!(texts(list(&answer["messages"])) == ["stand-up"], "{answer}");
    for name in &others[1..] {
        let agent = fixture.owner.get(&format!("/meshworks/largest/agents/{name}")).await?.expect_status(200)?;
        ensure!(agent["unread"] == 1, "{name} has {} unread messages", agent["unread"]);
    }
    call_and_check_answer_size(&alice, "status", json!({})).await.map(drop)
}

async fn answers_with_the_longest_messages_stay_below_64_kib(fixture: &Fixture) -> Result<()> {
    let [alice, bob] = fixture.team("long-messages", ["alice", "bob"]).await?;
    let mut sent = Vec::new();
    for text in texts_with_byte_length(32 << 10) {
        sent.push(send(&alice, "bob", &text).await?["id"].clone());
    }
    let mut given = Vec::new();
    let mut after = json!(0);
    while given.len() < sent.len() {
        let answer = call_and_check_answer_size(&bob, "wait", json!({"after": after, "seconds": 0})).await?;
        let messages = list(&answer["messages"]);
        ensure!(!messages.is_empty(), "only {given:?} of {sent:?} came");
        given.extend(messages.iter().map(|message| message["id"].clone()));
        ensure!((answer["more"] == true) == (given.len() < sent.len()), "`more` is wrong after {given:?}");
        after = answer["after"].clone();
    }
    ensure!(given == sent, "{given:?} came instead of {sent:?}");

    let page = call_and_check_answer_size(&bob, "read", json!({"limit": 100})).await?;
    ensure!(!list(&page["messages"]).is_empty() && page.get("before").is_some(), "`read` gives no way to go on");
    ensure!(history(&bob).await?.len() == sent.len(), "the pages of `read` leave out a message");
    Ok(())
}

async fn answers_with_the_longest_notes_and_tasks_stay_below_64_kib(fixture: &Fixture) -> Result<()> {
    let [alice] = fixture.team("long-notes", ["alice"]).await?;
    let notes = [texts_with_byte_length(10_240), texts_with_byte_length(10_240)].concat();
    for (number, note) in notes.iter().enumerate() {
        let key = format!("note-{number}");
        alice.call("remember", json!({"key": key, "value": note})).await?;
        let recalled = call_and_check_answer_size(&alice, "recall", json!({"key": key})).await?;
        ensure!(recalled["value"] == *note, "{key} has changed");
    }
    let recalled = call_and_check_answer_size(&alice, "recall", json!({})).await?;
    let shown = recalled["memories"].as_object().context("no memories")?.len();
    ensure!(shown + list(&recalled["omitted"]).len() == notes.len(), "notes are neither shown nor named as omitted");

    for (detail, report) in texts_with_byte_length(16 << 10).into_iter().zip(texts_with_byte_length(4 << 10)) {
        let added = call_and_check_answer_size(&alice, "add_task", json!({"title": "long", "detail": detail})).await?;
        let id = &added["task"]["id"];
        call_and_check_answer_size(&alice, "claim_task", json!({"task": id})).await?;
        call_and_check_answer_size(&alice, "done", json!({"task": id, "report": report, "state": "working"})).await?;
    }
    let tasks = call_and_check_answer_size(&alice, "tasks", json!({})).await?;
    ensure!(!list(&tasks["tasks"]).is_empty(), "no task is listed");
    Ok(())
}

async fn full_inbox_refuses_messages_and_history_keeps_only_the_newest_messages(fixture: &Fixture) -> Result<()> {
    let [alice, bob, carol] = fixture.team("busy", ["alice", "bob", "carol"]).await?;
    send(&alice, "carol", "old and unconfirmed").await?;
    let sent: Vec<String> = (0..1_200).map(|number| format!("message {number}")).collect();
    for batch in sent.chunks(MAX_UNCONFIRMED) {
        for text in batch {
            send(&alice, "bob", text).await?;
        }
        if batch.len() == MAX_UNCONFIRMED {
            alice.refused("send", json!({"to": "bob", "text": "one too many"}), "inbox_full").await?;
        }
        expect_messages(&fixture.copy_using_second_gateway(&bob), batch).await?;
    }
    let kept = history(&bob).await?;
    let kept = texts(&kept);
    ensure!(kept == sent[sent.len() - HISTORY..], "history has {} messages, from {:?}", kept.len(), kept.first());
    expect_messages(&carol, &["old and unconfirmed"]).await
}

/// Returns five texts of about `bytes` bytes each. Two consist of plain ASCII letters. The other three contain
/// characters that need a JSON escape or several UTF-8 bytes.
fn texts_with_byte_length(bytes: usize) -> Vec<String> {
    ["x", "y", "\"x", "ü", "🙂"].map(|character| character.repeat(bytes / character.len())).to_vec()
}

/// Calls a tool, and checks the size of the text that the editor gives to the model.
async fn call_and_check_answer_size(window: &Window, tool: &str, arguments: Value) -> Result<Value> {
    let mut response = window.call_tool_without_checking_status(tool, arguments).await?.expect_status(200)?;
    let shown = text(&response["result"]["content"][0]["text"])?;
    ensure!(response["result"]["isError"] != true, "{tool} was refused: {shown:.500}");
    ensure!(shown.len() < MAX_ANSWER_BYTES, "the answer of {tool} has {} bytes", shown.len());
    Ok(response["result"]["structuredContent"].take())
}
