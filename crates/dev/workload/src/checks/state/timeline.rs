//! Collects the known changes of a room's key-value entries. The changes come from two sources: the room's change
//! history at the end of the run, and, for older changes, the events that watchers received.

use std::collections::BTreeMap;
use std::ops::Bound::{Excluded, Unbounded};

use crate::history::{Entry, EntryChange, History};

pub struct Timeline<'a> {
    pub changes: BTreeMap<u64, &'a EntryChange>,
    by_key: BTreeMap<&'a str, BTreeMap<u64, &'a EntryChange>>,
    /// Revision ranges in which all changes are known. A pair `(a, b)` covers the revisions after `a`, up to and
    /// including `b`. The ranges are sorted, and neither overlap nor touch.
    complete: Vec<(u64, u64)>,
}

/// Error for a lookup that depends on entry changes which the history does not contain.
#[derive(Debug)]
pub struct ChangesNotInHistoryError;

impl<'a> Timeline<'a> {
    pub fn of(history: &'a History, room: usize) -> Timeline<'a> {
        let kept = &history.endings[room].entry_changes;
        let mut changes: BTreeMap<u64, &EntryChange> =
            kept.changes.iter().map(|change| (change.revision, change)).collect();
        // `kept` is the room's own change history, which the test read at the end of the run. The room claims that this
        // history is complete from `kept.after_revision` on. If a client saw a later change that `kept` lacks, the
        // cluster has lost the change.
        let mut ranges = vec![(kept.after_revision, u64::MAX)];
        for span in history.watches_of_room(room).flat_map(|watch| &watch.spans) {
            for change in span.changes.iter().filter(|change| change.revision <= kept.after_revision) {
                changes.entry(change.revision).or_insert(change);
            }
            if span.prefix.is_empty() {
                ranges.push((span.snapshot_revision, span.complete_to));
            }
        }
        let mut by_key: BTreeMap<&str, BTreeMap<u64, &EntryChange>> = BTreeMap::new();
        for change in changes.values().copied() {
            by_key.entry(&change.key).or_default().insert(change.revision, change);
        }
        Timeline { changes, by_key, complete: merged(ranges) }
    }

    pub fn keys(&self) -> impl Iterator<Item = &'a str> {
        self.by_key.keys().copied()
    }

    /// True if all changes after revision `after` and up to revision `to` are known.
    pub fn is_complete(&self, after: u64, to: u64) -> bool {
        after >= to || self.complete.iter().any(|range| range.0 <= after && to <= range.1)
    }

    /// Returns the entry that is stored under a key at a revision, even if the entry's time to live had ended by then.
    pub fn stored_at(&self, key: &str, revision: u64) -> Result<Option<&'a Entry>, ChangesNotInHistoryError> {
        let latest = self.by_key.get(key).and_then(|changes| changes.range(..=revision).next_back());
        let latest = latest.map(|(_, change)| *change);
        match self.is_complete(latest.map_or(0, |change| change.revision), revision) {
            true => Ok(latest.and_then(EntryChange::entry)),
            false => Err(ChangesNotInHistoryError),
        }
    }

    /// Returns the entry that the key of `change` held just before the change.
    pub fn entry_before_change(&self, change: &EntryChange) -> Result<Option<&'a Entry>, ChangesNotInHistoryError> {
        self.stored_at(&change.key, change.revision.saturating_sub(1))
    }

    /// Returns the first known change of a key after a revision.
    pub fn next_change(&self, key: &str, after: u64) -> Option<&'a EntryChange> {
        self.by_key.get(key)?.range((Excluded(after), Unbounded)).next().map(|(_, change)| *change)
    }
}

fn merged(mut ranges: Vec<(u64, u64)>) -> Vec<(u64, u64)> {
    ranges.sort_unstable();
    let mut merged: Vec<(u64, u64)> = Vec::new();
    for (after, to) in ranges {
        match merged.last_mut() {
            Some(last) if after <= last.1 => last.1 = last.1.max(to),
            _ => merged.push((after, to)),
        }
    }
    merged
}

#[cfg(test)]
mod tests {
    use super::super::builder::{KEY, StateBuilder, put};
    use super::*;

    #[test]
    fn entry_state_in_dropped_history_is_known_only_where_a_watcher_of_all_keys_saw_it() {
        let written = StateBuilder::begin().write(put(1), 2).write(put(2), 4).write(put(3), 6).write(put(4), 8);
        let mut history = written.watcher(3, 5).drop_changes_up_to(6).end();
        let stored = |history: &History, revision| {
            Timeline::of(history, 0).stored_at(KEY, revision).ok().map(|entry| entry.map(|entry| entry.revision))
        };
        let found = [3, 4, 5, 6, 7, 8, 99].map(|revision| stored(&history, revision));
        assert_eq!(found, [None, Some(Some(4)), Some(Some(4)), None, None, Some(Some(8)), Some(Some(8))]);
        history.watches[0].spans[0].prefix = KEY.to_owned();
        assert_eq!(stored(&history, 5), None);
    }

    #[test]
    fn ranges_that_touch_or_overlap_are_merged() {
        assert_eq!(merged(vec![(5, 9), (1, 5), (6, 7), (10, 12)]), [(1, 9), (10, 12)]);
    }
}
