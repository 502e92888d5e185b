//! Tests the timeout for an agent that makes no calls. After the timeout, the agent loses its claims on tasks, and its
//! editor window stops acting as the agent. A running `wait` call prevents both.

use std::time::Duration;

use anyhow::{Result, ensure};
use conclave_tests::claims::within;
use conclave_tests::mesh::Window;
use conclave_workload::patience::{POLL, eventually};
use serde_json::{Value, json};

use crate::mesh::fixture::{Fixture, receive, texts, wait_for_agent_status};

const CLAIM_TTL: Duration = Duration::from_secs(2);

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn task_claim_expires_if_the_agent_makes_no_calls_but_not_during_a_long_wait_call() -> Result<()> {
    let fixture = Fixture::with_claim_ttl(CLAIM_TTL).await?;
    // The checks mostly wait for time to pass, so they run side by side.
    let (announced, ending, staying) = tokio::join!(
        within(Box::pin(expired_claim_wakes_the_author_and_the_others_once(&fixture))),
        within(Box::pin(task_fails_after_three_claims_expire_and_late_reports_change_nothing(&fixture))),
        within(Box::pin(long_wait_keeps_leases_alive(&fixture))),
    );
    fixture.finish([("news", announced), ("claims that end", ending), ("a long wait", staying)])
}

async fn task_fails_after_three_claims_expire_and_late_reports_change_nothing(fixture: &Fixture) -> Result<()> {
    let [observer, alice, bob, carol] = fixture.team("ending", ["observer", "alice", "bob", "carol"]).await?;
    let observer = fixture.copy_using_second_gateway(&observer);
    observer.call("add_task", json!({"title": "too hard"})).await?;
    let late_report = json!({"task": "t1", "report": "too late"});

    claim(&alice, 1).await?;
    wait_for_task_state(&observer, "open").await?;
    alice.refused("done", late_report.clone(), "claim_lost").await?;

    claim(&bob, 2).await?;
    alice.refused("done", late_report.clone(), "claim_lost").await?;
    wait_for_task_state(&observer, "open").await?;

    claim(&carol, 3).await?;
    wait_for_task_state(&observer, "failed").await?;
    carol.refused("done", late_report, "claim_lost").await?;
    alice.refused("claim_task", json!({"task": "t1"}), "task_closed").await?;
    let task = task(&observer).await?;
    ensure!(task["state"] == "failed" && task["report"] != "too late", "{task}");

    // Bob's old editor window has made no call for longer than the claim timeout, so it no longer acts as Bob. A new
    // window can therefore act as Bob without calling `take_over`.
    fixture.window("ending", "bob").call("status", json!({})).await.map(drop)
}

async fn expired_claim_wakes_the_author_and_the_others_once(fixture: &Fixture) -> Result<()> {
    let [lead, worker, spare] = fixture.team("announced", ["lead", "worker", "spare"]).await?;
    lead.call("add_task", json!({"title": "orphan"})).await?;
    claim(&worker, 1).await?;
    let offers = receive(&fixture.copy_using_second_gateway(&spare), 1).await?;
    ensure!(texts(&offers) == ["orphan"], "{offers:?}");
    let news = receive(&lead, 2).await?;
    ensure!(texts(&news)[0].contains("no result from worker"), "{news:?}");
    Ok(())
}

async fn long_wait_keeps_leases_alive(fixture: &Fixture) -> Result<()> {
    let [observer, alice] = fixture.team("staying", ["observer", "alice"]).await?;
    let observer = fixture.copy_using_second_gateway(&observer);
    let second_window = fixture.copy_using_second_gateway(&fixture.window("staying", "alice"));
    observer.call("add_task", json!({"title": "takes long"})).await?;
    claim(&alice, 1).await?;

    let answer = tokio::select! {
        answer = alice.call("wait", json!({"seconds": 3 * CLAIM_TTL.as_secs()})) => answer?,
        Err(error) = poll_until_agent_loses_its_task_or_window(&observer, &second_window) => return Err(error),
    };
    ensure!(answer["timed_out"] == true, "{answer}");
    let done = alice.call("done", json!({"task": "t1", "report": "finished"})).await?;
    ensure!(done["task"]["state"] == "done" && done["task"]["attempt"] == 1, "{done}");
    wait_for_agent_status(&second_window, |status| status == "offline").await
}

async fn poll_until_agent_loses_its_task_or_window(observer: &Window, second_window: &Window) -> Result<()> {
    let mut polls = tokio::time::interval(4 * POLL);
    loop {
        polls.tick().await;
        let task = task(observer).await?;
        ensure!(task["state"] == "claimed" && task["holder"] == "alice", "the claim ended: {task}");
        second_window.refused("status", json!({}), "agent_live_elsewhere").await?;
    }
}

async fn claim(window: &Window, attempt: u32) -> Result<()> {
    let claimed = window.call("claim_task", json!({"task": "t1"})).await?;
    ensure!(claimed["task"]["attempt"] == attempt, "expected attempt {attempt}: {claimed}");
    Ok(())
}

async fn wait_for_task_state(observer: &Window, state: &str) -> Result<()> {
    eventually(&format!("a task that is {state}"), || async {
        let task = task(observer).await?;
        ensure!(task["state"] == state, "{task}");
        Ok(())
    })
    .await
}

/// Returns the only task of the team (meshwork).
async fn task(observer: &Window) -> Result<Value> {
    Ok(observer.call("tasks", json!({"state": "all"})).await?["tasks"][0].clone())
}
