//! Crash tests for the Raft log, votes and applied state.

use anyhow::Result;
use conclave_tests::faults::with_faults;
use conclave_tests::receipts::Receipts;
use conclave_tests::site::Site;

use super::{ALL, ROOM, SHORT_LOG, VICTIM, on_images, stopped_following, stopped_leading};

/// The entry was never acknowledged. The sender retries, and the item is stored once.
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

/// With the third host down, the leader can commit only with the restarted host's log.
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

/// The candidate never received the vote, so the host may vote for another candidate.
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
        // With the leader down, no election succeeds without the victim's vote.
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

/// The effects of purged entries reach the store before the purge does, whichever writes survive the crash.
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
