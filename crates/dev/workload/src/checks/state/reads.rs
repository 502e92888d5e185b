//! Checks the invariant *reads of entries return the latest change*. A get, a listing or a watcher's snapshot must have
//! exactly the entries that were stored at the revision of that read.
//!
//! The exception is an entry with a time to live. A read may lack such an entry, because reads hide an expired entry
//! even before the room has recorded its removal. [`expiry`](super::expiry) checks that no later read sees the entry
//! again.

use std::collections::BTreeSet;
use std::fmt;

use super::format_optional_value;
use super::timeline::Timeline;
use crate::checks::order::told;
use crate::history::{Answer, Call, Entry, History, Operation, SnapshotWithLaterChanges};

pub fn check(history: &History, room: usize) -> Vec<String> {
    let timeline = Timeline::of(history, room);
    let mut found = Vec::new();
    for read in Read::all(history, room) {
        let is_sorted = read.entries.is_sorted_by(|first, second| first.key < second.key);
        if !is_sorted || !read.entries.iter().all(|entry| read.selects(&entry.key)) {
            found.push(format!("{read}: its keys are repeated, out of order or not requested"));
        }
        for (returned, stored) in read.returned_and_stored_entries(&timeline) {
            let may_have_expired = returned.is_none() && stored.is_some_and(|entry| entry.expire_time_ms.is_some());
            if returned != stored && !may_have_expired {
                found.push(format!(
                    "{read}: it has {} where the room has {}",
                    format_optional_value(returned),
                    format_optional_value(stored)
                ));
            }
        }
    }
    found
}

/// A successful get or listing, or a watcher's snapshot.
pub(super) struct Read<'a> {
    source: Source<'a>,
    pub invoked: u64,
    pub answered: u64,
    revision: u64,
    pub entries: &'a [Entry],
}

enum Source<'a> {
    Operation(&'a Operation),
    Snapshot { watcher: u32, span: &'a SnapshotWithLaterChanges },
}

impl<'a> Read<'a> {
    pub fn all(history: &'a History, room: usize) -> Vec<Read<'a>> {
        let mut reads: Vec<Read<'a>> = history.of_room(room).filter_map(Read::from_operation).collect();
        for watch in history.watches_of_room(room) {
            reads.extend(watch.spans.iter().map(|span| Read {
                source: Source::Snapshot { watcher: watch.watcher, span },
                invoked: span.opened,
                answered: span.received,
                revision: span.snapshot_revision,
                entries: &span.snapshot,
            }));
        }
        reads
    }

    fn from_operation(operation: &'a Operation) -> Option<Read<'a>> {
        let Answer::Entries { entries } = operation.answer()? else { return None };
        let (invoked, answered, revision) = (operation.invoked, operation.answered?, operation.revision()?);
        Some(Read { source: Source::Operation(operation), invoked, answered, revision, entries })
    }

    fn selects(&self, key: &str) -> bool {
        match self.source {
            Source::Snapshot { span, .. } => key.starts_with(&span.prefix),
            Source::Operation(operation) => match &operation.call {
                Call::GetEntry { key: requested } => key == requested,
                Call::ListEntries { prefix } => key.starts_with(prefix),
                _ => false,
            },
        }
    }

    /// Returns, for each key that the read covers, the entry that the read returned and the entry that was stored at
    /// the read's revision. Leaves out a key if the history does not show its last change up to that revision.
    pub fn returned_and_stored_entries(&self, timeline: &Timeline<'a>) -> Vec<(Option<&'a Entry>, Option<&'a Entry>)> {
        let entries = self.entries;
        let keys: BTreeSet<&str> = timeline.keys().chain(entries.iter().map(|entry| entry.key.as_str())).collect();
        let compare = |key: &str| {
            let stored = timeline.stored_at(key, self.revision).ok()?;
            Some((entries.iter().find(|entry| entry.key == key), stored))
        };
        keys.into_iter().filter(|key| self.selects(key)).filter_map(compare).collect()
    }
}

impl fmt::Display for Read<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.source {
            Source::Operation(operation) => f.write_str(&told(operation)),
            Source::Snapshot { watcher, span } => {
                let (opened, received) = (span.opened as f64 / 1e6, span.received as f64 / 1e6);
                write!(f, "the snapshot of {:?} at revision {}", span.prefix, span.snapshot_revision)?;
                write!(f, " for watcher {watcher} ({opened:.3} s to {received:.3} s)")
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::super::builder::{StateBuilder, delete, put, with_ttl};
    use super::*;

    fn violations(builder: StateBuilder) -> usize {
        check(&builder.end(), 0).len()
    }

    fn written() -> StateBuilder {
        StateBuilder::begin().write(put(1), 2).write(put(2), 4).write(delete(), 6)
    }

    #[test]
    fn read_is_valid_if_it_returns_the_entry_as_it_was_at_the_revision_of_the_read() {
        let read = written().get(1, None).get(2, Some(2)).get(3, Some(2)).list("", 5, Some(4)).list("k", 6, None);
        assert_eq!(violations(read.list("other/", 5, None).watcher(5, 9)), 0);
    }

    #[test]
    fn read_is_a_violation_if_its_entry_is_outdated_too_new_deleted_or_wrongly_missing() {
        for (revision, entry) in [(4, Some(2)), (3, Some(4)), (4, None), (6, Some(4)), (1, Some(2))] {
            assert_eq!(violations(written().get(revision, entry)), 1, "{entry:?} at {revision}");
            assert_eq!(violations(written().list("", revision, entry)), 1, "{entry:?} at {revision}");
        }
    }

    #[test]
    fn listing_that_returns_an_entry_outside_the_requested_prefix_is_a_violation() {
        assert_eq!(violations(written().list("other/", 5, Some(4))), 1);
    }

    #[test]
    fn snapshot_that_differs_from_the_state_at_its_revision_is_a_violation() {
        let mut history = written().watcher(3, 3).end();
        history.watches[0].spans[0].snapshot_revision = 4;
        assert_eq!(check(&history, 0).len(), 1);
    }

    #[test]
    fn read_may_miss_an_expiring_entry_before_its_removal_but_must_not_see_it_afterwards() {
        let expired = || StateBuilder::begin().write(with_ttl(put(1)), 1).expire(5);
        assert_eq!(violations(expired().get(2, Some(1)).get(3, None)), 0);
        assert_eq!(violations(expired().get(5, Some(1))), 1);
    }

    #[test]
    fn read_is_not_checked_where_the_change_history_was_trimmed() {
        assert_eq!(violations(written().get(5, Some(4)).drop_changes_up_to(4)), 0);
    }
}
