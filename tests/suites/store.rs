//! Tests the files of a host's store: their disk space, their number, and damage to large items.

use std::fs;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use bytes::Bytes;
use conclave_client::Client;
use conclave_proto::v1::{NewItem, PurgeItemsRequest, ReceiveItemsRequest, SendItemsRequest};
use conclave_tests::cluster::{Cluster, binary};
use conclave_tests::site::damage::{Kind, Part, files, store};
use conclave_tests::site::{Layout, Site};
use conclave_workload::dice::Dice;
use conclave_workload::patience::eventually;

const KEPT: &str = "rooms/store/queues/kept";
const PURGED: &str = "rooms/store/queues/purged";
const ITEM_BYTES: usize = 64 << 10;
const KEPT_ITEMS: usize = 32;
const PURGED_PER_KEPT: usize = 15;
const REPLICATED_WITHIN: Duration = Duration::from_secs(60);

async fn send(client: &Client, queue: &str, body: &Bytes, count: usize) -> Result<()> {
    let items = vec![NewItem { body: body.clone(), ..Default::default() }; count];
    client.send_items(SendItemsRequest { parent: queue.into(), items, ..Default::default() }).await?;
    Ok(())
}

/// Restarts the host, which flushes everything that it has written.
async fn restart(cluster: &mut Cluster) -> Result<()> {
    cluster.stop_host(0).await?;
    cluster.start_host(0)
}

/// The items of both queues lie side by side in the same files, so no file becomes empty when one queue is purged.
#[tokio::test]
async fn disk_space_of_purged_large_items_is_freed_while_their_neighbours_stay() -> Result<()> {
    let mut cluster = Cluster::start(1, 1).await?;
    let client = cluster.client_with_room("writer", "store").await?;
    let mut dice = Dice::new(1);
    let body: Bytes = (0..ITEM_BYTES).map(|_| dice.roll(256) as u8).collect();
    for _ in 0..KEPT_ITEMS {
        send(&client, KEPT, &body, 1).await?;
        for _ in 0..PURGED_PER_KEPT / 5 {
            send(&client, PURGED, &body, 5).await?;
        }
    }
    restart(&mut cluster).await?;
    let data = cluster.data_folder(0);
    let blob_bytes =
        || -> Result<usize> { Ok(files(&data, Part::Blob)?.iter().map(|(_, bytes)| *bytes as usize).sum()) };
    let purge = PurgeItemsRequest { parent: PURGED.into(), ..Default::default() };
    ensure!(blob_bytes()? >= KEPT_ITEMS * (1 + PURGED_PER_KEPT) * ITEM_BYTES, "{} bytes", blob_bytes()?);
    eventually("an empty queue", async || {
        ensure!(client.purge_items(purge.clone()).await?.remaining_count == 0, "items remain");
        Ok(())
    })
    .await?;
    restart(&mut cluster).await?;

    eventually("free disk space", async || {
        let bytes = blob_bytes()?;
        ensure!(bytes < 2 * KEPT_ITEMS * ITEM_BYTES, "the blob files hold {bytes} bytes");
        Ok(())
    })
    .await?;
    let receive = ReceiveItemsRequest { parent: KEPT.into(), ..Default::default() };
    for _ in 0..KEPT_ITEMS {
        let delivery = client.receive_items(receive.clone()).await?.deliveries.pop().context("an item is missing")?;
        ensure!(delivery.body == body, "an item has changed");
    }
    Ok(())
}

/// Only a leader reads an item's body, so a follower does not notice the flipped bit.
#[tokio::test]
async fn leader_with_a_flipped_bit_in_a_large_item_is_rebuilt_and_the_client_gets_the_right_bytes() -> Result<()> {
    let mut site = Site::start(Layout::plain(3, 1))?;
    let client = site.cluster().client_with_room("writer", "store").await?;
    let mut dice = Dice::new(1);
    let body: Bytes = (0..ITEM_BYTES).map(|_| dice.roll(256) as u8).collect();
    send(&client, KEPT, &body, 1).await?;
    site.stop_host_with_blob_file(0, REPLICATED_WITHIN).await?;
    site.damage(0, Part::Blob, Kind::FlipBit, &mut dice)?.context("no bit was flipped")?;
    let damaged = store(site.data(0))?;
    site.start_host(0)?;
    site.make_leader(0, "store").await?;

    let receive = ReceiveItemsRequest { parent: KEPT.into(), request_id: "once".into(), ..Default::default() };
    let mut received = eventually("a receive", async || Ok(client.receive_items(receive.clone()).await?)).await?;
    ensure!(received.deliveries.pop().context("the item is lost")?.body == body, "the item has changed");
    site.wait_until_replicated(REPLICATED_WITHIN).await?;
    ensure!(store(site.data(0))? != damaged, "the host kept its damaged store");
    Ok(())
}

#[tokio::test]
async fn hosts_and_gateways_raise_a_low_limit_on_open_files() -> Result<()> {
    let folder = tempfile::tempdir()?;
    let script = folder.path().join("conclave");
    let text = format!("#!/bin/sh\nulimit -S -n 256\nexec '{}' \"$@\"\n", binary()?.display());
    // Let another process write the script. If this process had it open for writing while the other test starts a
    // host, running the script could fail with "text file busy".
    let write = ["-c", "printf %s \"$1\" > \"$0\" && chmod +x \"$0\""];
    ensure!(std::process::Command::new("sh").args(write).arg(&script).arg(text).status()?.success());
    let cluster = Cluster::start_with_binary(1, 1, script)?;
    cluster.client_with_room("writer", "store").await?;
    for pid in [cluster.host_pid(0), cluster.gateway_pid()] {
        let limits = fs::read_to_string(format!("/proc/{}/limits", pid.context("the node runs")?))?;
        let line = limits.lines().find_map(|line| line.strip_prefix("Max open files")).context("a limit")?;
        let [soft, hard, _] = line.split_whitespace().collect::<Vec<_>>()[..] else { anyhow::bail!("{line}") };
        ensure!(soft == hard, "the soft limit is {soft}, and the hard limit is {hard}");
    }
    Ok(())
}

/// On a busy machine, a flush at low priority holds up writes for seconds, and a start for much longer.
#[tokio::test]
async fn flushes_keep_the_cpu_priority_of_their_host() -> Result<()> {
    let mut cluster = Cluster::start(1, 1).await?;
    cluster.client_with_room("writer", "store").await?;
    // RocksDB changes the priority of a thread at its first job, and a start after a kill always flushes.
    cluster.kill_host(0)?;
    cluster.start_host(0)?;
    cluster.client_with_room("writer", "store").await?;
    let process = format!("/proc/{}", cluster.host_pid(0).context("the host runs")?);
    let threads = fs::read_dir(format!("{process}/task"))?.flatten();
    let mut stats = threads.filter_map(|thread| fs::read_to_string(thread.path().join("stat")).ok());
    let flusher = stats.find(|stat| stat.contains("(rocksdb:high")).context("a thread for flushes")?;
    let nice = |stat: &str| stat.split(' ').nth(18).map(str::to_owned);
    assert_eq!(nice(&flusher), nice(&fs::read_to_string(format!("{process}/stat"))?));
    Ok(())
}
