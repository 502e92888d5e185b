//! Elects a new leader as soon as the old leader's process is known to have ended, without waiting for the old leader's
//! lease to expire.
//!
//! When the transport tells a follower that the leader's process has ended, the follower ignores the leader's lease and
//! asks for pre-votes. Followers that have no such report from their own transport still refuse pre-votes. An election
//! therefore starts only if a majority has lost the leader. Ignoring the lease is safe, because neither reads nor
//! writes rely on it: it only protects a healthy leader from needless elections.

use std::convert::Infallible;
use std::future::pending;
use std::sync::Arc;

use conclave_types::{GroupId, ReplicaId};
use openraft::async_runtime::watch::WatchReceiver as _;
use openraft::raft::TransferLeaderRequest;
use parking_lot::Mutex;
use tokio::sync::watch;
use tokio::time::{Instant, sleep};

use super::{LastLeaderContact, OpenraftCallGate, OpenraftHandle};
use crate::PeerAddress;
use crate::node::Shared;
use crate::rest::Rest;
use crate::types::{StoredMembership, Vote};

/// After their leader has gone, the followers take turns at asking for pre-votes. This is the number of turns in one
/// heartbeat interval. A turn takes 30 ms by default, which is enough for one follower's request to reach the others
/// before their own turns begin.
const TURNS_PER_HEARTBEAT: u32 = 10;
/// Number of times that a follower asks for pre-votes before it leaves the election to openraft's timer. The pause
/// between attempts doubles each time. With the default timeouts, the last attempt comes just after the old leader's
/// lease has ended on the other followers.
const ATTEMPTS: u32 = 5;

/// Lets a follower detect that its leader's process has ended, and start an election early.
pub(crate) struct Failover {
    pub(crate) group: GroupId,
    pub(crate) replica: ReplicaId,
    pub(crate) raft: OpenraftHandle,
    pub(crate) gate: Arc<OpenraftCallGate>,
    pub(crate) node: Arc<Shared>,
    pub(crate) heard: Arc<LastLeaderContact>,
    pub(crate) rest: Arc<Rest>,
    pub(crate) waiver: Mutex<Option<LeaseWaiver>>,
}

/// Record of the last leader lease that this replica stopped honouring because the leader's process had ended.
#[derive(Clone, Copy)]
pub(crate) struct LeaseWaiver {
    /// The Raft vote that identifies the leader that held the lease.
    vote: Vote,
    at: Instant,
    /// True if this replica has granted another follower's pre-vote since it stopped honouring the old leader's lease.
    has_granted_pre_vote: bool,
}

impl Failover {
    /// Watches each leader that this replica follows. Never returns; the caller drops the future to stop.
    pub(crate) async fn run(&self, mut role: watch::Receiver<()>) -> Infallible {
        let server = self.raft.server_metrics();
        loop {
            let metrics = server.borrow_watched().clone();
            let leader = metrics.current_leader.filter(|leader| *leader != self.replica.0);
            let address = leader.and_then(|leader| metrics.membership_config.get_node(&leader)).cloned();
            tokio::select! {
                biased;
                changed = role.changed() => if changed.is_err() {
                    return pending().await;
                },
                () = self.wait_until_gone(address) => self.waive_lease_and_start_election(metrics.vote).await,
            }
        }
    }

    /// Records that this replica has granted a pre-vote to another follower. That follower is about to start an
    /// election, and this replica should not compete with it.
    pub(crate) fn note_granted_pre_vote(&self) {
        if let Some(waiver) = &mut *self.waiver.lock() {
            waiver.has_granted_pre_vote = true;
        }
    }

    /// True if this replica stopped honouring (waived) the lease of the leader identified by `vote`, but still receives
    /// calls from that leader. openraft never renews a waived lease, so it would grant other replicas' pre-votes
    /// although the leader is alive. The caller must refuse those pre-votes itself.
    pub(crate) fn is_presumed_dead_leader_alive(&self, vote: Vote) -> bool {
        let Some(waiver) = self.waiver.lock().filter(|waiver| waiver.vote == vote) else { return false };
        let options = &self.node.options;
        // This replica stopped honouring the leader's lease at `waiver.at`. A dead leader's last calls may still finish
        // shortly after that time. So ignore the calls of the first heartbeat interval: they do not show that the
        // leader is alive.
        let counts_from = waiver.at + options.heartbeat_interval;
        self.heard.at().is_some_and(|at| at > counts_from && at.elapsed() < options.election_timeout_max)
    }

    async fn wait_until_gone(&self, leader: Option<PeerAddress>) {
        match leader {
            Some(address) => self.node.transport.wait_until_gone(address).await,
            None => pending().await,
        }
    }

    /// Ignores the remaining lease of the leader that `vote` identifies, so that an election can start early. Then asks
    /// for pre-votes until an election starts.
    async fn waive_lease_and_start_election(&self, vote: Vote) {
        let leader = vote.leader_id.node_id;
        tracing::debug!(group = self.group.0, leader, "the leader's process has ended; waiving its lease");
        *self.waiver.lock() = Some(LeaseWaiver { vote, at: Instant::now(), has_granted_pre_vote: false });
        self.rest.waive_lease();
        // Tell this replica that leadership is being transferred to another replica. That is openraft's only way to end
        // the leader's lease early, and it has no other effect on this replica. openraft ignores the request if the
        // vote has changed. An error can be ignored, because it means that this replica is stopping.
        let _ = self.gate.run(self.raft.handle_transfer_leader(TransferLeaderRequest::new(vote, leader, None))).await;

        let members = self.raft.server_metrics().borrow_watched().membership_config.clone();
        let Some((turns_before, turns)) = self.turn(&members, leader) else { return };
        let turn = self.node.options.heartbeat_interval / TURNS_PER_HEARTBEAT;
        let mut pause = turn * (turns_before + 1);
        for attempt in 0..ATTEMPTS {
            sleep(pause).await;
            if !self.is_election_needed(vote) || self.raft.trigger().elect(true).await.is_err() {
                return;
            }
            pause = turn * turns * (1 << attempt);
        }
    }

    /// Returns how many followers of `leader` ask for pre-votes before this one, and how many there are. Their order
    /// differs between groups, so that the new leaders are spread over the surviving nodes.
    pub(crate) fn turn(&self, members: &StoredMembership, leader: u64) -> Option<(u32, u32)> {
        let followers: Vec<u64> = members.voter_ids().filter(|voter| *voter != leader).collect();
        let position = followers.iter().position(|voter| *voter == self.replica.0)?;
        Some((((position + usize::from(self.group.0)) % followers.len()) as u32, followers.len() as u32))
    }

    /// True if the leader identified by `vote` has still not been heard from, and this replica knows of no election to
    /// replace it.
    fn is_election_needed(&self, vote: Vote) -> bool {
        let has_granted_pre_vote = self.waiver.lock().is_some_and(|waiver| waiver.has_granted_pre_vote);
        let is_same_vote = self.raft.server_metrics().borrow_watched().vote == vote;
        is_same_vote && !has_granted_pre_vote && !self.is_presumed_dead_leader_alive(vote)
    }
}
