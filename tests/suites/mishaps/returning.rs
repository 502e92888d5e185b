//! Tests a host that returns with a well-filled disk, and needs a snapshot of every group.

use std::fs;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use bytes::Bytes;
use conclave_proto::internal::v1::GroupReport;
use conclave_proto::v1::{GetQueueRequest, HostDisk, NewItem, SendItemsRequest};
use conclave_tests::cluster::GROUP_PER_HOST;
use conclave_tests::site::{Disks, Layout, Site, enclosed};
use conclave_tests::status::fetch_host_status;
use conclave_workload::dice::Dice;
use conclave_workload::patience::eventually;

const FULL: usize = 2;
const ROOMS: usize = 24;
const OPTIONS: [(&str, &str); 3] =
    [GROUP_PER_HOST, ("CONCLAVE_HOST_COMPACT_AFTER_ENTRIES", "100"), ("CONCLAVE_HOST_KEEP_LOG_ENTRIES", "10")];
const REPLICATED_WITHIN: Duration = Duration::from_secs(240);
const TEST_WITHIN: Duration = Duration::from_secs(600);

fn queue(room: usize) -> String {
    format!("rooms/r{room}/queues/items")
}

async fn disk(site: &Site) -> Result<HostDisk> {
    fetch_host_status(site.cluster(), FULL).await?.disk.context("the host reports no disk")
}

async fn groups(site: &Site, host: usize) -> Result<Vec<GroupReport>> {
    Ok(fetch_host_status(site.cluster(), host).await?.groups)
}

#[test]
fn host_at_80_percent_that_needs_every_snapshot_catches_up_without_an_exit() {
    let layout = Layout { disks: Disks::Images { mib: 640 }, ..Layout::plain(3, 16) };
    enclosed(&layout.needs(), TEST_WITHIN, || async move {
        let mut site = Site::start_with(layout, &OPTIONS)?;
        let client = site.cluster().client_with_room("writer", "r0").await?;
        for room in 1..ROOMS {
            site.cluster().client_with_room("writer", &format!("r{room}")).await?;
        }
        site.cluster().wait_for_latest_feature_level().await?;
        let send_to_each_room = async |round: u64, body: &Bytes| -> Result<()> {
            for room in 0..ROOMS {
                let items = vec![NewItem { body: body.clone(), ..Default::default() }];
                let request_id = format!("{room}-{round}");
                let send = SendItemsRequest { parent: queue(room), items, request_id, ..Default::default() };
                eventually("a send", async || Ok(client.send_items(send.clone()).await?)).await?;
            }
            Ok(())
        };
        let mut dice = Dice::new(1);
        let large: Bytes = (0..250 << 10).map(|_| dice.roll(256) as u8).collect();
        let total_bytes = disk(&site).await?.total_bytes;
        // The rooms take two thirds of the disk. With the store's other files and one foreign file, a fifth stays free.
        let mut rounds = total_bytes * 2 / 3 / (ROOMS * large.len()) as u64;
        for round in 0..rounds {
            send_to_each_room(round, &large).await?;
        }
        site.wait_until_replicated(REPLICATED_WITHIN).await?;
        let before = groups(&site, FULL).await?;
        site.cluster_mut().stop_host(FULL).await?;
        let free = rustix::fs::statvfs(site.data(FULL))?;
        let foreign_bytes = (free.f_bavail * free.f_frsize).saturating_sub(total_bytes / 5);
        fs::write(site.data(FULL).with_file_name("foreign"), vec![1; foreign_bytes as usize])?;

        let is_purged = |(old, now): (&GroupReport, &GroupReport)| {
            let both = old.replica.as_ref().zip(now.replica.as_ref());
            both.is_some_and(|(old, now)| now.purged_index > old.last_index.map(|last| last + 2))
        };
        for host in 0..FULL {
            while !before.iter().zip(&groups(&site, host).await?).all(is_purged) {
                send_to_each_room(rounds, &Bytes::from_static(b"missed")).await?;
                rounds += 1;
            }
        }
        site.start_host(FULL)?;
        site.wait_until_replicated(REPLICATED_WITHIN).await?;
        ensure!(site.endings().is_empty(), "{}", site.cluster().last_lines(20));
        ensure!(site.cluster().host_log(FULL).contains("erased a replica"), "every snapshot had space");

        site.kill_host(0)?;
        send_to_each_room(rounds, &Bytes::from_static(b"last")).await?;
        for room in 0..ROOMS {
            let get = GetQueueRequest { name: queue(room), ..Default::default() };
            let size = eventually("a read", async || Ok(client.get_queue(get.clone()).await?)).await?.queue;
            ensure!(size.context("no queue")?.size == rounds + 1, "room {room} does not hold its items");
        }
        ensure!(site.supervise()?.is_empty(), "{}", site.cluster().last_lines(20));
        Ok(())
    });
}
