//! A team of scripted agents, which use the same MCP tools as agents in editors. No model is called.

use anyhow::{Result, ensure};
use conclave_auth::Role;
use serde_json::{Value, json};

use crate::actor::Actor;
use crate::{Demo, Programs, pause_ms, pick};

pub const TEAM: &str = "storefront";
const AGENTS: [(&str, &str); 5] = [
    ("lead", "Plans the work"),
    ("backend", "Builds the API"),
    ("frontend", "Builds the pages"),
    ("tester", "Tests in browsers"),
    ("reviewer", "Reviews changes. No script plays this agent, so your editor can."),
];
/// Each working agent, the start of its tasks' titles, and the agent to which it reports.
const WORKERS: [(&str, &str, &str); 3] = [
    ("backend", "Add the API for", "frontend"),
    ("frontend", "Build the page for", "tester"),
    ("tester", "Test", "lead"),
];
const FEATURES: [&str; 7] =
    ["order history", "refunds", "saved cards", "gift vouchers", "parcel tracking", "wish lists", "product search"];
const STEPS: [(u32, &str); 3] = [(20, "Reading the code"), (55, "Making the change"), (85, "Running the tests")];
/// Number of open tasks below which the lead plans another feature.
const BACKLOG: usize = 3;

pub async fn prepare(demo: &Demo<'_>) -> Result<Programs> {
    let owner = demo.actor(demo.owner, Role::User)?;
    let agent = |name: &str| Actor { name: name.to_owned(), ..owner.clone() };
    let lead = agent("lead");
    let is_new = owner.post("/mesh/v1/meshworks", json!({"name": TEAM})).await?["created"] == true;
    for (name, role) in AGENTS {
        owner.post(&format!("/mesh/v1/meshworks/{TEAM}/agents"), json!({"name": name, "role": role})).await?;
    }
    if is_new {
        call(&lead, "scratchpad_set", json!({"key": "plan", "value": FEATURES.join("\n")})).await?;
        call(&lead, "remember", json!({"key": "releases", "value": "Ship only when the tests pass."})).await?;
        send(&lead, "*", "Order history ships today. Refunds come next, if the tests pass.").await?;
        send(&lead, "@owner", "The new payment library drops saved cards. Shall we ship with the old one?").await?;
    }
    let mut programs = vec![lead.repeat(plan)];
    for (index, (name, _, next)) in WORKERS.into_iter().enumerate() {
        programs.push(agent(name).repeat(move |agent, turn| work(agent, turn + index, next)));
    }
    Ok(programs)
}

async fn plan(lead: Actor, turn: usize) -> Result<()> {
    let feature = pick(&FEATURES, turn);
    while call(&lead, "tasks", json!({"state": "open"})).await?["tasks"].get(BACKLOG - 1).is_some() {
        answer_people(&lead, 5).await?;
        pause_ms(500).await;
    }
    for (assignee, job, _) in WORKERS {
        call(&lead, "add_task", json!({"title": format!("{job} {feature}"), "assignee": assignee})).await?;
    }
    send(&lead, pick(&WORKERS, turn).0, &format!("Please take {feature} next.")).await?;
    pause_ms(1_000).await;
    Ok(())
}

async fn work(agent: Actor, turn: usize, next: &'static str) -> Result<()> {
    answer_people(&agent, 0).await?;
    // The agent may still hold a task from before a restart.
    let held = call(&agent, "tasks", json!({"state": "claimed", "mine": true})).await?;
    let task = match held["tasks"].get(0) {
        Some(task) => task.clone(),
        None => call(&agent, "claim_task", json!({})).await?["task"].clone(),
    };
    let Some(title) = task["title"].as_str() else {
        pause_ms(500).await;
        return answer_people(&agent, 10).await;
    };
    for (progress, report) in STEPS {
        call(&agent, "done", json!({"task": task["id"], "state": "working", "progress": progress, "report": report}))
            .await?;
        pause_ms(pick(&[2_000, 7_000, 4_000, 9_000], turn)).await;
    }
    let (state, report) = if turn % 13 == 2 {
        ("failed", "At 360 px the Pay button covers the total.")
    } else {
        ("done", "All tests pass.")
    };
    call(&agent, "done", json!({"task": task["id"], "state": state, "report": report})).await?;
    send(&agent, next, &format!("{title}: {state}. {report}")).await
}

/// Waits up to `seconds` for messages, answers those of people, and confirms all.
async fn answer_people(agent: &Actor, seconds: u32) -> Result<()> {
    let mut inbox = call(agent, "wait", json!({"after": 0, "seconds": seconds})).await?;
    while let Some(messages) = inbox["messages"].as_array().filter(|messages| !messages.is_empty()) {
        for message in messages {
            if message["kind"] == "message" && message["from"].as_str().is_some_and(|from| from.starts_with('@')) {
                let text = "Noted. I am only a script; an agent in your editor would act on that.";
                call(agent, "send", json!({"to": message["from"], "reply_to": message["id"], "text": text})).await?;
            }
        }
        inbox = call(agent, "wait", json!({"after": inbox["after"], "seconds": 0})).await?;
    }
    Ok(())
}

async fn send(agent: &Actor, to: &str, text: &str) -> Result<()> {
    call(agent, "send", json!({"to": to, "text": text})).await.map(drop)
}

async fn call(agent: &Actor, tool: &str, arguments: Value) -> Result<Value> {
    let params = json!({"name": format!("meshcode_{tool}"), "arguments": arguments});
    let request = json!({"jsonrpc": "2.0", "id": 1, "method": "tools/call", "params": params});
    let answer = agent.post(&format!("/mcp?mesh={TEAM}&agent={}", agent.name), request).await?;
    let content = &answer["result"]["structuredContent"];
    ensure!(content.is_object(), "{tool}: {answer}");
    Ok(content.clone())
}
