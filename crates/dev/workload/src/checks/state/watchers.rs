//! Checks the invariant *watchers get each change of an entry once*. A watcher must receive exactly the changes under
//! its key prefix, in order, from its snapshot up to its latest cursor. This also holds if the watcher resumes its
//! stream.
//!
//! A snapshot's revision must be at least the revision of every key-value reply that any client got before the watcher
//! opened its stream. A watcher may get a gap (a notice of skipped changes) only if the room has deleted changes that
//! the watcher needed. [`reads`](super::reads) checks the entries in snapshots.

use super::bounds::RevisionBounds;
use super::format_optional_value;
use super::timeline::Timeline;
use crate::history::{EntryChange, History, SnapshotWithLaterChanges};

pub fn check(history: &History, room: usize) -> Vec<String> {
    let (timeline, bounds) = (Timeline::of(history, room), RevisionBounds::of(history, room));
    let kept_after = history.endings[room].entry_changes.after_revision;
    let mut found = Vec::new();
    for watch in history.watches_of_room(room) {
        found.extend(watch.protocol_errors.iter().map(|error| format!("watcher {}: {error}", watch.watcher)));
        let mut earlier_cursor = 0;
        for span in &watch.spans {
            let SnapshotWithLaterChanges { prefix, snapshot_revision, complete_to, .. } = span;
            let who =
                format!("watcher {} of {prefix:?}, revisions {snapshot_revision} to {complete_to}", watch.watcher);
            let reached = bounds.lowest_revision_at(span.opened).max(earlier_cursor);
            if *snapshot_revision < reached {
                found.push(format!("{who}: the room had reached revision {reached} before the snapshot"));
            }
            if let Some(gap_after) = span.gap_after.filter(|gap_after| *gap_after >= kept_after) {
                found
                    .push(format!("{who}: a gap after {gap_after}, but the room keeps all changes after {kept_after}"));
            }
            found.extend(first_difference(&timeline, span).map(|difference| format!("{who}: {difference}")));
            earlier_cursor = *complete_to;
        }
    }
    found
}

/// Compares the changes that a watcher received with the changes that the room recorded, and describes the first
/// difference.
fn first_difference(timeline: &Timeline<'_>, span: &SnapshotWithLaterChanges) -> Option<String> {
    let expected: Vec<&EntryChange> = timeline
        .changes
        .range(span.snapshot_revision + 1..)
        .map(|(_, change)| *change)
        .take_while(|change| change.revision <= span.complete_to)
        .filter(|change| change.key.starts_with(&span.prefix))
        .collect();
    let mut pairs = (0..span.changes.len().max(expected.len()))
        .map(|index| (span.changes.get(index), expected.get(index).copied()));
    let (received, expected) = pairs.find(|(received, expected)| received != expected)?;
    Some(format!("it received {} instead of {}", format_optional_value(received), format_optional_value(expected)))
}

#[cfg(test)]
mod tests {
    use super::super::builder::{StateBuilder, delete, put, with_ttl};
    use super::*;

    fn written() -> StateBuilder {
        StateBuilder::begin().write(put(1), 2).write(delete(), 4).write(with_ttl(put(2)), 6).expire(8)
    }

    /// Builds a history in which one watcher correctly sees one snapshot and the changes after it. Lets `edit` alter
    /// what the watcher saw, and returns the number of violations that the checker then finds.
    fn violations_after(builder: StateBuilder, edit: impl FnOnce(&mut SnapshotWithLaterChanges)) -> usize {
        let mut history = builder.end();
        edit(&mut history.watches[0].spans[0]);
        check(&history, 0).len()
    }

    #[test]
    fn watcher_that_received_every_change_up_to_its_cursor_is_not_a_violation() {
        let watched = || written().watcher(1, 9).watcher(2, 7).watcher(8, 8);
        assert_eq!(check(&watched().end(), 0), Vec::<String>::new());
        assert_eq!(check(&watched().drop_changes_up_to(6).end(), 0), Vec::<String>::new());
        let other_prefix =
            |span: &mut SnapshotWithLaterChanges| (span.prefix, span.changes) = ("other/".to_owned(), Vec::new());
        assert_eq!(violations_after(watched(), other_prefix), 0);
    }

    #[test]
    fn missed_repeated_reordered_or_altered_change_is_a_violation() {
        let edits: [fn(&mut SnapshotWithLaterChanges); 6] = [
            |span| span.changes.retain(|change| change.revision != 4),
            |span| span.changes.truncate(3),
            |span| span.changes.extend_from_within(3..),
            |span| span.changes.swap(1, 2),
            |span| span.changes[1].revision = 5,
            |span| span.snapshot_revision = 2,
        ];
        for (index, edit) in edits.into_iter().enumerate() {
            assert_eq!(violations_after(written().watcher(1, 9), edit), 1, "edit {index}");
        }
    }

    #[test]
    fn change_that_only_one_of_two_watchers_got_is_a_violation_even_if_the_room_dropped_it() {
        let watched = written().watcher(1, 9).watcher(1, 9).drop_changes_up_to(8);
        assert_eq!(violations_after(watched, |span| span.changes.truncate(3)), 1);
    }

    #[test]
    fn watch_gap_is_a_violation_if_the_room_still_stores_the_skipped_changes() {
        let watched = || written().watcher(8, 8).drop_changes_up_to(4);
        assert_eq!(violations_after(watched(), |span| span.gap_after = Some(3)), 0);
        assert_eq!(violations_after(watched(), |span| span.gap_after = Some(4)), 1);
    }

    #[test]
    fn watch_snapshot_is_a_violation_if_older_than_a_reply_that_preceded_the_watch() {
        assert_eq!(violations_after(written().watcher(6, 9), |span| span.opened = u64::MAX), 0);
        assert_eq!(violations_after(written().watcher(5, 9), |span| span.opened = u64::MAX), 1);
    }

    #[test]
    fn protocol_error_is_a_violation() {
        let mut history = written().watcher(1, 9).end();
        history.watches[0].protocol_errors.push("the cursor is ahead".to_owned());
        assert_eq!(check(&history, 0).len(), 1);
    }
}
