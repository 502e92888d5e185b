use anyhow::{Result, ensure};
use conclave_proto::v1::{ListAuditEventsRequest, ListUsageRequest};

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
