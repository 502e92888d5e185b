//! The operations that a host can call on one replica of a Raft group.

mod call_gate;
mod errors;
mod failover;
mod first_members;
mod handover;
mod keeper;
mod leader_contact;
mod reassign;
mod resignation;
mod role_changes;
mod shared_barrier;
mod status;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use bytes::Bytes;
use conclave_faults::{Bug, planted};
use conclave_storage::{EngineError, EngineView, WriteBatch};
use conclave_types::{GroupId, ReplicaId};
use openraft::async_runtime::watch::WatchReceiver as _;
use openraft::errors::{
    ChangeMembershipError, ClientWriteError, ForwardToLeader, InitializeError as OpenraftInitializeError,
    LinearizableReadError, RaftError,
};
use openraft::raft::ClientWriteResponse;
use openraft::raft::linearizable_read::LinearizerOption;
use openraft::{ChangeMembers, Precondition, RaftMetrics, RaftState, ReadPolicy};
use parking_lot::Mutex;
use tokio::sync::{Notify, OwnedSemaphorePermit, Semaphore, oneshot, watch};
use tokio::task::JoinHandle;
use tokio::time::timeout;

pub(crate) use call_gate::OpenraftCallGate;
pub use errors::{
    InitializeGroupError, LeadershipTransferError, LocalWriteError, MembershipError, ProposeError, ReadBarrierError,
};
pub(crate) use failover::Failover;
pub(crate) use handover::DecliningFollowers;
pub(crate) use keeper::Keeper;
pub(crate) use leader_contact::LastLeaderContact;
pub use reassign::ReassignError;
pub(crate) use role_changes::watch_role;
pub(crate) use shared_barrier::SharedReadBarrier;
pub use status::{GroupStatus, LeaderTerm, Leadership};

use crate::acknowledged::Acknowledged;
use crate::apply::Applier;
use crate::apply_lane::StateWriteLock;
use crate::group_log::GroupLog;
use crate::node::Shared;
use crate::ownership::{GroupRecord, Holding};
use crate::rest::Rest;
use crate::timing::Timing;
use crate::types::{Answer, LeaderId, Payload, Raft};
use crate::{PeerAddress, Reply};

pub(crate) type OpenraftHandle = openraft::Raft<Raft, Applier>;

/// A handle to one replica of a Raft group. Clones are cheap and refer to the same replica. The replica keeps running
/// even if all handles are dropped.
#[derive(Clone)]
pub struct Group(pub(crate) Arc<Replica>);

pub(crate) struct Replica {
    pub(crate) group: GroupId,
    pub(crate) id: ReplicaId,
    pub(crate) raft: OpenraftHandle,
    /// Runs the calls to `raft`, and ends them when the replica shuts down.
    pub(crate) gate: Arc<OpenraftCallGate>,
    pub(crate) node: Arc<Shared>,
    pub(crate) log: Arc<GroupLog>,
    pub(crate) lane: Arc<StateWriteLock>,
    pub(crate) record: watch::Receiver<Arc<GroupRecord>>,
    pub(crate) first_purge: Arc<Notify>,
    pub(crate) leadership: watch::Receiver<Leadership>,
    /// The term in which this replica leads, or `None` if it is not the leader or has lost contact with its quorum.
    pub(crate) leading: watch::Receiver<Option<LeaderTerm>>,
    /// Limits the number of pending proposals. Each proposal holds one permit while it waits for its reply.
    pub(crate) proposals: Arc<Semaphore>,
    pub(crate) appends: Semaphore,
    pub(crate) read_barrier: SharedReadBarrier,
    pub(crate) acknowledged: Arc<Acknowledged>,
    pub(crate) rest: Arc<Rest>,
    pub(crate) failover: Arc<Failover>,
    /// True once the lease has ended. New proposals are rejected, because they could not be sent.
    pub(crate) is_mute: Arc<AtomicBool>,
    /// True during a leadership transfer. New proposals are rejected, so that a follower can catch up fully.
    pub(crate) handing_over: AtomicBool,
    pub(crate) running: Mutex<Option<Running>>,
}

/// The background work that `shutdown` must stop and wait for.
pub(crate) struct Running {
    pub(crate) keeper: JoinHandle<()>,
    pub(crate) stop_keeper: oneshot::Sender<()>,
    /// Resolves when the state machine is dropped.
    pub(crate) applier_gone: oneshot::Receiver<()>,
}

impl Group {
    pub fn id(&self) -> GroupId {
        self.0.group
    }

    pub fn replica(&self) -> ReplicaId {
        self.0.id
    }

    /// Returns the shards of the group, according to the entries that this replica has applied.
    pub fn record(&self) -> Arc<GroupRecord> {
        self.0.record.borrow().clone()
    }

    /// Returns a watch on the [record](Self::record). The channel closes when the replica stops.
    pub fn watch_record(&self) -> watch::Receiver<Arc<GroupRecord>> {
        self.0.record.clone()
    }

    pub fn holds(&self, holding: Holding) -> bool {
        self.0.record.borrow().holds(holding)
    }

    /// True if this replica knows a membership for the group, or has taken part in a term.
    pub async fn is_initialized(&self) -> bool {
        let is_initialized = |state: &RaftState<Raft>| {
            state.membership_state.effective().log_id().is_some() || state.vote_ref().leader_id.term > 0
        };
        self.0.check_raft_state(is_initialized).await
    }

    /// Gives a new group its first members. It is safe for every member to call this method, if all pass the same
    /// `members`.
    pub async fn initialize(&self, members: BTreeMap<ReplicaId, PeerAddress>) -> Result<(), InitializeGroupError> {
        if !members.contains_key(&self.0.id) {
            return Err(InitializeGroupError::Members(format!("replica {} is not among them", self.0.id.0)));
        }
        let members: BTreeMap<u64, PeerAddress> =
            members.into_iter().map(|(replica, address)| (replica.0, address)).collect();
        self.0.gate.run(self.0.raft.initialize(members)).await.map_err(|error| match error {
            RaftError::APIError(OpenraftInitializeError::NotAllowed(_)) => InitializeGroupError::AlreadyInitialized,
            RaftError::APIError(error) => InitializeGroupError::Members(error.to_string()),
            RaftError::Fatal(_) => InitializeGroupError::Stopped,
        })
    }

    /// Appends a payload and returns the reply from applying it on this replica. If `bound_to` is set, the payload is
    /// appended only during that leader term. Fails as soon as this replica loses leadership. Also fails once a quorum
    /// has not answered for long enough that followers could start an election.
    pub async fn propose(&self, payload: Bytes, bound_to: Option<LeaderTerm>) -> Result<Reply, ProposeError> {
        self.begin(payload, bound_to).await?.outcome().await
    }

    /// Proposes a payload, and returns once the payload is in this replica's log. [`Self::propose`] also waits for the
    /// outcome. A later proposal in the same leader term can only be appended after this payload.
    ///
    /// Returning as soon as openraft has received the payload would be too early, because openraft may still reject it.
    pub async fn begin(&self, payload: Bytes, bound_to: Option<LeaderTerm>) -> Result<Proposed, ProposeError> {
        self.0.rest.wake_leader();
        let replica = self.0.clone();
        let mut leading = replica.leading.clone();
        // The permit comes first, so that a leadership transfer either waits for this proposal or refuses it.
        let permit = replica.proposals.clone().try_acquire_owned();
        let tenure = replica.tenure(&mut leading, bound_to)?;
        let permit = permit.map_err(|_| ProposeError::Overloaded)?;
        let (answer, outcome) = oneshot::channel();
        let (payload, appended) = Payload::awaited(payload);
        let write = replica.raft.write(payload).with_leader(LeaderId::from(tenure));
        replica.gate.run(write.responder(Answer(answer)).into_future()).await.map_err(|_| ProposeError::Stopped)?;
        let mut proposed = Proposed { replica, tenure, leading, outcome, reply: None, _permit: permit };
        tokio::select! {
            biased;
            () = appended.notified() => Ok(proposed),
            // Usually openraft has rejected the proposal. But if this thread was paused between the two branches, the
            // proposal may have been appended and applied meanwhile.
            settled = proposed.settled() => Ok(Proposed { reply: Some(settled?), ..proposed }),
        }
    }

    /// Returns once this replica has confirmed that it is still the leader, and has applied all writes acknowledged
    /// before the call.
    pub async fn read_barrier(&self) -> Result<(), ReadBarrierError> {
        self.0.read_barrier.wait(|| self.clone().confirm_leadership()).await
    }

    /// Like [`Self::read_barrier`], for one shard. A group still has a leader after the shard has left it.
    pub async fn read_barrier_of(&self, holding: Holding) -> Result<(), ReadBarrierError> {
        self.read_barrier().await?;
        (self.holds(holding) || planted(Bug::ReadWithoutOwnership)).then_some(()).ok_or(ReadBarrierError::Released)
    }

    async fn confirm_leadership(self) -> Result<(), ReadBarrierError> {
        let replica = &*self.0;
        if replica.node.is_damaged() {
            return Err(ReadBarrierError::Stopped);
        }
        // openraft waits one lease for a quorum, and then without a limit for the entries to be applied.
        let lease = replica.timing().lease();
        let read_index = LinearizerOption::from(ReadPolicy::ReadIndex).with_wait_timeout(lease);
        let read = timeout(2 * lease, replica.gate.run(replica.raft.ensure_linearizable(read_index))).await;
        match read {
            Ok(Ok(_)) => Ok(()),
            Ok(Err(RaftError::APIError(LinearizableReadError::ForwardToLeader(forward)))) => {
                let (leader, term) = replica.forward(forward);
                Err(ReadBarrierError::NotLeader { leader, term })
            }
            Ok(Err(RaftError::APIError(LinearizableReadError::QuorumNotEnough(_)))) | Err(_) => {
                Err(ReadBarrierError::NoQuorum)
            }
            Ok(Err(RaftError::Fatal(_))) => Err(ReadBarrierError::Stopped),
        }
    }

    /// Changes state on this replica only, without replication. `build` reads the current state and fills the write
    /// batch. No entry is applied and no snapshot is installed between the reads of `build` and the write. Returns once
    /// the writes are readable.
    ///
    /// The writes are not synced. If a crash loses these writes, it also loses the effects of all log entries that were
    /// applied after them. Snapshots that this replica sends include the writes.
    ///
    /// The write may change only how data is stored, not what readers get from it; otherwise the replicas diverge. No
    /// log entry is applied while `build` runs, so `build` should read and write little and do no heavy computation. If
    /// a snapshot is being installed, the call waits for the installation to finish.
    ///
    /// # Panics
    /// Panics if `build` writes a key outside `Family::State`, or a key that does not begin with the shard's prefix and
    /// [`LOCAL_CLASS`](crate::LOCAL_CLASS).
    pub async fn write_local<R>(
        &self,
        holding: Holding,
        build: impl FnOnce(&dyn EngineView, &mut WriteBatch) -> Result<R, EngineError>,
    ) -> Result<R, LocalWriteError> {
        let build_if_held = |view: &dyn EngineView, writes: &mut WriteBatch| {
            self.holds(holding).then(|| build(view, writes)).transpose()
        };
        self.0.lane.write_local(holding.shard, build_if_held).await?.ok_or(LocalWriteError::Stopped)
    }

    /// Adds a learner and returns without waiting for the learner to catch up. [`GroupStatus::matched`] shows the
    /// learner's progress.
    ///
    /// This method does not use openraft's option to wait for the learner, because that option is unreliable. openraft
    /// treats a learner as caught up if it lags by at most a few thousand entries. If the whole log is shorter than
    /// that, even a learner that never answered counts as caught up.
    pub async fn add_learner(&self, replica: ReplicaId, address: PeerAddress) -> Result<(), MembershipError> {
        self.0.rest.wake_leader();
        let added = self.0.gate.run(self.0.raft.add_learner(replica.0, address, false)).await;
        added.map(|_| ()).map_err(|error| self.0.to_membership_error(error))
    }

    /// Removes learners from the group.
    pub async fn remove_learners(&self, learners: BTreeSet<ReplicaId>) -> Result<(), MembershipError> {
        self.0.rest.wake_leader();
        let learners: BTreeSet<u64> = learners.into_iter().map(|replica| replica.0).collect();
        let removed = self.0.gate.run(self.0.raft.change_membership(ChangeMembers::RemoveNodes(learners), false)).await;
        removed.map(|_| ()).map_err(|error| self.0.to_membership_error(error))
    }

    /// Makes exactly the replicas in `voters` the group's voters, and removes the other voters from the group. Each
    /// replica in `voters` must already be a voter or a learner. Fails if the membership changes concurrently.
    pub async fn change_members(&self, voters: BTreeSet<ReplicaId>) -> Result<(), MembershipError> {
        self.0.rest.wake_leader();
        let last_membership_log_id = *self.0.metrics().membership_config.log_id();
        let unchanged = [Precondition::LastMembershipLogId { last_membership_log_id }];
        let voters: BTreeSet<u64> = voters.into_iter().map(|replica| replica.0).collect();
        let changed = self.0.gate.run(self.0.raft.change_membership_if(voters, false, unchanged)).await;
        changed.map(|_| ()).map_err(|error| self.0.to_membership_error(error))
    }

    /// True if the group's newest Raft membership is not a joint configuration, and this replica knows that the
    /// membership is committed.
    pub fn is_membership_committed(&self) -> bool {
        let metrics = self.0.metrics();
        let newest = &metrics.membership_config;
        newest.membership().get_joint_config().len() == 1 && *newest.log_id() <= metrics.local_committed
    }

    /// Returns the old and the new voters during a joint membership change, and otherwise nothing.
    pub fn joint_voters(&self) -> Vec<BTreeSet<u64>> {
        let sets = self.0.metrics().membership_config.membership().get_joint_config().to_vec();
        if sets.len() > 1 { sets } else { Vec::new() }
    }

    /// Returns the leader that appended this replica's last log entry.
    pub fn leader_of_last_entry(&self) -> Option<LeaderTerm> {
        self.0.log.bounds().1.map(|last| last.leader_id.into())
    }

    /// Returns the last commit index that a leader has reported to this replica, or `None` if no leader has reported
    /// one since startup.
    pub fn last_commit_index_from_leader(&self) -> Option<u64> {
        self.0.metrics().cluster_committed.map(|position| position.index)
    }

    pub fn status(&self) -> GroupStatus {
        let metrics = self.0.metrics();
        let membership = metrics.membership_config.membership();
        let voters: BTreeSet<u64> = membership.voter_ids().collect();
        let (voters, learners) = membership
            .nodes()
            .map(|(replica, address)| (ReplicaId(*replica), address.clone()))
            .partition(|(replica, _)| voters.contains(&replica.0));
        let matched = metrics.replication.iter().flatten();
        GroupStatus {
            group: self.0.group,
            replica: self.0.id,
            leadership: self.0.leadership.borrow().clone(),
            term: metrics.current_term,
            last: metrics.last_log_index,
            committed: metrics.local_committed.map(|position| position.index),
            applied: metrics.last_applied.map(|position| position.index),
            purged: metrics.purged.map(|position| position.index),
            changing: membership.get_joint_config().len() > 1,
            voters,
            learners,
            matched: matched
                .map(|(replica, position)| (ReplicaId(*replica), position.map(|position| position.index)))
                .map(|(replica, index)| (replica, index.filter(|_| !self.0.acknowledged.has_lost_entries(replica))))
                .map(|(replica, index)| (replica, index.filter(|_| !self.0.is_learner_without_space(replica))))
                .collect(),
            fatal: metrics.running_state.err().map(|fatal| fatal.to_string()),
        }
    }

    /// Returns a watch on the group's leadership. The channel closes when the replica stops.
    pub fn leadership(&self) -> watch::Receiver<Leadership> {
        self.0.leadership.clone()
    }

    /// Stops the replica. Returns once it has stopped writing and the group can be opened again. Proposals that it
    /// accepted may still commit on other replicas.
    pub async fn shutdown(self) {
        let running = self.0.running.lock().take();
        let Some(running) = running else { return };
        self.0.gate.close();
        self.0.lane.close();
        if self.0.raft.shutdown().await.is_err() {
            tracing::warn!(
                group = self.0.group.0,
                replica = self.0.id.0,
                "the replica had failed before it was stopped"
            );
        }
        // An error here only means that the task has already ended.
        let _ = running.stop_keeper.send(());
        let _ = running.keeper.await;
        let _ = running.applier_gone.await;
        self.0.node.forget(self.0.group);
    }
}

/// A pending proposal. Dropping it does not cancel the proposal; only the outcome is discarded.
pub struct Proposed {
    replica: Arc<Replica>,
    tenure: LeaderTerm,
    leading: watch::Receiver<Option<LeaderTerm>>,
    outcome: oneshot::Receiver<Written>,
    /// Set if `outcome` has been read already.
    reply: Option<Reply>,
    _permit: OwnedSemaphorePermit,
}

type Written = Result<ClientWriteResponse<Raft>, ClientWriteError<Raft>>;

impl Proposed {
    /// Waits until this replica has applied the proposal, and returns the state machine's reply. [`Group::propose`]
    /// calls this method after [`Group::begin`].
    pub async fn outcome(mut self) -> Result<Reply, ProposeError> {
        match self.reply.take() {
            Some(reply) => Ok(reply),
            None => self.settled().await,
        }
    }

    async fn settled(&mut self) -> Result<Reply, ProposeError> {
        let Proposed { replica, tenure, leading, outcome, .. } = self;
        let outcome = tokio::select! {
            biased;
            outcome = outcome => outcome.map_err(|_| ProposeError::Unknown)?,
            _ = leading.wait_for(|now| *now != Some(*tenure)) => return Err(ProposeError::Unknown),
        };
        match outcome {
            // Every entry with a payload has a reply. A missing reply means that the state machine failed and the
            // replica is stopping.
            Ok(written) => written.data.into_reply().ok_or(ProposeError::Unknown),
            Err(ClientWriteError::ForwardToLeader(forward)) => {
                let (leader, term) = replica.forward(forward);
                Err(ProposeError::NotLeader { leader, term })
            }
            Err(_) => Err(ProposeError::Unknown),
        }
    }
}

impl Replica {
    /// Evaluates `condition` in openraft's core task, after all earlier calls. Returns false if the replica has
    /// stopped.
    ///
    /// openraft's `with_raft_state` is not used, because it logs an error if its caller stops waiting.
    pub(crate) async fn check_raft_state(
        &self,
        condition: impl FnOnce(&RaftState<Raft>) -> bool + Send + 'static,
    ) -> bool {
        let (answer, holds) = oneshot::channel();
        let check = move |state: &RaftState<Raft>| {
            // The send fails harmlessly if the caller has stopped waiting.
            let _ = answer.send(condition(state));
        };
        self.gate.run(self.raft.external_request(check)).await.is_ok() && holds.await.unwrap_or(false)
    }

    /// Returns the term in which this replica leads, or an error if the replica cannot accept proposals. If `bound_to`
    /// is set, any other term is an error too.
    fn tenure(
        &self,
        leading: &mut watch::Receiver<Option<LeaderTerm>>,
        bound_to: Option<LeaderTerm>,
    ) -> Result<LeaderTerm, ProposeError> {
        if self.node.is_damaged() {
            return Err(ProposeError::Stopped);
        }
        let now = *leading.borrow_and_update();
        let is_paused = self.handing_over.load(Ordering::SeqCst) || self.is_mute.load(Ordering::Relaxed);
        match now {
            Some(tenure) if bound_to.is_none_or(|bound| bound == tenure) && !is_paused => Ok(tenure),
            _ => Err(match &*self.leadership.borrow() {
                Leadership::Follower { term, leader } => {
                    ProposeError::NotLeader { leader: leader.clone(), term: *term }
                }
                Leadership::Leader { term } => ProposeError::NotLeader { leader: None, term: term.term },
                Leadership::Stopped => ProposeError::Stopped,
            }),
        }
    }

    /// Returns the leader to redirect to, if openraft knows one, and the current term.
    fn forward(&self, forward: ForwardToLeader<Raft>) -> (Option<(ReplicaId, PeerAddress)>, u64) {
        let leader = forward.leader_id.map(ReplicaId).zip(forward.leader_node).filter(|(leader, _)| *leader != self.id);
        (leader, self.metrics().current_term)
    }

    fn timing(&self) -> Timing<'_> {
        let members = self.raft.server_metrics().borrow_watched().membership_config.clone();
        self.node.timing_of_voters(&members)
    }

    /// Returns a copy of the metrics, because holding the borrow would block openraft's core task.
    fn metrics(&self) -> RaftMetrics<Raft> {
        self.raft.metrics().borrow_watched().clone()
    }

    fn to_membership_error(&self, error: RaftError<Raft, ClientWriteError<Raft>>) -> MembershipError {
        match error {
            RaftError::Fatal(_) => MembershipError::Stopped,
            RaftError::APIError(ClientWriteError::ForwardToLeader(forward)) => {
                let (leader, term) = self.forward(forward);
                MembershipError::NotLeader { leader, term }
            }
            RaftError::APIError(ClientWriteError::LogEntryDiscarded(_)) => MembershipError::Unknown,
            RaftError::APIError(ClientWriteError::PreconditionFailed(failed)) => {
                MembershipError::Conflict(failed.to_string())
            }
            RaftError::APIError(ClientWriteError::ChangeMembershipError(refused)) => match refused {
                ChangeMembershipError::InProgress(_) | ChangeMembershipError::UncommittedLeaderLog(_) => {
                    MembershipError::Conflict(refused.to_string())
                }
                refused => MembershipError::Members(refused.to_string()),
            },
        }
    }
}
