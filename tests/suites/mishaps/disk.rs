//! Tests disks that rooms fill, and damage to a file that no client reads.

use std::fs;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use bytes::Bytes;
use conclave_proto::v1::{DeleteRoomRequest, ErrorReason, GetQueueRequest, NewItem, SendItemsRequest};
use conclave_tests::site::damage::{Part, files, store};
use conclave_tests::site::{Disks, Layout, Site, enclosed};
use conclave_workload::dice::Dice;
use conclave_workload::patience::eventually;
use futures::future::join_all;

const REPLICATED_WITHIN: Duration = Duration::from_secs(60);
const TEST_WITHIN: Duration = Duration::from_secs(180);

/// Returns a request that sends one item of 200 KiB, which cannot be compressed.
fn large_send(room: &str) -> SendItemsRequest {
    let mut dice = Dice::new(1);
    let body: Bytes = (0..200 << 10).map(|_| dice.roll(256) as u8).collect();
    let items = vec![NewItem { body, ..Default::default() }];
    SendItemsRequest { parent: format!("rooms/{room}/queues/large"), items, ..Default::default() }
}

#[test]
fn disk_that_a_room_has_filled_can_be_emptied_after_a_restart() {
    // The file system's journal takes 32 MiB of the image.
    let layout = Layout { disks: Disks::Images { mib: 96 }, ..Layout::plain(1, 1) };
    enclosed(&layout.needs(), TEST_WITHIN, || async move {
        let mut site = Site::start(layout)?;
        site.cluster().client_with_room("writer", "other").await?;
        let client = site.cluster().client_with_room("writer", "big").await?;
        let (filling, later) = (large_send("big"), large_send("other"));
        let mut stored = 0;
        loop {
            let sent = join_all((0..16).map(|_| client.send_items(filling.clone()))).await;
            let refusals: Vec<_> = sent.iter().filter_map(|sent| sent.as_ref().err()).collect();
            ensure!(refusals.iter().all(|error| error.reason == Some(ErrorReason::DiskFull)), "{refusals:?}");
            stored += (sent.len() - refusals.len()) as u64;
            // A shortage that comes earlier is due to unflushed data, and ends by itself.
            if refusals.len() == sent.len() && stored > 100 {
                break;
            }
        }

        site.kill_host(0)?;
        site.start_host(0)?;
        let get = GetQueueRequest { name: filling.parent, ..Default::default() };
        let queue = eventually("a read", async || Ok(client.get_queue(get.clone()).await?)).await?.queue;
        ensure!(queue.context("no queue")?.size == stored, "the queue does not hold the {stored} accepted items");
        client.delete_room(DeleteRoomRequest { name: "rooms/big".into(), ..Default::default() }).await?;
        // Both rooms' items would not fit on the disk beside its reserve.
        for _ in 0..100 {
            eventually("space for an item", async || Ok(client.send_items(later.clone()).await?)).await?;
        }
        ensure!(site.supervise()?.is_empty(), "{}", site.cluster().last_lines(20));
        Ok(())
    });
}

#[tokio::test]
async fn follower_with_a_flipped_bit_in_a_blob_file_is_rebuilt_without_a_read() -> Result<()> {
    let mut site = Site::start(Layout::plain(3, 1))?;
    site.cluster().client_with_room("writer", "lab").await?.send_items(large_send("lab")).await?;
    let follower = (site.cluster().leader_of("lab").await? + 1) % 3;
    site.stop_host_with_blob_file(follower, REPLICATED_WITHIN).await?;
    let damaged = store(site.data(follower))?;
    let (file, _) = files(site.data(follower), Part::Blob)?.pop().context("no blob file")?;
    let mut content = fs::read(&file)?;
    content[1_000] ^= 1;
    fs::write(&file, content)?;

    site.start_host(follower)?;
    eventually("the scrub finds the damage", async || {
        ensure!(site.cluster().host_log(follower).contains("the store is damaged"), "the host has noticed nothing");
        Ok(())
    })
    .await?;
    site.wait_until_replicated(REPLICATED_WITHIN).await?;
    ensure!(store(site.data(follower))? != damaged, "the host kept its damaged store");
    Ok(())
}
