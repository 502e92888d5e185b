//! Crash tests for the Raft log, votes and applied state.

use anyhow::Result;
use conclave_tests::faults::run_with_fault_injection;
use conclave_tests::receipts::Receipts;
use conclave_tests::site::Site;

use super::{
    ALL, ROOM, SHORT_LOG, VICTIM, layout_with_disk_images, pause_follower_at_crash_point, pause_leader_at_crash_point,
};

/// The leader loses power after writing a log entry but before syncing it. The client got no acknowledgement, so it
/// sends the item again. The queue must end up with exactly one copy of the item.
#[test]
fn power_cut_before_log_sync_loses_no_acknowledged_write() {
    run_with_fault_injection(layout_with_disk_images(), &[], async |site| {
        let receipts = Receipts::open(site.cluster(), ROOM).await?;
        let sending = pause_leader_at_crash_point(site, receipts, "log-written:40").await?;
        site.cut_power(&[VICTIM])?;
        sending.progress(10).await?;
        site.start_without_crash_point(VICTIM)?;
        site.make_leader(VICTIM, ROOM).await?;
        sending.take_back().await?.settle(&[]).await
    });
}

/// A follower loses power after syncing a log entry, and restarts. The test kills the other follower, so the leader can
/// commit only if the restarted follower's log is usable.
#[test]
fn a_synced_entry_survives_a_follower_power_cut() {
    run_with_fault_injection(layout_with_disk_images(), &[], async |site| {
        let receipts = Receipts::open(site.cluster(), ROOM).await?;
        let sending = pause_follower_at_crash_point(site, receipts, "log-synced:40").await?;
        let leader = site.cluster().leader_of(ROOM).await?;
        let third = ALL.into_iter().filter(|host| ![VICTIM, leader].contains(host));
        site.cut_power(&[VICTIM])?;
        third.clone().try_for_each(|host| site.kill_host(host))?;
        site.start_without_crash_point(VICTIM)?;
        sending.progress(10).await?;
        third.clone().try_for_each(|host| site.start_host(host))?;
        sending.take_back().await?.settle(&[]).await
    });
}

/// A host loses power after writing its Raft vote but before syncing it. Losing the vote is safe, because the host had
/// not yet replied to the candidate. After its restart, the host may vote for another candidate.
#[test]
fn power_cut_before_vote_sync_loses_no_acknowledged_write() {
    run_with_fault_injection(layout_with_disk_images(), &[], async |site| {
        let mut receipts = Receipts::open(site.cluster(), ROOM).await?;
        site.make_leader(ALL[1], ROOM).await?;
        receipts.send(10).await?;
        site.restart_with_crash_point(VICTIM, "vote-written")?;
        receipts.send(10).await?;
        let leader = site.cluster().leader_of(ROOM).await?;
        site.kill_host(leader)?;
        // Wait until the host `VICTIM` pauses at its crash point, while writing its Raft vote. That host is sure to
        // vote: with one of three hosts down, a candidate needs the votes of both remaining hosts.
        site.stopped(VICTIM).await?;
        site.cut_power(&[VICTIM])?;
        site.start_without_crash_point(VICTIM)?;
        receipts.send(10).await?;
        site.start_host(leader)?;
        receipts.settle(&[]).await
    });
}

#[test]
fn unsynced_applied_entries_are_reapplied_after_a_power_cut() {
    run_with_fault_injection(layout_with_disk_images(), &[], async |site| {
        let receipts = Receipts::open(site.cluster(), ROOM).await?;
        let sending = pause_leader_at_crash_point(site, receipts, "applied:40").await?;
        cut_power_and_restart_all_hosts(site)?;
        sending.progress(10).await?;
        sending.take_back().await?.settle(&[]).await
    });
}

/// The test cuts the power while a purge of the Raft log is queued. A host writes the state changes of the entries
/// before it purges those entries. So if the purge survives the crash, the state changes survive too.
#[test]
fn power_cut_during_log_purge_loses_no_applied_state() {
    run_with_fault_injection(layout_with_disk_images(), &SHORT_LOG, async |site| {
        let receipts = Receipts::open(site.cluster(), ROOM).await?;
        let sending = pause_leader_at_crash_point(site, receipts, "purge-queued").await?;
        cut_power_and_restart_all_hosts(site)?;
        sending.progress(150).await?;
        site.make_leader(VICTIM, ROOM).await?;
        sending.take_back().await?.settle(&[]).await
    });
}

fn cut_power_and_restart_all_hosts(site: &mut Site) -> Result<()> {
    site.cut_power(&ALL)?;
    ALL.into_iter().try_for_each(|host| site.start_without_crash_point(host))
}
