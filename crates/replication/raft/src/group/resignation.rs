//! Ends a replica's time as leader although no successor has appeared.
//!
//! openraft would step down after a failed transfer only through its election timer, which is off. So the leader votes
//! in the next term, for a candidate that does not exist. Raising one's vote is always safe, and every real candidate of
//! that term outranks this one. The replica is then a follower without a leader, and campaigns like any other.
//!
//! The vote has to wait for the disk. The [keeper](super::keeper) therefore silences the leader at the same moment.

use std::future::pending;

use openraft::raft::VoteRequest;
use tokio::time::{Instant, sleep_until};

use super::{Failover, LeaderTerm};
use crate::types::{LogId, Vote};

/// The lowest replica id.
const NO_CANDIDATE: u64 = 0;

/// The time at which a term as leader ends at the latest.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Resignation {
    pub(crate) term: LeaderTerm,
    pub(crate) at: Instant,
}

impl Resignation {
    pub(crate) fn has_ended(self, term: LeaderTerm) -> bool {
        self.term == term && self.at <= Instant::now()
    }
}

impl Failover {
    /// Steps down once a resignation from the leadership with `vote` is due. Never returns.
    pub(super) async fn resign_when_due(&self, vote: Vote) -> ! {
        let term = LeaderTerm::from(vote.leader_id);
        let mut planned = self.resignation.subscribe();
        loop {
            let due = planned.borrow_and_update().filter(|planned| planned.term == term).map(|planned| planned.at);
            tokio::select! {
                biased;
                // `self` owns the sender, so the wait cannot fail.
                _ = planned.changed() => {}
                () = sleep_until(due.unwrap_or_else(Instant::now)), if due.is_some() => break,
            }
        }
        // No entry of this leader comes later, so its log is no reason to refuse.
        let last = LogId::new(vote.leader_id, u64::MAX - 1);
        let mut request = VoteRequest::new(Vote::new(term.term + 1, NO_CANDIDATE), Some(last));
        request.leadership_transfer_from = Some(vote);
        // An error means that this replica is stopping, and a refusal that it has a successor.
        let _ = self.gate.run(self.raft.vote(request)).await;
        pending().await
    }
}
