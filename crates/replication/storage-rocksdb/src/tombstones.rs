//! Decides when RocksDB compacts the tombstones of the `State` family, the records that deleted keys leave behind.
//!
//! A consumed queue fills every flushed file with tombstones, about twice a second. Compacting each file at once would
//! rewrite the stored state just as often. Leaving the files for the usual compaction would slow the reads, and an idle
//! store would never free the space of its deleted keys. So there are two rules:
//! - [`Files::l0_trigger`] chooses how many flushed files one compaction handles.
//! - [`FullCompaction`] removes the remaining tombstones while the store gets few writes.

use std::time::{Duration, Instant};

use crate::RocksOptions;

/// RocksDB's last level. A compaction into this level removes the tombstones together with the deleted values.
pub(crate) const LAST_LEVEL: i32 = 6;
/// Limit on the average rate at which full compactions rewrite SST files.
const REWRITTEN_BYTES_PER_SECOND: f64 = (4 << 20) as f64;

/// An SST file of the `State` family.
#[derive(Debug, Clone, Copy)]
pub(crate) struct SstFile {
    pub level: i32,
    pub bytes: u64,
    /// Number of keys, including the tombstones.
    pub entries: u64,
    pub tombstones: u64,
}

/// All SST files of the `State` family.
pub(crate) struct Files(pub Vec<SstFile>);

impl Files {
    /// Returns the number of L0 files at which a compaction should start, or `None` if L0 is empty.
    ///
    /// With a trigger of `n`, a read searches up to `n` files, and the level below L0 is rewritten once for `n`
    /// flushes. By a profile of `cargo xtask bench sustained 1KiBx64`, the two costs are about equal where `n * n`
    /// flushed files hold as many entries as that level. The result is a power of two, so that it seldom changes.
    pub fn l0_trigger(&self, options: &RocksOptions) -> Option<i32> {
        let mean_entries = self.entries_in(0).checked_div(self.level(0).count() as u64)?;
        if !self.level(0).any(|file| file.is_mostly_tombstones(options)) {
            return Some(options.state_l0_compaction_trigger);
        }
        let entries_below = (1..=LAST_LEVEL).map(|level| self.entries_in(level)).find(|entries| *entries > 0);
        let files = (entries_below.unwrap_or(0) / mean_entries.max(1)).isqrt().max(2).next_power_of_two();
        Some(i32::try_from(files).unwrap_or(i32::MAX).min(options.state_l0_compaction_trigger))
    }

    fn have_tombstones_to_compact(&self, options: &RocksOptions) -> bool {
        self.0.iter().any(|file| file.level < LAST_LEVEL && file.is_mostly_tombstones(options))
    }

    fn level(&self, level: i32) -> impl Iterator<Item = &SstFile> {
        self.0.iter().filter(move |file| file.level == level)
    }

    fn entries_in(&self, level: i32) -> u64 {
        self.level(level).map(|file| file.entries).sum()
    }
}

impl SstFile {
    fn is_mostly_tombstones(&self, options: &RocksOptions) -> bool {
        self.tombstones > 0 && self.tombstones as f64 >= self.entries as f64 * options.state_deleted_part
    }
}

/// State of the compaction that moves all files to the last level. It may rewrite all SST files of the family.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum FullCompaction {
    Off { until: Instant },
    On { since: Instant },
}

impl FullCompaction {
    /// Returns the state at the time `now`. `segment_begun` is the time at which the current WAL segment started.
    ///
    /// A full compaction starts only if the segment is old, and ends with the segment. Under load it would never end,
    /// because each flush brings new tombstones.
    pub fn next(self, files: &Files, options: &RocksOptions, segment_begun: Instant, now: Instant) -> FullCompaction {
        let is_needed = files.have_tombstones_to_compact(options);
        let is_quiet = now.saturating_duration_since(segment_begun) >= options.quiet_segment_age;
        match self {
            Self::Off { until } if is_needed && is_quiet && now >= until => Self::On { since: now },
            Self::On { since } if !is_needed || segment_begun > since => {
                let bytes: u64 = files.0.iter().map(|file| file.bytes).sum();
                Self::Off { until: now + Duration::from_secs_f64(bytes as f64 / REWRITTEN_BYTES_PER_SECOND) }
            }
            unchanged => unchanged,
        }
    }

    pub fn is_on(self) -> bool {
        matches!(self, Self::On { .. })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const fn file(level: i32, entries: u64, tombstones: u64) -> SstFile {
        SstFile { level, bytes: 0, entries, tombstones }
    }

    /// A file that was flushed while a queue was consumed.
    const CONSUMED: SstFile = file(0, 1_000, 800);

    fn trigger(files: &[SstFile]) -> Option<i32> {
        Files(files.to_vec()).l0_trigger(&RocksOptions::default())
    }

    #[test]
    fn compactions_of_tombstones_get_rarer_as_the_level_below_grows() {
        let triggers = [0, 16_000, 64_000, 1_000_000, u64::MAX].map(|below| trigger(&[CONSUMED, file(6, below, 0)]));
        assert_eq!(triggers, [2, 4, 8, 32, 40].map(Some));
        assert_eq!(trigger(&[CONSUMED, CONSUMED, file(5, 16_000, 0), file(6, 1_000_000, 0)]), Some(4));
    }

    #[test]
    fn growing_state_keeps_the_usual_trigger_and_an_empty_l0_changes_nothing() {
        assert_eq!(trigger(&[file(0, 1_000, 499), file(0, 0, 0), file(5, 10, 10)]), Some(40));
        assert_eq!(trigger(&[file(6, 1_000, 0)]), None);
    }

    /// Returns the next state at second `now` of a store whose WAL segment began at second `segment_begun`.
    fn next(start: Instant, state: FullCompaction, files: &[SstFile], segment_begun: u64, now: u64) -> FullCompaction {
        let [segment_begun, now] = [segment_begun, now].map(|second| start + Duration::from_secs(second));
        state.next(&Files(files.to_vec()), &RocksOptions::default(), segment_begun, now)
    }

    #[test]
    fn full_compaction_starts_only_in_a_quiet_store_with_tombstones_above_the_last_level() {
        let start = Instant::now();
        let starts =
            |file, segment_begun| next(start, FullCompaction::Off { until: start }, &[file], segment_begun, 10);
        assert!(starts(CONSUMED, 5).is_on());
        assert!(starts(file(5, 10, 5), 5).is_on());
        assert!(!starts(CONSUMED, 6).is_on());
        assert!(!starts(file(5, 10, 4), 5).is_on());
        assert!(!starts(file(6, 10, 10), 5).is_on());
    }

    #[test]
    fn full_compaction_ends_without_tombstones_or_with_the_wal_segment() {
        let start = Instant::now();
        let on = FullCompaction::On { since: start + Duration::from_secs(10) };
        assert_eq!(next(start, on, &[CONSUMED], 0, 20), on);
        assert!(!next(start, on, &[file(6, 10, 0)], 0, 20).is_on());
        assert!(!next(start, on, &[CONSUMED], 11, 20).is_on());
    }

    #[test]
    fn pause_after_a_full_compaction_grows_with_the_size_of_the_files() {
        let start = Instant::now();
        let gibibyte = SstFile { bytes: 1 << 30, ..file(6, 10, 0) };
        let off = next(start, FullCompaction::On { since: start }, &[gibibyte], 0, 10);
        assert!(!next(start, off, &[gibibyte, CONSUMED], 0, 10 + 255).is_on());
        assert!(next(start, off, &[gibibyte, CONSUMED], 0, 10 + 256).is_on());
    }
}
