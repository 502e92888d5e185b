//! Checks that a watcher receives the events of each commit exactly once and in a single batch, even if it resumes its
//! stream.
//!
//! The guarantee has four exceptions: events that the room no longer stores, a session's own events, events with a
//! queue's item counts, and commits older than the newest 1,000,000. None applies here: the room keeps its whole
//! history, the watchers use no session, and the workload records no item counts and makes far fewer commits.

use std::collections::BTreeMap;

use super::timeline::{Timeline, first_difference};
use crate::history::{CommitEvent, CommitEventKind, CommitWatcherRecord, WatchMethod};

pub fn check(timeline: &Timeline<'_>) -> Vec<String> {
    let mut found = Vec::new();
    for watch in timeline.history.watches.iter().chain([&timeline.ending.all_events]) {
        let is_watched = |event: &&CommitEvent| {
            let is_entry = matches!(event.kind, CommitEventKind::Written { .. });
            let is_in_range = watch.after_revision < event.revision && event.revision <= watch.complete_to;
            is_in_range && (is_entry || watch.method == WatchMethod::WatchRoom)
        };
        let difference = first_difference(watch, timeline.expected_events.iter().filter(is_watched));
        let wrong =
            watch.protocol_errors.iter().cloned().chain(difference).chain(find_commit_split_across_batches(watch));
        found.extend(wrong.map(|what| format!("watcher {}: {what}", watch.watcher)));
    }
    found
}

/// Describes the first commit that the watcher did not get whole. Either the commit's events are spread over two
/// batches, or the batch's resume revision (`cursor`) is before the commit's last revision.
fn find_commit_split_across_batches(watch: &CommitWatcherRecord) -> Option<String> {
    let mut batch_of_commit = BTreeMap::new();
    for (index, batch) in watch.batches.iter().enumerate() {
        for last in batch.events.iter().map(|event| event.commit_revision) {
            if *batch_of_commit.entry(last).or_insert(index) != index {
                return Some(format!("the commit that ends at revision {last} came in two batches"));
            }
            if batch.cursor < last {
                return Some(format!("the commit that ends at revision {last} came with the cursor {}", batch.cursor));
            }
        }
    }
    None
}

#[cfg(test)]
mod tests {
    use super::super::builder::*;
    use super::*;

    /// Applies `change` to the events that the `WatchRoom` watcher received, and returns the violations that the check
    /// then finds. The watcher's batch at index 1 holds the commit with revisions 3 to 5.
    fn violations_after_altering_first_watcher(change: impl FnOnce(&mut CommitWatcherRecord)) -> String {
        violations_after(check, |history| change(&mut history.watches[0]))
    }

    #[test]
    fn watchers_that_get_each_commit_in_its_own_batch_are_valid() {
        assert_eq!(violations_after(check, |_| {}), "");
    }

    #[test]
    fn watch_is_valid_if_one_batch_holds_two_commits_and_the_watch_ends_before_the_last_commit() {
        let found = violations_after_altering_first_watcher(|watch| {
            watch.batches.truncate(3);
            let second = watch.batches.remove(2);
            watch.batches[1].events.extend(second.events);
            (watch.batches[1].cursor, watch.complete_to) = (10, 10);
        });
        assert_eq!(found, "");
    }

    #[test]
    fn commit_split_across_two_event_batches_is_a_violation() {
        let found = violations_after_altering_first_watcher(|watch| {
            watch.batches[1].events.truncate(2);
            watch.batches.insert(2, batch(5, vec![(5, written("b", 5))]));
        });
        assert_eq!(found, "watcher 0: the commit that ends at revision 5 came in two batches");
    }

    #[test]
    fn batch_whose_resume_revision_lies_in_the_middle_of_a_commit_is_a_violation() {
        let found = violations_after_altering_first_watcher(|watch| watch.batches[3].cursor = 13);
        assert_eq!(found, "watcher 0: the commit that ends at revision 14 came with the cursor 13");
    }

    #[test]
    fn missing_or_repeated_event_and_wrong_commit_revision_are_violations() {
        let changes: [fn(&mut CommitWatcherRecord); 4] = [
            |watch| watch.batches[1].events.truncate(2),
            |watch| watch.batches.truncate(3),
            |watch| watch.batches.extend_from_within(3..),
            |watch| watch.batches[1].events[0].commit_revision = 0,
        ];
        for change in changes {
            let found = violations_after_altering_first_watcher(change);
            assert!(found.starts_with("watcher 0: got "), "{found}");
        }
    }

    #[test]
    fn protocol_error_is_a_violation() {
        let found = violations_after_altering_first_watcher(|watch| watch.protocol_errors.push("a gap".to_owned()));
        assert_eq!(found, "watcher 0: a gap");
    }
}
