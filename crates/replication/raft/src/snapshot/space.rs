//! Decides whether a snapshot fits on the disk, and remembers the snapshots that did not.
//!
//! A snapshot is staged beside the copy that it replaces. Its sender only estimates its size, so the space is checked
//! before the first part, and again after each part.

use std::collections::BTreeMap;
use std::time::Duration;

use conclave_storage::{DiskSpace, StagedSpace};
use conclave_types::GroupId;
use parking_lot::Mutex;
use tokio::time::Instant;

use crate::Group;

/// A transfer stops this share of the reserve early, because the disk is measured only from time to time.
const HEADROOM_DIVISOR: u64 = 16;
/// A snapshot of up to this share of the reserve may use the reserve, as one large write may. A host on a full disk
/// thus still catches up with its small groups.
const SMALL_DIVISOR: u64 = 64;
/// Time for which a shortage is reported. The sender tries again well within it, if the snapshot is still needed.
const REPORTED_FOR: Duration = Duration::from_secs(60);
/// Time for which the next snapshots count as larger than announced, after one has turned out to be.
const EXCESS_COUNTS_FOR: Duration = Duration::from_secs(600);

/// The space that one transfer has taken, and the size that it is expected to reach.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct Claim {
    pub(crate) expected_bytes: u64,
    pub(crate) staged: StagedSpace,
}

impl Claim {
    /// Returns the free space that the transfer is still expected to take.
    pub(crate) fn outstanding_bytes(self) -> u64 {
        self.expected_bytes.saturating_sub(self.staged.written_bytes).max(self.staged.reserve_bytes)
    }

    /// Returns the space that the whole transfer needs.
    pub(crate) fn total_bytes(self) -> u64 {
        self.staged.written_bytes + self.outstanding_bytes()
    }

    /// Returns the space that the disk lacks for the rest of this transfer, while others claim `claimed_bytes`.
    pub(crate) fn lacking_bytes(self, group: GroupId, disk: Option<DiskSpace>, claimed_bytes: u64) -> u64 {
        let Some(DiskSpace { free_bytes, reserve_bytes, .. }) = disk else { return 0 };
        // Without the metadata group, nothing could be moved off a full host.
        let kept_bytes = if group == GroupId::META || self.total_bytes() <= reserve_bytes / SMALL_DIVISOR {
            0
        } else {
            reserve_bytes.saturating_add(reserve_bytes / HEADROOM_DIVISOR).saturating_add(claimed_bytes)
        };
        kept_bytes.saturating_add(self.outstanding_bytes()).saturating_sub(free_bytes)
    }
}

/// The groups of a node whose last snapshot did not fit. Its lock is never held during a write.
#[derive(Default)]
pub(crate) struct Shortages(Mutex<BTreeMap<GroupId, Shortage>>);

#[derive(Default)]
struct Shortage {
    lacking: Option<(u64, Instant)>,
    /// The amount by which a snapshot needs more than its sender announces.
    excess: Option<(u64, Instant)>,
}

impl Shortages {
    /// Returns the space to claim for a snapshot, so that a transfer that has failed is not repeated in vain.
    pub(crate) fn expected_bytes(&self, group: GroupId, announced_bytes: u64) -> u64 {
        let excess = self.0.lock().get(&group).and_then(|shortage| recent(shortage.excess, EXCESS_COUNTS_FOR));
        announced_bytes.saturating_add(excess.unwrap_or(0))
    }

    pub(crate) fn record_excess(&self, group: GroupId, bytes: u64) {
        self.0.lock().entry(group).or_default().excess = Some((bytes, Instant::now()));
    }

    /// Takes 0 if the snapshot fits.
    pub(crate) fn record_lacking(&self, group: GroupId, bytes: u64) {
        self.0.lock().entry(group).or_default().lacking = (bytes > 0).then(|| (bytes, Instant::now()));
    }

    pub(crate) fn lacking_bytes(&self, group: GroupId) -> Option<u64> {
        recent(self.0.lock().get(&group)?.lacking, REPORTED_FOR)
    }

    pub(crate) fn forget(&self, group: GroupId) {
        self.0.lock().remove(&group);
    }
}

fn recent(recorded: Option<(u64, Instant)>, life: Duration) -> Option<u64> {
    recorded.filter(|(_, at)| at.elapsed() < life).map(|(bytes, _)| bytes)
}

impl Group {
    /// Returns the space that this replica lacks: for the last snapshot that it was sent, or to become a voter.
    pub fn lacking_bytes(&self) -> Option<u64> {
        self.0.node.shortages.lacking_bytes(self.0.group).or_else(|| self.0.lacking_bytes_as_learner())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn transfer_needs_its_rest_the_claims_of_others_and_the_reserve_unless_it_is_small_or_metadata() {
        let disk = Some(DiskSpace { total_bytes: 9_000, free_bytes: 1_000, reserve_bytes: 640 });
        // The group, the expected, written and added reserve bytes, the claims of others, and the result.
        for (group, [expected_bytes, written_bytes, reserve_bytes], claimed, lacking) in [
            (1, [320, 0, 0], 0, 0),
            (1, [321, 0, 0], 0, 1),
            (1, [300, 0, 0], 50, 30),
            (1, [900, 600, 0], 0, 0),
            (1, [900, 600, 400], 0, 80),
            (1, [10, 0, 0], 5_000, 0),
            (1, [11, 0, 0], 5_000, 4_691),
            (0, [1_001, 0, 0], 0, 1),
        ] {
            let claim = Claim { expected_bytes, staged: StagedSpace { written_bytes, reserve_bytes } };
            assert_eq!(claim.lacking_bytes(GroupId(group), disk, claimed), lacking, "{claim:?}");
        }
    }
}
