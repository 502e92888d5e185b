//! Tests hosts whose disk is full or returns I/O errors.

use std::time::Duration;

use anyhow::{Result, ensure};
use conclave_client::Client;
use conclave_proto::v1::{NewMessage, PostMessageRequest};
use conclave_tests::site::damage::store;
use conclave_tests::site::{Clocks, Disks, IMAGE_MIB, Layout, Wires};
use conclave_workload::patience::eventually;

use super::scene::{Fixture, HOSTS, RECOVER_WITHIN, SHARDS, run_test};

const LAYOUT: Layout = Layout {
    hosts: HOSTS,
    shards: SHARDS,
    disks: Disks::Images { mib: IMAGE_MIB },
    wires: Wires::Loopback,
    clocks: Clocks::Shared,
};

/// Timeout for a host to detect its failed disk and exit.
const ENDS_WITHIN: Duration = Duration::from_secs(5);
/// Timeout for a host to notice its full disk. The host notices only after its store has used up its preallocated
/// space.
const USED_UP_WITHIN: Duration = Duration::from_secs(40);
/// Size of each message that the test posts to use up disk space.
const STUFFING: usize = 200 << 10;
/// Time for which the test checks that no write is acknowledged while a majority of disks have failed.
const WATCHED_FOR: Duration = Duration::from_secs(3);

#[test]
fn a_host_whose_disk_fails_exits_and_acknowledges_nothing() {
    run_test(LAYOUT, async |scene| {
        scene.evidence.require("host ended by itself", 3);
        let (_, leader) = scene.victim().await?;
        let before = store(scene.site.data(leader))?;
        scene.site.fail_disk(leader)?;
        scene.ends(leader, ENDS_WITHIN).await?;
        scene.check_writes_succeed().await?;
        repair_disks(scene, &[leader]).await?;
        ensure!(store(scene.site.data(leader))? == before, "an error of the disk condemned a whole store");

        // Now fail the disks of two of the three hosts. A majority can then no longer sync a new write, so no new write
        // may be acknowledged.
        let (_, leader) = scene.victim().await?;
        let both = [leader, (leader + 1) % HOSTS];
        for host in both {
            scene.site.fail_disk(host)?;
        }
        ensure!(scene.ledger.flow(WATCHED_FOR).await.is_err(), "writes were acknowledged without a sync on a majority");
        ensure!(
            scene.ledger.count_new_acknowledged_writes() == 0,
            "a write was acknowledged without a sync on a majority"
        );
        for host in both {
            scene.ends(host, ENDS_WITHIN).await?;
        }
        repair_disks(scene, &both).await
    });
}

#[test]
fn a_host_with_a_full_disk_exits_and_recovers_once_space_is_free() {
    run_test(LAYOUT, async |scene| {
        scene.evidence.require("host ended by itself", 1);
        let client = scene.site.cluster().client_with_room("stuffer", "stuffing").await?;
        let (_, leader) = scene.victim().await?;
        let before = store(scene.site.data(leader))?;
        scene.site.fill_disk(leader)?;
        write_until_host_exits(scene, leader, &client).await?;
        scene.check_writes_succeed().await?;
        // The host restarts while its disk is still full, and must not conclude that its store is damaged. Keep writing
        // until the full disk makes the host exit a second time. That may take a while, because the host may free some
        // space by deleting files at startup.
        write_until_host_exits(scene, leader, &client).await?;
        eventually("room on the disk", || async { scene.site.make_disk_space_available(leader) }).await?;
        scene.site.wait_until_replicated(RECOVER_WITHIN).await?;
        ensure!(store(scene.site.data(leader))? == before, "a full disk condemned a whole store");
        Ok(())
    });
}

/// Writes until a host with a nearly full disk runs out of space and exits.
async fn write_until_host_exits(scene: &mut Fixture, host: usize, client: &Client) -> Result<()> {
    tokio::select! {
        ended = scene.ends(host, USED_UP_WITHIN) => { ended?; }
        () = stuff(client) => {}
    }
    Ok(())
}

/// Writes to a separate room forever, so that every host uses up disk space.
async fn stuff(client: &Client) {
    loop {
        let message =
            Some(NewMessage { r#type: "stuffing".into(), body: vec![7; STUFFING].into(), ..Default::default() });
        let request = PostMessageRequest { parent: "rooms/stuffing".into(), message, ..Default::default() };
        // The result of the write does not matter here.
        let _ = client.post_message(request).await;
    }
}

/// Remounts the failed disks with their synced data, restarts the hosts, and waits until they have caught up.
async fn repair_disks(scene: &mut Fixture, hosts: &[usize]) -> Result<()> {
    for host in hosts {
        scene.site.repair_disk(*host)?;
        scene.site.start_host(*host)?;
    }
    scene.site.wait_until_replicated(RECOVER_WITHIN).await?;
    scene.check_writes_succeed().await
}
