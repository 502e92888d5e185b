//! Changes RocksDB's compaction settings for the `State` family, by the rules in [`crate::tombstones`].

use std::time::Instant;

use conclave_storage::{EngineError, Family};

use super::RocksEngine;
use crate::RocksOptions;
use crate::tombstones::{Files, FullCompaction, LAST_LEVEL, SstFile};

/// Values for RocksDB's option `ttl`, the age in seconds at which it compacts a file into the next level. The second
/// value is RocksDB's default. A manual compaction would do the same work, but the host could not stop before its end.
const FULL_COMPACTION_TTL: u64 = 1;
const USUAL_TTL: u64 = 30 * 24 * 60 * 60;
/// The L0 trigger and `ttl` while disk space is short. `ttl` alone would not do, because it skips the last level that
/// has files, which in a young store is L0.
const HURRIED: (i32, u64) = (1, FULL_COMPACTION_TTL);

/// The compaction settings that the engine made last.
#[derive(Debug, Clone, Copy)]
pub(super) struct CompactionSettings {
    l0_trigger: i32,
    full: FullCompaction,
    /// True while the `Log` and `State` families are fully compacted because disk space is short.
    is_hurried: bool,
    /// False after RocksDB reported an error for a change, which it may or may not have made.
    are_applied: bool,
}

impl CompactionSettings {
    pub(super) fn new(options: &RocksOptions) -> CompactionSettings {
        let full = FullCompaction::Off { until: Instant::now() };
        CompactionSettings {
            l0_trigger: options.state_l0_compaction_trigger,
            full,
            is_hurried: false,
            are_applied: true,
        }
    }
}

impl RocksEngine {
    pub(super) fn adjust_compaction_to_tombstones(&self) -> Result<(), EngineError> {
        let mut settings = self.compaction.lock();
        let files = self.state_files().map_err(|error| self.failed(&error))?;
        let segment_begun = *self.segment_begun.lock();
        let l0_trigger = files.l0_trigger(&self.options).unwrap_or(settings.l0_trigger);
        let full = settings.full.next(&files, &self.options, segment_begun, Instant::now());
        let should_hurry = self.space.lock().should_hurry();
        let is_hurried = should_hurry && self.has_files_above_last_level().map_err(|error| self.failed(&error))?;
        if is_hurried || settings.is_hurried {
            let (l0_trigger, ttl) = if is_hurried { HURRIED } else { (self.options.l0_compaction_trigger, USUAL_TTL) };
            (settings.is_hurried, settings.are_applied) = (true, false);
            self.set_compaction(Family::Log, l0_trigger, ttl)?;
        }
        // An idle RocksDB looks at the age of its files only when an option is set. So repeat the options during a full
        // compaction, for the files that were too young at its start.
        if settings.are_applied && (l0_trigger, full) == (settings.l0_trigger, settings.full) && !full.is_on() {
            return Ok(());
        }
        let ttl = if full.is_on() { FULL_COMPACTION_TTL } else { USUAL_TTL };
        let (current_trigger, ttl) = if is_hurried { HURRIED } else { (l0_trigger, ttl) };
        let result = self.set_compaction(Family::State, current_trigger, ttl);
        *settings = CompactionSettings { l0_trigger, full, is_hurried, are_applied: result.is_ok() };
        result
    }

    fn set_compaction(&self, family: Family, l0_trigger: i32, ttl: u64) -> Result<(), EngineError> {
        let options = [("level0_file_num_compaction_trigger", &*l0_trigger.to_string()), ("ttl", &*ttl.to_string())];
        self.db.set_options_cf(self.family(family), &options).map_err(|error| self.failed(&error))
    }

    fn has_files_above_last_level(&self) -> Result<bool, rocksdb::Error> {
        let families = [Family::Log, Family::State].map(Family::name);
        Ok(self
            .db
            .live_files()?
            .iter()
            .any(|file| file.level < LAST_LEVEL && families.contains(&&*file.column_family_name)))
    }

    fn state_files(&self) -> Result<Files, rocksdb::Error> {
        let files = self.db.live_files()?.into_iter().filter(|file| file.column_family_name == Family::State.name());
        let files = files.map(|file| SstFile {
            level: file.level,
            bytes: file.size as u64,
            entries: file.num_entries,
            tombstones: file.num_deletions,
        });
        Ok(Files(files.collect()))
    }
}

#[cfg(test)]
mod tests;
