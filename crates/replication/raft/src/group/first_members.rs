//! Rescues a new group whose first candidate was lost after it had collected votes, and before it sent any entry.
//!
//! Its voters do not know the members, so none can campaign. openraft refuses to initialize a replica that has voted.

use std::collections::BTreeMap;

use conclave_types::ReplicaId;
use openraft::RaftState;
use openraft::raft::AppendEntriesRequest;

use super::{Group, InitializeGroupError};
use crate::PeerAddress;
use crate::types::{Entry, EntryPayload, LeaderId, LogId, Membership, Raft, Vote};

/// An id below that of every replica.
const NO_REPLICA: u64 = 0;

impl Group {
    /// Like [`Self::initialize`], for a replica that has voted and still has an empty log. This deposes a leader that
    /// has yet to reach the replica, so the caller should first give that leader time.
    pub async fn initialize_after_vote(
        &self,
        members: BTreeMap<ReplicaId, PeerAddress>,
    ) -> Result<(), InitializeGroupError> {
        self.check_has_no_members().await?;
        // This vote fences every leader so far, so the second check stays true. A later leader fences the last append.
        let fence = Vote::new_committed(self.0.metrics().current_term + 1, NO_REPLICA);
        self.append_at_start(fence, Vec::new()).await?;
        self.check_has_no_members().await?;
        let members: BTreeMap<u64, _> = members.into_iter().map(|(replica, address)| (replica.0, address)).collect();
        // The same entry as `initialize` writes.
        let log_id = LogId::new(LeaderId { term: 0, node_id: self.0.id.0 }, 0);
        let first = Entry { log_id, payload: EntryPayload::Membership(Membership::from(members)) };
        self.append_at_start(fence, vec![first]).await
    }

    async fn check_has_no_members(&self) -> Result<(), InitializeGroupError> {
        let is_empty = |state: &RaftState<Raft>| state.membership_state.effective().log_id().is_none();
        self.0.check_raft_state(is_empty).await.then_some(()).ok_or(InitializeGroupError::AlreadyInitialized)
    }

    async fn append_at_start(&self, vote: Vote, entries: Vec<Entry>) -> Result<(), InitializeGroupError> {
        let request = AppendEntriesRequest { vote, prev_log_id: None, entries, leader_commit: None };
        match self.0.gate.run(self.0.raft.append_entries(request)).await {
            Ok(Ok(_)) => Ok(()),
            Ok(Err(_)) => Err(InitializeGroupError::AlreadyInitialized),
            Err(_) => Err(InitializeGroupError::Stopped),
        }
    }
}
