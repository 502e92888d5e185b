//! Decides from a series of checks whether a disk hangs or is slow.
//!
//! The judge counts checks and reads no clock, so the time for which a process was paused does not count. The durations
//! in the comments are for the default interval of 300 ms.

use super::DiskCondition;

/// Checks for which one write must last until the disk hangs, if the peers' disks work. About 2.3 s.
const HUNG_AFTER: u32 = 7;
/// The same, whatever the peers' disks do. About 10 s.
const HUNG_IN_ANY_CASE_AFTER: u32 = 33;
/// Checks in a row in which the peers must be faster. Disks that hang together do not recover in the same instant.
const BEHIND_IN_A_ROW: u32 = 4;
/// Score at which a disk loses trust. It is trusted again at zero. A slow disk thus loses trust after 10 s, and regains
/// it after 30 s; a disk that hung briefly regains it after 10 s.
const DISTRUST_SCORE: u32 = 33;
const MAX_SCORE: u32 = 100;

/// Result of comparing this node's disk with the other voters' disks.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Standing {
    /// No write has ended, and none has run for long.
    Unknown,
    /// The disk is fast, or no group has a majority of much faster disks.
    Level,
    /// One group has a majority of much faster disks. Another has a majority of slow ones, so its load may be the cause.
    BehindSome,
    Behind,
}

#[derive(Default)]
pub(super) struct Judge {
    /// Number of checks that have found the same write still running.
    stalled: u32,
    behind_in_a_row: u32,
    /// Rises with each check that finds the disk behind, and falls with each that does not.
    score: u32,
    is_distrusted: bool,
    is_hung: bool,
}

impl Judge {
    /// Records one check. `stalled` is the number of earlier checks that saw the running write.
    pub(super) fn record(&mut self, stalled: u32, standing: Standing) {
        self.stalled = stalled;
        self.behind_in_a_row = match standing {
            Standing::Unknown => self.behind_in_a_row,
            Standing::Level => 0,
            Standing::BehindSome | Standing::Behind => self.behind_in_a_row.saturating_add(1),
        };
        let hangs_alone = stalled >= HUNG_AFTER && self.behind_in_a_row >= BEHIND_IN_A_ROW;
        self.is_hung = hangs_alone || stalled >= if self.is_hung { HUNG_AFTER } else { HUNG_IN_ANY_CASE_AFTER };
        self.score = match standing {
            _ if hangs_alone => self.score.max(DISTRUST_SCORE),
            Standing::Unknown => self.score,
            Standing::Level | Standing::BehindSome => self.score.saturating_sub(1),
            Standing::Behind if self.score + 1 == DISTRUST_SCORE => MAX_SCORE,
            Standing::Behind => MAX_SCORE.min(self.score + 1),
        };
        self.is_distrusted = self.score >= if self.is_distrusted { 1 } else { DISTRUST_SCORE };
    }

    pub(super) fn condition(&self) -> DiskCondition {
        match (self.is_hung, self.is_distrusted) {
            (true, _) => DiskCondition::Hung,
            (false, true) => DiskCondition::Slow,
            (false, false) => DiskCondition::Healthy,
        }
    }

    /// True if the node should give up its leaderships.
    pub(super) fn is_distrusted(&self) -> bool {
        self.is_distrusted
    }

    /// True while further measurements are needed, also on an idle node.
    pub(super) fn has_doubts(&self) -> bool {
        self.score > 0 || self.stalled > HUNG_AFTER - BEHIND_IN_A_ROW
    }

    /// True at one check of each long hang.
    pub(super) fn has_hang_just_become_long(&self) -> bool {
        self.stalled == HUNG_IN_ANY_CASE_AFTER
    }
}

#[cfg(test)]
mod tests {
    use super::DiskCondition::{Healthy, Hung, Slow};
    use super::Standing::{Behind, BehindSome, Level, Unknown};
    use super::*;

    fn after(judge: &mut Judge, checks: u32, standing: Standing) -> DiskCondition {
        (0..checks).for_each(|_| judge.record(0, standing));
        judge.condition()
    }

    fn after_stall(judge: &mut Judge, checks: u32, standing: Standing) -> DiskCondition {
        (0..checks).for_each(|_| judge.record(judge.stalled + 1, standing));
        judge.condition()
    }

    #[test]
    fn disk_that_hangs_alone_loses_trust_until_it_has_worked_for_a_while() {
        for standing in [Behind, BehindSome] {
            let judge = &mut Judge::default();
            assert_eq!(after_stall(judge, HUNG_AFTER - 1, standing), Healthy);
            assert_eq!(after_stall(judge, 1, standing), Hung);
            assert!(judge.is_distrusted());
            assert_eq!(after_stall(judge, 1, Level), Hung, "a peer's hiccup does not end the hang");
            assert_eq!(after(judge, DISTRUST_SCORE - 2, Level), Slow);
            assert_eq!(after(judge, 1, Level), Healthy);
        }
    }

    #[test]
    fn disks_that_hang_together_are_reported_late_and_stay_trusted_if_they_recover_together() {
        let judge = &mut Judge::default();
        assert_eq!(after_stall(judge, HUNG_IN_ANY_CASE_AFTER - 1, Level), Healthy);
        assert_eq!(after_stall(judge, 500, Level), Hung);
        assert_eq!(after_stall(judge, BEHIND_IN_A_ROW - 1, Behind), Hung);
        assert!(!judge.is_distrusted());
        assert_eq!(after(judge, 1, Behind), Healthy);
    }

    #[test]
    fn slow_disk_loses_trust_slowly_and_regains_it_more_slowly() {
        let judge = &mut Judge::default();
        assert_eq!(after(judge, DISTRUST_SCORE - 1, Behind), Healthy);
        assert_eq!(after(judge, 1, Behind), Slow);
        assert_eq!(after(judge, 500, Unknown), Slow);
        assert_eq!(after(judge, MAX_SCORE - 1, Level), Slow);
        assert_eq!(after(judge, 1, Level), Healthy);
    }

    #[test]
    fn short_spells_and_slowness_that_a_group_shares_cost_no_trust() {
        let judge = &mut Judge::default();
        for _ in 0..100 {
            assert_eq!(after(judge, 20, Behind), Healthy);
            assert_eq!(after(judge, 20, Level), Healthy);
        }
        assert_eq!(after(judge, 500, BehindSome), Healthy);
    }
}
