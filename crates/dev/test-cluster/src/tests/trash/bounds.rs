//! Tests the quotas, the project's bound and a filling disk.

use anyhow::Result;
use serde_json::json;

use crate::{MINUTE, TestCluster, run_for};

const GIB: u64 = 1 << 30;

impl TestCluster {
    async fn trash_bytes(&self) -> Result<u64> {
        let page = self.get("rooms/-/trash?pageSize=1000").await?;
        let size = |entry: &serde_json::Value| entry["sizeBytes"].as_str().unwrap().parse::<u64>().unwrap();
        Ok(page["entries"].as_array().unwrap().iter().map(size).sum())
    }
}

#[tokio::test]
async fn project_that_writes_and_deletes_without_end_stays_within_its_bound() -> Result<()> {
    const BOUND: u64 = 100_000;
    let cluster = TestCluster::start().await?;
    cluster.limit_trash(BOUND).await?;
    for room in 0..6 {
        cluster.add_room(&format!("r{room}")).await?;
    }
    for number in 0..120 {
        let content = format!("<{number}>{}", "x".repeat(10_000));
        cluster.put_and_discard(&format!("rooms/r{}/files/{number}", number % 6), &content).await?;
        // Each of the two shards holds the bound at once, and a job their sum.
        assert!(cluster.trash_bytes().await? <= 2 * BOUND + 20_000);
        run_for(MINUTE / 600).await;
        if number % 30 == 29 {
            run_for(MINUTE / 10).await;
            let newest: Vec<_> = (number - 8..=number).rev().map(|kept| format!("r{}:{kept}", kept % 6)).collect();
            assert_eq!(cluster.trash_of("-").await?, newest);
        }
    }
    assert!(cluster.stores("<111>") && !cluster.stores("<110>"));
    Ok(())
}

#[tokio::test]
async fn filling_disk_takes_the_oldest_entries_and_a_full_one_is_freed_by_deleting() -> Result<()> {
    let cluster = TestCluster::start().await?;
    cluster.add_room("lab").await?;
    for name in ["first", "second", "third"] {
        cluster.put_and_discard(&format!("rooms/lab/files/{name}"), &"x".repeat(10_000)).await?;
        run_for(MINUTE / 60).await;
    }
    cluster.must("PUT rooms/lab/files/last", json!("still-stored")).await?;
    cluster.set_free_bytes(6 * GIB - 15_000);
    run_for(MINUTE / 6).await;
    assert_eq!(cluster.trash_of("lab").await?, ["lab:third"]);

    cluster.set_free_bytes(GIB - 1);
    run_for(MINUTE / 20).await;
    assert_eq!(cluster.trash_of("lab").await?, [""; 0]);
    assert_eq!(cluster.discard("rooms/lab").await?, "");
    cluster.wait_until_erased("still-stored").await
}

#[tokio::test]
async fn trash_counts_against_no_quota_but_a_return_does() -> Result<()> {
    let cluster = TestCluster::start().await?;
    let quota = json!({"quota": {"subject": "project", "rooms": 1, "storedBytes": 25_000}});
    cluster.must("POST projects/default/quotas", quota).await?;
    run_for(MINUTE / 10).await;
    cluster.add_room("lab").await?;
    for name in ["a", "b", "c", "d"] {
        cluster.put_and_discard(&format!("rooms/lab/files/{name}"), &"x".repeat(10_000)).await?;
    }
    let answer = cluster.must("POST rooms/lab/trash:restore", json!({"filter": {}})).await?;
    assert_eq!([&answer["restoredCount"], &answer["failures"][1]["reason"]], ["2", "QUOTA_EXCEEDED"]);

    cluster.discard("rooms/lab").await?;
    cluster.add_room("other").await?;
    assert_eq!(cluster.verdict_of_owner("POST rooms/lab:undelete", json!({})).await?, "QUOTA_EXCEEDED");
    cluster.discard("rooms/other").await?;
    cluster.must("POST rooms/lab:undelete", json!({})).await.map(drop)
}
