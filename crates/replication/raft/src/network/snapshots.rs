//! Sends a snapshot to a peer, with several parts in flight.

use std::sync::Arc;

use conclave_proto::internal::v1::{self as proto, raft_snapshot_response::Outcome};
use conclave_storage::{EngineView, Family};
use futures::StreamExt;
use futures::stream::{self, BoxStream};
use openraft::RPCTypes;
use openraft::errors::{NetworkError, StreamingError};

use super::Peer;
use crate::limits::SNAPSHOT_PARTS_IN_FLIGHT;
use crate::ownership::store::snapshot_ranges;
use crate::snapshot::outgoing::{Part, Parts};
use crate::stored_log::index_after;
use crate::types::{Raft, SnapshotMeta, Vote};
use crate::wire::{self, kind};
use crate::{Lane, blocking};

type Sent<T> = Result<T, StreamingError<Raft>>;

struct Transfer<'a> {
    peer: &'a Peer,
    vote: Vote,
    meta: &'a SnapshotMeta,
    number: u64,
    expected_bytes: u64,
}

impl Peer {
    /// Sends a whole snapshot; returns the vote of the peer that installed or refused it.
    pub(super) async fn send_snapshot(&self, vote: Vote, meta: SnapshotMeta, view: Arc<dyn EngineView>) -> Sent<Vote> {
        self.log.catching_up.begin_snapshot(self.to, index_after(meta.last_log_id));
        let _slot = self.node.snapshot_sends.acquire().await.map_err(|_| failed("the node is stopping"))?;
        let ranges = snapshot_ranges(&*view, self.log.group).map_err(failed)?;
        let expected_bytes = self.node.engine.estimate_bytes(Family::State, &ranges).iter().sum();
        let number = self.node.next_snapshot_transfer_id();
        let transfer = Transfer { peer: self, vote, meta: &meta, number, expected_bytes };
        let followed = transfer.send_all(Parts::new(view, ranges)).await?;
        if followed == vote {
            self.acknowledged.record(vote, self.to, meta.last_log_id);
            self.record_progress(meta.last_log_id);
        }
        Ok(followed)
    }
}

impl Transfer<'_> {
    async fn send_all(&self, mut parts: Parts) -> Sent<Vote> {
        // The first part travels alone, and counts against the rate limit only once the peer has accepted it. A peer
        // that is receiving other snapshots may reject it, and repeated attempts would use up the rate limit.
        let first =
            blocking::run(|| parts.next_part()).map_err(failed)?.ok_or_else(|| failed("the snapshot is empty"))?;
        let bytes = first.pairs.len();
        let mut finished = self.send(first).await?;
        self.peer.node.snapshot_pace.take(bytes).await;
        let mut answers = self.send_paced(parts);
        loop {
            if let Some(followed) = finished {
                return Ok(followed);
            }
            finished = answers.next().await.ok_or_else(|| failed("the peer never finished"))??;
        }
    }

    fn send_paced(&self, mut parts: Parts) -> BoxStream<'_, Sent<Option<Vote>>> {
        let node = &self.peer.node;
        let parts = std::iter::from_fn(move || blocking::run(|| parts.next_part()).transpose());
        let paced = stream::iter(parts).then(move |part| async move {
            node.snapshot_pace.take(part.as_ref().map_or(0, |part| part.pairs.len())).await;
            part
        });
        let in_flight = if node.transport.keeps_order() { SNAPSHOT_PARTS_IN_FLIGHT } else { 1 };
        paced.map(move |part| async move { self.send(part.map_err(failed)?).await }).buffered(in_flight).boxed()
    }

    /// Returns the peer's vote if the transfer has ended.
    async fn send(&self, part: Part) -> Sent<Option<Vote>> {
        let options = &self.peer.node.options;
        // The peer installs the whole snapshot before it answers the last part.
        let deadline = if part.end.is_some() { options.snapshot_timeout } else { options.snapshot_part_timeout };
        let answer = self.peer.call(Lane::Snapshot, kind::SNAPSHOT_PART, self.part_to_wire(part), deadline).await;
        let answer: proto::RaftSnapshotResponse =
            answer.map_err(|error| self.peer.to_openraft_rpc_error(RPCTypes::InstallSnapshot, error))?;
        match answer.outcome {
            Some(Outcome::Continue(_)) => Ok(None),
            Some(Outcome::Finished(followed)) => wire::vote_from_wire(Some(followed)).map(Some).map_err(failed),
            Some(Outcome::Restart(restart)) => Err(failed(restart.reason)),
            None => Err(failed("the answer is empty")),
        }
    }

    fn part_to_wire(&self, part: Part) -> proto::RaftSnapshotPart {
        proto::RaftSnapshotPart {
            vote: Some(wire::vote_to_wire(&self.vote)),
            transfer: self.number,
            sequence: part.sequence,
            pairs: part.pairs,
            checksum: part.checksum,
            expected_bytes: if part.sequence == 0 { self.expected_bytes } else { 0 },
            end: part.end.map(|(hash, total_bytes)| proto::RaftSnapshotEnd {
                last: self.meta.last_log_id.as_ref().map(wire::log_id_to_wire),
                membership: Some(wire::stored_membership_to_wire(&self.meta.last_membership)),
                hash,
                total_bytes,
            }),
        }
    }
}

fn failed(reason: impl ToString) -> StreamingError<Raft> {
    StreamingError::Network(NetworkError::from_string(reason))
}
