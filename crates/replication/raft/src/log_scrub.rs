//! Scrubs the log: after startup, reads and verifies all existing entries once.
//!
//! Without the scrub, a replica would read an old entry only when a follower needs it, which is too late to discover
//! corruption. The scrub reads all retained entries soon after startup, in small steps and one group at a time. The
//! scrub also measures the log's size, which a purge needs to enforce the limit on retained bytes.

use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use conclave_storage::EngineError;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::time::{Instant, sleep_until};

use crate::group_log::GroupLog;
use crate::limits::MAX_SCRUB_BYTES;
use crate::milestones::Milestones;
use crate::pace::transfer_duration;

/// Interval at which a waiting scrub checks whether another group's scrub has finished.
const TURN_INTERVAL: Duration = Duration::from_millis(100);

/// Reads and verifies one group's log after startup. The replica's background task runs the verification in small
/// steps.
pub(crate) struct LogScrub {
    log: Arc<GroupLog>,
    bytes_per_second: u64,
    /// One permit shared by all groups of a node, so that only one log is scrubbed at a time.
    turn: Arc<Semaphore>,
    permit: Option<OwnedSemaphorePermit>,
    next_step: Instant,
    done: bool,
}

impl LogScrub {
    pub(crate) fn new(log: Arc<GroupLog>, turn: Arc<Semaphore>, bytes_per_second: u64) -> Self {
        LogScrub { log, bytes_per_second, turn, permit: None, next_step: Instant::now(), done: false }
    }

    pub(crate) fn is_done(&self) -> bool {
        self.done
    }

    /// Waits until it is time to verify the next part of the log. Cancel-safe.
    pub(crate) async fn due(&self) {
        sleep_until(self.next_step).await;
    }

    /// Reads and verifies the next chunk of the log, unless another group is verifying its log. Marks the store as
    /// damaged if an entry is corrupt or missing. After an error, no further chunk is read.
    pub(crate) fn step(&mut self) -> Result<(), EngineError> {
        if self.permit.is_none() {
            self.permit = self.turn.clone().try_acquire_owned().ok();
        }
        if self.permit.is_none() {
            self.next_step = Instant::now() + TURN_INTERVAL;
            return Ok(());
        }
        let more = self.log.scrub(MAX_SCRUB_BYTES);
        if !matches!(more, Ok(true)) {
            self.done = true;
            self.permit = None;
        }
        self.next_step = Instant::now() + transfer_duration(MAX_SCRUB_BYTES, self.bytes_per_second);
        more.map(|_| ())
    }
}

/// Progress of the scrub (the check for corruption) of one Raft log. The log may be truncated or purged during the
/// scrub.
#[derive(Debug)]
pub(crate) struct ScrubProgress {
    rest: Range<u64>,
    milestones: Milestones,
}

impl ScrubProgress {
    pub(crate) fn of(entries: Range<u64>) -> Self {
        ScrubProgress { rest: entries, milestones: Milestones::default() }
    }

    /// Returns the indexes of the log entries that the scrub has not read yet.
    pub(crate) fn rest(&self) -> Range<u64> {
        self.rest.clone()
    }

    pub(crate) fn is_done(&self) -> bool {
        self.rest.is_empty()
    }

    /// Records the sizes of consecutive log entries that one read returned, starting at index `from`. `max_bytes` is
    /// the size limit of that read. If the read stopped below that limit, the next entry was absent. Returns the absent
    /// entry's index if the log should contain that entry.
    pub(crate) fn add(&mut self, from: u64, sizes: &[u64], max_bytes: usize) -> Option<u64> {
        for (index, bytes) in (from..).zip(sizes) {
            if self.rest.contains(&index) {
                self.milestones.push(index, *bytes);
                self.rest.start = index + 1;
            }
        }
        let is_full = sizes.iter().sum::<u64>() >= max_bytes as u64;
        let came_to = from + sizes.len() as u64;
        (!is_full && self.rest.start == came_to && !self.is_done()).then_some(came_to)
    }

    /// Records that the entries from `from` on were truncated.
    pub(crate) fn truncate(&mut self, from: u64) {
        self.rest.end = self.rest.end.min(from);
        self.rest.start = self.rest.start.min(self.rest.end);
        self.milestones.truncate(from);
    }

    /// Records that the entries before `to` were purged.
    pub(crate) fn remove_entries_before(&mut self, to: u64) {
        self.rest.start = self.rest.start.max(to);
        self.milestones.remove_entries_before(to);
    }

    pub(crate) fn take_measured_byte_offsets(&mut self) -> Milestones {
        std::mem::take(&mut self.milestones)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn verifying_a_log_without_gaps_finishes_and_finds_no_missing_entry() {
        let mut scrubbing = ScrubProgress::of(5..10);
        assert_eq!(scrubbing.add(5, &[10, 10, 10], 30), None, "full");
        assert!(!scrubbing.is_done());
        assert_eq!(scrubbing.add(8, &[10, 10], 30), None, "at its end");
        assert!(scrubbing.is_done());
        assert_eq!(scrubbing.take_measured_byte_offsets().bytes(), 50);
    }

    #[test]
    fn verifying_a_log_with_a_gap_reports_the_missing_entry() {
        assert_eq!(ScrubProgress::of(5..10).add(5, &[10, 10], 30), Some(7));
        assert_eq!(ScrubProgress::of(5..10).add(5, &[], 30), Some(5));
    }

    #[test]
    fn entries_purged_or_truncated_during_log_verification_are_not_reported_missing() {
        let mut purged = ScrubProgress::of(5..10);
        purged.remove_entries_before(8);
        assert_eq!(purged.add(5, &[], 30), None);
        assert_eq!(purged.rest(), 8..10);
        let mut truncated = ScrubProgress::of(5..10);
        truncated.truncate(7);
        assert_eq!(truncated.add(5, &[10, 10], 30), None);
        assert!(truncated.is_done());
        let mut emptied = ScrubProgress::of(5..10);
        emptied.remove_entries_before(20);
        assert_eq!(emptied.add(5, &[], 30), None);
        assert!(emptied.is_done());
    }
}
