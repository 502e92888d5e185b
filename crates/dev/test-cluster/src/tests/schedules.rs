use std::time::Duration;

use anyhow::{Result, ensure};
use conclave_client::Client;
use conclave_proto::v1::schedule_settings::{MissedRuns, Timing};
use conclave_proto::v1::{
    CreateScheduleRequest, GetQueueRequest, ListScheduleRunsRequest, ScheduleRun, ScheduleSettings,
};

use crate::{DAY, MINUTE, TestCluster, advance, run_for, until};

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
