//! Transfers a group's leadership to another voter.

use std::collections::BTreeSet;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use conclave_proto::internal::v1::RaftAppendResponse;
use conclave_types::ReplicaId;
use openraft::async_runtime::watch::WatchReceiver as _;
use openraft::{Instant as _, RaftMetrics};
use parking_lot::Mutex;
use tokio::time::{Instant, timeout_at};

use super::resignation::Resignation;
use super::{Group, LeaderTerm, LeadershipTransferError, Replica};
use crate::stored_log::index_after;
use crate::types::Raft;

/// The followers whose last answer said that they would give a leadership away again.
#[derive(Default)]
pub(crate) struct DecliningFollowers(Mutex<BTreeSet<ReplicaId>>);

impl DecliningFollowers {
    pub(crate) fn record(&self, follower: ReplicaId, answer: &RaftAppendResponse) {
        let mut declining = self.0.lock();
        if answer.declines_leadership {
            declining.insert(follower);
        } else {
            declining.remove(&follower);
        }
    }

    fn contains(&self, follower: ReplicaId) -> bool {
        self.0.lock().contains(&follower)
    }
}

impl Group {
    /// True while this replica transfers its leadership. The replica refuses proposals meanwhile.
    pub fn is_handing_over(&self) -> bool {
        self.0.handing_over.load(Ordering::SeqCst)
    }

    /// Transfers leadership to a fully caught-up voter and returns the new leader. During the transfer, this replica
    /// rejects new proposals and lets pending proposals finish. This replica asks the voter only once to take over. If
    /// that request is lost, the group has no leader until the next election, in which this replica takes part too.
    ///
    /// No transfer goes to a node that is stopping, or whose disk hangs or is slow.
    pub async fn transfer_leader(&self) -> Result<ReplicaId, LeadershipTransferError> {
        self.wake().await;
        let voters = self.0.metrics().membership_config.voter_ids().map(ReplicaId).collect();
        self.0.transfer_leadership_when_caught_up(&voters, self.0.deadline(self.0.node.options.transfer_timeout)).await
    }

    /// Transfers leadership like [`Self::transfer_leader`], to one of `targets`.
    ///
    /// At least one target must be a voter that answered recently and is close to the end of the log. Otherwise the
    /// call fails at once with [`LeadershipTransferError::NoTarget`], and proposals are never paused. During the
    /// transfer, proposals are paused until a target has the whole log. If no target gets there within the longest
    /// election timeout, the call fails with the same error, and this replica accepts proposals again.
    pub async fn transfer_leader_to(
        &self,
        targets: &BTreeSet<ReplicaId>,
    ) -> Result<ReplicaId, LeadershipTransferError> {
        let replica = &*self.0;
        let options = &replica.node.options;
        if replica.leading.borrow().is_none() {
            return Err(LeadershipTransferError::NotLeader);
        }
        if self.wake().await {
            // Only a quorum has answered so far. The check below reports a target that stays silent.
            let _ = replica.wait_for_caught_up_target(targets, replica.deadline(options.heartbeat_interval)).await;
        }
        if replica.find_leadership_transfer_target(&replica.metrics(), targets, options.caught_up_entries).is_none() {
            return Err(LeadershipTransferError::NoTarget);
        }
        replica.transfer_leadership_when_caught_up(targets, replica.deadline(options.election_timeout_max)).await
    }

    /// Stops leading without waiting for this node's disk. If one of `targets` has the whole log, it takes over at once.
    /// Otherwise the followers elect a leader.
    pub(crate) async fn resign_in_favour_of(&self, targets: &BTreeSet<ReplicaId>) {
        let replica = &*self.0;
        let Some(term) = *replica.leading.borrow() else { return };
        let _reset = (!replica.handing_over.swap(true, Ordering::SeqCst)).then(|| ResetOnDrop(&replica.handing_over));
        replica.rest.abdicate();
        let deadline = replica.deadline(2 * replica.node.options.heartbeat_interval);
        if let Ok(target) = replica.wait_for_caught_up_target(targets, deadline).await {
            // openraft's queue may be full, if its core task waits for the disk.
            let _ = timeout_at(deadline, replica.raft.trigger().transfer_leader(target.0)).await;
        }
        replica.resign_at(term, Instant::now());
    }

    /// Ends this leader's [rest](crate::rest). If it has rested just now, asks its followers whether they are still
    /// there, and returns true.
    async fn wake(&self) -> bool {
        let replica = &*self.0;
        let has_rested = replica.rest.confirmed_at().is_some_and(|at| at.elapsed() < replica.timing().lease());
        replica.rest.wake_leader();
        if has_rested {
            // Without answers, the transfer finds no target.
            let _ = self.read_barrier().await;
        }
        has_rested
    }
}

impl Replica {
    fn deadline(&self, configured: Duration) -> Instant {
        Instant::now() + self.timing().stretch(configured)
    }

    /// Never postpones a resignation, and never replaces that from a later term.
    fn resign_at(&self, term: LeaderTerm, at: Instant) {
        self.failover.resignation.send_modify(|planned| {
            if planned.is_none_or(|planned| planned.term < term || planned.term == term && at < planned.at) {
                *planned = Some(Resignation { term, at });
            }
        });
    }

    /// Holds back proposals until one of `targets` has the whole log, and then makes that target the leader.
    async fn transfer_leadership_when_caught_up(
        &self,
        targets: &BTreeSet<ReplicaId>,
        caught_up_by: Instant,
    ) -> Result<ReplicaId, LeadershipTransferError> {
        let Some(term) = *self.leading.borrow() else { return Err(LeadershipTransferError::NotLeader) };
        if self.handing_over.swap(true, Ordering::SeqCst) {
            return Err(LeadershipTransferError::InProgress);
        }
        let _reset = ResetOnDrop(&self.handing_over);
        self.wait_for_pending_proposals().await;
        let target = self.wait_for_caught_up_target(targets, caught_up_by).await?;
        self.rest.abdicate();
        // openraft takes no more proposals in this term, so the term must end even if the caller stops waiting.
        let deadline = self.deadline(self.node.options.transfer_timeout);
        self.resign_at(term, deadline);
        self.raft.trigger().transfer_leader(target.0).await.map_err(|_| LeadershipTransferError::Stopped)?;
        self.wait_for_new_leader(deadline).await
    }

    /// A proposal that is still pending when leadership ends has an unknown outcome, even if a follower has its entry.
    /// The wait is bounded, because a leader that cannot finish its proposals must still be able to hand over.
    async fn wait_for_pending_proposals(&self) {
        let options = &self.node.options;
        let _ = timeout_at(
            self.deadline(options.election_timeout_min),
            self.proposals.acquire_many(options.core_queue as u32),
        )
        .await;
    }

    async fn wait_for_caught_up_target(
        &self,
        targets: &BTreeSet<ReplicaId>,
        deadline: Instant,
    ) -> Result<ReplicaId, LeadershipTransferError> {
        let mut changes = self.raft.metrics();
        loop {
            let metrics = changes.borrow_watched().clone();
            if metrics.running_state.is_err() {
                return Err(LeadershipTransferError::Stopped);
            }
            if !metrics.state.is_leader() {
                return Err(LeadershipTransferError::NotLeader);
            }
            if let Some(target) = self.find_leadership_transfer_target(&metrics, targets, 0) {
                return Ok(target);
            }
            if self.do_all_decline(targets) {
                return Err(LeadershipTransferError::NoTarget);
            }
            match timeout_at(deadline, changes.changed()).await {
                Ok(Ok(())) => {}
                Ok(Err(_)) => return Err(LeadershipTransferError::Stopped),
                Err(_) => return Err(LeadershipTransferError::NoTarget),
            }
        }
    }

    fn do_all_decline(&self, targets: &BTreeSet<ReplicaId>) -> bool {
        let mut others = targets.iter().filter(|target| **target != self.id).peekable();
        others.peek().is_some() && others.all(|target| self.log.declining.contains(*target))
    }

    /// Returns another willing voter among `targets` that responded recently and lacks at most `max_missing` entries.
    /// Prefers the voter that responded last. Among equals it takes the next higher id, or else the lowest, so that
    /// repeated transfers reach every voter.
    fn find_leadership_transfer_target(
        &self,
        metrics: &RaftMetrics<Raft>,
        targets: &BTreeSet<ReplicaId>,
        max_missing: u64,
    ) -> Option<ReplicaId> {
        let matched = metrics.replication.as_ref()?;
        let heard = metrics.heartbeat.as_ref()?;
        let log_end = metrics.last_log_index? + 1;
        let voters = metrics.membership_config.voter_ids();
        let voters = voters.filter(|voter| *voter != metrics.id && targets.contains(&ReplicaId(*voter)));
        let voters = voters.filter(|voter| !self.log.declining.contains(ReplicaId(*voter)));
        let suitable = voters.filter_map(|voter| {
            let missing = log_end.saturating_sub(index_after(*matched.get(&voter)?));
            let heard_at = heard.get(&voter)?.map(|at| at.into_inner())?;
            let is_responsive = heard_at.elapsed() < self.timing().lease();
            (missing <= max_missing && is_responsive).then_some((heard_at, voter))
        });
        let best = suitable.max_by_key(|&(heard_at, voter)| (heard_at, metrics.id.wrapping_sub(voter)));
        best.map(|(_, voter)| ReplicaId(voter))
    }

    async fn wait_for_new_leader(&self, deadline: Instant) -> Result<ReplicaId, LeadershipTransferError> {
        let mut changes = self.raft.server_metrics();
        loop {
            let leader = changes.borrow_watched().current_leader;
            if let Some(leader) = leader.map(ReplicaId).filter(|leader| *leader != self.id) {
                return Ok(leader);
            }
            match timeout_at(deadline, changes.changed()).await {
                Ok(Ok(())) => {}
                Ok(Err(_)) => return Err(LeadershipTransferError::Stopped),
                Err(_) => {
                    tracing::warn!(group = self.group.0, replica = self.id.0, "the leadership transfer timed out");
                    return Err(LeadershipTransferError::TimedOut);
                }
            }
        }
    }
}

struct ResetOnDrop<'a>(&'a AtomicBool);

impl Drop for ResetOnDrop<'_> {
    fn drop(&mut self) {
        self.0.store(false, Ordering::SeqCst);
    }
}
