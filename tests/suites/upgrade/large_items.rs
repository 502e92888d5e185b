//! Checks that the released version can read the blob files in which the current version stores large items.

use anyhow::{Context, Result, ensure};
use bytes::Bytes;
use conclave_proto::v1::{NewItem, ReceiveItemsRequest, SendItemsRequest};
use conclave_tests::site::Site;
use conclave_workload::patience::eventually;

use crate::upgrade::{HOSTS, REPLICATED_WITHIN, Release};

const QUEUE: &str = "rooms/before/queues/large";

/// Sends a large item, rolls the new hosts back, and receives the item from them. The first `old` hosts run the
/// released version from the start, which keeps the feature level from rising.
pub async fn roll_back(site: &mut Site, released: &Release, old: usize) -> Result<()> {
    let client = site.cluster().client_with_room("writer", "before").await?;
    let body: Bytes = (0..50_000u32).flat_map(u32::to_le_bytes).collect();
    let items = vec![NewItem { body: body.clone(), ..Default::default() }];
    client.send_items(SendItemsRequest { parent: QUEUE.into(), items, ..Default::default() }).await?;
    for host in old..HOSTS {
        site.stop_host_with_blob_file(host, REPLICATED_WITHIN).await?;
        site.cluster_mut().set_host_binary(host, &released.binary);
        site.start_host(host)?;
    }
    site.wait_until_replicated(REPLICATED_WITHIN).await?;
    for host in 0..old {
        site.cluster_mut().stop_host(host).await?;
    }
    let receive = ReceiveItemsRequest { parent: QUEUE.into(), request_id: "once".into(), ..Default::default() };
    let mut received = eventually("a receive", async || Ok(client.receive_items(receive.clone()).await?)).await?;
    ensure!(received.deliveries.pop().context("the item is lost")?.body == body, "the item has changed");
    Ok(())
}
