//! Crash tests in which a follower has missed purged log entries and crashes while it receives a snapshot.

use anyhow::{Result, ensure};
use bytes::Bytes;
use conclave_tests::faults::with_faults;
use conclave_tests::promise;
use conclave_tests::receipts::Receipts;
use conclave_tests::site::{Site, damage};
use conclave_tests::status::{have_purged_past, highest_log_index};

use super::{OTHERS, ROOM, SHORT_LOG, VICTIM, layout_with_disk_images};

/// Minimum number of items sent while the host under test is down. They are enough to trigger two compactions of the
/// Raft log.
const MISSED: usize = 220;
/// Size of each item. The items make the snapshot too large to install as one write batch, so the receiver writes it to
/// temporary SST files.
const BODY_BYTES: usize = 16 << 10;
/// Number of 256 KiB snapshot parts after which the receiver has written temporary SST files.
const SOME_PARTS: usize = 8;

/// Sends items until the victim needs a snapshot, then waits until it pauses at `point`. Returns the receipts.
async fn pause_snapshot_receiver_at_crash_point(site: &mut Site, point: &str) -> Result<Receipts> {
    let mut receipts = Receipts::open(site.cluster(), ROOM).await?;
    let end = highest_log_index(site.cluster()).await?;
    site.kill_host(VICTIM)?;
    // Keep sending until the other hosts have purged the entries that the killed host needs. An append that is still in
    // flight to the killed host delays the purge until the append fails.
    while receipts.acknowledged() < MISSED || !have_purged_past(site.cluster(), &OTHERS, end).await? {
        let mut body = format!("item {}", receipts.acknowledged()).into_bytes();
        body.resize(BODY_BYTES, b'.');
        receipts.send_body(Bytes::from(body)).await?;
    }
    site.arm(VICTIM, point);
    site.start_host(VICTIM)?;
    site.stopped(VICTIM).await?;
    Ok(receipts)
}

/// Restarts the victim, makes it the leader, and checks that it serves all acknowledged items.
async fn restart_victim_and_check_items(site: &mut Site, mut receipts: Receipts) -> Result<()> {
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
    let name = "snapshots::a_partly_received_snapshot_is_deleted_after_a_crash";
    with_faults(name, layout_with_disk_images(), &SHORT_LOG, async |site| {
        let receipts =
            pause_snapshot_receiver_at_crash_point(site, &format!("snapshot-receiving:{SOME_PARTS}")).await?;
        // Kill without a power cut, so that the staged files stay on the disk.
        site.kill_host(VICTIM)?;
        ensure!(staged(site)? > 0, "nothing was staged, so nothing is left to delete");
        restart_victim_and_check_items(site, receipts).await
    });
}

#[test]
fn snapshot_install_is_atomic_under_a_power_cut() {
    let name = "snapshots::snapshot_install_is_atomic_under_a_power_cut";
    with_faults(name, layout_with_disk_images(), &SHORT_LOG, async |site| {
        let receipts = pause_snapshot_receiver_at_crash_point(site, "snapshot-installing").await?;
        site.cut_power(&[VICTIM])?;
        restart_victim_and_check_items(site, receipts).await
    });
}

#[test]
fn power_cut_right_after_snapshot_install_loses_nothing() {
    let name = "snapshots::power_cut_right_after_snapshot_install_loses_nothing";
    with_faults(name, layout_with_disk_images(), &SHORT_LOG, async |site| {
        let receipts = pause_snapshot_receiver_at_crash_point(site, "snapshot-installed").await?;
        site.cut_power(&[VICTIM])?;
        restart_victim_and_check_items(site, receipts).await
    });
}
