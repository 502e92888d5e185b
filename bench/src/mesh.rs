//! Measures the load that agents put on a gateway while they wait in the tool `meshcode_wait`. Also measures how fast a
//! message wakes a waiting agent.
//!
//! The measured gateway serves only the calls of `meshcode_wait`. The benchmark creates the agents and sends all
//! messages through a second gateway. On a shared gateway, the waiting calls could reuse memory that was freed after
//! creating the agents, and would seem to need less memory.

mod options;
mod waiters;

use std::time::Duration;

use anyhow::{Context, Result};
use conclave_tests::mesh::{Window, create_account_key, wait_until_gateway_lists_meshworks};
use futures::{StreamExt, TryStreamExt, stream};
use hdrhistogram::Histogram;
use serde_json::json;
use tokio::time::{Instant, sleep, sleep_until};

use self::options::Options;
use self::waiters::Waiters;
use crate::bench::Bench;
use crate::report::{Row, Target};
use crate::usage::{CpuMeter, raise_open_files_limit, resident_mib};

/// Name of the agent that sends all messages in each meshwork (a team of agents).
const SENDER: &str = "sender";
/// Name of the one agent in each meshwork (team of agents) for which no editor ever connects.
const OFFLINE: &str = "offline";
const COMMITS_PER_SECOND: u32 = 100;
const WAKE_SAMPLES: usize = 500;
/// Number of meshworks (teams of agents) that are set up at the same time. Also the maximum number of message sends in
/// flight.
const CONCURRENCY: usize = 32;
/// Number of file descriptors that a process needs in addition to those for the connections of the waiting agents.
const SPARE_FILES: u64 = 1_024;

const MAX_KIB_PER_AGENT: f64 = 32.0;
const MAX_CPU_PERCENT: f64 = 5.0;
const MAX_WAKE_P99_MS: f64 = 50.0;

pub async fn run(arguments: &[String]) -> Result<Vec<Row>> {
    let options = Options::parse(arguments)?;
    raise_open_files_limit(options.waiting_agents() as u64 + SPARE_FILES)?;
    let bench = Bench::start().await?;
    let gateway = bench.cluster.gateway_pid().context("the gateway does not run")?;
    let second_gateway = bench.cluster.start_extra_gateway()?;
    let key = create_account_key(&bench.cluster, "bench").await;
    wait_until_gateway_lists_meshworks(&second_gateway.address, &key).await?;
    let owner = Window::new(&second_gateway.address, &key);

    announce(&format!("creating {} meshworks", options.meshworks));
    let creations = stream::iter(0..options.meshworks).map(|mesh| create_meshwork(&owner, mesh, options.agents));
    let senders: Vec<Window> = creations.buffered(CONCURRENCY).try_collect().await?;

    announce(&format!("opening {} waits", options.waiting_agents()));
    let before_mib = resident_mib(gateway)?;
    let mut waiters = Waiters::open(&bench.cluster.address(), &key, &owner, &options).await?;
    let opened_mib = resident_mib(gateway)?;

    announce(&format!("{} s without commits", options.length.as_secs()));
    let idle = CpuMeter::begin(gateway)?;
    sleep(options.length).await;
    let idle_percent = idle.percent()?;

    announce(&format!("{} s with {COMMITS_PER_SECOND} commits a second", options.length.as_secs()));
    let loaded = CpuMeter::begin(gateway)?;
    let rate = send_to_offline_agents(&senders, options.commits()).await?;
    let loaded_percent = loaded.percent()?;
    let loaded_mib = resident_mib(gateway)?;
    waiters.ensure_all_still_wait()?;

    announce(&format!("waking {WAKE_SAMPLES} agents"));
    let wake_us = measure_agent_wake_up_latency(&senders, &mut waiters, options.agents).await?;

    let config = format!("agents={}x{}", options.meshworks, options.agents);
    let kib_per_agent = (opened_mib.max(loaded_mib) - before_mib) * 1024.0 / options.waiting_agents() as f64;
    let seconds = options.length.as_secs();
    let wake_p99_ms = wake_us.value_at_quantile(0.99) as f64 / 1_000.0;
    Ok(vec![
        Row::new("gateway memory per waiting agent", &config, kib_per_agent, "KiB")
            .detail(format!("{before_mib:.0} MiB before, {opened_mib:.0} with the waits, {loaded_mib:.0} after load"))
            .target(Target::AtMost(MAX_KIB_PER_AGENT)),
        Row::new("gateway CPU, no commits", &config, idle_percent, "% core").detail(format!("{seconds} s")),
        Row::new("gateway CPU, commits for other agents", &config, loaded_percent, "% core")
            .detail(format!("{seconds} s; {rate:.0} sends a second"))
            .target(Target::AtMost(MAX_CPU_PERCENT)),
        Row::new("p99 from send to the end of the wait", &config, wake_p99_ms, "ms")
            .latency(&wake_us)
            .detail(format!("{WAKE_SAMPLES} samples"))
            .target(Target::AtMost(MAX_WAKE_P99_MS)),
    ])
}

/// Creates a meshwork (a team of agents) with `waiting_agents` agents that wait for messages, one sender and one
/// offline agent. Returns the sender's client, which is already live.
async fn create_meshwork(owner: &Window, mesh: usize, waiting_agents: usize) -> Result<Window> {
    let waiting: Vec<String> = (0..waiting_agents).map(agent_name).collect();
    let agents: Vec<&str> = waiting.iter().map(String::as_str).chain([SENDER, OFFLINE]).collect();
    owner.create_meshwork(&mesh_name(mesh), &agents).await?;
    let sender = owner.acting_as_agent(&mesh_name(mesh), SENDER);
    sender.call("tasks", json!({})).await?;
    Ok(sender)
}

/// Sends messages at a fixed target rate, rotating through the teams of agents (meshworks). Returns the achieved rate
/// in messages per second.
async fn send_to_offline_agents(senders: &[Window], count: u32) -> Result<f64> {
    let start = Instant::now();
    let sends = stream::iter((0..count).zip(senders.iter().cycle())).map(|(number, sender)| async move {
        sleep_until(start + Duration::from_secs(1) * number / COMMITS_PER_SECOND).await;
        sender.call("send", json!({"to": OFFLINE, "text": format!("message {number}")})).await.map(drop)
    });
    sends.buffer_unordered(CONCURRENCY).try_collect::<()>().await?;
    Ok(f64::from(count) / start.elapsed().as_secs_f64())
}

/// Sends a message to one waiting agent at a time, and records the time until that agent's `wait` call returns.
async fn measure_agent_wake_up_latency(
    senders: &[Window],
    waiters: &mut Waiters,
    agents: usize,
) -> Result<Histogram<u64>> {
    let mut wake_us = Histogram::new(3)?;
    for (sample, sender) in (0..WAKE_SAMPLES).zip(senders.iter().cycle()) {
        let message = json!({"to": agent_name(sample % agents), "text": format!("wake {sample}")});
        let begun = Instant::now();
        sender.call("send", message).await?;
        let woken = waiters.next_wake().await?;
        wake_us.record(woken.duration_since(begun).as_micros() as u64)?;
    }
    Ok(wake_us)
}

fn mesh_name(number: usize) -> String {
    format!("team-{number}")
}

fn agent_name(number: usize) -> String {
    format!("agent-{number}")
}

#[expect(clippy::print_stdout, reason = "a run of minutes shows its progress")]
fn announce(step: &str) {
    println!("== {step}");
}
