//! Tracks whether a replica rests: its group is idle, and [pulses](crate::pulse) replace its heartbeats.
//!
//! A resting leader triggers no heartbeats, and a resting follower has openraft's election timer off. openraft's leases
//! run out meanwhile, so this module keeps their equivalents. Resting changes only when elections start. Writes and
//! reads still need real answers from a quorum.

use std::time::Duration;

use parking_lot::Mutex;
use tokio::sync::Notify;
use tokio::time::Instant;

use crate::group::OpenraftHandle;
use crate::types::Vote;

pub(crate) struct Rest {
    /// Time without a write after which a leader may rest.
    after: Duration,
    leader: Mutex<AsLeader>,
    follower: Mutex<Option<AsFollower>>,
    /// Tells the replica's background task that a rest has begun or ended.
    pub(crate) changed: Notify,
}

struct AsLeader {
    woken_at: Instant,
    is_resting: bool,
    /// True from the start of a rest until a quorum has answered a heartbeat again.
    is_lease_stale: bool,
    /// Sending time of the last pulse that a quorum confirmed in this term.
    confirmed_at: Option<Instant>,
}

struct AsFollower {
    vote: Vote,
    lease_ends: Instant,
    election_due: Instant,
}

impl Rest {
    pub(crate) fn new(after: Duration) -> Rest {
        let leader =
            AsLeader { woken_at: Instant::now(), is_resting: false, is_lease_stale: false, confirmed_at: None };
        Rest { after, leader: Mutex::new(leader), follower: Mutex::default(), changed: Notify::new() }
    }

    pub(crate) fn may_leader_rest(&self, now: Instant) -> bool {
        self.leader.lock().woken_at + self.after <= now
    }

    pub(crate) fn is_leader_resting(&self) -> bool {
        self.leader.lock().is_resting
    }

    pub(crate) fn confirmed_at(&self) -> Option<Instant> {
        self.leader.lock().confirmed_at
    }

    /// Resumes the leader's heartbeats, and postpones its next rest. Returns true if openraft's lease needs renewing.
    pub(crate) fn wake_leader(&self) -> bool {
        let mut leader = self.leader.lock();
        leader.woken_at = Instant::now();
        if std::mem::take(&mut leader.is_resting) {
            self.changed.notify_one();
        }
        leader.is_lease_stale
    }

    pub(crate) fn record_renewed_lease(&self) {
        let mut leader = self.leader.lock();
        leader.is_lease_stale = leader.is_resting;
    }

    /// Notes that a term as leader has begun or ended.
    pub(crate) fn forget_pulses(&self) {
        self.wake_leader();
        self.record_renewed_lease();
        self.leader.lock().confirmed_at = None;
    }

    /// Records how many of the `followers`, which are all voters, have confirmed the pulse that was `sent`.
    pub(crate) fn record_pulse(&self, sent: Instant, confirmed: usize, followers: usize) {
        let mut leader = self.leader.lock();
        if leader.woken_at + self.after > sent {
            return;
        }
        leader.is_resting |= confirmed == followers;
        leader.is_lease_stale |= leader.is_resting;
        if leader.is_resting && 2 * confirmed >= followers {
            leader.confirmed_at = Some(sent);
        }
        drop(leader);
        if confirmed < followers {
            self.wake_leader();
        }
    }

    /// Accepts a pulse from the leader with `vote`. An election is due if none follows within `lease` and `timeout`.
    pub(crate) fn follow_pulse(&self, raft: &OpenraftHandle, vote: Vote, lease: Duration, timeout: Duration) {
        let lease_ends = Instant::now() + lease;
        let mut follower = self.follower.lock();
        if follower.replace(AsFollower { vote, lease_ends, election_due: lease_ends + timeout }).is_none() {
            raft.runtime_config().elect(false);
            self.changed.notify_one();
        }
    }

    /// Hands the election timer back to openraft.
    pub(crate) fn wake_follower(&self, raft: &OpenraftHandle) {
        let mut follower = self.follower.lock();
        if follower.take().is_some() {
            raft.runtime_config().elect(true);
        }
    }

    /// Returns the time until which a follower with `vote` rests. Wakes it if its leader is silent or replaced.
    pub(crate) fn check_follower(&self, raft: &OpenraftHandle, vote: Vote) -> Option<Instant> {
        let mut follower = self.follower.lock();
        if follower.take_if(|rest| rest.vote != vote || rest.election_due <= Instant::now()).is_some() {
            raft.runtime_config().elect(true);
        }
        follower.as_ref().map(|rest| rest.election_due)
    }

    pub(crate) fn waive_lease(&self) {
        if let Some(rest) = &mut *self.follower.lock() {
            rest.lease_ends = Instant::now();
        }
    }

    /// True if a pulse has shown within the last `lease` that the group has a leader, so that it needs no election.
    pub(crate) fn is_leased(&self, lease: Duration) -> bool {
        self.confirmed_at().is_some_and(|at| at.elapsed() < lease)
            || self.follower.lock().as_ref().is_some_and(|rest| Instant::now() < rest.lease_ends)
    }
}
