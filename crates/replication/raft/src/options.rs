//! Tuning options for the Raft groups of one node.

use std::time::Duration;

use conclave_types::GroupId;
use openraft::{Config, ConfigError, SnapshotPolicy, StepDownPolicy};

/// Maximum delay before the metadata group's leader tells its followers about a commit. The delay is short, because a
/// host sees a change of the cluster table only after its own replica has applied the change.
const META_COMMIT_DELAY: Duration = Duration::from_millis(5);

/// The lease that openraft is given, which never ends. [`crate::group`] keeps the real one.
const ENDLESS_LEASE: Duration = Duration::from_hours(50 * 365 * 24);

/// Settings that all groups of a node share. The timeouts of different nodes in a cluster may differ only by a small
/// factor.
#[derive(Debug, Clone)]
pub struct RaftOptions {
    /// Interval between a leader's heartbeats. Default 300 ms.
    pub heartbeat_interval: Duration,
    /// A heartbeat is skipped if the follower received an append within this time. Default 200 ms; with zero, no
    /// heartbeat is skipped.
    pub heartbeat_min_interval: Duration,
    /// Time without a write after which a group stops its own heartbeats, and shares one call with all idle groups
    /// between two nodes. Default 3 s.
    pub rest_after: Duration,
    /// Bounds of the election timeout. A follower that hears nothing from its leader first waits for the
    /// leader's lease (`election_timeout_max`), then for this timeout, and then starts an election. Default 600 ms to
    /// 900 ms: a silent leader is replaced in 1.5 to 1.8 s. Followers skip both waits if the leader's process is known
    /// to have ended. Slow peers lengthen both.
    pub election_timeout_min: Duration,
    pub election_timeout_max: Duration,
    /// Typical delay before a leader tells its followers about a new commit index. Default 100 ms. Most queue items are
    /// sent and consumed within that time. A follower then applies an item's send and its acknowledgement in one batch,
    /// and never needs to write the item to its state.
    pub commit_delay: Duration,
    /// Maximum number of entries in one append request. Default 256. [`crate::limits::MAX_APPEND_BYTES`] limits the
    /// request's size in bytes.
    pub max_payload_entries: u64,
    /// Maximum number of requests queued for one group's openraft core. Further proposals are rejected as overloaded.
    /// Default 4,096.
    pub core_queue: u64,
    /// Maximum number of commands queued for one group's state machine. Default 64.
    pub apply_queue: u64,
    /// Number of bytes by which a group's log must grow to trigger the next log compaction. `compact_after_entries` is
    /// the same threshold in entries. Default 512 KiB or 50,000 entries.
    ///
    /// Each log compaction purges the entries that all replicas have. The default threshold is small so that entries
    /// are purged while they are still in RocksDB's memtable. RocksDB then never flushes those entries to SST files.
    pub compact_after_bytes: u64,
    pub compact_after_entries: u64,
    /// Maximum bytes and number of applied log entries that a purge keeps for a lagging replica. With these entries,
    /// the replica can catch up without a snapshot. Default 64 MiB or 10,000 entries per shard, whichever is less.
    pub keep_log_bytes: u64,
    pub keep_log_entries: u64,
    /// A learner at most this many entries behind counts as caught up. Default 500.
    pub caught_up_entries: u64,
    /// Size of the log entry cache shared by this node's groups, for replication and apply. Default 64 MiB.
    pub log_cache_bytes: usize,
    /// Timeout for sending one whole snapshot. Default 10 minutes.
    pub snapshot_timeout: Duration,
    /// Rate limit for sending snapshots, across all groups of this node. Default 32 MiB per second.
    pub snapshot_bytes_per_second: u64,
    /// Rate limit for reading the retained log after startup to detect corruption. Default 32 MiB per second.
    pub scrub_bytes_per_second: u64,
    /// Timeouts of one append, heartbeat or vote, and of one snapshot part. Default 3 s and 15 s.
    pub append_timeout: Duration,
    pub snapshot_part_timeout: Duration,
    /// Time after which a leader that has named a successor resigns, if it still leads. Default 2 s.
    pub transfer_timeout: Duration,
    /// Interval at which the node checks whether its disk hangs or is slow. The limits for both are multiples of it.
    /// Default 300 ms.
    pub disk_check_interval: Duration,
}

impl Default for RaftOptions {
    fn default() -> Self {
        RaftOptions {
            heartbeat_interval: Duration::from_millis(300),
            heartbeat_min_interval: Duration::from_millis(200),
            rest_after: Duration::from_secs(3),
            election_timeout_min: Duration::from_millis(600),
            election_timeout_max: Duration::from_millis(900),
            commit_delay: Duration::from_millis(100),
            max_payload_entries: 256,
            core_queue: 4_096,
            apply_queue: 64,
            compact_after_bytes: 512 << 10,
            compact_after_entries: 50_000,
            keep_log_bytes: 64 << 20,
            keep_log_entries: 10_000,
            caught_up_entries: 500,
            log_cache_bytes: 64 << 20,
            snapshot_timeout: Duration::from_secs(600),
            snapshot_bytes_per_second: 32 << 20,
            scrub_bytes_per_second: 32 << 20,
            append_timeout: Duration::from_secs(3),
            snapshot_part_timeout: Duration::from_secs(15),
            transfer_timeout: Duration::from_secs(2),
            disk_check_interval: Duration::from_millis(300),
        }
    }
}

impl RaftOptions {
    /// Fast elections and small thresholds, so that tests reach every path in little time.
    pub fn for_tests() -> Self {
        RaftOptions {
            heartbeat_interval: Duration::from_millis(50),
            heartbeat_min_interval: Duration::ZERO,
            rest_after: Duration::from_millis(200),
            election_timeout_min: Duration::from_millis(150),
            election_timeout_max: Duration::from_millis(300),
            commit_delay: Duration::from_millis(20),
            max_payload_entries: 16,
            core_queue: 256,
            apply_queue: 8,
            compact_after_bytes: 64 << 10,
            compact_after_entries: 200,
            keep_log_bytes: 32 << 10,
            keep_log_entries: 50,
            caught_up_entries: 20,
            log_cache_bytes: 1 << 20,
            snapshot_timeout: Duration::from_secs(5),
            snapshot_bytes_per_second: 256 << 20,
            scrub_bytes_per_second: 256 << 20,
            append_timeout: Duration::from_secs(1),
            snapshot_part_timeout: Duration::from_secs(2),
            transfer_timeout: Duration::from_secs(2),
            disk_check_interval: Duration::from_millis(300),
        }
    }
}

impl RaftOptions {
    pub(crate) fn commit_notification_delay_for_group(&self, group: GroupId) -> Duration {
        if group == GroupId::META { META_COMMIT_DELAY } else { self.commit_delay }
    }

    /// Converts these options to an openraft config, adding the fixed settings.
    pub(crate) fn openraft(&self, group: GroupId) -> Result<Config, ConfigError> {
        let [min, max] = [self.election_timeout_min, self.election_timeout_max].map(millis);
        if min >= max {
            return Err(ConfigError::ElectionTimeout { min, max });
        }
        Config {
            cluster_name: format!("group {}", group.0),
            heartbeat_interval: millis(self.heartbeat_interval),
            heartbeat_min_interval: Some(millis(self.heartbeat_min_interval)),
            election_timeout_min: min,
            election_timeout_max: millis(ENDLESS_LEASE),
            enable_elect: false,
            max_payload_entries: self.max_payload_entries,
            api_channel_size: Some(self.core_queue),
            notification_channel_size: Some(self.core_queue),
            state_machine_channel_size: Some(self.apply_queue),
            // Turn off openraft's automatic snapshots and purges. The replica's background task triggers both, based on
            // the log's size in bytes and in entries.
            snapshot_policy: SnapshotPolicy::Never,
            max_in_snapshot_log_to_keep: u64::MAX,
            replication_lag_threshold: self.caught_up_entries,
            install_snapshot_timeout: millis(self.snapshot_timeout),
            // The replica's background task triggers the heartbeats, so that those of several groups share one message.
            enable_tick: false,
            enable_pre_vote: Some(true),
            // A restarted replica always begins as a follower. With this option, a former leader would start an election
            // at once and without a pre-vote, and so depose a leader that the others have elected in the meantime.
            enable_leader_restore: Some(false),
            // openraft would take a resting leader for one without a quorum. The background task does this job instead.
            quorum_loss_probe_interval: None,
            // The host hands over any group that the cluster table no longer gives it. openraft's task for that job
            // would run on the followers for every append.
            removed_leader_step_down: StepDownPolicy::Never,
            ..Config::default()
        }
        .validate()
    }
}

fn millis(duration: Duration) -> u64 {
    u64::try_from(duration.as_millis()).unwrap_or(u64::MAX)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn default_and_test_options_are_valid_openraft_configs() {
        for options in [RaftOptions::default(), RaftOptions::for_tests()] {
            options.openraft(GroupId(1)).expect("a valid profile");
        }
    }

    #[test]
    fn election_timeout_shorter_than_the_heartbeat_interval_is_refused() {
        let options = RaftOptions { election_timeout_min: Duration::from_millis(100), ..RaftOptions::default() };
        assert!(options.openraft(GroupId(1)).is_err());
    }
}
