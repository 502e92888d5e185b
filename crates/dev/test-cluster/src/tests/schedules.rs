use std::time::Duration;

use anyhow::{Result, ensure};
use conclave_client::Client;
use conclave_proto::v1::schedule_settings::{MissedRuns, Timing};
use conclave_proto::v1::{
    CreateScheduleRequest, GetQueueRequest, ListScheduleRunsRequest, ScheduleRun, ScheduleSettings,
};

use serde_json::{Value, json};

use crate::{DAY, HOUR, MINUTE, TestCluster, advance, run_for, until};

/// Creates a schedule that sends to the queue of the same name.
async fn create(owner: &Client, id: &str, cron: &str, missed_runs: MissedRuns) -> Result<()> {
    let timing = Some(Timing::Cron(cron.into()));
    let settings = ScheduleSettings { queue: id.into(), timing, missed_runs: missed_runs.into(), ..Default::default() };
    owner
        .call(CreateScheduleRequest {
            name: format!("rooms/lab/schedules/{id}"),
            settings: Some(settings),
            ..Default::default()
        })
        .await?;
    Ok(())
}

/// Waits until the schedule has exactly `count` runs, and returns them, the newest first.
async fn runs(owner: &Client, id: &str, count: usize) -> Result<Vec<ScheduleRun>> {
    let request = ListScheduleRunsRequest { parent: format!("rooms/lab/schedules/{id}"), ..Default::default() };
    until("the runs", async || {
        let runs = owner.call(request.clone()).await?.runs;
        ensure!(runs.len() == count);
        Ok(runs)
    })
    .await
}

async fn items(owner: &Client, id: &str) -> Result<u64> {
    let request = GetQueueRequest { name: format!("rooms/lab/queues/{id}"), ..Default::default() };
    Ok(owner.call(request).await?.queue.unwrap().ready_count)
}

#[tokio::test]
async fn monthly_schedule_sends_one_item_on_each_first_day_of_a_year() -> Result<()> {
    let cluster = TestCluster::start().await?;
    let owner = cluster.add_room("lab").await?;
    create(&owner, "monthly", "0 9 1 * *", MissedRuns::Skip).await?;
    for month in 1..=12 {
        let due = prost_types::Timestamp::date_time(2040, month, 1, 9, 0, 0)?;
        advance(Duration::from_millis(due.seconds as u64 * 1_000 - cluster.now().0)).await;
        let newest = runs(&owner, "monthly", month.into()).await?.remove(0);
        assert_eq!(newest.schedule_time, Some(due));
        assert!((0..60).contains(&(newest.end_time.unwrap().seconds - due.seconds)), "{newest:?}");
    }
    assert_eq!(items(&owner, "monthly").await?, 12);
    Ok(())
}

#[tokio::test]
async fn new_worker_treats_the_runs_that_a_crashed_one_missed_as_the_schedule_says() -> Result<()> {
    let mut cluster = TestCluster::start().await?;
    let owner = cluster.add_room("lab").await?;
    create(&owner, "all", "0 9 * * *", MissedRuns::All).await?;
    create(&owner, "one", "0 9 * * *", MissedRuns::One).await?;
    cluster.workers.clear();
    advance(5 * DAY).await;
    run_for(MINUTE).await;
    runs(&owner, "all", 0).await?;

    cluster.add_worker()?;
    runs(&owner, "all", 5).await?;
    runs(&owner, "one", 1).await?;
    cluster.workers.remove(0).stop().await?;
    assert_eq!([items(&owner, "all").await?, items(&owner, "one").await?], [5, 1]);
    Ok(())
}

const JOBS: &str = "rooms/lab/queues/jobs/items";

#[tokio::test]
async fn run_is_skipped_until_the_last_item_has_left_the_queue() -> Result<()> {
    let cluster = TestCluster::start().await?;
    let owner = cluster.add_room("lab").await?;
    cluster.schedule("a", json!({"interval": "3600s", "skipIfWaiting": true})).await?;
    for (count, state) in [(1, "STATE_SENT"), (2, "STATE_SKIPPED"), (3, "STATE_SKIPPED"), (4, "STATE_SENT")] {
        if count == 4 {
            cluster.must("POST rooms/lab/queues/jobs:receive", json!({"take": true})).await?;
        }
        advance(HOUR).await;
        assert_eq!(runs(&owner, "a", count).await?[0].state().as_str_name(), state);
        assert_eq!(items(&owner, "jobs").await?, 1);
    }
    Ok(())
}

#[tokio::test]
async fn replacing_keeps_the_next_run_and_a_pause() -> Result<()> {
    let cluster = TestCluster::start().await?;
    cluster.add_room("lab").await?;
    let first = cluster.schedule("a", json!({"interval": "3600s"})).await?;
    advance(MINUTE).await;
    let second = cluster.schedule("a", json!({"interval": "3600s", "once": true})).await?;
    assert_eq!(
        [&second["uid"], &second["nextRunTime"], &second["settings"]["once"]],
        [&first["uid"], &first["nextRunTime"], &json!(true)]
    );
    cluster.must("PATCH rooms/lab/schedules/a", json!({"settings": {"paused": true}})).await?;
    assert_eq!(cluster.schedule("a", json!({"interval": "60s"})).await?["settings"]["paused"], true);
    Ok(())
}

#[tokio::test]
async fn run_in_a_full_project_names_the_quota_and_follows_soon_after_space_is_freed() -> Result<()> {
    let cluster = TestCluster::start().await?;
    cluster.add_room("lab").await?;
    cluster.must("PUT rooms/lab/state/large", json!({"text": "x".repeat(9_000)})).await?;
    cluster.schedule("a", json!({"time": cluster.after(MINUTE / 10)})).await?;
    cluster
        .must("POST projects/default/quotas", json!({"quota": {"subject": "project", "storedBytes": 5_000}}))
        .await?;
    run_for(MINUTE * 3 / 2).await;
    let reason = async || anyhow::Ok(cluster.get("rooms/lab/schedules/a").await?["schedule"]["waitReason"].to_string());
    assert!(reason().await?.contains("stored_bytes = 5000"));
    cluster.must("DELETE rooms/lab/state/large", Value::Null).await?;
    run_for(MINUTE / 6).await;
    assert_eq!((cluster.list(JOBS).await?.len(), reason().await?.as_str()), (1, r#""""#));
    Ok(())
}

#[tokio::test]
async fn runs_follow_the_rate_quota_and_none_is_lost() -> Result<()> {
    let cluster = TestCluster::start().await?;
    cluster.add_room("lab").await?;
    for number in 0..20 {
        cluster.schedule(&format!("s{number}"), json!({"time": cluster.after(MINUTE)})).await?;
    }
    cluster
        .must("POST projects/default/quotas", json!({"quota": {"subject": "project", "requestsPerSecond": 2}}))
        .await?;
    run_for(MINUTE + MINUTE / 12).await;
    assert!((8..=14).contains(&cluster.list(JOBS).await?.len()));
    cluster.wait_for(20, JOBS).await.map(drop)
}

#[tokio::test]
async fn only_schedules_that_have_had_their_run_are_deleted_after_a_month() -> Result<()> {
    let cluster = TestCluster::start().await?;
    cluster.add_room("lab").await?;
    cluster.schedule("done", json!({"time": cluster.after(HOUR)})).await?;
    cluster.schedule("late", json!({"time": cluster.after(31 * DAY)})).await?;
    cluster.schedule("paused", json!({"time": cluster.after(HOUR), "paused": true})).await?;
    for (delay, sent, kept) in [(HOUR, 1, 3), (31 * DAY, 2, 2)] {
        advance(delay).await;
        cluster.wait_for(sent, JOBS).await?;
        advance(HOUR).await;
        cluster.wait_for(kept, "rooms/lab/schedules").await?;
    }
    assert!(cluster.get("rooms/lab/schedules/done").await.is_err());
    Ok(())
}
