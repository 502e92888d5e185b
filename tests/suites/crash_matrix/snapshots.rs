//! Crash tests for a follower that crashes while it receives a snapshot. The follower needs the snapshot because it has
//! missed log entries that the leader has since purged.

use anyhow::{Result, ensure};
use bytes::Bytes;
use conclave_tests::faults::run_with_fault_injection;
use conclave_tests::promise;
use conclave_tests::receipts::Receipts;
use conclave_tests::site::{Site, damage};
use conclave_tests::status::{have_purged_log_beyond, highest_log_index};

use super::{OTHERS, ROOM, SHORT_LOG, VICTIM, layout_with_disk_images};

/// Minimum number of items to send while the host under test is down. This many items make the other hosts compact
/// their Raft log twice.
const MISSED: usize = 220;
/// Size of each item. With items this large, the snapshot does not fit into one write batch, so the receiving host
/// writes the snapshot to temporary SST files.
const BODY_BYTES: usize = 16 << 10;
/// Number of 256 KiB snapshot parts that a host receives before it crashes. After this many parts, the host has written
/// temporary SST files.
const SOME_PARTS: usize = 8;

/// Makes the host `VICTIM` fall so far behind that it needs a snapshot, and waits until that host pauses at the crash
/// point `point`. Returns the record of acknowledged items.
async fn pause_snapshot_receiver_at_crash_point(site: &mut Site, point: &str) -> Result<Receipts> {
    let mut receipts = Receipts::open(site.cluster(), ROOM).await?;
    let end = highest_log_index(site.cluster()).await?;
    site.kill_host(VICTIM)?;
    // Keep sending until the other hosts have purged the log entries that the killed host is missing. The purge can
    // take a while: the leader first waits for its last append request to the killed host to fail.
    while receipts.acknowledged() < MISSED || !have_purged_log_beyond(site.cluster(), &OTHERS, end).await? {
        let mut body = format!("item {}", receipts.acknowledged()).into_bytes();
        body.resize(BODY_BYTES, b'.');
        receipts.send_item_until_acknowledged(Bytes::from(body)).await?;
    }
    site.arm(VICTIM, point);
    site.start_host(VICTIM)?;
    site.stopped(VICTIM).await?;
    Ok(receipts)
}

/// Restarts the crashed host (`VICTIM`), makes it the leader, and checks that it serves all acknowledged items.
async fn restart_crashed_host_and_check_items(site: &mut Site, mut receipts: Receipts) -> Result<()> {
    receipts.send(10).await?;
    site.start_without_crash_point(VICTIM)?;
    site.make_leader(VICTIM, ROOM).await?;
    receipts.settle(&[]).await?;
    let left = staged(site)?;
    promise!(left == 0, "{left} files of a snapshot that was given up are still there");
    Ok(())
}

fn staged(site: &Site) -> Result<usize> {
    let folder = damage::store(site.data(VICTIM))?.join("staging");
    Ok(if folder.exists() { std::fs::read_dir(folder)?.count() } else { 0 })
}

#[test]
fn a_partly_received_snapshot_is_deleted_after_a_crash() {
    run_with_fault_injection(layout_with_disk_images(), &SHORT_LOG, async |site| {
        let receipts =
            pause_snapshot_receiver_at_crash_point(site, &format!("snapshot-receiving:{SOME_PARTS}")).await?;
        // Kill only the host's process. A power cut could discard the temporary snapshot files, which must stay on the
        // disk for this test.
        site.kill_host(VICTIM)?;
        ensure!(staged(site)? > 0, "nothing was staged, so nothing is left to delete");
        restart_crashed_host_and_check_items(site, receipts).await
    });
}

#[test]
fn snapshot_install_is_atomic_under_a_power_cut() {
    run_with_fault_injection(layout_with_disk_images(), &SHORT_LOG, async |site| {
        let receipts = pause_snapshot_receiver_at_crash_point(site, "snapshot-installing").await?;
        site.cut_power(&[VICTIM])?;
        restart_crashed_host_and_check_items(site, receipts).await
    });
}

#[test]
fn power_cut_right_after_snapshot_install_loses_nothing() {
    run_with_fault_injection(layout_with_disk_images(), &SHORT_LOG, async |site| {
        let receipts = pause_snapshot_receiver_at_crash_point(site, "snapshot-installed").await?;
        site.cut_power(&[VICTIM])?;
        restart_crashed_host_and_check_items(site, receipts).await
    });
}
