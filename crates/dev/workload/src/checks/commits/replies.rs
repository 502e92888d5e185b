//! Checks the revisions in the replies to commits.

use super::timeline::Timeline;
use crate::history::CommitReply;

/// Checks that a request that is sent again with the same request id gets the same revisions, or the same refusal.
pub fn check_retries_get_same_reply(timeline: &Timeline<'_>) -> Vec<String> {
    let differing = timeline.history.commits.iter().enumerate().filter_map(|(number, commit)| {
        let mut decisions = commit.decisions();
        let first = decisions.next()?;
        let other = decisions.find(|other| *other != first)?;
        Some(format!("commit {number} got {first:?}, and then {other:?}"))
    });
    differing.collect()
}

/// Checks that the writes of a commit have consecutive revisions, and that no two commits share a revision.
pub fn check_commit_revision_ranges(timeline: &Timeline<'_>) -> Vec<String> {
    let mut found = Vec::new();
    // Collect the revision range of every applied commit, including the commits whose client got no reply.
    let mut ranges: Vec<_> =
        timeline.applied.iter().map(|applied| (applied.first, applied.last, applied.number)).collect();
    for (number, commit) in timeline.history.commits.iter().enumerate() {
        for reply in &commit.replies {
            let CommitReply::Committed { first_revision, revision, write_revisions } = reply else { continue };
            let is_consecutive = write_revisions.iter().copied().eq(*first_revision..=*revision);
            if !is_consecutive || write_revisions.len() != commit.writes.len() {
                found.push(format!("commit {number} did not take one revision after the other: {reply:?}"));
            }
            ranges.push((*first_revision, *revision, number));
        }
    }
    ranges.sort_unstable();
    ranges.dedup();
    for ((_, last, earlier), (first, _, later)) in ranges.iter().zip(ranges.iter().skip(1)) {
        if first <= last {
            found.push(format!("commits {earlier} and {later} both took revision {first}"));
        }
    }
    found
}

#[cfg(test)]
mod tests {
    use super::super::builder::*;
    use super::*;

    fn violations_with_retry_reply(reply: CommitReply) -> String {
        violations_after(check_retries_get_same_reply, |history| history.commits[FIRST_TRANSFER].replies.push(reply))
    }

    #[test]
    fn retried_commit_may_return_the_same_revisions_an_unknown_outcome_or_an_overload_error() {
        for reply in [committed(3, 5), unknown(), overloaded()] {
            assert_eq!(violations_with_retry_reply(reply), "");
        }
    }

    #[test]
    fn retried_commit_that_returns_different_revisions_or_a_failed_condition_is_a_violation() {
        for reply in [committed(15, 17), CommitReply::ConditionFailed] {
            assert!(violations_with_retry_reply(reply).starts_with("commit 1 got Committed"));
        }
    }

    #[test]
    fn non_overlapping_revision_ranges_are_valid_even_if_a_commit_gets_the_same_reply_twice() {
        let found = violations_after(check_commit_revision_ranges, |history| {
            history.commits[FIRST_TRANSFER].replies.push(committed(3, 5));
        });
        assert_eq!(found, "");
    }

    #[test]
    fn two_commits_taking_one_revision_is_a_violation_even_if_one_has_an_unknown_outcome() {
        let found = violations_after(check_commit_revision_ranges, |history| {
            history.commits[WORK].replies = vec![unknown()];
            history.commits[REFUSED_WORK].replies = vec![committed(14, 17)];
        });
        assert_eq!(found, "commits 3 and 4 both took revision 14");
    }

    #[test]
    fn commit_whose_revisions_are_not_consecutive_is_a_violation() {
        let reply = CommitReply::Committed { first_revision: 3, revision: 6, write_revisions: vec![3, 4, 6] };
        let found = violations_after(check_commit_revision_ranges, |history| {
            history.commits[FIRST_TRANSFER].replies = vec![reply]
        });
        assert!(found.starts_with("commit 1 did not take one revision after the other"), "{found}");
    }
}
