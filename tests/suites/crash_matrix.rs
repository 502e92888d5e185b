//! Tests that a crash at any crash point loses no acknowledged write.
//!
//! A crash point is a place in the code at which the test can pause a host. The host pauses there while a client sends
//! queue items. Then the test kills the host or discards its unsynced data, and restarts the host. In the end the queue
//! must hold exactly the acknowledged items. The table lists each crash and its test:
//!
//! | crash | test |
//! |---|---|
//! | while the hosts found the cluster | [`founding::new_cluster_starts_after_a_power_cut_during_its_creation`] |
//! | after log write, before sync | [`log::power_cut_before_log_sync_loses_no_acknowledged_write`] |
//! | after sync, before callback | [`log::a_synced_entry_survives_a_follower_power_cut`] |
//! | vote written, not synced | [`log::power_cut_before_vote_sync_loses_no_acknowledged_write`] |
//! | applied, state not synced | [`log::unsynced_applied_entries_are_reapplied_after_a_power_cut`] |
//! | after a purge is queued | [`log::power_cut_during_log_purge_loses_no_applied_state`] |
//! | during snapshot receive | [`snapshots::a_partly_received_snapshot_is_deleted_after_a_crash`] |
//! | during ingest | [`snapshots::snapshot_install_is_atomic_under_a_power_cut`] |
//! | after ingest, before openraft purges | [`snapshots::power_cut_right_after_snapshot_install_loses_nothing`] |
//! | while a replica is erased | no crash point: `crates/replication/raft/tests/cluster/erase.rs` cuts the power after an erasure, and the simulation crashes hosts during moves |
//! | document compaction swap | [`documents::document_is_intact_after_a_crash_before_or_after_compaction_replaces_its_updates`] |
//! | end of the log torn | [`damage::a_torn_log_tail_is_not_treated_as_corruption`] |
//! | middle of the log corrupt | [`damage::a_host_whose_log_is_corrupt_is_rebuilt`] |
//! | store marked as damaged, new store not yet created | [`damage::a_store_marked_as_damaged_is_still_replaced_after_a_crash`] |
//! | leader dies after commit, before reply | [`leaders::a_send_retried_after_a_leader_crash_is_applied_once`] |
//! | leader dies after queue lease commit, before delivery | [`leaders::a_delivery_lost_in_a_leader_crash_is_redelivered`] |
//! | one host's clock jumps two hours | `a_wall_clock_jump_does_not_change_lease_expiry` in the `faults` suite, where each host has its own clock |
//! | leader restarted inside the election timeout | `a_restarted_leader_does_not_resume_leading_in_its_old_term` in the `mutation_targets` suite |
//! | deposed leader cut off from its peers | [`leaders::leader_cut_off_from_its_peers_ends_client_streams`] |

mod damage;
mod documents;
mod founding;
mod leaders;
mod log;
mod snapshots;

use anyhow::Result;
use conclave_tests::receipts::{Receipts, Sending};
use conclave_tests::site::{Disks, IMAGE_MIB, Layout, Site};

const ROOM: &str = "matrix";
/// Index of the host that crashes.
const VICTIM: usize = 0;
const ALL: [usize; 3] = [0, 1, 2];
/// Indexes of the hosts other than `VICTIM`.
const OTHERS: [usize; 2] = [1, 2];

/// Settings that keep the Raft log so short that a follower needs a snapshot after being down for a few seconds.
const SHORT_LOG: [(&str, &str); 2] =
    [("CONCLAVE_HOST_COMPACT_AFTER_ENTRIES", "100"), ("CONCLAVE_HOST_KEEP_LOG_ENTRIES", "10")];

/// Returns a cluster layout in which each host stores its data on a disk image, so that the test can simulate power
/// cuts.
fn layout_with_disk_images() -> Layout {
    Layout { disks: Disks::Images { mib: IMAGE_MIB }, ..plain() }
}

fn plain() -> Layout {
    Layout::plain(3, 1)
}

/// Makes the host `VICTIM` the leader, and sends items until that host pauses at the crash point `point`.
async fn pause_leader_at_crash_point(site: &mut Site, mut receipts: Receipts, point: &str) -> Result<Sending> {
    receipts.send(5).await?;
    site.restart_with_crash_point(VICTIM, point)?;
    site.make_leader(VICTIM, ROOM).await?;
    let sending = receipts.send_in_background();
    site.stopped(VICTIM).await?;
    Ok(sending)
}

/// Makes the host `VICTIM` a follower, and sends items until that host pauses at the crash point `point`.
async fn pause_follower_at_crash_point(site: &mut Site, mut receipts: Receipts, point: &str) -> Result<Sending> {
    site.make_leader(ALL[1], ROOM).await?;
    receipts.send(5).await?;
    site.restart_with_crash_point(VICTIM, point)?;
    let sending = receipts.send_in_background();
    site.stopped(VICTIM).await?;
    Ok(sending)
}
