//! Status types that a replica reports.

use std::collections::BTreeMap;

use conclave_types::{GroupId, ReplicaId};

use crate::PeerAddress;

/// Identifies one leader's time in office, by Raft term and leader id. The term alone is not enough, because in
/// openraft one term can have several leaders in succession.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct LeaderTerm {
    pub term: u64,
    pub leader: ReplicaId,
}

/// This replica's view of the group's leadership.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Leadership {
    Follower {
        term: u64,
        leader: Option<(ReplicaId, PeerAddress)>,
    },
    /// This replica leads and has applied an entry of its own term. Entries are applied in order, so the replica has
    /// also applied all entries committed in earlier terms. Its state therefore holds every acknowledged write.
    Leader {
        term: LeaderTerm,
    },
    /// The replica was shut down or failed. It never leads again.
    Stopped,
}

/// Point-in-time status of a replica, for operators and controllers.
#[derive(Debug, Clone)]
pub struct GroupStatus {
    pub group: GroupId,
    pub replica: ReplicaId,
    pub leadership: Leadership,
    pub term: u64,
    /// Index of the last log entry. The next three fields are the indexes of the last entries known to be committed,
    /// applied and purged.
    pub last: Option<u64>,
    pub committed: Option<u64>,
    pub applied: Option<u64>,
    pub purged: Option<u64>,
    /// True during joint consensus, when `voters` holds both the old and the new voters.
    pub changing: bool,
    pub voters: BTreeMap<ReplicaId, PeerAddress>,
    pub learners: BTreeMap<ReplicaId, PeerAddress>,
    /// Match index of each replica. Filled only on the leader. `None` for a replica that has acknowledged nothing, or
    /// has lost entries that it acknowledged, and for a learner whose disk is below its reserve.
    pub matched: BTreeMap<ReplicaId, Option<u64>>,
    /// The fatal error, if the replica has failed.
    pub fatal: Option<String>,
}
