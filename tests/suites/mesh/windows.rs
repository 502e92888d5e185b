//! Checks that only one window (running editor) at a time can act as a given agent, even if the windows call different
//! gateways.

use anyhow::{Result, ensure};
use conclave_tests::mesh::{Window, create_account_key};
use serde_json::json;

use crate::mesh::fixture::Fixture;

const ELSEWHERE: &str = "agent_live_elsewhere";

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn two_editor_windows_never_act_as_the_same_agent_at_once() -> Result<()> {
    let fixture = Fixture::start().await?;
    run_checks!(
        &fixture,
        [
            editor_disconnected_by_the_owner_is_refused_until_it_calls_take_over,
            resent_take_over_does_not_undo_a_later_take_over_by_another_window,
            unnamed_editor_windows_are_told_apart_by_their_account_keys,
        ]
    )
}

async fn editor_disconnected_by_the_owner_is_refused_until_it_calls_take_over(fixture: &Fixture) -> Result<()> {
    let [old] = fixture.team("freed", ["alice"]).await?;
    old.call("status", json!({})).await?;
    fixture
        .copy_using_second_gateway(&fixture.owner)
        .delete("/meshworks/freed/agents/alice/window")
        .await?
        .expect_status(200)?;
    old.refused("status", json!({}), ELSEWHERE).await?;
    let new = fixture.window("freed", "alice");
    new.call("status", json!({})).await?;
    old.call("take_over", json!({})).await?;
    old.call("status", json!({})).await?;
    new.refused("status", json!({}), ELSEWHERE).await.map(drop)
}

async fn resent_take_over_does_not_undo_a_later_take_over_by_another_window(fixture: &Fixture) -> Result<()> {
    let [first] = fixture.team("repeated", ["alice"]).await?;
    let second = fixture.copy_using_second_gateway(&fixture.window("repeated", "alice"));
    let call = first.with_header("conclave-call", "answer-was-lost");
    call.call("take_over", json!({})).await?;
    second.call("take_over", json!({})).await?;
    call.call("take_over", json!({})).await?;
    first.refused("status", json!({}), ELSEWHERE).await?;
    second.call("status", json!({})).await.map(drop)
}

async fn unnamed_editor_windows_are_told_apart_by_their_account_keys(fixture: &Fixture) -> Result<()> {
    let keys = [
        create_account_key(&fixture.cluster, "two-keys").await,
        create_account_key(&fixture.cluster, "two-keys").await,
    ];
    ensure!(keys[0] != keys[1], "the account needs two different keys");
    let [first, second] = keys.map(|key| Window::new(&fixture.cluster.address(), &key).without_name());
    first.create_meshwork("nameless", &["alice"]).await?;
    let [first, second] = [first, second].map(|window| window.acting_as_agent("nameless", "alice"));
    first.call("status", json!({})).await?;
    fixture.copy_using_second_gateway(&first).call("status", json!({})).await?;
    second.refused("status", json!({}), ELSEWHERE).await.map(drop)
}
