//! Crash tests for the Raft log, votes and applied state.

use anyhow::Result;
use conclave_tests::faults::with_faults;
use conclave_tests::receipts::Receipts;
use conclave_tests::site::Site;

use super::{ALL, ROOM, SHORT_LOG, VICTIM, on_images, stopped_following, stopped_leading};

/// The leader loses power after writing a log entry but before syncing it. The send was never acknowledged, so the
/// sender retries, and the item must be stored exactly once.
#[test]
fn power_cut_before_log_sync_loses_no_acknowledged_write() {
    with_faults("log::power_cut_before_log_sync_loses_no_acknowledged_write", on_images(), &[], async |site| {
        let receipts = Receipts::open(site.cluster(), ROOM).await?;
        let sending = stopped_leading(site, receipts, "log-written:40").await?;
        site.cut_power(&[VICTIM])?;
        sending.progress(10).await?;
        site.start_disarmed(VICTIM)?;
        site.make_leader(VICTIM, ROOM).await?;
        sending.take_back().await?.settle(&[]).await
    });
}

/// A follower loses power after syncing a log entry, and restarts. The other follower is kept down, so the leader can
/// commit only if the restarted follower's log is usable.
#[test]
fn a_synced_entry_survives_a_follower_power_cut() {
    with_faults("log::a_synced_entry_survives_a_follower_power_cut", on_images(), &[], async |site| {
        let receipts = Receipts::open(site.cluster(), ROOM).await?;
        let sending = stopped_following(site, receipts, "log-synced:40").await?;
        let leader = site.cluster().leader_of(ROOM).await?;
        let third = ALL.into_iter().filter(|host| ![VICTIM, leader].contains(host));
        site.cut_power(&[VICTIM])?;
        third.clone().try_for_each(|host| site.kill_host(host))?;
        site.start_disarmed(VICTIM)?;
        sending.progress(10).await?;
        third.clone().try_for_each(|host| site.start_host(host))?;
        sending.take_back().await?.settle(&[]).await
    });
}

/// A host loses power after writing its vote but before syncing it. Losing the vote is safe: the candidate never
/// received it, so the host may vote for another candidate.
#[test]
fn power_cut_before_vote_sync_loses_no_acknowledged_write() {
    with_faults("log::power_cut_before_vote_sync_loses_no_acknowledged_write", on_images(), &[], async |site| {
        let mut receipts = Receipts::open(site.cluster(), ROOM).await?;
        site.make_leader(ALL[1], ROOM).await?;
        receipts.send(10).await?;
        site.restart_armed(VICTIM, "vote-written")?;
        receipts.send(10).await?;
        let leader = site.cluster().leader_of(ROOM).await?;
        site.kill_host(leader)?;
        // Wait until the victim pauses while writing its vote. It must vote, because with the leader down no election
        // succeeds without it.
        site.stopped(VICTIM).await?;
        site.cut_power(&[VICTIM])?;
        site.start_disarmed(VICTIM)?;
        receipts.send(10).await?;
        site.start_host(leader)?;
        receipts.settle(&[]).await
    });
}

#[test]
fn unsynced_applied_entries_are_reapplied_after_a_power_cut() {
    with_faults("log::unsynced_applied_entries_are_reapplied_after_a_power_cut", on_images(), &[], async |site| {
        let receipts = Receipts::open(site.cluster(), ROOM).await?;
        let sending = stopped_leading(site, receipts, "applied:40").await?;
        lose_power_and_go_on(site)?;
        sending.progress(10).await?;
        sending.take_back().await?.settle(&[]).await
    });
}

/// Power is cut while a log purge is queued. The state applied from the purged entries is written before the purge, so
/// a crash cannot keep the purge and lose that state.
#[test]
fn power_cut_during_log_purge_loses_no_applied_state() {
    with_faults("log::power_cut_during_log_purge_loses_no_applied_state", on_images(), &SHORT_LOG, async |site| {
        let receipts = Receipts::open(site.cluster(), ROOM).await?;
        let sending = stopped_leading(site, receipts, "purge-queued").await?;
        lose_power_and_go_on(site)?;
        sending.progress(150).await?;
        site.make_leader(VICTIM, ROOM).await?;
        sending.take_back().await?.settle(&[]).await
    });
}

fn lose_power_and_go_on(site: &mut Site) -> Result<()> {
    site.cut_power(&ALL)?;
    ALL.into_iter().try_for_each(|host| site.start_disarmed(host))
}
