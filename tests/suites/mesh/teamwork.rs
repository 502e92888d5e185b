//! Tests that changes of tasks wake the right members, and that authors can steer their tasks. The checks of people,
//! pages, removal and files share this test's cluster.

use anyhow::{Result, ensure};
use serde_json::json;

use crate::mesh::content::{agents_edit_one_document, agents_share_files};
use crate::mesh::fixture::{Fixture, PendingWaitCall, expect_messages, receive, texts};
use crate::mesh::pages::{every_list_has_further_pages, long_texts_come_in_parts_that_fit_the_editor};
use crate::mesh::people::{agent_asks_a_person_and_gets_the_answer, person_steers_but_does_not_own_and_can_be_removed};
use crate::mesh::removal::{entries_links_and_meshworks_can_be_removed, removed_agent_leaves_only_its_tasks};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn agents_and_people_keep_a_team_working() -> Result<()> {
    let fixture = Fixture::start().await?;
    run_checks!(
        &fixture,
        [
            open_task_wakes_agents_once_and_its_author_hears_the_result,
            author_reassigns_cancels_and_reopens_a_task,
            released_task_stays_open_and_wakes_the_others,
            agent_asks_a_person_and_gets_the_answer,
            person_steers_but_does_not_own_and_can_be_removed,
            every_list_has_further_pages,
            long_texts_come_in_parts_that_fit_the_editor,
            removed_agent_leaves_only_its_tasks,
            entries_links_and_meshworks_can_be_removed,
            agents_edit_one_document,
            agents_share_files,
        ]
    )
}

async fn open_task_wakes_agents_once_and_its_author_hears_the_result(fixture: &Fixture) -> Result<()> {
    let [lead, worker, late, absent] = fixture.team("waking", ["lead", "worker", "late", "absent"]).await?;
    let wait = PendingWaitCall::begin(&fixture.copy_using_second_gateway(&worker)).await?;
    lead.call("add_task", json!({"title": "paint", "assignee": "", "key": ""})).await?;
    let woken = wait.answer().await?;
    ensure!(woken["messages"][0]["task"] == "t1" && woken["open_tasks"] == 1, "{woken}");
    expect_messages(&late, &["paint"]).await?;
    worker.call("claim_task", json!({"task": "", "wait_for_previous": true})).await?;
    receive(&absent, 0).await?;
    worker.call("done", json!({"task": "t1", "report": "it is green"})).await?;
    expect_messages(&lead, &["Task t1 (paint) is done: it is green"]).await
}

async fn author_reassigns_cancels_and_reopens_a_task(fixture: &Fixture) -> Result<()> {
    let [lead, worker, spare] = fixture.team("steering", ["lead", "worker", "spare"]).await?;
    lead.call("add_task", json!({"title": "repair"})).await?;
    worker.call("claim_task", json!({})).await?;
    let hand_over = json!({"task": "t1", "assignee": "spare"});
    spare.refused("edit_task", hand_over.clone(), "forbidden").await?;
    lead.refused("edit_task", json!({"task": "t1", "assignee": "nobody"}), "agent_unknown").await?;
    lead.call("edit_task", hand_over.clone()).await?;
    ensure!(texts(&receive(&worker, 1).await?)[0].contains("open for spare"));
    worker.refused("done", json!({"task": "t1", "report": "late"}), "claim_lost").await?;
    expect_messages(&spare, &["repair"]).await?;

    spare.call("claim_task", json!({})).await?;
    for _ in 0..2 {
        let cancelled = lead.call("edit_task", json!({"task": "t1", "state": "cancelled"})).await?;
        ensure!(cancelled["task"]["state"] == "failed" && cancelled["task"]["cancelled_by"] == "lead", "{cancelled}");
    }
    ensure!(texts(&receive(&spare, 1).await?)[0].contains("cancelled"));
    lead.refused("edit_task", json!({"task": "t1", "title": "other"}), "task_closed").await?;
    lead.call("edit_task", json!({"task": "t1", "state": "open", "assignee": "*"})).await?;
    ensure!(lead.call("tasks", json!({"state": "failed"})).await?["tasks"] == json!([]));
    expect_messages(&worker, &["repair"]).await
}

async fn released_task_stays_open_and_wakes_the_others(fixture: &Fixture) -> Result<()> {
    let [lead, designer, backend] = fixture.team("declining", ["lead", "designer", "backend"]).await?;
    lead.call("add_task", json!({"title": "index", "assignee": "designer", "priority": 9})).await?;
    lead.call("add_task", json!({"title": "logo"})).await?;
    for _ in 0..4 {
        designer.call("claim_task", json!({"task": "t1"})).await?;
        designer.call("done", json!({"task": "t1", "state": "released", "report": "not mine"})).await?;
    }
    ensure!(designer.call("claim_task", json!({})).await?["task"]["id"] == "t2");
    expect_messages(&backend, &["index"]).await?;
    ensure!(backend.call("claim_task", json!({})).await?["task"]["id"] == "t1");
    Ok(())
}
