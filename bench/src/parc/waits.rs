//! Measures the load that waits put on a gateway, and how fast a commit ends a wait.
//!
//! All waits are in one room, each for an entry of its own. All writes go through a second gateway.

use std::time::Duration;

use anyhow::{Context, Result, bail, ensure};
use conclave_tests::web::Web;
use conclave_workload::patience::eventually;
use futures::{StreamExt, TryStreamExt, stream};
use hdrhistogram::Histogram;
use serde_json::json;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep, sleep_until, timeout};

use super::room::{Room, invoke};
use crate::bench::Bench;
use crate::report::{Row, Target};
use crate::usage::CpuMeter;

/// Number of agents that share the waits. A room holds fewer than 1,000 agents.
const MAX_AGENTS: u32 = 500;
const COMMITS_PER_SECOND: u32 = 100;
const MAX_COMMITS_IN_FLIGHT: usize = 32;
const WAKE_SAMPLES: u32 = 500;
/// Time after which a wait that has not ended counts as lost.
const WAKE_WITHIN: Duration = Duration::from_secs(10);

const MAX_CPU_PERCENT: f64 = 5.0;
const MAX_WAKE_P50_MS: f64 = 20.0;

/// The waiting agents. Each ends with the time at which it was woken.
type Waiters = JoinSet<Result<Instant>>;

pub async fn run(bench: &Bench, waits: u32, length: Duration) -> Result<Vec<Row>> {
    let gateway = bench.cluster.gateway_pid().context("the gateway does not run")?;
    let second_gateway = bench.cluster.start_extra_gateway()?;
    let room = Room::create(&bench.cluster.address(), waits + 1).await?;
    let writer = room.through(&second_gateway.address).await?;
    let mut waiters = Waiters::new();
    let mut agents = Vec::new();
    for number in 0..waits.min(MAX_AGENTS) {
        agents.push(room.join(&format!("agent-{number}")).await?);
    }
    for (number, agent) in (1..=waits).zip(agents.iter().cycle()) {
        waiters.spawn(wait_for_entry(agent.clone(), number));
    }
    until_agents_wait(&writer, agents.len()).await?;

    let idle = CpuMeter::begin(gateway)?;
    sleep(length).await;
    let idle_percent = idle.percent()?;
    let loaded = CpuMeter::begin(gateway)?;
    let rate = commit_steadily(&writer, length).await?;
    let loaded_percent = loaded.percent()?;
    if let Some(ended) = waiters.try_join_next() {
        bail!("an agent stopped waiting: {ended:?}");
    }
    let wake_us = wake_one_by_one(&writer, &mut waiters, waits.min(WAKE_SAMPLES)).await?;

    let config = format!("waits={waits}");
    let wake_p50_ms = wake_us.value_at_quantile(0.5) as f64 / 1_000.0;
    Ok(vec![
        Row::new("gateway CPU, no commits", &config, idle_percent, "% core"),
        Row::new("gateway CPU, commits that concern no wait", &config, loaded_percent, "% core")
            .detail(format!("{} s; {rate:.0} invocations a second", length.as_secs()))
            .target(Target::AtMost(MAX_CPU_PERCENT)),
        Row::new("p50 from the start of a write to the end of the wait", &config, wake_p50_ms, "ms")
            .latency(&wake_us)
            .detail(format!("{} samples", wake_us.len()))
            .target(Target::AtMost(MAX_WAKE_P50_MS)),
    ])
}

async fn wait_for_entry(agent: Web, number: u32) -> Result<Instant> {
    let path = format!("/wait?condition=state._shared.k{number}%3E0&include=messages");
    while agent.get(&path).await?["triggered"] != true {}
    Ok(Instant::now())
}

async fn until_agents_wait(room: &Room, count: usize) -> Result<()> {
    eventually("a room in which all agents wait", || async {
        let context = room.web.get("/context?only=agents").await?;
        let agents = context["agents"].as_object().context("the context has no agents")?;
        let waiting = agents.values().filter(|agent| agent["status"] == "waiting").count();
        ensure!(waiting == count, "{waiting} of {count} agents wait");
        Ok(())
    })
    .await
}

/// Changes an entry for which no agent waits, at a fixed rate. Returns the achieved rate per second.
async fn commit_steadily(room: &Room, length: Duration) -> Result<f64> {
    let (start, count) = (Instant::now(), length.as_secs() as u32 * COMMITS_PER_SECOND);
    let commits = stream::iter(0..count).map(|number| async move {
        sleep_until(start + Duration::from_secs(1) * number / COMMITS_PER_SECOND).await;
        invoke(&room.web, "count", json!({})).await
    });
    commits.buffer_unordered(MAX_COMMITS_IN_FLIGHT).try_collect::<()>().await?;
    Ok(f64::from(count) / start.elapsed().as_secs_f64())
}

async fn wake_one_by_one(room: &Room, waiters: &mut Waiters, samples: u32) -> Result<Histogram<u64>> {
    let mut wake_us = Histogram::new(3)?;
    for number in 1..=samples {
        let begun = Instant::now();
        invoke(&room.web, "_set_state", json!({"key": format!("k{number}"), "value": 1})).await?;
        let ended = timeout(WAKE_WITHIN, waiters.join_next()).await.ok().flatten().context("an agent did not wake")?;
        wake_us.record(ended??.duration_since(begun).as_micros() as u64)?;
    }
    Ok(wake_us)
}
