//! Times a small durable write, on this node or on a peer. An idle disk would otherwise pass for a healthy one.

use std::collections::BTreeMap;
use std::time::Duration;

use conclave_proto::internal::v1::RaftDiskProbeResponse;
use conclave_storage::{Family, WriteBatch};
use conclave_types::{GroupId, NodeUuid, ReplicaId};
use prost::Message;
use tokio::time::{Instant, timeout};

use super::DiskCondition;
use crate::log_writer::{LogQueue, LogWriterStopped};
use crate::node::Shared;
use crate::wire::kind;
use crate::{Lane, PeerAddress, PeerCall, PeerError};

/// A key that is only ever deleted. A sync without a write would not reach the disk.
const KEY: &[u8] = b"disk probe";
/// Gives the probes a queue of their own on the data lane. On the control lane they would count as round trips.
const QUEUE: GroupId = GroupId(u16::MAX);

pub(super) async fn write(queue: LogQueue) -> Result<Duration, LogWriterStopped> {
    let began = Instant::now();
    let mut batch = WriteBatch::new();
    batch.delete(Family::Node, KEY);
    queue.write_durably(batch, None).await?;
    Ok(began.elapsed())
}

pub(crate) async fn answer(node: &Shared) -> Result<RaftDiskProbeResponse, PeerError> {
    // Probes must not fill the queue of a disk that hangs.
    if node.is_stopping() || node.disk.condition() == DiskCondition::Hung {
        return Err(PeerError::Busy);
    }
    let took = write(node.queue.clone()).await.map_err(|stopped| PeerError::Refused(stopped.to_string()))?;
    Ok(RaftDiskProbeResponse { duration_us: took.as_micros().try_into().unwrap_or(u64::MAX) })
}

/// The end of one probe of a peer. Without a duration, the peer is down, hangs too, or is too old to know probes.
pub(super) struct Answer {
    peer: PeerAddress,
    took: Option<Duration>,
}

/// The latest probes of each peer. A peer has at most one unanswered probe.
#[derive(Default)]
pub(super) struct PeerDisks(BTreeMap<(Option<NodeUuid>, String), PeerDisk>);

#[derive(Default)]
struct PeerDisk {
    took: Option<Duration>,
    /// Time at which the unanswered probe would have been answered by a disk that takes no time.
    expected: Option<Instant>,
}

impl PeerDisks {
    /// Starts a probe, unless one is unanswered. The future does not hold the node.
    pub(super) fn ask(&mut self, node: &Shared, peer: &PeerAddress) -> Option<impl Future<Output = Answer> + use<>> {
        let known = self.0.entry((peer.node, peer.address.clone())).or_default();
        if known.expected.is_some() {
            return None;
        }
        known.expected = Some(Instant::now() + node.transport.round_trip(peer));
        let deadline = node.timing([peer]).call_timeout();
        let nobody = ReplicaId(0);
        let call =
            PeerCall { group: QUEUE, to: nobody, from: nobody, kind: kind::DISK_PROBE, body: Default::default() };
        let answer = timeout(deadline, node.transport.call(peer.clone(), Lane::Data, call, deadline));
        let peer = peer.clone();
        Some(async move {
            let answer = answer.await.ok().and_then(|answer| RaftDiskProbeResponse::decode(answer.ok()?).ok());
            Answer { peer, took: answer.map(|answer| Duration::from_micros(answer.duration_us)) }
        })
    }

    pub(super) fn record(&mut self, Answer { peer, took }: Answer) {
        self.0.insert((peer.node, peer.address), PeerDisk { took, expected: None });
    }

    /// Returns the time that the peer's disk needs for a write, if the peer has answered its last probe. An outdated
    /// answer can mislead only one check, which then starts the next probe.
    pub(super) fn delay(&self, peer: &PeerAddress) -> Option<Duration> {
        let known = self.0.get(&(peer.node, peer.address.clone()))?;
        Some(known.took?.max(known.expected.map_or(Duration::ZERO, |at| at.elapsed())))
    }
}
