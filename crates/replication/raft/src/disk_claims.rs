//! Tells a leader whether the disks of its group's voters have space for a write.
//!
//! A voter cannot skip a log entry, so only the leader can protect a follower's disk. A follower therefore reports its
//! free space in each answer to an append or a heartbeat.
//!
//! A learner's disk refuses no write. Below its reserve, the learner gets no entries and does not become a voter.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use conclave_proto::internal::v1::RaftDiskSpace;
use conclave_storage::{DiskSpace, Engine};
use conclave_types::{GroupId, ReplicaId};
use openraft::async_runtime::watch::WatchReceiver as _;
use parking_lot::Mutex;
use tokio::time::Instant;

use crate::Group;
use crate::group::Replica;
use crate::types::StoredMembership;

/// Spare space from which a disk is not claimed, because the writes in flight cannot fill it.
const AMPLE_BYTES: u64 = 1 << 30;
/// Disk space that one byte of a write can take: it is in the Raft log and up to twice in the state, and each copy is
/// both in the write-ahead log and in a flushed file.
const DISK_BYTES_PER_BYTE: u64 = 6;
/// Limits on how long the report of a silent follower counts. Between them, it counts for as long as the follower has
/// been reporting. A restart thus leaves a full host no backlog, and a sudden failure hardly holds up the group.
const MIN_REPORT_LIFE: Duration = Duration::from_secs(2);
const MAX_REPORT_LIFE: Duration = Duration::from_secs(60);

/// The disk of one of a group's voters.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct VoterDisk {
    /// Address of the voter's host, which is its name for operators.
    pub host: Arc<str>,
    pub space: DiskSpace,
}

/// Disk space that is set aside for one write. Must be kept until the write is applied.
#[derive(Debug)]
pub struct DiskClaim {
    claimed: Arc<AtomicU64>,
    bytes: u64,
}

impl Drop for DiskClaim {
    fn drop(&mut self) {
        self.claimed.fetch_sub(self.bytes, Ordering::Relaxed);
    }
}

impl Group {
    /// Sets space aside for a write that adds `bytes`. Returns `None` if all disks have ample space.
    ///
    /// Fails with a disk that is below its reserve. That reserve includes the space that writes in flight have claimed.
    pub fn claim_disk_space(&self, bytes: usize) -> Result<Option<DiskClaim>, VoterDisk> {
        let mut disks = self.disks(is_scarce);
        if disks.is_empty() {
            return Ok(None);
        }
        let claimed = self.0.node.claimed_disk_bytes.clone();
        let claim = DiskClaim { claimed, bytes: bytes as u64 * DISK_BYTES_PER_BYTE };
        let in_flight = claim.claimed.fetch_add(claim.bytes, Ordering::Relaxed);
        disks.retain_mut(|(_, space)| {
            space.reserve_bytes = space.reserve_bytes.saturating_add(in_flight);
            space.is_below_reserve()
        });
        self.fullest_of(disks).map_or(Ok(Some(claim)), Err)
    }

    /// Returns the disk with the least space beyond its reserve, among those that can make this leader refuse writes.
    /// Returns `None` if no such disk is measured and has a reserve.
    pub fn fullest_disk(&self) -> Option<VoterDisk> {
        self.fullest_of(self.disks(has_reserve))
    }

    /// Names the hosts of the replicas that should stay in the group. Any other voter is leaving.
    pub fn set_listed_hosts(&self, hosts: BTreeMap<ReplicaId, Arc<str>>) {
        *self.0.log.disk_reports.listed_hosts.lock() = hosts;
    }

    fn disks(&self, is_wanted: fn(&DiskSpace) -> bool) -> Vec<(ReplicaId, DiskSpace)> {
        let mut disks = self.0.log.disk_reports.current(is_wanted);
        disks.extend(self.0.node.engine.disk_space().filter(is_wanted).map(|space| (self.0.id, space)));
        disks
    }

    /// Counts only voters. Leaves out a minority that is leaving or has used up its reserve: the group can go on
    /// without those hosts, and refusing writes would not save the latter.
    fn fullest_of(&self, mut disks: Vec<(ReplicaId, DiskSpace)>) -> Option<VoterDisk> {
        if disks.is_empty() {
            return None;
        }
        let members = self.0.members();
        let hosts = self.0.log.disk_reports.listed_hosts.lock();
        // openraft builds several sets for each call of `voter_ids`.
        let voters: Vec<u64> = members.voter_ids().collect();
        disks.retain(|(replica, _)| voters.contains(&replica.0));
        let is_dispensable = |(replica, space): &(ReplicaId, DiskSpace)| {
            space.is_reserve_used_up() || (!hosts.is_empty() && !hosts.contains_key(replica))
        };
        if disks.iter().filter(|disk| is_dispensable(disk)).count() * 2 < voters.len() {
            disks.retain(|disk| !is_dispensable(disk));
        }
        let (replica, space) = disks.into_iter().min_by_key(|(_, space)| (space.spare_bytes(), space.free_bytes))?;
        let host = hosts.get(&replica).cloned();
        let host = host.or_else(|| Some(members.get_node(&replica.0)?.address.as_str().into()))?;
        Some(VoterDisk { host, space })
    }
}

impl Replica {
    /// True if `follower` has no vote, and has reported a disk below its reserve. The metadata group is too small to
    /// matter, and must be able to replace a voter on any disk.
    pub(crate) fn is_learner_without_space(&self, follower: ReplicaId) -> bool {
        self.group != GroupId::META
            && self.log.disk_reports.is_below_reserve(follower)
            && !is_voter(&self.members(), follower)
    }

    /// Returns the space that this replica lacks to become a voter, if it is none.
    pub(crate) fn lacking_bytes_as_learner(&self) -> Option<u64> {
        let space = self.node.engine.disk_space().filter(|space| space.is_below_reserve())?;
        (!is_voter(&self.members(), self.id)).then(|| space.reserve_bytes - space.free_bytes)
    }

    fn members(&self) -> Arc<StoredMembership> {
        self.raft.server_metrics().borrow_watched().membership_config.clone()
    }
}

fn is_voter(members: &StoredMembership, replica: ReplicaId) -> bool {
    members.voter_ids().any(|voter| voter == replica.0)
}

/// Returns what this node tells its leaders about its disk.
pub(crate) fn own_report(engine: &dyn Engine) -> Option<RaftDiskSpace> {
    let DiskSpace { total_bytes, free_bytes, reserve_bytes } = engine.disk_space().filter(has_reserve)?;
    Some(RaftDiskSpace { free_bytes, reserve_bytes, total_bytes })
}

/// Returns the space of the disk unless it is ample.
pub(crate) fn scarce_space(engine: &dyn Engine) -> Option<DiskSpace> {
    engine.disk_space().filter(is_scarce)
}

fn has_reserve(space: &DiskSpace) -> bool {
    space.reserve_bytes > 0
}

fn is_scarce(space: &DiskSpace) -> bool {
    has_reserve(space) && space.spare_bytes() < AMPLE_BYTES
}

/// What the followers of one group last reported about their disks.
#[derive(Default)]
pub(crate) struct DiskReports {
    reports: Mutex<BTreeMap<ReplicaId, Report>>,
    /// Empty until the host has a cluster table.
    listed_hosts: Mutex<BTreeMap<ReplicaId, Arc<str>>>,
}

struct Report {
    space: DiskSpace,
    /// Time since which the disk has been either scarce or ample.
    first_heard: Instant,
    expires: Instant,
}

impl DiskReports {
    pub(crate) fn record(&self, follower: ReplicaId, report: Option<RaftDiskSpace>) {
        let mut reports = self.reports.lock();
        let earlier = reports.remove(&follower);
        let Some(RaftDiskSpace { free_bytes, reserve_bytes, total_bytes }) = report else { return };
        let (space, now) = (DiskSpace { total_bytes, free_bytes, reserve_bytes }, Instant::now());
        let earlier = earlier.filter(|earlier| is_scarce(&earlier.space) == is_scarce(&space));
        let first_heard = earlier.map_or(now, |earlier| earlier.first_heard);
        let expires = now + (now - first_heard).clamp(MIN_REPORT_LIFE, MAX_REPORT_LIFE);
        reports.insert(follower, Report { space, first_heard, expires });
    }

    /// Counts an expired report too, so that a silent learner is not promoted.
    pub(crate) fn is_below_reserve(&self, follower: ReplicaId) -> bool {
        self.reports.lock().get(&follower).is_some_and(|report| report.space.is_below_reserve())
    }

    fn current(&self, is_wanted: fn(&DiskSpace) -> bool) -> Vec<(ReplicaId, DiskSpace)> {
        let reports = self.reports.lock();
        let current = reports.iter().filter(|(_, report)| is_wanted(&report.space) && Instant::now() < report.expires);
        current.map(|(follower, report)| (*follower, report.space)).collect()
    }
}

#[cfg(test)]
mod tests {
    use tokio::time::advance;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn report_of_a_silent_follower_counts_as_long_as_it_had_been_repeated_up_to_a_minute() {
        for (repeated_seconds, life_seconds) in [(0, 2), (20, 20), (3_600, 60)] {
            let reports = DiskReports::default();
            let full = Some(RaftDiskSpace { free_bytes: 1, reserve_bytes: 2, total_bytes: 9 });
            reports.record(ReplicaId(2), full.map(|full| RaftDiskSpace { free_bytes: u64::MAX, ..full }));
            advance(MAX_REPORT_LIFE).await;
            reports.record(ReplicaId(2), full);
            advance(Duration::from_secs(repeated_seconds)).await;
            reports.record(ReplicaId(2), full);
            advance(Duration::from_secs(life_seconds - 1)).await;
            assert_eq!(reports.current(is_scarce).len(), 1);
            advance(Duration::from_secs(1)).await;
            assert_eq!(reports.current(is_scarce), []);
        }
    }
}
