//! Checks the room of the files against the list of changes that was read from it at the end of the run.

use std::collections::{BTreeMap, BTreeSet};

use crate::history::{FileChange, FileHistory, FileOutcome, History};

/// Runs `check` in the call for room 0, because a run has only one room with files.
pub fn run(history: &History, room: usize, check: fn(&FileHistory) -> Vec<String>) -> Vec<String> {
    let found = if room == 0 { check(&history.files) } else { Vec::new() };
    found.into_iter().map(|what| format!("in the room of the files: {what}")).collect()
}

/// Each acknowledged write is the change at its revision, and each other change uses up one write without an answer.
pub fn check_writes(history: &FileHistory) -> Vec<String> {
    let Some(mut unexplained) = history.changes.clone() else { return Vec::new() };
    let mut unanswered = BTreeMap::<&FileChange, usize>::new();
    let mut found = Vec::new();
    for write in &history.writes {
        match write.outcome {
            FileOutcome::Changed { revision, .. } => {
                let stored = unexplained.remove(&revision);
                if stored.as_ref() != Some(&write.change) {
                    found.push(format!("{write:?} was acknowledged, but the room has {stored:?}"));
                }
            }
            FileOutcome::Unknown => *unanswered.entry(&write.change).or_default() += 1,
            FileOutcome::NoEffect => {}
        }
    }
    for (revision, change) in &unexplained {
        match unanswered.get_mut(change).filter(|left| **left > 0) {
            Some(left) => *left -= 1,
            None => found.push(format!("no write explains {change:?} at revision {revision}")),
        }
    }
    found
}

/// Replays the changes. Each must have been possible, and each listing must show the files at its revision.
pub fn check_listings(history: &FileHistory) -> Vec<String> {
    let Some(changes) = &history.changes else { return Vec::new() };
    let conditional: BTreeSet<_> =
        history.writes.iter().filter(|write| write.if_absent).map(|write| &write.change).collect();
    let mut found = Vec::new();
    let mut sizes = BTreeMap::<String, u64>::new();
    let mut timeline = BTreeMap::from([(0, sizes.clone())]);
    for (revision, change) in changes {
        let was_possible = match change {
            FileChange::Write { path, size } => {
                sizes.insert(path.clone(), *size).is_none() || !conditional.contains(change)
            }
            FileChange::Move { path, to } => {
                let moved = sizes.remove(path);
                sizes.extend(moved.map(|size| (to.clone(), size)));
                moved.is_some()
            }
            FileChange::Delete { path } => sizes.remove(path).is_some(),
        };
        if !was_possible {
            found.push(format!("{change:?} was not possible at revision {revision}"));
        }
        timeline.insert(*revision, sizes.clone());
    }
    for listing in &history.listings {
        let expected = timeline.range(..=listing.revision).next_back().map(|(_, sizes)| sizes);
        if expected != Some(&listing.sizes) {
            found.push(format!("{listing:?} should show {expected:?}"));
        }
    }
    found.extend(stale_requests(history));
    found
}

/// Finds the listings and writes that come before a change which was acknowledged before they began.
fn stale_requests(history: &FileHistory) -> Vec<String> {
    let mut acknowledged: Vec<_> = history.acknowledged().collect();
    acknowledged.sort_unstable();
    let mut highest = 0;
    for (_, revision) in &mut acknowledged {
        highest = u64::max(highest, *revision);
        *revision = highest;
    }
    let writes = history.writes.iter().filter_map(|write| match write.outcome {
        FileOutcome::Changed { revision, .. } => Some((write.invoked, revision)),
        FileOutcome::NoEffect | FileOutcome::Unknown => None,
    });
    let stale = |(invoked, revision): (u64, u64)| {
        let (_, known) = acknowledged[..acknowledged.partition_point(|(answered, _)| *answered < invoked)].last()?;
        (revision < *known).then(|| format!("a request at {invoked} got revision {revision} after {known} was known"))
    };
    history.listings.iter().map(|listing| (listing.invoked, listing.revision)).chain(writes).filter_map(stale).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::history::{FileListing, FileWrite};

    fn valid() -> FileHistory {
        let changes = BTreeMap::from([
            (2, FileChange::Write { path: "a".into(), size: 1 }),
            (3, FileChange::Write { path: "a".into(), size: 2 }),
            (4, FileChange::Move { path: "a".into(), to: "b".into() }),
        ]);
        let writes = changes.iter().map(|(&revision, change)| FileWrite {
            change: change.clone(),
            if_absent: false,
            invoked: revision * 10,
            outcome: FileOutcome::Changed { revision, answered: revision * 10 + 1 },
        });
        let listing = FileListing { invoked: 35, revision: 3, sizes: [("a".to_owned(), 2)].into() };
        FileHistory { writes: writes.collect(), listings: vec![listing], changes: Some(changes), ..Default::default() }
    }

    fn violations(falsify: impl FnOnce(&mut FileHistory)) -> (usize, usize) {
        let mut history = valid();
        falsify(&mut history);
        (check_writes(&history).len(), check_listings(&history).len())
    }

    #[test]
    fn write_without_an_answer_may_have_taken_effect() {
        assert_eq!(violations(|history| history.writes[1].outcome = FileOutcome::Unknown), (0, 0));
    }

    #[test]
    fn lost_repeated_or_refused_change_of_a_file_is_a_violation() {
        assert_eq!(violations(|history| history.changes.as_mut().unwrap().retain(|at, _| *at != 4)), (1, 0));
        assert_eq!(violations(|history| history.writes[1].outcome = FileOutcome::NoEffect), (1, 0));
        let again = (5, valid().writes.remove(0).change);
        assert_eq!(violations(|history| history.changes.as_mut().unwrap().extend([again])), (1, 0));
    }

    #[test]
    fn wrong_or_stale_listing_and_ignored_condition_are_violations() {
        assert_eq!(violations(|history| history.listings[0].sizes.clear()), (0, 1));
        assert_eq!(violations(|history| history.listings[0].invoked = 50), (0, 1));
        assert_eq!(violations(|history| history.writes[1].if_absent = true), (0, 1));
    }
}
