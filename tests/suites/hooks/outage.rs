//! Lets single times pass while no worker runs, and checks what the first worker makes of them.

use std::time::{Duration, SystemTime};

use anyhow::{Result, ensure};
use conclave_proto::time::duration_of_ms;
use conclave_proto::v1::schedule_settings::{MissedRuns, Timing};
use conclave_proto::v1::{CreateScheduleRequest, ListQueuesRequest, ScheduleSettings};
use conclave_workload::patience::eventually;
use serde_json::json;

use super::Stage;

const AHEAD: Duration = Duration::from_millis(500);
const GRACE_MS: u64 = 1_000;

/// Creates the schedules, and returns once `late` and `skipped` have missed their runs.
pub(super) async fn miss_runs(stage: &Stage) -> Result<()> {
    create(stage, "lab", "late", MissedRuns::One).await?;
    let missed = create(stage, "lab", "skipped", MissedRuns::Skip).await? + Duration::from_millis(GRACE_MS + 1);

    // Before the first worker, a deletion leaves no event. The run itself must notice that its room is gone.
    stage.run("rooms create replaced").await?;
    create(stage, "replaced", "orphan", MissedRuns::All).await?;
    stage.run("rooms delete replaced").await?;
    stage.run("rooms create replaced").await?;
    eventually("the end of the grace", || async {
        ensure!(SystemTime::now() > missed, "the runs are not missed yet");
        Ok(())
    })
    .await
}

pub(super) async fn check(stage: &Stage) -> Result<()> {
    for (id, state) in [("late", "sent"), ("skipped", "skipped")] {
        let schedule = stage.wait_for(&format!("schedules get lab {id}"), "/last_run", json!(state)).await?;
        ensure!(schedule["next_run_time"].is_null(), "a single time runs again: {schedule}");
        stage.run(&format!("schedules delete lab {id}")).await?;
    }
    let items = stage.take("lab", "missed").await?;
    assert_eq!(items.iter().map(|item| item.headers["schedule"].as_str()).collect::<Vec<_>>(), ["late"]);

    stage.wait_for("schedules list replaced", "", json!([])).await?;
    let listing = ListQueuesRequest { parent: "rooms/replaced".into(), ..Default::default() };
    let queues = stage.client.call(listing).await?.queues;
    ensure!(queues.is_empty(), "a deleted room's schedule has sent to {queues:?}");
    Ok(())
}

/// Returns the schedule's time. Tries again if that time has passed before the gateway gets the request.
async fn create(stage: &Stage, room: &str, id: &str, missed_runs: MissedRuns) -> Result<SystemTime> {
    eventually("the schedule", || async {
        let time = SystemTime::now() + AHEAD;
        let settings = Some(ScheduleSettings {
            queue: "missed".into(),
            timing: Some(Timing::Time(time.into())),
            missed_runs: missed_runs.into(),
            grace: Some(duration_of_ms(GRACE_MS)),
            ..Default::default()
        });
        stage
            .client
            .call(CreateScheduleRequest {
                name: format!("rooms/{room}/schedules/{id}"),
                settings,
                ..Default::default()
            })
            .await?;
        Ok(time)
    })
    .await
}
