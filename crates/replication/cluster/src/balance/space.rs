//! Describes the hosts' disks to the planner, and remembers what their reports do not show.

use std::collections::BTreeMap;
use std::time::Duration;

use conclave_placement::Disk;
use conclave_proto::internal::v1::GetHostStatusResponse;
use conclave_types::{GroupId, NodeUuid, ReplicaId};
use tokio::time::Instant;

use super::health::Health;
use crate::table::Replica;

/// Time for which a host gets no replicas after one has not fitted. It doubles with each further failure, because every
/// attempt may copy data in vain.
const FIRST_BACKOFF: Duration = Duration::from_secs(30);
const MAX_BACKOFF: Duration = Duration::from_secs(10 * 60);
/// Time in which a host frees the space of a replica that has left. It would otherwise lose another one meanwhile.
const ERASED_WITHIN: Duration = Duration::from_secs(60);

/// The disks of the hosts that report one. A host of release 0.4.0 does not.
pub(super) type Disks = BTreeMap<NodeUuid, Disk>;

pub(super) fn disks(health: &Health<'_>) -> Disks {
    let table = health.table;
    let measured = |(node, report): (&NodeUuid, &GetHostStatusResponse)| {
        let disk = report.disk.filter(|disk| disk.total_bytes > 0)?;
        let disk = Disk {
            size_bytes: disk.total_bytes,
            spare_bytes: signed(disk.free_bytes) - signed(disk.reserve_bytes),
            outgoing_bytes: health.erasing_bytes.get(node).copied().unwrap_or(0),
            has_refused: health.turned_back.contains_key(node),
            ..Disk::default()
        };
        Some((*node, disk))
    };
    let mut disks: Disks = health.reports.iter().filter_map(measured).collect();
    for group in table.groups() {
        let (bytes, leader) = (health.bytes(group), health.leader(group));
        let target = table.moves.running.get(&group).and_then(|running| running.to);
        for (replica, _) in table.members(group) {
            let Some(disk) = disks.get_mut(&replica.node) else { continue };
            let is_target = target == Some(replica.node);
            match is_target || leader.is_some_and(|(_, leader)| !leader.voters.contains(&replica.replica.0)) {
                true => disk.receive(bytes),
                false => disk.held_bytes += bytes,
            }
            // A move that does not fit turns back. Any other replica that does not fit makes its disk count as full.
            if let Some(lacking) = health.lacking_bytes(replica).filter(|_| !is_target) {
                disk.spare_bytes = disk.spare_bytes.min(-signed(lacking));
            }
        }
        if let Some(disk) = table.leaving_replica(group).and_then(|leaving| disks.get_mut(&leaving.node)) {
            disk.outgoing_bytes += bytes;
        }
    }
    disks
}

fn signed(bytes: u64) -> i64 {
    bytes.try_into().unwrap_or(i64::MAX)
}

/// Returns the target of the group's move and the space that it lacks, if the new replica does not fit.
pub(super) fn unfit_target(health: &Health<'_>, group: GroupId) -> Option<(NodeUuid, u64)> {
    let target = health.table.moves.running.get(&group)?.to?;
    let (replica, _) = health.table.members(group).find(|(replica, _)| replica.node == target)?;
    let (_, leader) = health.leader(group)?;
    let lacking = health.lacking_bytes(replica).filter(|_| !leader.voters.contains(&replica.replica.0))?;
    Some((target, lacking))
}

#[derive(Default)]
pub(super) struct SpaceMemory {
    refusals: BTreeMap<NodeUuid, Refusal>,
    /// The replicas that are leaving or have just left.
    departures: BTreeMap<ReplicaId, Departure>,
}

struct Refusal {
    lacking_bytes: u64,
    until: Instant,
    backoff: Duration,
}

struct Departure {
    node: NodeUuid,
    bytes: u64,
    last_seen: Instant,
}

impl SpaceMemory {
    /// Learns from this round, and adds the earlier rounds' findings to `health`.
    pub fn observe(&mut self, health: &mut Health<'_>, now: Instant) {
        let table = health.table;
        self.refusals.retain(|_, refusal| now < refusal.until + MAX_BACKOFF);
        for group in table.moves.running.keys().copied() {
            if let Some((node, lacking_bytes)) = unfit_target(health, group) {
                let backoff = self.refusals.get(&node).map_or(FIRST_BACKOFF, |earlier| match now < earlier.until {
                    true => earlier.backoff,
                    false => MAX_BACKOFF.min(2 * earlier.backoff),
                });
                self.refusals.insert(node, Refusal { lacking_bytes, until: now + backoff, backoff });
            }
            if let Some(Replica { replica, node, .. }) = table.leaving_replica(group) {
                self.departures.insert(replica, Departure { node, bytes: health.bytes(group), last_seen: now });
            }
            // A move that has turned back keeps its old replica.
            for (listed, _) in table.members(group) {
                self.departures.remove(&listed.replica);
            }
        }
        let current = self.refusals.iter().filter(|(_, refusal)| now < refusal.until);
        health.turned_back = current.map(|(node, refusal)| (*node, refusal.lacking_bytes)).collect();
        self.departures.retain(|_, departure| now < departure.last_seen + ERASED_WITHIN);
        for departure in self.departures.values().filter(|departure| departure.last_seen < now) {
            *health.erasing_bytes.entry(departure.node).or_default() += departure.bytes;
        }
    }
}
