//! This crate's type configuration for openraft.

use std::fmt;
use std::sync::Arc;

use bytes::Bytes;
use conclave_types::ReplicaId;
use openraft::OptionalSend;
use openraft::impls::{InlineBatch, leader_id_adv};
use openraft::raft::responder::Responder;
use openraft::vote::RaftLeaderId;
use parking_lot::Mutex;
use tokio::sync::{Notify, oneshot};

use crate::snapshot::SnapshotState;
use crate::{LeaderTerm, PeerAddress, Reply};

/// The openraft type configuration of a group.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Raft;

impl openraft::RaftTypeConfig for Raft {
    type D = Payload;
    type R = Response;
    type NodeId = u64;
    type Node = PeerAddress;
    type Term = u64;
    // This is openraft's default leader id type, which openraft's own fuzz tests cover.
    type LeaderId = leader_id_adv::LeaderId<u64, u64>;
    type Vote = openraft::Vote<Self::LeaderId>;
    type Membership = Membership;
    type MembershipEdit = openraft::ChangeMembers<u64, PeerAddress>;
    type Payload = EntryPayload;
    type Entry = openraft::Entry<<Self::LeaderId as RaftLeaderId>::Committed, Self::Payload>;
    type AsyncRuntime = openraft::impls::TokioRuntime;
    type Responder<T>
        = Answer<T>
    where
        T: OptionalSend + 'static;
    type Batch<T>
        = InlineBatch<T>
    where
        T: OptionalSend + 'static;
    type ErrorSource = openraft::impls::BoxedErrorSource;
}

/// Sends a proposal's outcome to the proposer, if it is still waiting.
pub struct Answer<T>(pub(crate) oneshot::Sender<T>);

impl<T: OptionalSend + 'static> Responder<Raft, T> for Answer<T> {
    fn on_complete(self, outcome: T) {
        // Sending fails only if the proposer has stopped waiting. The failure can be ignored, because that proposer has
        // already been told that the outcome is unknown.
        let _ = self.0.send(outcome);
    }
}

pub type LeaderId = openraft::type_config::alias::LeaderIdOf<Raft>;
pub(crate) type LogId = openraft::type_config::alias::LogIdOf<Raft>;
pub(crate) type Vote = openraft::type_config::alias::VoteOf<Raft>;
pub(crate) type Entry = openraft::type_config::alias::EntryOf<Raft>;
pub(crate) type EntryPayload = openraft::EntryPayload<Payload, Membership>;
pub(crate) type Membership = openraft::Membership<u64, PeerAddress>;
pub(crate) type StoredMembership = openraft::type_config::alias::StoredMembershipOf<Raft>;
pub(crate) type Snapshot = openraft::type_config::alias::SnapshotOf<Raft, SnapshotState>;
pub(crate) type SnapshotMeta = openraft::type_config::alias::SnapshotMetaOf<Raft>;

/// The opaque payload of a log entry. Only the state machine interprets it.
#[derive(Clone)]
pub struct Payload {
    pub(crate) bytes: Bytes,
    /// Notifies the task that proposed the payload on this node, once the payload is appended to the log.
    appended: Option<Arc<Notify>>,
}

impl Payload {
    /// Creates a payload, and a `Notify` that fires once this replica has appended the payload to its log.
    pub(crate) fn awaited(bytes: Bytes) -> (Payload, Arc<Notify>) {
        let appended = Arc::new(Notify::new());
        (Payload { bytes, appended: Some(appended.clone()) }, appended)
    }

    /// Notifies the proposer, if any, that the payload is in the log.
    pub(crate) fn notify_proposer_of_append(&self) {
        if let Some(appended) = &self.appended {
            appended.notify_one();
        }
    }
}

impl From<Bytes> for Payload {
    fn from(bytes: Bytes) -> Self {
        Payload { bytes, appended: None }
    }
}

impl PartialEq for Payload {
    fn eq(&self, other: &Self) -> bool {
        self.bytes == other.bytes
    }
}

impl Eq for Payload {}

impl fmt::Debug for Payload {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} bytes", self.bytes.len())
    }
}

impl fmt::Display for Payload {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Debug::fmt(self, f)
    }
}

/// The state machine's reply to the proposer, or `None` for an entry without a payload. The mutex is never contended.
/// It exists only because openraft requires `Sync` and a reply is only `Send`.
pub struct Response(Mutex<Option<Reply>>);

impl Response {
    pub(crate) fn new(reply: Option<Reply>) -> Self {
        Response(Mutex::new(reply))
    }

    pub(crate) fn into_reply(self) -> Option<Reply> {
        self.0.into_inner()
    }
}

impl fmt::Debug for Response {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Response")
    }
}

impl From<LeaderId> for LeaderTerm {
    fn from(id: LeaderId) -> Self {
        LeaderTerm { term: id.term, leader: ReplicaId(id.node_id) }
    }
}

impl From<LeaderTerm> for LeaderId {
    fn from(leadership: LeaderTerm) -> Self {
        LeaderId { term: leadership.term, node_id: leadership.leader.0 }
    }
}
