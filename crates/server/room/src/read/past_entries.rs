//! Derives earlier values of entries from the stored changes.
//!
//! A change stores only the new value. The old value is in the key's previous change, if the room still keeps that. Each
//! function passes over the changes at most once, so the room's `max_changes` bounds its work.

use std::collections::{BTreeMap, BTreeSet};

use conclave_types::{EntryKey, KeySelector, Revision};

use super::{EventContent, History, ReadLimits};
use crate::codec::Record;
use crate::entry::changes::{self, ChangeRecord};
use crate::{Entry, EntryChange, TableError};

/// A stored change of an entry. [`History::load_change`] reads its value.
#[derive(Debug, Clone)]
pub struct RecordedEntryChange {
    pub(super) revision: Revision,
    pub(super) record: ChangeRecord,
}

impl RecordedEntryChange {
    pub fn key(&self) -> &EntryKey {
        &self.record.key
    }

    pub fn size_bytes(&self) -> usize {
        self.record.size_bytes() as usize
    }
}

#[derive(Debug, Default)]
pub struct PastEntryPage {
    /// The keys that existed, each with its entry if the room still keeps that.
    pub entries: Vec<(EntryKey, Option<Entry>)>,
    pub continue_after: Option<EntryKey>,
}

enum Candidate {
    Unchanged(Entry),
    /// Holds the key's first change after the requested revision.
    Changed(RecordedEntryChange),
}

impl History<'_> {
    pub fn load_change(&self, change: &RecordedEntryChange) -> Result<EntryChange, TableError> {
        change.record.load_change(self.reads, &self.keys(), self.room, change.revision)
    }

    /// Maps the revision of each of the given changes to the previous change of the same key, if that is stored.
    pub fn previous_changes(
        &self,
        revisions: &BTreeSet<Revision>,
    ) -> Result<BTreeMap<Revision, RecordedEntryChange>, TableError> {
        let mut found = BTreeMap::new();
        let mut waiting = BTreeMap::new();
        for change in self.entry_changes_back_from(revisions.last().copied().unwrap_or_default())? {
            let change = change?;
            let later = match revisions.contains(&change.revision) {
                true => waiting.insert(change.key().clone(), change.revision),
                false => waiting.remove(change.key()),
            };
            found.extend(later.map(|later| (later, change)));
            if found.len() == revisions.len() {
                break;
            }
        }
        Ok(found)
    }

    /// Returns the selected entries at `revision` whose keys are at least `start` and greater than `after`. The room
    /// must keep all changes after `revision`.
    pub fn entries_at(
        &self,
        revision: Revision,
        selector: &KeySelector,
        start: Option<&EntryKey>,
        after: Option<&EntryKey>,
        limits: ReadLimits,
    ) -> Result<PastEntryPage, TableError> {
        let keys = self.keys();
        let range = keys.entries(self.room, selector, after);
        let from = start.map(|start| keys.entry(self.room, start)).unwrap_or_default();
        let mut candidates = BTreeMap::new();
        let mut bytes = 0;
        // The greatest key of this page, once it is known that more keys follow.
        let mut end = None;
        for pair in self.reads.scan(&from.clamp(range.start, range.end.clone()), &range.end) {
            if candidates.len() >= limits.count || bytes > limits.bytes {
                end = candidates.keys().next_back().cloned();
                break;
            }
            let (key, value) = pair?;
            bytes += value.len();
            candidates
                .insert(keys.parse_entry_key_from_storage_key(&key)?, Candidate::Unchanged(Entry::decode(value)?));
        }
        for stored in changes::after(self.reads, &keys, self.room, revision) {
            let (revision, record) = stored?;
            let key = &record.key;
            let is_in_page = Some(key) >= start && Some(key) > after && end.as_ref().is_none_or(|end| key <= end);
            if is_in_page && selector.matches(key) && !matches!(candidates.get(key), Some(Candidate::Changed(_))) {
                candidates.insert(key.clone(), Candidate::Changed(RecordedEntryChange { revision, record }));
                if candidates.len() > limits.count {
                    candidates.pop_last();
                    end = candidates.keys().next_back().cloned();
                }
            }
        }
        let page = self.undo_changes(candidates, revision, limits.bytes)?;
        Ok(PastEntryPage { continue_after: page.continue_after.or(end), entries: page.entries })
    }

    fn undo_changes(
        &self,
        candidates: BTreeMap<EntryKey, Candidate>,
        revision: Revision,
        max_bytes: usize,
    ) -> Result<PastEntryPage, TableError> {
        let is_changed = |candidate: &Candidate| matches!(candidate, Candidate::Changed(_));
        let changed = candidates.values().filter(|candidate| is_changed(candidate)).count();
        let mut earlier = BTreeMap::new();
        let mut changes = self.entry_changes_back_from(revision)?;
        while earlier.len() < changed
            && let Some(change) = changes.next().transpose()?
        {
            if candidates.get(change.key()).is_some_and(is_changed) {
                earlier.entry(change.key().clone()).or_insert(change);
            }
        }
        let mut page = PastEntryPage::default();
        let mut bytes = 0;
        for (key, candidate) in candidates {
            let existed = match (candidate, earlier.get(&key)) {
                // An imported entry has no change, and may still be newer than the revision.
                (Candidate::Unchanged(entry), _) => {
                    bytes += entry.expected_bytes();
                    (entry.create_revision <= revision).then(|| (entry.revision <= revision).then_some(entry))
                }
                (Candidate::Changed(_), Some(earlier)) => {
                    bytes += earlier.size_bytes();
                    if let EntryChange::Written(entry) = self.load_change(earlier)? { Some(Some(*entry)) } else { None }
                }
                (Candidate::Changed(later), None) => {
                    bytes += later.size_bytes();
                    match self.load_change(&later)? {
                        EntryChange::Written(entry) if entry.create_revision > revision => None,
                        _ => Some(None),
                    }
                }
            };
            page.entries.extend(existed.map(|entry| (key.clone(), entry)));
            if bytes > max_bytes {
                page.continue_after = Some(key);
                break;
            }
        }
        Ok(page)
    }

    fn entry_changes_back_from(
        &self,
        last: Revision,
    ) -> Result<impl Iterator<Item = Result<RecordedEntryChange, TableError>>, TableError> {
        let events = self.events(vec![self.entry_log()?], Revision(0), last);
        Ok(events.filter_map(|event| match event.map(|event| event.content) {
            Ok(EventContent::Entry(change)) => Some(Ok(change)),
            Ok(_) => None,
            Err(error) => Some(Err(error)),
        }))
    }
}
