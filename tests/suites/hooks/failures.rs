//! Kills and pauses workers and hosts while schedules run and events are under way.

use std::collections::BTreeSet;
use std::time::{Duration, SystemTime};

use anyhow::{Result, ensure};
use conclave_proto::time::duration_of_ms;
use conclave_proto::v1::schedule_settings::{MissedRuns, Timing};
use conclave_proto::v1::{CreateScheduleRequest, GetRoomRequest, ListSchedulesRequest, ScheduleSettings};
use conclave_tests::claims::within;
use conclave_tests::scale::small_or_full;
use conclave_tests::worker::Worker;
use conclave_workload::patience::eventually;
use futures::{StreamExt, TryStreamExt, stream};
use rustix::process::Signal;

use super::{SETTINGS, Stage};

/// Number of schedules that run every second. The others run once, so that the test ends on a slow machine too.
const REPEATING: usize = 3;
const QUICK: [(&str, &str); 3] = [SETTINGS[0], SETTINGS[2], ("CONCLAVE_WORKER_LEASE", "3s")];

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn each_run_sends_one_item_and_no_event_is_lost_when_workers_and_hosts_die() -> Result<()> {
    within(async {
        let mut stage = Box::pin(Stage::start(3)).await?;
        Box::pin(create_schedules(&stage)).await?;
        Box::pin(run_schedules_under_faults(&mut stage)).await?;
        Box::pin(check_items(&stage)).await?;
        Box::pin(event_outlives_its_leader_and_its_worker(&mut stage)).await?;
        ensure!(stage.cluster.panics().is_empty(), "{:?}", stage.cluster.panics());
        Ok(())
    })
    .await
}

fn schedules() -> usize {
    small_or_full(200, 1_000)
}

async fn create_schedules(stage: &Stage) -> Result<()> {
    let calls = stream::iter(0..schedules()).map(|number| {
        let once = number >= REPEATING;
        let settings = ScheduleSettings {
            queue: if once { "once".into() } else { format!("repeating-{number}") },
            timing: Some(Timing::Interval(duration_of_ms(1_000))),
            missed_runs: MissedRuns::All.into(),
            once,
            ..Default::default()
        };
        stage.client.call(CreateScheduleRequest {
            name: format!("rooms/lab/schedules/{number}"),
            settings: Some(settings),
            ..Default::default()
        })
    });
    Ok(calls.buffer_unordered(64).map_ok(drop).try_collect::<()>().await?)
}

async fn run_schedules_under_faults(stage: &mut Stage) -> Result<()> {
    let mut paused = Worker::start(&stage.cluster, &QUICK)?;
    let killed = Worker::start(&stage.cluster, &QUICK)?;
    // The faults strike while some runs have sent their items and are not recorded yet.
    let room = GetRoomRequest { name: "rooms/lab".into(), ..Default::default() };
    eventually("the first items", || async {
        ensure!(
            stage.client.call(room.clone()).await?.room.unwrap_or_default().revision > schedules() as u64 / 5,
            "too few"
        );
        Ok(())
    })
    .await?;
    paused.process.signal(Signal::STOP)?;
    drop(killed);
    let struck = SystemTime::now();
    let _successor = Worker::start(&stage.cluster, &QUICK)?;
    let leader = stage.cluster.leader_of("lab").await?;
    stage.cluster.kill_host(leader)?;
    stage.cluster.start_host(leader)?;
    wait_for_runs_until(stage, struck).await?;

    // The worker goes on with attempts whose runs its successor has done.
    paused.process.signal(Signal::CONT)?;
    wait_for_runs_until(stage, SystemTime::now() + Duration::from_secs(1)).await?;
    paused.process.terminate().await
}

/// Waits until each schedule has ended, or has done all its runs up to `time`.
async fn wait_for_runs_until(stage: &Stage, time: SystemTime) -> Result<()> {
    let mut request = ListSchedulesRequest { parent: "rooms/lab".into(), ..Default::default() };
    loop {
        let next_page_token = eventually("the runs", || async {
            let page = stage.client.call(request.clone()).await?;
            for schedule in &page.schedules {
                let Some(next) = schedule.next_run_time else { continue };
                ensure!(schedule.last_run.is_some() && SystemTime::try_from(next)? > time, "{schedule:?} is late");
            }
            Ok(page.next_page_token)
        })
        .await?;
        if next_page_token.is_empty() {
            return Ok(());
        }
        request.page_token = next_page_token;
    }
}

async fn check_items(stage: &Stage) -> Result<()> {
    let items = stage.take("lab", "once").await?;
    let senders: BTreeSet<_> = items.iter().map(|item| &item.headers["schedule"]).collect();
    assert_eq!([items.len(), senders.len()], [schedules() - REPEATING; 2]);
    for number in 0..REPEATING {
        let mut seconds = Vec::new();
        for item in stage.take("lab", &format!("repeating-{number}")).await? {
            seconds.push(item.headers["schedule-time"].parse::<prost_types::Timestamp>()?.seconds);
        }
        ensure!(seconds.len() > 1 && seconds.windows(2).all(|pair| pair[1] == pair[0] + 1), "runs at {seconds:?}");
    }
    Ok(())
}

async fn event_outlives_its_leader_and_its_worker(stage: &mut Stage) -> Result<()> {
    stage.run("webhooks create files --url URL/hang --events file.written").await?;
    let leader = stage.cluster.leader_of("lab").await?;
    stage.write_file("last").await?;
    stage.cluster.kill_host(leader)?;
    stage.cluster.start_host(leader)?;
    for count in [1, 2] {
        // The worker is killed in the middle of its request.
        let _worker = Worker::start(&stage.cluster, &QUICK)?;
        let requests = stage.receiver.wait_for("/hang", count).await?;
        assert_eq!(requests[count - 1].json["data"]["path"], "last");
        assert_eq!(requests[count - 1].headers["webhook-id"], requests[0].headers["webhook-id"]);
    }
    Ok(())
}
