//! Implements openraft's network traits on top of [`PeerTransport`](crate::PeerTransport).
//!
//! Every call has its own deadline, because openraft does not cancel hung calls. For each follower, the leader has at
//! most one non-empty append in flight. Entries that are proposed in the meantime go into the next append. Commit index
//! updates are delayed and batched ([`commit_notice`]).

mod snapshots;

use std::fmt;
use std::future::Future;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use bytes::Bytes;
use conclave_faults::{Bug, planted};
use conclave_proto::internal::v1 as proto;
use conclave_types::ReplicaId;
use futures::Stream;
use futures::future::BoxFuture;
use futures::stream::BoxStream;
use openraft::OptionalSend;
use openraft::RPCTypes;
use openraft::errors::{NetworkError, RPCError, ReplicationClosed, StreamingError, Timeout, Unreachable};
use openraft::network::{Backoff, RPCOption, RaftNetworkFactory, RaftNetworkV2, stream_append_sequential};
use openraft::raft::{
    AppendEntriesRequest, AppendResult, SnapshotResponse, TransferLeaderRequest, TransferLeaderResponse, VoteRequest,
    VoteResponse,
};
use prost::Message;

use crate::acknowledged::{Acknowledged, LostEntry, SentAppend};
use crate::append_answer::{self, AppendRange};
use crate::group::OpenraftCallGate;
use crate::group_log::GroupLog;
use crate::node::Shared;
use crate::snapshot::SnapshotState;
use crate::stored_log::index_after;
use crate::types::{LogId, Raft, Snapshot, Vote};
use crate::wire::{self, WireError, kind};
use crate::{Lane, PeerAddress, PeerCall, PeerError, commit_notice};

/// First and longest pause before a leader calls an unreachable replica again; the pause doubles after each attempt.
/// The first pause is short because a new learner is unreachable only briefly, until its host has opened the replica.
const FIRST_RETRY_PAUSE: Duration = Duration::from_millis(5);
const MAX_RETRY_PAUSE: Duration = Duration::from_millis(200);

/// Factory for the clients through which one replica calls its peers.
pub(crate) struct Peers {
    pub(crate) node: Arc<Shared>,
    pub(crate) log: Arc<GroupLog>,
    pub(crate) gate: Arc<OpenraftCallGate>,
    pub(crate) acknowledged: Arc<Acknowledged>,
    /// Set while this replica leads without a quorum, and must let its followers elect another leader.
    pub(crate) is_mute: Arc<AtomicBool>,
    pub(crate) replica: ReplicaId,
}

/// Client through which one replica calls another replica of its group.
pub(crate) struct Peer {
    node: Arc<Shared>,
    log: Arc<GroupLog>,
    gate: Arc<OpenraftCallGate>,
    acknowledged: Arc<Acknowledged>,
    is_mute: Arc<AtomicBool>,
    from: ReplicaId,
    to: ReplicaId,
    address: PeerAddress,
    appends: Appends,
}

/// Selects whether a network client sends log entries to its peer, or only heartbeats.
#[derive(Clone, Copy)]
enum Appends {
    Entries,
    Heartbeats,
}

impl Peers {
    fn peer(&self, target: u64, address: &PeerAddress, appends: Appends) -> Peer {
        Peer {
            node: self.node.clone(),
            log: self.log.clone(),
            gate: self.gate.clone(),
            acknowledged: self.acknowledged.clone(),
            is_mute: self.is_mute.clone(),
            from: self.replica,
            to: ReplicaId(target),
            address: address.clone(),
            appends,
        }
    }
}

impl RaftNetworkFactory<Raft> for Peers {
    type Network = Peer;

    async fn new_client(&mut self, target: u64, address: &PeerAddress) -> Peer {
        self.peer(target, address, Appends::Entries)
    }

    async fn new_heartbeat_client(&mut self, target: u64, address: &PeerAddress) -> Peer {
        self.peer(target, address, Appends::Heartbeats)
    }
}

/// Error of a peer call, before conversion to openraft's error types.
#[derive(Debug)]
enum CallError {
    Peer(PeerError),
    Answer(WireError),
    LostEntry { index: u64 },
}

impl fmt::Display for CallError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            CallError::Peer(error) => error.fmt(f),
            CallError::Answer(error) => write!(f, "the answer is malformed: {error}"),
            CallError::LostEntry { index } => write!(f, "the peer has lost the acknowledged log entry {index}"),
        }
    }
}

impl From<WireError> for CallError {
    fn from(error: WireError) -> Self {
        CallError::Answer(error)
    }
}

impl Peer {
    async fn call<A: Message + Default>(
        &self,
        lane: Lane,
        kind: u32,
        body: impl Message,
        deadline: Duration,
    ) -> Result<A, CallError> {
        // A node with a damaged store must not request votes or replicate its log.
        if self.node.is_damaged() {
            return Err(CallError::Peer(PeerError::Refused("the store of this node is damaged".into())));
        }
        if matches!(kind, kind::APPEND | kind::SNAPSHOT_PART) && self.is_mute.load(Ordering::Relaxed) {
            return Err(CallError::Peer(PeerError::Refused("this leader has lost its quorum".into())));
        }
        let body = Bytes::from(body.encode_to_vec());
        let call = PeerCall { group: self.log.group, to: self.to, from: self.from, kind, body };
        let answer = self.node.transport.call(self.address.clone(), lane, call, deadline);
        // The transport should enforce the deadline. This timeout is a safeguard in case it does not.
        let answer = match tokio::time::timeout(deadline, answer).await {
            Ok(answer) => answer.map_err(CallError::Peer)?,
            Err(_) => return Err(CallError::Peer(PeerError::Timeout(deadline))),
        };
        // Discard the answer to a heartbeat during shutdown. openraft would log an error if it got the answer after its
        // core task has stopped.
        if matches!(self.appends, Appends::Heartbeats) && self.gate.is_closed() {
            return Err(CallError::Peer(PeerError::Refused("this replica is shutting down".into())));
        }
        self.log.catching_up.record_answer(self.to);
        Ok(A::decode(answer).map_err(WireError::from)?)
    }

    fn call_timeout(&self) -> Duration {
        self.node.timing([&self.address]).call_timeout()
    }

    fn is_learner_without_space(&self) -> bool {
        self.log.disk_reports.is_below_reserve(self.to)
            && self.node.replica(self.log.group).is_some_and(|leader| leader.is_learner_without_space(self.to))
    }

    /// Notes that the peer holds the log up to `last`.
    fn record_progress(&self, last: Option<LogId>) {
        self.log.catching_up.record_progress(self.to, index_after(last), index_after(self.log.bounds().1));
    }

    /// Turns an answer that shows the loss of acknowledged entries into an error. openraft must not get that answer:
    /// it assumes that logs never shrink, and would count the follower toward the quorum of reads.
    fn check_for_lost_entries(
        &self,
        sent: SentAppend,
        answer: AppendResult<Raft>,
    ) -> Result<AppendResult<Raft>, CallError> {
        let Err(LostEntry { index, is_new }) = self.acknowledged.check_answer(sent, &answer) else { return Ok(answer) };
        if is_new {
            tracing::error!(
                group = self.log.group.0,
                replica = self.to.0,
                host = self.address.address,
                index,
                "a follower has lost log entries that it acknowledged, as after a reset of its disk: its host is told \
                 to stop and rebuild its store"
            );
        }
        Err(CallError::LostEntry { index })
    }

    fn to_openraft_rpc_error(&self, action: RPCTypes, error: CallError) -> RPCError<Raft> {
        match error {
            CallError::Peer(PeerError::Timeout(timeout)) => {
                RPCError::Timeout(Timeout { action, id: self.from.0, target: self.to.0, timeout })
            }
            // The peer is down, is starting, or rejects this node. Report it as `Unreachable`, which makes openraft
            // wait before it retries.
            CallError::Peer(PeerError::Unreachable(_) | PeerError::Refused(_))
            | CallError::Answer(_)
            | CallError::LostEntry { .. } => RPCError::Unreachable(Unreachable::from_string(error)),
            CallError::Peer(PeerError::Busy) => RPCError::Network(NetworkError::from_string(error)),
        }
    }
}

impl RaftNetworkV2<Raft> for Peer {
    type SnapshotData = SnapshotState;

    async fn append_entries(
        &mut self,
        request: AppendEntriesRequest<Raft>,
        _option: RPCOption,
    ) -> Result<AppendResult<Raft>, RPCError<Raft>> {
        let lane = match self.appends {
            Appends::Heartbeats => Lane::Control,
            Appends::Entries => Lane::Data,
        };
        if !request.entries.is_empty() && self.is_learner_without_space() {
            // Heartbeats go on, and their answers tell when the disk has space again.
            self.log.catching_up.forget(self.to);
            return Err(RPCError::Unreachable(Unreachable::from_string("the learner's disk is below its reserve")));
        }
        let range = AppendRange::of(&request);
        let sent = self.acknowledged.before_append(request.vote, self.to, request.prev_log_id);
        let request = wire::append_request_to_wire(request, self.log.held_by_all(), sent);
        let answer = self.call::<proto::RaftAppendResponse>(lane, kind::APPEND, request, self.call_timeout()).await;
        let answer = answer.inspect(|answer| self.log.disk_reports.record(self.to, answer.disk));
        let answer = answer.inspect(|answer| self.log.declining.record(self.to, answer));
        let answer =
            answer.and_then(|answer| self.check_for_lost_entries(sent, append_answer::from_wire(range, answer)?));
        if let (Ok(Ok(last)), Appends::Entries) = (&answer, self.appends) {
            self.record_progress(*last);
        }
        match (answer, self.appends) {
            (Err(_), Appends::Entries) if planted(Bug::AcknowledgeBeforeQuorum) => Ok(Ok(range.last)),
            (answer, _) => answer.map_err(|error| self.to_openraft_rpc_error(RPCTypes::AppendEntries, error)),
        }
    }

    fn stream_append<'s, S>(
        &'s mut self,
        requests: S,
        option: RPCOption,
    ) -> BoxFuture<'s, Result<BoxStream<'s, Result<AppendResult<Raft>, RPCError<Raft>>>, RPCError<Raft>>>
    where
        S: Stream<Item = AppendEntriesRequest<Raft>> + OptionalSend + Unpin + 'static,
    {
        let delay = self.node.options.commit_notification_delay_for_group(self.log.group);
        let requests = commit_notice::delayed(requests, delay, self.log.commit_hurry.clone());
        stream_append_sequential(self, requests, option)
    }

    async fn vote(
        &mut self,
        request: VoteRequest<Raft>,
        _option: RPCOption,
    ) -> Result<VoteResponse<Raft>, RPCError<Raft>> {
        self.send_vote_request(kind::VOTE, request).await
    }

    /// Sends a pre-vote request. An unreachable peer yields an error and never counts as a granted vote. If unreachable
    /// peers counted as granted votes, an isolated replica would start futile elections forever.
    async fn pre_vote(
        &mut self,
        request: VoteRequest<Raft>,
        _option: RPCOption,
    ) -> Result<VoteResponse<Raft>, RPCError<Raft>> {
        self.send_vote_request(kind::PRE_VOTE, request).await
    }

    async fn full_snapshot(
        &mut self,
        vote: Vote,
        snapshot: Snapshot,
        cancel: impl Future<Output = ReplicationClosed> + OptionalSend + 'static,
        _option: RPCOption,
    ) -> Result<SnapshotResponse<Raft>, StreamingError<Raft>> {
        let SnapshotState::Pinned { view, .. } = snapshot.snapshot else {
            let reason = "only this node's own state can be sent";
            return Err(StreamingError::Network(NetworkError::from_string(reason)));
        };
        tokio::select! {
            closed = cancel => Err(StreamingError::Closed(closed)),
            sent = self.send_snapshot(vote, snapshot.meta, view) => sent.map(SnapshotResponse::new),
        }
    }

    fn backoff(&self) -> Option<Backoff> {
        let doubled = |pause: &Duration| Some((*pause * 2).min(MAX_RETRY_PAUSE));
        Some(Backoff::new(std::iter::successors(Some(FIRST_RETRY_PAUSE), doubled)))
    }

    async fn transfer_leader(
        &mut self,
        request: TransferLeaderRequest<Raft>,
        _option: RPCOption,
    ) -> Result<TransferLeaderResponse<Raft>, RPCError<Raft>> {
        let body = wire::leadership_transfer_request_to_wire(&request);
        let answer = self.call(Lane::Control, kind::TRANSFER, body, self.call_timeout()).await;
        let answer = answer.and_then(|answer| Ok(wire::transfer_response_from_wire(&request, answer)?));
        answer.map_err(|error| self.to_openraft_rpc_error(RPCTypes::TransferLeader, error))
    }
}

impl Peer {
    async fn send_vote_request(
        &self,
        kind: u32,
        request: VoteRequest<Raft>,
    ) -> Result<VoteResponse<Raft>, RPCError<Raft>> {
        let body = wire::vote_request_to_wire(&request);
        let answer = self.call(Lane::Control, kind, body, self.call_timeout()).await;
        let answer = answer.and_then(|answer| Ok(wire::vote_response_from_wire(answer)?));
        answer.map_err(|error| self.to_openraft_rpc_error(RPCTypes::Vote, error))
    }
}

/// Numbers a node's snapshot transfers, so that a receiver can distinguish them.
#[derive(Debug, Default)]
pub(crate) struct SnapshotTransferIdGenerator(AtomicU64);

impl SnapshotTransferIdGenerator {
    pub(crate) fn next(&self) -> u64 {
        self.0.fetch_add(1, Ordering::Relaxed)
    }
}
