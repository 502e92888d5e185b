//! Clients of one room at different gateways.

use anyhow::{Context, Result, ensure};
use conclave_tests::cluster::{Cluster, binary};
use conclave_workload::patience::eventually;
use futures::future::try_join_all;
use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};
use serde_json::json;

use super::client::{Member, refused};

pub async fn one_of_64_claimants_wins(addresses: &[String; 2]) -> Result<()> {
    let admin = Member::create_room(&addresses[0]).await?;
    let writes = json!([{"scope": "_claims", "key": "task", "value": "${self}"}]);
    admin
        .invoke("_register_action", json!({"id": "claim", "if": "!has(state._claims.task)", "writes": writes}))
        .await?;
    let join = async |number: usize| admin.through(&addresses[number % 2]).join(&format!("agent-{number}")).await;
    let agents = try_join_all((0..64).map(join)).await?;
    let answers = try_join_all(agents.iter().map(|agent| agent.try_invoke("claim", json!({})))).await?;
    let (winners, losers): (Vec<_>, Vec<_>) = answers.into_iter().partition(|answer| answer.status == 200);
    ensure!(winners.len() == 1, "{winners:?}");
    losers.into_iter().try_for_each(|answer| refused(answer, 409, "precondition_failed"))?;
    admin.expect("[state._claims.task, messages.count]", json!([winners[0].json["agent"], 1])).await
}

pub async fn all_of_1000_increments_count(addresses: &[String; 2]) -> Result<()> {
    // Each request has a connection of its own.
    let maximum = getrlimit(Resource::Nofile).maximum;
    let _ = setrlimit(Resource::Nofile, Rlimit { current: maximum, maximum });
    let first = Member::create_room(&addresses[0]).await?;
    let admins = [first.through(&addresses[1]), first];
    let increment = |number: usize| admins[number % 2].invoke("_set_state", json!({"key": "total", "increment": 1}));
    let mut totals: Vec<_> =
        try_join_all((0..1_000).map(increment)).await?.iter().map(|row| row["value"].as_u64()).collect();
    totals.sort();
    ensure!(totals.iter().copied().eq((1..=1_000).map(Some)), "{totals:?}");
    try_join_all(admins.iter().map(|admin| admin.expect("state._shared.total", json!(1_000)))).await?;

    let mut audited = Vec::new();
    let mut next = Some(0);
    while let Some(after) = next {
        let page = admins[0].get(&format!("/poll?only=audit&audit_limit=333&audit_after={after}")).await?;
        audited.extend(page["audit"].as_array().context("no rows")?.iter().map(|row| row["sort_key"].as_u64()));
        next = page["next"]["audit"].as_u64();
    }
    ensure!(audited == totals, "{audited:?}");
    Ok(())
}

pub async fn waits_see_the_other_gateway_and_timers(addresses: &[String; 2]) -> Result<()> {
    let admin = Member::create_room(&addresses[0]).await?;
    let here = admin.join("ada").await?;
    let there = here.through(&addresses[1]);
    admin.invoke("_send_message", json!({"body": "soon"})).await?;
    let wait = there.start_wait("state._shared.go").await?;
    eventually("the status at the other gateway", || here.expect("agents.ada.waiting_on", json!("state._shared.go")))
        .await?;
    admin.invoke("_set_state", json!({"key": "go", "value": true, "timer": {"ms": 300, "effect": "enable"}})).await?;
    // Without its timer, the wait would find the entry only at its timeout of 25 s.
    let woken = tokio::time::timeout(std::time::Duration::from_secs(15), wait).await???;
    ensure!(woken.json["triggered"] == true, "{woken:?}");
    let marks = || here.expect("[messages.unread, agents.ada.status]", json!([0, "active"]));
    eventually("the read mark at the other gateway", marks).await?;

    let abandoned = here.start_wait("false").await?;
    abandoned.abort();
    let woken = admin.get("/wait?condition=agents.ada.status=='active'&timeout=15000").await?;
    ensure!(woken["triggered"] == true, "{woken}");
    Ok(())
}

pub async fn stopping_gateway_answers_its_waits(cluster: &mut Cluster, other: &str) -> Result<()> {
    let ada = Member::create_room(&cluster.address()).await?.join("ada").await?;
    let wait = ada.start_wait("false").await?;
    cluster.restart_gateway_with_binary(&binary()?).await?;
    let answer = wait.await??.expect_status(200)?;
    ensure!(answer["triggered"] == false && answer["elapsed_ms"].as_u64() < Some(25_000), "{answer}");
    ada.through(other).expect("self", json!("ada")).await
}
