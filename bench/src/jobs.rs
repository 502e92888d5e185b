//! Measures what schedules cost while they wait, and how fast many run that are due together.

use std::time::{Duration, SystemTime};

use anyhow::{Context, Result, ensure};
use conclave_client::Client;
use conclave_proto::v1::schedule_settings::Timing;
use conclave_proto::v1::{CreateRoomRequest, CreateScheduleRequest, ReceiveItemsRequest, ScheduleSettings};
use conclave_tests::worker::{Worker, sum_over_shards};
use conclave_workload::patience::eventually;
use futures::{StreamExt, TryStreamExt, stream};
use tokio::time::{Instant, sleep};

use crate::bench::{Bench, ROUNDS};
use crate::flags::parse_numbers;
use crate::report::{Row, Target};
use crate::usage::Usage;

const ROOMS: u32 = 100;
const CONCURRENT_CALLS: usize = 128;
/// Time for the cluster to finish earlier work before a measurement.
const SETTLE: Duration = Duration::from_secs(10);
const WATCHED: Duration = Duration::from_secs(30);
/// Percent of a core that the schedules may add. It allows for the noise of the measurement.
const ADDED_CORE_PERCENT: f64 = 1.0;
const SENT_WITHIN_SECONDS: f64 = 2.0;

pub async fn run(arguments: &[String]) -> Result<Vec<Row>> {
    let (mut waiting, mut due) = (100_000, 1_000);
    parse_numbers(arguments, &mut [("--waiting", &mut waiting), ("--due", &mut due)])?;
    let bench = Bench::start().await?;
    let client = bench.cluster.client_with_room("bench", "room-0").await?;
    for room in 1..ROOMS {
        client.call(CreateRoomRequest { name: format!("rooms/room-{room}"), ..Default::default() }).await?;
    }
    let workers =
        [Worker::start_and_wait(&bench.cluster, &[]).await?, Worker::start_and_wait(&bench.cluster, &[]).await?];
    let mut processes = bench.processes(None)?;
    for worker in &workers {
        processes.push(("worker".into(), worker.process.pid().context("a worker has ended")?));
    }

    let before = idle_core_percent(&bench, &processes).await?;
    let started = Instant::now();
    // Concurrent reads of one room share a round of Raft, so this order shortens the preparation.
    let room_by_room = (0..ROOMS).flat_map(|room| (room..waiting).step_by(ROOMS as usize));
    create(&client, "waiting", room_by_room, SystemTime::now() + Duration::from_secs(86_400)).await?;
    let rate = f64::from(waiting) / started.elapsed().as_secs_f64();
    let after = idle_core_percent(&bench, &processes).await?;

    let mut delays = Vec::new();
    for round in 0..ROUNDS {
        let time = SystemTime::now() + SETTLE + Duration::from_secs_f64(2.0 * f64::from(due) / rate);
        delays.push(seconds_until_all_are_sent(&client, &format!("due-{round}"), due, time).await?);
    }
    delays.sort_by(f64::total_cmp);
    let config = format!("waiting={waiting} due={due} rooms={ROOMS} workers=2");
    Ok(vec![
        Row::new("jobs: create schedules", &config, rate, "/s")
            .detail(format!("room by room, {CONCURRENT_CALLS} calls at once")),
        Row::new("jobs: CPU that waiting schedules add", &config, after - before, "% core")
            .target(Target::AtMost(ADDED_CORE_PERCENT))
            .detail(format!("all processes: {before:.1}% without schedules, {after:.1}% with them")),
        Row::new("jobs: last item after the due time", &config, delays[ROUNDS / 2], "s")
            .target(Target::AtMost(SENT_WITHIN_SECONDS))
            .detail(format!("rounds: {delays:.2?}")),
    ])
}

async fn idle_core_percent(bench: &Bench, processes: &[(String, u32)]) -> Result<f64> {
    eventually("empty outboxes", || async {
        let pending = sum_over_shards(&bench.cluster, "conclave_outbox_pending").await?;
        ensure!(pending == Some(0), "{pending:?} events wait");
        Ok(())
    })
    .await?;
    sleep(SETTLE).await;
    let usage = Usage::read(processes)?;
    sleep(WATCHED).await;
    Ok(usage.since()?.iter().map(|(_, seconds)| seconds).sum::<f64>() / WATCHED.as_secs_f64() * 100.0)
}

/// Creates schedules that send to `queue` at `time`. Consecutive numbers lie in different rooms.
async fn create(client: &Client, queue: &str, numbers: impl Iterator<Item = u32>, time: SystemTime) -> Result<()> {
    let settings =
        ScheduleSettings { queue: queue.into(), timing: Some(Timing::Time(time.into())), ..Default::default() };
    let calls = stream::iter(numbers).map(|number| {
        let name = format!("rooms/room-{}/schedules/{queue}-{number}", number % ROOMS);
        client.call(CreateScheduleRequest { name, settings: Some(settings.clone()), ..Default::default() })
    });
    Ok(calls.buffer_unordered(CONCURRENT_CALLS).map_ok(drop).try_collect::<()>().await?)
}

/// Reads the hosts' send times afterwards, so that receiving takes no CPU from the sends.
async fn seconds_until_all_are_sent(client: &Client, queue: &str, count: u32, time: SystemTime) -> Result<f64> {
    create(client, queue, 0..count, time).await?;
    sleep(time.duration_since(SystemTime::now()).unwrap_or_default() + SETTLE).await;
    let mut last = time;
    for room in 0..ROOMS {
        let parent = format!("rooms/room-{room}/queues/{queue}");
        let wait = WATCHED.try_into().ok();
        let request = ReceiveItemsRequest { parent, max_items: 128, wait, take: true, ..Default::default() };
        let mut missing = (room..count).step_by(ROOMS as usize).count();
        while missing > 0 {
            let items = client.call(request.clone()).await?.deliveries;
            let newest = items.last().context("a schedule has sent no item")?;
            last = last.max(SystemTime::try_from(newest.send_time.unwrap_or_default())?);
            missing = missing.checked_sub(items.len()).context("a schedule has sent two items")?;
        }
    }
    Ok(last.duration_since(time)?.as_secs_f64())
}
