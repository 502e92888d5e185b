//! Tests tasks that wait for other tasks.

use std::time::Duration;

use anyhow::Result;
use serde_json::json;

use super::{Team, Window};
use crate::run_for;

impl Window<'_> {
    async fn add(&self, title: &str, waits_for: &[&str]) -> Result<()> {
        self.call("add_task", json!({"title": title, "waits_for": waits_for})).await.map(drop)
    }
}

#[tokio::test]
async fn task_is_offered_only_once_all_that_it_waits_for_are_done() -> Result<()> {
    let team = Team::start(&["lead", "worker", "tester"]).await?;
    let [lead, worker, tester] = ["lead", "worker", "tester"].map(|agent| team.window(agent));
    lead.add("server", &[]).await?;
    lead.add("page", &[]).await?;
    lead.add("release", &["t1", "t2", "t1"]).await?;
    lead.call("add_task", json!({"title": "try", "assignee": "tester", "waits_for": ["t2"], "priority": 9})).await?;
    assert_eq!(tester.hear().await?, ["server", "page"]);

    worker.finish("t1", "done").await?;
    let refusal = worker.attempt("claim_task", json!({"task": "t3"})).await?;
    assert_eq!((&refusal["error"], &refusal["blocked_by"]), (&json!("task_waiting"), &json!(["t2"])));
    assert_eq!(worker.finish("t2", "done").await?["open_tasks"], 1);
    assert_eq!(tester.hear().await?, ["release", "try"]);
    let task = &worker.call("claim_task", json!({})).await?["task"];
    assert_eq!((&task["waits_for"], task.get("blocked_by")), (&json!(["t1", "t2"]), None));

    lead.add("announce", &["t1"]).await?;
    assert_eq!(tester.hear().await?, ["announce"]);
    lead.call("edit_task", json!({"task": "t3", "waits_for": ["t4"]})).await?;
    assert_eq!(worker.attempt("done", json!({"task": "t3", "report": "so"})).await?["error"], "claim_lost");
    assert!(tester.hear().await?.is_empty());
    lead.call("edit_task", json!({"task": "t3", "waits_for": ["none"]})).await?;
    assert_eq!(tester.hear().await?, ["release"]);
    Ok(())
}

#[tokio::test]
async fn author_hears_once_of_a_failed_prerequisite_and_reopening_it_helps() -> Result<()> {
    let team = Team::start(&["lead", "worker"]).await?;
    let [lead, worker] = ["lead", "worker"].map(|agent| team.window(agent));
    lead.add("build", &[]).await?;
    lead.add("ship", &["t1"]).await?;
    worker.finish("t1", "failed").await?;
    let heard = lead.hear().await?;
    assert!(heard.len() == 2 && heard[1].starts_with("Task t2 (ship) cannot start, because t1 failed"), "{heard:?}");
    assert_eq!(team.get("tasks/t2").await?["task"]["blocked_by_failed"], json!(["t1"]));
    assert!(worker.call("claim_task", json!({})).await?.get("task").is_none());
    for id in ["t1", "t9", "../x"] {
        let refusal = lead.attempt("add_task", json!({"title": "late", "waits_for": [id]})).await?;
        assert!(refusal["field"] == "waits_for" && refusal["message"].to_string().contains(id), "{refusal}");
    }
    lead.call("edit_task", json!({"task": "t1", "state": "open"})).await?;
    assert!(lead.hear().await?.is_empty());
    assert!(team.get("tasks/t2").await?["task"].get("blocked_by_failed").is_none());
    team.must("PATCH tasks/t1", json!({"state": "done"})).await?;
    assert_eq!(worker.call("claim_task", json!({})).await?["task"]["id"], "t2");
    Ok(())
}

#[tokio::test]
async fn prerequisite_that_fails_by_expired_claims_is_announced_without_any_call() -> Result<()> {
    let team = Team::start(&["lead", "worker"]).await?;
    let [lead, worker] = ["lead", "worker"].map(|agent| team.window(agent));
    lead.add("build", &[]).await?;
    lead.add("ship", &["t1"]).await?;
    for _ in 0..3 {
        worker.call("claim_task", json!({})).await?;
        crate::advance(31 * crate::MINUTE).await;
        team.get("board").await?;
        run_for(Duration::from_secs(5)).await;
    }
    assert!(lead.hear().await?.last().unwrap().contains("cannot start, because t1 failed"));
    Ok(())
}

#[tokio::test]
async fn tasks_cannot_wait_for_each_other() -> Result<()> {
    let team = Team::start(&["lead"]).await?;
    let lead = team.window("lead");
    for waits_for in [&[][..], &["t1"], &["t2"], &[], &[]] {
        lead.add(&format!("after {waits_for:?} at {}", team.get("board").await?["revision"]), waits_for).await?;
    }
    let edit = async |task: &str, change| team.ask(&team.key, &format!("PATCH tasks/{task}"), change).await;
    for (id, circle) in [("t1", "t1 waits for t1;"), ("t3", "t1 waits for t3, which waits for t2, which waits for t1;")]
    {
        let (status, refusal) = edit("t1", json!({"waits_for": [id]})).await?;
        assert!(status == 400 && refusal["message"].to_string().contains(circle), "{refusal}");
    }
    let too_many = Vec::from_iter((10..31).map(|number| format!("t{number}")));
    assert_eq!(edit("t1", json!({"waits_for": too_many})).await?.1["limit"], 20);

    // A cancelled task is no link of a circle until it is reopened.
    assert_eq!(edit("t2", json!({"state": "cancelled"})).await?.0, 200);
    assert_eq!(edit("t1", json!({"waits_for": ["t3"]})).await?.0, 200);
    assert_eq!(edit("t2", json!({"state": "open"})).await?.0, 400);
    assert_eq!(edit("t2", json!({"state": "open", "waits_for": []})).await?.0, 200);

    let halves = (
        edit("t4", json!({"waits_for": ["t5"]})),
        lead.attempt("edit_task", json!({"task": "t5", "waits_for": ["t4"]})),
    );
    let (first, second) = tokio::try_join!(halves.0, halves.1)?;
    assert_ne!(first.0 == 200, second["ok"] == true, "{first:?} {second}");
    Ok(())
}
