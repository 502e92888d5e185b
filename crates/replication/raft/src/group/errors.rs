//! Errors of group operations, classified by what the caller can do about them.

use conclave_storage::EngineError;
use conclave_types::ReplicaId;

use crate::PeerAddress;

/// Error of a proposal.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum ProposeError {
    /// This replica is not the leader. The proposal was not appended, so it is safe to send it to another replica.
    #[error("not the leader")]
    NotLeader { leader: Option<(ReplicaId, PeerAddress)>, term: u64 },
    /// The proposal may or may not commit, now or later.
    #[error("leadership was lost: the proposal may still commit")]
    Unknown,
    /// Too many proposals are pending in this group. This one was not appended.
    #[error("too many proposals wait")]
    Overloaded,
    /// The replica has stopped. If it had already accepted the proposal, the other replicas may still commit the
    /// proposal.
    #[error("the replica has stopped")]
    Stopped,
}

/// Reason why this replica cannot serve a linearizable read.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum ReadBarrierError {
    #[error("not the leader")]
    NotLeader { leader: Option<(ReplicaId, PeerAddress)>, term: u64 },
    /// No majority confirmed this leader in time.
    #[error("no majority of the group answers")]
    NoQuorum,
    #[error("the group has released the shard")]
    Released,
    #[error("the replica has stopped")]
    Stopped,
}

#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum InitializeGroupError {
    /// The group has members already; nothing was changed.
    #[error("the group is initialized already")]
    AlreadyInitialized,
    /// The given set of members is empty, or does not include this replica.
    #[error("the members are not acceptable: {0}")]
    Members(String),
    #[error("the replica has stopped")]
    Stopped,
}

#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum LeadershipTransferError {
    #[error("not the leader")]
    NotLeader,
    #[error("leadership is being handed over already")]
    InProgress,
    /// There is no target for the transfer: no other reachable voter caught up with the log in time.
    #[error("no other voter has the whole log")]
    NoTarget,
    /// The leadership transfer timed out. This replica rejects writes until the next election.
    #[error("leadership did not move in time")]
    TimedOut,
    #[error("the replica has stopped")]
    Stopped,
}

#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum MembershipError {
    #[error("not the leader")]
    NotLeader { leader: Option<(ReplicaId, PeerAddress)>, term: u64 },
    /// Another membership change is in progress, or the membership changed after this call read it.
    #[error("the members are being changed: {0}")]
    Conflict(String),
    #[error("the members are not acceptable: {0}")]
    Members(String),
    /// The membership change may or may not commit.
    #[error("leadership was lost: the change may still commit")]
    Unknown,
    #[error("the replica has stopped")]
    Stopped,
}

/// Error of a local write, which changes only this replica's state and bypasses the Raft log. Retrying on this replica
/// does not help.
#[derive(Debug, Clone, thiserror::Error)]
pub enum LocalWriteError {
    /// The replica has stopped, is about to, or has released the shard: nothing was written.
    #[error("the replica has stopped")]
    Stopped,
    /// The `build` closure failed to read its input. Nothing was written.
    #[error("a local write cannot be made: {0}")]
    Build(EngineError),
    /// The storage engine failed. The error is also passed to the node's log writer, which treats it as fatal.
    #[error("a local write failed: {0}")]
    Write(EngineError),
}
