//! Detects a follower that has lost log entries which it acknowledged, as when its disk was reset to a snapshot.
//!
//! Such a follower may have forgotten votes too, in any group, so its whole store must be replaced:
//!
//! 1. The follower rejects an append, because it lacks an entry that it has acknowledged to this leader.
//! 2. The leader logs the loss, and marks its next appends with `previous_was_lost`.
//! 3. The follower rejects a marked append too, and reports its own store as damaged.
//!
//! A healthy follower never does either. It syncs an entry before it acknowledges the entry, and only a later leader
//! can make it delete the entry. From then on it answers this leader with the higher vote, and not with a conflict.
//! Each answer is compared with what was acknowledged before its request was sent, so the order of messages is
//! irrelevant.

use std::collections::BTreeMap;

use conclave_types::ReplicaId;
use openraft::raft::{AppendError, AppendResult};
use parking_lot::Mutex;

use crate::types::{LogId, Raft, Vote};

/// What the followers have acknowledged to this replica during its latest time as leader.
#[derive(Default)]
pub(crate) struct Acknowledged(Mutex<Term>);

#[derive(Default)]
struct Term {
    vote: Option<Vote>,
    followers: BTreeMap<ReplicaId, Follower>,
}

#[derive(Default, Clone, Copy)]
struct Follower {
    acknowledged: Option<LogId>,
    /// An acknowledged entry that the follower was found to lack.
    lost: Option<LogId>,
}

/// What the leader knew about a follower when it sent an append.
#[derive(Clone, Copy)]
pub(crate) struct SentAppend {
    vote: Vote,
    to: ReplicaId,
    previous: Option<LogId>,
    known: Follower,
}

/// Proof that a follower lacks an entry which it has acknowledged.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct LostEntry {
    pub(crate) index: u64,
    /// False if an earlier answer has already shown the loss.
    pub(crate) is_new: bool,
}

impl Acknowledged {
    /// Call this before sending an append whose entries follow `previous`.
    pub(crate) fn before_append(&self, vote: Vote, to: ReplicaId, previous: Option<LogId>) -> SentAppend {
        let known = self.0.lock().follower(vote, to).copied().unwrap_or_default();
        SentAppend { vote, to, previous, known }
    }

    /// Records the answer to an append. Fails if the answer contradicts an earlier acknowledgement.
    pub(crate) fn check_answer(&self, sent: SentAppend, answer: &AppendResult<Raft>) -> Result<(), LostEntry> {
        match answer {
            Ok(last) => self.record(sent.vote, sent.to, *last),
            Err(AppendError::Conflict { log_id, .. }) if sent.previous_was_acknowledged() => {
                let mut term = self.0.lock();
                let earlier = term.follower(sent.vote, sent.to).and_then(|follower| follower.lost.replace(*log_id));
                return Err(LostEntry { index: log_id.index, is_new: earlier.is_none() });
            }
            Err(_) => {}
        }
        Ok(())
    }

    /// Records that `replica` has told the leader with `vote` that it durably holds the log up to `last`.
    pub(crate) fn record(&self, vote: Vote, replica: ReplicaId, last: Option<LogId>) {
        if let Some(follower) = self.0.lock().follower(vote, replica) {
            follower.acknowledged = follower.acknowledged.max(last);
            // The entry is back if the host was restarted with its proper disk.
            follower.lost = follower.lost.filter(|lost| Some(*lost) > last);
        }
    }

    pub(crate) fn has_lost_entries(&self, replica: ReplicaId) -> bool {
        self.0.lock().followers.get(&replica).is_some_and(|follower| follower.lost.is_some())
    }
}

impl Term {
    /// Forgets all followers if `vote` is newer than the recorded vote. Returns `None` if it is older.
    fn follower(&mut self, vote: Vote, replica: ReplicaId) -> Option<&mut Follower> {
        if self.vote < Some(vote) {
            *self = Term { vote: Some(vote), followers: BTreeMap::new() };
        }
        (self.vote == Some(vote)).then(|| self.followers.entry(replica).or_default())
    }
}

impl SentAppend {
    /// True if the follower must give up its store, unless it holds the entry `previous` after all.
    pub(crate) fn previous_was_lost(&self) -> bool {
        self.known.lost.is_some() && self.previous_was_acknowledged()
    }

    fn previous_was_acknowledged(&self) -> bool {
        self.previous <= self.known.acknowledged
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::types::LeaderId;

    const FOLLOWER: ReplicaId = ReplicaId(2);

    fn at(index: u64) -> LogId {
        LogId::new(LeaderId { term: 1, node_id: 1 }, index)
    }

    fn vote(term: u64) -> Vote {
        Vote::new_committed(term, 1)
    }

    fn acknowledged_up_to(index: u64) -> Acknowledged {
        let leader = Acknowledged::default();
        leader.check_answer(send(&leader, 0), &Ok(Some(at(index)))).unwrap();
        leader
    }

    fn send(leader: &Acknowledged, previous: u64) -> SentAppend {
        leader.before_append(vote(1), FOLLOWER, Some(at(previous)))
    }

    fn reject(leader: &Acknowledged, sent: SentAppend) -> Result<(), LostEntry> {
        leader.check_answer(sent, &Err(AppendError::Conflict { log_id: sent.previous.unwrap(), hint: None }))
    }

    #[test]
    fn conflict_is_a_loss_only_up_to_the_last_acknowledged_entry() {
        let leader = acknowledged_up_to(9);
        assert_eq!(reject(&leader, send(&leader, 10)), Ok(()));
        assert!(!send(&leader, 9).previous_was_lost());
        assert_eq!(reject(&leader, send(&leader, 9)), Err(LostEntry { index: 9, is_new: true }));
        assert_eq!(reject(&leader, send(&leader, 4)), Err(LostEntry { index: 4, is_new: false }));
        assert!(send(&leader, 9).previous_was_lost() && !send(&leader, 10).previous_was_lost());
    }

    #[test]
    fn conflict_that_a_later_acknowledgement_overtakes_is_no_loss() {
        let leader = acknowledged_up_to(3);
        let probe = send(&leader, 7);
        leader.record(vote(1), FOLLOWER, Some(at(9)));
        assert_eq!(reject(&leader, probe), Ok(()));
    }

    #[test]
    fn acknowledgement_binds_only_its_replica_and_only_in_its_term() {
        let leader = acknowledged_up_to(9);
        assert_eq!(leader.check_answer(send(&leader, 9), &Err(AppendError::HigherVote(vote(2)))), Ok(()));
        for (term, replica) in [(1, ReplicaId(7)), (3, FOLLOWER), (3, FOLLOWER)] {
            assert_eq!(reject(&leader, leader.before_append(vote(term), replica, Some(at(9)))), Ok(()));
            // A late answer from the first term.
            leader.record(vote(1), FOLLOWER, Some(at(9)));
        }
    }

    #[test]
    fn loss_is_forgotten_only_when_the_follower_has_the_entry_again() {
        let leader = acknowledged_up_to(9);
        reject(&leader, send(&leader, 9)).unwrap_err();
        leader.record(vote(1), FOLLOWER, Some(at(8)));
        assert!(leader.has_lost_entries(FOLLOWER) && send(&leader, 9).previous_was_lost());
        leader.record(vote(1), FOLLOWER, Some(at(9)));
        assert!(!leader.has_lost_entries(FOLLOWER));
    }
}
