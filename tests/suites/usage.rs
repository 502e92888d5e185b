//! Tests of quotas, usage and audit with two gateways. `tests/usage` has those that need no session.

use std::process::Stdio;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use conclave_client::{Client, Session};
use conclave_proto::v1::*;
use conclave_tests::checkout;
use conclave_tests::claims::within;
use conclave_tests::cluster::{CLUSTER_TOKEN, Cluster, binary};
use conclave_tests::table_server::TableServer;
use conclave_workload::patience::eventually;
use futures::FutureExt;
use futures::future::try_join_all;
use tokio::process::Command;

const ROOM: &str = "rooms/lab";

#[tokio::test]
async fn quotas_usage_and_audit_cover_every_protocol_and_both_gateways() -> Result<()> {
    within(Box::pin(run_scenarios())).await
}

async fn run_scenarios() -> Result<()> {
    let mut cluster = Cluster::start_with(1, 2, &[("CONCLAVE_GATEWAY_METRICS", "true")]).await?;
    let second = cluster.start_extra_gateway()?;
    cluster.wait_for_latest_feature_level().await?;
    let _tables = TableServer::start(&cluster, &[]).await?;
    let mut python = Command::new("python3");
    python.arg("-B").arg(checkout::root().join("tests/usage/scenarios.py"));
    python.env_clear().envs(std::env::var_os("PATH").map(|path| ("PATH", path)));
    python.env("BINARY", binary()?).env("GATEWAYS", format!("{} {}", cluster.address(), second.address));
    python.env("HOSTS", cluster.host_address(0)).env("CLUSTER_TOKEN", CLUSTER_TOKEN);
    let output = python.stdin(Stdio::null()).kill_on_drop(true).output().await?;
    ensure!(output.status.success(), "{}\n{}", String::from_utf8_lossy(&output.stderr), cluster.last_lines(10));
    let crashes = [cluster.ended()?, cluster.panics()].concat();
    ensure!(crashes.is_empty(), "nodes crashed: {crashes:?}");
    Ok(())
}

#[tokio::test]
async fn session_obeys_quotas_and_its_usage_survives_restarts() -> Result<()> {
    within(Box::pin(run_session())).await
}

async fn run_session() -> Result<()> {
    let mut cluster = Cluster::start(1, 1).await?;
    cluster.wait_for_latest_feature_level().await?;
    let client = cluster.client_with_room("ada", "lab").await?;
    let now = conclave_types::Timestamp(std::time::UNIX_EPOCH.elapsed()?.as_millis() as u64);
    let token = conclave_access::operator_token(&*cluster.table().await?, &CLUSTER_TOKEN.parse()?, now);
    let operator = cluster.connect(&token).await?;
    let session = Session::open(&client, ROOM).await?;
    let before = requests(&operator).await?;

    let limits =
        Quota { requests_per_second: Some(20), connections: Some(1), stored_bytes: Some(5_000), ..Default::default() };
    let quota = Some(Quota { subject: ROOM.into(), ..limits });
    operator.call(PutQuotaRequest { parent: "projects/default".into(), quota, etag: String::new() }).await?;
    ensure!(requests(&operator).await? == before, "managing a project is billed");
    let refusal = Session::open(&client, ROOM).await.err().context("a second session was opened")?;
    ensure!(refusal.reason == Some(ErrorReason::QuotaExceeded) && refusal.metadata["field"] == "connections");

    let put = |key: &str, bytes: usize| {
        session.call(PutEntryRequest {
            name: format!("{ROOM}/state/{key}"),
            value: vec![7; bytes].into(),
            ..Default::default()
        })
    };
    let began = Instant::now();
    let replies = try_join_all((0..30).map(|_| put("small", 1))).await?;
    ensure!(began.elapsed() >= Duration::from_millis(499), "the session was not slowed down");
    ensure!(replies.is_sorted_by_key(|reply| reply.revision), "delayed frames changed their order");

    put("large", 6_000).await?;
    let name = format!("{ROOM}/state/large");
    let (refused, read) = (put("more", 1), session.call(GetEntryRequest { name: name.clone(), ..Default::default() }));
    let refusal = refused.await.err().context("a full room took more data")?;
    ensure!(refusal.metadata["field"] == "stored_bytes" && refusal.metadata["limit"] == "5000", "{refusal:?}");
    read.await?;
    // A refusal must not overtake the reply to an earlier write.
    let earlier = session.call(DeleteEntryRequest { name: format!("{ROOM}/state/small"), ..Default::default() });
    ensure!(put("more", 1).await.is_err() && earlier.now_or_never().is_some());
    session.call(DeleteEntryRequest { name, ..Default::default() }).await?;
    eventually("free space", || async { Ok(put("more", 1).await?) }).await?;
    session.call(UpdateRoomRequest { name: ROOM.into(), ..Default::default() }).await?;
    session.close().await;

    cluster.restart_gateway_with_binary(&binary()?).await?;
    cluster.kill_host(0)?;
    cluster.start_host(0)?;
    let counted = requests(&operator).await? - before;
    ensure!(counted == 36, "{counted} requests were counted");
    let events =
        ListAuditEventsRequest { parent: "projects/default".into(), participant: "ada".into(), ..Default::default() };
    let methods: Vec<_> = operator.call(events).await?.events.into_iter().map(|event| event.method).collect();
    ensure!(methods.join(" ").starts_with("UpdateRoom PutEntry Connect CreateRoom"), "{methods:?}");
    ensure!(operator.call(ListQuotasRequest { parent: "projects/default".into() }).await?.quotas.len() == 1);
    Ok(())
}

async fn requests(operator: &Client) -> Result<u64> {
    let request = ListUsageRequest { parent: "projects/default".into(), ..Default::default() };
    let days = eventually("the usage", || async { Ok(operator.call(request.clone()).await?.usages) }).await?;
    Ok(days.iter().map(|day| day.request_count).sum())
}
