//! Handles calls from peers: finds the replica, passes the call to openraft, and limits concurrent work.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use conclave_proto::internal::v1 as proto;
use openraft::async_runtime::watch::WatchReceiver as _;
use openraft::raft::{AppendError, VoteResponse};
use prost::Message;
use tokio::time::{Instant, sleep};

use crate::append_answer::{self, AppendRange};
use crate::disk_claims;
use crate::group::{Group, Replica};
use crate::node::Shared;
use crate::peers::PeerFuture;
use crate::pulse;
use crate::snapshot::incoming::{ReceivedSnapshotPart, SnapshotPartOutcome, SnapshotTrailer, Transfer};
use crate::types::{Snapshot, SnapshotMeta, Vote};
use crate::wire::{self, WireError, kind};
use crate::{PeerCall, PeerError, PeerHandler, blocking};

/// Interval at which an append that is held back by the store's write pressure checks whether the pressure has dropped.
const PRESSURE_POLL_INTERVAL: Duration = Duration::from_millis(10);
/// Interval at which the handler checks whether it may start receiving a snapshot. The handler holds back a snapshot's
/// first part while the node is busy with other snapshot transfers.
const SNAPSHOT_TURN_POLL_INTERVAL: Duration = Duration::from_millis(5);
/// Maximum time for which this node delays the first part of an incoming snapshot while it receives other snapshots.
/// The delay is limited, because the waiting sender could use the time to send a snapshot to another node.
const MAX_SNAPSHOT_TURN_WAIT: Duration = Duration::from_secs(1);

pub(crate) struct Handler(pub(crate) Arc<Shared>);

impl PeerHandler for Handler {
    fn handle(&self, call: PeerCall) -> PeerFuture {
        let shared = self.0.clone();
        Box::pin(async move {
            // The data in a damaged store cannot be trusted, so this node rejects all calls from peers.
            if shared.is_damaged() {
                return Err(PeerError::Refused("the store of this node is damaged".into()));
            }
            if call.kind == kind::PULSE {
                return Ok(encode(pulse::answer(&shared, decode(call.body)?)));
            }
            if call.kind == kind::DISK_PROBE {
                return crate::disk_health::probe::answer(&shared).await.map(encode);
            }
            let is_unfenced = conclave_faults::planted(conclave_faults::Bug::SurvivorNotFenced);
            let replica = shared.replica(call.group).filter(|replica| replica.id == call.to || is_unfenced);
            let Some(replica) = replica else {
                return Err(PeerError::Refused(format!("replica {} is not here", call.to.0)));
            };
            if replica.gate.is_closed() {
                return Err(PeerError::Refused(format!("replica {} is shutting down", call.to.0)));
            }
            match call.kind {
                kind::APPEND => replica.answer_append(call.body).await,
                kind::VOTE => replica.answer_vote(call.body).await,
                kind::PRE_VOTE => replica.answer_pre_vote(call.body).await,
                kind::TRANSFER => replica.answer_leadership_transfer(call.body).await,
                kind::SNAPSHOT_PART => replica.answer_snapshot_part(call).await,
                kind::PREPARE_RELEASE => Group(replica).answer_prepare(decode(call.body)?).await.map(encode),
                kind::CONFIRM_RELEASE => Group(replica).answer_confirm(decode(call.body)?).await.map(encode),
                kind::DECIDE => Group(replica).answer_decide(decode(call.body)?).await.map(encode),
                unknown => Err(PeerError::Refused(format!("call of unknown kind {unknown}"))),
            }
        })
    }
}

impl From<WireError> for PeerError {
    fn from(error: WireError) -> Self {
        PeerError::Refused(format!("malformed call: {error}"))
    }
}

pub(crate) fn stopped(error: impl std::fmt::Display) -> PeerError {
    PeerError::Refused(format!("the replica has stopped: {error}"))
}

fn decode<T: Message + Default>(body: Bytes) -> Result<T, WireError> {
    Ok(T::decode(body)?)
}

fn encode(message: impl Message) -> Bytes {
    message.encode_to_vec().into()
}

impl Replica {
    async fn answer_append(&self, body: Bytes) -> Result<Bytes, PeerError> {
        let request: proto::RaftAppendRequest = decode(body)?;
        let proto::RaftAppendRequest { held_by_all, previous_was_lost, .. } = request;
        let request = wire::append_from_wire(request)?;
        let range = AppendRange::of(&request);
        // The answer may wait for the disk. A sender with an outdated vote must not delay the next election.
        if request.vote >= self.own_vote() {
            self.failover.heard.record();
        }
        let response = if request.entries.is_empty() {
            // A heartbeat skips the checks of the `else` branch: the limit on concurrent appends, and the wait while
            // the store is overloaded. Otherwise heartbeats would fail in a busy group, and the group's leader would
            // step down. openraft answers once the heartbeat's own position is synced, even if later entries are not.
            self.gate.run(self.raft.append_entries(request)).await.map_err(stopped)?
        } else {
            let _permit = self.appends.try_acquire().map_err(|_| PeerError::Busy)?;
            self.wait_while_store_is_overloaded(self.node.options.append_timeout).await?;
            self.gate.run(self.raft.append_entries(request)).await.map_err(stopped)?
        };
        if previous_was_lost && let Err(AppendError::Conflict { log_id, .. }) = &response {
            self.give_up_store(log_id.index);
        }
        if !matches!(response, Err(AppendError::HigherVote(_))) {
            self.failover.heard.record();
            self.log.update_fully_replicated_index(held_by_all);
        }
        let disk = disk_claims::own_report(&*self.node.engine);
        let declines_leadership = self.node.declines_leadership();
        Ok(encode(proto::RaftAppendResponse { disk, declines_leadership, ..append_answer::to_wire(range, response) }))
    }

    /// Reports the store as damaged, so that the host replaces it. [`crate::acknowledged`] gives the reasons.
    fn give_up_store(&self, lost_index: u64) {
        self.node.engine.damage().report(&format!(
            "group {} lacks log entry {lost_index}, which it had acknowledged to its leader: the disk was reset to an \
             earlier state, or has lost synced writes",
            self.group.0
        ));
    }

    /// Delays incoming entries and snapshot parts while the store is too far behind with flushes and compactions. The
    /// delay must come before the append, because an appended entry cannot be rejected any more. Heartbeats and votes
    /// are not delayed, so the leader stays in office. Returns `Busy` after waiting for half of `caller_timeout`.
    async fn wait_while_store_is_overloaded(&self, caller_timeout: Duration) -> Result<(), PeerError> {
        let deadline = Instant::now() + caller_timeout / 2;
        while self.node.engine.pressure() >= 1.0 {
            if Instant::now() >= deadline {
                return Err(PeerError::Busy);
            }
            sleep(PRESSURE_POLL_INTERVAL).await;
        }
        Ok(())
    }

    async fn answer_vote(&self, body: Bytes) -> Result<Bytes, PeerError> {
        let vote = self.own_vote();
        let mut request = wire::vote_request_from_wire(decode(body)?)?;
        if !self.has_leader() {
            // openraft overlooks its endless lease only for a transfer. It still compares votes and logs.
            request.leadership_transfer_from = Some(vote);
        }
        let response = self.gate.run(self.raft.vote(request)).await.map_err(stopped)?;
        Ok(encode(wire::vote_response_to_wire(&response)))
    }

    /// Answers without openraft, which would refuse because of its lease. A pre-vote changes nothing.
    async fn answer_pre_vote(&self, body: Bytes) -> Result<Bytes, PeerError> {
        let vote = self.own_vote();
        let request = wire::vote_request_from_wire(decode(body)?)?;
        let (_, last) = self.log.bounds();
        let would_vote = !self.has_leader() && request.last_log_id >= last && request.vote >= vote;
        let can_vote = self.is_running() && self.node.disk.condition() != crate::DiskCondition::Hung;
        let response = VoteResponse::new(vote, last, would_vote && can_vote);
        if response.vote_granted {
            self.failover.note_granted_pre_vote();
        }
        Ok(encode(wire::vote_response_to_wire(&response)))
    }

    async fn answer_leadership_transfer(&self, body: Bytes) -> Result<Bytes, PeerError> {
        let request = wire::leadership_transfer_request_from_wire(decode(body)?)?;
        self.failover.waive_lease(*request.from_leader());
        let response = self.gate.run(self.raft.handle_transfer_leader(request)).await.map_err(stopped)?;
        Ok(encode(wire::transfer_response_to_wire(&response)))
    }

    async fn answer_snapshot_part(&self, call: PeerCall) -> Result<Bytes, PeerError> {
        use proto::raft_snapshot_response::Outcome;
        let part: proto::RaftSnapshotPart = decode(call.body)?;
        let vote = wire::vote_from_wire(part.vote)?;
        let transfer = Transfer { group: call.group, to: call.to, from: call.from, number: part.transfer };
        let end = part.end.map(snapshot_trailer_from_wire).transpose()?;
        let proto::RaftSnapshotPart { sequence, pairs, checksum, expected_bytes, .. } = part;
        let part = ReceivedSnapshotPart { sequence, pairs, checksum, expected_bytes, end };
        let idle_limit = self.node.options.snapshot_part_timeout;
        if part.sequence == 0 {
            self.wait_for_free_snapshot_slot(transfer, idle_limit).await;
        }
        self.wait_while_store_is_overloaded(idle_limit).await?;
        // Check for a shutdown only now, because one may have begun during the waits above. A replica that is shut down
        // cannot finish a snapshot transfer, and the unfinished transfer would block other snapshots for `idle_limit`.
        if self.gate.is_closed() {
            return Err(stopped("it was shut down"));
        }
        if let Some(higher) = self.own_vote_if_higher(&vote) {
            return Ok(snapshot_response(Outcome::Finished(wire::vote_to_wire(&higher))));
        }
        let taken = blocking::run(|| self.node.incoming.lock().take(&self.node.engine, transfer, part, idle_limit));
        match taken {
            SnapshotPartOutcome::Continue => Ok(snapshot_response(Outcome::Continue(proto::RaftSnapshotContinue {}))),
            SnapshotPartOutcome::Unsuitable(reason) => Err(PeerError::Refused(reason.into())),
            SnapshotPartOutcome::Busy => Err(PeerError::Busy),
            SnapshotPartOutcome::Crowded => {
                let pause = MAX_SNAPSHOT_TURN_WAIT.min(idle_limit / 4);
                Self::refuse_snapshot("other snapshots need the disk's space first", pause).await
            }
            SnapshotPartOutcome::NoSpace { lacking_bytes } => {
                tracing::warn!(
                    group = call.group.0,
                    lacking_bytes,
                    "a snapshot does not fit beside the disk's reserve"
                );
                Self::refuse_snapshot("the disk has no space for the snapshot", idle_limit / 4).await
            }
            SnapshotPartOutcome::Dropped(error) => {
                tracing::warn!(group = call.group.0, %error, "dropped a snapshot that could not be staged");
                Self::refuse_snapshot("the snapshot could not be staged", idle_limit / 4).await
            }
            SnapshotPartOutcome::Failed(error) => {
                self.node.queue.fail(error.clone()).await;
                Err(stopped(error))
            }
            SnapshotPartOutcome::Restart(reason) => {
                tracing::warn!(group = call.group.0, from = call.from.0, reason, "aborted an incoming snapshot");
                Ok(snapshot_response(Outcome::Restart(proto::RaftSnapshotRestart { reason: reason.into() })))
            }
            SnapshotPartOutcome::Complete(meta, snapshot) => {
                let installed = self.gate.run(self.raft.install_full_snapshot(vote, Snapshot { meta, snapshot })).await;
                let vote = installed.map_err(stopped)?.vote;
                Ok(snapshot_response(Outcome::Finished(wire::vote_to_wire(&vote))))
            }
        }
    }

    /// Refuses a snapshot after `pause`, because its sender tries again at once.
    async fn refuse_snapshot(reason: &str, pause: Duration) -> Result<Bytes, PeerError> {
        sleep(pause).await;
        Err(PeerError::Refused(reason.into()))
    }

    /// Delays the first part of a new snapshot transfer, for a limited time, while this node is busy receiving other
    /// snapshots. The new transfer can then begin as soon as another one ends. Otherwise its sender would have to keep
    /// resending the first part.
    async fn wait_for_free_snapshot_slot(&self, transfer: Transfer, idle_limit: Duration) {
        let deadline = Instant::now() + MAX_SNAPSHOT_TURN_WAIT.min(idle_limit / 4);
        // The lock is held while a part is written, and this thread must not wait for that.
        let is_busy = || {
            let incoming = self.node.incoming.try_lock();
            incoming.is_none_or(|incoming| incoming.lacks_capacity_for_transfer(transfer, Instant::now(), idle_limit))
        };
        while is_busy() && Instant::now() < deadline {
            sleep(SNAPSHOT_TURN_POLL_INTERVAL).await;
        }
    }

    /// Returns this replica's Raft vote if it is higher than `vote`, the vote of the snapshot's sender. In that case,
    /// openraft would reject the snapshot.
    fn own_vote_if_higher(&self, vote: &Vote) -> Option<Vote> {
        Some(self.own_vote()).filter(|own| own > vote)
    }

    /// True if this replica leads with a quorum, or follows a leader whose lease has not ended.
    fn has_leader(&self) -> bool {
        self.leading.borrow().is_some() || self.failover.is_leased()
    }

    fn is_running(&self) -> bool {
        self.raft.metrics().borrow_watched().running_state.is_ok()
    }

    fn own_vote(&self) -> Vote {
        self.raft.server_metrics().borrow_watched().vote
    }
}

fn snapshot_response(outcome: proto::raft_snapshot_response::Outcome) -> Bytes {
    encode(proto::RaftSnapshotResponse { outcome: Some(outcome) })
}

fn snapshot_trailer_from_wire(end: proto::RaftSnapshotEnd) -> Result<SnapshotTrailer, WireError> {
    let membership = end.membership.ok_or(WireError::Missing("end.membership"))?;
    let meta = SnapshotMeta {
        last_log_id: end.last.map(wire::log_id_from_wire).transpose()?,
        last_membership: wire::stored_membership_from_wire(membership)?,
    };
    Ok(SnapshotTrailer { meta, hash: end.hash, total_bytes: end.total_bytes })
}
