//! Follows schedules from their creation to the deletion of their room.

use anyhow::Result;
use conclave_proto::v1::{QueueSettings, UpdateQueueRequest};
use serde_json::json;

use super::Stage;

pub(super) async fn check(stage: &Stage) -> Result<()> {
    stage.run("rooms create clock").await?;
    stage.run(r#"schedules create clock tick --queue q --every 1s --json {"n":1} --header a=b"#).await?;
    bad_schedules_are_refused(stage).await?;
    stage.wait_for("schedules runs clock tick", "/1/state", json!("sent")).await?;
    assert!(stage.run("schedules pause clock tick").await?["next_run_time"].is_null());
    let items = stage.take("clock", "q").await?;
    assert_eq!(items[1].body, r#"{"n":1}"#);
    assert_eq!([&items[1].headers["schedule"], &items[1].headers["a"]], ["tick", "b"]);
    assert_eq!(stage.run("runs list clock").await?[0]["cause"], "schedule");

    stage.run("schedules update clock tick --queue other --text now").await?;
    assert_eq!(stage.run("schedules run clock tick").await?["manual"], true);
    let settings = Some(QueueSettings { max_items: Some(1), ..Default::default() });
    stage
        .client
        .call(UpdateQueueRequest { name: "rooms/clock/queues/other".into(), settings, ..Default::default() })
        .await?;
    stage.run("schedules resume clock tick").await?;
    stage.wait_for("schedules list clock", "/0/last_run", json!("failed")).await?;
    assert_eq!(stage.take("clock", "other").await?[0].body, "now");

    stage.run("schedules update clock tick --cron 0~0~9~1~1,7~*~2090 --time-zone Europe/Berlin").await?;
    let next = json!(["2090-01-01T08:00:00Z", "2090-07-01T07:00:00Z"]);
    assert_eq!(stage.run("schedules get clock tick").await?["next_run_times"], next);

    stage.run("rooms delete clock").await?;
    stage.run("rooms create clock").await?;
    stage.refused("schedules run clock tick", "not found").await?;
    stage.wait_for("schedules list", "", json!([])).await.map(drop)
}

async fn bad_schedules_are_refused(stage: &Stage) -> Result<()> {
    for (rest, words) in [
        ("clock a --cron whenever", "settings.cron"),
        ("clock a --at 2001-01-01T00:00:00Z", "never fires"),
        ("clock a --every 1s --json {", "JSON"),
        ("clock a/b --every 1s", "letters"),
        ("clock tick --every 1s", "exists"),
        ("absent a --every 1s", "room"),
    ] {
        stage.refused(&format!("schedules create {rest} --queue q"), words).await?;
    }
    Ok(())
}
