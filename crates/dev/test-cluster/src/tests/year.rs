//! Runs schedules, webhooks, mail, tokens and models for more than a year, in system rooms with low limits.
//!
//! The full form works on every day, and the small one on every 28th.

use std::collections::BTreeMap;

use anyhow::{Result, ensure};
use conclave_proto::v1::{MeasureRoomsRequest, StateLimits, UpdateStateLimitsRequest};
use conclave_types::system::CLUSTER_PROJECT;
use http::{Request, Response};
use serde_json::{Value, json};

use crate::{DAY, MINUTE, PROJECT, TestCluster, WebServer, advance, in_real_time, run_for, until};

/// Model usage is kept for 366 days, so its size can level off only after them.
const DAYS: u32 = 448;
/// Number of events of each kind on a working day.
const EVENTS: usize = 4;
/// The most entries of each room. One commit fits, but the history of a few working days does not.
const LIMITS: [(&str, u64); 6] =
    [("runs", 10), ("audit", 12), ("webhooks", 5), ("incoming-webhooks", 4), ("arrivals", 4), ("mail", 3)];

#[tokio::test]
async fn system_rooms_level_off_within_a_year_and_history_blocks_no_delivery() -> Result<()> {
    let step = if std::env::var_os("CONCLAVE_FULL").is_some() { 1 } else { 28 };
    let server = WebServer::start().await?;
    let cluster = TestCluster::with_settings(&[("CONCLAVE_GATEWAY_OPENAI_URL", &server.url)]).await?;
    prepare(&cluster, &server, step).await?;
    let mut sizes = Vec::new();
    for day in (0..DAYS).step_by(step as usize) {
        let end_ms = cluster.now().0 + (step * DAY).as_millis() as u64;
        cluster.schedule(&format!("reminder-{day:03}"), json!({"time": cluster.after(MINUTE)})).await?;
        work(&cluster, day).await?;
        in_real_time(call_outside(&cluster, &server, day)).await?;
        advance(2 * MINUTE).await;
        cluster.wait_for(2 * EVENTS + 1 + usize::from(day > 0), "rooms/lab/queues/jobs/items").await?;
        cluster.must("POST rooms/lab/queues/jobs:receive", json!({"take": true, "maxItems": 128})).await?;
        run_for(MINUTE / 30).await;
        sizes.push((day, measure(&cluster).await?));
        advance(std::time::Duration::from_millis(end_ms - cluster.now().0)).await;
        cluster.wait_for(1, "rooms/lab/queues/jobs/items").await?;
    }
    for room in sizes[sizes.len() - 1].1.keys() {
        let peak = |end: u32| {
            sizes
                .iter()
                .filter(|(day, _)| *day < end)
                .filter_map(|(_, sizes)| sizes.get(room).copied())
                .max()
                .unwrap_or(0)
        };
        let settled = if room.contains("model") { 367 } else { 120 };
        eprintln!("{room}: at most {} bytes until day {settled}, and {} until day {DAYS}", peak(settled), peak(DAYS));
        // The row of each day's usage is the project's bill, and never expires.
        let slack = if room.ends_with("usage") {
            300 * sizes.len() as u64
        } else if room.ends_with("schedules") && step > 1 {
            // The small form ends before the schedule has its 32 runs.
            120 * sizes.len() as u64
        } else {
            peak(settled) / 20 + 600
        };
        ensure!(peak(DAYS) <= peak(settled) + slack, "{room} keeps growing");
    }
    Ok(())
}

async fn prepare(cluster: &TestCluster, server: &WebServer, step: u32) -> Result<()> {
    for (purpose, max_entries) in LIMITS {
        let room = cluster.workers[0].edge.project_room(PROJECT, purpose);
        let limits = Some(StateLimits { max_entries, ..Default::default() });
        let request = UpdateStateLimitsRequest { parent: room.path(), limits, ..Default::default() };
        until("a system room", async || Ok(room.call(request.clone()).await?)).await?;
    }
    cluster.add_room("lab").await?;
    for (path, body) in [
        ("webhooks/out", json!({"settings": {"url": server.url, "events": ["file.deleted"]}})),
        ("incomingWebhooks/in", json!({"settings": {"queue": "jobs", "sender": "SENDER_BEARER"}, "secret": "sesame"})),
        ("mailboxes", json!({"address": "a@example.test", "queue": "jobs"})),
    ] {
        cluster.must(&format!("POST rooms/lab/{path}"), body).await?;
    }
    cluster.schedule("tick", json!({"interval": format!("{}s", (step * DAY).as_secs())})).await.map(drop)
}

async fn work(cluster: &TestCluster, day: u32) -> Result<()> {
    for number in 0..EVENTS {
        let hook =
            Request::post("/hooks/default/lab/in?token=sesame").header("idempotency-key", format!("{day:03}/{number}"));
        let answer = cluster.gateways[0].http(hook.body("event")?).await?;
        ensure!(answer.status() == 200, "{answer:?}");
        cluster.must("POST rooms/lab/mailboxes/a@example.test:send", json!({"recipients": ["a@example.test"]})).await?;
        let run = cluster.must("POST rooms/lab/runs", json!({})).await?;
        cluster.must(&format!("POST {}:end", run["run"]["name"].as_str().unwrap()), json!({})).await?;
        cluster.admin_token(&format!("user-{day:03}"), "lab").await?;
        let newest = cluster.get("projects/default/auditEvents").await?["events"][0].take();
        ensure!(newest["detail"] == format!("for user-{day:03} in lab: admin"), "{newest}");
    }
    Ok(())
}

/// Deletes the day's mail, which the webhook reports, and calls a model.
async fn call_outside(cluster: &TestCluster, server: &WebServer, day: u32) -> Result<()> {
    for file in cluster.list("rooms/lab/files").await? {
        cluster.must(&format!("DELETE rooms/lab/files/{}", file["path"].as_str().unwrap()), Value::Null).await?;
    }
    for _ in 0..EVENTS {
        server.answer(Response::new("")).await?;
    }
    let token = cluster.admin_token(&format!("user-{day:03}"), "lab").await?;
    let call = Request::post("/models/openai/v1/responses").header("x-api-key", token).body(r#"{"model": "small"}"#)?;
    let usage = json!({"object": "response", "id": format!("resp_{day}"), "usage": {"input_tokens": 5}}).to_string();
    let usage = Response::builder().header("content-type", "application/json").body(usage)?;
    let (answer, _) = tokio::try_join!(cluster.gateways[0].http(call), server.answer(usage))?;
    ensure!(answer.status() == 200, "{answer:?}");
    Ok(())
}

/// Returns the size of every system room. Numbered rooms count together.
async fn measure(cluster: &TestCluster) -> Result<BTreeMap<String, u64>> {
    let mut sizes = BTreeMap::new();
    for (project, shard) in [(PROJECT, 0), (PROJECT, 1), (CLUSTER_PROJECT, 0), (CLUSTER_PROJECT, 1)] {
        let request = MeasureRoomsRequest { parent: format!("shards/{shard}"), ..Default::default() };
        for room in cluster.workers[0].edge.project_room(project, "usage").actor.call(request).await?.rooms {
            *sizes.entry(room.name.trim_end_matches(char::is_numeric).to_owned()).or_default() += room.stored_bytes;
        }
    }
    Ok(sizes)
}
