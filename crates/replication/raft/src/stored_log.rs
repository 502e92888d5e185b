//! Loads and checks a group's stored log when a replica opens.
//!
//! The engine keeps all writes in order, and a crash loses only the newest writes. So after a crash, the log is still
//! consistent with the stored commit, purge and applied indexes. An inconsistency means that the store has lost data.
//! This module checks only the first and last entries. A background read (the scrub) verifies the other entries later.

use std::ops::Range;

use bytes::Bytes;
use conclave_faults::{Bug, planted};
use conclave_storage::{Engine, EngineError, Family};
use conclave_types::GroupId;

use crate::types::{LogId, Vote};
use crate::{keys, snapshot};

#[derive(Debug)]
pub(crate) struct StoredLog {
    pub(crate) vote: Option<Vote>,
    pub(crate) committed: Option<LogId>,
    pub(crate) purged: Option<LogId>,
    /// Id of the last entry, or of the last purged entry if the log is empty.
    pub(crate) last: Option<LogId>,
}

impl StoredLog {
    /// Reads the log's stored positions and checks its first and last entries. Marks the store as damaged if data is
    /// corrupt or missing.
    pub(crate) fn read(engine: &dyn Engine, group: GroupId) -> Result<StoredLog, EngineError> {
        engine.damage().reporting(Self::read_without_reporting_damage(engine, group))
    }

    fn read_without_reporting_damage(engine: &dyn Engine, group: GroupId) -> Result<StoredLog, EngineError> {
        let position = |key: Vec<u8>| -> Result<Option<LogId>, EngineError> {
            let value = engine.get(Family::Log, &key)?;
            value.map(|value| keys::decode_log_id(&key, value)).transpose()
        };
        let purged = position(keys::purged(group))?;
        let committed = position(keys::committed(group))?;
        let key = keys::vote(group);
        let vote = engine.get(Family::Log, &key)?.map(|value| keys::decode_vote(&key, value)).transpose()?;
        let forgotten = usize::from(planted(Bug::DropLastEntry));
        let newest = engine.scan_back(Family::Log, keys::all_entries_key_range(group)).nth(forgotten).transpose()?;
        let newest = newest.map(|(key, value)| keys::decode_entry(&key, value)).transpose()?;
        let oldest = engine.scan(Family::Log, keys::all_entries_key_range(group)).next().transpose()?;
        let oldest = oldest.map(|(key, value)| keys::decode_entry(&key, value)).transpose()?;
        let stored = StoredLog { vote, committed, purged, last: newest.map(|entry| entry.log_id).or(purged) };
        let applied = snapshot::read_snapshot_meta(engine, group)?.last_log_id;
        match stored.missing(oldest.map(|entry| entry.log_id.index), applied) {
            Some(missing) => Err(EngineError::Damaged(format!("group {}: {missing}", group.0))),
            None => Ok(stored),
        }
    }

    /// Checks the first and last index of the log against the purge, commit and applied indexes. If they disagree in a
    /// way that a crash cannot cause, returns a description of the lost data.
    fn missing(&self, oldest: Option<u64>, applied: Option<LogId>) -> Option<String> {
        let (start, end) = (index_after(self.purged), index_after(self.last));
        if let Some(oldest) = oldest
            && oldest != start
        {
            return Some(format!("the log begins at {oldest}, and was purged up to {start}"));
        }
        // A replica writes the state changes of a log entry before it purges that entry. A crash loses only the newest
        // writes, so even after a crash every purged entry must have been applied.
        if index_after(applied) < start {
            return Some(format!("the state ends at {}, and the log before {start} is purged", index_after(applied)));
        }
        // The commit index is written together with or after the committed entries. So a crash cannot leave the commit
        // index past the end of the log. The log may still end earlier if an installed snapshot stands in for the
        // committed entries.
        let committed_end = index_after(self.committed);
        if committed_end > end.max(index_after(applied)) {
            return Some(format!("the log ends at {end}, and was committed up to {committed_end}"));
        }
        None
    }
}

/// Returns a group's stored log entries as raw bytes, by index. Used to compare replicas.
pub fn read_raw_log_entries(
    engine: &dyn Engine,
    group: GroupId,
    indexes: Range<u64>,
) -> Result<Vec<(u64, Bytes)>, EngineError> {
    let pairs = engine.scan(Family::Log, keys::entries(group, indexes.start, indexes.end));
    let foreign = || EngineError::Foreign("a key of the log has another form".into());
    let entry = |(key, value): (Bytes, Bytes)| Ok((keys::log_index_from_key(&key).ok_or_else(foreign)?, value));
    pairs.map(|pair| pair.and_then(entry)).collect()
}

/// Returns the index after `position`, or 0 for `None`.
pub(crate) fn index_after(position: Option<LogId>) -> u64 {
    position.map_or(0, |position| position.index + 1)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::types::LeaderId;

    /// Returns a log with the given indexes of the last purged entry, the last entry and the last committed entry.
    fn stored(purged: Option<u64>, last: Option<u64>, committed: Option<u64>) -> StoredLog {
        StoredLog { vote: None, committed: committed.map(at), purged: purged.map(at), last: last.map(at) }
    }

    fn at(index: u64) -> LogId {
        LogId::new(LeaderId { term: 1, node_id: 1 }, index)
    }

    #[test]
    fn log_states_that_a_crash_can_cause_are_accepted() {
        let whole = [
            (stored(None, None, None), None, None),
            (stored(None, Some(9), None), Some(0), None),
            (stored(None, Some(9), Some(9)), Some(0), Some(3)),
            (stored(Some(4), Some(9), Some(7)), Some(5), Some(4)),
            (stored(Some(4), Some(4), Some(4)), None, Some(4)),
            // A snapshot was installed, but the crash came before the log was purged.
            (stored(Some(4), Some(9), Some(7)), Some(5), Some(20)),
            (stored(None, None, Some(20)), None, Some(20)),
        ];
        for (stored, oldest, applied) in whole {
            assert_eq!(stored.missing(oldest, applied.map(at)), None, "{stored:?}");
        }
    }

    #[test]
    fn combination_of_log_indexes_that_no_crash_can_explain_is_reported_as_data_loss() {
        let missing = [
            // The oldest stored entry does not directly follow the last purged entry. Either entries or the record of
            // the last purge were lost.
            (stored(None, Some(9), None), Some(1), Some(9)),
            (stored(Some(4), Some(9), None), Some(6), Some(9)),
            (stored(Some(4), Some(9), None), Some(3), Some(9)),
            // The applied index is missing, or lower than the purged index. Only applied entries are purged, so a crash
            // cannot cause this state.
            (stored(Some(4), Some(9), None), Some(5), Some(3)),
            (stored(Some(4), Some(4), None), None, None),
            // The commit index is past the end of the log, so committed entries were lost.
            (stored(None, Some(9), Some(10)), Some(0), Some(9)),
            (stored(None, None, Some(0)), None, None),
        ];
        for (stored, oldest, applied) in missing {
            assert!(stored.missing(oldest, applied.map(at)).is_some(), "{stored:?}");
        }
    }
}
