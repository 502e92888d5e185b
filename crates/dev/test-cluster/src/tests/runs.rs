use anyhow::{Context, Result};
use conclave_proto::v1::{GetRunRequest, StartRunRequest};

use crate::{MINUTE, TestCluster, advance, run_for, until};

#[tokio::test]
async fn run_ends_after_the_configured_quiet_time_and_not_before() -> Result<()> {
    let cluster = TestCluster::with_settings(&[("CONCLAVE_WORKER_RUN_QUIET", "30m")]).await?;
    let owner = cluster.add_room("lab").await?;
    let run = owner.call(StartRunRequest { parent: "rooms/lab".into(), ..Default::default() }).await?.run.unwrap();
    let end = async || anyhow::Ok(owner.call(GetRunRequest { name: run.name.clone() }).await?.run.unwrap().end_time);
    advance(28 * MINUTE).await;
    run_for(MINUTE).await;
    assert_eq!(end().await?, None);
    let end = until("the end of the run", async || end().await?.context("it is active")).await?;
    assert_eq!((end.seconds - run.start_time.unwrap().seconds) / 60, 30);
    Ok(())
}
