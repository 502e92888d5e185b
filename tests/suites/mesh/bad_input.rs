//! Tests that the MCP endpoint refuses invalid requests, and that these requests change nothing.

use anyhow::{Result, ensure};
use conclave_tests::mesh::Window;
use futures::{StreamExt, TryStreamExt, stream};
use serde_json::{Value, json};

use crate::mesh::fixture::{Fixture, history, list, retry_tool_while_unavailable, send};

const MAX_NOTES: usize = 100;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn bad_input_is_refused_and_changes_nothing() -> Result<()> {
    let fixture = Fixture::start().await?;
    run_checks!(
        &fixture,
        [
            every_tool_refuses_an_unknown_argument,
            missing_and_mistyped_arguments_are_refused_with_their_name,
            body_over_one_mib_gets_413,
            concurrent_notes_through_two_gateways_stop_at_exactly_100,
        ]
    )
}

async fn every_tool_refuses_an_unknown_argument(fixture: &Fixture) -> Result<()> {
    let [alice, _] = fixture.team("unknown", ["alice", "bob"]).await?;
    let tools = alice.rpc(Some(1), "tools/list", json!({})).await?.expect_status(200)?;
    let calls = valid_calls();
    ensure!(list(&tools["result"]["tools"]).len() == calls.len(), "the test does not cover every tool");
    for (tool, mut arguments) in calls {
        arguments["colour"] = json!("red");
        let error = alice.refused(tool, arguments, "invalid_arguments").await?;
        ensure!(error["field"] == "colour", "{tool}: {error}");
    }
    ensure!(history(&alice).await?.is_empty(), "a refused call sent a message");
    ensure!(alice.call("recall", json!({})).await?["count"] == 0, "a refused call wrote a note");
    ensure!(list(&alice.call("tasks", json!({})).await?["tasks"]).is_empty(), "a refused call added a task");
    Ok(())
}

fn valid_calls() -> [(&'static str, Value); 29] {
    [
        ("whoami", json!({})),
        ("take_over", json!({})),
        ("wait", json!({"seconds": 0})),
        ("send", json!({"to": "bob", "text": "hello"})),
        ("read", json!({})),
        ("status", json!({})),
        ("done", json!({"report": "finished"})),
        ("tasks", json!({})),
        ("add_task", json!({"title": "work"})),
        ("claim_task", json!({})),
        ("forget", json!({"key": "k"})),
        ("remember", json!({"key": "k", "value": "v"})),
        ("recall", json!({})),
        ("scratchpad_get", json!({})),
        ("scratchpad_set", json!({"key": "k", "value": "v"})),
        ("create_meshwork", json!({"name": "another"})),
        ("add_agent", json!({"name": "carol", "role": "reviews"})),
        ("edit_agent", json!({"name": "bob", "role": "reviews"})),
        ("edit_memory", json!({"agent_name": "alice", "key": "k", "value": "v"})),
        ("more", json!({"rest": "0:0:pad:k"})),
        ("edit_task", json!({"task": "t1"})),
        ("scratchpad_delete", json!({"key": "k"})),
        ("files", json!({})),
        ("write_file", json!({"path": "a", "text": "t"})),
        ("documents", json!({})),
        ("edit_document", json!({"path": "b", "new": "t"})),
        ("delete_file", json!({"path": "a"})),
        ("remove_agent", json!({"name": "bob"})),
        ("link", json!({"target_meshwork": "another"})),
    ]
}

async fn missing_and_mistyped_arguments_are_refused_with_their_name(fixture: &Fixture) -> Result<()> {
    let [alice] = fixture.team("mistyped", ["alice"]).await?;
    for (tool, arguments, field) in [
        ("send", json!({"to": "alice"}), "text"),
        ("send", json!({"to": 7, "text": "hello"}), "to"),
        ("send", json!({"to": "alice", "text": "hello", "key": "k".repeat(65)}), "key"),
        ("wait", json!({"after": -1}), "after"),
        ("wait", json!({"seconds": 3601}), "seconds"),
        ("read", json!({"limit": 101}), "limit"),
        ("add_task", json!({"title": "work", "priority": 10}), "priority"),
        ("done", json!({"report": "finished", "state": "perhaps"}), "state"),
        ("remember", json!({"key": "", "value": "v"}), "key"),
        ("add_agent", json!({"name": "../bob", "role": "reviews"}), "name"),
    ] {
        let error = alice.refused(tool, arguments, "invalid_arguments").await?;
        ensure!(error["field"] == field, "{tool}: expected the field {field}: {error}");
    }
    Ok(())
}

async fn body_over_one_mib_gets_413(fixture: &Fixture) -> Result<()> {
    let [alice, _] = fixture.team("large-body", ["alice", "bob"]).await?;
    let text = "x".repeat(1 << 20);
    alice.call_tool_without_checking_status("send", json!({"to": "bob", "text": text})).await?.expect_status(413)?;
    // The gateway may close the connection after a refused request. Send the next request from a new client (`window`),
    // which opens a new connection.
    let message = json!({"from": "alice", "to": "bob", "text": text});
    fixture.window("large-body", "alice").post("/meshworks/large-body/messages", message).await?.expect_status(413)?;
    let alice = fixture.window("large-body", "alice");
    send(&alice, "bob", "short").await?;
    ensure!(history(&alice).await?.len() == 1, "a refused request sent a message");
    Ok(())
}

async fn concurrent_notes_through_two_gateways_stop_at_exactly_100(fixture: &Fixture) -> Result<()> {
    const ATTEMPTS: usize = MAX_NOTES + 20;
    let [alice, bob] = fixture.team("memory", ["alice", "bob"]).await?;
    alice.call("status", json!({})).await?;
    let windows = [alice.clone(), fixture.copy_using_second_gateway(&alice)];
    let attempts = stream::iter(0..ATTEMPTS).map(|number| remember(&windows[number % 2], number));
    let outcomes: Vec<Result<Value, Value>> = attempts.buffered(6).try_collect().await?;

    let errors: Vec<&Value> = outcomes.iter().filter_map(|outcome| outcome.as_ref().err()).collect();
    ensure!(errors.len() == ATTEMPTS - MAX_NOTES, "{} notes were refused: {errors:?}", errors.len());
    ensure!(errors.iter().all(|error| error["error"] == "memory_full" && error["limit"] == MAX_NOTES), "{errors:?}");
    let recalled = alice.call("recall", json!({})).await?;
    ensure!(recalled["count"] == MAX_NOTES, "{recalled}");
    for (number, outcome) in outcomes.iter().enumerate() {
        let is_kept = recalled["memories"].get(format!("note-{number}")).is_some();
        ensure!(is_kept == outcome.is_ok(), "note {number} was answered with {outcome:?}, but kept is {is_kept}");
    }

    bob.refused("edit_memory", json!({"agent_name": "alice", "key": "more", "value": "v"}), "memory_full").await?;
    let replaced = alice.call("remember", json!({"key": "note-0", "value": "new"})).await?;
    ensure!(replaced["replaced"] == true, "{replaced}");
    alice.call("forget", json!({"key": "note-0"})).await?;
    alice.call("remember", json!({"key": "last", "value": "v"})).await?;
    alice.refused("remember", json!({"key": "more", "value": "v"}), "memory_full").await.map(drop)
}

async fn remember(window: &Window, number: usize) -> Result<Result<Value, Value>> {
    retry_tool_while_unavailable(window, "remember", json!({"key": format!("note-{number}"), "value": "v"})).await
}
