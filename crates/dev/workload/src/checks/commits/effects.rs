//! Checks that each commit took effect completely and at most once, or left no trace.
//!
//! An acknowledged commit must have taken effect, and a refused commit must not. A commit with an unknown outcome may
//! do either. Every event and every queue item must come from a commit that took effect.

use std::collections::{BTreeMap, BTreeSet};

use super::timeline::{AppliedCommit, Timeline, first_difference};
use crate::history::CommitWrite;

pub fn check(timeline: &Timeline<'_>) -> Vec<String> {
    let mut found = check_applied_commits_against_replies(timeline);
    let difference = first_difference(&timeline.ending.all_events, timeline.expected_events.iter());
    found.extend(difference.map(|difference| format!("the final read of all events {difference}")));
    found.extend(timeline.applied.iter().filter_map(|applied| violated_condition(timeline, applied)));
    found.extend(check_queue_matches_commits(timeline));
    found
}

fn check_applied_commits_against_replies(timeline: &Timeline<'_>) -> Vec<String> {
    let mut found = Vec::new();
    let mut revisions = BTreeMap::new();
    for AppliedCommit { number, commit, first, last, .. } in &timeline.applied {
        if let Some((earlier, _)) = revisions.insert(*number, (*first, *last)) {
            found.push(format!("commit {number} took effect twice, at revisions {earlier} and {first}"));
        }
        if commit.is_refused() {
            found.push(format!("commit {number} was refused, but took effect at revision {first}"));
        }
    }
    for (number, commit) in timeline.history.commits.iter().enumerate() {
        let actual = revisions.get(&number).copied();
        if let Some(replied) = commit.acknowledged_revisions().filter(|replied| Some(*replied) != actual) {
            found.push(format!("commit {number} was acknowledged with revisions {replied:?}, but has {actual:?}"));
        }
    }
    found
}

/// Describes the first condition of an applied commit that did not hold, if any. Checks the conditions of the commit
/// and those of its individual writes, all against the state before the commit. Earlier writes of the same commit
/// cannot affect a write's condition, because no commit of the workload writes a key twice.
fn violated_condition(timeline: &Timeline<'_>, applied: &AppliedCommit<'_>) -> Option<String> {
    let of_commit = applied.commit.conditions.iter().map(|(key, revision)| (key, *revision));
    let of_writes = applied.commit.writes.iter().filter_map(|write| match write {
        CommitWrite::Put { key, if_revision, .. } => Some((key, (*if_revision)?)),
        _ => None,
    });
    of_commit.chain(of_writes).find_map(|(key, required)| {
        let actual = timeline.entry_at(key, applied.first.saturating_sub(1)).map_or(0, |(revision, _)| revision);
        let number = applied.number;
        (actual != required).then(|| format!("commit {number} required {key} at revision {required}, not at {actual}"))
    })
}

fn check_queue_matches_commits(timeline: &Timeline<'_>) -> Vec<String> {
    let (mut sends, mut acks) = (BTreeSet::new(), Vec::new());
    for applied in &timeline.applied {
        for (revision, write) in applied.writes() {
            match write {
                CommitWrite::SendItem => sends.extend([(revision, Some(applied.number))]),
                CommitWrite::Ack(_) => acks.push(revision),
                _ => {}
            }
        }
    }
    let deliveries = timeline.history.deliveries.iter();
    let unsent = deliveries.filter(|received| !sends.contains(&(received.sent_revision, received.sent_by)));
    let mut found: Vec<String> = unsent.map(|item| format!("no applied commit sent the item of {item:?}")).collect();
    let read_at = timeline.ending.queue_revision;
    let sent = sends.iter().filter(|(revision, _)| *revision <= read_at).count() as u64;
    let acked = acks.iter().filter(|revision| **revision <= read_at).count() as u64;
    let counted = (timeline.ending.items_sent, timeline.ending.items_acked);
    if counted != (sent, acked) {
        found.push(format!("commits sent {sent} items and acknowledged {acked}, but the queue counts {counted:?}"));
    }
    found
}

#[cfg(test)]
mod tests {
    use super::super::builder::*;
    use super::*;
    use crate::history::CommitReply;

    #[test]
    fn history_is_valid_if_the_effect_of_each_commit_matches_its_reply() {
        assert_eq!(violations_after(check, |_| {}), "");
    }

    #[test]
    fn commit_with_an_unknown_outcome_may_take_effect_or_not() {
        for replies in [vec![unknown()], vec![unknown(), overloaded()], vec![overloaded(), unknown()]] {
            for number in [WORK, REFUSED_WORK] {
                assert_eq!(violations_after(check, |history| history.commits[number].replies = replies.clone()), "");
            }
        }
    }

    #[test]
    fn commit_that_takes_effect_after_the_queue_was_read_is_valid() {
        let found = violations_after(check, |history| {
            let ending = ending(history);
            (ending.queue_revision, ending.items_sent, ending.items_acked) = (10, 1, 0);
        });
        assert_eq!(found, "");
    }

    #[test]
    fn lost_acknowledged_commit_is_a_violation() {
        let found = violations_after(check, |history| drop(ending(history).all_events.batches.remove(2)));
        assert_eq!(found, "commit 2 was acknowledged with revisions (8, 10), but has None");
    }

    #[test]
    fn commit_that_lacks_one_write_is_a_violation() {
        let found = violations_after(check, |history| ending(history).all_events.batches[2].events.truncate(2));
        assert!(found.starts_with("the final read of all events got"), "{found}");
    }

    #[test]
    fn refused_commit_that_takes_effect_is_a_violation() {
        for replies in [vec![overloaded()], vec![unknown(), CommitReply::ConditionFailed]] {
            let found = violations_after(check, |history| history.commits[FIRST_TRANSFER].replies = replies);
            assert_eq!(found, "commit 1 was refused, but took effect at revision 3");
        }
    }

    #[test]
    fn entry_or_item_written_by_a_refused_commit_is_a_violation() {
        let entry = batch(15, vec![(15, written("results/1", 2))]);
        let found = violations_after(check, |history| ending(history).all_events.batches.push(entry));
        assert!(found.ends_with("in place of None"), "{found}");
        let found = violations_after(check, |history| ending(history).items_sent += 1);
        assert_eq!(found, "commits sent 2 items and acknowledged 1, but the queue counts (3, 1)");
        let found = violations_after(check, |history| history.deliveries[0].sent_by = Some(REFUSED_WORK));
        assert!(found.starts_with("no applied commit sent the item"), "{found}");
    }

    #[test]
    fn commit_that_takes_effect_twice_is_a_violation() {
        let again = batch(16, vec![(16, posted(FIRST_ITEM))]);
        let found = violations_after(check, |history| ending(history).all_events.batches.push(again));
        assert!(found.starts_with("commit 0 took effect twice"), "{found}");
    }

    #[test]
    fn commit_that_takes_effect_although_a_condition_does_not_hold_is_a_violation() {
        let found = violations_after(check, |history| history.commits[SECOND_TRANSFER].conditions[0].1 = 0);
        assert_eq!(found, "commit 2 required a at revision 0, not at 3");
        let put = CommitWrite::Put { key: "b".to_owned(), value: 7, if_revision: Some(0) };
        let found = violations_after(check, |history| history.commits[SECOND_TRANSFER].writes[2] = put);
        assert_eq!(found, "commit 2 required b at revision 0, not at 5");
    }
}
