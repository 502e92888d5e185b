//! Checks that everything stored can be read, in answers that an editor passes on uncut.

use anyhow::{Result, ensure};
use conclave_tests::mesh::Window;
use serde_json::{Value, json};

use crate::mesh::fixture::{Fixture, list, send, text};

/// The size that `setup` chooses for Cline, and the number of characters at which Cline cuts a result.
pub const SMALL_ANSWER_BYTES: usize = 2_200;
const CUT_AT: usize = 8_000;

pub async fn every_list_has_further_pages(fixture: &Fixture) -> Result<()> {
    let [alice] = fixture.team("paged", ["alice"]).await?;
    let alice = alice.with_answer_bytes(SMALL_ANSWER_BYTES);
    let names: Vec<String> = (0..20).map(|number| format!("x{number:062}")).collect();
    for name in &names {
        alice.call("add_agent", json!({"name": name, "role": name})).await?;
        alice.call("scratchpad_set", json!({"key": name, "value": ""})).await?;
    }
    ensure!(all_pages(&alice, "status", json!({}), "agents", "name").await?[1..] == names[..]);
    ensure!(all_pages(&alice, "scratchpad_get", json!({}), "keys", "key").await? == names);

    let report = "r".repeat(900);
    for (number, state) in (1..).zip(["done", "failed", "working"].repeat(4)) {
        alice.call("add_task", json!({"title": format!("chore {number}"), "priority": number % 2})).await?;
        alice.call("claim_task", json!({})).await?;
        alice.call("done", json!({"task": format!("t{number}"), "state": state, "report": report})).await?;
    }
    let ids = all_pages(&alice, "tasks", json!({"state": "all", "mine": true}), "tasks", "id").await?;
    ensure!(ids.join(" ") == "t3 t9 t6 t12 t10 t7 t4 t1 t11 t8 t5 t2", "{ids:?}");
    ensure!(alice.call("tasks", json!({"task": "t1"})).await?["task"]["report"] == report);
    alice.refused("tasks", json!({"page": "second"}), "invalid_arguments").await.map(drop)
}

pub async fn long_texts_come_in_parts_that_fit_the_editor(fixture: &Fixture) -> Result<()> {
    let [alice, bob, carol] = fixture.team("parts", ["alice", "bob", "carol"]).await?;
    let bob = bob.with_answer_bytes(SMALL_ANSWER_BYTES);
    let long = "\"ü\"\n".repeat(1_500);
    send(&alice, "bob", &long).await?;
    alice.call("add_task", json!({"title": "long", "detail": long})).await?;
    for tool in ["remember", "scratchpad_set"] {
        bob.call(tool, json!({"key": "a:b", "value": long})).await?;
    }
    for (tool, arguments, pointer, is_private) in [
        ("wait", json!({}), "/messages/0/text", true),
        ("recall", json!({"key": "a:b"}), "/value", true),
        ("claim_task", json!({}), "/task/detail", false),
        ("scratchpad_get", json!({"key": "a:b"}), "/value", false),
    ] {
        let first = call_uncut(&bob, tool, arguments).await?;
        let mut whole = first.pointer(pointer).and_then(Value::as_str).unwrap_or_default().to_owned();
        let mut rest = first.pointer(&format!("{pointer}_rest")).cloned();
        ensure!(carol.try_call("more", json!({"rest": rest})).await?.is_err() == is_private, "{tool}");
        while rest.is_some() {
            let part = call_uncut(&bob, "more", json!({"rest": rest})).await?;
            whole += text(&part["text"])?;
            rest = part.get("text_rest").cloned();
        }
        ensure!(whole == long, "the parts of {tool} differ from the text");
    }
    Ok(())
}

/// Returns one column of the list `field` from all pages. Fails if there is only one page.
pub async fn all_pages(
    window: &Window,
    tool: &str,
    mut arguments: Value,
    field: &str,
    column: &str,
) -> Result<Vec<String>> {
    let mut values = Vec::new();
    loop {
        let page = call_uncut(window, tool, arguments.clone()).await?;
        values.extend(list(&page[field]).iter().filter_map(|row| row[column].as_str().map(str::to_owned)));
        let Some(next) = page.get("next_page") else { break };
        arguments["page"] = next.clone();
    }
    ensure!(arguments.get("page").is_some(), "{tool} has only one page");
    Ok(values)
}

async fn call_uncut(window: &Window, tool: &str, arguments: Value) -> Result<Value> {
    let mut result =
        window.call_tool_without_checking_status(tool, arguments).await?.expect_status(200)?["result"].take();
    ensure!(result["isError"] == false && result.to_string().len() < CUT_AT, "{tool}: {result}");
    Ok(result["structuredContent"].take())
}
