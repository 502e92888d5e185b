//! Tells a leader whether the disks of all its group's replicas have space for a write.
//!
//! A follower cannot skip a log entry, so only the leader can protect a follower's disk. A follower whose disk is
//! nearly full therefore reports its free space in each answer to an append or a heartbeat.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use conclave_proto::internal::v1::RaftDiskSpace;
use conclave_storage::{DiskSpace, Engine};
use conclave_types::ReplicaId;
use parking_lot::Mutex;
use tokio::time::Instant;

use crate::Group;

/// Spare space from which a disk is neither reported nor claimed, because the writes in flight cannot fill it.
const AMPLE_BYTES: u64 = 1 << 30;
/// Disk space that one byte of a write can take: it is in the Raft log and up to twice in the state, and each copy is
/// both in the write-ahead log and in a flushed file.
const DISK_BYTES_PER_BYTE: u64 = 6;
/// Limits on how long the report of a silent follower counts. Between them, it counts for as long as the follower has
/// been reporting. A restart thus leaves a full host no backlog, and a sudden failure hardly holds up the group.
const MIN_REPORT_LIFE: Duration = Duration::from_secs(2);
const MAX_REPORT_LIFE: Duration = Duration::from_secs(60);

/// A replica's disk has no space for new data.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct DiskShortage {
    /// The reserve includes the space that writes in flight have claimed.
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
    /// Sets space aside for a write that adds `bytes`, or fails if a replica's disk is below its reserve. Returns
    /// `None` if all disks have ample space.
    pub fn claim_disk_space(&self, bytes: usize) -> Result<Option<DiskClaim>, DiskShortage> {
        let node = &self.0.node;
        let mut disks = self.0.log.disk_reports.current();
        disks.extend(scarce_space(&*node.engine).map(|space| (self.0.id, space)));
        if disks.is_empty() {
            return Ok(None);
        }
        let claim = DiskClaim { claimed: node.claimed_disk_bytes.clone(), bytes: bytes as u64 * DISK_BYTES_PER_BYTE };
        let in_flight = claim.claimed.fetch_add(claim.bytes, Ordering::Relaxed);
        disks.retain_mut(|(_, space)| {
            space.reserve_bytes = space.reserve_bytes.saturating_add(in_flight);
            space.is_below_reserve()
        });
        if !disks.is_empty() {
            self.drop_disks_not_worth_waiting_for(&mut disks);
        }
        match disks.pop() {
            Some((_, space)) => Err(DiskShortage { space }),
            None => Ok(Some(claim)),
        }
    }

    /// Drops the replicas that have left the group. Also drops a minority whose reserve is used up: refusing writes
    /// would not save those hosts, and the group can go on without them.
    fn drop_disks_not_worth_waiting_for(&self, disks: &mut Vec<(ReplicaId, DiskSpace)>) {
        let status = self.status();
        disks.retain(|(replica, _)| status.voters.contains_key(replica) || status.learners.contains_key(replica));
        if disks.iter().filter(|(_, space)| space.is_reserve_used_up()).count() * 2 < status.voters.len() {
            disks.retain(|(_, space)| !space.is_reserve_used_up());
        }
    }
}

/// Returns what this node tells its leaders about its disk.
pub(crate) fn own_report(engine: &dyn Engine) -> Option<RaftDiskSpace> {
    scarce_space(engine).map(|DiskSpace { free_bytes, reserve_bytes }| RaftDiskSpace { free_bytes, reserve_bytes })
}

/// Returns the space of the disk unless it is ample.
pub(crate) fn scarce_space(engine: &dyn Engine) -> Option<DiskSpace> {
    engine.disk_space().filter(|space| space.reserve_bytes > 0 && space.spare_bytes() < AMPLE_BYTES)
}

/// What the followers of one group last reported about their disks.
#[derive(Default)]
pub(crate) struct DiskReports(Mutex<BTreeMap<ReplicaId, Report>>);

struct Report {
    space: DiskSpace,
    first_heard: Instant,
    expires: Instant,
}

impl DiskReports {
    pub(crate) fn record(&self, follower: ReplicaId, report: Option<RaftDiskSpace>) {
        let mut reports = self.0.lock();
        let earlier = reports.remove(&follower);
        let Some(RaftDiskSpace { free_bytes, reserve_bytes }) = report else { return };
        let now = Instant::now();
        let first_heard = earlier.map_or(now, |earlier| earlier.first_heard);
        let expires = now + (now - first_heard).clamp(MIN_REPORT_LIFE, MAX_REPORT_LIFE);
        reports.insert(follower, Report { space: DiskSpace { free_bytes, reserve_bytes }, first_heard, expires });
    }

    fn current(&self) -> Vec<(ReplicaId, DiskSpace)> {
        let mut reports = self.0.lock();
        reports.retain(|_, report| Instant::now() < report.expires);
        reports.iter().map(|(follower, report)| (*follower, report.space)).collect()
    }
}

#[cfg(test)]
mod tests {
    use tokio::time::advance;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn report_of_a_silent_follower_counts_as_long_as_it_had_been_repeated_up_to_a_minute() {
        for (repeated_seconds, life_seconds) in [(0, 2), (20, 20), (3_600, 60)] {
            let (reports, full) = (DiskReports::default(), Some(RaftDiskSpace { free_bytes: 1, reserve_bytes: 2 }));
            reports.record(ReplicaId(2), full);
            advance(Duration::from_secs(repeated_seconds)).await;
            reports.record(ReplicaId(2), full);
            advance(Duration::from_secs(life_seconds - 1)).await;
            assert_eq!(reports.current().len(), 1);
            advance(Duration::from_secs(1)).await;
            assert_eq!(reports.current(), []);
        }
    }
}
