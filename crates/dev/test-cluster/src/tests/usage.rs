use anyhow::{Result, ensure};
use conclave_proto::methods::Call;
use conclave_proto::v1::{
    BundledCall, CallBundleRequest, CreateRoomRequest, DailyUsage, ListAuditEventsRequest, ListUsageRequest,
    PutEntryRequest,
};

use crate::{DAY, TestCluster, advance, until};

#[tokio::test]
async fn usage_and_audit_have_the_dates_and_the_order_of_the_calls() -> Result<()> {
    let cluster = TestCluster::start().await?;
    let owner = cluster.add_room("a").await?;
    advance(2 * DAY).await;
    for room in ["b", "c", "d"] {
        cluster.add_room(room).await?;
    }
    let parent = || "projects/default".to_owned();
    until("the usage", async || {
        let usages = owner.call(ListUsageRequest { parent: parent(), ..Default::default() }).await?.usages;
        let busy_days: Vec<_> = usages.iter().filter(|usage| usage.request_count > 0).map(|usage| &usage.day).collect();
        ensure!(busy_days == ["2040-01-01", "2040-01-03"], "{usages:?}");
        Ok(())
    })
    .await?;
    let events = owner.call(ListAuditEventsRequest { parent: parent(), ..Default::default() }).await?.events;
    let events = events.iter().map(|event| format!("{:.10} {}", event.time.unwrap().to_string(), event.resource));
    let expected = ["2040-01-03 rooms/d", "2040-01-03 rooms/c", "2040-01-03 rooms/b", "2040-01-01 rooms/a"];
    assert_eq!(Vec::from_iter(events), expected);
    Ok(())
}

#[tokio::test]
async fn bundled_calls_leave_the_usage_of_single_ones() -> Result<()> {
    let cluster = TestCluster::start().await?;
    for project in ["alone", "bundled"] {
        let room = CreateRoomRequest { name: "rooms/lab".into(), ..Default::default() };
        cluster.add_project(project).await?.call(room).await?;
    }
    let puts = [("lab", 1), ("lab", 2_000), ("absent", 30)].map(|(room, bytes)| PutEntryRequest {
        name: format!("rooms/{room}/state/key"),
        value: vec![0; bytes].into(),
        ..Default::default()
    });
    // The calls have a day to themselves.
    advance(DAY).await;
    for put in &puts {
        assert_eq!(cluster.owner("alone")?.call(put.clone()).await.is_ok(), put.name.contains("lab"));
    }
    let bundle = CallBundleRequest { calls: puts.iter().map(bundled).collect() };
    let mut answers = cluster.owner("bundled")?.stream(bundle).await?;
    while answers.message().await?.is_some() {}
    advance(DAY).await;

    let usage = async |project: &str| {
        let request = ListUsageRequest { period: "2040-01-02".into(), ..Default::default() };
        until("the usage", async || {
            let usage = cluster.owner(project)?.call(request.clone()).await?.usages.pop().unwrap_or_default();
            ensure!(usage.request_count > 0, "{usage:?}");
            Ok(DailyUsage { stored_bytes: 0, room_count: 0, ..usage })
        })
        .await
    };
    let alone = usage("alone").await?;
    assert!(alone.request_count == 3 && alone.received_bytes > 2_031 && alone.sent_bytes > 0, "{alone:?}");
    assert_eq!(usage("bundled").await?, alone);
    Ok(())
}

fn bundled<R: Call>(request: &R) -> BundledCall {
    BundledCall { method: R::METHOD.path.into(), request: request.encode_to_vec().into(), timeout: None }
}
