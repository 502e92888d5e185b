//! Fault injection for test builds: crash points and deliberately planted bugs.
//!
//! A [`Point`] is a place in the code where a crash is worth testing. A [`Bug`] is a deliberate mistake that the test
//! suites must catch, to prove that the suites can find bugs. Points and bugs need the feature `inject`, and are
//! enabled by environment variables. In a production build, the functions that trigger them are empty. This crate only
//! names the points, and must not depend on the code that contains them.
//!
//! - `CONCLAVE_CRASH_POINT=log-written` stops the process (SIGSTOP) the first time it reaches that point,
//!   `log-written:7` the seventh time. The test then kills the process or simulates a power cut.
//! - `CONCLAVE_PLANTED_BUG=skip-sync` enables a bug.
//! - `CONCLAVE_SLOW_POINT=log-synced:1500:/tmp/slow` delays each thread at that point by 1,500 ms while that file
//!   exists.
//! - `CONCLAVE_COUNTS=1` publishes the totals of each [`Count`].
//!
//! An unknown name aborts the process, so that a typo does not look like a passing test.

mod counts;

pub use counts::{COUNTS, Count, counts_socket, is_counting};

/// Environment variable that names the deliberate bug to enable.
pub const PLANTED_BUG: &str = "CONCLAVE_PLANTED_BUG";

/// A place in the code at which a test can pause the process, in order to simulate a crash there.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Point {
    /// A batch of Raft log entries is written but not yet synced to disk.
    LogWritten,
    /// A batch of Raft log entries is synced to disk, but the tasks that wait for the sync have not been notified.
    LogSynced,
    /// A Raft vote is written but not yet synced to disk.
    VoteWritten,
    /// A batch of Raft log entries is applied to the state machine, but the replies to the clients have not been sent.
    Applied,
    /// The deletion of old Raft log entries is waiting in the write queue. The state machine has already written the
    /// results of applying those entries.
    PurgeQueued,
    /// Some parts of a snapshot have arrived, not all.
    SnapshotReceiving,
    /// A snapshot has arrived completely and is about to replace the replica's state.
    SnapshotInstalling,
    /// A snapshot has replaced the state, but Raft has not been notified.
    SnapshotInstalled,
    /// The command that assigns queue items to a consumer is committed, but the consumer has not been sent the items.
    LeaseCommitted,
    /// A Yjs document's updates are merged, and the result is about to replace them in the store.
    CompactionSwap,
    /// The result of merging a Yjs document's updates has just replaced those updates in the store.
    CompactionSwapped,
    /// The host has marked its damaged store as unusable in the data folder's identity file, but has not created a new
    /// store yet.
    StoreCondemned,
}

/// A deliberate bug that the test suites must catch.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Bug {
    /// A sync of the log returns without syncing.
    SkipSync,
    /// The leader acknowledges a write as soon as the entry is in the leader's own log, before a majority has the
    /// entry.
    AcknowledgeBeforeQuorum,
    /// A consumer's acknowledgement of a queue item is accepted even if it belongs to an earlier delivery attempt.
    IgnoreFence,
    /// A read is served without first confirming that this replica is still the leader.
    ReadWithoutBarrier,
    /// A restarted leader resumes leading in its old term, instead of starting as a follower.
    RestoreLeadership,
    /// The last log entry is forgotten at a restart.
    DropLastEntry,
    /// A snapshot is accepted without verifying its checksums.
    SkipSnapshotChecksum,
    /// A shard keeps its filter of request ids when a snapshot replaces its state.
    KeepRequestFilter,
    /// A release counts as confirmed once a majority of the stores has confirmed it.
    ConfirmByMajority,
    /// A store confirms a release that it has not synced.
    ConfirmWithoutSync,
    /// A group takes its shards back if their target does not answer.
    ReactivateOnTimeout,
    /// A target decides a reassignment again when it is asked again.
    DecideTwice,
    /// A target adopts shards although its members have changed.
    AdoptWithOtherMembers,
    /// A replica accepts a snapshot from the time before it became a member.
    SnapshotBeforeMember,
    /// A snapshot overwrites a shard that has passed to another group since.
    OverwriteNewerShard,
    /// A snapshot deletes the shards that it lacks.
    DeleteAbsentShards,
    /// A leader serves a read of a shard that its group has released.
    ReadWithoutOwnership,
    /// A reassignment leaves the first log entries of its groups, so a later member replays it without the data.
    SkipFirstPurge,
    /// Erasing a single group also erases the shard that it has passed on.
    EraseByOldPrefix,
    /// A repaired group's replica still answers the members from before the repair.
    SurvivorNotFenced,
    /// A repair leaves the counters of its shards as they are.
    RepairWithoutJump,
    /// The metadata group continues from its table without comparing it with the hosts' replicas.
    TrustStaleTable,
}

impl Point {
    pub const ALL: [Point; 12] = [
        Point::LogWritten,
        Point::LogSynced,
        Point::VoteWritten,
        Point::Applied,
        Point::PurgeQueued,
        Point::SnapshotReceiving,
        Point::SnapshotInstalling,
        Point::SnapshotInstalled,
        Point::LeaseCommitted,
        Point::CompactionSwap,
        Point::CompactionSwapped,
        Point::StoreCondemned,
    ];

    pub fn name(self) -> &'static str {
        match self {
            Point::LogWritten => "log-written",
            Point::LogSynced => "log-synced",
            Point::VoteWritten => "vote-written",
            Point::Applied => "applied",
            Point::PurgeQueued => "purge-queued",
            Point::SnapshotReceiving => "snapshot-receiving",
            Point::SnapshotInstalling => "snapshot-installing",
            Point::SnapshotInstalled => "snapshot-installed",
            Point::LeaseCommitted => "lease-committed",
            Point::CompactionSwap => "compaction-swap",
            Point::CompactionSwapped => "compaction-swapped",
            Point::StoreCondemned => "store-condemned",
        }
    }
}

impl Bug {
    pub const OF_REPLICATION: [Bug; 8] = [
        Bug::SkipSync,
        Bug::AcknowledgeBeforeQuorum,
        Bug::IgnoreFence,
        Bug::ReadWithoutBarrier,
        Bug::RestoreLeadership,
        Bug::DropLastEntry,
        Bug::SkipSnapshotChecksum,
        Bug::KeepRequestFilter,
    ];
    pub const OF_REASSIGNMENT: [Bug; 11] = [
        Bug::ConfirmByMajority,
        Bug::ConfirmWithoutSync,
        Bug::ReactivateOnTimeout,
        Bug::DecideTwice,
        Bug::AdoptWithOtherMembers,
        Bug::SnapshotBeforeMember,
        Bug::OverwriteNewerShard,
        Bug::DeleteAbsentShards,
        Bug::ReadWithoutOwnership,
        Bug::SkipFirstPurge,
        Bug::EraseByOldPrefix,
    ];
    pub const OF_REPAIR: [Bug; 3] = [Bug::SurvivorNotFenced, Bug::RepairWithoutJump, Bug::TrustStaleTable];

    pub fn name(self) -> &'static str {
        match self {
            Bug::SkipSync => "skip-sync",
            Bug::AcknowledgeBeforeQuorum => "acknowledge-before-quorum",
            Bug::IgnoreFence => "ignore-fence",
            Bug::ReadWithoutBarrier => "read-without-barrier",
            Bug::RestoreLeadership => "restore-leadership",
            Bug::DropLastEntry => "drop-last-entry",
            Bug::SkipSnapshotChecksum => "skip-snapshot-checksum",
            Bug::KeepRequestFilter => "keep-request-filter",
            Bug::ConfirmByMajority => "confirm-by-majority",
            Bug::ConfirmWithoutSync => "confirm-without-sync",
            Bug::ReactivateOnTimeout => "reactivate-on-timeout",
            Bug::DecideTwice => "decide-twice",
            Bug::AdoptWithOtherMembers => "adopt-with-other-members",
            Bug::SnapshotBeforeMember => "snapshot-before-member",
            Bug::OverwriteNewerShard => "overwrite-newer-shard",
            Bug::DeleteAbsentShards => "delete-absent-shards",
            Bug::ReadWithoutOwnership => "read-without-ownership",
            Bug::SkipFirstPurge => "skip-first-purge",
            Bug::EraseByOldPrefix => "erase-by-old-prefix",
            Bug::SurvivorNotFenced => "survivor-not-fenced",
            Bug::RepairWithoutJump => "repair-without-jump",
            Bug::TrustStaleTable => "trust-stale-table",
        }
    }
}

/// True if this build has crash points and planted bugs.
pub const CAN_INJECT: bool = cfg!(feature = "inject");

#[cfg(feature = "inject")]
mod injected;
#[cfg(feature = "inject")]
pub use injected::{announce, planted, reached};

/// Stops the process or delays the thread if an environment variable selects this point. A no-op in this build.
#[cfg(not(feature = "inject"))]
#[inline(always)]
pub fn reached(_point: Point) {}

/// Always returns false, because this build lacks the `inject` feature. With that feature, returns true if an
/// environment variable enables this deliberate bug.
#[cfg(not(feature = "inject"))]
#[inline(always)]
pub fn planted(_bug: Bug) -> bool {
    false
}

/// Describes the injected faults for the startup log. Production builds return `None`.
#[cfg(not(feature = "inject"))]
pub fn announce() -> Option<String> {
    None
}
