//! Decides when a replica starts an election, and for how long it protects its leader from one.
//!
//! openraft's timeouts are fixed, so its lease never ends and its election timer is off. This module keeps both, with
//! times that [follow the round trip](crate::timing). That is safe, because neither reads nor writes rely on the lease.
//!
//! When the transport tells a follower that the leader's process has ended, the follower waives the lease and asks for
//! pre-votes. Followers without such a report still refuse, so an election starts only if a majority has lost the leader.

use std::future::pending;
use std::sync::Arc;

use conclave_types::{GroupId, ReplicaId};
use openraft::async_runtime::watch::WatchReceiver as _;
use openraft::metrics::RaftServerMetrics;
use openraft::raft::TransferLeaderRequest;
use parking_lot::Mutex;
use tokio::sync::watch;
use tokio::time::{Instant, sleep, sleep_until};

use super::resignation::Resignation;
use super::{LastLeaderContact, OpenraftCallGate, OpenraftHandle};
use crate::node::Shared;
use crate::types::{Raft, Vote};
use crate::{DiskCondition, PeerAddress};

/// After their leader has gone, the followers take turns at asking for pre-votes. This is the number of turns in one
/// heartbeat interval. A turn takes 30 ms by default, which is enough for one follower's request to reach the others
/// before their own turns begin.
const TURNS_PER_HEARTBEAT: u32 = 10;
/// Number of times that a follower asks for pre-votes before it waits for its election timeout. The pause between
/// attempts doubles each time. With the default timeouts, the last attempt comes just after the old leader's lease has
/// ended on the other followers.
const ATTEMPTS: u32 = 5;
/// Factor by which a replica with a slow disk lengthens its election timeout. It must still campaign in the end, because
/// it may be the only one with the whole log.
const SLOW_DISK_PATIENCE: u32 = 3;

/// A replica's vote, leader and members.
type Role = RaftServerMetrics<Raft>;

/// The election timer of one replica.
pub(crate) struct Failover {
    pub(crate) group: GroupId,
    pub(crate) replica: ReplicaId,
    pub(crate) raft: OpenraftHandle,
    pub(crate) gate: Arc<OpenraftCallGate>,
    pub(crate) node: Arc<Shared>,
    pub(crate) heard: LastLeaderContact,
    pub(crate) waiver: Mutex<Option<LeaseWaiver>>,
    pub(crate) resignation: watch::Sender<Option<Resignation>>,
}

/// Record of the last lease that this replica stopped honouring, because its leader had ended or was handing over.
#[derive(Clone, Copy)]
pub(crate) struct LeaseWaiver {
    /// The Raft vote that identifies the leader that held the lease.
    vote: Vote,
    at: Instant,
    /// True if this replica has granted another follower's pre-vote since it stopped honouring the old leader's lease.
    has_granted_pre_vote: bool,
}

impl Failover {
    /// Starts an election whenever one is due. Never returns; the caller drops the future to stop.
    pub(crate) async fn run(&self, mut changes: watch::Receiver<()>) -> ! {
        loop {
            let role = self.role();
            // openraft elects a sole voter without any timeout.
            let own = self.replica.0;
            let is_alone = role.vote.leader_id.node_id == own && role.membership_config.voter_ids().eq([own]);
            self.raft.runtime_config().elect(is_alone);
            tokio::select! {
                biased;
                changed = changes.changed() => if changed.is_err() {
                    pending::<!>().await
                },
                () = self.wait_until_gone(&role) => self.campaign_early(&role).await,
                never = self.campaign_after_each_timeout(&role), if !is_alone && !role.state.is_leader() => return never,
                never = self.resign_when_due(role.vote), if role.state.is_leader() => return never,
            }
        }
    }

    /// True if this replica follows a leader whose lease has not ended.
    pub(crate) fn is_leased(&self) -> bool {
        self.lease_end(&self.role()).is_some_and(|end| Instant::now() < end)
    }

    /// Stops honouring the lease of the leader with `vote`, until that leader is heard again.
    pub(crate) fn waive_lease(&self, vote: Vote) {
        *self.waiver.lock() = Some(LeaseWaiver { vote, at: Instant::now(), has_granted_pre_vote: false });
    }

    /// Records that this replica has granted a pre-vote to another follower. That follower is about to start an
    /// election, and this replica should not compete with it.
    pub(crate) fn note_granted_pre_vote(&self) {
        if let Some(waiver) = &mut *self.waiver.lock() {
            waiver.has_granted_pre_vote = true;
        }
    }

    fn lease_end(&self, role: &Role) -> Option<Instant> {
        self.leader(role)?;
        let heard = self.heard.at();
        // A dead leader's last calls may finish shortly after the waiver.
        let stragglers = self.node.options.heartbeat_interval;
        let waiver = self.waiver.lock().filter(|waiver| waiver.vote == role.vote && heard <= waiver.at + stragglers);
        Some(waiver.map_or_else(|| heard + self.node.timing(self.leader_address(role)).lease(), |waiver| waiver.at))
    }

    async fn campaign_after_each_timeout(&self, role: &Role) -> ! {
        let (turns_before, turns) = self.turn(role);
        let mut since = Instant::now();
        loop {
            // A slow third host does not delay the replacement of a fast leader.
            let timing = match self.leader_address(role) {
                Some(leader) => self.node.timing([leader]),
                None => self.node.timing_of_voters(&role.membership_config),
            };
            let unprotected_from = self.lease_end(role).map_or(since, |end| end.max(since));
            let disk = self.node.disk.condition();
            let patience = if disk == DiskCondition::Slow { SLOW_DISK_PATIENCE } else { 1 };
            let due = unprotected_from + timing.election_timeout(turns_before, turns) * patience;
            if Instant::now() < due {
                // The round trip may shrink meanwhile.
                sleep_until(due.min(Instant::now() + 2 * self.node.options.election_timeout_max)).await;
            } else {
                if disk != DiskCondition::Hung {
                    self.ask_for_pre_votes(role).await;
                }
                since = Instant::now();
            }
        }
    }

    async fn wait_until_gone(&self, role: &Role) {
        match self.leader_address(role) {
            Some(address) => self.node.transport.wait_until_gone(address.clone()).await,
            None => pending().await,
        }
    }

    /// Waives the lease of a leader whose process has ended, and asks for pre-votes until an election starts.
    async fn campaign_early(&self, role: &Role) {
        let leader = role.vote.leader_id.node_id;
        tracing::debug!(group = self.group.0, leader, "the leader's process has ended; waiving its lease");
        self.waive_lease(role.vote);
        if self.node.disk.condition() != DiskCondition::Healthy {
            return;
        }
        let (turns_before, turns) = self.turn(role);
        let turn = self.node.options.heartbeat_interval / TURNS_PER_HEARTBEAT;
        let mut pause = turn * (turns_before + 1);
        for attempt in 0..ATTEMPTS {
            sleep(pause).await;
            let has_granted_pre_vote = self.waiver.lock().is_some_and(|waiver| waiver.has_granted_pre_vote);
            if self.role().vote != role.vote || has_granted_pre_vote || self.is_leased() {
                return;
            }
            self.ask_for_pre_votes(role).await;
            pause = turn * turns * (1 << attempt);
        }
    }

    /// Does nothing on a learner. Errors are ignored, because they mean that this replica is stopping.
    async fn ask_for_pre_votes(&self, role: &Role) {
        if let Some(leader) = self.leader(role) {
            // Announcing a transfer to another replica is the only way to end openraft's lease, and has no other effect.
            let transfer = TransferLeaderRequest::new(role.vote, leader, None);
            let _ = self.gate.run(self.raft.handle_transfer_leader(transfer)).await;
        }
        let _ = self.raft.trigger().elect(true).await;
    }

    /// Returns how many replicas ask for pre-votes before this one, and how many take turns. Their order differs
    /// between groups, so that the new leaders are spread over the surviving nodes.
    fn turn(&self, role: &Role) -> (u32, u32) {
        let is_rival = |voter: &u64| Some(*voter) != role.current_leader && *voter != self.replica.0;
        let rivals: Vec<u64> = role.membership_config.voter_ids().filter(is_rival).collect();
        let position = rivals.iter().filter(|rival| **rival < self.replica.0).count();
        let turns = rivals.len() + 1;
        (((position + usize::from(self.group.0)) % turns) as u32, turns as u32)
    }

    fn leader(&self, role: &Role) -> Option<u64> {
        role.current_leader.filter(|leader| *leader != self.replica.0)
    }

    fn leader_address<'a>(&self, role: &'a Role) -> Option<&'a PeerAddress> {
        role.membership_config.get_node(&self.leader(role)?)
    }

    fn role(&self) -> Role {
        self.raft.server_metrics().borrow_watched().clone()
    }
}
